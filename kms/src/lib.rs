//! Key management for SSE-S3 and SSE-KMS. Knows: root keys, named keys and Vault. Must not know: objects, S3, users.
//!
//! ```text
//! root key (a file on each proxy) --derives--> version of a named key --wraps--> data key
//!
//! wrapped key = 01 | root id (8 bytes) | version id (16) | the data key, wrapped by that version
//!             | 02 | see `vault`
//! version     = the root key's derivation for the first 25 bytes
//! context     = postcard(Method): the mode, the key id and the client's encryption context
//! ```
//! Reading needs the key file and no record, so metadata of any age stays readable, and one backup of the file covers all later
//! versions. The records hold no secret: they say which root and version new objects get.

mod key_file;
mod name;
mod records;
#[cfg(test)]
mod tests;
mod vault;
mod watch;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use clock::{Rng, WallClock};
use parking_lot::RwLock;
use store::{ClusterId, EncryptionMethod, KeyError, KeyService, RequestContext, SecretKey, Store, StoreError};

pub use self::key_file::{KeyFile, KeyFileError, RootId};
pub use self::records::{NamedKey, Records, Roots};
pub use self::vault::{Vault, VaultOptions};

const LOCAL: u8 = 1;
const VAULT: u8 = 2;
const HEADER_BYTES: usize = 25;

/// The keys of one process.
pub struct Kms {
    cluster: ClusterId,
    path: PathBuf,
    file: RwLock<Result<KeyFile, KeyFileError>>,
    vault: Option<Vault>,
    clock: Arc<dyn WallClock>,
    rng: Arc<dyn Rng>,
}

impl fmt::Debug for Kms {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Kms")
    }
}

impl Kms {
    /// Reads the key file. A missing or wrong one fails only the requests that need it.
    #[must_use]
    pub fn new(
        cluster: ClusterId,
        path: PathBuf,
        vault: Option<Vault>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
    ) -> Self {
        let file = RwLock::new(KeyFile::read(&path, cluster));
        Self {
            cluster,
            path,
            file,
            vault,
            clock,
            rng,
        }
    }

    fn records<'a>(&'a self, store: &'a Store, cx: &'a RequestContext) -> Records<'a> {
        Records {
            store,
            cx,
            clock: self.clock.as_ref(),
            rng: self.rng.as_ref(),
        }
    }

    fn root(&self, id: RootId) -> Result<SecretKey, KeyFileError> {
        self.file.read().as_ref().map_err(Clone::clone)?.key(id).cloned()
    }

    /// The root for new objects. The first use records it, so a proxy with another file cannot write.
    async fn current_root(&self, records: &Records<'_>) -> Result<RootId, StoreError> {
        let roots = records.recent_roots().await?;
        if let Some(current) = roots.current() {
            return Ok(current);
        }
        let first = match (roots.backed_up.last(), &*self.file.read()) {
            (Some(id), _) => *id,
            (None, Ok(file)) => file.ids().pop().ok_or(KeyFileError::Invalid)?,
            (None, Err(KeyFileError::Missing)) => return Err(KeyError::NotConfigured.into()),
            (None, Err(error)) => return Err(error.clone().into()),
        };
        Box::pin(records.begin_with(first)).await
    }
}

#[async_trait::async_trait]
impl KeyService for Kms {
    async fn wrap_key(
        &self,
        store: &Store,
        cx: &RequestContext,
        method: &EncryptionMethod,
        key: &SecretKey,
    ) -> Result<Bytes, StoreError> {
        let (name, records) = (name::of(method)?, self.records(store, cx));
        let named = records.recent_key(name).await?;
        let (header, wrapping) = if named.is_some() || name::is_built_in(name) {
            let id = self.current_root(&records).await?;
            let root = self.root(id)?;
            let named = match named {
                Some(named) => named,
                None => Box::pin(records.key_or_new(name)).await?,
            };
            let header = [[LOCAL].as_slice(), &id.0, &named.version_id].concat();
            let version = root.derive(&header);
            (header, version)
        } else if let Some(vault) = &self.vault {
            Box::pin(vault.current_key(name)).await?
        } else {
            return Err(KeyError::UnknownKey(name.to_owned()).into());
        };
        let wrapped = wrapping.wrap_key(key, &encode(method), self.rng.as_ref());
        Ok([header.as_slice(), &wrapped].concat().into())
    }

    async fn unwrap_key(
        &self,
        _: &Store,
        _: &RequestContext,
        method: &EncryptionMethod,
        wrapped: &[u8],
    ) -> Result<SecretKey, StoreError> {
        let (wrapping, rest) = match (wrapped.split_first(), &self.vault) {
            (Some((&LOCAL, body)), _) => {
                let id = RootId(*body.first_chunk().ok_or_else(damaged)?);
                let (header, rest) = wrapped.split_at_checked(HEADER_BYTES).ok_or_else(damaged)?;
                (self.root(id)?.derive(header), rest)
            }
            (Some((&VAULT, body)), Some(vault)) => Box::pin(vault.stored_key(body)).await?,
            (Some((&VAULT, _)), None) => {
                return Err(unavailable("the key is in Vault, and this proxy has no [encryption.vault]").into());
            }
            _ => return Err(damaged().into()),
        };
        Ok(wrapping.unwrap_key(rest, &encode(method)).ok_or_else(damaged)?)
    }
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("plain data always encodes")
}

fn unavailable(why: impl Into<String>) -> KeyError {
    KeyError::Unavailable(why.into())
}

fn damaged() -> KeyError {
    unavailable("the object's wrapped key is damaged, or a later release wrote it")
}
