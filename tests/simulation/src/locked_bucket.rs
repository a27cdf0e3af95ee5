//! A client that sends random commands to a bucket with object lock and lifecycle rules, and checks the bucket's versions after
//! each command (LOCK-1). A command without a response may take effect late, so the checks allow for every command ever sent.
//! Most versions are encrypted. Rules move them to erasure coding, and back to replication once they are noncurrent.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::MetadataPlane;
use futures::TryStreamExt;
use ids::{PolicyId, Seq, ShardId};
use metadata::lifecycle::{Action, FilterForm, Rule, Rules};
use metadata::lock::{BucketLock, LockChange, Mode, Period, Retention};
use metadata::query::{Found, ListVersions, Query, VersionFound};
use store::Condition::Always;
use store::StorageClass::{Glacier, Standard, StandardIa};
use store::VersionSelector::{Id, Latest};
use store::{
    Bucket, ClassSetting, CompletedPart, CopyChanges, CopySource, CopyTarget, DAY_MS, Encrypt, EncryptionMethod, Key,
    NewUpload, ObjectRow, PutObject, PutPart, Storage, StoreError, Totals, Versioning,
};

use crate::cluster::{DEADLINE, Held};
use crate::store_client::{Client, body};
use crate::values::bytes_of;

const COMMANDS_PER_ROUND: usize = 12;
const PART_BYTES: usize = 7_000;
/// More than a round can take.
const MARGIN_MS: u64 = 600_000;
const PAUSE: Duration = Duration::from_millis(200);
/// The prefix of keys that are written once, and then left to the rules.
const AGEING: &str = "ageing/";

