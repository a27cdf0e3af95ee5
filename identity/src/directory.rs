//! Projects and S3 keys as operators and the S3 edge see them. An S3 key is an EC2 credential.
//!
//! A lookup reads the local copy of the system shard, and decrypts the record only if it differs from the cached one. So a
//! revoked key stops working as soon as the copy is updated: immediately in the process that revoked it, and elsewhere within the
//! staleness bound of [`store::Store`]. Whether the key's user and project may still act is rechecked at most every
//! [`COMPUTED_MAX`].

use std::collections::BTreeMap;
use std::sync::Arc;

use access_policy::KeyScope;
use clock::{Rng, WallClock};
use quick_cache::sync::Cache;
use serde_json::json;
use store::{ProjectId, Record, Store};
use tokio::time::Instant;
use zeroize::Zeroizing;

use crate::access_keys;
use crate::error::IdentityError;
use crate::key_uses::{self, KeyUses, Service};
use crate::model::{AccessKeyRow, Document, PayloadScope, Project as ProjectRow, TokenPayload};
use crate::names;
use crate::policy::is_service_project;
use crate::records::{COMPUTED_MAX, Records};
use crate::rights;
use crate::row::PROJECT_DELETIONS;
use crate::row::{ACCESS_KEYS, DEFAULT_DOMAIN, DOMAINS, PROJECTS, decode};
use crate::seal::{Sealed, Sealer};
use crate::source::{AccessKey, KeySource};
use crate::sso::Sso;
use crate::token::{AuthMethod, DomainRef, ProjectRef, ROLE_MEMBER, ROLE_READER, Scope, TokenContext, TokenError};
use crate::token_rights::TokenRights;

#[derive(serde::Serialize, serde::Deserialize)]
struct DeletionRow {
    at_ms: u64,
}

/// How many decrypted keys are kept in memory.
const CACHED_KEYS_MAX: usize = 4096;
/// Length of an access key we make (AWS: 20).
const ACCESS_KEY_CHARS: usize = 20;
/// Length of a secret key we make (AWS: 40); 40 characters of 62 are 238 bits.
const SECRET_CHARS: usize = 40;
const UPPER: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
const ALPHANUMERIC: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
/// Lengths of an access key that somebody brings (AWS: 16 to 128).
const ACCESS_KEY_CHARS_ALLOWED: std::ops::RangeInclusive<usize> = 3..=128;
/// Lengths of a secret that somebody brings.
const SECRET_CHARS_ALLOWED: std::ops::RangeInclusive<usize> = 8..=256;
/// Longest project id and name, in bytes.
const NAME_BYTES_MAX: usize = 255;
const SCOPE_BUCKETS_MAX: usize = 100;
/// The end of the year 9999: later times cannot be shown as timestamps.
const EXPIRES_MS_MAX: u64 = 253_402_300_799_999;

/// A project.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Project {
    /// Its id: 32 hex digits, or what its maker chose.
    pub id: ProjectId,
    /// What people call it.
    pub name: String,
    /// When it was made, milliseconds since the Unix epoch.
    pub created_ms: u64,
}

/// An access key as listings show it: without its secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyInfo {
    /// The access key.
    pub access_key: String,
    /// The project it acts for.
    pub project: ProjectId,
    /// The user it belongs to; none for a project's own key.
    pub user: Option<String>,
    /// What it is for, in its maker's words.
    pub description: String,
    /// When it was made, milliseconds since the Unix epoch.
    pub created_ms: u64,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
    /// Whether it acts as the account's root.
    pub is_root: bool,
    /// Whether a root key was deactivated.
    pub inactive: bool,
    /// What it is limited to.
    pub scope: Option<KeyScope>,
}

impl KeyInfo {
    pub(crate) fn of((access_key, row): (String, AccessKeyRow)) -> Self {
        Self {
            access_key,
            project: row.project,
            user: row.user,
            description: row.description,
            created_ms: row.created_ms,
            expires_ms: row.expires_ms,
            is_root: row.is_root,
            inactive: row.inactive,
            scope: row.scope,
        }
    }
}

/// A key just made: the only time its secret is shown to whoever made it here.
#[derive(Clone, Debug)]
pub struct IssuedKey {
    /// The access key.
    pub access_key: String,
    /// The secret, to be handed to its user.
    pub secret: Zeroizing<String>,
}

