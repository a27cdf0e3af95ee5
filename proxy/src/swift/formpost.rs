//! Form uploads: a signed HTML form lets a browser store files under a path until the signature expires.
//!
//! ```text
//! signature = HMAC(key, PATH \n redirect \n max_file_size \n max_file_count \n expires)
//! ```
//! The signed fields must precede the files; fields after the first file are ignored. Each file becomes an object under the path,
//! named after the file. Browsers send a folder's files with their relative paths, which the object names keep.

use std::collections::HashSet;
use std::sync::Arc;

use audit::Actor;
use futures::StreamExt;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use http_server::Known;
use store::{Body, PutObject};
use tokio::sync::Mutex;

use super::auditing;
use super::bucket_policy;
use super::multipart_form::{Field, Form};
use super::path::{Path, quote};
use super::put::{self, Target};
use super::reply::{Answer, Refused, Reply, TEXT, from_store, refuse_with};
use super::request::{Query, SwiftRequest};
use super::tempurl::{NO_SHA1, Signature, signer};
use crate::form_head::boundary;
use crate::object_text::unquote;

/// The longest field that is no file, in bytes.
const FIELD_BYTES_MAX: usize = 8192;
/// The most fields of one form.
const FIELDS_MAX: usize = 10_000;

/// The most fields before the first file, and the most bytes of what is kept of them, while nobody knows yet whose form it is
/// (MEM-1): all names, and the values that are read.
const TERMS_MAX: usize = 100;
const TERMS_BYTES_MAX: usize = 20 << 10;

/// The fields that are read; what others say does not count.
pub const FORM_FIELDS: [&str; 9] = [
    "redirect",
    "max_file_size",
    "max_file_count",
    "expires",
    "signature",
    "x_delete_at",
    "x_delete_after",
    "content-type",
    "content-encoding",
];

/// What a form says before its files.
#[derive(Clone, Debug, Default)]
struct Terms {
    redirect: String,
    max_file_size: String,
    max_file_count: String,
    expires: String,
    signature: String,
    /// What holds for every file.
    headers: HeaderMap,
    names: HashSet<String>,
    bytes: usize,
}

impl Terms {
    /// Takes a field. A second one of its name is refused: it could say something else than what was judged (SEC-1).
    fn take(&mut self, name: &str, value: String) -> Result<(), Refused> {
        let name = name.to_ascii_lowercase();
        let is_read = FORM_FIELDS.contains(&name.as_str());
        self.bytes += name.len() + if is_read { value.len() } else { 0 };
        if self.names.len() >= TERMS_MAX || self.bytes > TERMS_BYTES_MAX {
            return Err(refused(
                StatusCode::BAD_REQUEST,
                "too many fields before the first file",
            ));
        }
        if !self.names.insert(name.clone()) {
            return Err(refused(StatusCode::BAD_REQUEST, "a field is given twice"));
        }
        if !is_read {
            return Ok(());
        }
        match name.as_str() {
            "redirect" => self.redirect = value,
            "max_file_size" => self.max_file_size = value,
            "max_file_count" => self.max_file_count = value,
            "expires" => self.expires = value,
            "signature" => self.signature = value,
            // The others are headers of each file.
            _ => {
                let header = HeaderName::try_from(name.replace('_', "-"));
                let (Ok(header), Ok(value)) = (header, HeaderValue::from_bytes(value.as_bytes())) else {
                    return Err(refused(
                        StatusCode::BAD_REQUEST,
                        &format!("{name} is not a valid header value"),
                    ));
                };
                self.headers.insert(header, value);
            }
        }
        Ok(())
    }
}

/// A verified form's limits.
struct Limits {
    size: u64,
    count: usize,
}

fn refused(status: StatusCode, why: &str) -> Refused {
    refuse_with(status, format!("FormPost: {why}"))
}

/// Takes a form. Its own fields say where the browser goes next, also after a refusal.
pub(crate) async fn take(request: &Arc<SwiftRequest>) -> Answer {
    let boundary = request.header("content-type").and_then(boundary).unwrap_or_default();
    let most = request.swift.store.options().body_bytes_max;
    let form = Arc::new(Mutex::new(Form::new(request.body(u64::MAX), &boundary)));
    let mut terms = Terms::default();
    let taken = files(request, &form, &mut terms, most).await;
    let (status, why) = match &taken {
        Ok(()) => (StatusCode::CREATED, String::new()),
        Err(refused) => (refused.status, reason(refused)),
    };
    if terms.redirect.is_empty() || status == StatusCode::UNAUTHORIZED {
        return match taken {
            Ok(()) => Ok(Reply::text(StatusCode::CREATED, TEXT, "201 Created")),
            Err(refused) => Err(refused),
        };
    }
    let join = if terms.redirect.contains('?') { '&' } else { '?' };
    let place = format!(
        "{}{join}status={}&message={}",
        terms.redirect,
        status.as_u16(),
        quote(&why)
    );
    Ok(Reply::new(StatusCode::SEE_OTHER).with("location", place))
}

