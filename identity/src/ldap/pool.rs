//! The connection pool for one directory, and the meaning of its result codes (RFC 4511, appendix A). The pool limits
//! connections, waiting requests and time, and reuses healthy connections.
//!
//! Searches share connections that are bound as the search account. A login uses its own connection, and then closes it.

use std::net::Ipv6Addr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use ldap3::adapters::PagedResults;
use ldap3::{
    Ldap, LdapConnAsync, LdapConnSettings, LdapError, LdapResult, Scope, SearchEntry, SearchOptions, StdStream,
};
use parking_lot::Mutex;
use rustls::ClientConfig;
use tokio::net::TcpStream;
use tokio::sync::{Semaphore, SemaphorePermit};
use url::{Host, Url};

use super::{LdapOptions, LdapSetupError, tls};
use crate::error::IdentityError;
use crate::passwords::Lane;

/// Searches and logins that wait for a connection; one more is told to come back.
const WAITING_MAX: usize = 256;
/// Logins of those who may be guessing that wait before they come that far.
const GUESSES_WAITING_MAX: usize = 192;
/// Entries that come with one answer: fewer than the least that directories allow by default (slapd 500, Active Directory
/// 1000).
const PAGE_ENTRIES: usize = 250;
/// The port of `ldaps`.
const SECURE_PORT: u16 = 636;
/// The port of `ldap`.
const PORT: u16 = 389;
/// What stands for an IPv6 address where only a name is taken; it is never looked up.
const NAMELESS: &str = "directory.invalid";

const SUCCESS: u32 = 0;
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const ADMIN_LIMIT_EXCEEDED: u32 = 11;
const CONSTRAINT_VIOLATION: u32 = 19;
const NO_SUCH_OBJECT: u32 = 32;
const INVALID_DN_SYNTAX: u32 = 34;
const INVALID_CREDENTIALS: u32 = 49;
const UNWILLING_TO_PERFORM: u32 = 53;

/// What a directory says of a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BindResult {
    /// It is right.
    Right,
    /// It is wrong.
    Wrong,
    /// Nobody gets in under that name now, whatever the password: some directories say so of locked accounts.
    Refused,
}

/// None when it says nothing of the password, because it is busy, say.
fn said(result: u32) -> Option<BindResult> {
    match result {
        SUCCESS => Some(BindResult::Right),
        INVALID_CREDENTIALS => Some(BindResult::Wrong),
        CONSTRAINT_VIOLATION | UNWILLING_TO_PERFORM => Some(BindResult::Refused),
        // The entry went since it was found, or never was.
        NO_SUCH_OBJECT | INVALID_DN_SYNTAX => Some(BindResult::Refused),
        _ => None,
    }
}

/// Where a directory is.
struct Place {
    url: String,
    /// Set when the URL has an IPv6 address, in which the library cannot check a certificate.
    address: Option<(Ipv6Addr, u16)>,
}

impl Place {
    fn new(options: &LdapOptions) -> Self {
        let by_url = Self {
            url: options.url.clone(),
            address: None,
        };
        let Ok(mut url) = Url::parse(&options.url) else {
            return by_url;
        };
        let secure = url.scheme() == "ldaps";
        let Some(Host::Ipv6(address)) = url.host() else {
            return by_url;
        };
        let port = url.port().unwrap_or(if secure { SECURE_PORT } else { PORT });
        if !(secure || options.start_tls) || url.set_host(Some(NAMELESS)).is_err() {
            return by_url;
        }
        Self {
            url: url.into(),
            address: Some((address, port)),
        }
    }
}

pub(super) struct Pool {
    url: String,
    place: Place,
    start_tls: bool,
    tls: Arc<ClientConfig>,
    searcher: Option<(String, zeroize::Zeroizing<String>)>,
    timeout: Duration,
    entries_max: usize,
    connections: Semaphore,
    waiting: Semaphore,
    guesses: Semaphore,
    guesses_waiting: Semaphore,
    idle: Mutex<Vec<Ldap>>,
}

