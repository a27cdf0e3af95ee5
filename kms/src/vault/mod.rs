//! SSE-KMS with Vault's transit engine.
//!
//! ```text
//! transit key --encrypts--> intermediate key, used by one proxy for up to a minute --wraps--> data keys
//!
//! wrapped key = 02 | postcard(key name, Vault's ciphertext of the intermediate key) | the data key, wrapped by that
//! ```
//! Intermediate keys come from `datakey`, which unlike `encrypt` never creates a transit key, and spare most requests a round trip.

mod connection;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::StatusCode;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use serde::Deserialize;
use serde_json::{Value, json};
use store::{KeyError, SecretKey};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};
use zeroize::Zeroizing;

use self::connection::Endpoint;
use crate::{VAULT, damaged, encode, name, unavailable};

/// How long a request waits for Vault, queueing included.
const WAIT_MAX: Duration = Duration::from_secs(3);
const CALLS_MAX: usize = 32;
const CACHED_MAX: usize = 1024;
/// How long a key still works after Vault has revoked it.
const CACHE_AGE_MAX: Duration = Duration::from_secs(60);
/// How long a failure counts as an outage if no request follows.
const OUTAGE_AGE_MAX: Duration = Duration::from_secs(60);
/// Each object's row holds one. An RSA key of 4,096 bits gives about 700 bytes.
const CIPHERTEXT_BYTES_MAX: usize = 768;
const TOKEN_REJECTED: &str = "Vault rejects the proxy's token, which has expired, was revoked, or lacks the `default` \
     policy: write a new one to `encryption.vault.token_file`, and renew it regularly (docs/encryption.md)";
const TOKEN_LACKS_POLICY: &str =
    "the proxy's new Vault token may not use the key: give it the policy in docs/encryption.md";

/// How Vault is reached.
#[derive(Clone, Debug, Default)]
pub struct VaultOptions {
    /// `https://host:port`; `http` only on loopback.
    pub address: String,
    /// Read for every call, so an agent can replace it.
    pub token_file: PathBuf,
    /// Unset: the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// Unset: `transit`.
    pub mount: Option<String>,
    /// Sent as `X-Vault-Namespace`.
    pub namespace: Option<String>,
}

