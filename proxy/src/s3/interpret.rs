//! The step between signature verification and the operation: admission control, refusal of unsupported requests, and parsing of
//! the parts of a request that s3s parses more strictly than AWS does, or not at all.

use std::sync::Arc;
use std::time::Duration;

use http::request::Parts;
use http::uri::PathAndQuery;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, Uri, header};
use http_server::{Admission, ByteRange, Permit};
use iam::Principal;
use percent_encoding::percent_decode_str;
use s3s::service::S3Service;
use s3s::{Body, S3Result};
use store::{RequestContext, Store, StoreError};

use super::access::Facts;
use super::auth::{self, Signature};
use super::chunked::Trailers;
use super::conditions::Conditions;
use super::errors::{error, invalid_argument};
use super::guard::is_v4_parameter;
use super::location::Address;
use super::query::Query;
use super::request::{Caller, Ticket};
use super::stored_headers::StoredHeaders;
use super::unsigned::Unsigned;
use super::xml_output::Written;
use super::{
    classes, copy_source, empty_options, encryption, keepalive, lock, refuse, small_body, xml_request, xml_schema,
};
use crate::host::Domains;
use crate::{reached, weight};

/// The longest body of one PUT or one part (AWS: 5 GiB).
pub(crate) const BODY_BYTES_MAX: u64 = 5 << 30;

/// `response-*` parameters and the headers they replace (GET and HEAD).
pub(crate) const OVERRIDES: [(&str, HeaderName); 6] = [
    ("response-content-type", header::CONTENT_TYPE),
    ("response-content-language", header::CONTENT_LANGUAGE),
    ("response-expires", header::EXPIRES),
    ("response-cache-control", header::CACHE_CONTROL),
    ("response-content-disposition", header::CONTENT_DISPOSITION),
    ("response-content-encoding", header::CONTENT_ENCODING),
];

/// Headers that have done their work, or that s3s must not see.
const SPENT: [&str; 8] = [
    "authorization",
    "date",
    "expect",
    "host",
    "x-amz-content-sha256",
    "x-amz-date",
    "x-amz-decoded-content-length",
    "transfer-encoding",
];

/// Everything that is needed to interpret a request.
pub(crate) struct Interpreter {
    pub(crate) operations: S3Service,
    pub(crate) store: Store,
    pub(crate) domains: Domains,
    pub(crate) admission: Admission,
    pub(crate) unsigned: Unsigned,
    pub(crate) document_bytes_max: usize,
    pub(crate) deadline: Duration,
    pub(crate) customer_keys_without_tls: bool,
    pub(crate) keepalive: keepalive::Timing,
}

/// A request whose signature, or whose form's policy, has been verified, or that has none.
pub(crate) struct Verified {
    /// `None` for an anonymous request.
    pub(crate) principal: Option<Arc<Principal>>,
    pub(crate) signature: Option<Signature>,
    /// See [`Caller::is_signer`].
    pub(crate) is_signer: bool,
    pub(crate) parts: Parts,
    pub(crate) query: Query,
    /// Without framing.
    pub(crate) body: Body,
    /// False for a body that has no declared length.
    pub(crate) has_length: bool,
    pub(crate) trailers: Option<Trailers>,
}

/// Where a request points.
struct Target {
    path: String,
    bucket: String,
    has_key: bool,
}