fn reason(refused: &Reply) -> String {
    match &refused.body {
        super::reply::Content::Whole(bytes) if !bytes.starts_with(b"<") => String::from_utf8_lossy(bytes).into_owned(),
        _ => refused.status.canonical_reason().unwrap_or_default().to_owned(),
    }
}

async fn files(
    request: &Arc<SwiftRequest>,
    form: &Arc<Mutex<Form>>,
    terms: &mut Terms,
    most: u64,
) -> Result<(), Refused> {
    let broken = |error| from_store(store::StoreError::Body(error));
    let mut limits = None;
    let (mut stored, mut fields) = (0, 0);
    loop {
        let field = form.lock().await.next().await.map_err(broken)?;
        let Some(field) = field else { break };
        fields += 1;
        if fields > FIELDS_MAX {
            return Err(refused(StatusCode::BAD_REQUEST, "too many fields"));
        }
        let Some(filename) = field.filename.clone() else {
            // Behind the first file the terms are judged, and stay what they are.
            if limits.is_none() {
                let value = form.lock().await.text(FIELD_BYTES_MAX).await.map_err(broken)?;
                terms.take(&field.name, value)?;
            }
            continue;
        };
        if limits.is_none() {
            limits = Some(check(request, terms).await?);
        }
        let Some(limits) = &limits else { break };
        if filename.is_empty() {
            continue;
        }
        if stored >= limits.count {
            return Err(refused(StatusCode::BAD_REQUEST, "max_file_count exceeded"));
        }
        store_file(request, form, &field, &filename, &terms.headers, limits.size.min(most)).await?;
        stored += 1;
    }
    if stored == 0 {
        return Err(refused(StatusCode::BAD_REQUEST, "no files to process"));
    }
    Ok(())
}

async fn check(request: &SwiftRequest, terms: &Terms) -> Result<Limits, Refused> {
    let expires: u64 = terms
        .expires
        .parse()
        .map_err(|_| refused(StatusCode::BAD_REQUEST, "expired not an integer"))?;
    if expires < request.now_ms / 1000 {
        return Err(refused(StatusCode::UNAUTHORIZED, "Form Expired"));
    }
    let size = terms.max_file_size.parse();
    let size = size.map_err(|_| refused(StatusCode::BAD_REQUEST, "max_file_size not an integer"))?;
    let count = terms.max_file_count.parse();
    let count = count.map_err(|_| refused(StatusCode::BAD_REQUEST, "max_file_count not an integer"))?;
    let wrong = || refused(StatusCode::UNAUTHORIZED, "Invalid Signature");
    if Signature::is_sha1(&terms.signature) {
        return Err(refused(
            StatusCode::UNAUTHORIZED,
            &format!("Invalid Signature: {NO_SHA1}"),
        ));
    }
    let signature = Signature::parse(&terms.signature).ok_or_else(wrong)?;
    let path = unquote(&request.raw_path).ok_or_else(wrong)?;
    let text = format!(
        "{path}\n{}\n{}\n{}\n{}",
        terms.redirect, terms.max_file_size, terms.max_file_count, terms.expires
    );
    signer(request, &signature, &[text]).await?.ok_or_else(wrong)?;
    let _ = request.ticket.known.set(Known);
    let _ = request.ticket.authorized.set(());
    request.trail.identify(|| Actor::signed("form_post"));
    Ok(Limits { size, count })
}

async fn store_file(
    request: &Arc<SwiftRequest>,
    form: &Arc<Mutex<Form>>,
    field: &Field,
    filename: &str,
    said: &HeaderMap,
    most: u64,
) -> Result<(), Refused> {
    let mut headers = said.clone();
    for (name, value) in [
        ("content-type", &field.content_type),
        ("content-encoding", &field.content_encoding),
    ] {
        // What the form says of all files stands above what the browser says of one.
        if let Some(value) = value
            .as_ref()
            .and_then(|value| HeaderValue::from_bytes(value.as_bytes()).ok())
        {
            headers.entry(HeaderName::from_static(name)).or_insert(value);
        }
    }
    let file = stored_name(filename).ok_or_else(|| refused(StatusCode::BAD_REQUEST, "a file has no name"))?;
    let path = Path {
        object: Some(format!("{}{file}", request.path.object())),
        ..request.path.clone()
    };
    let request = Arc::new(request.preauthorized(Method::PUT, path, Query::default(), headers));
    let change = auditing::part(&request, &Method::PUT, &request.path);
    let stored = put_file(&request, form, most).await;
    auditing::end_part(change, &stored, StatusCode::CREATED);
    stored
}

