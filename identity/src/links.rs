//! Share links: revocable secrets, each of which delegates its creator's current rights for one target.
//!
//! ```text
//! table "share-links"   key = {project}/{id}   value = { "user", "user_name", "created_ms", "expires_ms", "target" }
//! secret = base64url without padding ( version 1 (1 byte) | tag (16 bytes) | key )
//! tag    = keyed BLAKE3 of the key, under a derivation (context "halo share link v1") of the at-rest key
//! ```
//! The record holds no secret, and a forged secret is refused without reading a record. The caller defines the target, and must
//! use the rights for nothing else.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::model::{PayloadScope, TokenPayload};
use crate::token::{TokenContext, TokenError};
use crate::{Identity, IdentityError};

/// The most links of one project.
pub const LINKS_MAX: usize = 1000;

pub(crate) const TABLE: &str = "share-links";
const VERSION: u8 = 1;
const TAG_BYTES: usize = 16;

/// A link's record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Link<T> {
    /// Its creator's id.
    pub user: String,
    /// Its creator's name at that time.
    pub user_name: String,
    /// When it was created.
    pub created_ms: u64,
    /// When it expires.
    pub expires_ms: u64,
    /// What it gives access to.
    pub target: T,
}

pub(crate) struct LinkKey(Zeroizing<[u8; 32]>);

impl LinkKey {
    pub(crate) fn new(at_rest_key: &[u8; 32]) -> Self {
        Self(Zeroizing::new(blake3::derive_key("halo share link v1", at_rest_key)))
    }

    fn sign(&self, record: &str) -> String {
        let tag = blake3::keyed_hash(&self.0, record.as_bytes());
        URL_SAFE_NO_PAD.encode([&[VERSION], &tag.as_bytes()[..TAG_BYTES], record.as_bytes()].concat())
    }

    fn verify(&self, secret: &str) -> Option<String> {
        let bytes = URL_SAFE_NO_PAD.decode(secret).ok()?;
        let record = std::str::from_utf8(bytes.get(1 + TAG_BYTES..)?).ok()?;
        bool::from(self.sign(record).as_bytes().ct_eq(secret.as_bytes())).then(|| record.to_owned())
    }
}

fn record_key(project: &str, id: &str) -> String {
    format!("{project}/{id}")
}

impl Identity {
    /// Stores a link and returns its id; `None` if the project has [`LINKS_MAX`] already.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn create_link<T: Serialize>(
        &self,
        project: &str,
        link: &Link<T>,
    ) -> Result<Option<String>, IdentityError> {
        let (records, prefix) = (&self.records, record_key(project, ""));
        let stored = records.list::<Link<IgnoredAny>>(TABLE, &prefix).await?;
        if stored.len() >= LINKS_MAX {
            let now_ms = records.common_ms().await?;
            let Some((expired, _)) = stored.iter().find(|(_, link)| link.expires_ms <= now_ms) else {
                return Ok(None);
            };
            records.remove(TABLE, expired).await?;
        }
        let id = records.new_id();
        records.insert(TABLE, &record_key(project, &id), link).await?;
        // Concurrent requests may all have seen the last free place.
        if records.list::<IgnoredAny>(TABLE, &prefix).await?.len() > LINKS_MAX {
            records.remove(TABLE, &record_key(project, &id)).await?;
            return Ok(None);
        }
        Ok(Some(id))
    }

    /// A project's unexpired links with their ids.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn links<T: DeserializeOwned>(&self, project: &str) -> Result<Vec<(String, Link<T>)>, IdentityError> {
        let (prefix, now_ms) = (record_key(project, ""), self.records.now_ms());
        let stored = self.records.list::<Link<T>>(TABLE, &prefix).await?;
        let live = stored.into_iter().filter(|(_, link)| link.expires_ms > now_ms);
        Ok(live
            .map(|(mut key, link)| (key.split_off(prefix.len()), link))
            .collect())
    }

    /// The secret that opens a link.
    #[must_use]
    pub fn link_secret(&self, project: &str, id: &str) -> String {
        self.link_key.sign(&record_key(project, id))
    }

    /// Removes a link and returns it, if it existed.
    ///
    /// # Errors
    /// When the cluster does not respond; may be repeated.
    pub async fn revoke_link<T: DeserializeOwned>(
        &self,
        project: &str,
        id: &str,
    ) -> Result<Option<Link<T>>, IdentityError> {
        let key = record_key(project, id);
        let Some((_, link)) = self.records.get(TABLE, &key).await? else {
            // An earlier revocation may not have settled yet.
            self.records.settle().await;
            return Ok(None);
        };
        self.records.remove(TABLE, &key).await?;
        self.records.settle().await;
        Ok(Some(link))
    }

    /// A link's target, and its creator's current rights in its project.
    ///
    /// # Errors
    /// [`TokenError::Invalid`] if it is unknown, expired or revoked, or its creator has lost access.
    pub async fn open_link<T: DeserializeOwned>(&self, secret: &str) -> Result<(T, TokenContext), TokenError> {
        let key = self.link_key.verify(secret).ok_or(TokenError::Invalid)?;
        let (project, _) = key.rsplit_once('/').ok_or(TokenError::Invalid)?;
        let link = self.find_link::<T>(&key).await.map_err(TokenError::Unavailable)?;
        let link = link.filter(|link| link.expires_ms > self.records.now_ms());
        let link = link.ok_or(TokenError::Invalid)?;
        let payload = TokenPayload {
            user: link.user,
            scope: PayloadScope::Project(project.to_owned()),
            methods: Vec::new(),
            issued_ms: link.created_ms,
            expires_ms: link.expires_ms,
            audit: [0; 16],
            parent_audit: None,
            application_credential: None,
            trust: None,
            access_key: None,
        };
        // Like an S3 key, a link survives a password change.
        let (context, _) = self.token_rights.compute(&payload).await?;
        Ok((link.target, context))
    }

    /// Anybody who has a revoked link can cause a miss, so only a few are confirmed at once.
    async fn find_link<T: DeserializeOwned>(&self, key: &str) -> Result<Option<Link<T>>, IdentityError> {
        if let Some(link) = self.records.recent(TABLE, key).await? {
            return Ok(Some(link));
        }
        match self.records.turn().await {
            Some(_turn) => self.records.peek(TABLE, key).await,
            None => self.records.recent(TABLE, key).await,
        }
    }

    /// Removes a deleted user's links. A user of LDAP or single sign-on can return with the same id.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn remove_links_of(&self, user: &str) -> Result<(), IdentityError> {
        self.records
            .sweep(TABLE, |link: Link<IgnoredAny>| link.user == user)
            .await
    }

    /// Removes the records of expired links.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn sweep_links(&self) -> Result<(), IdentityError> {
        let now_ms = self.records.common_ms().await?;
        self.records
            .sweep(TABLE, |link: Link<IgnoredAny>| link.expires_ms <= now_ms)
            .await
    }
}
