//! Classifies a request (SEC-1). The operation is determined once, before authorization, from the method, path, query and
//! headers. Authorization checks this value and the handler is chosen by it, so a request cannot be authorized as one operation
//! and executed as another.
//!
//! ```text
//! query = parameters that select the operation, read only here | parameters that shape the response, read by its handler
//! ```
//! Each object that a request refers to (a copy's source, a link's target, a segment, each name in a bulk delete) gets its own
//! such value, and is authorized like a separate request (`SwiftRequest::subrequest`).

use http::{HeaderMap, Method, StatusCode};

use super::path::{self, Path};
use super::reply::Wrong;
use super::request::Query;
use super::routes::{self, Level};
use super::tempurl;
use crate::form_head;
use crate::object_text::container_and_object;

/// Parameters that make another request of the same method and path.
pub const DECIDING: [&str; 7] = [
    "bulk-delete",
    "extract-archive",
    "multipart-manifest",
    "part-number",
    "symlink",
    "version-id",
    "versions",
];
/// Parameters that say how an answer is told; those of signed URLs are theirs.
const SHAPING: [&str; 10] = [
    "delimiter",
    "end_marker",
    "format",
    "heartbeat",
    "limit",
    "marker",
    "path",
    "prefix",
    "reverse",
    "version_marker",
];
/// All that are read of a query: others are dropped before anybody sees them.
pub const PARAMETERS: [&[&str]; 3] = [&DECIDING, &SHAPING, &tempurl::PARAMETERS];
/// What the source of a copy may say of itself, as in `container/object?version-id=ID`.
const OF_SOURCES: [&str; 2] = ["part-number", "version-id"];

/// What a request does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Work {
    /// Tells what may be asked.
    Options,
    /// Shows or changes an account.
    Account,
    /// Shows, makes, changes or deletes a container.
    Container,
    /// Lists a container's old versions, too.
    Versions,
    /// Shows an object.
    Read(View),
    /// Stores the body, or a link.
    Put,
    /// Stores the manifest of a static large object.
    PutManifest,
    /// Stores a copy of another object, which is asked for with this query.
    CopyFrom(Path, Query),
    /// Makes an old version the newest.
    Restore(String),
    /// Replaces an object's metadata.
    Post,
    /// Deletes an object, or one version of it.
    Delete(Option<String>),
    /// Deletes a static large object with its segments.
    DeleteLarge(Option<String>),
    /// Copies what the path names to another place.
    CopyTo(View, Path),
    /// Deletes many things, each judged by itself.
    BulkDelete,
    /// Takes an archive of this kind apart; each of its files is judged by itself.
    Extract(String),
    /// Takes the files of a browser's form, which bears a signature of its own.
    Form,
    /// Nothing: whoever may do what the method says is told what is wrong.
    Wrong(Wrong),
}

/// What of an object is read, and as what.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct View {
    /// One of its versions, not the newest.
    pub(crate) version: Option<String>,
    /// A link itself, not what it leads to.
    pub(crate) link: bool,
    /// A manifest itself, not what it stands for.
    pub(crate) manifest: bool,
    /// One segment of a static large object.
    pub(crate) part: Option<String>,
}

static NEWEST: View = View {
    version: None,
    link: false,
    manifest: false,
    part: None,
};

impl View {
    fn of(query: &Query) -> Self {
        let text = |name: &str| query.get(name).map(str::to_owned);
        Self {
            version: text("version-id"),
            link: query.get("symlink") == Some("get"),
            manifest: query.get("multipart-manifest") == Some("get"),
            part: text("part-number"),
        }
    }
}

impl Work {
    /// What a request is, and what of its query is left for whoever answers it.
    pub(crate) fn of(method: &Method, path: &Path, mut query: Query, headers: &HeaderMap) -> (Self, Query) {
        // A signature covers method and path: what else the query says is not the signer's.
        let signed = tempurl::is_signed(&query);
        if signed {
            query.keep(&tempurl::PARAMETERS);
        }
        let mut decides = query.clone();
        decides.keep(&DECIDING);
        if !signed {
            query.keep(&SHAPING);
        }
        let form = !signed && is_form(method, path, headers);
        let work = match decide(method, path, &decides, headers) {
            Ok(Self::Post | Self::Container) if form => Self::Form,
            Ok(work) => work,
            Err(wrong) => Self::Wrong(wrong),
        };
        (work, query)
    }

    /// What is read, where something is.
    pub(crate) fn view(&self) -> &View {
        match self {
            Self::Read(view) | Self::CopyTo(view, _) => view,
            _ => &NEWEST,
        }
    }

    /// The version that it is about; `None`: the newest.
    pub(crate) fn version(&self) -> Option<&str> {
        match self {
            Self::Restore(version) => Some(version),
            Self::Delete(version) | Self::DeleteLarge(version) => version.as_deref(),
            _ => self.view().version.as_deref(),
        }
    }

