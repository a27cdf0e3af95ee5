//! The handling that all requests share: limits, the token, access rules, the request id and the log line.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};

use audit::Trail;
use axum::Router;
use axum::body::{Body, HttpBody};
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use http::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, HOST, RETRY_AFTER, VARY};
use http::{HeaderValue, StatusCode};
use http_server::{Admission, AdmissionOptions, Forwarded, client_address, customer, is_host};
use identity::policy::{Action, Grant};
use identity::token::{TokenContext, TokenError};
use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::access_log::{Cause, Line, Room};
use crate::answer::Answer;
use crate::auditing::{self, Audit};
use crate::body;
use crate::call::{Asked, Call};
use crate::refusal::Refusal;
use crate::rest::{Lent, amid};
use crate::route::{Route, Takes};
use crate::service::{Kit, Service};

/// Parameters of a query that are looked at.
const QUERY_MAX: usize = 64;
/// Seconds after which a client that met a full queue may come back.
const RETRY_AFTER_S: u64 = 1;

struct Shared<S> {
    service: Arc<S>,
    kit: Kit,
    known: Admission,
    /// Whoever shows no token: however many they are, they take nothing of the others.
    strangers: Admission,
}

/// The service over HTTP.
///
/// # Panics
/// When the table of endpoints names a method that HTTP does not have, or a path twice.
pub fn router<S: Service>(service: Arc<S>, kit: Kit) -> Router {
    let admission = |share: u64| {
        Admission::new(AdmissionOptions {
            requests_max: S::REQUESTS_MAX / share,
            bytes_max: S::DOCUMENTS_BYTES_MAX / share,
        })
    };
    let shared = Arc::new(Shared {
        service,
        kit,
        known: admission(1),
        strangers: admission(2),
    });
    let mut router = Router::new();
    for route in S::routes() {
        let shared = shared.clone();
        let handler = move |parameters: Result<RawPathParams, RawPathParamsRejection>, request: Request| {
            let shared = shared.clone();
            async move { shared.serve(route, parameters, request).await }
        };
        let method = http::Method::from_bytes(route.method.as_bytes()).expect("the table holds methods of HTTP");
        let filter = MethodFilter::try_from(method).expect("the table holds methods that axum routes");
        router = router.route(route.path, on(filter, handler));
    }
    let (not_found, not_allowed) = (shared.clone(), shared);
    router
        .fallback(move |request: Request| async move {
            let path = request.uri().path().to_owned();
            not_found.elsewhere(
                &request,
                &Refusal::NotFound(format!("Could not find resource: {path}.")),
            )
        })
        .method_not_allowed_fallback(move |request: Request| async move {
            not_allowed.elsewhere(&request, &Refusal::MethodNotAllowed)
        })
}

impl<S: Service> Shared<S> {
    /// What no endpoint takes.
    fn elsewhere(&self, request: &Request, refusal: &Refusal) -> Response {
        let asked = self.asked(request);
        let line = Line::begin(S::NAME, &asked.request_id, request);
        let response = self.refuse(refusal, &asked);
        self.marked(line.told(response, None), &asked)
    }

    async fn serve(
        &self,
        route: &'static Route<S>,
        parameters: Result<RawPathParams, RawPathParamsRejection>,
        request: Request,
    ) -> Response {
        let asked = self.asked(&request);
        let line = Line::begin(S::NAME, &asked.request_id, &request);
        let mut audit = Audit::begin(route, &request, &asked.request_id);
        let (request, rest) = match route.takes {
            Takes::Document => (request, None),
            Takes::Stream => {
                let (parts, body) = request.into_parts();
                let lent = Lent::new(body);
                (Request::from_parts(parts, Body::new(lent.clone())), Some(lent))
            }
        };
        let mut room = None;
        let answered = match parameters {
            Ok(parameters) => {
                self.answer(route, &parameters, request, &asked, &mut room, &mut audit)
                    .await
            }
            Err(_) => Err(Refusal::BadRequest("The path is not valid UTF-8.".into())),
        };
        auditing::end(audit.change, &answered);
        let mut response = match answered {
            Ok(answer) => answer.into_response(),
            Err(refusal) => {
                let refused = self.refuse(&refusal, &asked);
                // Nobody waits for who was not let in.
                match rest.filter(|_| room.is_some()) {
                    Some(rest) => amid(refused, rest),
                    None => refused,
                }
            }
        };
        if route.method == "HEAD" {
            response = bodiless(response);
        }
        // What was changed is told in any case: whoever repeats it would do it twice.
        let grown = room.as_ref().is_none_or(|room| holds::<S>(room, &response));
        if !grown && is_look(route) {
            response = self.refuse(&Refusal::Unavailable, &asked);
        }
        self.marked(line.told(response, room), &asked)
    }

