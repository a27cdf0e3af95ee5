//! Lifecycle rules as AWS defines them: which objects they select, and when those expire.

use serde::{Deserialize, Serialize};

use crate::class::{Classes, StorageClass, Tier};
use crate::codec;
use crate::model::{Attributes, BucketConfig, INDIRECT_ATTRIBUTES, ObjectRow};

/// A bucket's lifecycle configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// In the order given.
    pub rules: Vec<Rule>,
    /// `x-amz-transition-default-minimum-object-size` was `varies_by_storage_class`.
    pub minimum_size_varies: bool,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Unique in its bucket.
    pub id: String,
    /// A disabled rule does nothing.
    pub enabled: bool,
    /// How the filter was written, because clients compare the rules that they read back.
    pub form: FilterForm,
    /// All must hold.
    pub filter: Vec<Predicate>,
    /// What expires or moves.
    pub actions: Vec<Action>,
}

/// The element that holds a rule's predicates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FilterForm {
    /// `Rule`, the deprecated form.
    Rule,
    /// `Filter`.
    Filter,
    /// `And` inside `Filter`.
    And,
}

/// One condition of a filter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Predicate {
    /// The key begins with this.
    Prefix(String),
    /// The version has a tag with this key and value.
    Tag(String, String),
    /// The version has more bytes.
    LargerThan(u64),
    /// The version has fewer bytes.
    SmallerThan(u64),
}

/// One effect of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// Current versions and lone delete markers expire so many days after their creation.
    ExpireAfter(u32),
    /// They expire from this time on, in milliseconds since the Unix epoch.
    ExpireAt(u64),
    /// Lone delete markers expire at once, if true.
    ExpireLoneMarkers(bool),
    /// Noncurrent versions expire.
    ExpireNoncurrent {
        /// So many days after they became noncurrent.
        days: u32,
        /// Except for so many of the newest.
        keep: Option<u8>,
    },
    /// Unfinished uploads expire so many days after they began.
    AbortUploadsAfter(u32),
    /// Current versions move to a class so many days after their creation.
    MoveAfter(u32, StorageClass),
    /// They move from this time on.
    MoveAt(u64, StorageClass),
    /// Noncurrent versions move to a class.
    MoveNoncurrent {
        /// So many days after they became noncurrent.
        days: u32,
        /// Except for so many of the newest.
        keep: Option<u8>,
        /// The class.
        class: StorageClass,
    },
}

/// What rules look at in an object version.
#[derive(Clone, Copy, Debug)]
pub struct Version<'a> {
    /// Its date.
    pub modified_ms: u64,
    /// Its length in bytes.
    pub size: u64,
    /// Its standard headers.
    pub attributes: &'a Attributes,
    /// Its tags.
    pub tags: &'a Attributes,
}

impl<'a> From<&'a ObjectRow> for Version<'a> {
    fn from(row: &'a ObjectRow) -> Self {
        Self {
            modified_ms: row.modified_ms,
            size: row.size,
            attributes: &row.attributes,
            tags: &row.tags,
        }
    }
}

/// The first midnight UTC after `days` have passed.
pub(super) fn midnight_after(since_ms: u64, days: u32, day_ms: u64) -> u64 {
    let day = since_ms.checked_div(day_ms);
    day.map_or(u64::MAX, |day| {
        day.saturating_add(u64::from(days) + 1).saturating_mul(day_ms)
    })
}

impl Action {
    /// When a current version of this date expires.
    pub(super) fn expiry_ms(self, modified_ms: u64, day_ms: u64) -> Option<u64> {
        match self {
            Self::ExpireAfter(days) => Some(midnight_after(modified_ms, days, day_ms)),
            Self::ExpireAt(at_ms) => Some(at_ms),
            _ => None,
        }
    }
}

impl Rule {
    /// The beginning of all keys that it selects.
    pub(super) fn prefix(&self) -> &[u8] {
        let prefix = self.filter.iter().find_map(|predicate| match predicate {
            Predicate::Prefix(prefix) => Some(prefix.as_bytes()),
            _ => None,
        });
        prefix.unwrap_or_default()
    }

