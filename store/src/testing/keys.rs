//! A key service with fixed keys.

use bytes::Bytes;

use crate::{EncryptionMethod, KeyError, KeyService, RequestContext, SecretKey, Store, StoreError};

/// Has the cluster's key, the default KMS key, `key-1` and `key-2`. The key `write-only` wraps, and is then not available.
#[derive(Debug)]
pub struct TestKeys;

fn key_of(method: &EncryptionMethod, to_unwrap: bool) -> Result<SecretKey, KeyError> {
    if let EncryptionMethod::Kms { key_id: Some(name), .. } = method {
        match name.as_str() {
            "write-only" if to_unwrap => return Err(KeyError::Unavailable("the KMS does not respond".to_owned())),
            "key-1" | "key-2" | "write-only" => {}
            _ => return Err(KeyError::UnknownKey(name.clone())),
        }
    }
    let hash = blake3::hash(format!("{method:?}").as_bytes());
    Ok(SecretKey::from_bytes(hash.as_bytes()).expect("a hash has 32 bytes"))
}

#[async_trait::async_trait]
impl KeyService for TestKeys {
    async fn wrap_key(
        &self,
        store: &Store,
        _: &RequestContext,
        method: &EncryptionMethod,
        key: &SecretKey,
    ) -> Result<Bytes, StoreError> {
        Ok(key_of(method, false)?.wrap_key(key, &[], store.inner.rng.as_ref()))
    }

    async fn unwrap_key(
        &self,
        _: &Store,
        _: &RequestContext,
        method: &EncryptionMethod,
        wrapped: &[u8],
    ) -> Result<SecretKey, StoreError> {
        key_of(method, true)?.unwrap_key(wrapped, &[]).ok_or(StoreError::Lost)
    }
}
