//! The records of how many key shards there are, and where they should be led.
//!
//! ```text
//! table "key_shards"; JSON, version 1, and later versions only add keys:
//! key "count":   {"version": 1, "count": 16, "added_ms": 5, "founders": {"9": {"2": "STORE", ...}, ...}}
//! key "nodes":   {"version": 1, "leaders": {"9": 2}, "voters": {"9": [2, 5, 7]}}
//! ```
//! Without "count" the cluster has the configured number. `metadata::shard_weights` says how many of them take buckets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metadata::command::RecordCondition;
use metadata::query::{Found, Query};
use metadata::shard_weights::{KEY_SHARDS_TABLE, ShardWeights, WEIGHTS_KEY};
use parking_lot::RwLock;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::system_copy::SystemCopy;
use super::{ClusterClient, RecordError};

const COUNT_KEY: &str = "count";
const NODES_KEY: &str = "nodes";

/// The number of key shards after the last addition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShardCount {
    /// Including those that take no buckets yet.
    pub count: u64,
    /// When they were added, in milliseconds since the Unix epoch.
    pub added_ms: u64,
    /// For each new shard, its first voters and the incarnations of their stores, in hex.
    pub founders: BTreeMap<u64, BTreeMap<u64, String>>,
}

/// Hints by shard, which the system shard's leader keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShardNodes {
    /// The voter that should lead, where that is not the one that the shard's number picks.
    pub leaders: BTreeMap<u64, u64>,
    /// The nodes to ask first, so that a process need not search a large cluster.
    pub voters: BTreeMap<u64, Vec<u64>>,
}

/// All these records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardLayout {
    /// How many there are.
    pub shards: ShardCount,
    /// Of those that take buckets.
    pub weights: ShardWeights,
    /// The hints.
    pub nodes: ShardNodes,
}

impl ShardLayout {
    /// How many key shards take buckets.
    #[must_use]
    pub fn ready(&self) -> u64 {
        self.weights.0.len() as u64
    }

    /// `value` gives a record's value by its key. `None` if the count is unreadable.
    pub fn of(configured: u64, value: impl Fn(&str) -> Option<bytes::Bytes>) -> Option<Self> {
        fn parse<T: DeserializeOwned + Default>(value: Option<bytes::Bytes>) -> Option<T> {
            value.map_or_else(|| Some(T::default()), |value| serde_json::from_slice(&value).ok())
        }
        let weights = value(WEIGHTS_KEY).and_then(|value| ShardWeights::decode(&value));
        let weights = weights.unwrap_or_else(|| ShardWeights((0..configured).map(|_| 0).collect()));
        let mut shards: ShardCount = parse(value(COUNT_KEY))?;
        shards.count = shards.count.max(weights.0.len() as u64);
        Some(Self {
            shards,
            weights,
            nodes: parse(value(NODES_KEY)).unwrap_or_default(),
        })
    }
}

/// The layout by this process's copy of the system shard.
pub(super) struct KnownLayout {
    configured: u64,
    layout: RwLock<Arc<ShardLayout>>,
}

impl KnownLayout {
    pub(super) fn new(configured: u64) -> Self {
        let layout = ShardLayout::of(configured, |_| None).expect("absent records are readable");
        Self {
            configured,
            layout: RwLock::new(Arc::new(layout)),
        }
    }

    pub(super) fn get(&self) -> Arc<ShardLayout> {
        Arc::clone(&self.layout.read())
    }

    /// A copy that is being loaded again may lack the records, so only a current one lowers the count.
    pub(super) fn take(&self, copy: &SystemCopy) {
        let query = |key: &str| Query::GetRecord {
            table: KEY_SHARDS_TABLE.to_owned(),
            key: key.to_owned(),
        };
        let is_current = copy.query(&query(COUNT_KEY)).is_some();
        let layout = ShardLayout::of(self.configured, |key| match copy.query_stale(&query(key))? {
            Ok(Found::Record(record)) => Some(record?.value),
            _ => None,
        });
        let mut known = self.layout.write();
        if let Some(layout) = layout.filter(|new| is_current || new.shards.count >= known.shards.count) {
            *known = Arc::new(layout);
        }
    }
}

/// The conditions that the records are as they were read.
#[derive(Clone, Copy, Debug)]
pub struct LayoutVersions {
    /// Of [`ShardLayout::shards`].
    pub shards: RecordCondition,
    /// Of [`ShardLayout::weights`].
    pub weights: RecordCondition,
}

impl ClusterClient {
    /// Reads the layout linearizably.
    ///
    /// # Errors
    /// When the system shard does not respond, or the count is unreadable.
    pub async fn read_layout(&self, deadline: Duration) -> Result<(ShardLayout, LayoutVersions), RecordError> {
        let records = BTreeMap::from_iter(self.records(KEY_SHARDS_TABLE, "", deadline).await?);
        let layout = ShardLayout::of(self.known_layout().configured, |key| {
            Some(records.get(key)?.value.clone())
        });
        let unchanged = |key| match records.get(key) {
            Some(record) => RecordCondition::Version(record.version),
            None => RecordCondition::Absent,
        };
        let versions = LayoutVersions {
            shards: unchanged(COUNT_KEY),
            weights: unchanged(WEIGHTS_KEY),
        };
        Ok((layout.ok_or(RecordError::UnexpectedReply)?, versions))
    }

    /// # Errors
    /// When the system shard does not respond, or the record has changed.
    pub async fn put_shard_count(
        &self,
        count: &ShardCount,
        expect: RecordCondition,
        deadline: Duration,
    ) -> Result<(), RecordError> {
        let put = self.put_record(KEY_SHARDS_TABLE, COUNT_KEY, expect, versioned(count)?, deadline);
        put.await.map(drop)
    }

    /// # Errors
    /// The same.
    pub async fn put_shard_weights(
        &self,
        weights: &ShardWeights,
        expect: RecordCondition,
        deadline: Duration,
    ) -> Result<(), RecordError> {
        let put = self.put_record(KEY_SHARDS_TABLE, WEIGHTS_KEY, expect, weights.encode(), deadline);
        put.await.map(drop)
    }

    /// # Errors
    /// When the system shard does not respond.
    pub async fn put_shard_nodes(&self, nodes: &ShardNodes, deadline: Duration) -> Result<(), RecordError> {
        let put = self.put_record(
            KEY_SHARDS_TABLE,
            NODES_KEY,
            RecordCondition::Any,
            versioned(nodes)?,
            deadline,
        );
        put.await.map(drop)
    }
}

fn versioned(value: &impl Serialize) -> Result<bytes::Bytes, RecordError> {
    let mut json = serde_json::to_value(value).map_err(|_| RecordError::UnexpectedReply)?;
    json["version"] = 1.into();
    Ok(json.to_string().into())
}
