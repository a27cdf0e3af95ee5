//! Domains whose users and groups are in an LDAP directory (RFC 4511). Halo never writes to the directory.
//!
//! ```text
//! login      --search by name--> entry --bind as it, with the password--> shadow --> token as for any user
//! API, list  --search--> entries --> shadows
//! refresh    --periodically: each shadow's entry--> shadow, disabled once the entry is confirmed gone
//! shadow     an ordinary row of "users", "groups", "group-members", with the entry's id in `_ldap_id`
//! ```
//! Because of these shadow records, only logins, listings of the domain and the refresh query the directory. Tokens, S3 keys,
//! roles and limits work as for any other user, in every process, even while the directory is unavailable.
//!
//! Knows: the directory, and the shadows' rows. Must not know: HTTP, tokens.

mod pool;
mod refresh;
mod search;
mod shadow;
mod tls;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::SemaphorePermit;

use crate::error::IdentityError;
use crate::model::{Document, Domain};
use crate::passwords::Lane;
use crate::records::Records;
use crate::row::DOMAINS;

use pool::{BindResult, Pool};
pub(crate) use refresh::{forget_old_problems, problems};
pub(crate) use search::{Found, Person};
pub use shadow::directory_id;
pub(crate) use shadow::user_id;

/// Where a domain's users are. Operators set those without `skip`, under these names.
#[derive(Clone, Serialize, Deserialize)]
#[serde(default)]
pub struct LdapOptions {
    /// The domain: its name or its id. It is made as any other.
    #[serde(skip)]
    pub domain: String,
    /// `ldaps://host[:port]`, or `ldap://host[:port]`.
    #[serde(skip)]
    pub url: String,
    /// Whether a connection by `ldap://` is secured before anything is said.
    pub start_tls: bool,
    /// CA certificates (PEM) that the directory's own is checked against. Unset: the system's.
    #[serde(skip)]
    pub ca_pem: Option<Vec<u8>>,
    /// The DN to bind as for searches. Unset: anonymous.
    pub bind_dn: Option<String>,
    /// That one's password.
    #[serde(skip)]
    pub bind_password: Option<zeroize::Zeroizing<String>>,
    /// Below which entry users are.
    #[serde(skip)]
    pub user_base: String,
    /// Which entries are users.
    pub user_filter: String,
    /// The attribute that stays the same for as long as a user is the same one.
    pub user_id_attribute: String,
    /// The attribute with the name that users log in with.
    pub user_name_attribute: String,
    /// The attribute with their address.
    pub user_mail_attribute: String,
    /// Below which entry groups are; without, the directory has none.
    pub group_base: Option<String>,
    /// Which entries are groups.
    pub group_filter: String,
    /// The attribute that stays the same for as long as a group is the same one.
    pub group_id_attribute: String,
    /// The attribute with a group's name.
    pub group_name_attribute: String,
    /// The attribute with a group's members.
    pub group_member_attribute: String,
    /// Whether members are named by their DN; by their name otherwise (`memberUid`).
    pub members_are_dns: bool,
    /// Connections at the same time (MEM-1).
    pub connections_max: usize,
    /// How long connecting, one search or one login may take, in milliseconds.
    pub timeout_ms: u64,
    /// The most entries of one search (MEM-1).
    pub entries_max: usize,
    /// How often shadows are looked after, in seconds.
    pub refresh_s: u64,
}

impl Default for LdapOptions {
    /// The usual attributes and bounds, of no directory yet.
    fn default() -> Self {
        Self {
            domain: String::new(),
            url: String::new(),
            start_tls: false,
            ca_pem: None,
            bind_dn: None,
            bind_password: None,
            user_base: String::new(),
            user_filter: "(objectClass=inetOrgPerson)".to_owned(),
            user_id_attribute: "uid".to_owned(),
            user_name_attribute: "uid".to_owned(),
            user_mail_attribute: "mail".to_owned(),
            group_base: None,
            group_filter: "(objectClass=groupOfNames)".to_owned(),
            group_id_attribute: "cn".to_owned(),
            group_name_attribute: "cn".to_owned(),
            group_member_attribute: "member".to_owned(),
            members_are_dns: true,
            connections_max: 4,
            timeout_ms: 5000,
            entries_max: 1000,
            refresh_s: 300,
        }
    }
}

