//! Handles one S3 request from start to finish, and defines the order of the layers.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::{Rng, WallClock};
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderMap, Method, Request, Response};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyDataStream, BodyExt};
use http_server::{Admission, AdmissionOptions, Known, LogLine, Logged, Permit, Stalling, TrafficMeter};
use iam::Iam;
use iam::query::QueryApi;
use s3s::{Body, S3Result, StdError};
use store::{RequestId, Store};

use super::answer;
use super::cors;
use super::errors::{error, error_with};
use super::form_post::{FormTarget, Forms};
use super::guard;
use super::interpret::Interpreter;
use super::keepalive::Timing;
use super::location::Address;
use super::query::Query;
use super::query_api::{self, QueryEdge};
use super::request::Ticket;
use super::service::Edge;
use super::unsigned::Unsigned;
use super::verify::Unverified;
use super::website::Websites;
use super::{Authenticated, S3Options};
use crate::form_head;
use crate::host::Domains;

/// What a browser's form says it is.
const FORM: &str = "multipart/form-data";

/// Anonymous requests get this fraction of the limits of signed ones. When all of them stall, they hold less than half of
/// the store's default download and small upload buffers.
const ANONYMOUS_DIVISOR: u64 = 4;

/// The body of a request, whoever reads it from the socket.
pub(crate) type Incoming = UnsyncBoxBody<Bytes, StdError>;

/// The body of an answer.
pub type EdgeBody = Logged<Body>;

/// The S3 edge: a `hyper` service over one [`Store`]. Cheap to clone.
#[derive(Clone)]
pub struct S3Edge(Arc<Inner>);

struct Inner {
    iam: Arc<Iam>,
    interpreter: Arc<Interpreter>,
    forms: Forms,
    websites: Websites,
    query: QueryEdge,
    domains: Domains,
    clock: Arc<dyn WallClock>,
    rng: Arc<dyn Rng>,
    sigv2: bool,
    body_idle: Duration,
    meter: TrafficMeter,
}

impl S3Edge {
    /// An edge that serves `store` to the callers that `iam` knows, and its public buckets to everybody.
    #[must_use]
    pub fn new(store: Store, iam: Arc<Iam>, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>, options: S3Options) -> Self {
        let domains = Domains::new(&options.domains);
        let operations = Edge::new(store.clone(), iam.clone(), &options);
        let access = operations.access.clone();
        let anonymous = Admission::new(AdmissionOptions {
            requests_max: options.admission.requests_max.div_ceil(ANONYMOUS_DIVISOR),
            bytes_max: options.admission.bytes_max.div_ceil(ANONYMOUS_DIVISOR),
        });
        let admission = Admission::new(options.admission.clone());
        let interpreter = Arc::new(Interpreter {
            operations: operations.into_service(),
            store: store.clone(),
            domains: domains.clone(),
            admission: admission.clone(),
            unsigned: Unsigned::new(
                store.clone(),
                access,
                admission.clone(),
                anonymous.clone(),
                options.deadline,
            ),
            document_bytes_max: options.document_bytes_max,
            deadline: options.deadline,
            customer_keys_without_tls: options.customer_keys_without_tls,
            keepalive: Timing {
                after: options.keepalive_after,
                every: options.keepalive_every,
            },
        });
        let forms = Forms {
            interpreter: interpreter.clone(),
            iam: iam.clone(),
            sigv2: options.sigv2,
        };
        let query = QueryEdge {
            dialect: query_api::IAM,
            api: Default::default(),
            iam: iam.clone(),
            admission,
            anonymous,
            clock: clock.clone(),
            region: options.region.as_str().into(),
            body_timeout: options.deadline,
        };
        let websites = Websites {
            interpreter: interpreter.clone(),
            iam: iam.clone(),
            domains: Domains::new(&options.website_domains),
        };
        Self(Arc::new(Inner {
            websites,
            iam,
            interpreter,
            forms,
            query,
            domains,
            clock,
            rng,
            sigv2: options.sigv2,
            body_idle: options.body_idle,
            meter: TrafficMeter::default(),
        }))
    }

