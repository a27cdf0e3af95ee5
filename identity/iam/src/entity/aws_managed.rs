//! AWS's managed policies, reduced to the services that Halo has.

use std::sync::LazyLock;

use serde_json::json;

use super::{Entity, Kind};

/// 2015-02-06, the creation date that they show.
const CREATED_MS: u64 = 1_423_180_800_000;
/// Attachments store the ids. Random ids have no zero.
const POLICIES: [(&str, &str, &[&str]); 7] = [
    ("ANPA00000000000000001", "AdministratorAccess", &["*"]),
    ("ANPA00000000000000002", "AmazonS3FullAccess", &["s3:*"]),
    (
        "ANPA00000000000000003",
        "AmazonS3ReadOnlyAccess",
        &["s3:Get*", "s3:List*"],
    ),
    ("ANPA00000000000000004", "IAMFullAccess", &["iam:*"]),
    ("ANPA00000000000000005", "IAMReadOnlyAccess", &["iam:Get*", "iam:List*"]),
    ("ANPA00000000000000006", "AmazonEC2FullAccess", &["ec2:*"]),
    ("ANPA00000000000000007", "AmazonEC2ReadOnlyAccess", &["ec2:Describe*"]),
];

/// The policies under `arn:aws:iam::aws:policy/`.
#[must_use]
pub fn aws_policies() -> &'static [Entity] {
    static ALL: LazyLock<[Entity; POLICIES.len()]> = LazyLock::new(|| {
        POLICIES.map(|(id, name, actions)| {
            let mut policy = Entity {
                kind: Kind::Policy,
                id: id.to_owned(),
                name: name.to_owned(),
                path: "/".to_owned(),
                created_ms: CREATED_MS,
                is_aws_managed: true,
                ..Entity::default()
            };
            policy.versions.add(&allowing(actions), CREATED_MS);
            policy
        })
    });
    &*ALL
}

/// A policy that allows some actions on all resources.
pub(crate) fn allowing(actions: &[&str]) -> String {
    let statement = json!({ "Effect": "Allow", "Action": actions, "Resource": "*" });
    json!({ "Version": "2012-10-17", "Statement": [statement] }).to_string()
}
