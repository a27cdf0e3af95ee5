//! Converts the policies of MinIO and other S3 stores, so that Halo decides as the source did.
//!
//! Where Halo cannot, the result is stricter: an Allow is left out, and a Deny loses the part that limited it. MinIO's behaviour
//! is that of its release of 2025-01-20; `tests/transfer/cases/users.py` compares the two.

mod actions;
mod conditions;
mod resources;
mod statement;
#[cfg(test)]
mod tests;

use serde_json::{Value, json};

use crate::{MAX_POLICY_BYTES, Policy, PolicyKind};

/// The tag that stands for MinIO's `aws:username`, which for a service account is its parent's name.
pub const USER_TAG: &str = "minio-user";
const VERSION: &str = "2012-10-17";
/// Stores return policies in a longer form than they accept.
const SOURCE_BYTES_MAX: usize = 4 * MAX_POLICY_BYTES;

/// How the source read a policy.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    MinioUser,
    /// Applies to anonymous requests only.
    MinioBucket,
    Aws {
        has_variables: bool,
    },
}

impl Dialect {
    fn is_minio(self) -> bool {
        !matches!(self, Self::Aws { .. })
    }
}

/// A converted policy.
#[derive(Clone, Debug, Default)]
pub struct Converted {
    /// `None` if no statement is left.
    pub document: Option<String>,
    /// Where it refuses S3 requests that the source allowed.
    pub losses: Vec<String>,
    /// What was left out without effect on S3 requests.
    pub notes: Vec<String>,
}

/// Converts the policy of a MinIO user, group or service account. Its holders need the tag [`USER_TAG`].
///
/// # Errors
/// If it is malformed or too large. Its holders must then get no rights at all, since it may have a Deny.
pub fn user_policy(text: &str) -> Result<Converted, String> {
    convert(&read(text)?, Dialect::MinioUser, None)
}

/// Converts a source bucket's policy. Returns the new one, unless no statement is left, and what could not be kept.
///
/// # Errors
/// If it is malformed or too large.
pub fn bucket_policy(text: &str, bucket: &str, is_minio: bool) -> Result<(Option<String>, Vec<String>), String> {
    let source = read(text)?;
    let has_variables = source["Version"] == VERSION;
    let dialect = if is_minio {
        Dialect::MinioBucket
    } else {
        Dialect::Aws { has_variables }
    };
    let converted = convert(&source, dialect, Some(bucket))?;
    let notes = [converted.losses, converted.notes].concat();
    let fits = |policy: Policy| policy.principals().is_empty() && policy.check_bucket(bucket).is_ok();
    if !is_minio && notes.is_empty() && Policy::parse(text, PolicyKind::Bucket).is_ok_and(fits) {
        return Ok((Some(text.to_owned()), notes));
    }
    Ok((converted.document, notes))
}

fn read(text: &str) -> Result<Value, String> {
    if text.len() > SOURCE_BYTES_MAX {
        return Err(format!("the policy is longer than {SOURCE_BYTES_MAX} bytes"));
    }
    serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))
}

fn convert(source: &Value, dialect: Dialect, bucket: Option<&str>) -> Result<Converted, String> {
    let (mut converted, mut statements) = (Converted::default(), Vec::new());
    for (number, source) in (1..).zip(items(source.get("Statement").ok_or("Statement is missing")?)) {
        let located = |text: String| format!("statement {number}: {text}");
        let outcome = statement::convert(source, dialect, bucket).map_err(located)?;
        statements.extend(outcome.statements);
        converted.losses.extend(outcome.loss.map(located));
        converted.notes.extend(outcome.note.map(located));
    }
    if !statements.is_empty() {
        let text = document(&statements);
        let kind = bucket.map_or(PolicyKind::Identity, |_| PolicyKind::Bucket);
        Policy::parse(&text, kind).map_err(|error| format!("once converted, {error}"))?;
        converted.document = Some(text);
    }
    Ok(converted)
}

/// The text of a policy with these statements.
pub fn document(statements: &[Value]) -> String {
    json!({ "Version": VERSION, "Statement": statements }).to_string()
}

/// A bucket policy with this element, if Halo can evaluate that.
fn policy_with(element: &str, value: Value) -> Option<Policy> {
    let mut statement = json!({ "Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": "*" });
    statement[element] = value;
    Policy::parse(&document(&[statement]), PolicyKind::Bucket).ok()
}

fn items(value: &Value) -> &[Value] {
    match value {
        Value::Null => &[],
        Value::Array(items) => items,
        single => std::slice::from_ref(single),
    }
}