impl LdapOptions {
    /// A directory with the usual attributes and bounds.
    #[must_use]
    pub fn new(domain: &str, url: &str, user_base: &str) -> Self {
        Self {
            domain: domain.to_owned(),
            url: url.to_owned(),
            user_base: user_base.to_owned(),
            ..Self::default()
        }
    }

    fn refresh_every(&self) -> Duration {
        Duration::from_secs(self.refresh_s.max(1))
    }
}

/// Why a directory cannot be used as it is set up.
#[derive(Debug, thiserror::Error)]
pub enum LdapSetupError {
    /// The URL is none of LDAP.
    #[error("{0} is not an LDAP URL: use ldaps://host or ldap://host")]
    Url(String),
    /// Passwords would travel in the open (SEC-1).
    #[error("{0} would send passwords in plain text: use ldaps:// or start_tls")]
    Open(String),
    /// A filter cannot be read.
    #[error("{0} is not a valid LDAP filter (RFC 4515)")]
    Filter(String),
    /// An attribute's name has a wrong form.
    #[error("{0:?} is not a valid attribute name")]
    Attribute(String),
    /// The certificates cannot be used.
    #[error("the directory's certificates cannot be used: {0}")]
    Certificates(String),
}

/// The directory of one domain.
pub(crate) struct Backend {
    pub(crate) options: LdapOptions,
    pool: Pool,
    /// The shadows whose entries the last refresh did not find.
    missing: Mutex<BTreeSet<String>>,
    /// The shadows that are in groups, and for which the last refresh found none.
    groupless: Mutex<BTreeSet<String>>,
    /// Under which name this process tells of its problems with the directory.
    process: OnceLock<String>,
}

/// What became of a login.
pub(crate) enum Login {
    /// It is good: the user's shadow.
    In(String, Document),
    /// The password is wrong.
    Wrong,
    /// Nobody gets in under that name now, whatever the password.
    Refused,
}

/// The directories of all domains that have one. Cheap to clone.
#[derive(Clone, Default)]
pub struct LdapBackends(Arc<[Backend]>);

impl std::fmt::Debug for LdapBackends {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let domains = self
            .0
            .iter()
            .map(|backend| (&backend.options.domain, &backend.options.url));
        f.debug_list().entries(domains).finish()
    }
}

impl LdapBackends {
    /// Directories as they are set up; none is asked yet.
    ///
    /// # Errors
    /// [`LdapSetupError`].
    pub fn new(options: &[LdapOptions]) -> Result<Self, LdapSetupError> {
        for (at, one) in options.iter().enumerate() {
            if options[..at].iter().any(|other| other.domain == one.domain) {
                tracing::warn!(
                    "domain {} has several LDAP directories; only the first is used",
                    one.domain
                );
            }
        }
        let backend = |options: &LdapOptions| {
            search::check(options)?;
            for doubt in search::doubts(options) {
                tracing::warn!(
                    "the LDAP directory of domain {} is misconfigured: {doubt}",
                    options.domain
                );
            }
            Ok(Backend {
                options: options.clone(),
                pool: Pool::new(options)?,
                missing: Mutex::default(),
                groupless: Mutex::default(),
                process: OnceLock::new(),
            })
        };
        Ok(Self(options.iter().map(backend).collect::<Result<_, _>>()?))
    }