    /// Whether it is about old versions: they are the owner's, and no list of a container speaks of them.
    pub(crate) fn is_of_old_versions(&self) -> bool {
        *self == Self::Versions || self.version().is_some()
    }
}

/// Whether a request is a form that uploads.
fn is_form(method: &Method, path: &Path, headers: &HeaderMap) -> bool {
    let kind = text(headers, "content-type").and_then(form_head::boundary);
    *method == Method::POST && path.container.is_some() && kind.is_some()
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let text = std::str::from_utf8(headers.get(name)?.as_bytes()).ok()?;
    Some(text).filter(|text| !text.is_empty())
}

fn decide(method: &Method, path: &Path, query: &Query, headers: &HeaderMap) -> Result<Work, Wrong> {
    match *method {
        Method::OPTIONS => return Ok(Work::Options),
        Method::POST | Method::DELETE if query.has("bulk-delete") => return Ok(Work::BulkDelete),
        Method::PUT if query.has("extract-archive") => {
            let kind = query.get("extract-archive").unwrap_or_default();
            return Ok(Work::Extract(kind.trim_matches('.').to_ascii_lowercase()));
        }
        _ => {}
    }
    let none = Wrong(StatusCode::METHOD_NOT_ALLOWED, "");
    let route = routes::find(method, path).ok_or(none)?;
    let reads = matches!(*method, Method::GET | Method::HEAD);
    match route.level {
        Level::Account => Ok(Work::Account),
        Level::Container if reads && query.has("versions") => Ok(Work::Versions),
        Level::Container => Ok(Work::Container),
        Level::Object => object(method, path, query, headers),
    }
}

/// What is done to an object.
fn object(method: &Method, path: &Path, query: &Query, headers: &HeaderMap) -> Result<Work, Wrong> {
    let version = query.get("version-id").map(str::to_owned);
    let manifest = query.get("multipart-manifest");
    let copies = text(headers, "x-copy-from");
    match (method.as_str(), version) {
        ("GET" | "HEAD", _) => Ok(Work::Read(View::of(query))),
        ("PUT", Some(version)) => Ok(Work::Restore(version)),
        ("PUT", None) if manifest == Some("put") && copies.is_some() => Err(Wrong(StatusCode::METHOD_NOT_ALLOWED, "")),
        ("PUT", None) if manifest == Some("put") => Ok(Work::PutManifest),
        ("PUT", None) => copies.map_or(Ok(Work::Put), |from| source(path, from, query, headers)),
        ("POST", None) => Ok(Work::Post),
        ("POST", Some(_)) => Err(Wrong(StatusCode::BAD_REQUEST, "version-id is not allowed in a POST")),
        ("DELETE", version) if manifest == Some("delete") => Ok(Work::DeleteLarge(version)),
        ("DELETE", version) => Ok(Work::Delete(version)),
        ("COPY", _) => Ok(Work::CopyTo(View::of(query), destination(path, headers)?)),
        _ => Err(Wrong(StatusCode::METHOD_NOT_ALLOWED, "")),
    }
}

/// The object that a PUT copies, and how it is asked for: the request's own words about links and manifests hold for it,
/// and those that the name carries.
fn source(path: &Path, from: &str, query: &Query, headers: &HeaderMap) -> Result<Work, Wrong> {
    let own = |query: &Query| !query.is_empty() && query.names().all(|name| OF_SOURCES.contains(&name));
    let given = from.split_once('?').and_then(|(name, given)| {
        let given = Query::parse(Some(given)).filter(own)?;
        Some((name, given))
    });
    // Without such words a question mark belongs to the name.
    let (name, given) = given.unwrap_or((from, Query::default()));
    let (container, object) = container_and_object(name).ok_or(Wrong(
        StatusCode::PRECONDITION_FAILED,
        "X-Copy-From header must be of the form <container name>/<object name>",
    ))?;
    let source = Path {
        account: account(path, headers, "x-copy-from-account")?,
        container: Some(container),
        object: Some(object),
    };
    Ok(Work::CopyFrom(source, query.clone().and(given)))
}

/// Where COPY copies to.
fn destination(path: &Path, headers: &HeaderMap) -> Result<Path, Wrong> {
    let wrong = |why| Wrong(StatusCode::PRECONDITION_FAILED, why);
    let given = text(headers, "destination").ok_or(wrong("Destination header required"))?;
    let named = container_and_object(given);
    let (container, object) = named.ok_or(wrong(
        "Destination header must be of the form <container name>/<object name>",
    ))?;
    Ok(Path {
        account: account(path, headers, "destination-account")?,
        container: Some(container),
        object: Some(object),
    })
}

/// The account that a header names, else the request's own.
fn account(path: &Path, headers: &HeaderMap, header: &str) -> Result<String, Wrong> {
    text(headers, header).map_or_else(|| Ok(path.account.clone()), path::account)
}

#[cfg(test)]
#[path = "work_tests.rs"]
mod tests;