impl Interpreter {
    /// Interprets a verified request and answers it.
    pub(crate) async fn call(&self, request: Verified, ticket: Arc<Ticket>) -> S3Result<Response<Body>> {
        let Verified {
            principal,
            signature,
            is_signer,
            parts:
                Parts {
                    method,
                    uri,
                    mut headers,
                    extensions,
                    ..
                },
            mut query,
            mut body,
            has_length,
            trailers,
        } = request;
        let project = principal
            .as_ref()
            .map(|principal| ticket.project.get_or_init(|| principal.project.clone()));
        let address = Address::of(&extensions, &headers, &self.domains);
        let target = self.target(&uri, &address.host)?;
        let permit = match project {
            Some(project) => self.admit(project, &headers)?,
            None => self.unsigned.admit_anonymous(&target.bucket, &headers, &ticket).await?,
        };
        let project = project.cloned().unwrap_or_default();
        let _ = ticket.memory.set(self.store.document_memory(&project));
        query.keep(|name, _| refuse::is_read(name));
        query.lowercase("fetch-owner");
        hoist(&query, &mut headers)?;
        empty_options::remove(&mut headers, &mut query);
        auth::check_token_use(headers.remove(auth::SESSION_TOKEN).is_some(), principal.as_deref())?;
        let facts = Facts::of(&extensions, &headers, signature);
        let accepts_keys = self.customer_keys_without_tls || reached::over_tls(&extensions);
        let writes_data = refuse::writes_data(&method, target.has_key, &query);
        let encryption = encryption::Requested::take(&mut headers, writes_data, accepts_keys);
        refuse::check(&method, target.has_key, &query, &headers)?;

        let mut cx = RequestContext::new(ticket.id, project, self.deadline);
        cx.bypass_governance = lock::asks_bypass(&headers);
        if cx.bypass_governance {
            ticket.audit.bypasses_governance();
        }
        let mut caller = Caller {
            principal,
            trailers,
            is_signer,
            own_bytes_only: extensions.get::<super::OwnBytesOnly>().is_some(),
            is_form: extensions.get::<super::form_post::FromForm>().is_some(),
            is_visitor: extensions.get::<super::website::Visitor>().is_some(),
            encryption,
            ..read(ticket.clone(), cx.clone(), facts, &query, &mut headers, address)?
        };
        for spent in SPENT {
            headers.remove(spent);
        }
        if !has_length {
            headers.remove(header::CONTENT_LENGTH);
        }
        let in_bucket = !refuse::creates_bucket(&method, target.has_key, &query);
        // In CreateBucket the header names a storage policy.
        if in_bucket {
            caller.class = classes::requested(&self.store, &cx, &headers).await?;
            caller.names_class = headers.contains_key(classes::HEADER);
        }
        if small_body::is_document(&method, target.has_key, &query) {
            let document = small_body::Document {
                method: &method,
                has_key: target.has_key,
                query: &query,
            };
            let mut bytes = document.read(&headers, body, &caller, self.document_bytes_max).await?;
            if let Some(schema) = xml_schema::of(&method, target.has_key, &query).filter(|_| !bytes.is_empty()) {
                let root = match xml_request::read(&bytes, schema) {
                    Ok(root) => root,
                    Err(_) if in_bucket && self.lacks_bucket(&cx, &target).await => return Err(error("NoSuchBucket")),
                    Err(malformed) => return Err(malformed),
                };
                let xml = root.to_xml();
                let growth = xml.len().saturating_sub(bytes.len());
                ticket.hold(growth).map_err(|_| error("SlowDown"))?;
                bytes = xml.into();
                let is_read_here = ["encryption", "notification", "replication"]
                    .iter()
                    .any(|name| query.has(name));
                caller.bucket_configuration = (!in_bucket || is_read_here).then_some(root);
            }
            headers.insert(header::CONTENT_LENGTH, HeaderValue::from(bytes.len()));
            body = Body::from(bytes);
        } else if method == Method::PUT
            && has_length
            && caller.copy_source.is_none()
            && !headers.contains_key(super::replica::HEADER)
        {
            check_length(&headers)?;
        }
        let slow = is_slow(&method, &query, &caller);
        let inner = build(method, &target, &query, headers, body, caller)?;
        let operations = self.operations.clone();
        let answer = async move {
            let response = operations.call(inner).await.map_err(|cause| {
                tracing::error!(%cause, "s3s could not produce a response");
                error("InternalError")
            })?;
            Ok(with_document(response))
        };
        let mut response = if slow {
            keepalive::answer(answer, &self.keepalive, &ticket).await?
        } else {
            answer.await?
        };
        if in_bucket && is_malformed(&response) && self.lacks_bucket(&cx, &target).await {
            return Err(error("NoSuchBucket"));
        }
        if let Some(status) = response.extensions_mut().remove::<StatusCode>() {
            *response.status_mut() = status;
        }
        // The permit lasts until the body has been sent.
        response.extensions_mut().insert(Arc::new(permit));
        Ok(response)
    }

