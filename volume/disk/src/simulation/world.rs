//! A cluster in memory with a reliable observer, which checks the records independently of the code that keeps them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clock::threads::{BlockingWork, Pace};
use clock::{Rng, SeededRng};
use metadata::command::Command;
use metadata::query::{Found, Query};
use store::testing::{Cluster, Shape};
use store::{BodyPlace, ListObjects, PAGE_MAX, PolicyId, PolicyKind, Record, RequestId, ShardId};

use super::network::Random;
use crate::page::{Page, Slot};
use crate::records::{DiskRecord, FamilyRecord, Layer, decode};
use crate::{BLOCK, Disks, names};

pub(super) const SHARD: ShardId = ShardId(1);
pub(super) const POLICIES: [PolicyId; 2] = [PolicyId(0), PolicyId(1)];

pub(super) struct World {
    pub(super) cluster: Cluster,
    pub(super) disks: Disks,
    pub(super) random: Random,
}

struct Instantly;

impl Pace for Instantly {
    fn takes(&self, _: BlockingWork) -> Duration {
        Duration::ZERO
    }
}

/// Each block is its tag, repeated; tag 0 gives zeros.
pub(super) fn bytes_of(tags: &[u32]) -> Bytes {
    let blocks: Vec<_> = tags.iter().map(|tag| tag.to_be_bytes().repeat(BLOCK / 4)).collect();
    blocks.concat().into()
}

pub(super) fn tags_of(bytes: &[u8]) -> Vec<u32> {
    let tag = |block: &[u8]| u32::from_be_bytes(*block.first_chunk().unwrap());
    let tags: Vec<_> = bytes.chunks(BLOCK).map(tag).collect();
    assert!(bytes_of(&tags) == bytes, "a block is torn");
    tags
}