impl Pool {
    pub(super) fn new(options: &LdapOptions) -> Result<Self, LdapSetupError> {
        // A name without a password is nobody (RFC 4513, 5.1.2), and some directories refuse to hear it.
        let password = options.bind_password.clone().filter(|password| !password.is_empty());
        let searcher = options.bind_dn.clone().zip(password);
        let place = Place::new(options);
        let address = place.address.map(|(address, _)| address);
        Ok(Self {
            url: options.url.clone(),
            place,
            start_tls: options.start_tls,
            tls: tls::config(options.ca_pem.as_deref(), address)?,
            searcher,
            timeout: Duration::from_millis(options.timeout_ms.max(1)),
            entries_max: options.entries_max,
            connections: Semaphore::new(options.connections_max.max(1)),
            waiting: Semaphore::new(WAITING_MAX),
            guesses: Semaphore::new((options.connections_max / 2).max(1)),
            guesses_waiting: Semaphore::new(GUESSES_WAITING_MAX),
            idle: Mutex::new(Vec::new()),
        })
    }

    /// The entries below `base` that match; at most as many as the setting says.
    pub(super) async fn search(
        &self,
        base: &str,
        filter: &str,
        attributes: &[String],
    ) -> Result<Vec<SearchEntry>, IdentityError> {
        self.search_some(base, filter, attributes, self.entries_max).await
    }

    /// As [`Self::search`], at most `most`.
    pub(super) async fn search_some(
        &self,
        base: &str,
        filter: &str,
        attributes: &[String],
        most: usize,
    ) -> Result<Vec<SearchEntry>, IdentityError> {
        let _room = self.enter().await?;
        let searching = async {
            // The directory may have closed a connection that was kept; a new one decides.
            let kept = self.idle.lock().pop();
            if let Some(mut ldap) = kept
                && let Ok((found, all)) = search_on(&mut ldap, self.timeout, (base, filter, attributes), most).await
            {
                self.keep(ldap, all);
                return Ok(found);
            }
            let mut ldap = self.connect().await?;
            if let Some((dn, password)) = &self.searcher {
                ldap.with_timeout(self.timeout)
                    .simple_bind(dn, password)
                    .await?
                    .success()?;
            }
            let (found, all) = search_on(&mut ldap, self.timeout, (base, filter, attributes), most).await?;
            self.keep(ldap, all);
            Ok(found)
        };
        self.within(searching).await
    }

    /// What the directory says of a password for an entry.
    pub(super) async fn bind(&self, dn: &str, password: &str) -> Result<BindResult, IdentityError> {
        let _room = self.enter().await?;
        let binding = async {
            let mut ldap = self.connect().await?;
            let answer = ldap.with_timeout(self.timeout).simple_bind(dn, password).await?;
            let _ = ldap.with_timeout(self.timeout).unbind().await;
            said(answer.rc).ok_or(LdapError::from(answer))
        };
        self.within(binding).await
    }

    /// Lets one login in. Those that may be guesses have half of the connections at most, and wait apart from others.
    pub(super) async fn admit(&self, lane: Lane) -> Result<Option<SemaphorePermit<'_>>, IdentityError> {
        if lane == Lane::Own {
            return Ok(None);
        }
        let _place = self.guesses_waiting.try_acquire().map_err(|_| IdentityError::Busy)?;
        let turn = tokio::time::timeout(self.timeout, self.guesses.acquire()).await;
        turn.ok().and_then(Result::ok).map(Some).ok_or(IdentityError::Busy)
    }

    async fn enter(&self) -> Result<SemaphorePermit<'_>, IdentityError> {
        let _place = self.waiting.try_acquire().map_err(|_| IdentityError::Busy)?;
        let turn = tokio::time::timeout(self.timeout, self.connections.acquire()).await;
        turn.ok().and_then(Result::ok).ok_or(IdentityError::Busy)
    }

    /// Twice the time of one step, because a search may need a new connection first.
    async fn within<T>(&self, asked: impl Future<Output = Result<T, LdapError>>) -> Result<T, IdentityError> {
        let failed = |why: String| {
            tracing::debug!(url = self.url, why, "an LDAP request failed");
            IdentityError::Directory(why)
        };
        match tokio::time::timeout(self.timeout * 2, asked).await {
            Ok(answer) => answer.map_err(|error| failed(error.to_string())),
            Err(_) => Err(failed("the request timed out".to_owned())),
        }
    }

    async fn connect(&self) -> Result<Ldap, LdapError> {
        let mut settings = LdapConnSettings::new()
            .set_conn_timeout(self.timeout)
            .set_starttls(self.start_tls)
            .set_config(self.tls.clone());
        if let Some(address) = self.place.address {
            let stream = tokio::time::timeout(self.timeout, TcpStream::connect(address)).await??;
            settings = settings.set_std_stream(StdStream::Tcp(stream.into_std()?));
        }
        let (connection, ldap) = LdapConnAsync::with_settings(settings, &self.place.url).await?;
        tokio::spawn(async move {
            if let Err(error) = connection.drive().await {
                tracing::debug!(%error, "an LDAP connection was closed");
            }
        });
        Ok(ldap)
    }

    /// Keeps a connection for the next search, unless entries of the last are still on their way.
    fn keep(&self, ldap: Ldap, all: bool) {
        if all {
            self.idle.lock().push(ldap);
        }
    }
}