    /// Also serves IAM and STS. The first call counts.
    #[must_use]
    pub fn with_query_api(self, api: Arc<dyn QueryApi>) -> Self {
        let _ = self.0.query.api.set(api);
        self
    }

    /// Its counts of requests and bytes.
    #[must_use]
    pub fn meter(&self) -> TrafficMeter {
        self.0.meter.clone()
    }

    /// Answers one request.
    pub async fn serve<B>(self, request: Request<B>) -> Response<EdgeBody>
    where
        B: http_body::Body<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<StdError>,
    {
        let request = request.map(|body| Incoming::new(body.map_err(Into::into)));
        self.0.serve(request).await
    }
}

/// The methods that S3 has.
const METHODS: [Method; 6] = [
    Method::GET,
    Method::HEAD,
    Method::PUT,
    Method::POST,
    Method::DELETE,
    Method::OPTIONS,
];

impl Inner {
    /// Boxed, as the body is, so that all of it is compiled here and not again by each crate that serves the edge.
    fn serve(&self, request: Request<Incoming>) -> BoxFuture<'_, Response<EdgeBody>> {
        Box::pin(self.route(request))
    }

    async fn route(&self, request: Request<Incoming>) -> Response<EdgeBody> {
        let mut ticket = Ticket::new(RequestId::new(self.clock.now_ms(), self.rng.u128()));
        let line = LogLine::begin(&request);
        let named_by_host = bucket_in_host(&self.domains, request.headers());
        let is_query = named_by_host.is_none() && query_api::is_query(&request);
        let website = self.websites.bucket(&request);
        if !is_query && website.is_none() {
            ticket.audit = super::auditing::Audit::begin(&request, named_by_host, ticket.id);
        }
        let ticket = Arc::new(ticket);
        let mut response = if let Some(bucket) = &website {
            Box::pin(self.websites.serve(request.map(drop), bucket, &ticket)).await
        } else if is_query {
            self.query.serve(request, &ticket).await
        } else {
            self.serve_s3(request, &ticket).await
        };
        let permit = response.extensions_mut().remove::<Arc<Permit>>();
        if ticket.project.get().is_some() {
            response.extensions_mut().insert(Known);
        }
        let line = line.answered(response.status(), super::request::summary(&ticket));
        let payer = ticket.owner.get().or(ticket.project.get()).filter(|_| !is_query);
        // An error document is a stored object, whatever its status.
        let is_charged = TrafficMeter::charges(response.status()) || website.is_some() && response.status() == 403;
        let tally = payer
            .filter(|_| is_charged)
            .and_then(|project| self.meter.count(project));
        response.map(|body| Logged::new(body, line, permit).metered(tally))
    }

    async fn serve_s3(&self, request: Request<Incoming>, ticket: &Arc<Ticket>) -> Response<Body> {
        let method = request.method().clone();
        let resource = request.uri().path().to_owned();
        let origin = cors::Origin::of(&request);
        let bucket = bucket_name(&self.domains, &request);
        let mut response = self.answer(request, ticket).await.unwrap_or_else(answer::refused);
        if let (Some(origin), Some(bucket)) = (origin, bucket) {
            let unsigned = &self.interpreter.unsigned;
            unsigned
                .allow_origin(&mut response, &origin, &bucket, &method, ticket)
                .await;
        }
        super::auditing::end(ticket, answer::complete(response, &method, &resource, ticket))
    }

    async fn answer(&self, request: Request<Incoming>, ticket: &Arc<Ticket>) -> S3Result<Response<Body>> {
        let (mut parts, body) = request.into_parts();
        let query = Query::parse(parts.uri.query()).ok_or_else(|| error("InvalidURI"))?;
        if !METHODS.contains(&parts.method) {
            return Err(error("MethodNotAllowed"));
        }
        if parts.method == Method::OPTIONS {
            let bucket = bucket_in(&self.domains, &parts.headers, parts.uri.path());
            return self.interpreter.unsigned.preflight(&parts, bucket, ticket).await;
        }
        let user = parts.extensions.remove::<Authenticated>();
        if let Some(target) = self.form_target(&parts, &query)? {
            if user.is_some() {
                return Err(error("MethodNotAllowed"));
            }
            return self.form(parts, target, body, ticket).await;
        }
        let now_ms = self.clock.now_ms();
        let request = Unverified {
            mechanism: guard::check(&parts.method, &query, &mut parts.headers, now_ms, self.sigv2)?,
            user,
            parts,
            query,
            body: Stalling::new(body, self.body_idle),
        };
        let verified = request.verify(&self.iam, &self.domains, now_ms, ticket).await?;
        self.interpreter.call(verified, ticket.clone()).await
    }

    /// Where a browser's form goes; `None` for a request that is none.
    fn form_target(&self, parts: &Parts, query: &Query) -> S3Result<Option<FormTarget>> {
        let text = |name| {
            parts
                .headers
                .get(name)
                .and_then(|value: &http::HeaderValue| value.to_str().ok())
        };
        let kind = text(http::header::CONTENT_TYPE).unwrap_or_default().trim_start();
        let is_form = kind
            .get(..FORM.len())
            .is_some_and(|start| start.eq_ignore_ascii_case(FORM));
        // CreateMultipartUpload only stores the type.
        if !is_form || parts.method != Method::POST || query.has("uploads") || query.has("uploadId") {
            return Ok(None);
        }
        let path = parts.uri.path();
        let rest = if bucket_in_host(&self.domains, &parts.headers).is_some() {
            path
        } else {
            path.strip_prefix('/')
                .and_then(|path| path.find('/').map(|at| &path[at..]))
                .unwrap_or("/")
        };
        let bucket = bucket_in(&self.domains, &parts.headers, path);
        match bucket {
            Some(bucket) if rest == "/" && query.pairs().next().is_none() => {
                let address = Address::of(&parts.extensions, &parts.headers, &self.domains);
                Ok(Some(FormTarget {
                    bucket,
                    address,
                    extensions: parts.extensions.clone(),
                    headers: parts.headers.clone(),
                }))
            }
            _ => Err(error("MethodNotAllowed")),
        }
    }

    async fn form(
        &self,
        parts: Parts,
        target: FormTarget,
        body: Incoming,
        ticket: &Arc<Ticket>,
    ) -> S3Result<Response<Body>> {
        guard::bounded(&parts.headers)?;
        if !s3s::path::check_bucket_name(&target.bucket) {
            return Err(error("InvalidBucketName"));
        }
        let kind = parts
            .headers
            .get(http::header::CONTENT_TYPE)
            .and_then(|value| value.to_str().ok());
        let boundary = kind.and_then(form_head::boundary).ok_or_else(|| {
            error_with(
                "MalformedPOSTRequest",
                "The body of your POST request is not well-formed multipart/form-data.",
            )
        })?;
        let body = BodyDataStream::new(Stalling::new(body, self.body_idle));
        self.forms
            .post(target, &boundary, body, ticket, self.clock.now_ms())
            .await
    }
}

/// The bucket that a request names, by host or path.
pub(crate) fn bucket_in_host(domains: &Domains, headers: &HeaderMap) -> Option<String> {
    let host = headers.get(http::header::HOST)?.to_str().ok()?;
    Some(domains.name(host)?.to_ascii_lowercase())
}

fn bucket_in(domains: &Domains, headers: &HeaderMap, path: &str) -> Option<String> {
    if let Some(bucket) = bucket_in_host(domains, headers) {
        return Some(bucket);
    }
    let name = path.strip_prefix('/')?.split('/').next()?;
    (!name.is_empty()).then(|| name.to_owned())
}

fn bucket_name<B>(domains: &Domains, request: &Request<B>) -> Option<String> {
    bucket_in(domains, request.headers(), request.uri().path())
}

impl<B> hyper::service::Service<Request<B>> for S3Edge
where
    B: http_body::Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<StdError>,
{
    type Response = Response<EdgeBody>;
    type Error = std::convert::Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn call(&self, request: Request<B>) -> Self::Future {
        let edge = self.clone();
        Box::pin(async move { Ok(edge.serve(request).await) })
    }
}
