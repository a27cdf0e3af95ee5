//! Containers as static websites: index pages for directories, listings and error pages. They are served to requests without a
//! token, with `X-Web-Mode: true`, or with a URL that is signed for a prefix. In the last case, every link includes the
//! signature.

use std::sync::Arc;

use http::{HeaderMap, Method, StatusCode};

use super::listing::{Entry, Page, escape};
use super::path::{Path, quote};
use super::reply::{Answer, Content, Refused, Reply, not_found, refuse};
use super::request::{Query, SwiftRequest, is_true};
use super::timestamp::http_date;
use super::{objects, read};
use crate::object_text::unquote;
use crate::rules::settings::Container;

const INDEX: &str = "x-container-meta-web-index";
const ERROR: &str = "x-container-meta-web-error";
const LISTINGS: &str = "x-container-meta-web-listings";
const LISTINGS_CSS: &str = "x-container-meta-web-listings-css";
const LISTINGS_LABEL: &str = "x-container-meta-web-listings-label";
const DIRECTORY_TYPE: &str = "x-container-meta-web-directory-type";

/// Whether a request is a visitor's.
fn is_visit(request: &SwiftRequest) -> bool {
    let reads = matches!(request.method, Method::GET | Method::HEAD);
    let wanted = request.principal.is_none() || request.header("x-web-mode").is_some_and(is_true);
    let signed_for_many = request.by_signature.is_none() || request.query.has("temp_url_prefix");
    reads && wanted && signed_for_many && request.path.container.is_some()
}

/// Answers a visit to a container that is a web site; `None`: the request is something else.
pub(crate) async fn visit(request: &Arc<SwiftRequest>) -> Option<Answer> {
    if !is_visit(request) {
        return None;
    }
    let container = request.find_container().await.ok()??;
    let settings = &container.settings;
    let site = [INDEX, ERROR, LISTINGS]
        .into_iter()
        .any(|name| settings.get(name).is_some());
    if !site {
        return None;
    }
    let answer = match &request.path.object {
        None => directory(request, &container, "").await,
        Some(_) => page(request, &container).await,
    };
    Some(match answer {
        Err(refused) if request.by_signature.is_none() => Err(error_page(request, &container, refused).await),
        answer => answer,
    })
}

async fn fetch(request: &SwiftRequest, object: &str) -> Answer {
    let path = Path {
        object: Some(object.to_owned()),
        ..request.path.clone()
    };
    let (method, headers) = (request.method.clone(), request.headers.clone());
    let inner = request.subrequest(method, path, Query::default(), headers).await?;
    read::show(&inner).await
}

/// A path that names an object, or a directory without its slash.
async fn page(request: &Arc<SwiftRequest>, container: &Arc<Container>) -> Answer {
    let object = request.path.object();
    let refused = match fetch(request, object).await {
        Ok(reply) if is_directory(container, &reply) => not_found(),
        Err(refused) if refused.status == StatusCode::NOT_FOUND => refused,
        answer => return answer,
    };
    if object.ends_with('/') {
        return directory(request, container, object).await;
    }
    let below = objects::below_any(request, container, &format!("{object}/")).await?;
    if below { Ok(moved(request)) } else { Err(refused) }
}

/// Objects that only stand for directories.
fn is_directory(container: &Container, reply: &Reply) -> bool {
    let kind = container
        .settings
        .get(DIRECTORY_TYPE)
        .unwrap_or("application/directory");
    let told = reply
        .headers
        .get("content-type")
        .and_then(|kind| kind.to_str().ok())
        .unwrap_or_default();
    told == kind && reply.length().unwrap_or(0) <= 1
}

fn moved(request: &SwiftRequest) -> Reply {
    let host = request.header("host").unwrap_or("localhost");
    let location = format!(
        "{}://{host}{}/{}",
        request.scheme,
        request.asked_path,
        signature(request)
    );
    Reply::new(StatusCode::MOVED_PERMANENTLY).with("location", location)
}

/// The signature of the request as the query of a link; empty without one.
fn signature(request: &SwiftRequest) -> String {
    if request.by_signature.is_none() {
        return String::new();
    }
    let names = [
        "temp_url_prefix",
        "temp_url_expires",
        "temp_url_sig",
        "temp_url_ip_range",
    ];
    let given = names
        .iter()
        .filter_map(|name| Some(format!("{name}={}", quote(request.query.get(name)?))));
    let mut query = format!("?{}", given.collect::<Vec<_>>().join("&"));
    if request.query.has("inline") {
        query.push_str("&inline");
    }
    query
}

/// The index page of a directory, else its listing.
async fn directory(request: &Arc<SwiftRequest>, container: &Arc<Container>, prefix: &str) -> Answer {
    if !request.raw_path.ends_with('/') {
        return Ok(moved(request));
    }
    if let Some(index) = container.settings.get(INDEX) {
        match fetch(request, &format!("{prefix}{index}")).await {
            Err(refused) if refused.status == StatusCode::NOT_FOUND => {}
            answer => return answer,
        }
    }
    if !container.settings.get(LISTINGS).is_some_and(is_true) {
        read_container(request, prefix).await?;
        return Err(not_found());
    }
    listing(request, container, prefix).await
}