/// At most `most` entries, and whether the directory sent no more. They come in pages, because directories end a longer
/// answer wherever their own limit is.
async fn search_on(
    ldap: &mut Ldap,
    timeout: Duration,
    (base, filter, attributes): (&str, &str, &[String]),
    most: usize,
) -> Result<(Vec<SearchEntry>, bool), LdapError> {
    let seconds = i32::try_from(timeout.as_secs().max(1)).unwrap_or(i32::MAX);
    ldap.with_search_options(SearchOptions::new().timelimit(seconds))
        .with_timeout(timeout);
    let page = i32::try_from(most.clamp(1, PAGE_ENTRIES)).unwrap_or(i32::MAX);
    let mut stream = ldap
        .streaming_search_with(
            PagedResults::new(page),
            base,
            Scope::Subtree,
            filter,
            attributes.to_vec(),
        )
        .await?;
    let mut found = Vec::new();
    while let Some(entry) = stream.next().await? {
        if entry.is_ref() || entry.is_intermediate() {
            continue;
        }
        if found.len() >= most {
            if most > 1 {
                tracing::warn!(base, most, "the directory has more entries than `entries_max`");
            }
            return Ok((found, false));
        }
        // The library panics at an entry that is not one of RFC 4511.
        if let Ok(entry) = catch_unwind(AssertUnwindSafe(|| SearchEntry::construct(entry))) {
            found.push(entry);
        }
    }
    let answer = stream.finish().await;
    check(&answer, found.len())?;
    if answer.rc != SUCCESS {
        let entries = found.len();
        tracing::warn!(
            base,
            entries,
            "the directory has more entries than its own limits allow it to return"
        );
    }
    Ok((found, true))
}

/// An error unless it is an answer. Whoever hits a limit before the first entry has heard nothing of who is there.
fn check(answer: &LdapResult, found: usize) -> Result<(), LdapError> {
    match answer.rc {
        SUCCESS => Ok(()),
        SIZE_LIMIT_EXCEEDED | ADMIN_LIMIT_EXCEEDED if found > 0 => Ok(()),
        _ => Err(LdapError::from(answer.clone())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whoever guessed had all connections and all places, and nobody else of the domain got in.
    #[tokio::test(start_paused = true)]
    async fn guesses_leave_connections_and_places_to_others() {
        let pool = Pool::new(&LdapOptions::new("corp", "ldap://127.0.0.1", "ou=people")).expect("good settings");
        let mut inside = Vec::new();
        for _ in 0..2 * WAITING_MAX {
            let mut login = Box::pin(async {
                let _admitted = pool.admit(Lane::Guesses).await?;
                let _room = pool.enter().await?;
                std::future::pending::<Result<(), IdentityError>>().await
            });
            if futures::poll!(&mut login).is_pending() {
                inside.push(login);
            }
        }
        let free = (pool.connections.available_permits(), pool.waiting.available_permits());
        assert_eq!((inside.len(), free), (GUESSES_WAITING_MAX + 2, (2, WAITING_MAX)));
        assert!(pool.admit(Lane::Own).await.is_ok_and(|place| place.is_none()));
    }

    #[test]
    fn only_a_wrong_password_is_one() {
        for (result, wanted) in [
            (0, Some(BindResult::Right)),
            (49, Some(BindResult::Wrong)),
            (19, Some(BindResult::Refused)),
            (53, Some(BindResult::Refused)),
            // Operations error, busy, unavailable, other.
            (1, None),
            (51, None),
            (52, None),
            (80, None),
        ] {
            assert_eq!(said(result), wanted, "{result}");
        }
    }

    #[test]
    fn a_limit_that_lets_nobody_through_is_no_answer() {
        let answer = |rc| LdapResult {
            rc,
            matched: String::new(),
            text: String::new(),
            refs: Vec::new(),
            ctrls: Vec::new(),
        };
        for (result, found, good) in [
            (0, 0, true),
            (4, 1, true),
            (11, 1, true),
            (4, 0, false),
            (11, 0, false),
            (51, 1, false),
        ] {
            assert_eq!(check(&answer(result), found).is_ok(), good, "{result} after {found}");
        }
    }
}
