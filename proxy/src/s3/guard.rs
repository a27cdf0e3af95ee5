//! Validates a request before its signature is computed (SEC-1): `host` and every `x-amz-*` header must be signed, only one
//! authentication mechanism may be used, dates must be within their limits, and version 2 is accepted only if it is enabled.

use std::collections::HashSet;

use http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use s3s::{S3Error, S3Result};

use super::chunked::Framing;
use super::errors::{error, error_with, invalid_argument, invalid_request, not_implemented};
use super::names::parse_http_date;
use super::query::Query;
use super::refuse;
use super::sigv2::{SIGNED_PARAMETERS, SignedV2};
use super::sigv4_parse::{Presigned, Signed, amz_date, parse_amz_date};

/// How far a client's clock may be off, in seconds (AWS: 15 minutes).
const SKEW_SECONDS_MAX: i64 = 900;
/// The longest header section, in bytes (AWS: 8 KiB for a PUT; more for sessions and long signatures).
const HEADER_BYTES_MAX: usize = 16 * 1024;
/// The longest access key that is looked up.
const ACCESS_KEY_BYTES_MAX: usize = 128;

/// AWS's text, and what to do: `aws s3 presign` and boto3 sign links and forms for us-east-1 by version 2 unless they are told.
pub(super) const V2_IS_OFF: &str = "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256: \
    aws configure set default.s3.signature_version s3v4; for boto3 Config(signature_version=\"s3v4\").";

/// How a request says who sent it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    /// Not at all.
    Anonymous,
    /// A version 4 signature in the header.
    Header {
        signed: Signed,
        /// When it was made, `yyyymmddThhmmssZ`.
        date: String,
        /// `None` for a body of plain bytes.
        chunked: Option<Framing>,
    },
    /// A version 4 signature in the query.
    Presigned(Signed),
    /// Version 2, switched on.
    V2(SignedV2),
}

/// Checks the request, and joins its repeated headers. `sigv2`: whether version 2 is on.
pub(crate) fn check(
    method: &Method,
    query: &Query,
    headers: &mut HeaderMap,
    now_ms: u64,
    sigv2: bool,
) -> S3Result<Mechanism> {
    bounded(headers)?;
    let v4_query = query.pairs().any(|(name, _)| is_v4_parameter(name));
    let v2_query = query.has("Signature") || query.has("AWSAccessKeyId");
    let in_header = headers.get_all(header::AUTHORIZATION).iter().count();
    if in_header + usize::from(v4_query) + usize::from(v2_query) > 1 {
        return Err(invalid_argument(
            "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, Signature query string parameter or the Authorization header should be specified",
        ));
    }
    join_repeated(headers);
    let now = i64::try_from(now_ms / 1000).unwrap_or(i64::MAX);
    if v4_query {
        return presigned(query, headers, now, known_service).map(Mechanism::Presigned);
    }
    if v2_query {
        on(sigv2)?;
        return presigned_v2(query, now).map(Mechanism::V2);
    }
    let Some(authorization) = headers.get(header::AUTHORIZATION) else {
        return Ok(Mechanism::Anonymous);
    };
    let authorization = authorization
        .to_str()
        .map_err(|_| invalid_argument("Unsupported Authorization Type"))?;
    if authorization.starts_with("AWS4-") {
        return in_the_header(method, Signed::from_header(authorization)?, headers, now);
    }
    if let Some(pair) = authorization.strip_prefix("AWS ") {
        let (access_key, signature) = pair.split_once(':').ok_or_else(|| {
            invalid_argument("AWS authorization header is invalid. Expected AwsAccessKeyId:signature")
        })?;
        on(sigv2)?;
        recent_date(headers, now)?;
        known_key(access_key)?;
        return Ok(Mechanism::V2(SignedV2 {
            access_key: access_key.to_owned(),
            signature: signature.to_owned(),
            expires: None,
        }));
    }
    Err(invalid_argument("Unsupported Authorization Type"))
}

