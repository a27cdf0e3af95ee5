//! Error responses: one table that maps the store's errors to S3 error codes, and AWS's message for each code.

use s3s::{S3Error, S3ErrorCode};
use store::object_lock::LockRefusal;
use store::{KeyError, StoreError};

/// An error under one of S3's codes, with AWS's text for it.
pub(crate) fn error(code: &'static str) -> S3Error {
    error_with(code, message(code))
}

/// A refused document. The `reason` names the element at fault.
pub(crate) fn malformed(reason: impl std::fmt::Display) -> S3Error {
    error_with("MalformedXML", format!("{}: {reason}.", message("MalformedXML")))
}

/// An error with a text of its own.
pub(crate) fn error_with(code: &'static str, text: impl Into<std::borrow::Cow<'static, str>>) -> S3Error {
    let code: S3ErrorCode = code
        .parse()
        .unwrap_or_else(|never: std::convert::Infallible| match never {});
    let status = status(code.as_str());
    let mut text = text.into();
    // s3s cannot write an error whose text repeats a control character of the request.
    if text.contains(is_forbidden_in_xml) {
        text = text.replace(is_forbidden_in_xml, "\u{fffd}").into();
    }
    let mut error = S3Error::with_message(code, text);
    if let Some(status) = status {
        error.set_status_code(status);
    }
    error
}

pub(crate) fn is_forbidden_in_xml(character: char) -> bool {
    character < ' ' && !matches!(character, '\t' | '\n' | '\r')
}

/// The status of the codes that s3s does not know, or knows with another status than AWS gives.
fn status(code: &str) -> Option<http::StatusCode> {
    use http::StatusCode as S;
    Some(match code {
        "NotModified" => S::NOT_MODIFIED,
        "AccessForbidden" | "InvalidChunkSizeError" | "QuotaExceeded" => S::FORBIDDEN,
        "InvalidPartNumber" => S::RANGE_NOT_SATISFIABLE,
        "SlowDown" | "ServiceUnavailable" => S::SERVICE_UNAVAILABLE,
        "AccessControlListNotSupported"
        | "XAmzContentSHA256Mismatch"
        | "MalformedTrailerError"
        | "InvalidDigest"
        | "BadDigest"
        | "InvalidTag"
        | "InvalidBucketAclWithBlockPublicAccessError"
        | "InvalidRedirectLocation"
        | "KMS.NotFoundException"
        | "InvalidRetentionPeriod"
        | "MaxMessageLengthExceeded"
        | "InvalidStorageClass"
        | "RequestHeaderSectionTooLarge"
        | "MalformedPOSTRequest"
        | "MaxPostPreDataLengthExceededError"
        | "InvalidPolicyDocument"
        | "BadRequest" => S::BAD_REQUEST,
        "NoSuchPublicAccessBlockConfiguration"
        | "NoSuchLifecycleConfiguration"
        | "NoSuchCORSConfiguration"
        | "NoSuchTagSet"
        | "ReplicationConfigurationNotFoundError"
        | "ObjectLockConfigurationNotFoundError"
        | "ServerSideEncryptionConfigurationNotFoundError" => S::NOT_FOUND,
        _ => return None,
    })
}

/// The table: every error of the store, once.
pub(crate) fn from_store(store_error: StoreError) -> S3Error {
    match store_error {
        StoreError::NoSuchBucket => error("NoSuchBucket"),
        StoreError::NoSuchKey => error("NoSuchKey"),
        StoreError::NoSuchVersion => error("NoSuchVersion"),
        StoreError::DeleteMarker {
            id,
            modified_ms,
            latest,
            ..
        } => delete_marker(&id, modified_ms, latest),
        StoreError::InvalidVersionId => invalid_argument("Invalid version id specified"),
        StoreError::NoSuchUpload => error("NoSuchUpload"),
        StoreError::PreconditionFailed => error("PreconditionFailed"),
        StoreError::BucketTaken => error("BucketAlreadyExists"),
        StoreError::BucketNotEmpty => error("BucketNotEmpty"),
        StoreError::BucketBusy => error("OperationAborted"),
        StoreError::InvalidPart(_) => error("InvalidPart"),
        StoreError::InvalidPartOrder => error("InvalidPartOrder"),
        StoreError::EntityTooSmall { .. } => error("EntityTooSmall"),
        StoreError::EntityTooLarge => error("EntityTooLarge"),
        StoreError::QuotaExceeded => error("QuotaExceeded"),
        StoreError::Lock(LockRefusal::Protected) => {
            error_with("AccessDenied", "Access Denied because object protected by object lock.")
        }
        StoreError::Lock(LockRefusal::NotEnabled) => invalid_request("Bucket is missing Object Lock Configuration"),
        StoreError::Lock(why @ LockRefusal::Unprotectable) => invalid_request(why.to_string()),
        StoreError::NotUpgraded => error_with("NotImplemented", store_error.to_string()),
        StoreError::Key(why) => error_with(key_code(&why), why.to_string()),
        StoreError::UnmappedClass { .. } => error_with("InvalidStorageClass", store_error.to_string()),
        StoreError::BadDigest => error("BadDigest"),
        StoreError::InvalidRange => error_with(
            "InvalidArgument",
            "Range specified is not valid for source object of its size",
        ),
        StoreError::InvalidRequest(why) => error_with("InvalidRequest", why),
        StoreError::InvalidState(why) => error_with("InvalidBucketState", why),
        StoreError::IncompleteBody => error("IncompleteBody"),
        StoreError::Rejected(rejected) => error(rejected.0),
        StoreError::Tapped(tapped) => error_with("InvalidRequest", tapped.message),
        StoreError::Body(body) => error_with(body.code, body.message),
        StoreError::SlowDown => error("SlowDown"),
        StoreError::Unavailable(why) => {
            tracing::debug!(why, "a request to the cluster timed out");
            error("ServiceUnavailable")
        }
        StoreError::RecordConflict { .. } | StoreError::RecordRefused { .. } => error("OperationAborted"),
        StoreError::Lost => {
            tracing::error!("an object's data is lost: no intact copy is left");
            error("InternalError")
        }
        StoreError::Internal(why) => {
            tracing::error!(why, "internal error in the object store");
            error("InternalError")
        }
    }
}