/// A client of one Vault.
pub struct Vault {
    endpoint: Endpoint,
    calls: Semaphore,
    /// During an outage one request waits for Vault. The others fail at once, and leave the proxy's capacity to other objects.
    probe: Semaphore,
    failure: Mutex<Option<(Instant, String)>>,
    /// Since Vault rejected the token: the key of the last denied request, and why. It ends only when a key works again.
    denied: Mutex<Option<(String, &'static str)>>,
    /// The header of wrapped keys and its intermediate key, by key name.
    current: Cache<String, (Vec<u8>, SecretKey)>,
    /// Intermediate keys by header.
    stored: Cache<Vec<u8>, SecretKey>,
    cleared: Mutex<Instant>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Reply {
    data: Data,
    errors: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Data {
    plaintext: String,
    ciphertext: String,
}

impl Vault {
    /// Checks the options and reads the CAs, without contacting Vault. Blocks.
    pub fn new(options: VaultOptions) -> Result<Self, String> {
        Ok(Self {
            endpoint: Endpoint::new(options)?,
            calls: Semaphore::new(CALLS_MAX),
            probe: Semaphore::new(1),
            failure: Mutex::new(None),
            denied: Mutex::new(None),
            current: Cache::new(CACHED_MAX),
            stored: Cache::new(CACHED_MAX),
            cleared: Mutex::new(Instant::now()),
        })
    }

    /// The intermediate key for new objects, after the header that names it.
    pub(crate) async fn current_key(&self, name: &str) -> Result<(Vec<u8>, SecretKey), KeyError> {
        self.expire();
        if let Some(found) = self.current.get(name) {
            return Ok(found);
        }
        let fetch = async {
            let (key, ciphertext) = self.call("datakey/plaintext", name, json!({ "bits": 256 })).await?;
            if ciphertext.len() > CIPHERTEXT_BYTES_MAX {
                return Err(invalid_reply());
            }
            // A token that may not decrypt would store backups that nobody can restore.
            if self.decrypt(name, &ciphertext).await?.reveal() != key.reveal() {
                return Err(invalid_reply());
            }
            let header = encode(&(VAULT, name, ciphertext));
            self.stored.insert(header.clone(), key.clone());
            Ok((header, key))
        };
        self.bounded(self.current.get_or_insert_async(name, fetch)).await
    }

    /// The intermediate key that `body` names, and the rest of it.
    pub(crate) async fn stored_key<'a>(&self, body: &'a [u8]) -> Result<(SecretKey, &'a [u8]), KeyError> {
        self.expire();
        let ((name, ciphertext), rest) = postcard::take_from_bytes::<(&str, &str)>(body).map_err(|_| damaged())?;
        let header = encode(&(VAULT, name, ciphertext));
        if let Some(key) = self.stored.get(&header) {
            return Ok((key, rest));
        }
        let fetch = self.stored.get_or_insert_async(&header, self.decrypt(name, ciphertext));
        Ok((self.bounded(fetch).await?, rest))
    }

    pub(crate) fn expire(&self) {
        let mut cleared = self.cleared.lock();
        if cleared.elapsed() >= CACHE_AGE_MAX {
            *cleared = Instant::now();
            self.current.clear();
            self.stored.clear();
        }
    }

    /// What the status reports. A denied key is tried again, so that a new token ends the problem without a request.
    pub(crate) async fn problem(&self) -> Option<String> {
        let denied = self.denied.lock().clone();
        if let Some((name, _)) = denied {
            self.current.remove(&name);
            // The calls record their outcome.
            let _ = self.current_key(&name).await;
        }
        let denied = self.denied.lock().as_ref().map(|(_, why)| (*why).to_owned());
        self.outage().or(denied)
    }

    /// Vault responds with 403 both to a bad token and to a missing permission. The latter alone is not for the status, because
    /// any client can name a key that the token may not use.
    async fn forbidden(&self, path: &str, name: &str) -> KeyError {
        let lookup = self.endpoint.look_up_token().await.ok();
        let mut denied = self.denied.lock();
        match (lookup, denied.as_mut()) {
            (Some(StatusCode::FORBIDDEN), _) => {
                *denied = Some((name.to_owned(), TOKEN_REJECTED));
                return unavailable(TOKEN_REJECTED);
            }
            (Some(StatusCode::OK), Some((_, why))) => *why = TOKEN_LACKS_POLICY,
            _ => {}
        }
        unavailable(format!("Vault denied {path}: the proxy's token lacks that permission"))
    }

    /// Why the last call got no decision from Vault.
    fn outage(&self) -> Option<String> {
        let (at, why) = self.failure.lock().clone()?;
        (at.elapsed() < OUTAGE_AGE_MAX).then_some(why)
    }

    fn failed(&self, why: String) -> KeyError {
        *self.failure.lock() = Some((Instant::now(), why.clone()));
        unavailable(why)
    }

    async fn bounded<T>(&self, fetch: impl Future<Output = Result<T, KeyError>>) -> Result<T, KeyError> {
        let probe = self
            .outage()
            .map(|why| self.probe.try_acquire().map_err(|_| unavailable(why)));
        let _probe = probe.transpose()?;
        let late = |_| self.failed(format!("Vault did not respond within {} s", WAIT_MAX.as_secs()));
        timeout(WAIT_MAX, fetch).await.map_err(late)?
    }

    async fn decrypt(&self, name: &str, ciphertext: &str) -> Result<SecretKey, KeyError> {
        match self.call("decrypt", name, json!({ "ciphertext": ciphertext })).await {
            Err(KeyError::UnknownKey(_)) => Err(unavailable(format!("Vault no longer has the key {name:?}"))),
            reply => reply.map(|(key, _)| key),
        }
    }

    /// Errors reach clients, so they quote nothing of Vault's response.
    async fn call(&self, operation: &str, name: &str, request: Value) -> Result<(SecretKey, String), KeyError> {
        if !name::is_valid(name) {
            return Err(damaged());
        }
        let _call = self.calls.acquire().await;
        let path = format!("{operation}/{name}");
        let response = self.endpoint.post(&path, request.to_string()).await;
        let (status, body) = response.map_err(|error| self.failed(format!("cannot reach Vault: {error}")))?;
        if status == StatusCode::SERVICE_UNAVAILABLE {
            return Err(self.failed("Vault is sealed or unavailable".to_owned()));
        }
        *self.failure.lock() = None;
        let Reply { data, errors } = serde_json::from_slice(&body).unwrap_or_default();
        match status {
            StatusCode::OK => {
                // Every use of a key ends with this call.
                if operation == "decrypt" {
                    *self.denied.lock() = None;
                }
                let key = BASE64_STANDARD
                    .decode(Zeroizing::new(data.plaintext))
                    .map(Zeroizing::new);
                let key = key.ok().and_then(|key| SecretKey::from_bytes(&key));
                Ok((key.ok_or_else(invalid_reply)?, data.ciphertext))
            }
            StatusCode::BAD_REQUEST if errors.iter().any(|error| error.contains("key not found")) => {
                // Vault checks the permission first.
                *self.denied.lock() = None;
                Err(KeyError::UnknownKey(name.to_owned()))
            }
            StatusCode::FORBIDDEN => Err(self.forbidden(&path, name).await),
            _ => Err(unavailable(format!("Vault responded to {path} with {status}"))),
        }
    }
}

fn invalid_reply() -> KeyError {
    unavailable("Vault's response has no valid key")
}
