//! The port of the EC2 API. It shares IAM's signature check, and has its own admission and errors.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use clock::{Rng, WallClock};
use futures::future::BoxFuture;
use http::{Method, Request, Response, StatusCode};
use http_body_util::BodyExt;
use http_server::{Admission, AdmissionOptions, Known, LogLine, Logged, Permit};
use iam::Iam;
use iam::query::{QueryApi, ec2_error_document};
use s3s::{S3Error, StdError};
use store::RequestId;

use super::edge::Incoming;
use super::errors::{error, error_with};
use super::query_api::{Dialect, QueryEdge};
use super::request::{Ticket, summary};
use super::{EdgeBody, S3Options};

/// Each request counts for 256 KiB, and then for its response.
const ADMISSION: AdmissionOptions = AdmissionOptions {
    requests_max: 256,
    bytes_max: 128 << 20,
};

const EC2: Dialect = Dialect {
    service: |service| match service {
        "ec2" => Ok(()),
        _ => Err(error_with(
            "AccessDenied",
            "This port takes only requests that are signed for the service ec2. S3, IAM and STS are on the S3 port.",
        )),
    },
    parameters_max: 2048,
    audited: |action| (!action.starts_with("Describe") && !action.starts_with("Get")).then_some("ec2"),
    service_of: |_| identity::Service::Ec2,
    forbidden: "UnauthorizedOperation",
    translate: ec2_error,
    error_document: ec2_error_document,
};

fn ec2_error(refused: &S3Error) -> (StatusCode, &str, &str) {
    let message = refused.message().unwrap_or_default();
    let (status, code) = match refused.code().as_str() {
        "InvalidAccessKeyId" | "InvalidToken" | "SignatureDoesNotMatch" | "AccessDenied" => {
            (StatusCode::UNAUTHORIZED, "AuthFailure")
        }
        "ExpiredToken" | "RequestTimeTooSkewed" => (StatusCode::BAD_REQUEST, "RequestExpired"),
        "AuthorizationHeaderMalformed" | "AuthorizationQueryParametersError" => {
            (StatusCode::BAD_REQUEST, "IncompleteSignature")
        }
        "InvalidURI" => {
            return (
                StatusCode::BAD_REQUEST,
                "MalformedQueryString",
                "A parameter is not UTF-8.",
            );
        }
        "EntityTooLarge" => (StatusCode::BAD_REQUEST, "InvalidParameterValue"),
        "SlowDown" => (StatusCode::SERVICE_UNAVAILABLE, "RequestLimitExceeded"),
        "ServiceUnavailable" => (StatusCode::SERVICE_UNAVAILABLE, "Unavailable"),
        code => (refused.status_code().unwrap_or(StatusCode::BAD_REQUEST), code),
    };
    (status, code, message)
}

/// A `hyper` service for the EC2 API. Cheap to clone.
#[derive(Clone)]
pub struct Ec2Edge {
    query: Arc<QueryEdge>,
    rng: Arc<dyn Rng>,
}

impl Ec2Edge {
    /// An edge that passes the requests of the callers that `iam` knows to `api`.
    #[must_use]
    pub fn new(
        api: Arc<dyn QueryApi>,
        iam: Arc<Iam>,
        clock: Arc<dyn WallClock>,
        rng: Arc<dyn Rng>,
        region: &str,
    ) -> Self {
        let query = QueryEdge {
            dialect: EC2,
            api: api.into(),
            iam,
            admission: Admission::new(ADMISSION),
            anonymous: Admission::new(ADMISSION),
            clock,
            region: region.into(),
            body_timeout: S3Options::default().deadline,
        };
        Self {
            query: Arc::new(query),
            rng,
        }
    }

    fn serve(self, request: Request<Incoming>) -> BoxFuture<'static, Result<Response<EdgeBody>, Infallible>> {
        Box::pin(async move {
            let ticket = Arc::new(Ticket::new(RequestId::new(self.query.clock.now_ms(), self.rng.u128())));
            let line = LogLine::begin(&request);
            let mut response = match *request.method() {
                Method::GET | Method::POST => self.query.serve(request, &ticket).await,
                _ => self.query.refuse(&error("MethodNotAllowed"), &ticket),
            };
            let permit = response.extensions_mut().remove::<Arc<Permit>>();
            // Slow readers must not hold unbounded memory. Only lists are large, and they are safe to repeat.
            let is_list = ticket
                .operation
                .get()
                .is_some_and(|name| name.starts_with("ec2:Describe"));
            let bytes = http_body::Body::size_hint(response.body()).lower();
            if permit.as_ref().is_some_and(|permit| permit.grow(bytes).is_none()) && is_list {
                response = self.query.refuse(&error("SlowDown"), &ticket);
            }
            if ticket.project.get().is_some() {
                response.extensions_mut().insert(Known);
            }
            let line = line.answered(response.status(), summary(&ticket));
            Ok(response.map(|body| Logged::new(body, line, permit)))
        })
    }
}

impl<B> hyper::service::Service<Request<B>> for Ec2Edge
where
    B: http_body::Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<StdError>,
{
    type Response = Response<EdgeBody>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn call(&self, request: Request<B>) -> Self::Future {
        self.clone()
            .serve(request.map(|body| Incoming::new(body.map_err(Into::into))))
    }
}
