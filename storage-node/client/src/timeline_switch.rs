//! The marker of a shard that continues from an earlier state after a restore or a recovery. It starts a new timeline.
//!
//! ```text
//! system shard   table "timeline_switch", key "shard"
//! key shard      record "timeline_switch" of bucket 0, which no bucket has
//!
//! JSON, version 1: {"version": 1, "id": 7, "at_ms": 2, "as_of_ms": 1, "from_backup": false}
//! ```
//! The marker is written together with the earlier state, so any reader of that state can also read the marker. Each marker
//! replaces the previous one. Later versions only add keys.

use std::time::Duration;

use ids::{BucketId, ShardId};
use metadata::command::{Command, RecordChange, RecordCondition};
use metadata::query::{Answer, Found, Query};
use serde::{Deserialize, Serialize};

use super::{MetadataPlane, RecordError};

const NAME: &str = "timeline_switch";
const SYSTEM_KEY: &str = "shard";
const NO_BUCKET: BucketId = BucketId(0);
const VERSION: u32 = 1;

/// The last time that a shard went back. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimelineSwitch {
    /// Random, so it differs even if one backup is restored twice.
    pub id: u128,
    /// When it happened, by the clock of the node that did it.
    pub at_ms: u64,
    /// Changes after this time may be lost.
    pub as_of_ms: u64,
    /// The state is from a backup, not from a surviving replica.
    pub from_backup: bool,
}

#[derive(Serialize)]
struct Stored {
    version: u32,
    #[serde(flatten)]
    mark: TimelineSwitch,
}

impl TimelineSwitch {
    /// The query for a shard's mark.
    #[must_use]
    pub fn query(shard: ShardId) -> Query {
        if shard == ShardId::SYSTEM {
            let (table, key) = (NAME.to_owned(), SYSTEM_KEY.to_owned());
            return Query::GetRecord { table, key };
        }
        let (bucket, name) = (NO_BUCKET, NAME.into());
        Query::BucketRecord { bucket, name }
    }

    /// Reads the response to [`Self::query`].
    ///
    /// # Errors
    /// When the shard refused, or sent something else.
    pub fn of_answer(answer: Answer) -> Result<Option<Self>, RecordError> {
        let Found::Record(record) = answer.map_err(RecordError::Refused)? else {
            return Err(RecordError::UnexpectedReply);
        };
        let mark = record.map(|record| serde_json::from_slice(&record.value));
        mark.transpose().map_err(|_| RecordError::UnexpectedReply)
    }

    /// The command that writes the mark.
    #[must_use]
    pub fn command(&self, shard: ShardId) -> Command {
        let stored = Stored {
            version: VERSION,
            mark: *self,
        };
        let value = serde_json::to_vec(&stored).expect("numbers are JSON").into();
        let expect = RecordCondition::Any;
        if shard == ShardId::SYSTEM {
            return Command::PutRecord {
                table: NAME.to_owned(),
                key: SYSTEM_KEY.to_owned(),
                expect,
                value,
            };
        }
        let name = NAME.into();
        Command::ChangeRecords {
            bucket: NO_BUCKET,
            changes: vec![RecordChange::Put { name, expect, value }],
            object: None,
        }
    }
}

/// Reads a shard's mark, linearizably; `None` if it never went back.
///
/// # Errors
/// When the shard does not respond.
pub async fn timeline_switch(
    metadata: &dyn MetadataPlane,
    shard: ShardId,
    deadline: Duration,
) -> Result<Option<TimelineSwitch>, RecordError> {
    TimelineSwitch::of_answer(metadata.query(shard, TimelineSwitch::query(shard), deadline).await?)
}
