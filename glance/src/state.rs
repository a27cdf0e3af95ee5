//! The state machine of an image's data, as one pure function.
//!
//! ```text
//!            Begin(attempt)               End(attempt)
//!   queued ------------------> saving ------------------> active
//!    ^  ^                         |                       ^  |  ^
//!    |  +-------------------------+               Import  |  |  | Reactivate
//!    |         GiveUp(attempt)                            |  v  |
//!    |                                                    |  deactivated
//!    |       Begin(attempt)                End(attempt)   |
//!    +-----> uploading, under way ------------------> uploading, staged
//! ```
//! Data that the service downloads itself arrives in the state `importing`. Staged data is already inspected, hashed and in its
//! final location, so an import copies nothing.
//!
//! Data belongs to an attempt. An event that does not name the current attempt is refused, so an attempt that was superseded, or
//! that resumes after it expired, changes nothing. After a failure the image is `queued` again, and nothing else remains.

use clock::Rng;
use serde::{Deserialize, Serialize};

/// One try to give an image its bytes; drawn anew for every try.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Attempt(u128);

impl Attempt {
    pub(crate) fn draw(rng: &dyn Rng) -> Self {
        Self(rng.u128())
    }

    pub(crate) fn to_bytes(self) -> [u8; 16] {
        self.0.to_be_bytes()
    }

    pub(crate) fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(u128::from_be_bytes(bytes))
    }
}

impl From<Attempt> for String {
    fn from(attempt: Attempt) -> Self {
        format!("{:032x}", attempt.0)
    }
}

impl TryFrom<String> for Attempt {
    type Error = std::num::ParseIntError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        u128::from_str_radix(&text, 16).map(Self)
    }
}

/// What an attempt's bytes are for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Way {
    /// The image is active behind the last one.
    #[default]
    Upload,
    /// They wait for an import.
    Stage,
    /// The service fetches them itself.
    Import,
}

impl Way {
    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
    fn is_upload(&self) -> bool {
        *self == Self::Upload
    }
}

/// What is known of an image's bytes once they are all there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Data {
    /// Who brought them.
    pub(crate) attempt: Attempt,
    pub(crate) size: u64,
    /// Bytes of the disk that a machine sees.
    pub(crate) virtual_size: u64,
    /// MD5 of all bytes, hexadecimal.
    pub(crate) md5: String,
    /// The algorithm of `hash`, as Python's `hashlib` calls it.
    pub(crate) hash_algo: String,
    /// The digest that clients check, hexadecimal.
    pub(crate) hash: String,
    /// Nobody but administrators of the cluster reads them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) deactivated: bool,
    /// They wait for an import. A release that knows nothing of it takes the image for active.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) staged: bool,
}

/// Where an image's bytes are in their life.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "snake_case")]
pub(crate) enum State {
    /// There are none.
    Queued,
    /// They are coming in.
    Saving {
        attempt: Attempt,
        #[serde(default, skip_serializing_if = "Way::is_upload")]
        way: Way,
    },
    /// They are there, and never change. A deactivated image is one of these: releases that know nothing else read it too.
    Active(Data),
}

/// What happens to an image's bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// An attempt begins.
    Begin(Attempt, Way),
    /// All bytes of an attempt are stored.
    End(Data),
    /// An attempt failed, or nobody heard of it for too long.
    GiveUp(Attempt),
    /// Staged bytes become the image's.
    Import,
    /// Nobody shall read the bytes for now.
    Deactivate,
    /// They may be read again.
    Reactivate,
}

/// Why nothing changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Conflict {
    /// The image has bytes, or gets them from somebody else.
    NotQueued,
    /// The attempt is over.
    Over,
    /// There are no bytes yet.
    NoData,
    /// No bytes wait for an import.
    NotStaged,
}

impl State {
    /// What a state becomes by an event.
    pub(crate) fn after(&self, event: Event) -> Result<Self, Conflict> {
        match (self, event) {
            (Self::Queued, Event::Begin(attempt, way)) => Ok(Self::Saving { attempt, way }),
            (_, Event::Begin(..)) => Err(Conflict::NotQueued),
            (Self::Saving { attempt, way }, Event::End(data)) if *attempt == data.attempt => Ok(Self::Active(Data {
                staged: *way == Way::Stage,
                ..data
            })),
            (Self::Saving { attempt, .. }, Event::GiveUp(ended)) if *attempt == ended => Ok(Self::Queued),
            (_, Event::End(_) | Event::GiveUp(_)) => Err(Conflict::Over),
            (Self::Active(data), Event::Import) if data.staged => Ok(Self::Active(Data {
                staged: false,
                ..data.clone()
            })),
            (_, Event::Import) => Err(Conflict::NotStaged),
            (Self::Active(data), event @ (Event::Deactivate | Event::Reactivate)) if !data.staged => {
                Ok(Self::Active(Data {
                    deactivated: event == Event::Deactivate,
                    ..data.clone()
                }))
            }
            (_, Event::Deactivate | Event::Reactivate) => Err(Conflict::NoData),
        }
    }

    /// Its name in documents.
    pub(crate) fn status(&self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Saving { way: Way::Upload, .. } => "saving",
            Self::Saving { way: Way::Stage, .. } => "uploading",
            Self::Saving { way: Way::Import, .. } => "importing",
            Self::Active(data) if data.staged => "uploading",
            Self::Active(data) if data.deactivated => "deactivated",
            Self::Active(_) => "active",
        }
    }

    /// What is known of the bytes, when they are there and the image's.
    pub(crate) fn data(&self) -> Option<&Data> {
        self.stored().filter(|data| !data.staged)
    }

    /// What is known of the bytes, also while they wait for an import.
    pub(crate) fn stored(&self) -> Option<&Data> {
        match self {
            Self::Active(data) => Some(data),
            Self::Queued | Self::Saving { .. } => None,
        }
    }

    /// The attempt that brings the bytes.
    pub(crate) fn attempt(&self) -> Option<Attempt> {
        match self {
            Self::Saving { attempt, .. } => Some(*attempt),
            Self::Queued | Self::Active(_) => None,
        }
    }

    /// What the bytes that come in are for.
    pub(crate) fn way(&self) -> Option<Way> {
        match self {
            Self::Saving { way, .. } => Some(*way),
            Self::Queued | Self::Active(_) => None,
        }
    }

    /// The attempt that holds something of its project's limits.
    pub(crate) fn holder(&self) -> Option<Attempt> {
        let staged = self.stored().filter(|data| data.staged);
        self.attempt().or(staged.map(|data| data.attempt))
    }

    /// What the owner's bytes are counted by.
    pub(crate) fn bytes(&self) -> u64 {
        self.stored().map_or(0, |data| data.size)
    }
}

#[cfg(test)]
#[path = "state_tests.rs"]
mod tests;
