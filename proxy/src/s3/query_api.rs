//! Authenticates a request of AWS's query protocol and passes it to a [`QueryApi`]: IAM and STS on the S3 port, or EC2 on its own.

use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use access_policy::{Context, Key, Value};
use audit::{Change, Importance, Trail};
use clock::WallClock;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::BodyExt;
use http_server::{Admission, Permit};
use iam::query::{self, QueryApi};
use iam::{Iam, Principal};
use identity::Service;
use s3s::{Body, S3Error, S3ErrorCode, S3Result};
use sha2::{Digest, Sha256};

use super::edge::Incoming;
use super::errors::{error, error_with, invalid_request, not_implemented};
use super::query::Query;
use super::request::Ticket;
use super::{Authenticated, auditing, auth, guard};
use crate::reached;

/// Enough for the largest policy with 50 tags, percent-encoded.
const BODY_BYTES_MAX: usize = 128 << 10;
/// The admission share of unsigned requests. No project has such an id.
const UNSIGNED: &str = ":sts";
/// This much of a body is read before admission, like the headers. The signature covers the body, so a stalled request has
/// proved nothing and must take no room from others.
const UNADMITTED_BYTES_MAX: usize = 16 << 10;

/// Whether a request to a host that names no bucket uses the query protocol.
pub(crate) fn is_query<B>(request: &Request<B>) -> bool {
    if request.uri().path() != "/" {
        return false;
    }
    let has_action = || Query::parse(request.uri().query()).is_some_and(|query| query.has("Action"));
    let kind = request.headers().get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()?.split(';').next());
    let is_form = kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/x-www-form-urlencoded"));
    match *request.method() {
        Method::POST => is_form || has_action(),
        Method::GET => has_action(),
        _ => false,
    }
}

/// What differs between the APIs before an action runs.
pub(crate) struct Dialect {
    /// Checks the service in a signature's scope.
    pub(crate) service: fn(&str) -> S3Result<()>,
    pub(crate) parameters_max: usize,
    /// An action's API in the audit log; none if it only reads.
    pub(crate) audited: fn(&str) -> Option<&'static str>,
    /// The service that an action belongs to.
    pub(crate) service_of: fn(&str) -> Service,
    /// The code of the error for an action that the caller may not use.
    pub(crate) forbidden: &'static str,
    /// The status, code and message for an error of the shared S3 code.
    pub(crate) translate: fn(&S3Error) -> (StatusCode, &str, &str),
    /// An error's body from its code, message and request id.
    pub(crate) error_document: fn(&str, &str, &str) -> String,
}

pub(crate) const IAM: Dialect = Dialect {
    service: |service| match service {
        "iam" | "sts" => Ok(()),
        "ec2" => Err(invalid_request(
            "The EC2 API has its own port, usually 8788. Set AWS_ENDPOINT_URL_EC2.",
        )),
        other => Err(not_implemented(&format!("the query API of the service {other}"))),
    },
    parameters_max: 512,
    audited: |action| match action {
        _ if action.starts_with("AssumeRole") || action == "GetSessionToken" => Some("sts"),
        _ if action.starts_with("Get") || action.starts_with("List") => None,
        _ => Some("iam"),
    },
    service_of: |action| match action {
        "GetSessionToken" | "GetCallerIdentity" => Service::Sts,
        _ if action.starts_with("AssumeRole") => Service::Sts,
        _ => Service::Iam,
    },
    forbidden: "AccessDenied",
    translate: iam_error,
    error_document: |code, message, id| query::error_document(None, code, message, id),
};

pub(crate) struct QueryEdge {
    pub(crate) dialect: Dialect,
    pub(crate) api: OnceLock<Arc<dyn QueryApi>>,
    pub(crate) iam: Arc<Iam>,
    pub(crate) admission: Admission,
    pub(crate) anonymous: Admission,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) region: Arc<str>,
    pub(crate) body_timeout: Duration,
}

/// An authenticated and admitted request.
struct Accepted {
    facts: Facts,
    access_key: Option<String>,
    parameters: Vec<(String, String)>,
    permit: Permit,
}

impl QueryEdge {
    pub(crate) async fn serve(&self, request: Request<Incoming>, ticket: &Arc<Ticket>) -> Response<Body> {
        let mut change = Change::default();
        match self.respond(request, ticket, &mut change).await {
            Ok(response) => response,
            Err(refused) => {
                let (status, code, _) = (self.dialect.translate)(&refused);
                change.end(status, Some(code));
                self.refuse(&refused, ticket)
            }
        }
    }

    pub(crate) fn refuse(&self, refused: &S3Error, ticket: &Ticket) -> Response<Body> {
        let (status, code, message) = (self.dialect.translate)(refused);
        let _ = ticket.error.set(code.to_owned());
        let document = (self.dialect.error_document)(code, message, &ticket.id.to_string());
        response(status, document, ticket)
    }