async fn put_file(request: &Arc<SwiftRequest>, form: &Arc<Mutex<Form>>, most: u64) -> Result<(), Refused> {
    bucket_policy::check_signed(request).await?;
    let target = Target::of(request).await?;
    let room = target.check_quota(request, 0).await?;
    let put = PutObject {
        attributes: target.said.attributes.clone(),
        ..PutObject::plain()
    };
    let done = put::commit(request, &target, &target.said, put, content(form, room.min(most))).await;
    done.map(drop).map_err(|failed| match failed.status {
        StatusCode::PAYLOAD_TOO_LARGE => refused(StatusCode::PAYLOAD_TOO_LARGE, "max_file_size exceeded"),
        _ => failed,
    })
}

/// The name that a file is stored under: its path without what would lead out of it. Browsers of old sent the whole path on
/// the user's disk, of which only the end is meant.
fn stored_name(filename: &str) -> Option<String> {
    let on_a_disk = filename.get(1..3) == Some(":\\");
    let name = match filename.rsplit_once('\\') {
        Some((_, name)) if on_a_disk => name,
        _ => filename,
    };
    let parts: Vec<&str> = name
        .split('/')
        .filter(|part| !matches!(*part, "" | "." | ".."))
        .collect();
    (!parts.is_empty()).then(|| parts.join("/"))
}

/// The content of the form's current field as a body.
fn content(form: &Arc<Mutex<Form>>, most: u64) -> Body {
    let start = (Arc::clone(form), most, false);
    futures::stream::unfold(start, |(form, left, ended)| async move {
        if ended {
            return None;
        }
        let piece = form.lock().await.piece().await;
        match piece {
            Ok(None) => None,
            Ok(Some(bytes)) => match left.checked_sub(bytes.len() as u64) {
                Some(left) => Some((Ok(bytes), (form, left, false))),
                None => {
                    let error = store::BodyError {
                        code: super::reply::TOO_LARGE,
                        message: "the file is too large".to_owned(),
                    };
                    Some((Err(error), (form, 0, true)))
                }
            },
            Err(error) => Some((Err(error), (form, left, true))),
        }
    })
    .boxed()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_keep_their_paths() {
        for (given, stored) in [
            ("a.txt", Some("a.txt")),
            ("photos/2026/a.txt", Some("photos/2026/a.txt")),
            ("/etc/passwd", Some("etc/passwd")),
            ("../../a/./b", Some("a/b")),
            ("C:\\fakepath\\a.txt", Some("a.txt")),
            ("a\\b.txt", Some("a\\b.txt")),
            ("..", None),
            ("/", None),
        ] {
            assert_eq!(stored_name(given).as_deref(), stored, "{given}");
        }
    }

    #[test]
    fn sec_1_a_field_is_given_once() {
        let mut terms = Terms::default();
        let mut take = |name: &str, value: &str| terms.take(name, value.to_owned()).is_ok();
        assert!(take("Content-Type", "text/x") && take("redirect", "") && take("other", "x"));
        assert!(!take("content-type", "text/html") && !take("REDIRECT", "http://x") && !take("other", "y"));
        assert!(!take("x_delete_at", "1\n2"));
    }

    #[test]
    fn mem_1_a_form_says_little_before_it_is_judged() {
        let mut terms = Terms::default();
        let taken = (0..=TERMS_MAX).map(|number| terms.take(&format!("x{number}"), String::new()).is_ok());
        assert_eq!(taken.filter(|taken| *taken).count(), TERMS_MAX);

        let (mut terms, long) = (Terms::default(), "x".repeat(1 << 10));
        let taken = (0..TERMS_MAX).map(|number| terms.take(&format!("{long}{number}"), String::new()).is_ok());
        assert!(taken.filter(|taken| *taken).count() < 20, "long names fill it sooner");
        let (mut terms, long) = (Terms::default(), "x".repeat(FIELD_BYTES_MAX));
        let taken = FORM_FIELDS.map(|name| terms.take(name, long.clone()).is_ok());
        assert_eq!(taken.into_iter().filter(|taken| *taken).count(), 2, "and so do values");
    }
}