/// As [`check`], for IAM, STS and EC2, which take version 4 only. Returns the signature and its date.
pub(crate) fn check_query_api(
    query: &Query,
    headers: &mut HeaderMap,
    now_ms: u64,
    query_service: fn(&str) -> S3Result<()>,
) -> S3Result<Option<(Signed, String)>> {
    bounded(headers)?;
    join_repeated(headers);
    let now = i64::try_from(now_ms / 1000).unwrap_or(i64::MAX);
    let is_presigned = query.pairs().any(|(name, _)| is_v4_parameter(name));
    match (headers.get(header::AUTHORIZATION), is_presigned) {
        (None, false) => Ok(None),
        (Some(_), true) => Err(invalid_argument(
            "Sign a request in its headers or in its query, not in both.",
        )),
        (None, true) => {
            let signed = presigned(query, headers, now, query_service)?;
            Ok(Some((signed, query.get("X-Amz-Date").unwrap_or_default().to_owned())))
        }
        (Some(authorization), false) => {
            let signed = Signed::from_header(authorization.to_str().unwrap_or_default())?;
            query_service(&signed.service)?;
            let date = signing_date(&signed, headers, now)?;
            Ok(Some((signed, date)))
        }
    }
}

/// A signature is the same for `a,b` in one header as for `a` and `b` in two, so both must mean the same (SEC-1).
pub(crate) fn join_repeated(headers: &mut HeaderMap) {
    if headers.len() == headers.keys_len() {
        return;
    }
    for name in headers.keys().cloned().collect::<Vec<HeaderName>>() {
        let values: Vec<&[u8]> = headers.get_all(&name).iter().map(HeaderValue::as_bytes).collect();
        if let Ok(joined) = HeaderValue::from_bytes(&values.join(&b',')) {
            headers.insert(name, joined);
        }
    }
}

/// Whether a parameter belongs to a version 4 signature.
pub(crate) fn is_v4_parameter(name: &str) -> bool {
    const NAMES: [&str; 6] = [
        "x-amz-algorithm",
        "x-amz-credential",
        "x-amz-date",
        "x-amz-expires",
        "x-amz-signedheaders",
        "x-amz-signature",
    ];
    NAMES.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Bounds the header section, and refuses a host that not every layer could read.
pub(crate) fn bounded(headers: &HeaderMap) -> S3Result<()> {
    let bytes: usize = headers
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len() + 4)
        .sum();
    if bytes > HEADER_BYTES_MAX {
        Err(error("RequestHeaderSectionTooLarge"))
    } else if headers.get_all(header::HOST).iter().any(|host| host.to_str().is_err()) {
        Err(invalid_request("The Host header is not ASCII."))
    } else {
        Ok(())
    }
}

fn known_service(service: &str) -> S3Result<()> {
    match service {
        "s3" => Ok(()),
        "iam" | "sts" => Err(error_with(
            "NotImplemented",
            "IAM and STS take form-encoded requests at the path /, on a host name without a bucket.",
        )),
        "sns" | "sqs" | "s3vectors" | "s3tables" => Err(not_implemented(&format!("the service {service}"))),
        other => Err(error_with(
            "AuthorizationHeaderMalformed",
            format!(
                "The authorization header is malformed; incorrect service \"{other}\". This endpoint belongs to \"s3\"."
            ),
        )),
    }
}

fn known_key(access_key: &str) -> S3Result<()> {
    let plausible = !access_key.is_empty() && access_key.len() <= ACCESS_KEY_BYTES_MAX;
    if plausible {
        Ok(())
    } else {
        Err(error("InvalidAccessKeyId"))
    }
}

/// A header that must be signed: S3's own, and what ends an object. `x-amz-cf-id` is the exception: CloudFront adds it on the
/// way, and nothing reads it.
fn must_be_signed(name: &str) -> bool {
    let own = name.starts_with("x-amz-") && name != "x-amz-cf-id";
    own || matches!(name, "host" | store::DELETE_AT | "x-delete-after")
}

/// SEC-1: what the signature does not cover is not believed.
fn covered(signed: &Signed, headers: &HeaderMap) -> S3Result<()> {
    let listed = |name: &str| signed.headers.iter().any(|listed| listed == name);
    let names = headers.keys().map(HeaderName::as_str);
    let unsigned: Vec<&str> = names.filter(|name| must_be_signed(name) && !listed(name)).collect();
    if !unsigned.is_empty() || !listed("host") {
        let names = if unsigned.is_empty() {
            "host".to_owned()
        } else {
            unsigned.join(", ")
        };
        return Err(error_with(
            "AccessDenied",
            format!("There were headers present in the request which were not signed: {names}"),
        ));
    }
    Ok(())
}

fn in_the_header(method: &Method, signed: Signed, headers: &HeaderMap, now: i64) -> S3Result<Mechanism> {
    known_service(&signed.service)?;
    let date = signing_date(&signed, headers, now)?;
    let chunked = framing(method, headers)?;
    Ok(Mechanism::Header { signed, date, chunked })
}

