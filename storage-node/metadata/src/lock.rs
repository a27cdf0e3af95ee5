//! Object lock: a version's retention and legal hold, a bucket's default, and the changes that they allow (LOCK-1).
//!
//! ```text
//! bucket document "object-lock" = 01 | postcard(BucketLock)      present: the bucket has object lock, for ever
//! ```

use serde::{Deserialize, Serialize};

use crate::model::BucketConfig;
use crate::{DAY_MS, codec};

/// Who can end a retention early.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// A caller who asks to bypass it.
    Governance,
    /// Nobody.
    Compliance,
}

/// The time until which a version must stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// Who can end it early.
    pub mode: Mode,
    /// Milliseconds since the Unix epoch.
    pub until_ms: u64,
}

/// The protection of one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectLock {
    /// It stays here after it has expired.
    pub retention: Option<Retention>,
    /// `None` if it was never set, which S3 reports differently from `OFF`.
    pub legal_hold: Option<bool>,
}

/// A change of one version's lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockChange {
    /// Sets or removes the retention.
    Retention(Option<Retention>),
    /// Sets or releases the legal hold.
    LegalHold(bool),
}

/// The circumstances under which a lock is checked. Under the default, no retention has expired.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Attempt {
    /// See [`crate::clock_guard`].
    pub(crate) trusted_ms: u64,
    pub(crate) bypass_governance: bool,
}

impl ObjectLock {
    fn binding_retention(self, attempt: Attempt) -> Option<Retention> {
        let is_bypassed = |mode| attempt.bypass_governance && mode == Mode::Governance;
        self.retention
            .filter(|retention| retention.until_ms > attempt.trusted_ms && !is_bypassed(retention.mode))
    }

    /// Whether it protects the version at that time from a caller who bypasses nothing.
    #[must_use]
    pub fn protects_at(self, trusted_ms: u64) -> bool {
        self.protects(Attempt {
            trusted_ms,
            bypass_governance: false,
        })
    }

    /// Whether the version must stay as it is.
    pub(crate) fn protects(self, attempt: Attempt) -> bool {
        self.legal_hold == Some(true) || self.binding_retention(attempt).is_some()
    }

    /// The lock after the change, if that is allowed: a binding retention can only be extended.
    pub(crate) fn changed(self, change: LockChange, attempt: Attempt) -> Option<Self> {
        match change {
            LockChange::LegalHold(on) => Some(Self {
                legal_hold: Some(on),
                ..self
            }),
            LockChange::Retention(retention) => {
                let extends =
                    |old: Retention| retention.is_some_and(|new| new.mode == old.mode && new.until_ms >= old.until_ms);
                self.binding_retention(attempt)
                    .is_none_or(extends)
                    .then_some(Self { retention, ..self })
            }
        }
    }
}

/// The length of a default retention.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Period {
    /// Of 24 hours each.
    Days(u16),
    /// With as many leap days as so many years can have, so never less than the calendar's.
    Years(u16),
}

/// The setting of a bucket with object lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketLock {
    /// The retention of new versions that are written without one.
    pub default: Option<(Mode, Period)>,
}

impl BucketLock {
    /// The name of the bucket's document.
    pub const DOCUMENT: &str = "object-lock";

    /// `None` for a bucket without object lock.
    #[must_use]
    pub fn of(config: &BucketConfig) -> Option<Self> {
        let document = config.documents.get(Self::DOCUMENT)?;
        Some(codec::decode_row(document).unwrap_or_default())
    }

    pub(crate) fn default_retention(self, now_ms: u64) -> Option<Retention> {
        let (mode, period) = self.default?;
        let days = match period {
            Period::Days(days) => u64::from(days),
            Period::Years(years) => u64::from(years) * 365 + u64::from(years.div_ceil(4)),
        };
        let until_ms = now_ms.saturating_add(days * DAY_MS);
        Some(Retention { mode, until_ms })
    }
}

/// Why object lock refuses a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum LockRefusal {
    /// The version has a retention or a legal hold.
    #[error("the version is protected by object lock")]
    Protected,
    /// A lock was requested in a bucket without object lock.
    #[error("the bucket does not have object lock")]
    NotEnabled,
    /// A lock could not keep the object's content readable.
    #[error("object lock cannot protect symlinks, Swift large objects or objects with X-Delete-At")]
    Unprotectable,
}
