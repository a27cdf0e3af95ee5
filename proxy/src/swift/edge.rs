//! Handles one Swift request from start to finish, and defines the order of the layers.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use audit::Change;
use bytes::Bytes;
use clock::{Rng, WallClock};
use futures::StreamExt;
use futures::future::BoxFuture;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use http_body::{Body, Frame, SizeHint};
use http_server::{Admission, Known, LogLine, Logged, Permit, Stalling, Summary, TrafficMeter};
use iam::Iam;
use identity::token::{TokenError, TokenSource};
use store::{BodyStream, RequestId, Store};

use super::context::Swift;
use super::path::Path;
use super::principal::Principal;
use super::reply::{Answer, Content, Refused, Reply, Wrong, put, refuse, refuse_with};
use super::request::{AnyError, Incoming, SwiftRequest, Ticket};
use super::routes::{self, Level};
use super::tempurl::{self, Signed};
use super::work::Work;
use super::{
    SwiftOptions, account, auditing, authorize, bulk, change, container, copy, cors, extract, formpost, info,
    put as objects, quota, ratelimit, read, remap, slo, staticweb, sync, versions,
};
use crate::host::Domains;
use crate::rules::Expirer;
use crate::rules::access::AccessRecords;
use crate::{reached, weight};

/// Old clients ask for it, and look whether it is granted.
const KEEP_ALIVE: &str = "keep-alive";

/// The body of an answer.
pub type SwiftBody = Logged<ResponseBody>;

/// The Swift edge: a `hyper` service over one [`Store`]. Cheap to clone.
#[derive(Clone)]
pub struct SwiftEdge {
    swift: Swift,
    domains: Domains,
    meter: TrafficMeter,
}

impl SwiftEdge {
    /// An edge that serves `store` to whoever has a token of `tokens`.
    #[must_use]
    pub fn new(
        store: Store,
        tokens: Arc<dyn TokenSource>,
        iam: Arc<Iam>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
        mut options: SwiftOptions,
    ) -> Self {
        let admission = Admission::new(options.admission.clone());
        let domains = Domains::new(&options.domains);
        options.rate_limits.sort();
        let options = Arc::new(options);
        let swift = Swift {
            sync_leases: sync::Leases::default(),
            access: AccessRecords::new(store.clone()),
            store,
            tokens,
            iam,
            clock,
            rng,
            admission,
            pace: Arc::default(),
            options,
        };
        Self {
            swift,
            domains,
            meter: TrafficMeter::default(),
        }
    }

