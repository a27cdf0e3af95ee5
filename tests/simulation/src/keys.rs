//! One fixed key for all encrypted objects.

use bytes::Bytes;
use store::{EncryptionMethod, KeyService, RequestContext, SecretKey, Store, StoreError};

/// The proxies' key service.
#[derive(Debug)]
pub(crate) struct FixedKey;

fn root() -> SecretKey {
    SecretKey::from_bytes(&[7; 32]).expect("these are 32 bytes")
}

#[async_trait::async_trait]
impl KeyService for FixedKey {
    async fn wrap_key(
        &self,
        _: &Store,
        _: &RequestContext,
        _: &EncryptionMethod,
        key: &SecretKey,
    ) -> Result<Bytes, StoreError> {
        Ok(root().wrap_key(key, &[], &clock::SeededRng::new(1)))
    }

    async fn unwrap_key(
        &self,
        _: &Store,
        _: &RequestContext,
        _: &EncryptionMethod,
        wrapped: &[u8],
    ) -> Result<SecretKey, StoreError> {
        root().unwrap_key(wrapped, &[]).ok_or(StoreError::Lost)
    }
}
