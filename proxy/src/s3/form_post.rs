//! PostObject: turns a browser form into a PUT after verifying its policy.
//!
//! ```text
//! fields -> signer, policy (verified with the signer's secret) -> conditions -> headers of a PUT
//! file   -> the PUT's body, checked against the policy's content-length-range
//! ```

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::Stream;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header};
use http_body::Frame;
use http_body_util::StreamBody;
use iam::{Iam, Principal};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quick_xml::escape::escape;
use s3s::{Body, S3Result, StdError};

use super::auth::Signature;
use super::errors::{error, error_with, invalid_argument, malformed};
use super::form::{self, Fields, FormError, FormFile};
use super::form_policy::{FormPolicy, FormSigner, missing};
use super::interpret::{BODY_BYTES_MAX, Interpreter, Verified};
use super::location::Address;
use super::query::Query;
use super::request::Ticket;
use super::upload::body_error;
use super::{auth, stored_headers, tagging, xml_request, xml_schema};

/// Marks the PUT that a form becomes.
#[derive(Clone)]
pub(crate) struct FromForm;

/// Fields that begin like headers and belong to the signature.
const SIGNATURE: [&str; 4] = ["x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature"];

/// Where a form is posted to.
pub(crate) struct FormTarget {
    /// The bucket.
    pub(crate) bucket: String,
    /// How the browser addresses it.
    pub(crate) address: Address,
    /// What the server knows about the connection.
    pub(crate) extensions: http::Extensions,
    /// The headers of the POST itself.
    pub(crate) headers: HeaderMap,
}

/// What is needed to serve forms.
pub(crate) struct Forms {
    pub(crate) interpreter: Arc<Interpreter>,
    pub(crate) iam: Arc<Iam>,
    pub(crate) sigv2: bool,
}

/// A form that was read and whose policy allows it.
struct Allowed<S> {
    fields: Fields,
    key: String,
    uri: http::Uri,
    signer: Option<(Arc<Principal>, Signature)>,
    file: Measured<S>,
}

impl Forms {
    /// Serves one form. One without a signature is an anonymous PUT.
    pub(crate) async fn post<S>(
        &self,
        target: FormTarget,
        boundary: &str,
        body: S,
        ticket: &Arc<Ticket>,
        now_ms: u64,
    ) -> S3Result<Response<Body>>
    where
        S: Stream<Item = Result<Bytes, StdError>> + Send + Unpin + 'static,
    {
        let _ = ticket.operation.set("PostObject");
        let Allowed {
            fields,
            key,
            uri,
            signer,
            file,
        } = self.allowed(&target, boundary, body, ticket, now_ms).await?;
        let (principal, signature) = signer.unzip();
        let frames = futures::StreamExt::map(file, |piece| piece.map(Frame::data));
        let (mut parts, ()) = http::Request::new(()).into_parts();
        parts.method = Method::PUT;
        parts.uri = uri;
        parts.extensions = target.extensions.clone();
        parts.extensions.insert(FromForm);
        parts.headers = headers(&fields, &target.address.host)?;
        // Policies have condition keys for these.
        for name in [header::REFERER, header::USER_AGENT] {
            for value in target.headers.get_all(&name) {
                parts.headers.append(&name, value.clone());
            }
        }
        let request = Verified {
            principal,
            signature,
            is_signer: false,
            parts,
            query: Query::default(),
            body: Body::http_body_unsync(StreamBody::new(frames)),
            has_length: false,
            trailers: None,
        };
        let mut response = self.interpreter.call(request, ticket.clone()).await?;
        if response.status().is_success() {
            answer(&mut response, &fields, &target, &key);
        }
        Ok(response)
    }

