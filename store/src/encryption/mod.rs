//! Encryption of objects.
//!
//! ```text
//! key of the cluster, the KMS or the client --wraps--> data key --derives--> key of the object, or of one upload of a part
//! ```
//! Each object has a random data key, which its row keeps wrapped. Everything below this crate sees only ciphertext.

mod default;
pub(crate) mod frames;
mod key;
#[cfg(test)]
mod tests;

use std::fmt::Debug;

use bytes::Bytes;
use metadata::encryption::{Encryption, Method};
use metadata::extensions::Extensions;

pub use self::key::SecretKey;
use crate::context::RequestContext;
use crate::error::StoreError;
use crate::metrics::{ENCRYPTED, KEY_FAILURES};
use crate::object::ObjectReader;
use crate::store::Store;

const CUSTOMER_CONTEXT: &[u8] = b"SSE-C";

/// Wraps data keys for SSE-S3 and SSE-KMS.
#[async_trait::async_trait]
pub trait KeyService: Debug + Send + Sync {
    /// Encrypts a data key with the newest version of the method's key.
    async fn wrap_key(
        &self,
        store: &Store,
        cx: &RequestContext,
        method: &Method,
        key: &SecretKey,
    ) -> Result<Bytes, StoreError>;

    /// Decrypts the result of [`Self::wrap_key`].
    async fn unwrap_key(
        &self,
        store: &Store,
        cx: &RequestContext,
        method: &Method,
        wrapped: &[u8],
    ) -> Result<SecretKey, StoreError>;
}

/// Why an object cannot be encrypted or decrypted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The object has SSE-C, and the request has no key.
    #[error("the object is encrypted with a customer-provided key (SSE-C); send that key with an S3 request")]
    CustomerKeyMissing,
    /// The request has another key.
    #[error("the customer-provided key is not the one that the object is encrypted with")]
    CustomerKeyWrong,
    /// The request has a key that the object does not need.
    #[error("the object is not encrypted with a customer-provided key; remove the SSE-C headers")]
    CustomerKeyUnexpected,
    /// The bucket's setting refuses SSE-C.
    #[error("the bucket's encryption setting blocks uploads with customer-provided keys (SSE-C)")]
    CustomerKeyBlocked,
    /// The KMS has no key of this name.
    #[error("the KMS has no key {0:?}")]
    UnknownKey(String),
    /// This proxy has no keys.
    #[error("server-side encryption is not set up on this proxy; the operator finds the steps in docs/encryption.md")]
    NotConfigured,
    /// The key exists but cannot be used now.
    #[error("the encryption key is not available: {0}")]
    Unavailable(String),
}

/// The encryption that a write asks for.
#[derive(Clone, Debug)]
pub enum Encrypt {
    /// SSE-S3 or SSE-KMS.
    Managed(Method),
    /// SSE-C.
    Customer(SecretKey),
}

impl Encrypt {
    pub(crate) fn method(&self) -> Method {
        match self {
            Self::Managed(method) => method.clone(),
            Self::Customer(_) => Method::Customer,
        }
    }
}

/// Checks that a request has the key of an object or upload with SSE-C, and no key for any other. It needs no KMS.
///
/// # Errors
/// [`StoreError::Key`].
pub fn check_customer_key(extensions: &Extensions, key: Option<&SecretKey>) -> Result<(), StoreError> {
    customer_data_key(extensions.encryption().as_ref(), key)?;
    Ok(())
}

fn customer_data_key(encryption: Option<&Encryption>, key: Option<&SecretKey>) -> Result<Option<SecretKey>, KeyError> {
    match (
        encryption.filter(|encryption| encryption.method == Method::Customer),
        key,
    ) {
        (Some(encryption), Some(key)) => {
            let data_key = key.unwrap_key(&encryption.wrapped_key, CUSTOMER_CONTEXT);
            data_key.map(Some).ok_or(KeyError::CustomerKeyWrong)
        }
        (Some(_), None) => Err(KeyError::CustomerKeyMissing),
        (None, Some(_)) => Err(KeyError::CustomerKeyUnexpected),
        (None, None) => Ok(None),
    }
}

impl Store {
    fn key_service(&self) -> Result<&dyn KeyService, KeyError> {
        self.inner.options.keys.as_deref().ok_or(KeyError::NotConfigured)
    }

    /// A new data key, and its wrapped form.
    pub(crate) async fn new_data_key(
        &self,
        cx: &RequestContext,
        encrypt: &Encrypt,
    ) -> Result<(SecretKey, Bytes), StoreError> {
        let rng = self.inner.rng.as_ref();
        let key = SecretKey::random(rng);
        let (label, wrapped) = match encrypt {
            Encrypt::Customer(customer) => ("sse-c", customer.wrap_key(&key, CUSTOMER_CONTEXT, rng)),
            Encrypt::Managed(method) => {
                let wrapped = self.key_service()?.wrap_key(self, cx, method, &key).await;
                (
                    if *method == Method::Cluster {
                        "sse-s3"
                    } else {
                        "sse-kms"
                    },
                    wrapped.inspect_err(count_failure)?,
                )
            }
        };
        metrics::counter!(ENCRYPTED, "method" => label).increment(1);
        Ok((key, wrapped))
    }

    /// The data key of an object or upload; `None` if it is not encrypted.
    pub(crate) async fn data_key(
        &self,
        cx: &RequestContext,
        extensions: &Extensions,
        customer_key: Option<&SecretKey>,
    ) -> Result<Option<SecretKey>, StoreError> {
        let encryption = extensions.encryption();
        match (customer_data_key(encryption.as_ref(), customer_key)?, encryption) {
            (
                None,
                Some(Encryption {
                    method, wrapped_key, ..
                }),
            ) => {
                let key = self.key_service()?.unwrap_key(self, cx, &method, &wrapped_key).await;
                key.map(Some).inspect_err(count_failure)
            }
            (key, _) => Ok(key),
        }
    }
}

fn count_failure(error: &StoreError) {
    if matches!(error, StoreError::Key(KeyError::Unavailable(_))) {
        metrics::counter!(KEY_FAILURES).increment(1);
    }
}

impl ObjectReader {
    /// Gets the object's key, so that a failure comes before the response begins. Otherwise [`Self::read`] gets it.
    ///
    /// # Errors
    /// [`StoreError::Key`].
    pub async fn load_key(&mut self, customer_key: Option<&SecretKey>) -> Result<(), StoreError> {
        self.key = self
            .store
            .data_key(&self.cx, &self.head.object.extensions, customer_key)
            .await?;
        Ok(())
    }
}
