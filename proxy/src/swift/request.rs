//! The state of one request: its operation, its caller, and what is known about its container.

use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use audit::Trail;
use bytes::Bytes;
use futures::StreamExt;
use http::header::{REFERER, USER_AGENT};
use http::{HeaderMap, Method, StatusCode};
use http_server::{Known, Stalled};
use percent_encoding::percent_decode_str;
use store::{Attributes, BodyError, Bucket, RequestContext, RequestId, Share, StoreError};
use tokio::sync::OnceCell;

use super::context::Swift;
use super::path::Path;
use super::principal::{AccountAccess, Principal};
use super::remap::Asked;
use super::reply::{BROKEN, Refused, STALLED, TOO_LARGE, bad_request, from_store, not_found, refuse};
use super::sync::Elsewhere;
use super::tempurl::Scope;
use super::work::Work;
use super::{auditing, authorize};
use crate::reached;
use crate::rules::settings::{Container, Settings};

/// The bytes of a request as they arrive.
pub(crate) type Incoming = Pin<Box<dyn http_body::Body<Data = Bytes, Error = AnyError> + Send>>;
/// The error of a body, whatever it is.
pub(crate) type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// The decoded parameters of a request, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    /// Reads a query. `None`: not UTF-8.
    pub(crate) fn parse(text: Option<&str>) -> Option<Self> {
        let decode = |text: &str| {
            let spaced = text.replace('+', " ");
            percent_decode_str(&spaced)
                .decode_utf8()
                .ok()
                .map(|text| text.into_owned())
        };
        let pairs = text.unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
        let pairs = pairs.map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Some((decode(name)?, decode(value)?))
        });
        pairs.collect::<Option<Vec<_>>>().map(Self)
    }

    /// The query of a listing of one prefix.
    pub(crate) fn of_prefix(prefix: &str) -> Self {
        Self(vec![("prefix".to_owned(), prefix.to_owned())])
    }

    /// A parameter's value; empty when it has none.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(given, _)| given == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Leaves only the parameters of these names.
    pub(crate) fn keep(&mut self, names: &[&str]) {
        self.0.retain(|(name, _)| names.contains(&name.as_str()));
    }

    /// The parameters' names.
    pub(crate) fn names(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|(name, _)| name.as_str())
    }

    /// These parameters, then others.
    pub(crate) fn and(mut self, others: Self) -> Self {
        self.0.extend(others.0);
        self
    }

    /// Whether there are no parameters at all.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a parameter is given.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    /// Whether a parameter says yes.
    pub(crate) fn says_yes(&self, name: &str) -> bool {
        self.get(name).is_some_and(is_true)
    }
}

/// The words that mean yes.
pub(crate) fn is_true(text: &str) -> bool {
    let text = text.trim().to_ascii_lowercase();
    matches!(text.as_str(), "true" | "1" | "yes" | "on" | "t" | "y")
}

/// What a log line tells of a request.
#[derive(Debug)]
pub(crate) struct Ticket {
    pub(crate) id: RequestId,
    pub(crate) operation: OnceLock<&'static str>,
    pub(crate) project: OnceLock<String>,
    /// Set once whoever asks has shown who they are, or that somebody signed for them.
    pub(crate) known: OnceLock<Known>,
    /// Set if the account has allowed the request or a part of it, and so pays for it.
    pub(crate) authorized: OnceLock<()>,
    /// Set if a stored object is sent with the status of an error.
    pub(crate) error_page: OnceLock<()>,
    pub(crate) bytes_in: AtomicU64,
}

impl Ticket {
    /// A ticket for a new request.
    pub(crate) fn new(id: RequestId) -> Self {
        let (operation, project) = (OnceLock::new(), OnceLock::new());
        let bytes_in = AtomicU64::new(0);
        Self {
            id,
            operation,
            project,
            known: OnceLock::new(),
            authorized: OnceLock::new(),
            error_page: OnceLock::new(),
            bytes_in,
        }
    }