    /// After an upgrade, gives shards the quotas that were set before. Boxed, as [`Self::sync`] and each answer are, so that it
    /// is compiled here and not again by each crate that awaits it.
    pub fn migrate_quotas(self) -> BoxFuture<'static, ()> {
        Box::pin(quota::tell_when_kept(self.swift))
    }

    /// Tells shards the quotas that were set before they kept them; answers whether that is done.
    ///
    /// # Errors
    /// When the store does not answer; it is done the next time.
    pub async fn tell_quotas(&self) -> Result<bool, store::StoreError> {
        quota::tell_all_shards(&self.swift).await
    }

    /// The task that removes this edge's expired objects, without the settings of S3.
    #[must_use]
    pub fn expirer(&self) -> Expirer {
        Expirer {
            store: self.swift.store.clone(),
            clock: self.swift.clock.clone(),
            rng: self.swift.rng.clone(),
            unfinished_upload_days: None,
        }
    }

    /// Sends synced containers on their way, again and again; ends when dropped.
    pub fn sync(self) -> BoxFuture<'static, ()> {
        Box::pin(sync::run_forever(self.swift))
    }

    /// Sends what waits now; answers how many changes were dealt with.
    ///
    /// # Errors
    /// When the store does not answer; what is left is found the next time.
    pub async fn sync_once(&self) -> Result<usize, store::StoreError> {
        let holder = format!("{:032x}", self.swift.rng.u128());
        sync::round(&self.swift, &holder).await
    }

    /// Its counts of requests and bytes.
    #[must_use]
    pub fn meter(&self) -> TrafficMeter {
        self.meter.clone()
    }

    /// Answers one request.
    pub async fn serve<B>(self, request: Request<B>) -> Response<SwiftBody>
    where
        B: Body<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<AnyError>,
    {
        let swift = &self.swift;
        let ticket = Arc::new(Ticket::new(RequestId::new(swift.clock.now_ms(), swift.rng.u128())));
        let line = LogLine::begin(&request);
        let head = request.method() == Method::HEAD;
        let (parts, body) = request.into_parts();
        let stays = parts
            .headers
            .get(header::CONNECTION)
            .filter(|said| *said == KEEP_ALIVE)
            .cloned();
        let body: Incoming = Box::pin(Stalling::new(body, swift.options.body_idle));
        let (mut permit, mut change) = (None, Change::default());
        let reply = self.answer(parts, body, &ticket, &mut permit, &mut change).await;
        let reply = reply.unwrap_or_else(|refused| *refused);
        change.end(reply.status, None);
        let mut response = finish(reply, &ticket, head);
        if let Some(stays) = stays {
            response.headers_mut().insert(header::CONNECTION, stays);
        }
        if let Some(known) = ticket.known.get() {
            response.extensions_mut().insert(*known);
        }
        let line = line.answered(response.status(), summary(&ticket, response.status()));
        let payer = ticket.authorized.get().and(ticket.project.get());
        let is_charged = TrafficMeter::charges(response.status()) || ticket.error_page.get().is_some();
        let tally = payer
            .filter(|_| is_charged)
            .and_then(|project| self.meter.count(project));
        response.map(|body| Logged::new(body, line, permit.map(Arc::new)).metered(tally))
    }

    fn answer<'a>(
        &'a self,
        parts: http::request::Parts,
        body: Incoming,
        ticket: &'a Arc<Ticket>,
        permit: &'a mut Option<Permit>,
        change: &'a mut Change,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(self.answer_unboxed(parts, body, ticket, permit, change))
    }

    async fn answer_unboxed(
        &self,
        mut parts: http::request::Parts,
        body: Incoming,
        ticket: &Arc<Ticket>,
        permit: &mut Option<Permit>,
        change: &mut Change,
    ) -> Answer {
        let swift = &self.swift;
        remap::rewrite(&self.domains, &mut parts)?;
        let path = parts.uri.path();
        if let Some(reply) = self.beside_accounts(&parts, ticket).await {
            return reply;
        }
        let path = Path::parse(path)?;
        let mut request = SwiftRequest::new(swift.clone(), Arc::clone(ticket), path, parts, body)?;
        *change = auditing::begin(&request);
        let identified = self.identify(&mut request).await;
        auditing::identify(&request);
        identified?;
        let _ = ticket.operation.set(operation(&request));
        let project = request.path.project().unwrap_or_default().to_owned();
        let part = part(&request, &project);
        // A form is verified before it takes memory from the pools.
        if part != project && request.work != Work::Form {
            request.cx = request.cx.acting_for(part.to_owned()).in_bucket_of(project.clone());
            request.memory = swift.store.document_memory(part);
        }
        let admitted = swift.admission.admit(part, weight::of(&request.headers));
        *permit = Some(admitted.ok_or_else(slow_down)?);
        sync::judge(&mut request).await?;
        let _ = ticket.project.set(project);
        let (signed, allowed) = match check(&mut request).await {
            Ok(signed) => (signed, Ok(())),
            Err(refused) => (None, Err(refused)),
        };
        let may_visit = allowed.is_ok();
        let allowed = match allowed {
            Ok(()) => authorize::authorize(&request)
                .await
                .map(|access| request.access = access),
            Err(refused) => Err(refused),
        };
        if request.principal.is_some() || request.by_signature.is_some() || request.elsewhere.is_some() {
            let _ = ticket.known.set(Known);
        }
        auditing::identify(&request);
        let request = Arc::new(request);
        let page = if may_visit && request.elsewhere.is_none() {
            staticweb::visit(&request).await
        } else {
            None
        };
        let answer = match (page, allowed) {
            (Some(page), _) => page,
            // A signed URL opens a container only as a web site.
            (None, Ok(())) if request.by_signature.is_some() && request.path.object.is_none() => {
                Err(tempurl::invalid())
            }
            (None, Ok(())) => route(&request).await,
            (None, Err(refused)) => Err(refused),
        };
        let mut reply = answer.unwrap_or_else(|refused| *refused);
        if auditing::has_parts(&request.work, reply.status) {
            std::mem::take(change).discard();
        }
        if let Some(signed) = signed {
            signed.dress(&request, reply.status, &mut reply.headers);
        }
        cors::decorate(&request, &mut reply.headers).await;
        Ok(reply)
    }

    /// What is no account: the capabilities, the old way to a token.
    async fn beside_accounts(&self, parts: &http::request::Parts, ticket: &Ticket) -> Option<Answer> {
        let options = &self.swift.options;
        match parts.uri.path() {
            "/info" => {
                let reads = matches!(parts.method, Method::GET | Method::HEAD | Method::OPTIONS);
                let most = self.swift.store.options().body_bytes_max;
                Some(if reads {
                    Ok(info::show(options, &self.swift.store, most))
                } else {
                    Err(refuse(StatusCode::METHOD_NOT_ALLOWED))
                })
            }
            "/crossdomain.xml" if parts.method == Method::GET => Some(Ok(info::cross_domain())),
            path if path == "/auth" || path.starts_with("/auth/") => {
                let Some(v1) = &options.v1 else {
                    return Some(Err(refuse_with(StatusCode::PRECONDITION_FAILED, V1_IS_OFF)));
                };
                if parts.method != Method::GET {
                    return Some(Err(refuse(StatusCode::METHOD_NOT_ALLOWED)));
                }
                let origin = reached::origin(&parts.extensions, &parts.headers);
                let answer = v1.answer(&parts.headers, &origin, self.swift.clock.now_ms()).await;
                if answer.is_ok() {
                    let _ = ticket.known.set(Known);
                }
                Some(answer)
            }
            _ => None,
        }
    }

    /// Judges the token of a request, if it carries one and nothing else gives it access.
    async fn identify(&self, request: &mut SwiftRequest) -> Result<(), Refused> {
        if request.work == Work::Form || tempurl::is_signed(&request.query) {
            return Ok(());
        }
        let Some(token) = request
            .header("x-auth-token")
            .or(request.header("x-storage-token"))
            .map(str::to_owned)
        else {
            return Ok(());
        };
        let principal = self.principal(&token, request.now_ms).await?;
        let principal = principal.ok_or_else(|| authorize::unauthorized(&request.path.account))?;
        request.principal = Some(Arc::new(principal));
        request.access = request.access_in(&request.path);
        // Before anything else: a web site is shown without asking for more than its pages.
        if request.within_rules(&request.method) {
            Ok(())
        } else {
            Err(authorize::denied(request))
        }
    }

    async fn principal(&self, token: &str, now_ms: u64) -> Result<Option<Principal>, Refused> {
        if let Some(v1) = &self.swift.options.v1
            && let Some(principal) = v1.principal(token, now_ms).await?
        {
            return Ok(Some(principal));
        }
        match self.swift.tokens.validate_token(token).await {
            Ok(context) => Ok(Some(Principal::of(context))),
            Err(TokenError::Invalid) => Ok(None),
            Err(TokenError::Unavailable(_)) => Err(refuse(StatusCode::SERVICE_UNAVAILABLE)),
        }
    }
}