    async fn respond(
        &self,
        request: Request<Incoming>,
        ticket: &Arc<Ticket>,
        change: &mut Change,
    ) -> S3Result<Response<Body>> {
        let api = self.api.get().ok_or_else(|| error("NotImplemented"))?;
        let accepted = self.accept(request, ticket, change).await?;
        // In a task, so that a client that hangs up cannot stop a change between two of its writes.
        let task = tokio::spawn(run(api.clone(), accepted, std::mem::take(change), ticket.clone()));
        task.await.map_err(|_| error("InternalError"))
    }

    async fn accept(&self, request: Request<Incoming>, ticket: &Ticket, change: &mut Change) -> S3Result<Accepted> {
        let (mut parts, body) = request.into_parts();
        let query = Query::parse(parts.uri.query()).ok_or_else(|| error("InvalidURI"))?;
        let now_ms = self.clock.now_ms();
        let signature = guard::check_query_api(&query, &mut parts.headers, now_ms, self.dialect.service)?;
        let token = auth::session_token(&parts.headers, &query)?;
        let (principal, credential) = match (&signature, parts.extensions.get::<Authenticated>()) {
            (Some(_), Some(_)) => return Err(invalid_request("A request of a logged-in user takes no signature.")),
            (Some((signed, _)), None) => {
                let credential = auth::find_key(&self.iam, &signed.access_key, token).await?;
                auth::check_token_use(token.is_some(), Some(&credential.principal))?;
                (Some(credential.principal.clone()), Some(credential))
            }
            (None, Some(user)) => (Some(user.principal(&self.iam).await?), None),
            (None, None) => (None, None),
        };
        let claimed = principal.as_ref().map_or("", |principal| &principal.project);
        let body = tokio::time::timeout(self.body_timeout, self.read(body, claimed)).await;
        let body = body.map_err(|_| error("RequestTimeout"))??;
        ticket.bytes_in.store(body.len() as u64, Ordering::Relaxed);
        let parameters = self.dialect.parameters(&query, &body)?;
        let trail = self.dialect.begin_audit(&parts, &parameters, ticket, change);
        if let Some(((signed, date), credential)) = signature.as_ref().zip(credential) {
            let payload = hex::encode(Sha256::digest(&body));
            auth::verify_v4(&parts, &query, signed, date, &[&payload], &credential.secret)?;
        }
        let access_key = signature.map(|(signed, _)| signed.access_key);
        let permit = if let Some(principal) = &principal {
            trail.identify(|| auditing::actor(access_key.as_deref(), principal));
            let _ = ticket.project.set(principal.project.clone());
            if let Some(access_key) = &access_key {
                self.check_key(access_key, principal, &parameters)?;
            }
            admit(&self.admission, &principal.project)?
        } else {
            admit(&self.anonymous, UNSIGNED)?
        };
        let facts = Facts {
            principal,
            now_ms,
            is_secure: reached::over_tls(&parts.extensions),
            address: http_server::client_address(&parts.extensions),
            region: self.region.clone(),
            headers: parts.headers,
        };
        Ok(Accepted {
            facts,
            access_key,
            parameters,
            permit,
        })
    }

    /// Notes the use of a key, and refuses an action outside its scope.
    fn check_key(&self, access_key: &str, principal: &Principal, parameters: &[(String, String)]) -> S3Result<()> {
        let actions = parameters.iter().filter(|(name, _)| name == "Action");
        let mut actions = actions.map(|(_, action)| action.as_str()).peekable();
        let service = (self.dialect.service_of)(actions.peek().copied().unwrap_or_default());
        self.iam.note_use(access_key, principal, service);
        match &principal.identity.scope {
            Some(scope) if actions.peek().is_none() || !actions.all(|action| scope.allows_call(action)) => {
                let message = format!("This action is outside the access key's scope: {scope}.");
                let mut refused = S3Error::with_message(S3ErrorCode::Custom(self.dialect.forbidden.into()), message);
                refused.set_status_code(StatusCode::FORBIDDEN);
                Err(refused)
            }
            _ => Ok(()),
        }
    }

    async fn read(&self, mut body: Incoming, claimed_project: &str) -> S3Result<Vec<u8>> {
        let (mut bytes, mut permit) = (Vec::new(), None);
        while let Some(frame) = body.frame().await {
            let data = frame
                .map_err(|_| error("IncompleteBody"))?
                .into_data()
                .unwrap_or_default();
            let length = bytes.len() + data.len();
            if length > BODY_BYTES_MAX {
                return Err(self.dialect.too_large());
            }
            if length > UNADMITTED_BYTES_MAX && permit.is_none() {
                permit = Some(admit(&self.anonymous, &format!(":unverified:{claimed_project}"))?);
            }
            bytes.extend_from_slice(&data);
        }
        Ok(bytes)
    }
}

fn admit(admission: &Admission, share: &str) -> S3Result<Permit> {
    let admitted = admission.admit(share, 2 * BODY_BYTES_MAX as u64);
    admitted.ok_or_else(|| error("SlowDown"))
}

impl Dialect {
    fn too_large(&self) -> S3Error {
        let message = format!(
            "A request may have at most 128 KiB and {} parameters.",
            self.parameters_max
        );
        error_with("EntityTooLarge", message)
    }