    /// The directory of a domain; most have none.
    pub(crate) async fn of_domain(&self, records: &Records, id: &str) -> Result<Option<&Backend>, IdentityError> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let domain = records.peek::<Domain>(DOMAINS, id).await?;
        let Some(domain) = domain else { return Ok(None) };
        let is = |backend: &&Backend| backend.options.domain == domain.name || backend.options.domain == id;
        Ok(self.0.iter().find(is))
    }

    /// Looks after the shadows of all directories, once.
    #[cfg(feature = "testing")]
    pub(crate) async fn refresh(&self, records: &Records) -> Result<(), IdentityError> {
        for backend in self.0.iter() {
            backend.refresh(records).await?;
        }
        Ok(())
    }

    /// Looks after the shadows of all directories, forever.
    pub(crate) async fn refresh_forever(&self, records: &Records) {
        let loops = self.0.iter().map(|backend| async move {
            loop {
                tokio::time::sleep(backend.options.refresh_every()).await;
                if let Err(error) = backend.refresh(records).await {
                    tracing::warn!(%error, domain = backend.options.domain, "the LDAP refresh failed; users are unchanged");
                }
            }
        });
        futures::future::join_all(loops).await;
    }
}

impl Backend {
    /// Lets a login in before it asks the directory anything; it is inside until the answer is dropped.
    pub(crate) async fn admit(&self, lane: Lane) -> Result<Option<SemaphorePermit<'_>>, IdentityError> {
        self.pool.admit(lane).await
    }

    /// Whether somebody has that password.
    pub(crate) async fn login(
        &self,
        records: &Records,
        domain: &str,
        person: Option<&Person>,
        password: &str,
    ) -> Result<Login, IdentityError> {
        // A bind without a password is one of nobody, and always succeeds (RFC 4513, 5.1.2).
        if password.is_empty() {
            return Ok(Login::Wrong);
        }
        // Who is not there is asked for too, so that the time of the answer does not tell.
        let nobody = search::nobody(&self.options);
        let dn = person.map_or(nobody.as_str(), |person| person.dn.as_str());
        match (self.pool.bind(dn, password).await?, person) {
            (BindResult::Right, Some(person)) => {
                let shadow = self.shadow(records, domain, person).await?;
                Ok(shadow.map_or(Login::Refused, |(id, row)| Login::In(id, row)))
            }
            (BindResult::Refused, Some(_)) => Ok(Login::Refused),
            _ => Ok(Login::Wrong),
        }
    }

    /// The one user of that name.
    pub(crate) async fn person_named(&self, name: &str) -> Result<Option<Person>, IdentityError> {
        let found = self.people(&search::users_named(&self.options, name)).await?;
        Ok(match self.only(found, name) {
            Found::One(person) => Some(person),
            Found::Nobody | Found::Several => None,
        })
    }

    /// The user with that id in the directory.
    pub(crate) async fn with_id(&self, id: &str) -> Result<Found, IdentityError> {
        let (base, filter) = (&self.options.user_base, search::user_with_id(&self.options, id));
        let attributes = search::user_attributes(&self.options);
        let entries = self.pool.search(base, &filter, &attributes).await?;
        let found = entries.iter().filter(|entry| search::has_id(&self.options, entry, id));
        let found = found.filter_map(|entry| search::person(&self.options, entry));
        // The shadow's own id follows from this text, whatever letters the directory writes it in today.
        let found = found.map(|person| Person {
            id: id.to_owned(),
            ..person
        });
        Ok(self.only(found.collect(), id))
    }

    fn only(&self, mut found: Vec<Person>, wanted: &str) -> Found {
        if found.len() > 1 {
            let domain = &self.options.domain;
            tracing::warn!(
                domain,
                wanted,
                "the LDAP directory has several users with the same name or id"
            );
            return Found::Several;
        }
        found.pop().map_or(Found::Nobody, Found::One)
    }

    async fn people(&self, filter: &str) -> Result<Vec<Person>, IdentityError> {
        let attributes = search::user_attributes(&self.options);
        let entries = self.pool.search(&self.options.user_base, filter, &attributes).await?;
        Ok(entries
            .iter()
            .filter_map(|entry| search::person(&self.options, entry))
            .collect())
    }
}