    fn target(&self, uri: &Uri, host: &str) -> S3Result<Target> {
        let path = match self.domains.name(host).map(str::to_ascii_lowercase) {
            Some(bucket) if s3s::path::check_bucket_name(&bucket) => format!("/{bucket}{}", uri.path()),
            Some(_) => return Err(error("InvalidBucketName")),
            None => uri.path().to_owned(),
        };
        // s3s decodes before it splits, so `/bucket%2Fkey` names an object.
        let decoded = percent_decode_str(&path).decode_utf8();
        let decoded = decoded.map_err(|_| error("InvalidURI"))?;
        let names = decoded.strip_prefix('/').unwrap_or(&decoded);
        let (bucket, key) = names.split_once('/').unwrap_or((names, ""));
        let (bucket, has_key) = (bucket.to_owned(), !key.is_empty());
        Ok(Target { path, bucket, has_key })
    }

    /// AWS reports a missing bucket before an error in the document.
    async fn lacks_bucket(&self, cx: &RequestContext, target: &Target) -> bool {
        matches!(
            self.store.bucket(cx, &target.bucket).await,
            Err(StoreError::NoSuchBucket)
        )
    }

    /// Admission by count and bytes, fair per project (MEM-1).
    fn admit(&self, project: &str, headers: &HeaderMap) -> S3Result<Permit> {
        let admitted = self.admission.admit(project, weight::of(headers));
        admitted.ok_or_else(|| error("SlowDown"))
    }
}

/// Puts in the document that s3s did not write.
fn with_document(mut response: Response<Body>) -> Response<Body> {
    let status = response.status();
    if let Some(Written(document)) = response.extensions_mut().remove() {
        *response.body_mut() = Body::from(document);
    } else if status.as_u16() >= 400 && response.body().bytes().is_some_and(|bytes| bytes.is_empty()) {
        // s3s drops its error for a HEAD request that it cannot parse, but the logs need a code.
        let code = status.canonical_reason().unwrap_or_default().replace(' ', "");
        *response.body_mut() = Body::from(format!("<Error><Code>{code}</Code></Error>"));
    }
    response
}

/// Whether the request's document was refused.
fn is_malformed(response: &Response<Body>) -> bool {
    let code = b"<Code>MalformedXML</Code>";
    let told = || {
        response
            .body()
            .bytes()
            .is_some_and(|text| text.windows(code.len()).any(|part| part == code))
    };
    response.status() == StatusCode::BAD_REQUEST && told()
}

/// Presigned requests may carry headers as parameters. Version 4 signs them with the rest of the query; version 2 signs
/// headers only, so there this comes before the signature is verified (SEC-1).
pub(crate) fn hoist(query: &Query, headers: &mut HeaderMap) -> S3Result<()> {
    for (name, value) in query.pairs() {
        let lower = name.to_ascii_lowercase();
        if !lower.starts_with("x-amz-") || is_v4_parameter(name) {
            continue;
        }
        let name: HeaderName = lower.parse().map_err(|_| error("InvalidURI"))?;
        let value = HeaderValue::from_bytes(value.as_bytes()).map_err(|_| error("InvalidURI"))?;
        match headers.get(&name) {
            Some(given) if *given != value => return Err(invalid_argument(format!("{name} is given twice."))),
            Some(_) => {}
            None => {
                headers.insert(name, value);
            }
        }
    }
    Ok(())
}