/// Who gets a new key, and until when.
#[derive(Clone, Debug, Default)]
pub struct Owner {
    /// The user; none for a project's own key.
    pub user: Option<String>,
    /// The trust it is made through.
    pub trust: Option<String>,
    /// The application credential that makes it.
    pub application_credential: Option<String>,
    /// When the key expires, in milliseconds since the Unix epoch.
    pub expires_ms: Option<u64>,
    /// Whether it acts as the account's root. Such a key has no user.
    pub is_root: bool,
    /// What the key is limited to.
    pub scope: KeyScope,
}

struct Cached {
    /// The record it was opened from. Versions alone would not do: a key made again after a revocation counts anew.
    record: Record,
    /// The key, when its user and project could act.
    key: Option<Arc<AccessKey>>,
    expires_ms: Option<u64>,
    /// When that was asked.
    asked: Instant,
    changes: u64,
}

/// Projects and access keys of one cluster.
pub struct Directory {
    records: Arc<Records>,
    sealer: Arc<Sealer>,
    token_rights: TokenRights,
    cache: Cache<String, Arc<Cached>>,
    uses: KeyUses,
    sso: Sso,
}

/// Validates an S3 key that a user has chosen.
///
/// # Errors
/// With the rule that it breaks.
pub fn check_key(access_key: &str, secret: &str) -> Result<(), &'static str> {
    let plain = |b: u8| b.is_ascii_alphanumeric() || b"-_.".contains(&b);
    if !access_key.bytes().all(plain) || !ACCESS_KEY_CHARS_ALLOWED.contains(&access_key.len()) {
        return Err("an access key must be 3 to 128 letters, digits, '-', '_' and '.'");
    }
    if !secret.bytes().all(|b| b.is_ascii_graphic()) || !SECRET_CHARS_ALLOWED.contains(&secret.len()) {
        return Err("a secret key must be 8 to 256 printable ASCII characters");
    }
    Ok(())
}

impl Directory {
    /// A directory over `store`; `at_rest_key` is the cluster's own and seals the secrets.
    #[must_use]
    pub fn new(store: Store, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>, at_rest_key: &[u8; 32]) -> Self {
        let records = Arc::new(Records::new(store, clock, rng));
        let token_rights = TokenRights::new(records.clone(), "");
        Self::over(records, Arc::new(Sealer::new(at_rest_key)), token_rights)
    }

    pub(crate) fn over(records: Arc<Records>, sealer: Arc<Sealer>, token_rights: TokenRights) -> Self {
        Self {
            sso: Sso::new(records.clone(), sealer.clone()),
            records,
            sealer,
            token_rights,
            cache: Cache::new(CACHED_KEYS_MAX),
            uses: KeyUses::new(),
        }
    }

    /// The records, for IAM.
    #[must_use]
    pub fn records(&self) -> &Records {
        &self.records
    }

    /// Single sign-on.
    #[must_use]
    pub fn sso(&self) -> &Sso {
        &self.sso
    }

    /// A key for one purpose, derived from the cluster's.
    #[must_use]
    pub fn derive_key(&self, context: &str) -> Zeroizing<[u8; 32]> {
        self.sealer.derive_key(context)
    }

    /// Makes a project of the default domain; its id is drawn, or `id` when given.
    ///
    /// # Errors
    /// [`IdentityError::Taken`] when the id or the name is in use, [`IdentityError::Invalid`] when one has a wrong form.
    pub async fn create_project(&self, name: &str, id: Option<ProjectId>) -> Result<Project, IdentityError> {
        let is_chosen = id.is_some();
        let id = id.unwrap_or_else(|| self.records.new_id());
        if id.is_empty()
            || id.len() > NAME_BYTES_MAX
            || !id.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_".contains(&b))
        {
            return Err(IdentityError::Invalid(
                "a project id must be 1 to 255 letters, digits, '-' and '_'",
            ));
        }
        if name.is_empty() || name.len() > NAME_BYTES_MAX {
            return Err(IdentityError::Invalid("a project name must be 1 to 255 bytes long"));
        }
        // A project that had this id leaves IAM records and keys if its deletion fails halfway, or if an earlier release deletes it.
        if is_chosen && self.project(&id).await?.is_none() {
            self.remove_iam(&id).await?;
            self.remove_keys(&id).await?;
        }
        names::take(&self.records, PROJECTS, DEFAULT_DOMAIN, name, &id).await?;
        let created_ms = self.records.now_ms();
        let row = json!({
            "name": name, "domain_id": DEFAULT_DOMAIN, "parent_id": DEFAULT_DOMAIN, "enabled": true,
            "description": "", "is_domain": false, "tags": [], "options": {}, "_created_ms": created_ms,
        });
        self.records.insert(PROJECTS, &id, &row).await?;
        Ok(Project {
            id,
            name: name.to_owned(),
            created_ms,
        })
    }

