//! Routes a request to its handler. Paths are matched as they were sent, without decoding.

use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::header::SET_COOKIE;
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use http_server::{Known, client_address};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::session::LoggedIn;
use crate::storage::S3Error;
use crate::{
    Console, archive, assets, buckets, download, forward, headers, health, links, login, origin, profile, screen,
    sign_up, sso, storage,
};

/// Whether the console needs this path to show an outage: its pages and the cluster's health.
#[must_use]
pub fn shows_outage(path: &str) -> bool {
    match segments(path)[..] {
        ["api", "health"] => true,
        ["api" | "share", ..] | ["vnc", "socket"] => false,
        _ => true,
    }
}

fn segments(path: &str) -> Vec<&str> {
    path.splitn(5, '/').skip(1).collect()
}

pub(crate) async fn serve(State(console): State<Console>, request: Request) -> Response {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    let segments = segments(path);
    let (route, result) = match (head.method.as_str(), &segments[..]) {
        (_, ["api", rest @ ..]) => ("api", api(&console, &head, rest, body).await),
        ("GET" | "HEAD", ["share", rest @ ..]) => ("share", Ok(links::open(&console, &head, &rest.join("/")).await)),
        ("GET", ["vnc", "socket"]) => ("api", screen::socket(&console, &head).await),
        ("GET" | "HEAD", ["vnc", ""]) => ("page", screen::embedded_page(&head.headers)),
        ("GET" | "HEAD", ["vnc", "serial"]) => ("page", screen::terminal_page(&head.headers)),
        ("GET" | "HEAD", _) => ("page", assets::serve(path, &head.headers)),
        _ => ("page", Err(Error::no_route())),
    };
    let mut response = result.unwrap_or_else(|error| {
        // The APIs log the requests that reach them. The path is left out, because it may be a link's secret.
        let client = client_address(&head.extensions).map(tracing::field::display);
        tracing::info!(target: "access", client, route, status = error.status.as_u16(), error = error.code, "console");
        error.into_response()
    });
    headers::protect(response.headers_mut(), origin::is_https(&head.extensions));
    let status = response.status().as_str().to_owned();
    metrics::counter!("halo_console_requests_total", "route" => route, "status" => status).increment(1);
    response
}

async fn api(console: &Console, head: &Parts, path: &[&str], body: Body) -> Result<Response> {
    let parts = &*console.parts;
    origin::check(head, parts.public_url.as_deref())?;
    let route = (head.method.as_str(), path);
    match route {
        ("POST", ["session"]) => return login::log_in(parts, head, body).await,
        ("GET", ["health"]) => return Box::pin(health::serve(parts, head)).await,
        ("POST", ["sign-up"]) => return Box::pin(sign_up::accept(parts, head, body)).await,
        ("GET", ["sso"]) => return sso::providers(parts).await,
        ("POST", ["sso", name, "begin"]) => return sso::begin(parts, head, name, body).await,
        ("POST", ["sso", name, "finish"]) => return Box::pin(sso::finish(parts, head, name, body)).await,
        _ => {}
    }
    let Some(user) = LoggedIn::find(parts, head).await? else {
        return match route {
            ("GET", ["session"]) => Ok(axum::Json(()).into_response()),
            ("DELETE", ["session"]) => Ok(StatusCode::NO_CONTENT.into_response()),
            _ => Err(Error::session_ended()),
        };
    };
    let mut response = match route {
        ("DELETE", ["session"]) => return login::log_out(parts, head, &user).await,
        ("GET", ["session"]) => profile::session(parts, &user.session).await?,
        ("GET", ["ca.pem"]) => profile::ca(parts).await?,
        (method @ ("GET" | "HEAD" | "PUT" | "POST" | "PATCH" | "DELETE"), [scope, rest @ ..]) => {
            let call = Call::new(console, head, &user.session, scope).await?;
            Box::pin(scoped(call, method, rest, body)).await?
        }
        _ => return Err(Error::no_route()),
    };
    let is_optional = head.method.is_safe() && headers::text_of(&head.headers, "x-halo-optional") == Some("1");
    if is_optional && response.status() == StatusCode::NOT_FOUND {
        response = missing(response).await;
    }
    if let Some(cookie) = user.renewal(parts).await {
        response.headers_mut().insert(SET_COOKIE, cookie);
    }
    response.extensions_mut().insert(Known);
    Ok(response)
}

async fn scoped(call: Call, method: &str, path: &[&str], body: Body) -> Result<Response> {
    match (method, path) {
        ("GET", ["rights"]) => Ok(profile::rights(&call.user.context)),
        (_, ["s3"]) => storage::s3(&call, body).await,
        ("HEAD" | "POST", ["swift"]) => storage::swift(&call).await,
        ("GET", ["buckets"]) => buckets::list(&call).await,
        ("GET", ["encryption-key"]) => buckets::check_key(&call).await,
        ("GET", ["public"]) => buckets::public(&call).await,
        ("GET" | "HEAD", ["download"]) => download::serve(&call).await,
        ("GET", ["zip"]) => archive::serve(call).await,
        ("GET", ["links"]) => links::list(&call).await,
        ("POST", ["links"]) => links::create(&call, body).await,
        ("DELETE", ["links", id]) => links::revoke(&call, id).await,
        (_, [service, path]) => forward::send(&call, service, path, body).await,
        _ => Err(Error::no_route()),
    }
}

/// Browsers log every 404 as an error, even if it only means that a bucket has no tags.
async fn missing(response: Response) -> Response {
    let code = S3Error::read(response)
        .await
        .and_then(|error| HeaderValue::try_from(error.code).ok());
    let code = code.unwrap_or(HeaderValue::from_static("NotFound"));
    (StatusCode::NO_CONTENT, [("x-halo-missing", code)]).into_response()
}
