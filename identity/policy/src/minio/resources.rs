//! Resources and variables.

use std::collections::BTreeSet;

use super::conditions::names_a_principal;
use super::{Dialect, USER_TAG, policy_with};
use crate::request::S3_ARN_HEAD;

const WILDCARDS: [char; 2] = ['*', '?'];

/// The ARNs with which Halo matches the buckets, or the objects, that the source matched with `arn`. `None` if there is no equal.
pub(super) fn convert(
    arn: &str,
    for_objects: bool,
    dialect: Dialect,
    bucket: Option<&str>,
) -> Option<BTreeSet<String>> {
    let arn = if arn == "*" { "arn:aws:s3:::*" } else { arn };
    let is_fixed = !arn.contains(WILDCARDS);
    let mut equals = vec![arn.to_owned()];
    if dialect == Dialect::MinioUser && !for_objects {
        // MinIO matches wildcards against `BUCKET/`.
        equals.retain(|_| is_fixed || arn.ends_with('*'));
        equals.extend(arn.trim_end_matches('*').strip_suffix(['/', '?']).map(str::to_owned));
        equals.retain(|arn| !arn.contains('/') && arn != S3_ARN_HEAD);
    } else if dialect.is_minio() && is_fixed && arn.contains('/') && !arn.ends_with('/') {
        // To MinIO an exact key also names the folder marker.
        equals.push(format!("{arn}/"));
    }
    let mut converted = BTreeSet::new();
    for arn in equals {
        let arn = with_variables(&arn, dialect)?;
        let policy = policy_with("Resource", arn.as_str().into())?;
        if bucket.is_none_or(|bucket| policy.check_bucket(bucket).is_ok()) {
            converted.insert(arn);
        }
    }
    Some(converted)
}

/// Whether the ARNs for buckets would match other objects, or the reverse: `*-logs` also matches `private/old-logs`.
pub(super) fn needs_two_statements(arn: &str) -> bool {
    let (bucket, key) = arn.split_once('/').unwrap_or((arn, "*"));
    bucket.trim_end_matches('*').contains(WILDCARDS) || (bucket.ends_with('*') && key.is_empty())
}

/// `None` if a variable would have another value in Halo.
pub(super) fn with_variables(text: &str, dialect: Dialect) -> Option<String> {
    let mut pieces = text.split("${");
    let mut converted = pieces.next()?.to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').unwrap_or_default();
        converted += &match (dialect, name) {
            (Dialect::Aws { has_variables: true }, _) if names_a_principal(name.split(',').next()?.trim()) => {
                return None;
            }
            (Dialect::Aws { has_variables: true }, _) => ["${", piece].concat(),
            (Dialect::MinioUser, "aws:username" | "aws:userid") => format!("${{aws:PrincipalTag/{USER_TAG}}}{rest}"),
            _ if dialect.is_minio() && (name.starts_with("aws:") || name.starts_with("s3:")) => return None,
            // Plain text to the source, as `${jwt:sub}` is for MinIO's own users.
            _ => ["${$}{", piece].concat(),
        };
    }
    Some(converted)
}
