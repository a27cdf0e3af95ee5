//! The progress of a scan over one shard, kept in the system shard so that it survives restarts and leader changes.
//!
//! ```text
//! key = shard, 10 digits:   JSON {"format": 1, "note": the scan's own state}
//! ```

use std::time::Duration;

use bytes::Bytes;
use client::RecordError;
use ids::ShardId;
use metadata::command::RecordCondition;
use metadata::reply::Refusal;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::{SHARD_DEADLINE, WorkContext};

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Stored<T> {
    format: u32,
    note: T,
}

pub(super) fn key_of(shard: ShardId) -> String {
    format!("{:010}", shard.0)
}

pub(super) fn encode<T: Serialize>(note: &T) -> Bytes {
    let json = serde_json::to_vec(&Stored { format: FORMAT, note });
    json.expect("a note has nothing JSON cannot write").into()
}

/// A record of another format reads as a new note, so its walk begins again.
pub(super) fn decode<T: DeserializeOwned + Default>(value: &[u8]) -> T {
    let stored = serde_json::from_slice::<Stored<T>>(value).ok();
    let stored = stored.filter(|stored| stored.format == FORMAT);
    stored.map(|stored| stored.note).unwrap_or_default()
}

/// A note and what the system shard has of it.
pub(super) struct Bookmark<T> {
    pub(super) note: T,
    table: &'static str,
    shard: ShardId,
    stored: T,
    expect: RecordCondition,
    saved_at: Option<Instant>,
}

impl<T: Clone + Default + PartialEq + Serialize + DeserializeOwned> Bookmark<T> {
    pub(super) async fn load(context: &WorkContext, table: &'static str, shard: ShardId) -> Result<Self, String> {
        let record = context.client.record(table, &key_of(shard), SHARD_DEADLINE).await;
        let (note, expect) = match record.map_err(|e| e.to_string())? {
            Some(record) => (decode(&record.value), RecordCondition::Version(record.version)),
            None => (T::default(), RecordCondition::Absent),
        };
        Ok(Self {
            stored: note.clone(),
            note,
            table,
            shard,
            expect,
            saved_at: None,
        })
    }

    /// Saves a changed note, unless that was tried within `interval`. If another leader has saved its own, that one counts.
    pub(super) async fn save(&mut self, context: &WorkContext, interval: Duration) -> Result<(), String> {
        if self.note == self.stored || self.saved_at.is_some_and(|at| at.elapsed() < interval) {
            return Ok(());
        }
        self.saved_at = Some(Instant::now());
        let (key, value) = (key_of(self.shard), encode(&self.note));
        let client = &context.client;
        match client
            .put_record(self.table, &key, self.expect, value, SHARD_DEADLINE)
            .await
        {
            Ok(version) => (self.stored, self.expect) = (self.note.clone(), RecordCondition::Version(version)),
            Err(RecordError::Refused(Refusal::RecordConflict { .. })) => {
                *self = Self::load(context, self.table, self.shard).await?;
            }
            Err(error) => return Err(error.to_string()),
        }
        Ok(())
    }
}