    /// All projects, by id.
    ///
    /// # Errors
    /// When a record cannot be read or the cluster does not answer.
    pub async fn projects(&self) -> Result<Vec<Project>, IdentityError> {
        let rows = self.records.list::<ProjectRow>(PROJECTS, "").await?;
        let project = |(id, row): (String, ProjectRow)| Project {
            id,
            name: row.name,
            created_ms: row.created_ms,
        };
        Ok(rows.into_iter().map(project).collect())
    }

    /// Removes all S3 keys of a project.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn remove_keys(&self, project: &str) -> Result<(), IdentityError> {
        for (access_key, _) in access_keys::select(&self.records, |_, row| row.project == project).await? {
            self.cache.remove(&access_key);
            access_keys::remove(&self.records, &access_key).await?;
        }
        Ok(())
    }

    /// Notes that a project is about to be deleted. A missing row proves nothing: a recovery may have lost it.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn note_deletion(&self, project: &str) -> Result<(), IdentityError> {
        let row = DeletionRow {
            at_ms: self.records.now_ms(),
        };
        self.records.put(PROJECT_DELETIONS, project, &row).await
    }

    /// The projects with such a note, and its time, out of this process's copy.
    ///
    /// # Errors
    /// As [`Self::projects`].
    pub async fn deletions(&self) -> Result<Vec<(ProjectId, u64)>, IdentityError> {
        let rows = self.records.scan::<DeletionRow>(PROJECT_DELETIONS, "").await?;
        Ok(rows.into_iter().map(|(id, row)| (id, row.at_ms)).collect())
    }

    /// Removes such a note.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn forget_deletion(&self, project: &str) -> Result<(), IdentityError> {
        self.records.remove(PROJECT_DELETIONS, project).await
    }

    /// One project, out of this process's copy; a miss is confirmed.
    ///
    /// # Errors
    /// When the record cannot be read.
    pub async fn project(&self, id: &str) -> Result<Option<Project>, IdentityError> {
        let row = self
            .records
            .peek::<ProjectRow>(PROJECTS, id)
            .await?
            .filter(|_| !is_service_project(id));
        Ok(row.map(|row| Project {
            id: id.to_owned(),
            name: row.name,
            created_ms: row.created_ms,
        }))
    }

    /// The project that a person means: by its id, or by its name when only one has it.
    ///
    /// # Errors
    /// [`IdentityError::NoSuchProject`], [`IdentityError::Invalid`] when several have the name; or the cluster does not
    /// answer.
    pub async fn project_meant(&self, given: &str) -> Result<ProjectId, IdentityError> {
        if is_service_project(given) {
            return Err(IdentityError::NoSuchProject);
        }
        if self.records.get::<ProjectRow>(PROJECTS, given).await?.is_some() {
            return Ok(given.to_owned());
        }
        let mut named = self.projects().await?;
        named.retain(|project| project.name == given && !is_service_project(&project.id));
        let found = named.pop().ok_or(IdentityError::NoSuchProject)?;
        match named.is_empty() {
            true => Ok(found.id),
            false => Err(IdentityError::Invalid("several projects have that name; give an id")),
        }
    }

    /// Makes an access key for a project.
    ///
    /// # Errors
    /// [`IdentityError::NoSuchProject`]; or the cluster does not answer.
    pub async fn create_key(&self, project: &str, description: &str) -> Result<IssuedKey, IdentityError> {
        self.create_key_of(project, description, Owner::default()).await
    }

    /// Makes an access key that acts for a project in the name of a user.
    ///
    /// # Errors
    /// [`IdentityError::NoSuchProject`]; or the cluster does not answer.
    pub async fn create_key_of(
        &self,
        project: &str,
        description: &str,
        owner: Owner,
    ) -> Result<IssuedKey, IdentityError> {
        let key = self.random_key("HALO");
        self.import_key_of(project, description, owner, &key.access_key, &key.secret)
            .await?;
        Ok(key)
    }

    /// Whether a key outside IAM has this id.
    ///
    /// # Errors
    /// When the cluster does not respond.
    pub async fn has_key(&self, access_key: &str) -> Result<bool, IdentityError> {
        Ok(access_keys::get(&self.records, access_key).await?.is_some())
    }

    /// A new access key and its secret. Nothing is stored.
    #[must_use]
    pub fn random_key(&self, prefix: &str) -> IssuedKey {
        IssuedKey {
            access_key: self.random_id(prefix, ACCESS_KEY_CHARS.saturating_sub(prefix.len())),
            secret: Zeroizing::new(self.draw(ALPHANUMERIC, SECRET_CHARS)),
        }
    }

    /// A prefix followed by `count` random base32 digits.
    #[must_use]
    pub fn random_id(&self, prefix: &str, count: usize) -> String {
        format!("{prefix}{}", self.draw(UPPER, count))
    }

    /// Takes over an access key and secret that somebody brings.
    ///
    /// # Errors
    /// [`IdentityError::NoSuchProject`], [`IdentityError::Taken`], [`IdentityError::Invalid`].
    pub async fn import_key(
        &self,
        project: &str,
        description: &str,
        access_key: &str,
        secret: &str,
    ) -> Result<(), IdentityError> {
        self.import_key_of(project, description, Owner::default(), access_key, secret)
            .await
    }

    /// As [`Self::import_key`], in the name of a user.
    ///
    /// # Errors
    /// As [`Self::import_key`].
    pub async fn import_key_of(
        &self,
        project: &str,
        description: &str,
        owner: Owner,
        access_key: &str,
        secret: &str,
    ) -> Result<(), IdentityError> {
        check_key(access_key, secret).map_err(IdentityError::Invalid)?;
        if owner.is_root && owner.user.is_some() {
            return Err(IdentityError::Invalid("a root key cannot belong to a user"));
        }
        let future = self.records.now_ms() + 1..=EXPIRES_MS_MAX;
        if owner.expires_ms.is_some_and(|at| !future.contains(&at)) {
            return Err(IdentityError::Invalid(
                "a key's expiry must be in the future, and before the year 10000",
            ));
        }
        if is_service_project(project) || self.records.get::<ProjectRow>(PROJECTS, project).await?.is_none() {
            return Err(IdentityError::NoSuchProject);
        }
        let scope = self.checked_scope(project, owner.scope).await?;
        if owner.is_root && scope.is_some() {
            return Err(IdentityError::Invalid(access_keys::ROOT_HAS_NO_SCOPE));
        }
        let row = AccessKeyRow {
            project: project.to_owned(),
            user: owner.user,
            trust: owner.trust,
            application_credential: owner.application_credential,
            description: description.chars().take(NAME_BYTES_MAX).collect(),
            created_ms: self.records.now_ms(),
            expires_ms: owner.expires_ms,
            is_root: owner.is_root,
            inactive: false,
            scope,
            secret: self.seal_secret(access_key, secret),
        };
        access_keys::insert(&self.records, access_key, &row).await
    }

    async fn checked_scope(&self, project: &str, scope: KeyScope) -> Result<Option<KeyScope>, IdentityError> {
        if let Some(buckets) = &scope.buckets {
            if !(1..=SCOPE_BUCKETS_MAX).contains(&buckets.len()) {
                return Err(IdentityError::Invalid("a key's scope must name 1 to 100 buckets"));
            }
            for name in buckets {
                if name.is_empty() || name.len() > 256 || !self.records.has_bucket(project, name).await? {
                    let name = name.chars().take(NAME_BYTES_MAX).collect();
                    return Err(IdentityError::NoSuchBucket(name));
                }
            }
        }
        Ok(scope.normalized())
    }

    /// Limits a key further. Its sessions and tokens end. Returns when every live process applies the new scope.
    ///
    /// # Errors
    /// [`IdentityError::NoSuchKey`], [`IdentityError::NoSuchBucket`], [`IdentityError::Invalid`] if it would widen the key.
    pub async fn narrow_key(&self, access_key: &str, scope: KeyScope) -> Result<KeyScope, IdentityError> {
        let row = access_keys::get(&self.records, access_key).await?;
        let project = row.ok_or(IdentityError::NoSuchKey)?.project;
        let scope = self.checked_scope(&project, scope).await?;
        let scope = scope.ok_or(IdentityError::Invalid("the new scope must limit the key to something"))?;
        access_keys::narrow(&self.records, access_key, scope.clone()).await?;
        self.records.settle().await;
        Ok(scope)
    }

    /// When each key was last used, by access key and service, in milliseconds since the Unix epoch. A time before a key's
    /// creation is that of an earlier key with the same id.
    ///
    /// # Errors
    /// When the cluster does not answer.
    pub async fn key_uses(&self) -> Result<BTreeMap<String, BTreeMap<String, u64>>, IdentityError> {
        key_uses::all(&self.records).await
    }

    /// All access keys (of one project, when given), without their secrets.
    ///
    /// # Errors
    /// When a record cannot be read or the cluster does not answer.
    pub async fn keys(&self, project: Option<&str>) -> Result<Vec<KeyInfo>, IdentityError> {
        let wanted = |_: &str, row: &AccessKeyRow| project.is_none_or(|project| project == row.project);
        let rows = access_keys::select(&self.records, wanted).await?;
        Ok(rows.into_iter().map(KeyInfo::of).collect())
    }

    /// Takes an access key away. Returns when no live process accepts it any more (at most the copies' staleness bound).
    ///
    /// # Errors
    /// [`IdentityError::NoSuchKey`]; or the cluster does not answer, then the key may or may not work still.
    pub async fn revoke_key(&self, access_key: &str) -> Result<(), IdentityError> {
        if access_keys::get(&self.records, access_key).await?.is_none() {
            // An earlier revocation may not have settled yet.
            self.records.settle().await;
            return Err(IdentityError::NoSuchKey);
        }
        self.cache.remove(access_key);
        access_keys::remove(&self.records, access_key).await?;
        self.records.settle().await;
        Ok(())
    }

    /// The secret behind an access key's row.
    ///
    /// # Errors
    /// [`IdentityError::Unreadable`].
    pub fn secret(&self, access_key: &str, row: &AccessKeyRow) -> Result<Zeroizing<String>, IdentityError> {
        self.open_secret(access_key, &row.secret)
    }

    /// Encrypts the secret of an access key for storage.
    #[must_use]
    pub fn seal_secret(&self, access_key: &str, secret: &str) -> String {
        self.sealer.seal(&*self.records.rng, access_key, secret).to_text()
    }

    /// Decrypts what [`Self::seal_secret`] returned.
    ///
    /// # Errors
    /// [`IdentityError::Unreadable`].
    pub fn open_secret(&self, access_key: &str, sealed: &str) -> Result<Zeroizing<String>, IdentityError> {
        let unreadable = |why| IdentityError::Unreadable {
            what: access_key.to_owned(),
            why,
        };
        let sealed = Sealed::from_text(sealed).ok_or_else(|| unreadable("it is damaged"))?;
        let opened = self.sealer.open(access_key, &sealed);
        opened.ok_or_else(|| unreadable("its secret is encrypted with another key"))
    }

    /// Who acts with a key now: its user with the roles they have in its project; the project itself, as a member, when
    /// an operator made it. None when the user has no role there, or one of the two is disabled or gone.
    async fn caller(&self, access_key: &str, row: &AccessKeyRow) -> Result<Option<TokenContext>, IdentityError> {
        let Some(user) = &row.user else {
            let project = self.usable_project(&row.project).await?;
            let context =
                |project| TokenContext::vouched(access_key, Scope::Project(project), &[ROLE_MEMBER, ROLE_READER]);
            return Ok(project.map(context));
        };
        self.key_context(&row.project, user, Some(row)).await
    }

    /// The roles that a user's keys have in a project; `None` if they cannot be used.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn user_context(&self, project: &str, user: &str) -> Result<Option<TokenContext>, IdentityError> {
        self.key_context(project, user, None).await
    }

    async fn key_context(
        &self,
        project: &str,
        user: &str,
        key: Option<&AccessKeyRow>,
    ) -> Result<Option<TokenContext>, IdentityError> {
        let payload = TokenPayload {
            user: user.to_owned(),
            scope: PayloadScope::Project(project.to_owned()),
            methods: vec![AuthMethod::Ec2credential],
            issued_ms: self.records.now_ms(),
            expires_ms: u64::MAX,
            audit: [0; 16],
            parent_audit: None,
            application_credential: key.and_then(|key| key.application_credential.clone()),
            trust: key.and_then(|key| key.trust.clone()),
            access_key: None,
        };
        match self.token_rights.compute(&payload).await {
            // S3 does not heed access rules.
            Ok((context, _)) => Ok(Some(context).filter(|context| context.access_rules.is_none())),
            Err(TokenError::Invalid) => Ok(None),
            Err(TokenError::Unavailable(error)) => Err(error),
        }
    }

    /// A project, unless it is disabled or deleted. A cluster without users lacks even the default domain.
    ///
    /// # Errors
    /// When the records cannot be read.
    pub async fn usable_project(&self, id: &str) -> Result<Option<ProjectRef>, IdentityError> {
        if is_service_project(id) {
            return Ok(None);
        }
        let records = &self.records;
        if let Some(located) = rights::usable_project(records, id).await? {
            return Ok(Some(located.project));
        }
        let domain = records.peek::<Document>(DOMAINS, DEFAULT_DOMAIN).await?;
        let project = records.peek::<ProjectRow>(PROJECTS, id).await?;
        let usable = project
            .as_ref()
            .is_none_or(|project| project.enabled && project.domain_id == DEFAULT_DOMAIN);
        Ok((domain.is_none() && usable).then(|| ProjectRef {
            id: id.to_owned(),
            name: project.map_or_else(|| id.to_owned(), |project| project.name),
            domain: DomainRef {
                id: DEFAULT_DOMAIN.to_owned(),
                name: DEFAULT_DOMAIN.to_owned(),
            },
        }))
    }

    /// `count` characters, each drawn evenly from `alphabet` (bytes that would favour its beginning are thrown again).
    fn draw(&self, alphabet: &[u8], count: usize) -> String {
        let fair = 256 - 256 % alphabet.len();
        let mut text = String::with_capacity(count);
        while text.len() < count {
            let mut bytes = Zeroizing::new([0; 64]);
            self.records.rng.fill(&mut *bytes);
            let drawn = bytes.iter().map(|b| usize::from(*b)).filter(|b| *b < fair);
            text.extend(
                drawn
                    .take(count - text.len())
                    .map(|b| char::from(alphabet[b % alphabet.len()])),
            );
        }
        text
    }
}