/// Told to who asks for an old token where there are none. `swift` shows the first 60 characters.
const V1_IS_OFF: &str =
    "v1_access_keys is off and v1_users_file is not set in [proxy.swift], so v1 authentication is disabled";

/// The project whose share of the request slots a request uses (MEM-1). All anonymous requests use one share, whichever
/// accounts they name. So do forms, which are read before their signature is verified.
fn part<'a>(request: &SwiftRequest, project: &'a str) -> &'a str {
    let is_signed = || tempurl::is_signed(&request.query) || request.header("x-container-sync-auth").is_some();
    match request.work != Work::Form && (request.principal.is_some() || is_signed()) {
        true => project,
        false => "",
    }
}

fn slow_down() -> Refused {
    Box::new(refuse(StatusCode::SERVICE_UNAVAILABLE).with("retry-after", "1"))
}

/// What is refused whoever asks; a signed URL is judged.
async fn check(request: &mut SwiftRequest) -> Result<Option<Signed>, Refused> {
    let long = request
        .headers
        .iter()
        .find(|(_, value)| value.len() > super::limits::HEADER_MAX);
    if let Some((name, _)) = long {
        return Err(super::reply::bad_request(format!("Header value too long: {name}")));
    }
    tempurl::judge(request).await
}

/// Does what was judged.
async fn route(request: &Arc<SwiftRequest>) -> Answer {
    let level = Level::of(&request.path);
    if request.swift.options.read_only && !matches!(request.method, Method::GET | Method::HEAD | Method::OPTIONS) {
        let why = "Writes are disabled for this account.";
        return Err(super::reply::refuse_with(StatusCode::METHOD_NOT_ALLOWED, why));
    }
    ratelimit::wait(request).await?;
    if let Some(elsewhere) = request.elsewhere {
        return sync::handle(request, elsewhere).await;
    }
    match &request.work {
        Work::Options => cors::options(request, level.methods()).await,
        Work::Account => account::handle(request).await,
        Work::Container | Work::Versions => container::handle(request).await,
        Work::Read(_) => read::show(request).await,
        Work::Put => objects::put(request).await,
        Work::PutManifest => slo::put(request).await,
        Work::CopyFrom(source, query) => copy::from(request, source, query).await,
        Work::Restore(_) => versions::restore(request).await,
        Work::Post => change::post(request).await,
        Work::Delete(_) => change::delete(request).await,
        Work::DeleteLarge(_) => slo::delete(request).await,
        Work::CopyTo(_, target) => copy::to(request, target).await,
        Work::BulkDelete => bulk::delete(request).await,
        Work::Extract(kind) => extract::extract(request, kind).await,
        Work::Form => formpost::take(request).await,
        Work::Wrong(wrong) => Err(wrong_at(level, *wrong)),
    }
}