    /// The id as Swift writes it: `tx`, 21 hex digits, `-`, the second of the request in ten.
    pub(crate) fn transaction(&self) -> String {
        let digits = self.id.to_string();
        format!("tx{}-{:010x}", &digits[11..], self.id.made_ms() / 1000)
    }
}

/// One request.
pub(crate) struct SwiftRequest {
    pub(crate) swift: Swift,
    pub(crate) cx: RequestContext,
    pub(crate) ticket: Arc<Ticket>,
    /// Its record in the audit log.
    pub(crate) trail: Trail,
    pub(crate) method: Method,
    /// The path, encoded.
    pub(crate) raw_path: String,
    /// The path as the client wrote it: without what its host names.
    pub(crate) asked_path: String,
    pub(crate) path: Path,
    /// What it is: what is judged, and what is done.
    pub(crate) work: Work,
    /// What its query says of the answer's form, or of its signature.
    pub(crate) query: Query,
    /// Whether it came without any query.
    pub(crate) bare: bool,
    pub(crate) headers: HeaderMap,
    /// The wall clock at its arrival.
    pub(crate) now_ms: u64,
    /// The scheme of the URL that the client asked for.
    pub(crate) scheme: &'static str,
    /// Whether the client uses TLS. Unlike `scheme`, it cannot be forged.
    pub(crate) over_tls: bool,
    pub(crate) tls_version: Option<&'static str>,
    /// The client's address.
    pub(crate) peer: Option<std::net::IpAddr>,
    /// Who asks; nobody without a token.
    pub(crate) principal: Option<Arc<Principal>>,
    /// What it may do in the account.
    pub(crate) access: AccountAccess,
    /// The request comes from container sync.
    pub(crate) elsewhere: Option<Elsewhere>,
    /// Access was given by a signed URL: to what it names, and to what that leads to in the key's reach.
    pub(crate) by_signature: Option<Scope>,
    /// Memory of the documents and lists that it holds whole.
    pub(crate) memory: Share,
    /// The object's tags at authorization, if the bucket's policy depends on them.
    pub(crate) authorized_tags: OnceLock<Attributes>,
    body: Mutex<Option<Incoming>>,
    bucket: OnceCell<Option<Bucket>>,
    container: OnceCell<Option<Arc<Container>>>,
    account: OnceCell<Arc<Settings>>,
}

impl SwiftRequest {
    /// A request whose caller is not known yet.
    pub(crate) fn new(
        swift: Swift,
        ticket: Arc<Ticket>,
        path: Path,
        parts: http::request::Parts,
        body: Incoming,
    ) -> Result<Self, Refused> {
        let query = Query::parse(parts.uri.query()).ok_or_else(|| bad_request("Invalid query"))?;
        let bare = query.is_empty();
        let (work, query) = Work::of(&parts.method, &path, query, &parts.headers);
        let project = path.project().unwrap_or_default().to_owned();
        let cx = RequestContext::new(ticket.id, project, swift.options.deadline);
        let peer = http_server::client_address(&parts.extensions);
        let importance = auditing::importance(&parts.method, &work, &path, &parts.headers);
        let trail =
            |importance| http_server::audit_trail(&parts.extensions, importance, "swift", || ticket.transaction());
        let trail = importance.map(trail).unwrap_or_default();
        Ok(Self {
            now_ms: swift.clock.now_ms(),
            memory: swift.store.document_memory(&cx.project),
            swift,
            cx,
            ticket,
            trail,
            method: parts.method,
            asked_path: parts
                .extensions
                .get::<Asked>()
                .map_or_else(|| parts.uri.path().to_owned(), |asked| asked.0.clone()),
            raw_path: parts.uri.path().to_owned(),
            path,
            work,
            query,
            bare,
            scheme: reached::scheme(&parts.extensions, &parts.headers),
            over_tls: reached::over_tls(&parts.extensions),
            tls_version: reached::tls_version(&parts.extensions),
            headers: parts.headers,
            peer,
            principal: None,
            access: AccountAccess::Stranger,
            elsewhere: None,
            by_signature: None,
            authorized_tags: OnceLock::new(),
            body: Mutex::new(Some(body)),
            bucket: OnceCell::new(),
            container: OnceCell::new(),
            account: OnceCell::new(),
        })
    }