/// The identity records could not be read.
pub(crate) fn unavailable(cause: identity::IdentityError) -> StoreError {
    StoreError::Unavailable(cause.to_string())
}

fn key_code(why: &KeyError) -> &'static str {
    match why {
        KeyError::CustomerKeyMissing | KeyError::CustomerKeyWrong | KeyError::CustomerKeyUnexpected => "InvalidRequest",
        KeyError::CustomerKeyBlocked => "AccessDenied",
        KeyError::UnknownKey(_) => "KMS.NotFoundException",
        KeyError::NotConfigured => "NotImplemented",
        KeyError::Unavailable(_) => "ServiceUnavailable",
    }
}

/// 404 for a key whose newest version is a delete marker, 405 when the marker itself was named; both tell that it is one.
fn delete_marker(version: &str, modified_ms: Option<u64>, latest: bool) -> S3Error {
    let mut error = error(if latest { "NoSuchKey" } else { "MethodNotAllowed" });
    let mut headers = http::HeaderMap::new();
    headers.insert("x-amz-delete-marker", http::HeaderValue::from_static("true"));
    if let Ok(version) = version.parse() {
        headers.insert("x-amz-version-id", version);
    }
    if !latest {
        headers.insert(http::header::ALLOW, http::HeaderValue::from_static("DELETE"));
        if let Some(Ok(date)) = modified_ms.map(|at| super::names::http_date(at).parse()) {
            headers.insert(http::header::LAST_MODIFIED, date);
        }
    }
    error.set_headers(headers);
    error
}

/// 501: what is asked for does not exist here yet, and is refused rather than ignored (CON-3).
pub(crate) fn not_implemented(what: &str) -> S3Error {
    error_with(
        "NotImplemented",
        format!("A header or parameter you provided implies functionality that is not implemented: {what}"),
    )
}

/// 400 InvalidArgument.
pub(crate) fn invalid_argument(text: impl Into<std::borrow::Cow<'static, str>>) -> S3Error {
    error_with("InvalidArgument", text)
}

/// 400 InvalidRequest.
pub(crate) fn invalid_request(text: impl Into<std::borrow::Cow<'static, str>>) -> S3Error {
    error_with("InvalidRequest", text)
}