    async fn answer(
        &self,
        route: &'static Route<S>,
        parameters: &RawPathParams,
        request: Request,
        asked: &Asked,
        room: &mut Option<Room>,
        audit: &mut Audit,
    ) -> Result<Answer, Refusal> {
        self.service.check(asked)?;
        let (parts, body) = request.into_parts();
        let auth_token = asked.header("x-auth-token").map(str::to_owned);
        let caller = self
            .caller(route, auth_token.as_deref(), parts.uri.path(), &audit.trail)
            .await?;
        let known = caller.is_some();
        let peer = client_address(&parts.extensions).map(customer);
        let admission = if known { &self.known } else { &self.strangers };
        let part = part(route.action, caller.as_deref(), peer);
        let admitted = admission.admit(&part, 0).ok_or(Refusal::Unavailable)?;
        let room = room.insert(Arc::new(admitted));
        let (document, stream) = match route.takes {
            // Strangers who send them slowly would keep hosts, which come with tickets, from their images.
            Takes::Document if is_look(route) && !known => (Value::Null, None),
            Takes::Document => (body::document(body, S::DOCUMENT_BYTES_MAX, known, room).await?, None),
            Takes::Stream => (Value::Null, Some(body::stream(body, S::BODY_IDLE))),
        };
        let call = Call {
            service: self.service.clone(),
            action: route.action,
            caller,
            auth_token,
            parameters: parameters
                .iter()
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect::<HashMap<_, _>>(),
            query: query(parts.uri.query().unwrap_or_default()),
            body: document,
            method: parts.method,
            path: asked.path.clone(),
            base: asked.base.clone(),
            headers: parts.headers,
            request_id: asked.request_id.clone(),
            peer,
            trail: audit.trail.clone(),
            stream: Mutex::new(stream),
            _room: Some(room.clone()),
        };
        audit.describe(route, &call);
        let handling = (route.handler)(Arc::new(call));
        let handling = async move {
            let answer = handling.await?;
            Ok(if known { answer.known() } else { answer })
        };
        if is_look(route) {
            return handling.await;
        }
        // What changes something is not left half done when the client hangs up, which ends this future and not that task.
        let change = std::mem::take(&mut audit.change);
        let task = self.kit.running.spawn(async move {
            let result = handling.await;
            auditing::end(change, &result);
            result
        });
        task.await.map_err(Refusal::internal)?
    }

    /// Who asks, when their access rules let them; nobody only where nobody needs to be known.
    async fn caller(
        &self,
        route: &Route<S>,
        token: Option<&str>,
        path: &str,
        trail: &Trail,
    ) -> Result<Option<Arc<TokenContext>>, Refusal> {
        let caller = match token {
            Some(token) => match self.kit.tokens.validate_token(token).await {
                Ok(context) => Some(context),
                Err(TokenError::Invalid) => None,
                Err(other) => return Err(other.into()),
            },
            None => None,
        };
        if let Some(caller) = &caller {
            trail.identify(|| caller.actor());
        }
        if caller.is_none() && !route.action.grants().contains(&Grant::Anyone) {
            return Err(Refusal::Unauthorized);
        }
        let refused = |caller: &Arc<TokenContext>| !caller.allows(S::NAME, route.method, path);
        if caller.as_ref().is_some_and(refused) {
            return Err(Refusal::Forbidden(
                "The access rules of the application credential do not allow this request.".into(),
            ));
        }
        Ok(caller)
    }

