//! The identity service: the state that every request needs, and the life cycle of a token.
//!
//! ```text
//! token --open--> payload --records of this process's copy--> context
//! ```
//! A context is recomputed unless the same token was validated within [`COMPUTED_MAX`] and this process has changed nothing
//! since. A revocation takes effect immediately in this process, and in others as soon as their copy is updated.

use std::sync::Arc;

use clock::{Rng, WallClock};
use quick_cache::sync::Cache;
use serde::{Deserialize, Serialize};
use store::Store;
use tokio::time::Instant;

use crate::directory::Directory;
use crate::error::IdentityError;
use crate::ldap::LdapBackends;
use crate::links::LinkKey;
use crate::login::{Strangers, Turns};
use crate::model::{Project, Revocation, TokenPayload};
use crate::passwords::{HashCost, Passwords};
use crate::records::{COMPUTED_MAX, Records};
use crate::row::{PROJECTS, REVOCATIONS};
use crate::seal::Sealer;
use crate::ticket::ImageTickets;
use crate::token::keys::TokenKeys;
use crate::token::sealed;
use crate::token::{TokenContext, TokenError, TokenSource};
use crate::token_rights::{TokenRights, audit_text};

/// How many judged tokens are kept in memory.
const CACHED_CONTEXTS_MAX: usize = 4096;

/// Settings of identity. Operators set those without `skip`, under these names.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct IdentityOptions {
    /// How long a token lives, in seconds.
    pub token_s: u64,
    /// The project whose admins administer the whole cluster.
    pub admin_project: String,
    /// Wrong passwords in a row after which a user is locked; 0: never.
    pub lockout_failures: u32,
    /// How long a user stays locked, in seconds.
    pub lockout_s: u64,
    /// After how many days a password must be changed; 0: never.
    pub password_days: u64,
    /// How many earlier passwords may not be used again.
    pub password_history: usize,
    /// The least length of a password, in characters.
    pub password_chars_min: usize,
    /// Whether a password that somebody else set must be changed before it is used.
    pub change_password_upon_first_use: bool,
    /// The directories that keep users of some domains.
    #[serde(skip)]
    pub ldap: LdapBackends,
    /// What it costs to hash a password.
    #[serde(skip)]
    pub hash_cost: HashCost,
}

impl Default for IdentityOptions {
    fn default() -> Self {
        Self {
            token_s: 3600,
            admin_project: "default".to_owned(),
            lockout_failures: 10,
            lockout_s: 300,
            password_days: 0,
            password_history: 0,
            password_chars_min: 1,
            change_password_upon_first_use: false,
            ldap: LdapBackends::default(),
            hash_cost: HashCost::default(),
        }
    }
}

impl IdentityOptions {
    pub(crate) fn lockout_ms(&self) -> u64 {
        self.lockout_s.saturating_mul(1000)
    }
}

/// A token just made.
#[derive(Clone, Debug)]
pub struct IssuedToken {
    /// Its text, for `X-Auth-Token`.
    pub token: zeroize::Zeroizing<String>,
    /// What it says.
    pub context: Arc<TokenContext>,
}

#[derive(Clone)]
struct Judged {
    context: Arc<TokenContext>,
    at: Instant,
    changes: u64,
}

/// Identity of one process.
pub struct Identity {
    pub(crate) records: Arc<Records>,
    pub(crate) sealer: Arc<Sealer>,
    pub(crate) keys: TokenKeys,
    pub(crate) passwords: Passwords,
    pub(crate) strangers: Strangers,
    pub(crate) turns: Turns,
    pub(crate) options: IdentityOptions,
    tickets: ImageTickets,
    directory: Arc<Directory>,
    pub(crate) token_rights: TokenRights,
    pub(crate) link_key: LinkKey,
    judged: Cache<[u8; 32], Judged>,
}

impl Identity {
    /// Identity over `store`; `at_rest_key` is the cluster's own and seals secrets and token keys.
    #[must_use]
    pub fn new(
        store: Store,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
        at_rest_key: &[u8; 32],
        options: IdentityOptions,
    ) -> Self {
        let passwords = Passwords::start(&*rng, options.hash_cost);
        let strangers = Strangers::new(&*rng);
        let records = Arc::new(Records::new(store, clock, rng));
        let sealer = Arc::new(Sealer::new(at_rest_key));
        let token_rights = TokenRights::new(records.clone(), &options.admin_project);
        Self {
            keys: TokenKeys::new(records.clone(), sealer.clone()),
            directory: Arc::new(Directory::over(records.clone(), sealer.clone(), token_rights.clone())),
            token_rights,
            records,
            sealer,
            passwords,
            strangers,
            turns: Turns::new(),
            options,
            judged: Cache::new(CACHED_CONTEXTS_MAX),
            link_key: LinkKey::new(at_rest_key),
            tickets: ImageTickets::new(at_rest_key),
        }
    }

    /// Projects and S3 keys.
    #[must_use]
    pub fn directory(&self) -> Arc<Directory> {
        self.directory.clone()
    }

    /// The records, for the service that manages them.
    #[must_use]
    pub fn records(&self) -> &Records {
        &self.records
    }

    /// Whether a project is the one whose admins administer the whole cluster.
    #[must_use]
    pub fn is_admin_project(&self, id: &str) -> bool {
        self.options.admin_project == id
    }

