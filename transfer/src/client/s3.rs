//! Signed, path-style requests to a remote.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use clock::WallClock;
use http::{HeaderMap, HeaderValue, Method, Request};
use http_client::sigv4::{Signer, Slash, UNSIGNED, Unsigned, amz_time, encode, query_text};
use md5::{Digest, Md5};
use parking_lot::Mutex;
use proxy::rules::endpoints::Endpoint;
use store::BodyStream;

use super::{Http, Response, body_of, header};
use crate::xml::Element;
use crate::{Error, Transfer};

const DOCUMENT_BYTES_MAX: usize = 16 << 20;
const ERROR_BYTES_MAX: usize = 64 << 10;

pub(crate) fn check_bucket_name(bucket: &str) -> Result<(), Error> {
    if bucket.is_empty()
        || !bucket
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
    {
        return Err(Error::Invalid(format!("{bucket:?} is no bucket name")));
    }
    Ok(())
}

pub(crate) struct S3 {
    http: Http,
    signer: Mutex<Signer>,
    clock: Arc<dyn WallClock>,
}

impl S3 {
    pub(crate) fn new(transfer: &Transfer, name: &str, endpoint: &Endpoint) -> Result<Self, Error> {
        Self::with_secret(endpoint, transfer.secret(name, endpoint)?, transfer.clock.clone())
    }

    pub(crate) fn with_secret(
        endpoint: &Endpoint,
        secret: Option<String>,
        clock: Arc<dyn WallClock>,
    ) -> Result<Self, Error> {
        let region = endpoint.region.as_deref().unwrap_or("us-east-1").to_owned();
        let signer = Signer::new(endpoint.user.clone(), secret.unwrap_or_default(), region);
        Ok(Self {
            http: Http::new(endpoint)?,
            signer: signer.into(),
            clock,
        })
    }

    /// The key may be empty, and then the bucket too.
    pub(crate) fn call(&self, method: Method, bucket: &str, key: &str) -> Call<'_> {
        let path = format!("/{bucket}{}{key}", if key.is_empty() { "" } else { "/" });
        Call {
            s3: self,
            method,
            path: encode(&path, Slash::Kept),
            query: Vec::new(),
            headers: HeaderMap::new(),
            is_malformed: false,
            body: Box::pin(futures::stream::empty()),
        }
        .header("content-length", 0)
    }
}

pub(crate) struct Call<'a> {
    s3: &'a S3,
    method: Method,
    path: String,
    query: Vec<(&'static str, String)>,
    headers: HeaderMap,
    is_malformed: bool,
    body: BodyStream,
}

impl Call<'_> {
    pub(crate) fn query(mut self, name: &'static str, value: impl ToString) -> Self {
        self.query.push((name, value.to_string()));
        self
    }

    /// Leaves an empty value out.
    pub(crate) fn optional(self, name: &'static str, value: &str) -> Self {
        if value.is_empty() {
            self
        } else {
            self.query(name, value)
        }
    }

    pub(crate) fn header(mut self, name: &'static str, value: impl ToString) -> Self {
        match HeaderValue::try_from(value.to_string().into_bytes()) {
            Ok(value) => drop(self.headers.insert(name, value)),
            Err(_) => self.is_malformed = true,
        }
        self
    }

    pub(crate) fn headers(mut self, headers: HeaderMap) -> Self {
        self.headers.extend(headers);
        self
    }

    pub(crate) fn body(self, length: u64, body: BodyStream) -> Self {
        Self { body, ..self }.header("content-length", length)
    }

    pub(crate) fn md5(self, md5: [u8; 16]) -> Self {
        self.header("content-md5", BASE64.encode(md5))
    }

    pub(crate) fn document(self, root: &Element) -> Self {
        let xml = root.to_xml();
        self.md5(Md5::digest(&xml).into()).body(xml.len() as u64, body_of(xml))
    }

    fn signed(self) -> Option<Request<BodyStream>> {
        let (s3, time) = (self.s3, amz_time(self.s3.clock.now_ms()));
        let call = self
            .header("x-amz-date", &time)
            .header("x-amz-content-sha256", UNSIGNED);
        let mut headers = vec![("host", s3.http.server.authority())];
        for (name, value) in call
            .headers
            .iter()
            .filter(|(name, _)| name.as_str().starts_with("x-amz-") || *name == "content-md5")
        {
            headers.push((name.as_str(), std::str::from_utf8(value.as_bytes()).ok()?));
        }
        headers.sort_unstable();
        let query = Vec::from_iter(call.query.iter().map(|(name, value)| (*name, value.as_str())));
        let unsigned = Unsigned {
            method: call.method.as_str(),
            path: &call.path,
            query: &query,
            headers: &headers,
            payload: UNSIGNED,
            time: &time,
        };
        let authorization = s3.signer.lock().authorization(&unsigned);
        let uri = format!(
            "{}{}{}",
            call.path,
            if query.is_empty() { "" } else { "?" },
            query_text(&query)
        );
        let call = call.header("authorization", authorization);
        let mut request = Request::builder().method(call.method).uri(uri).body(call.body).ok()?;
        *request.headers_mut() = call.headers;
        (!call.is_malformed).then_some(request)
    }

    /// Returns the response whatever its status.
    pub(crate) async fn exchange(self) -> Result<Response, Error> {
        let s3 = self.s3;
        s3.http
            .send(
                self.signed()
                    .ok_or_else(|| Error::invalid("its name or metadata cannot be sent in an S3 request"))?,
            )
            .await
    }

    pub(crate) async fn send(self) -> Result<Response, Error> {
        let response = self.exchange().await?;
        if response.status.is_success() {
            Ok(response)
        } else {
            Err(refusal(response).await)
        }
    }

    pub(crate) async fn read(self) -> Result<(HeaderMap, Bytes), Error> {
        self.send().await?.read(DOCUMENT_BYTES_MAX).await
    }

    pub(crate) async fn xml(self) -> Result<Element, Error> {
        Element::parse(&self.read().await?.1)
    }

    /// For a HEAD: the headers if the version exists, as an object or as a delete marker.
    pub(crate) async fn find(self) -> Result<Option<HeaderMap>, Error> {
        let response = self.exchange().await?;
        let exists = match response.status.as_u16() {
            404 => header(&response.headers, "x-amz-delete-marker") == "true",
            200 | 405 => true,
            _ => return Err(refusal(response).await),
        };
        response.read(0).await.map(|(headers, _)| exists.then_some(headers))
    }
}

async fn refusal(response: Response) -> Error {
    let status = response.status;
    let body = response.read(ERROR_BYTES_MAX).await;
    let error = body.and_then(|(_, body)| Element::parse(&body)).unwrap_or_default();
    let code = Some(error.text_of("Code"))
        .filter(|code| !code.is_empty())
        .or(status.canonical_reason());
    Error::Refused(
        status,
        code.unwrap_or_default().to_owned(),
        error.text_of("Message").to_owned(),
    )
}