/// Checks a signature in the header, and returns when it was made.
fn signing_date(signed: &Signed, headers: &HeaderMap, now: i64) -> S3Result<String> {
    known_key(&signed.access_key)?;
    covered(signed, headers)?;
    let date = amz_date(recent_date(headers, now)?).ok_or_else(no_date)?;
    if !date.starts_with(&signed.day) {
        return Err(error_with(
            "AuthorizationHeaderMalformed",
            format!(
                "The authorization header is malformed; Invalid credential date \"{}\". This date is not the same as X-Amz-Date: \"{date}\".",
                signed.day
            ),
        ));
    }
    Ok(date)
}

fn no_date() -> S3Error {
    error_with(
        "AccessDenied",
        "AWS authentication requires a valid Date or x-amz-date header",
    )
}

/// When the request was signed, if that is close enough to `now`.
fn recent_date(headers: &HeaderMap, now: i64) -> S3Result<i64> {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let text = text("x-amz-date").or_else(|| text("date")).ok_or_else(no_date)?;
    // Some clients write the zone as a number.
    let number = text.strip_suffix(" -0000").or_else(|| text.strip_suffix(" +0000"));
    let long = number.map_or_else(|| text.to_owned(), |front| format!("{front} GMT"));
    let long = || parse_http_date(&long).and_then(|seconds| i64::try_from(seconds).ok());
    let at = parse_amz_date(text).or_else(long).ok_or_else(no_date)?;
    if now.abs_diff(at) > SKEW_SECONDS_MAX.unsigned_abs() {
        return Err(error("RequestTimeTooSkewed"));
    }
    Ok(at)
}

pub(crate) fn framing(method: &Method, headers: &HeaderMap) -> S3Result<Option<Framing>> {
    let hash = headers
        .get("x-amz-content-sha256")
        .ok_or_else(|| invalid_request("Missing required header for this request: x-amz-content-sha256"))?;
    framing_of(hash.to_str().unwrap_or_default(), method, headers)
}

pub(crate) fn framing_of(hash: &str, method: &Method, headers: &HeaderMap) -> S3Result<Option<Framing>> {
    let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let (signed, trailer) = match hash {
        "UNSIGNED-PAYLOAD" => return Ok(None),
        "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => (false, true),
        "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" => (true, false),
        "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => (true, true),
        hash if hash.starts_with("STREAMING-AWS4-ECDSA") => return Err(not_implemented("signature version 4A")),
        hash if hash.len() == 64 && hash.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f')) => {
            return Ok(None);
        }
        _ => {
            return Err(invalid_argument(
                "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER or a valid sha256 value.",
            ));
        }
    };
    if !matches!(*method, Method::PUT | Method::POST) {
        return Err(invalid_request("This method does not take a chunked payload."));
    }
    if trailer && text("x-amz-trailer").is_none_or(str::is_empty) {
        return Err(invalid_request(
            "Missing required header for this request: x-amz-trailer",
        ));
    }
    let decoded = text("x-amz-decoded-content-length").ok_or_else(|| error("MissingContentLength"))?;
    let digits = !decoded.is_empty() && decoded.bytes().all(|b| b.is_ascii_digit());
    let decoded = if digits { decoded.parse().ok() } else { None };
    let decoded = decoded.ok_or_else(|| invalid_argument("x-amz-decoded-content-length is not a number"))?;
    Ok(Some(Framing {
        signed,
        trailer,
        decoded,
    }))
}

fn presigned(
    query: &Query,
    headers: &HeaderMap,
    now: i64,
    known_service: fn(&str) -> S3Result<()>,
) -> S3Result<Signed> {
    let Presigned { signed, at, expires } = Presigned::from_query(query)?;
    known_service(&signed.service)?;
    known_key(&signed.access_key)?;
    covered(&signed, headers)?;
    if at.saturating_sub(now) > SKEW_SECONDS_MAX {
        return Err(error_with("AccessDenied", "Request is not yet valid"));
    }
    if expires == 0 || now > at.saturating_add(expires) {
        return Err(error_with("AccessDenied", "Request has expired"));
    }
    match headers.get("x-amz-content-sha256").map(HeaderValue::as_bytes) {
        Some(hash) if hash.starts_with(b"STREAMING-") => {
            Err(not_implemented("a chunked payload of a presigned request"))
        }
        Some(_) => framing(&Method::PUT, headers).map(|_| signed),
        None => Ok(signed),
    }
}