    /// Whether a directory keeps the users and groups of a domain.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub async fn has_directory(&self, domain: &str) -> Result<bool, IdentityError> {
        let directory = self.options.ldap.of_domain(&self.records, domain).await?;
        Ok(directory.is_some())
    }

    /// Asks a domain's directory, if it has one, for users of a name, or for all, so that the records show them.
    ///
    /// # Errors
    /// [`IdentityError::Directory`]; or the cluster does not answer.
    pub async fn find_users(&self, domain: &str, name: Option<&str>) -> Result<(), IdentityError> {
        match self.options.ldap.of_domain(&self.records, domain).await? {
            Some(directory) => directory.find_users(&self.records, domain, name).await,
            None => Ok(()),
        }
    }

    /// As [`Self::find_users`], for groups.
    ///
    /// # Errors
    /// As [`Self::find_users`].
    pub async fn find_groups(&self, domain: &str, name: Option<&str>) -> Result<(), IdentityError> {
        match self.options.ldap.of_domain(&self.records, domain).await? {
            Some(directory) => directory.find_groups(&self.records, domain, name).await,
            None => Ok(()),
        }
    }

    /// What is wrong with the directories of domains, in sentences; as every process of the cluster has found.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub async fn directory_problems(&self) -> Result<Vec<String>, IdentityError> {
        Ok(crate::ldap::problems(&self.records).await?.into_iter().collect())
    }

    /// What lets a host read an image without anybody's token.
    #[must_use]
    pub fn image_tickets(&self) -> &ImageTickets {
        &self.tickets
    }

    /// Makes a new token key; the oldest is forgotten, and with it the tokens it sealed. Answers the new key's id.
    ///
    /// # Errors
    /// When the cluster does not answer, or two rotate at once.
    pub async fn rotate_keys(&self) -> Result<u32, IdentityError> {
        self.keys.rotate().await
    }

    /// Makes a token of a payload whose claims were proven.
    pub(crate) async fn issue(&self, mut payload: TokenPayload) -> Result<IssuedToken, TokenError> {
        let (context, from_ms) = self.token_rights.compute(&payload).await?;
        // A token made in the millisecond in which older ones became void is not one of them.
        payload.issued_ms = payload.issued_ms.max(from_ms);
        let (id, key) = self.keys.newest().await.map_err(TokenError::Unavailable)?;
        let token = sealed::seal(&*self.records.rng, id, &key, &payload);
        let context = TokenContext {
            issued_ms: payload.issued_ms,
            ..context
        };
        Ok(IssuedToken {
            token: zeroize::Zeroizing::new(token),
            context: Arc::new(context),
        })
    }

    /// Opens a token: what it carries, if it is ours, has not ended (but for `grace_ms`) and was not revoked.
    ///
    /// # Errors
    /// [`TokenError`].
    pub async fn open(&self, token: &str, grace_ms: u64) -> Result<TokenPayload, TokenError> {
        let envelope = sealed::parse(token).ok_or(TokenError::Invalid)?;
        let key = self.keys.find(envelope.key_id).await.map_err(TokenError::Unavailable)?;
        let payload = key.and_then(|key| envelope.open(&key)).ok_or(TokenError::Invalid)?;
        if payload.expires_ms.saturating_add(grace_ms) <= self.records.now_ms() {
            return Err(TokenError::Invalid);
        }
        self.check_not_revoked(&payload).await?;
        Ok(payload)
    }

    pub(crate) async fn check_not_revoked(&self, payload: &TokenPayload) -> Result<(), TokenError> {
        let name = audit_text(&payload.audit);
        let revoked = self.records.recent::<Revocation>(REVOCATIONS, &name).await;
        match revoked.map_err(TokenError::Unavailable)? {
            Some(_) => Err(TokenError::Invalid),
            None => Ok(()),
        }
    }

    /// What an opened token says now.
    ///
    /// # Errors
    /// [`TokenError`].
    pub async fn context(&self, payload: &TokenPayload) -> Result<TokenContext, TokenError> {
        let (context, from_ms) = self.token_rights.compute(payload).await?;
        if payload.issued_ms < from_ms {
            return Err(TokenError::Invalid);
        }
        Ok(context)
    }

    /// Ends a token.
    ///
    /// # Errors
    /// When the cluster does not answer; may be repeated.
    pub async fn revoke(&self, payload: &TokenPayload) -> Result<(), IdentityError> {
        let row = Revocation {
            expires_ms: payload.expires_ms,
        };
        self.records.put(REVOCATIONS, &audit_text(&payload.audit), &row).await?;
        self.records.settle().await;
        Ok(())
    }
}

#[async_trait::async_trait]
impl TokenSource for Identity {
    async fn validate_token(&self, token: &str) -> Result<Arc<TokenContext>, TokenError> {
        let name = *blake3::hash(token.as_bytes()).as_bytes();
        let (now, changes) = (Instant::now(), self.records.changes());
        if let Some(judged) = self.judged.get(&name)
            && judged.changes == changes
            && now.duration_since(judged.at) < COMPUTED_MAX
            && judged.context.expires_ms > self.records.now_ms()
        {
            return Ok(judged.context);
        }
        let payload = self.open(token, 0).await?;
        let context = Arc::new(self.context(&payload).await?);
        let judged = Judged {
            context: context.clone(),
            at: now,
            changes,
        };
        self.judged.insert(name, judged);
        Ok(context)
    }

    async fn domain_of(&self, project: &str) -> Result<Option<String>, TokenError> {
        let found = self.records.peek::<Project>(PROJECTS, project).await;
        let found = found.map_err(TokenError::Unavailable)?;
        Ok(found.map(|project| project.domain_id))
    }
}