    /// A request that this one leads to, without a body, on behalf of the same caller.
    ///
    /// # Errors
    /// Refused unless it would be granted if it were asked for alone.
    pub(crate) async fn subrequest(
        &self,
        method: Method,
        path: Path,
        query: Query,
        headers: HeaderMap,
    ) -> Result<Arc<Self>, Refused> {
        let mut inner = self.preauthorized(method, path, query, headers);
        inner.access = authorize::authorize(&inner).await?;
        Ok(Arc::new(inner))
    }

    /// A request that this one leads to and whose right was proven already.
    pub(crate) fn preauthorized(&self, method: Method, path: Path, query: Query, mut headers: HeaderMap) -> Self {
        let by_signature = self
            .by_signature
            .filter(|scope| scope.opens(&self.method, &self.path, &path));
        // ACLs and policies look at these.
        for name in [REFERER, USER_AGENT] {
            headers.extend(self.headers.get(&name).map(|value| (name, value.clone())));
        }
        let version = self.raw_path.split('/').nth(1).unwrap_or_default();
        let (work, query) = Work::of(&method, &path, query, &headers);
        Self {
            memory: self.swift.store.document_memory(self.memory.project()),
            swift: self.swift.clone(),
            cx: self.cx.acting_for(path.project().unwrap_or_default().to_owned()),
            ticket: Arc::clone(&self.ticket),
            trail: self.trail.clone(),
            method,
            raw_path: path.encoded(version),
            asked_path: path.encoded(version),
            access: self.access_in(&path),
            path,
            work,
            query,
            bare: true,
            headers,
            now_ms: self.now_ms,
            scheme: self.scheme,
            over_tls: self.over_tls,
            tls_version: self.tls_version,
            peer: self.peer,
            principal: self.principal.clone(),
            elsewhere: None,
            by_signature,
            authorized_tags: OnceLock::new(),
            body: Mutex::new(None),
            bucket: OnceCell::new(),
            container: OnceCell::new(),
            account: OnceCell::new(),
        }
    }

    /// Whether the access rules of the caller's credential, if it has any, allow a method on what the path names: an encoded
    /// slash is a slash, and one at the end names no object.
    pub(crate) fn within_rules(&self, method: &Method) -> bool {
        let path = self.raw_path.replace("%2F", "/").replace("%2f", "/");
        let path = match self.path.object {
            Some(_) => &path,
            None => path.trim_end_matches('/'),
        };
        let allows = |who: &Arc<Principal>| who.context.allows("object-store", method.as_str(), path);
        self.principal.as_ref().is_none_or(allows)
    }

    /// What the caller may do in a path's account, lists aside.
    pub(crate) fn access_in(&self, path: &Path) -> AccountAccess {
        match (&self.principal, path.project()) {
            (Some(principal), Some(project)) => principal.in_project(project),
            _ => AccountAccess::Stranger,
        }
    }

