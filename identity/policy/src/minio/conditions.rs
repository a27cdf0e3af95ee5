//! Conditions. MinIO differs from AWS in what a missing key means, and in the order of negation and `ForAllValues`.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::resources::with_variables;
use super::{Dialect, USER_TAG, items, policy_with};
use crate::Key;

/// One key under one operator.
pub(super) struct Condition {
    pub(super) operator: String,
    pub(super) key: String,
    /// Sorted, because each export has another order.
    pub(super) values: BTreeSet<String>,
}

impl Condition {
    /// `None` if Halo has no equal.
    pub(super) fn convert(
        operator: &str,
        key: &str,
        values: &Value,
        dialect: Dialect,
        sees_stored_tags: bool,
    ) -> Option<Self> {
        let text = |value: &Value| match value {
            Value::String(text) => with_variables(text, dialect),
            Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
            _ => None,
        };
        let mut condition = Self {
            operator: operator.to_owned(),
            key: key.to_owned(),
            values: items(values).iter().map(text).collect::<Option<_>>()?,
        };
        let known = Key::parse(key)?;
        if dialect == Dialect::MinioUser && matches!(known, Key::UserName | Key::UserId) {
            condition.key = format!("aws:PrincipalTag/{USER_TAG}");
        } else if names_a_principal(key) {
            return None;
        }
        if dialect.is_minio() {
            condition.read_as_minio(operator, known, sees_stored_tags)?;
        }
        policy_with(
            "Condition",
            json!({ &condition.operator: { &condition.key: condition.values } }),
        )?;
        Some(condition)
    }

    fn read_as_minio(&mut self, operator: &str, key: Key<'_>, sees_stored_tags: bool) -> Option<()> {
        let (qualifier, base) = operator.split_once(':').unwrap_or(("", operator));
        let (is_negated, is_text) = (base.contains("Not"), base.starts_with("String"));
        self.operator = match (qualifier, base) {
            (_, "NumericNotEquals" | "DateNotEquals") => format!("ForAnyValue:{base}"),
            ("ForAllValues", _) if is_text && is_negated => format!("ForAnyValue:{base}"),
            ("ForAllValues", _) if is_text => operator.to_owned(),
            ("" | "ForAnyValue", _) => base.to_owned(),
            _ => return None,
        };
        match key {
            // Where Halo lacks these keys, MinIO has empty text.
            Key::Referer | Key::UserAgent | Key::VersionId | Key::AuthType | Key::SignatureVersion => {
                let matches_empty = |value: &String| value.chars().all(|c| c == '*' && base.ends_with("Like"));
                self.operator = match (self.values.iter().any(matches_empty), is_negated) {
                    _ if !is_text => return None,
                    (true, true) => format!("ForAnyValue:{base}"),
                    (true, false) => format!("{base}IfExists"),
                    (false, _) => base.to_owned(),
                };
            }
            // For these it is the reverse.
            Key::Prefix | Key::Delimiter if base == "Null" => {
                let is_missing: bool = self.values.first()?.parse().ok()?;
                self.operator = if is_missing { "StringNotLike" } else { "StringLike" }.to_owned();
                self.values = ["?*".to_owned()].into();
            }
            // MinIO compares the header as it was sent, Halo the decoded `BUCKET/KEY`.
            Key::Header("x-amz-copy-source") => {
                let decoded = |value: &String| {
                    let is_plain = !value.contains('%') && !value.contains("versionId=");
                    is_plain.then(|| value.trim_start_matches('/').to_owned())
                };
                self.values = self.values.iter().map(decoded).collect::<Option<_>>()?;
            }
            Key::ExistingObjectTag(tag) | Key::RequestObjectTag(tag) => {
                let meant = if sees_stored_tags {
                    Key::ExistingObjectTag(tag)
                } else {
                    Key::RequestObjectTag(tag)
                };
                self.key = meant.to_string();
            }
            Key::RequestObjectTagKeys if sees_stored_tags => return None,
            _ => {}
        }
        Some(())
    }
}

/// Whether a key's values are users or accounts of the source. Here the same text could be anybody's.
pub(super) fn names_a_principal(key: &str) -> bool {
    use Key::*;
    matches!(
        Key::parse(key),
        Some(
            PrincipalArn
                | PrincipalAccount
                | PrincipalType
                | PrincipalTag(_)
                | UserId
                | UserName
                | ResourceAccount
                | SourceArn
                | SourceAccount
                | SourceIdentity
                | FederatedProvider
        )
    )
}
