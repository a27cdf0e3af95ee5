//! One request to a website. It takes at most three object lookups and follows no redirect.

use std::sync::Arc;

use http::request::Parts;
use http::{HeaderName, Method, Request, Response, StatusCode, header};
use iam::Iam;
use s3s::{Body, S3Result};

use super::pages::{error_page, redirect};
use super::{KEY_BYTES_MAX, OnWebsitePort, REDIRECT};
use crate::host::{Domains, without_port};
use crate::object_text::{quote, unquote};
use crate::reached;
use crate::rules::website::{PageUrl, Website};
use crate::s3::errors::error;
use crate::s3::interpret::{Interpreter, Verified};
use crate::s3::query::Query;
use crate::s3::request::Ticket;
use crate::s3::{Authenticated, answer, cors, guard};

/// Policies have condition keys for these, so every lookup gets them.
static VISITOR_HEADERS: [HeaderName; 2] = [header::REFERER, header::USER_AGENT];
/// These apply to the requested page only.
static PAGE_HEADERS: [HeaderName; 6] = [
    header::RANGE,
    header::IF_RANGE,
    header::IF_MATCH,
    header::IF_NONE_MATCH,
    header::IF_MODIFIED_SINCE,
    header::IF_UNMODIFIED_SINCE,
];

/// Marks a website's lookups.
#[derive(Clone, Copy)]
pub(crate) struct Visitor;

/// Serves the websites of all buckets.
pub(crate) struct Websites {
    pub(crate) interpreter: Arc<Interpreter>,
    pub(crate) iam: Arc<Iam>,
    pub(crate) domains: Domains,
}

impl Websites {
    /// The bucket whose site a request is for; `None` for a request to the API.
    pub(crate) fn bucket<B>(&self, request: &Request<B>) -> Option<String> {
        let (host, extensions) = (host(request.headers()), request.extensions());
        let whole_host = || extensions.get::<OnWebsitePort>().map(|_| without_port(host));
        let name = self.domains.name(host).or_else(whole_host)?;
        extensions
            .get::<Authenticated>()
            .is_none()
            .then(|| name.to_ascii_lowercase())
    }

    pub(crate) async fn serve(&self, request: Request<()>, bucket: &str, ticket: &Arc<Ticket>) -> Response<Body> {
        let _ = ticket.operation.set("Website");
        let origin = cors::Origin::of(&request);
        let (parts, ()) = request.into_parts();
        let visit = Visit {
            sites: self,
            parts: &parts,
            bucket,
            ticket,
        };
        let mut response = match visit.respond().await {
            Ok(response) => response,
            Err(refused) => error_page(answer::refused(refused), ticket),
        };
        if let Some(origin) = origin {
            let unsigned = &self.interpreter.unsigned;
            unsigned
                .allow_origin(&mut response, &origin, bucket, &parts.method, ticket)
                .await;
        }
        if response.status() == StatusCode::NOT_MODIFIED {
            response.headers_mut().remove(header::CONTENT_TYPE);
        }
        if parts.method == Method::HEAD || response.status() == StatusCode::NOT_MODIFIED {
            *response.body_mut() = Body::empty();
        }
        answer::identify(response, ticket)
    }
}

fn host(headers: &http::HeaderMap) -> &str {
    headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok())
        .unwrap_or_default()
}

struct Visit<'a> {
    sites: &'a Websites,
    parts: &'a Parts,
    bucket: &'a str,
    ticket: &'a Arc<Ticket>,
}

