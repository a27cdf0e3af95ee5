//! Numbered writes to every shard, which are never overwritten. The numbers in a replica show which writes it has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::MetadataPlane;
use ids::ShardId;
use metadata::PAGE_MAX;
use metadata::command::RecordCondition;
use metadata::query::{Answer, Found, ListObjects, Query};
use parking_lot::Mutex;
use store::{Bucket, PutObject};

use crate::cluster::{DEADLINE, Held, KEY_SHARDS};
use crate::store_client::body;

const TABLE: &str = "ledger";
const WRITE_PAUSE: Duration = Duration::from_millis(400);
/// Small enough to be stored in the shard itself.
const OBJECT_BYTES: u64 = 10;

pub(crate) type Numbers = BTreeSet<u64>;

/// The writes to one shard; clones share them.
#[derive(Clone)]
pub(crate) struct Ledger {
    pub(crate) shard: ShardId,
    /// The system shard gets records instead of objects.
    bucket: Option<Bucket>,
    pub(crate) writes: Arc<Mutex<Writes>>,
}

#[derive(Default)]
pub(crate) struct Writes {
    /// The first number that was not sent yet.
    pub(crate) next: u64,
    pub(crate) acknowledged: Numbers,
}

impl Ledger {
    /// One for each shard.
    pub(crate) async fn create_all(held: Held) -> Vec<Self> {
        let mut buckets = BTreeMap::from([(ShardId::SYSTEM, None)]);
        let mut number = 0;
        while buckets.len() as u64 <= KEY_SHARDS {
            number += 1;
            let name = format!("ledger-{number}");
            if let Ok((bucket, _)) = held.store.create_bucket(&held.cx(), &name, false).await {
                buckets.insert(bucket.info.shard, Some(bucket));
            }
        }
        let ledger = |(shard, bucket)| Self {
            shard,
            bucket,
            writes: Arc::default(),
        };
        buckets.into_iter().map(ledger).collect()
    }

    /// Writes until one listing is full.
    pub(crate) async fn write(self, held: Held) {
        for number in 0..PAGE_MAX as u64 {
            self.writes.lock().next = number + 1;
            let key = number.to_string();
            let written = if let Some(bucket) = &self.bucket {
                let (cx, put, body) = (held.cx(), PutObject::plain(), body(OBJECT_BYTES));
                held.store.put_object(&cx, bucket, key.into(), put, body).await.is_ok()
            } else {
                let (expect, value) = (RecordCondition::Any, Bytes::new());
                let put = held.client.put_record(TABLE, &key, expect, value, DEADLINE);
                put.await.is_ok()
            };
            if written {
                self.writes.lock().acknowledged.insert(number);
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
    }

    /// The query that lists the writes.
    pub(crate) fn listing(&self) -> Query {
        match &self.bucket {
            Some(bucket) => Query::ListObjects(ListObjects {
                bucket: bucket.info.id,
                limit: PAGE_MAX,
                ..ListObjects::default()
            }),
            None => Query::ListRecords {
                table: TABLE.to_owned(),
                after: None,
                limit: PAGE_MAX,
            },
        }
    }

    /// What the shard holds, by a linearizable read.
    pub(crate) async fn read(self, held: Held) -> Numbers {
        loop {
            if let Ok(listed) = held.client.query(self.shard, self.listing(), DEADLINE).await {
                return numbers(listed);
            }
            tokio::time::sleep(WRITE_PAUSE).await;
        }
    }
}

/// The numbers in the response to [`Ledger::listing`].
pub(crate) fn numbers(listed: Answer) -> Numbers {
    let number = |key: &[u8]| String::from_utf8_lossy(key).parse().expect("keys are numbers");
    match listed {
        Ok(Found::Objects(page)) => page.entries.iter().map(|(key, _)| number(key)).collect(),
        Ok(Found::Records { records, .. }) => records.iter().map(|(key, _)| number(key.as_bytes())).collect(),
        _ => Numbers::new(),
    }
}