/// Takes what is read here out of the headers.
fn read(
    ticket: Arc<Ticket>,
    cx: RequestContext,
    facts: Facts,
    query: &Query,
    headers: &mut HeaderMap,
    address: Address,
) -> S3Result<Caller> {
    let stored = StoredHeaders::take(headers);
    let mut options = headers.iter().filter(|(name, _)| name.as_str().starts_with("x-amz-"));
    if let Some((name, _)) = options.find(|(_, value)| std::str::from_utf8(value.as_bytes()).is_err()) {
        return Err(invalid_argument(format!("The value of {name} is not UTF-8.")));
    }
    let mut taken = |name: &str| {
        let value = headers.remove(name)?;
        Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    let expected_owner = taken("x-amz-expected-bucket-owner");
    let expected_source_owner = taken("x-amz-source-expected-bucket-owner");
    let range = taken("range").and_then(|text| ByteRange::parse(&text));
    let if_range = taken("if-range");
    let tagging = taken("x-amz-tagging");
    let copy_source = taken("x-amz-copy-source")
        .map(|text| copy_source::parse(&text))
        .transpose()?;
    if copy_source.is_some() {
        // s3s chooses the operation by the header's presence; what it names was read above.
        headers.insert("x-amz-copy-source", HeaderValue::from_static("read/above"));
    }
    let conditions = Conditions::take(headers, "");
    let copy_conditions = Conditions::take(headers, "x-amz-copy-source-");
    Ok(Caller {
        extensions: lock::take_requested(headers, cx.request.made_ms())?,
        ticket,
        cx,
        principal: None,
        facts,
        is_signer: false,
        own_bytes_only: false,
        is_form: false,
        is_visitor: false,
        own_object: None,
        target: None,
        expected_owner,
        expected_source_owner,
        range,
        if_range,
        conditions,
        copy_source,
        copy_conditions,
        stored,
        tagging,
        bucket_configuration: None,
        encryption: Default::default(),
        class: Default::default(),
        names_class: false,
        overrides: overrides(query)?,
        trailers: None,
        payload: payload_digest(headers),
        address,
    })
}

fn overrides(query: &Query) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (parameter, name) in OVERRIDES {
        if let Some(value) = query.get(parameter) {
            let value = HeaderValue::from_bytes(value.as_bytes())
                .map_err(|_| invalid_argument(format!("{parameter} is not a header value")))?;
            headers.insert(name, value);
        }
    }
    Ok(headers)
}

/// The body of an object or a part needs a length, as on AWS.
fn check_length(headers: &HeaderMap) -> S3Result<()> {
    let length = headers.get(header::CONTENT_LENGTH);
    let length = length.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    let length = length.ok_or_else(|| error("MissingContentLength"))?;
    if length > BODY_BYTES_MAX {
        Err(error("EntityTooLarge"))
    } else {
        Ok(())
    }
}

/// The digest that the signature promised of the payload.
fn payload_digest(headers: &HeaderMap) -> Option<[u8; 32]> {
    let mut digest = [0; 32];
    hex::decode_to_slice(headers.get("x-amz-content-sha256")?, &mut digest).ok()?;
    Some(digest)
}

fn is_slow(method: &Method, query: &Query, caller: &Caller) -> bool {
    match *method {
        Method::PUT => caller.copy_source.is_some(),
        Method::POST => query.has("uploadId"),
        _ => false,
    }
}

/// The request as s3s sees it: path style, without anything that was spent.
fn build(
    method: Method,
    target: &Target,
    query: &Query,
    headers: HeaderMap,
    body: Body,
    caller: Caller,
) -> S3Result<http::Request<Body>> {
    let spent = |name: &str| {
        let lower = name.to_ascii_lowercase();
        lower.starts_with("x-amz-") || lower.starts_with("response-")
    };
    let path = match query.without(spent) {
        Some(query) => format!("{}?{query}", target.path),
        None => target.path.clone(),
    };
    let path: PathAndQuery = path.parse().map_err(|_| error("InvalidURI"))?;
    let mut request = http::Request::new(body);
    *request.method_mut() = method;
    *request.uri_mut() = Uri::from(path);
    *request.headers_mut() = headers;
    request.extensions_mut().insert(Arc::new(caller));
    Ok(request)
}