#[async_trait::async_trait]
impl KeySource for Directory {
    fn note_use(&self, access_key: &str, service: Service) {
        self.uses.note(&self.records, access_key, service);
    }

    async fn lookup(&self, access_key: &str) -> Result<Option<Arc<AccessKey>>, IdentityError> {
        let Some(record) = access_keys::peek_raw(&self.records, access_key).await? else {
            return Ok(None);
        };
        let (now, changes) = (Instant::now(), self.records.changes());
        let cached = self.cache.get(access_key).filter(|cached| cached.record == record);
        if let Some(cached) = &cached
            && cached.changes == changes
            && now.duration_since(cached.asked) < COMPUTED_MAX
            && cached.expires_ms.is_none_or(|at| self.records.now_ms() < at)
        {
            return Ok(cached.key.clone());
        }
        let row: AccessKeyRow = decode(ACCESS_KEYS, access_key, &record.value)?;
        if row.inactive || row.is_expired(self.records.now_ms()) {
            return Ok(None);
        }
        // Opened before, it needs not be opened again for what its user may do now.
        let secret = match cached.as_ref().and_then(|cached| cached.key.as_ref()) {
            Some(key) => key.secret.clone(),
            None => self.secret(access_key, &row)?,
        };
        let caller = self.caller(access_key, &row).await?;
        let key = caller.map(|caller| {
            let display_name = caller.project().map_or(&row.project, |project| &project.name).clone();
            Arc::new(AccessKey {
                secret,
                project: row.project,
                display_name,
                caller: Arc::new(caller),
                is_root: row.is_root,
                scope: row.scope.map(Arc::new),
                created_ms: row.created_ms,
            })
        });
        let entry = Cached {
            record,
            key: key.clone(),
            expires_ms: row.expires_ms,
            asked: now,
            changes,
        };
        self.cache.insert(access_key.to_owned(), Arc::new(entry));
        Ok(key)
    }
}

#[cfg(test)]
#[path = "directory_tests.rs"]
mod tests;