/// SEC-1: whoever has a URL of version 2 may add to it what that signature does not cover.
fn covered_by_version_2(query: &Query) -> S3Result<()> {
    let mut names = HashSet::new();
    let unsigned = |name: &str| refuse::is_subresource(name) && !SIGNED_PARAMETERS.contains(&name);
    let mut added = query.pairs().filter(|(name, _)| !names.insert(*name) || unsigned(name));
    match added.next() {
        Some((name, _)) => Err(error_with(
            "AccessDenied",
            format!("There were parameters present in the request which were not signed: {name}"),
        )),
        None => Ok(()),
    }
}

fn on(sigv2: bool) -> S3Result<()> {
    if sigv2 { Ok(()) } else { Err(invalid_request(V2_IS_OFF)) }
}

fn presigned_v2(query: &Query, now: i64) -> S3Result<SignedV2> {
    covered_by_version_2(query)?;
    let (Some(access_key), Some(signature)) = (query.get("AWSAccessKeyId"), query.get("Signature")) else {
        return Err(error_with(
            "AccessDenied",
            "Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters",
        ));
    };
    let expires = query.get("Expires").unwrap_or_default();
    let invalid = |_| error_with("AccessDenied", "Invalid date (should be seconds since epoch)");
    if now > expires.parse::<i64>().map_err(invalid)? {
        return Err(error_with("AccessDenied", "Request has expired"));
    }
    known_key(access_key)?;
    Ok(SignedV2 {
        access_key: access_key.to_owned(),
        // Some clients do not encode the signature's `+`, and some encode it twice.
        signature: percent_encoding::percent_decode_str(signature)
            .decode_utf8_lossy()
            .replace(' ', "+"),
        expires: Some(expires.to_owned()),
    })
}

/// For the fuzzer: lines of `name: value`, the first one a query.
pub fn fuzz(bytes: &[u8]) -> String {
    let Ok(text) = std::str::from_utf8(bytes) else {
        return "no text".to_owned();
    };
    let mut lines = text.lines();
    let Some(query) = Query::parse(lines.next()) else {
        return "no query".to_owned();
    };
    let mut headers = HeaderMap::new();
    for line in lines.take(100) {
        if let Some((name, value)) = line.split_once(':')
            && let (Ok(name), Ok(value)) = (
                name.trim().parse::<HeaderName>(),
                HeaderValue::from_bytes(value.trim().as_bytes()),
            )
        {
            headers.append(name, value);
        }
    }
    let before = headers.clone();
    match check(&Method::PUT, &query, &mut headers, 1_700_000_000_000, false) {
        Ok(mechanism) => {
            let signed = matches!(mechanism, Mechanism::Header { .. } | Mechanism::Presigned(_));
            let listed = signed_names(&query, &headers);
            let amz = before.keys().map(HeaderName::as_str);
            let mut amz = amz.filter(|name| must_be_signed(name));
            assert!(
                !signed || amz.all(|name| listed.iter().any(|listed| listed == name)),
                "SEC-1: every x-amz-* header and host is signed"
            );
            match mechanism {
                Mechanism::Anonymous => "anonymous".to_owned(),
                Mechanism::Header { chunked, .. } => format!("header, {:?}", chunked.map(|c| (c.signed, c.trailer))),
                Mechanism::Presigned(_) => "presigned".to_owned(),
                Mechanism::V2(_) => unreachable!("version 2 is off"),
            }
        }
        Err(refused) => {
            let text = refused.message().unwrap_or_default();
            format!("{}: {}", refused.code().as_str(), text.get(..24).unwrap_or(text))
        }
    }
}

/// The names that a signature lists, read a second way, for the fuzzer to compare.
fn signed_names(query: &Query, headers: &HeaderMap) -> Vec<String> {
    let header = headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok());
    let header = header.and_then(|text| Some(text.rsplit_once("SignedHeaders=")?.1.split(',').next()?.trim()));
    let parameter = query
        .pairs()
        .find(|(name, _)| name.eq_ignore_ascii_case("X-Amz-SignedHeaders"))
        .map(|(_, value)| value);
    let names = header.or(parameter).unwrap_or_default();
    names.split(';').map(|name| name.trim().to_ascii_lowercase()).collect()
}

#[cfg(test)]
#[path = "guard_tests.rs"]
mod tests;