    fn asked(&self, request: &Request) -> Asked {
        let (uri, headers) = (request.uri(), request.headers());
        Asked {
            method: request.method().clone(),
            path: uri.path_and_query().map_or_else(String::new, ToString::to_string),
            base: self.base(request),
            headers: headers.clone(),
            request_id: self.request_id(),
        }
    }

    /// Where the client reached us; a Host header that is no host is not repeated.
    fn base(&self, request: &Request) -> String {
        if let Some(url) = &self.kit.public_url {
            return url.trim_end_matches('/').to_owned();
        }
        let forwarded = request.extensions().get::<Forwarded>();
        let own = request.headers().get(HOST).and_then(|host| host.to_str().ok());
        let host = forwarded.and_then(|said| said.host.as_deref());
        let host = host.or(own.filter(|host| is_host(host)));
        let own = if self.kit.https { "https" } else { "http" };
        let scheme = forwarded.and_then(|said| said.scheme).unwrap_or(own);
        format!("{scheme}://{}", host.unwrap_or("localhost"))
    }

    fn request_id(&self) -> String {
        let id = format!("{:032x}", self.kit.rng.u128());
        format!(
            "req-{}-{}-{}-{}-{}",
            &id[..8],
            &id[8..12],
            &id[12..16],
            &id[16..20],
            &id[20..]
        )
    }

    fn refuse(&self, refusal: &Refusal, asked: &Asked) -> Response {
        if let Refusal::Internal(cause) = refusal {
            tracing::error!(request = asked.request_id, %cause, "a request to {} failed", S::NAME);
        }
        let mut response = self.service.refuse(refusal, asked);
        if let Refusal::Unreachable(cause) = refusal {
            response.extensions_mut().insert(Cause(cause.to_string()));
        }
        response
    }

    /// Headers of every answer.
    fn marked(&self, mut response: Response, asked: &Asked) -> Response {
        let status = response.status();
        let headers = response.headers_mut();
        if let Ok(id) = HeaderValue::try_from(&asked.request_id) {
            headers.insert("x-openstack-request-id", id);
        }
        headers.append(VARY, HeaderValue::from_static("X-Auth-Token"));
        // Tokens and secrets travel in answers.
        headers
            .entry(CACHE_CONTROL)
            .or_insert(HeaderValue::from_static("no-store"));
        if status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(RETRY_AFTER, HeaderValue::from(RETRY_AFTER_S));
        }
        if status == StatusCode::NO_CONTENT {
            headers.remove(CONTENT_TYPE);
        }
        self.service.mark(asked, headers);
        response
    }
}

/// Whose part of the room a request takes: its project's, else its user's. Who shows no token has one by address for each
/// purpose, so that hosts, which come with tickets, share theirs with no login.
fn part(action: Action, caller: Option<&TokenContext>, peer: Option<IpAddr>) -> String {
    let Some(caller) = caller else {
        let peer = peer.map(|peer| peer.to_string()).unwrap_or_default();
        return format!("{} {peer}", action.name());
    };
    let project = caller.project().map(|project| &project.id);
    project.unwrap_or(&caller.user.id).clone()
}

/// Whether a document finds room until the client has taken it (MEM-1). One larger than all room may have all of it.
fn holds<S: Service>(room: &Room, response: &Response) -> bool {
    let length = response.body().size_hint().exact().unwrap_or(0);
    room.grow(length.min(S::DOCUMENTS_BYTES_MAX)).is_some()
}

/// Whether an endpoint changes nothing.
fn is_look<S>(route: &Route<S>) -> bool {
    matches!(route.method, "GET" | "HEAD")
}

/// The answer to HEAD: as to GET, its length too, but for the bytes.
fn bodiless(response: Response) -> Response {
    let (mut head, body) = response.into_parts();
    if let Some(length) = body.size_hint().exact() {
        head.headers.entry(CONTENT_LENGTH).or_insert(HeaderValue::from(length));
    }
    Response::from_parts(head, Body::empty())
}

fn query(text: &str) -> Vec<(String, String)> {
    let decode = |text: &str| {
        percent_decode_str(&text.replace('+', " "))
            .decode_utf8_lossy()
            .into_owned()
    };
    text.split('&')
        .filter(|pair| !pair.is_empty())
        .take(QUERY_MAX)
        .map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decode(name), decode(value))
        })
        .collect()
}