impl Visit<'_> {
    async fn respond(&self) -> S3Result<Response<Body>> {
        let Self {
            sites,
            parts,
            bucket,
            ticket,
        } = *self;
        let unsigned = &sites.interpreter.unsigned;
        guard::bounded(&parts.headers)?;
        match parts.method {
            Method::GET | Method::HEAD => {}
            Method::OPTIONS => return unsigned.preflight(parts, Some(bucket.to_owned()), ticket).await,
            _ => return Err(error("MethodNotAllowed")),
        }
        let key = parts.uri.path().strip_prefix('/').and_then(unquote);
        let key = key.ok_or_else(|| error("InvalidURI"))?;
        if key.len() > KEY_BYTES_MAX {
            return Err(error("KeyTooLongError"));
        }
        let (bucket, access) = unsigned.find(bucket, &parts.headers, ticket).await?;
        let website = access.settings.website.as_ref();
        let website = website.ok_or_else(|| error("NoSuchWebsiteConfiguration"))?;
        // Disabling a project must stop its redirects too.
        let is_active = sites.iam.is_active(&bucket.info.project).await;
        if !is_active.map_err(|_| error("ServiceUnavailable"))? {
            return Err(error("AccessDenied"));
        }
        let url = PageUrl {
            protocol: reached::scheme(&parts.extensions, &parts.headers),
            host: host(&parts.headers),
            key: &key,
            query: parts.uri.query(),
        };
        match website.redirect(&url, None) {
            Some((status, location)) => {
                ticket.owner.get_or_init(|| bucket.info.project.clone());
                redirect(status, location.as_bytes())
            }
            None => self.page(website, &url).await,
        }
    }

    async fn page(&self, website: &Website, url: &PageUrl<'_>) -> S3Result<Response<Body>> {
        let index = website.index.as_deref().ok_or_else(|| error("InternalError"))?;
        let is_folder = url.key.is_empty() || url.key.ends_with('/');
        let key = [url.key, if is_folder { index } else { "" }].concat();
        let mut page = self.fetch(&self.parts.method, &key, &PAGE_HEADERS).await?;
        if let Some(location) = page.headers().get(REDIRECT) {
            return redirect(301, location.as_bytes());
        }
        let status = page.status();
        if status.is_success() || status == StatusCode::NOT_MODIFIED {
            return Ok(page);
        }
        // Releases its admission permit before the next lookup takes one.
        page.extensions_mut().clear();
        let is_missing = matches!(status, StatusCode::FORBIDDEN | StatusCode::NOT_FOUND);
        if is_missing && !is_folder {
            let below = self.fetch(&Method::HEAD, &format!("{key}/{index}"), &[]).await?;
            if below.status().is_success() {
                return redirect(302, url.with_path(&(quote(&key) + "/")).as_bytes());
            } else if below.status().is_server_error() {
                return Ok(error_page(below, self.ticket));
            }
        }
        if let Some((status, location)) = website.redirect(url, Some(status.as_u16())) {
            return redirect(status, location.as_bytes());
        }
        let built_in = error_page(page, self.ticket);
        if let Some(key) = website.error.as_ref().filter(|_| is_missing) {
            let mut document = self.fetch(&self.parts.method, key, &[]).await?;
            if document.status().is_success() {
                *document.status_mut() = status;
                return Ok(document);
            }
        }
        Ok(built_in)
    }

    /// An anonymous GetObject or HeadObject.
    async fn fetch(&self, method: &Method, key: &str, headers: &[HeaderName]) -> S3Result<Response<Body>> {
        let request = Request::builder()
            .method(method)
            .uri(format!("/{}/{}", self.bucket, quote(key)));
        let (mut parts, ()) = request.body(()).map_err(|_| error("InvalidURI"))?.into_parts();
        parts.extensions = self.parts.extensions.clone();
        parts.extensions.insert(Visitor);
        for name in VISITOR_HEADERS.iter().chain(headers) {
            for value in self.parts.headers.get_all(name) {
                parts.headers.append(name, value.clone());
            }
        }
        guard::join_repeated(&mut parts.headers);
        let request = Verified {
            principal: None,
            signature: None,
            is_signer: true,
            parts,
            query: Query::default(),
            body: Body::empty(),
            has_length: true,
            trailers: None,
        };
        let response = Box::pin(self.sites.interpreter.call(request, self.ticket.clone())).await;
        Ok(response.unwrap_or_else(answer::refused))
    }
}