/// What is wrong, and for a method that is not there those that are.
fn wrong_at(level: Level, wrong: Wrong) -> Refused {
    let mut refused = Refused::from(wrong);
    if refused.status == StatusCode::METHOD_NOT_ALLOWED {
        refused.set("allow", level.methods());
    }
    refused
}

fn operation(request: &SwiftRequest) -> &'static str {
    routes::find(&request.method, &request.path).map_or("SwiftOther", |route| route.operation)
}

fn summary(ticket: &Ticket, status: StatusCode) -> Summary {
    let failed = status.is_client_error() || status.is_server_error();
    Summary {
        id: ticket.id.to_string(),
        operation: ticket.operation.get().copied().unwrap_or("-"),
        project: ticket.project.get().cloned(),
        error: failed.then(|| status.as_str().to_owned()),
        bytes_in: ticket.bytes_in.load(std::sync::atomic::Ordering::Relaxed),
    }
}

/// The head of an answer as it is sent.
fn finish(reply: Reply, ticket: &Ticket, head: bool) -> Response<ResponseBody> {
    let length = reply.length();
    let Reply {
        status,
        mut headers,
        body,
    } = reply;
    let id = ticket.transaction();
    put(&mut headers, "x-trans-id", &id);
    put(&mut headers, "x-openstack-request-id", &id);
    let bodiless = status == StatusCode::NO_CONTENT || status == StatusCode::NOT_MODIFIED;
    match length {
        _ if status == StatusCode::NOT_MODIFIED => drop(headers.remove(header::CONTENT_LENGTH)),
        Some(length) => drop(headers.insert(header::CONTENT_LENGTH, HeaderValue::from(length))),
        None => {}
    }
    if !headers.contains_key(header::CONTENT_TYPE) && status != StatusCode::NOT_MODIFIED {
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("text/html; charset=UTF-8"),
        );
    }
    let told = if head || bodiless {
        ResponseBody::nothing()
    } else {
        ResponseBody::new(body)
    };
    let mut response = Response::new(told);
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    response
}

/// The bytes of an answer. An error cuts the connection: the head with its length is gone already.
pub struct ResponseBody {
    whole: Option<Bytes>,
    stream: Option<BodyStream>,
    left: Option<u64>,
}

impl ResponseBody {
    fn nothing() -> Self {
        Self {
            whole: None,
            stream: None,
            left: Some(0),
        }
    }

    fn new(content: Content) -> Self {
        match content {
            Content::Empty => Self::nothing(),
            Content::Whole(bytes) => {
                let left = Some(bytes.len() as u64);
                Self {
                    whole: Some(bytes),
                    stream: None,
                    left,
                }
            }
            Content::Stream(stream, left) => Self {
                whole: None,
                stream: Some(stream),
                left,
            },
        }
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = store::StoreError;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        if let Some(bytes) = self.whole.take().filter(|bytes| !bytes.is_empty()) {
            self.left = Some(0);
            return Poll::Ready(Some(Ok(Frame::data(bytes))));
        }
        let Some(stream) = &mut self.stream else {
            return Poll::Ready(None);
        };
        let piece = std::task::ready!(stream.poll_next_unpin(cx));
        Poll::Ready(piece.map(|piece| {
            let bytes = piece.inspect_err(|cause| tracing::warn!(%cause, "a response body was truncated"))?;
            self.left = self.left.map(|left| left.saturating_sub(bytes.len() as u64));
            Ok(Frame::data(bytes))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.left == Some(0)
    }

    fn size_hint(&self) -> SizeHint {
        self.left.map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}

impl<B> hyper::service::Service<Request<B>> for SwiftEdge
where
    B: Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<AnyError>,
{
    type Response = Response<SwiftBody>;
    type Error = std::convert::Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn call(&self, request: Request<B>) -> Self::Future {
        let edge = self.clone();
        Box::pin(async move { Ok(edge.serve(request).await) })
    }
}