/// Refuses who may not list the container itself.
async fn read_container(request: &SwiftRequest, prefix: &str) -> Result<(), Refused> {
    let path = Path {
        object: None,
        ..request.path.clone()
    };
    let (query, headers) = (Query::of_prefix(prefix), HeaderMap::new());
    request.subrequest(Method::GET, path, query, headers).await.map(drop)
}

async fn listing(request: &Arc<SwiftRequest>, container: &Arc<Container>, prefix: &str) -> Answer {
    read_container(request, prefix).await?;
    let page = Page {
        prefix: prefix.to_owned(),
        delimiter: Some("/".to_owned()),
        limit: super::limits::LISTING_MAX,
        ..Page::default()
    };
    let entries = objects::list(request, container, &page).await?;
    if entries.is_empty() && !prefix.is_empty() {
        return Err(not_found());
    }
    let text = html(request, container, prefix, &entries);
    let mut reply = Reply::new(StatusCode::OK).with("content-type", "text/html; charset=UTF-8");
    if request.by_signature.is_some() {
        reply.set("content-disposition", "inline");
    }
    reply.body = Content::Whole(text.into());
    Ok(reply)
}

fn html(request: &SwiftRequest, container: &Container, prefix: &str, entries: &[Entry]) -> String {
    let path = unquote(&request.raw_path).unwrap_or_else(|| request.raw_path.clone());
    let label = match container.settings.get(LISTINGS_LABEL) {
        Some(label) => format!("{label}/{prefix}"),
        None => path,
    };
    let (title, own) = (escape(&label), format!("{}/", quote(request.path.container())));
    let signature = escape(&signature(request));
    let style = match container.settings.get(LISTINGS_CSS) {
        Some(css) => {
            let up = "../".repeat(prefix.matches('/').count());
            let href = if css.starts_with("http") || css.starts_with('/') {
                css.to_owned()
            } else {
                format!("{up}{}", quote(css))
            };
            format!(
                "<link rel=\"stylesheet\" type=\"text/css\" href=\"{}\" />",
                escape(&href)
            )
        }
        None => "<style>td { padding-right: 2em } .colsize { text-align: right }</style>".to_owned(),
    };
    let mut rows = String::new();
    let signed_for = request.query.get("temp_url_prefix").unwrap_or_default();
    if prefix.len() > signed_for.len() {
        rows.push_str(&format!(
            "<tr class=\"item subdir\"><td class=\"colname\"><a href=\"../{signature}\">../</a></td><td></td><td></td></tr>\n"
        ));
    }
    for entry in entries {
        let name = entry.name().strip_prefix(prefix).unwrap_or(entry.name());
        let (href, shown) = (quote(name), escape(name));
        let href = format!("./{href}{signature}");
        match entry {
            Entry::Object(object) => rows.push_str(&format!(
                "<tr class=\"item\"><td class=\"colname\"><a href=\"{href}\">{shown}</a></td>\
                 <td class=\"colsize\">{}</td><td class=\"coldate\">{}</td></tr>\n",
                object.bytes,
                http_date(object.modified_ms)
            )),
            _ => rows.push_str(&format!(
                "<tr class=\"item subdir\"><td class=\"colname\"><a href=\"{href}\">{shown}</a></td><td></td><td></td></tr>\n"
            )),
        }
    }
    let place = escape(&format!("{own}{}", quote(prefix)));
    format!(
        "<!DOCTYPE html>\n<html><head><title>Listing of {title}</title>\n<!-- {place} -->\n{style}</head>\n\
         <body><h1 id=\"title\">Listing of {title}</h1>\n<table id=\"listing\">\n\
         <tr id=\"heading\"><th class=\"colname\">Name</th><th class=\"colsize\">Size</th><th class=\"coldate\">Date</th></tr>\n\
         {rows}</table></body></html>\n"
    )
}

/// The container's own page for an error, under the error's status.
async fn error_page(request: &Arc<SwiftRequest>, container: &Container, refused: Refused) -> Refused {
    let Some(suffix) = container.settings.get(ERROR) else {
        return refused;
    };
    let path = Path {
        object: Some(format!("{}{suffix}", refused.status.as_u16())),
        ..request.path.clone()
    };
    let (query, headers) = (Query::default(), HeaderMap::new());
    let Ok(inner) = request.subrequest(Method::GET, path, query, headers).await else {
        return refused;
    };
    match read::show(&inner).await {
        Ok(reply) if reply.status == StatusCode::OK => {
            let mut page = refuse(refused.status);
            page.headers = reply.headers;
            if let Some(realm) = refused.headers.get("www-authenticate") {
                page.headers.insert("www-authenticate", realm.clone());
            }
            page.body = reply.body;
            let _ = request.ticket.error_page.set(());
            page
        }
        _ => refused,
    }
}