    /// Reads the form and decides whether it may be stored.
    async fn allowed<S>(
        &self,
        target: &FormTarget,
        boundary: &str,
        body: S,
        ticket: &Arc<Ticket>,
        now_ms: u64,
    ) -> S3Result<Allowed<S>>
    where
        S: Stream<Item = Result<Bytes, StdError>> + Unpin,
    {
        let (mut fields, file) = form::read(body, boundary).await.map_err(|cause| match cause {
            FormError::Form(fault) => error_with(fault.0, fault.1),
            FormError::Body(cause) => {
                let fault = body_error(&cause, ticket);
                error_with(fault.code, fault.message)
            }
        })?;
        // With an empty key, the PUT would address the bucket.
        let key = fields
            .get("key")
            .map(|key| key.replace("${filename}", &fields.filename));
        let key = key.filter(|key| !key.is_empty()).ok_or_else(|| missing("key"))?;
        fields.set("key", &key);
        fields.set("bucket", &target.bucket);
        let path = target.address.path(&target.bucket, &key);
        let uri = path.parse().map_err(|_| error("InvalidURI"))?;
        ticket.audit.describe_form(&uri, &fields);
        let now = i64::try_from(now_ms / 1000).unwrap_or(i64::MAX);
        let (signer, (least, most)) = match FormSigner::of(&fields, now, self.sigv2)? {
            None => (None, (0, BODY_BYTES_MAX)),
            Some(signer) => {
                let (principal, policy) = self.verify(&signer, &fields, ticket).await?;
                policy.allows(&fields, now)?;
                let date = fields.get("x-amz-date").unwrap_or_default();
                let signature = match signer {
                    FormSigner::V4 { .. } => Signature::v4(Signature::FORM, date, now_ms),
                    FormSigner::V2 { .. } => Signature::v2(Signature::FORM),
                };
                (Some((principal, signature)), policy.lengths())
            }
        };
        let file = Measured {
            file,
            least,
            most,
            seen: 0,
            ended: false,
            ticket: ticket.clone(),
        };
        Ok(Allowed {
            fields,
            key,
            uri,
            signer,
            file,
        })
    }

    async fn verify(
        &self,
        signer: &FormSigner,
        fields: &Fields,
        ticket: &Ticket,
    ) -> S3Result<(Arc<Principal>, FormPolicy)> {
        let policy = fields.get("policy").ok_or_else(|| missing("policy"))?;
        let token = fields.get(auth::SESSION_TOKEN).filter(|token| !token.is_empty());
        let key = auth::find_key(&self.iam, signer.access_key(), token).await?;
        if !signer.verifies(policy, &key.secret) {
            return Err(error("SignatureDoesNotMatch"));
        }
        ticket.audit.identify(Some(signer.access_key()), &key.principal);
        self.iam
            .note_use(signer.access_key(), &key.principal, identity::Service::S3);
        Ok((key.principal.clone(), FormPolicy::parse(policy)?))
    }
}

/// The headers that the fields stand for.
fn headers(fields: &Fields, host: &str) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    let mut put = |name: &str, value: &str| -> S3Result<()> {
        let wrong = |_| invalid_argument(format!("The field {name} is not valid as an HTTP header."));
        let name: HeaderName = name
            .parse()
            .map_err(|_| invalid_argument(format!("The field {name} is not valid as an HTTP header.")))?;
        headers.insert(name, HeaderValue::from_bytes(value.as_bytes()).map_err(wrong)?);
        Ok(())
    };
    put("host", host)?;
    for (name, value) in fields.iter() {
        match name {
            "acl" => put("x-amz-acl", value)?,
            "tagging" => put("x-amz-tagging", &tags(value)?)?,
            name if stored_headers::STANDARD.contains(&name) => put(name, value)?,
            name if name.starts_with("x-amz-") && !SIGNATURE.contains(&name) => put(name, value)?,
            _ => {}
        }
    }
    Ok(headers)
}