/// The text for a code, as AWS words it; for codes that are told without one.
pub(crate) fn message(code: &str) -> &'static str {
    match code {
        "AccessControlListNotSupported" => "The bucket does not allow ACLs",
        "AccessDenied" => "Access Denied",
        "AccessForbidden" => "CORSResponse: This CORS request is not allowed.",
        "BadDigest" => "The Content-MD5 or checksum you specified did not match what we received.",
        "BucketAlreadyExists" => {
            "The requested bucket name is not available. The bucket namespace is shared by all users of the system. Select a different name and try again."
        }
        "BucketAlreadyOwnedByYou" => {
            "Your previous request to create the named bucket succeeded and you already own it."
        }
        "BucketNotEmpty" => "The bucket you tried to delete is not empty.",
        "EntityTooLarge" => "Your proposed upload exceeds the maximum allowed object size.",
        "EntityTooSmall" => "Your proposed upload is smaller than the minimum allowed object size.",
        "IncompleteBody" => "You did not provide the number of bytes specified by the Content-Length HTTP header.",
        "InternalError" => "We encountered an internal error. Please try again.",
        "InvalidAccessKeyId" => "The access key ID you provided does not exist in our records.",
        "InvalidBucketName" => "The specified bucket is not valid.",
        "InvalidChunkSizeError" => {
            "A chunk of the request body does not match its declared length, or declares no valid length."
        }
        "InvalidDigest" => "The Content-MD5 you specified was invalid.",
        "InvalidEncryptionAlgorithmError" => {
            "The encryption request that you specified is not valid. The valid value is AES256."
        }
        "InvalidObjectState" => "Restore is not allowed for the object's current storage class",
        "InvalidPart" => {
            "One or more of the specified parts could not be found. The part might not have been uploaded, or the specified entity tag might not have matched the part's entity tag."
        }
        "InvalidPartNumber" => "The requested partnumber is not satisfiable",
        "InvalidPartOrder" => "The list of parts was not in ascending order. Parts must be ordered by part number.",
        "InvalidRange" => "The requested range is not satisfiable",
        "InvalidRetentionPeriod" => "The default retention period must be 1 day to 100 years.",
        // Such a token is mostly another cloud's, left over in the client's environment.
        "InvalidToken" => {
            "The provided token is malformed or otherwise not valid. With a long-term key, unset AWS_SESSION_TOKEN, or remove aws_session_token from the profile."
        }
        "InvalidURI" => "Couldn't parse the specified URI.",
        "KeyTooLongError" => "Your key is too long",
        "MalformedTrailerError" => {
            "The request contained trailing data that was not well-formed or did not conform to our published schema."
        }
        "MalformedXML" => "The XML you provided was not well-formed or did not validate against our published schema",
        "MaxMessageLengthExceeded" => "Your request was too big.",
        "MetadataTooLarge" => "Your metadata headers exceed the maximum allowed metadata size",
        "MethodNotAllowed" => "The specified method is not allowed against this resource.",
        "MissingContentLength" => "You must provide the Content-Length HTTP header.",
        "MissingRequestBodyError" => "Request Body is empty",
        "NoSuchBucket" => "The specified bucket does not exist",
        "NoSuchBucketPolicy" => "The bucket policy does not exist",
        "NoSuchCORSConfiguration" => "The CORS configuration does not exist",
        "NoSuchKey" => "The specified key does not exist.",
        "NoSuchLifecycleConfiguration" => "The lifecycle configuration does not exist",
        "NoSuchObjectLockConfiguration" => "The specified object does not have a ObjectLock configuration",
        "NoSuchPublicAccessBlockConfiguration" => "The public access block configuration was not found",
        "NoSuchTagSet" => "The TagSet does not exist",
        "NoSuchUpload" => {
            "The specified multipart upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed."
        }
        "NoSuchVersion" => "The specified version does not exist.",
        "NoSuchWebsiteConfiguration" => "The specified bucket does not have a website configuration",
        "NotImplemented" => "A header or query you provided implies functionality that is not implemented.",
        "ObjectLockConfigurationNotFoundError" => "Object Lock configuration does not exist for this bucket",
        "OperationAborted" => {
            "A conflicting conditional operation is currently in progress against this resource. Please try again."
        }
        "PreconditionFailed" => "At least one of the pre-conditions you specified did not hold",
        "QuotaExceeded" => "The request would exceed the quota of the bucket or its project.",
        "ReplicationConfigurationNotFoundError" => "The replication configuration was not found",
        "RequestHeaderSectionTooLarge" => {
            "Your request header section exceeds the maximum allowed request header section size."
        }
        "RequestTimeout" => {
            "Your socket connection to the server was not read from or written to within the timeout period. Idle connections will be closed."
        }
        "RequestTimeTooSkewed" => "The difference between the request time and the current time is too large.",
        "ServerSideEncryptionConfigurationNotFoundError" => "The server side encryption configuration was not found",
        "ServiceUnavailable" => "Service is unable to handle request.",
        "SignatureDoesNotMatch" => {
            "The request signature we calculated does not match the signature you provided. Check your key and signing method."
        }
        "SlowDown" => "Please reduce your request rate.",
        "XAmzContentSHA256Mismatch" => "The provided 'x-amz-content-sha256' header does not match what was computed.",
        _ => UNTOLD,
    }
}

/// The text of a code that has none.
const UNTOLD: &str = "The request could not be served.";

#[cfg(test)]
mod tests {
    use super::{UNTOLD, message};

    /// Every code that is told without words of its own, wherever it stands in this folder. A 304 has no document.
    #[test]
    fn no_code_is_told_without_its_text() {
        let folder = std::env::var("CARGO_MANIFEST_DIR").expect("cargo tells it") + "/src/s3";
        let mut seen = 0;
        let mut paths = vec![std::path::PathBuf::from(folder)];
        while let Some(file) = paths.pop() {
            if let Ok(folder) = file.read_dir() {
                paths.extend(folder.map(|entry| entry.expect("a file").path()));
                continue;
            }
            if file.to_string_lossy().ends_with("_tests.rs") {
                continue;
            }
            let text = std::fs::read_to_string(file).expect("text");
            // What ends a body is an `Err` of its code.
            let told = ["error(\"", "Err(\"", "ok_or(\""]
                .iter()
                .flat_map(|before| text.split(before).skip(1));
            let codes = told.filter_map(|rest| rest.split('"').next());
            for code in codes.filter(|code| code.starts_with(char::is_uppercase)) {
                seen += 1;
                assert!(message(code) != UNTOLD || code == "NotModified", "{code}");
            }
        }
        assert!(seen > 50, "{seen}");
    }
}