/// Repeats a request until it succeeds. The world bounds the time.
macro_rules! retry {
    ($request:expr) => {
        loop {
            if let Ok(done) = $request.await {
                break done;
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
}

#[derive(Clone, Debug)]
struct Version {
    key: Key,
    object: ObjectRow,
    latest: bool,
}

/// The bucket, and what its client has seen and requested.
pub(crate) struct LockedBucket {
    client: Client,
    bucket: Bucket,
    versions: BTreeMap<Seq, Version>,
    deleted: BTreeSet<Seq>,
    bypassed: BTreeSet<Seq>,
    released: BTreeSet<Seq>,
}

impl LockedBucket {
    pub(crate) async fn create(client: Client, held: Held) -> Self {
        let store = &client.store;
        let (bucket, _) = retry!(store.create_bucket(&client.cx(), "locked", true));
        retry!(store.enable_lock(&client.cx(), &bucket));
        let default = Some((Mode::Governance, Period::Days(2)));
        retry!(store.set_bucket_lock(&client.cx(), &bucket, BucketLock { default }));
        for (class, policy) in [(StandardIa, held.coded_policy().await), (Glacier, PolicyId(0))] {
            let setting = ClassSetting {
                policy,
                transition_bytes_min: 0,
            };
            retry!(store.set_class(&client.cx(), class, Some(setting)));
        }
        let rule = Rule {
            id: "all".to_owned(),
            enabled: true,
            form: FilterForm::Filter,
            filter: Vec::new(),
            actions: vec![
                Action::ExpireAfter(1),
                Action::ExpireNoncurrent { days: 1, keep: None },
                Action::AbortUploadsAfter(1),
                Action::MoveAt(0, StandardIa),
                Action::MoveNoncurrent {
                    days: 0,
                    keep: None,
                    class: Glacier,
                },
            ],
        };
        let rules = Rules {
            rules: vec![rule],
            ..Rules::default()
        };
        retry!(store.set_lifecycle(&client.cx(), &bucket, Some(&rules)));
        Self {
            client,
            bucket,
            versions: BTreeMap::new(),
            deleted: BTreeSet::new(),
            bypassed: BTreeSet::new(),
            released: BTreeSet::new(),
        }
    }

    pub(crate) fn shard(&self) -> ShardId {
        self.bucket.info.shard
    }

    /// Works at the time `true_ms`, whatever the clocks show.
    pub(crate) async fn round(mut self, true_ms: u64, accepts_clock: bool) -> Self {
        if accepts_clock {
            retry!(self.client.store.accept_clock(&self.client.cx()));
        }
        retry!(self.put(format!("{AGEING}{}", self.client.rng.next()).into_bytes()));
        let pass = tokio::spawn(expire(self.client.clone()));
        for _ in 0..COMMANDS_PER_ROUND {
            let outcome = self.command(true_ms).await;
            self.client.notebook.trace.event(&format!("told  {outcome:?}"));
            self.compare(true_ms).await;
        }
        pass.await.expect("a panic ends the run");
        self.compare(true_ms).await;
        for version in self.versions.values() {
            if self.is_protected(&version.object, true_ms)
                && retry!(self.read(version)) != bytes_of(version.object.size)
            {
                self.client.broke(format!("LOCK-1: other bytes in {version:?}"));
            }
        }
        self
    }

    /// Releases all legal holds and runs a pass. Also returns whether the bucket is empty.
    pub(crate) async fn release(mut self, true_ms: u64) -> (Self, bool) {
        let client = self.client.clone();
        retry!(client.store.accept_clock(&client.cx()));
        for (seq, version) in &self.versions {
            if version.object.extensions.lock().legal_hold == Some(true) {
                self.released.insert(*seq);
                let (cx, key, off) = (client.cx(), version.key.clone(), LockChange::LegalHold(false));
                // The next call repeats a release that failed.
                drop(client.store.change_lock(&cx, &self.bucket, key, Id(*seq), off).await);
            }
        }
        expire(client.clone()).await;
        self.compare(true_ms).await;
        let (_, totals) = retry!(client.store.bucket_state(&client.cx(), &self.bucket));
        let tiers = retry!(
            client
                .store
                .class_totals(&client.cx(), std::slice::from_ref(&*self.bucket.info))
        );
        let backlog = client.store.lifecycle_backlog(&client.cx()).await;
        (
            self,
            totals == Totals::default() && tiers[0].len() == 1 && backlog.moves.is_empty(),
        )
    }

    /// Ends when the bucket's shard has no stream left.
    pub(crate) async fn reclaimed(self, held: Held) {
        loop {
            let found = retry!(held.client.query(self.shard(), Query::Summary, DEADLINE));
            if matches!(found, Ok(Found::Summary(summary)) if summary.streams + summary.reclaim_streams == 0) {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn command(&mut self, true_ms: u64) -> Result<(), StoreError> {
        let (store, rng, bucket) = (&self.client.store, &self.client.rng, &self.bucket);
        let other = format!("key/{}", rng.below(3)).into_bytes();
        let targets: Vec<&Version> = self
            .versions
            .values()
            .filter(|one| !one.key.starts_with(AGEING.as_bytes()))
            .collect();
        let Some((key, seq)) = rng.pick(&targets).map(|one| (one.key.clone(), one.object.seq)) else {
            return self.put(other).await;
        };
        let (mut cx, kind) = (self.client.cx(), rng.below(21));
        cx.bypass_governance = kind < 8 && rng.chance(300);
        self.bypassed.extend(cx.bypass_governance.then_some(seq));
        self.client
            .notebook
            .trace
            .event(&format!("op    {kind} on {seq:?}, bypass {}", cx.bypass_governance));
        let pairs = vec![("note".to_owned(), rng.next().to_string())];
        match kind {
            0..4 => {
                self.deleted.insert(seq);
                store.delete_object(&cx, bucket, key, Id(seq), Always).await.map(drop)
            }
            4..8 => {
                let mode = if rng.chance(600) {
                    Mode::Compliance
                } else {
                    Mode::Governance
                };
                let until_ms = true_ms + rng.below(4 * DAY_MS);
                let change = LockChange::Retention(rng.chance(800).then_some(Retention { mode, until_ms }));
                store.change_lock(&cx, bucket, key, Id(seq), change).await
            }
            8 => {
                let is_on = rng.chance(700);
                self.released.extend((!is_on).then_some(seq));
                store
                    .change_lock(&cx, bucket, key, Id(seq), LockChange::LegalHold(is_on))
                    .await
            }
            9 => store.delete_object(&cx, bucket, key, Latest, Always).await.map(drop),
            10 => store.set_tags(&cx, bucket, key, Id(seq), pairs).await,
            11 => store.post_object(&cx, bucket, key, Vec::new(), pairs, Vec::new()).await,
            12 => {
                let mode = if rng.chance(500) {
                    Mode::Compliance
                } else {
                    Mode::Governance
                };
                let default = Some((mode, Period::Days(3)));
                store.set_bucket_lock(&cx, bucket, BucketLock { default }).await?;
                store.set_versioning(&cx, bucket, Versioning::Suspended).await
            }
            13 | 18 | 19 => {
                let from = CopySource {
                    bucket: bucket.clone(),
                    key,
                    version: Id(seq),
                    condition: Always,
                    customer_key: None,
                };
                let to = CopyTarget {
                    bucket: bucket.clone(),
                    key: other,
                    condition: Always,
                    storage: self.storage(),
                };
                store
                    .copy_object(&cx, from, to, CopyChanges::default(), None)
                    .await
                    .map(drop)
            }
            14 | 15 | 20 => self.upload(other, kind != 15).await,
            _ => self.put(other).await,
        }
    }

    fn storage(&self) -> Storage {
        let rng = &self.client.rng;
        Storage {
            encrypt: rng.chance(750).then_some(Encrypt::Managed(EncryptionMethod::Cluster)),
            class: if rng.chance(100) { StandardIa } else { Standard },
            hides_md5: false,
        }
    }

    async fn put(&self, key: Key) -> Result<(), StoreError> {
        let (store, cx, size) = (&self.client.store, self.client.cx(), self.client.rng.within(1..10_000));
        let put = PutObject {
            length: Some(size),
            storage: self.storage(),
            ..PutObject::plain()
        };
        store
            .put_object(&cx, &self.bucket, key, put, body(size))
            .await
            .map(drop)
    }

    async fn upload(&self, key: Key, completes: bool) -> Result<(), StoreError> {
        let (store, cx, bucket) = (&self.client.store, self.client.cx(), &self.bucket);
        let (bytes, mut parts) = (bytes_of(self.client.rng.within(1..20_000)), Vec::new());
        let (id, _) = store
            .create_upload_with(&cx, bucket, key.clone(), NewUpload::default(), self.storage())
            .await?;
        for (number, part) in (1..).zip(bytes.chunks(PART_BYTES)) {
            let put = PutPart {
                length: Some(part.len() as u64),
                digests: Vec::new(),
                finish: Box::new(|_| Ok(None)),
                customer_key: None,
            };
            let body = Box::pin(futures::stream::iter([Ok(bytes::Bytes::copy_from_slice(part))]));
            let md5 = store
                .put_part(&cx, bucket, key.clone(), id, number, put, body)
                .await?
                .md5;
            parts.push(CompletedPart {
                number,
                md5,
                checksum: None,
            });
        }
        if completes {
            store.complete_upload(&cx, bucket, key, id, parts, Always, None).await?;
        }
        Ok(())
    }

    async fn read(&self, version: &Version) -> Result<Vec<u8>, StoreError> {
        let (store, cx, id) = (&self.client.store, self.client.cx(), Id(version.object.seq));
        let reader = store.open_object(&cx, &self.bucket, &version.key, id).await?;
        // A piece that is kept would keep its share of the readers' memory.
        reader
            .read(0..u64::MAX)
            .map_ok(|piece| piece.to_vec())
            .try_concat()
            .await
    }

    fn binding_retention(&self, object: &ObjectRow, true_ms: u64) -> Option<Retention> {
        let retention = object.extensions.lock().retention?;
        let is_bypassed = retention.mode == Mode::Governance && self.bypassed.contains(&object.seq);
        (retention.until_ms > true_ms + MARGIN_MS && !is_bypassed).then_some(retention)
    }

    fn is_protected(&self, object: &ObjectRow, true_ms: u64) -> bool {
        let is_held = object.extensions.lock().legal_hold == Some(true) && !self.released.contains(&object.seq);
        is_held || self.binding_retention(object, true_ms).is_some()
    }

    /// Whether a version may have become `after` by the time `true_ms`.
    fn may_become(&self, before: &Version, after: Option<&Version>, true_ms: u64) -> bool {
        let old = &before.object;
        let is_aged = old.modified_ms + DAY_MS <= true_ms + MARGIN_MS;
        let is_protected = self.is_protected(old, true_ms);
        let Some(Version { key, object, latest }) = after else {
            return !is_protected && (is_aged || self.deleted.contains(&old.seq));
        };
        let retention = object.extensions.lock().retention;
        let is_kept =
            |old: Retention| retention.is_some_and(|new| new.mode == old.mode && new.until_ms >= old.until_ms);
        let content = ObjectRow {
            body: old.body.clone(),
            tags: old.tags.clone(),
            extensions: old.extensions.clone(),
            ..object.clone()
        };
        (!is_protected || (content == *old && self.is_protected(object, true_ms)))
            && object.extensions.encryption() == old.extensions.encryption()
            && object.extensions.class() >= old.extensions.class()
            && self.binding_retention(old, true_ms).is_none_or(is_kept)
            && (*latest || is_aged || !key.starts_with(AGEING.as_bytes()))
    }

    async fn compare(&mut self, true_ms: u64) {
        let list = ListVersions {
            limit: 1000,
            ..ListVersions::default()
        };
        let page = retry!(
            self.client
                .store
                .list_versions(&self.client.cx(), &self.bucket, list.clone())
        );
        let mut versions = BTreeMap::new();
        for (key, found) in page.entries {
            if let VersionFound::Object { object, latest } = found {
                let is_new = !self.versions.contains_key(&object.seq);
                if object.null || (is_new && object.extensions.lock().retention.is_none()) {
                    self.client.broke(format!("LOCK-1: {object:?} was written unprotected"));
                }
                versions.insert(object.seq, Version { key, object, latest });
            }
        }
        for (seq, before) in &self.versions {
            let after = versions.get(seq);
            if let Some(after) = after.filter(|after| after.object.body != before.object.body) {
                self.client
                    .notebook
                    .trace
                    .event(&format!("moved {seq:?} to {:?}", after.object.body));
            }
            if !self.may_become(before, after, true_ms) {
                self.client
                    .broke(format!("LOCK-1: at {true_ms}, {before:?} became {after:?}"));
            }
        }
        self.versions = versions;
    }
}

/// Two workers run the due passes and moves, even after a jump: the shard must refuse the passes then.
async fn expire(client: Client) {
    let (store, first, second) = (&client.store, client.cx(), client.cx());
    let due = store.lifecycle_backlog(&first).await.due;
    let one = store.run_lifecycle(&first, due.clone(), DEADLINE);
    futures::future::join(one, store.run_lifecycle(&second, due, DEADLINE)).await;
    for shard in store.lifecycle_backlog(&first).await.moves.into_keys() {
        // The first worker may die in the middle of a move, which a later round finishes.
        let life = Duration::from_millis(client.rng.within(1..1_000));
        let one = tokio::time::timeout(life, store.move_queued(&first, shard));
        drop(futures::future::join(one, store.move_queued(&second, shard)).await);
    }
}