/// The tags of the field `tagging`, a document, as the header has them.
fn tags(document: &str) -> S3Result<String> {
    if document.is_empty() {
        return Ok(String::new());
    }
    let root = xml_request::read(document.as_bytes(), xml_schema::TAGGING)?;
    let tags = tagging::from_element(
        root.child("TagSet")
            .ok_or_else(|| malformed("Tagging needs a TagSet"))?,
    )?;
    let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let pairs = tags
        .iter()
        .map(|(key, value)| format!("{}={}", encoded(key), encoded(value)));
    Ok(pairs.collect::<Vec<_>>().join("&"))
}

/// What a browser is told: a redirection, or the status that the form asks for.
fn answer(response: &mut Response<Body>, fields: &Fields, target: &FormTarget, key: &str) {
    let etag = response
        .headers()
        .get(header::ETAG)
        .and_then(|value| value.to_str().ok());
    let etag = etag.unwrap_or_default().to_owned();
    let bucket = &target.bucket;
    let place = target.address.url(bucket, key);
    let redirect = fields.get("success_action_redirect").or_else(|| fields.get("redirect"));
    if let Some(redirect) = redirect.and_then(|redirect| redirected(redirect, bucket, key, &etag)) {
        *response.status_mut() = StatusCode::SEE_OTHER;
        response.headers_mut().insert(header::LOCATION, redirect);
        return;
    }
    if let Ok(value) = HeaderValue::from_bytes(place.as_bytes()) {
        response.headers_mut().insert(header::LOCATION, value);
    }
    *response.status_mut() = match fields.get("success_action_status") {
        Some("200") => StatusCode::OK,
        Some("201") => StatusCode::CREATED,
        _ => StatusCode::NO_CONTENT,
    };
    if response.status() == StatusCode::CREATED {
        let text = format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<PostResponse><Location>{}</Location><Bucket>{}</Bucket><Key>{}</Key><ETag>{}</ETag></PostResponse>",
            escape(place.as_str()),
            escape(bucket.as_str()),
            escape(key),
            escape(etag.as_str()),
        );
        *response.body_mut() = Body::from(text);
        let xml = HeaderValue::from_static("application/xml");
        response.headers_mut().insert(header::CONTENT_TYPE, xml);
    }
}

/// The address to go to, with what was stored; `None` when it is none.
fn redirected(to: &str, bucket: &str, key: &str, etag: &str) -> Option<HeaderValue> {
    let known = to.starts_with("http://") || to.starts_with("https://");
    if !known || to.parse::<http::Uri>().is_err() {
        return None;
    }
    let joint = if to.contains('?') { '&' } else { '?' };
    let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let plain = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "-._~/".contains(c));
    // Names are left as they are where a URL may carry them so.
    let key = if plain(key) { key.to_owned() } else { encoded(key) };
    let target = format!("{to}{joint}bucket={bucket}&key={key}&etag={}", encoded(etag));
    HeaderValue::from_bytes(target.as_bytes()).ok()
}

/// A file held to the lengths that its policy allows.
struct Measured<S> {
    file: FormFile<S>,
    least: u64,
    most: u64,
    seen: u64,
    ended: bool,
    ticket: Arc<Ticket>,
}

impl<S> Measured<S> {
    fn refuse(&mut self, code: &'static str) -> Poll<Option<Result<Bytes, StdError>>> {
        self.ended = true;
        let _ = self.ticket.body_fault.set(code);
        Poll::Ready(Some(Err(format!("form: {code}").into())))
    }
}

impl<S: Stream<Item = Result<Bytes, StdError>> + Unpin> Stream for Measured<S> {
    type Item = Result<Bytes, StdError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        match ready!(Pin::new(&mut self.file).poll_next(cx)) {
            Some(Ok(bytes)) => {
                self.seen += bytes.len() as u64;
                if self.seen > self.most {
                    return self.refuse("EntityTooLarge");
                }
                Poll::Ready(Some(Ok(bytes)))
            }
            None if self.seen < self.least => self.refuse("EntityTooSmall"),
            other => Poll::Ready(other),
        }
    }
}
