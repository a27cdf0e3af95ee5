//! The scope of an access key: restrictions that apply regardless of its holder's permissions.
//!
//! ```text
//! {"services": "all" | "storage", "buckets": ["NAME"], "read_only": true}      stored, and the form of the APIs
//! ```
//! A field that this release does not know is refused, because ignoring it could widen a key's access.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Action, Resource, S3Action};

/// The limits of a key. The default has none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KeyScope {
    /// The APIs that accept it.
    pub services: Services,
    /// The only buckets that it opens, all of its own project. They imply [`Services::Storage`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buckets: Option<BTreeSet<String>>,
    /// It changes nothing.
    pub read_only: bool,
}

/// The APIs that accept a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Services {
    /// Every one.
    #[default]
    All,
    /// S3 and Swift.
    Storage,
}

impl KeyScope {
    /// The form in which it is stored and shown; `None` if it limits nothing.
    pub fn normalized(mut self) -> Option<Self> {
        if self.is_storage_only() {
            self.services = Services::Storage;
        }
        (self != Self::default()).then_some(self)
    }

    /// Whether IAM, STS and EC2 refuse the key.
    pub fn is_storage_only(&self) -> bool {
        self.services == Services::Storage || self.buckets.is_some()
    }

    /// Whether it opens a bucket; `is_own` tells that the bucket is of the key's project.
    pub fn covers_bucket(&self, name: &str, is_own: bool) -> bool {
        self.buckets
            .as_ref()
            .is_none_or(|buckets| is_own && buckets.contains(name))
    }

    /// Whether `other` allows all that this one does.
    pub fn is_within(&self, other: &Self) -> bool {
        let is_subset = |wider: &BTreeSet<String>| self.buckets.as_ref().is_some_and(|own| own.is_subset(wider));
        (self.read_only || !other.read_only)
            && (self.is_storage_only() || !other.is_storage_only())
            && other.buckets.as_ref().is_none_or(is_subset)
    }

    pub(crate) fn allows(&self, action: Action<'_>, resource: Resource<'_>, is_own: bool) -> bool {
        let Action::S3(action) = action else {
            let (_, name) = action.name().split_once(':').unwrap_or_default();
            return !self.is_storage_only() && (!self.read_only || only_reads(name));
        };
        let covers = match resource {
            // The response leaves out the other buckets.
            _ if action == S3Action::ListAllMyBuckets => true,
            Resource::Bucket(bucket) | Resource::Object { bucket, .. } => self.covers_bucket(bucket, is_own),
            Resource::Arn(_) => self.buckets.is_none(),
        };
        covers && (!self.read_only || action.is_read())
    }

    /// Whether the key may call an action of IAM, STS or EC2, named without its prefix.
    pub fn allows_call(&self, action: &str) -> bool {
        // As on AWS, every key may ask who it is. Terraform and others do so at their start.
        action == "GetCallerIdentity" || (!self.is_storage_only() && (!self.read_only || only_reads(action)))
    }
}

fn only_reads(action: &str) -> bool {
    ["Describe", "Get", "List"].iter().any(|verb| action.starts_with(verb)) && action != "GetSessionToken"
}

impl fmt::Display for KeyScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.buckets {
            Some(buckets) => {
                let names = Vec::from_iter(buckets.iter().map(String::as_str));
                write!(
                    f,
                    "bucket{} {}",
                    if names.len() == 1 { "" } else { "s" },
                    names.join(", ")
                )?;
            }
            None if self.is_storage_only() => f.write_str("S3 and Swift")?,
            None => f.write_str("everything")?,
        }
        f.write_str(if self.read_only { " (read-only)" } else { "" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope(json: &str) -> KeyScope {
        serde_json::from_str(json).unwrap()
    }

    #[test]
    fn sec_1_a_scope_is_within_only_those_that_allow_as_much() {
        let scopes = [
            r#"{"buckets": ["a"], "read_only": true}"#,
            r#"{"buckets": ["a"]}"#,
            r#"{"buckets": ["a", "b"]}"#,
            r#"{"services": "storage"}"#,
            "{}",
        ]
        .map(scope);
        for (at, narrow) in scopes.iter().enumerate() {
            for (other, wide) in scopes.iter().enumerate() {
                assert_eq!(narrow.is_within(wide), at <= other, "{narrow} in {wide}");
            }
        }
        assert!(!scope(r#"{"read_only": true}"#).is_within(&scopes[3]));
        assert!(!scopes[3].is_within(&scope(r#"{"read_only": true}"#)));
    }

    #[test]
    fn sec_1_a_misspelt_limit_is_refused() {
        for json in [r#"{"readonly": true}"#, r#"{"services": "s3"}"#, r#"{"buckets": "a"}"#] {
            assert!(serde_json::from_str::<KeyScope>(json).is_err(), "{json}");
        }
    }
}