    /// Delete markers and uploads have no `object`, so only a prefix selects them.
    fn selects(&self, key: &[u8], object: Option<Version<'_>>) -> bool {
        // The row of a manifest or symlink does not have the size that clients see.
        let is_direct = |object: &Version<'_>| {
            !object
                .attributes
                .iter()
                .any(|(name, _)| INDIRECT_ATTRIBUTES.contains(&name.as_str()))
        };
        let size = || object.filter(is_direct).map(|object| object.size);
        self.filter.iter().all(|predicate| match predicate {
            Predicate::Prefix(prefix) => key.starts_with(prefix.as_bytes()),
            Predicate::Tag(name, value) => {
                object.is_some_and(|object| object.tags.iter().any(|tag| tag.0 == *name && tag.1 == *value))
            }
            Predicate::LargerThan(bytes) => size().is_some_and(|size| size > *bytes),
            Predicate::SmallerThan(bytes) => size().is_some_and(|size| size < *bytes),
        })
    }
}

impl Rules {
    /// The name of the bucket's document.
    pub const DOCUMENT: &str = "lifecycle";

    /// `None` for a bucket without rules.
    #[must_use]
    pub fn of(config: &BucketConfig) -> Option<Self> {
        codec::decode_row(config.documents.get(Self::DOCUMENT)?).ok()
    }

    /// When a current version expires, and by which rule.
    #[must_use]
    pub fn object_expiry(&self, key: &[u8], object: Version<'_>, day_ms: u64) -> Option<(u64, &str)> {
        self.earliest(key, Some(object), |action| action.expiry_ms(object.modified_ms, day_ms))
    }

    /// When an unfinished upload expires, and by which rule.
    #[must_use]
    pub fn upload_expiry(&self, key: &[u8], created_ms: u64, day_ms: u64) -> Option<(u64, &str)> {
        self.earliest(key, None, |action| match action {
            Action::AbortUploadsAfter(days) => Some(midnight_after(created_ms, days, day_ms)),
            _ => None,
        })
    }

    /// The last of the tiers that rules move a version to, with that rule's id. `due` gives the class of an action that is due.
    pub(super) fn transition(
        &self,
        key: &[u8],
        object: &ObjectRow,
        classes: &Classes,
        due: impl Fn(Action) -> Option<StorageClass>,
    ) -> Option<(Tier, &str)> {
        if classes.is_empty() || object.extensions.moving_to().is_some() {
            return None;
        }
        let selecting = self
            .rules
            .iter()
            .filter(|rule| rule.enabled && rule.selects(key, Some(object.into())));
        let actions = selecting.flat_map(|rule| rule.actions.iter().map(move |action| (rule, *action)));
        let tiers = actions.filter_map(|(rule, action)| {
            let class = due(action).filter(|class| *class > object.extensions.class())?;
            let setting = classes.get(&class)?;
            let by_size =
                |predicate: &Predicate| matches!(predicate, Predicate::LargerThan(_) | Predicate::SmallerThan(_));
            let is_large_enough = object.size >= setting.transition_bytes_min
                || rule.filter.iter().any(by_size)
                || (self.minimum_size_varies && class >= StorageClass::Glacier);
            let policy = setting.policy;
            is_large_enough.then_some((Tier { class, policy }, rule.id.as_str()))
        });
        tiers.max_by_key(|(tier, _)| *tier)
    }

    /// The least value that an action of a selecting rule gives, with that rule's id.
    pub(super) fn earliest(
        &self,
        key: &[u8],
        object: Option<Version<'_>>,
        value: impl Fn(Action) -> Option<u64>,
    ) -> Option<(u64, &str)> {
        let selecting = self
            .rules
            .iter()
            .filter(|rule| rule.enabled && rule.selects(key, object));
        let values = selecting
            .filter_map(|rule| Some((rule.actions.iter().copied().filter_map(&value).min()?, rule.id.as_str())));
        values.min_by_key(|(value, _)| *value)
    }
}