    /// The body counts whatever its Content-Type, which need not be signed.
    fn parameters(&self, query: &Query, body: &[u8]) -> S3Result<Vec<(String, String)>> {
        let text = std::str::from_utf8(body).map_err(|_| error("InvalidURI"))?;
        if text.split('&').count() + query.pairs().count() > self.parameters_max {
            return Err(self.too_large());
        }
        let form = Query::parse(Some(text)).ok_or_else(|| error("InvalidURI"))?;
        let in_url = query
            .pairs()
            .filter(|(name, _)| !name.to_ascii_lowercase().starts_with("x-amz-"));
        let all = in_url.chain(form.pairs());
        Ok(all.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
    }

    /// Begins a change, unless the action only reads.
    fn begin_audit(
        &self,
        parts: &Parts,
        parameters: &[(String, String)],
        ticket: &Ticket,
        change: &mut Change,
    ) -> Trail {
        let action = parameters.iter().find(|(name, _)| name == "Action");
        let action = action
            .map(|(_, action)| action.as_str())
            .filter(|action| action.len() <= 64);
        let Some(api) = action.and_then(self.audited) else {
            return Trail::default();
        };
        let trail = http_server::audit_trail(&parts.extensions, Importance::Important, api, || ticket.id.to_string());
        *change = trail.change(|| (action.unwrap_or_default().to_owned(), String::new()));
        trail
    }
}

async fn run(api: Arc<dyn QueryApi>, accepted: Accepted, mut change: Change, ticket: Arc<Ticket>) -> Response<Body> {
    let request_id = ticket.id.to_string();
    let host = accepted
        .facts
        .headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    let request = query::Request {
        principal: accepted.facts.principal.clone(),
        access_key: accepted.access_key.as_deref(),
        parameters: accepted.parameters,
        host: host.unwrap_or_default(),
        request_id: &request_id,
        context: &accepted.facts,
    };
    let result = api.handle(request).await;
    let status = StatusCode::from_u16(result.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let _ = ticket.operation.set(result.action);
    if let Some(code) = result.error {
        let _ = ticket.error.set(code.to_owned());
    }
    change.set_resource(result.resource.unwrap_or_default());
    for (name, value) in result.details {
        change.detail(name, value);
    }
    change.end(status, result.error);
    let mut response = response(status, result.body, &ticket);
    response.extensions_mut().insert(Arc::new(accepted.permit));
    response
}

fn response(status: StatusCode, document: String, ticket: &Ticket) -> Response<Body> {
    let mut response = Response::new(Body::from(document));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/xml"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(header::SERVER, HeaderValue::from_static("Halo"));
    if let Ok(id) = HeaderValue::from_str(&ticket.id.to_string()) {
        headers.insert("x-amzn-requestid", id);
    }
    response
}

/// The status, code and message that IAM and STS have for an error of the shared S3 code.
fn iam_error(refused: &S3Error) -> (StatusCode, &str, &str) {
    let message = refused.message().unwrap_or_default();
    let (status, code) = match refused.code().as_str() {
        "InvalidAccessKeyId" | "InvalidToken" => (StatusCode::FORBIDDEN, "InvalidClientTokenId"),
        "ExpiredToken" => (StatusCode::FORBIDDEN, "ExpiredToken"),
        "RequestTimeTooSkewed" => (StatusCode::BAD_REQUEST, "RequestExpired"),
        "AuthorizationHeaderMalformed" | "AuthorizationQueryParametersError" => {
            (StatusCode::BAD_REQUEST, "IncompleteSignature")
        }
        "InvalidURI" => {
            return (
                StatusCode::NOT_FOUND,
                "MalformedQueryString",
                "A parameter is not UTF-8.",
            );
        }
        "EntityTooLarge" => (StatusCode::BAD_REQUEST, "ValidationError"),
        "SlowDown" => (StatusCode::BAD_REQUEST, "Throttling"),
        "InternalError" => (StatusCode::INTERNAL_SERVER_ERROR, "InternalFailure"),
        code => (refused.status_code().unwrap_or(StatusCode::BAD_REQUEST), code),
    };
    (status, code, message)
}

/// The condition keys of the connection and the session.
struct Facts {
    principal: Option<Arc<Principal>>,
    now_ms: u64,
    is_secure: bool,
    address: Option<IpAddr>,
    region: Arc<str>,
    headers: HeaderMap,
}

impl Context for Facts {
    fn get(&self, key: Key<'_>) -> Option<Value<'_>> {
        let text = |name| Some(Value::Text(String::from_utf8_lossy(self.headers.get(name)?.as_bytes())));
        match key {
            Key::CurrentTime => i64::try_from(self.now_ms / 1000).ok().map(Value::from),
            Key::SecureTransport => Some(self.is_secure.into()),
            Key::SourceIp => self.address.map(Value::from),
            Key::RequestedRegion => Some(Value::from(&*self.region)),
            Key::Referer => text(header::REFERER),
            Key::UserAgent => text(header::USER_AGENT),
            _ => self.principal.as_ref()?.session.as_ref()?.get(key),
        }
    }
}
