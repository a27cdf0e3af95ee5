//! Calls from the compute service to a host, and their replies. The API request that caused a call waits until its own deadline.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{self, CONSOLE_BYTES_MAX, REASON_BYTES_MAX};
use crate::{SAMPLES_MAX, Sample};

/// The feature of an agent that knows [`QuestionKind::Hold`].
pub const HOLD_FEATURE: &str = "holds";
/// After this time a host resumes a held VM by itself.
pub const HOLD_SECONDS_MAX: u64 = 20;

/// A question about one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// Drawn for this question.
    pub id: Uuid,
    /// The machine.
    pub machine: Uuid,
    /// What about it.
    pub ask: QuestionKind,
}

/// What can be asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum QuestionKind {
    /// The end of what the machine wrote to its serial console.
    Console {
        /// At most so many lines; none means as much as an answer holds.
        #[serde(default)]
        lines: Option<u32>,
    },
    /// The VM's CPU, memory, disk and NIC counters.
    Diagnostics,
    /// Opens a tunnel to the VM's screen.
    Vnc {
        /// Without it, the agent only checks that there is a screen.
        #[serde(default)]
        session: Option<Uuid>,
    },
    /// As [`Self::Vnc`], for the VM's serial port.
    Serial {
        /// Without it, the agent only checks that there is one.
        #[serde(default)]
        session: Option<Uuid>,
    },
    /// The VM's counters over the last hour.
    History,
    /// How far its live migration is.
    Migration,
    /// Freezes the guest's file systems if its guest agent is connected, and pauses the VM.
    Hold {
        /// A new id.
        hold: Uuid,
    },
    /// Ends a hold. The reply equals that to [`Self::Hold`] only if the VM has been paused ever since.
    Release {
        /// Its id.
        hold: Uuid,
    },
    /// Something newer: the agent refuses it.
    #[serde(other)]
    Other,
}

impl QuestionKind {
    /// Whether it may be repeated and holds no secret. Only such questions pass through a broker.
    #[must_use]
    pub fn is_read_only(self) -> bool {
        matches!(self, Self::Console { .. } | Self::Diagnostics | Self::History)
    }
}

/// What the host says to a [`Question`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The question's id.
    pub question: Uuid,
    /// The answer.
    pub reply: Reply,
}

/// An answer, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Reply {
    /// The console's tail. Bytes that are no UTF-8 are replaced.
    Console {
        /// Whole lines, the oldest first.
        #[serde(deserialize_with = "bounds::text::<CONSOLE_BYTES_MAX, _>")]
        text: String,
    },
    /// The VM's counters.
    Diagnostics(crate::Diagnostics),
    /// The VM's counters over the last hour.
    History {
        /// The oldest first.
        #[serde(deserialize_with = "bounds::list::<SAMPLES_MAX, _, _>")]
        samples: Vec<Sample>,
    },
    /// How far its live migration is.
    Migration(crate::migration::Progress),
    /// The VM has the screen or serial port.
    Vnc,
    /// The guest cannot write.
    Held {
        /// Its guest agent has frozen at least one file system.
        frozen: bool,
        /// By the host's clock. It differs if a repeated question began the hold again.
        since_ms: u64,
    },
    /// There is no answer.
    Refused {
        /// Why.
        #[serde(deserialize_with = "bounds::text::<REASON_BYTES_MAX, _>")]
        why: String,
    },
    /// Something newer.
    #[serde(other)]
    Other,
}
