//! Which of Halo's actions a source's Action or NotAction decided.

use std::collections::BTreeSet;

use super::Dialect;
use super::statement::List;
use crate::S3Action::{self, *};

pub(super) fn covered(list: &List<'_>, is_deny: bool, dialect: Dialect) -> Vec<S3Action> {
    let covers = |name: &str| {
        let matches = |pattern: &&str| match dialect {
            Dialect::Aws { .. } => glob(&pattern.to_ascii_lowercase(), &name.to_ascii_lowercase()),
            _ => glob(pattern, name) || (*pattern, name) == (GetObjectVersion.name(), GetObject.name()),
        };
        list.items.iter().any(matches) != list.is_negated
    };
    let is_covered = |&action: &S3Action| {
        let (own, checked) = (covers(action.name()), covers(checked_by_minio(action)));
        match action {
            _ if !dialect.is_minio() => own,
            ListBucketVersions => own || checked,
            DeleteObjectVersion if is_deny => own || checked,
            _ if is_deny => checked || (own && !list.is_negated),
            _ if publishes(action) => own && checked,
            _ => checked,
        }
    };
    S3Action::ALL.iter().copied().filter(is_covered).collect()
}

/// The action that MinIO checks for the same request.
fn checked_by_minio(action: S3Action) -> &'static str {
    let checked = match action {
        GetBucketCORS => return "s3:GetBucketCors",
        PutBucketCORS => return "s3:PutBucketCors",
        GetObjectVersion => GetObject,
        DeleteObjectVersion => DeleteObject,
        GetObjectVersionTagging => GetObjectTagging,
        PutObjectVersionTagging => PutObjectTagging,
        DeleteObjectVersionTagging => DeleteObjectTagging,
        ListBucketVersions => ListBucket,
        TagResource | UntagResource => PutBucketTagging,
        GetBucketAcl | GetObjectAcl | GetObjectVersionAcl | GetBucketWebsite | GetBucketLogging => GetBucketPolicy,
        GetBucketRequestPayment | GetAccelerateConfiguration => GetBucketPolicy,
        _ if publishes(action) => PutBucketPolicy,
        _ => action,
    };
    checked.name()
}

/// Ways to open a bucket that MinIO lacks. They must not get around a Deny of its one way, the bucket policy.
fn publishes(action: S3Action) -> bool {
    matches!(
        action,
        PutBucketAcl
            | PutObjectAcl
            | PutObjectVersionAcl
            | PutBucketOwnershipControls
            | PutBucketPublicAccessBlock
            | PutBucketWebsite
            | DeleteBucketWebsite
    )
}

/// MinIO's two tag keys both mean the object's tags for these actions, and the request's tags for all others.
pub(super) fn sees_stored_tags(action: S3Action) -> bool {
    [GetObject, GetObjectTagging, DeleteObjectTagging]
        .map(S3Action::name)
        .contains(&checked_by_minio(action))
}

/// Patterns for exactly these actions. None reaches IAM or EC2, as `*` and NotAction would.
pub(super) fn patterns(actions: &[S3Action]) -> BTreeSet<&'static str> {
    let mut whole = vec![
        "s3:*",
        "s3:Get*",
        "s3:Put*",
        "s3:List*",
        "s3:Delete*",
        "s3:*Configuration",
    ];
    whole.extend(["s3:GetObject*", "s3:PutObject*", "s3:GetBucket*", "s3:PutBucket*"]);
    whole.retain(|pattern| {
        S3Action::ALL
            .iter()
            .all(|action| actions.contains(action) || !glob(pattern, action.name()))
    });
    let shortest = |name| {
        whole
            .iter()
            .copied()
            .find(|pattern| glob(pattern, name))
            .unwrap_or(name)
    };
    actions.iter().map(|action| shortest(action.name())).collect()
}

/// For names below 128 bytes: bit N says that the pattern so far matches the first N bytes.
fn glob(pattern: &str, name: &str) -> bool {
    let ends = pattern.bytes().fold(1_u128, |ends, wanted| match wanted {
        _ if ends == 0 => 0,
        b'*' => u128::MAX << ends.trailing_zeros(),
        b'?' => ends << 1,
        _ => {
            (ends
                & name
                    .bytes()
                    .rfold(0, |bits, byte| (bits << 1) | u128::from(byte == wanted)))
                << 1
        }
    });
    (ends >> name.len()) & 1 == 1
}
