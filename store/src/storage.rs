//! Chooses the encryption and storage class of new data, in one place for every API.

use metadata::class::{StorageClass, Tier};
use metadata::encryption::{Encryption, Method};
use metadata::extensions::Extensions;

use crate::bucket::Bucket;
use crate::context::RequestContext;
use crate::encryption::{Encrypt, KeyError, SecretKey};
use crate::error::StoreError;
use crate::store::Store;

/// What a write asks for.
#[derive(Clone, Debug, Default)]
pub struct Storage {
    /// `None` for the bucket's default.
    pub encrypt: Option<Encrypt>,
    /// The storage class.
    pub class: StorageClass,
    /// Whether SSE-C and SSE-KMS get an ETag that is not the MD5, as in S3. Swift's clients compare it with the MD5.
    pub hides_md5: bool,
}

/// A request with the bucket's default and the class's policy filled in.
pub(crate) struct Resolved {
    pub(crate) encrypt: Option<Encrypt>,
    pub(crate) tier: Option<Tier>,
    pub(crate) hides_md5: bool,
}

/// Where the data of one object or upload goes.
pub(crate) struct Destination {
    /// With the policy of the class.
    pub(crate) bucket: Bucket,
    pub(crate) extensions: Extensions,
    pub(crate) key: Option<SecretKey>,
}

impl Destination {
    /// The digest in the ETag.
    pub(crate) fn etag_digest(&self, mut md5: [u8; 16]) -> [u8; 16] {
        if let Some(key) = self.key.as_ref().filter(|_| hides_md5(&self.extensions)) {
            let hash = key.derive(&[b"etag".as_slice(), &md5].concat());
            md5.copy_from_slice(&hash.reveal()[..16]);
        }
        md5
    }
}

pub(crate) fn hides_md5(extensions: &Extensions) -> bool {
    extensions.encryption().is_some_and(|encryption| encryption.hides_md5)
}

impl Bucket {
    pub(crate) fn in_tier(&self, tier: Option<Tier>) -> Self {
        tier.map_or_else(|| self.clone(), |tier| self.storing_under(tier.policy))
    }
}

impl Store {
    pub(crate) async fn resolve_storage(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        asked: Storage,
    ) -> Result<Resolved, StoreError> {
        let default = self.recent_default(cx, bucket).await?;
        let encrypt = match (asked.encrypt, default) {
            (Some(Encrypt::Customer(_)), Some(default)) if default.blocks_customer_keys == Some(true) => {
                return Err(KeyError::CustomerKeyBlocked.into());
            }
            (asked, default) => asked.or(default.map(|default| Encrypt::Managed(default.method))),
        };
        if encrypt.is_some() || asked.class != StorageClass::Standard {
            Box::pin(self.check_upgraded(cx, bucket.info.shard)).await?;
        }
        Ok(Resolved {
            hides_md5: asked.hides_md5 && !matches!(encrypt, None | Some(Encrypt::Managed(Method::Cluster))),
            encrypt,
            tier: self.tier(cx, asked.class).await?,
        })
    }

    /// Adds the tier and a new data key to `extensions`.
    pub(crate) async fn destination(
        &self,
        cx: &RequestContext,
        bucket: &Bucket,
        storage: Resolved,
        extensions: Extensions,
    ) -> Result<Destination, StoreError> {
        let mut destination = Destination {
            bucket: bucket.in_tier(storage.tier),
            extensions: extensions.with_tier(storage.tier),
            key: None,
        };
        if let Some(encrypt) = storage.encrypt {
            let (key, wrapped_key) = self.new_data_key(cx, &encrypt).await?;
            let encryption = Encryption {
                method: encrypt.method(),
                wrapped_key,
                hides_md5: storage.hides_md5,
            };
            destination.extensions = destination.extensions.with_encryption(Some(&encryption));
            destination.key = Some(key);
        }
        Ok(destination)
    }
}