    /// A header's text.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        std::str::from_utf8(self.headers.get(name)?.as_bytes()).ok()
    }

    /// Whether the caller owns the account: sees and sets what only owners may.
    pub(crate) fn is_owner(&self) -> bool {
        self.access == AccountAccess::Owner && self.by_signature.is_none()
    }

    /// Notes that a signed URL gives access, and nothing else does.
    pub(crate) fn sign(&mut self, scope: Scope) {
        (self.by_signature, self.access, self.principal) = (Some(scope), AccountAccess::Stranger, None);
    }

    /// The bucket that the path names. It is resolved once, so that the request uses the bucket whose policy was checked.
    pub(crate) async fn find_bucket(&self) -> Result<Option<Bucket>, Refused> {
        let resolve = || self.swift.bucket(&self.cx, self.path.container());
        self.bucket.get_or_try_init(resolve).await.cloned()
    }

    /// The container that the path names, read once per request. `None`: there is none.
    pub(crate) async fn find_container(&self) -> Result<Option<Arc<Container>>, Refused> {
        let found = self
            .container
            .get_or_try_init(|| async { self.swift.container_of(&self.cx, self.find_bucket().await?).await });
        Ok(found.await?.clone())
    }

    /// The container that the path names.
    pub(crate) async fn container(&self) -> Result<Arc<Container>, Refused> {
        self.find_container().await?.ok_or_else(not_found)
    }

    /// The account's settings, as old as the copy of the system shard is.
    pub(crate) async fn account(&self) -> Result<Arc<Settings>, Refused> {
        let found = self.account.get_or_try_init(|| async {
            let settings = Settings::of_account_recent(&self.swift.store, &self.cx).await?;
            Ok::<_, Refused>(Arc::new(settings))
        });
        found.await.cloned()
    }

    /// The declared length of the body.
    pub(crate) fn content_length(&self) -> Option<u64> {
        self.header("content-length")?.parse().ok()
    }

    /// The body for the store; it fails beyond `max` bytes.
    pub(crate) fn body(&self, max: u64) -> store::Body {
        let Some(body) = self.take_body() else {
            return futures::stream::empty().boxed();
        };
        let ticket = Arc::clone(&self.ticket);
        let mut left = max;
        http_body_util::BodyDataStream::new(body)
            .map(move |piece| {
                let bytes = piece.map_err(|cause| broken(&cause))?;
                let length = bytes.len() as u64;
                ticket.bytes_in.fetch_add(length, Ordering::Relaxed);
                left = left.checked_sub(length).ok_or(BodyError {
                    code: TOO_LARGE,
                    message: "the body is too large".to_owned(),
                })?;
                Ok(bytes)
            })
            .boxed()
    }

    fn take_body(&self) -> Option<Incoming> {
        self.body.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// The whole of a small body; 413 beyond `max` bytes, 503 without memory for it and for what is made of it.
    pub(crate) async fn small_body(&self, max: usize) -> Result<Bytes, Refused> {
        let mut body = self.body(max as u64);
        let mut all = Vec::new();
        while let Some(piece) = body.next().await {
            let piece = piece.map_err(|error| from_store(StoreError::Body(error)))?;
            self.memory.grow(2 * piece.len()).map_err(from_store)?;
            all.extend_from_slice(&piece);
        }
        Ok(all.into())
    }

    /// Refuses a body that comes without a length and without chunks.
    pub(crate) fn require_length(&self) -> Result<(), Refused> {
        let coding = self.header("transfer-encoding");
        match (coding, self.headers.get("content-length")) {
            (Some(coding), _) if !coding.eq_ignore_ascii_case("chunked") => Err(refuse(StatusCode::NOT_IMPLEMENTED)),
            (None, None) => Err(super::reply::refuse_with(
                StatusCode::LENGTH_REQUIRED,
                "Missing Content-Length header.",
            )),
            _ => Ok(()),
        }
    }
}

fn broken(cause: &AnyError) -> BodyError {
    let code = if cause.is::<Stalled>() { STALLED } else { BROKEN };
    BodyError {
        code,
        message: cause.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded() {
        let query = Query::parse(Some("format=json&prefix=a%2Fb+c&versions&&x=1=2")).expect("UTF-8");
        assert_eq!(query.get("prefix"), Some("a/b c"));
        assert_eq!(query.get("versions"), Some(""));
        assert_eq!(query.get("x"), Some("1=2"));
        assert!(!query.has("y"));
        assert_eq!(Query::parse(Some("a=%ff")), None);
    }
}