fn family_of(name: &[u8]) -> u128 {
    u128::from_be_bytes(*name[1..].first_chunk().unwrap())
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        clock::threads::simulate(Arc::new(Instantly));
        let cluster = Cluster::new(Shape {
            nodes: 1,
            replicas: 1,
            key_shards: 1,
            ..Shape::default()
        });
        cluster.data.add_policy("other", PolicyKind::Replicated { copies: 1 });
        let random = Random(Arc::new(SeededRng::new(seed << 8)));
        let disks = Disks::new(cluster.store.clone(), Arc::new(cluster.clock.clone()), random.0.clone());
        Self { cluster, disks, random }
    }

    pub(super) fn execute(&self, command: Command) {
        let request = RequestId::new(self.disks.clock.now_ms(), self.random.0.u128());
        self.cluster.metadata.execute(SHARD, request, command).unwrap();
    }

    /// Removes the blobs of deleted objects without any delay.
    pub(super) async fn reclaim(&self) {
        let (until_ms, limit) = (u64::MAX, 256);
        let Ok(Found::Reclaim(due)) = self.cluster.metadata.look(SHARD, &Query::Reclaim { until_ms, limit }) else {
            panic!("no reclaim queue")
        };
        let data = &self.cluster.data;
        for (entry, row) in due {
            data.lose(data.devices()[0], client::chunk_key(&row.stream, 0)).await;
            self.execute(Command::Reclaimed { entries: vec![entry] });
        }
    }

    /// All records at one moment.
    pub(super) async fn records(&self) -> BTreeMap<Vec<u8>, Record> {
        let mut all = BTreeMap::new();
        for pool in self.disks.pools().await.unwrap() {
            let query = Query::BucketRecords {
                bucket: pool.bucket.info.id,
                prefix: Vec::new(),
                after: None,
                limit: PAGE_MAX,
            };
            let Ok(Found::BucketRecords { records, more: false }) = self.cluster.metadata.look(SHARD, &query) else {
                panic!("too many records")
            };
            let is_fence = |name: &[u8]| name.starts_with(store::FENCE_PREFIX);
            all.extend(records.into_iter().filter(|(name, _)| !is_fence(name)));
        }
        all
    }

    pub(super) async fn objects(&self) -> u64 {
        let mut objects = 0;
        for pool in self.disks.pools().await.unwrap() {
            let state = self
                .cluster
                .store
                .bucket_state(&self.cluster.request(), &pool.bucket)
                .await;
            objects += state.unwrap().1.objects;
        }
        objects
    }

    /// The counters must equal the blocks that pages refer to; once `settled`, the blocks that disks read.
    pub(super) async fn check_counters(&self, settled: bool) {
        let records = self.records().await;
        let of_kind = |kind| records.range(vec![kind]..vec![kind + 1]);
        let mut pages = BTreeMap::<_, Vec<(Layer, &Record)>>::new();
        for (name, record) in of_kind(names::PAGE) {
            let versions = pages.entry((family_of(name), names::number_of(name))).or_default();
            versions.extend(names::layer_of(name).map(|layer| (layer, record)));
        }
        let mut blocks = BTreeMap::<_, BTreeSet<u16>>::new();
        for ((family, _), mut versions) in pages {
            if settled {
                let disks = of_kind(names::DISK).filter(|(name, _)| family_of(name) == family);
                let chains = disks.map(|(_, disk)| decode::<DiskRecord>(&disk.value).unwrap().chain);
                let below = |top: &Layer| {
                    versions
                        .iter()
                        .find(|(at, _)| at.disk == top.disk && at <= top)
                        .copied()
                };
                versions = chains.filter_map(|chain| chain.iter().find_map(below)).collect();
            }
            for slot in versions
                .iter()
                .flat_map(|(_, record)| Page::decode(&record.value).unwrap().slots)
            {
                if let Slot::Data { object, index, .. } = slot {
                    blocks.entry((family, object)).or_default().insert(index);
                }
            }
        }
        let expected: Vec<_> = blocks
            .iter()
            .map(|(object, blocks)| (*object, blocks.len() as u64))
            .collect();
        let counted: Vec<_> = of_kind(names::LIVE)
            .map(|(name, record)| ((family_of(name), names::number_of(name).unwrap()), record.count()))
            .collect();
        assert_eq!(counted, expected, "live blocks by object; settled: {settled}");
        if settled {
            let sum = |kind| of_kind(kind).map(|(_, record)| record.count()).sum::<u64>();
            assert!(sum(names::STORED) * 2 <= sum(names::LIVE) * 3);
            assert_eq!(self.objects().await, counted.len() as u64);
        }
    }

    pub(super) async fn settle(&self) {
        self.disks.settle().await.unwrap();
        self.check_counters(true).await;
        let records = self.records().await;
        for (family, policy) in self.policies().await {
            let record: FamilyRecord = decode(&records[&names::family(family)].value).unwrap();
            assert_eq!(policy, record.policy, "an object of family {family}");
        }
    }

    /// The family and policy of each object on the data disks.
    pub(super) async fn policies(&self) -> Vec<(u128, PolicyId)> {
        let (mut found, cx) = (Vec::new(), self.disks.context());
        for pool in self.disks.pools().await.unwrap() {
            let list = ListObjects {
                limit: PAGE_MAX,
                ..ListObjects::default()
            };
            for (key, row) in self
                .disks
                .store
                .list_objects(&cx, &pool.bucket, list)
                .await
                .unwrap()
                .entries
            {
                if let BodyPlace::Stream(stream) = row.body {
                    found.push((names::object_of_key(&key).unwrap().0, stream.policy));
                }
            }
        }
        found
    }

    pub(super) async fn check_empty(&self) {
        self.cluster.clock.advance_ms(8 * store::DAY_MS);
        self.disks.sweep().await.unwrap();
        let kinds: String = self.records().await.keys().map(|name| char::from(name[0])).collect();
        assert_eq!((kinds.as_str(), self.objects().await), ("", 0));
    }
}
