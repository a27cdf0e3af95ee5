//! Storage classes, and the worker that moves objects between them.

use std::time::Duration;

use ids::PolicyId;
use metadata::command::Command;
use metadata::lifecycle::{Action, FilterForm, Rule, Rules};

use super::encryption::{CODED, sse_kms, sse_s3};
use super::multipart::small_parts;
use super::*;
use crate::StorageClass::{Standard, StandardIa};
use crate::testing::Health;
use crate::{ClassSetting, LocateDepth, Storage};

const COLD: PolicyId = PolicyId(1);
/// A claim lasts at most a day.
const DAY_MS: u64 = 10_000;

async fn with_class() -> (Cluster, Bucket) {
    let mut shape = small_parts();
    shape.options.lifecycle_day_ms = DAY_MS;
    let cluster = Cluster::new(shape);
    let setting = ClassSetting {
        policy: cluster.data.add_policy("cold", CODED),
        transition_bytes_min: 0,
    };
    let (cx, bucket) = (cluster.request(), cluster.bucket("b").await);
    cluster.store.set_class(&cx, StandardIa, Some(setting)).await.unwrap();
    (cluster, bucket)
}

impl Cluster {
    async fn queue_all(&self, bucket: &Bucket) {
        let (store, cx, mut rules) = (&self.store, self.request(), Rules::default());
        rules.rules.push(Rule {
            id: "r".to_owned(),
            enabled: true,
            form: FilterForm::Filter,
            filter: Vec::new(),
            actions: vec![Action::MoveAt(0, StandardIa)],
        });
        store.set_lifecycle(&cx, bucket, Some(&rules)).await.unwrap();
        let due = store.lifecycle_backlog(&cx).await.due;
        store.run_lifecycle(&cx, due, Duration::from_secs(60)).await;
    }

    /// Runs a worker after all earlier claims have expired.
    async fn run_mover(&self, bucket: &Bucket) {
        self.clock.advance_ms(DAY_MS);
        self.store
            .move_queued(&self.request(), bucket.info.shard)
            .await
            .unwrap();
    }

    /// Removes the blobs of ended streams, and returns the policies of all others.
    async fn reclaim(&self, bucket: &Bucket) -> Vec<PolicyId> {
        self.settle().await;
        let (shard, until_ms, limit) = (bucket.info.shard, u64::MAX, 1000);
        let Ok(Found::Reclaim(ended)) = self.metadata.look(shard, &Query::Reclaim { until_ms, limit }) else {
            panic!("no reclaim queue")
        };
        let (entries, mut left) = (ended.iter().map(|(entry, _)| *entry).collect::<Vec<_>>(), Vec::new());
        for device in self.data.devices() {
            for blob in self.data.blobs(device).await {
                match entries.iter().any(|entry| entry.write == blob.id.write) {
                    true => self.data.lose(device, blob).await,
                    false => left.push(blob.id.policy()),
                }
            }
        }
        self.store
            .propose(&self.request(), shard, Command::Reclaimed { entries })
            .await
            .unwrap();
        left.dedup();
        left
    }
}

#[tokio::test(start_paused = true)]
async fn puts_uploads_and_copies_are_stored_and_counted_by_class() {
    let ((cluster, bucket), bytes) = (with_class().await, pattern(10_000, 1));
    let of = |class| Storage {
        class,
        ..Storage::default()
    };
    let existing = "STANDARD, STANDARD_IA".to_owned();
    let refused = cluster.put_as(&bucket, of(crate::StorageClass::Glacier), &bytes).await;
    assert_eq!(refused, Err(StoreError::UnmappedClass { existing }));
    cluster.put_as(&bucket, of(StandardIa), &bytes).await.unwrap();
    cluster.copy_as(&bucket, &bucket, of(StandardIa)).await;
    cluster.upload_as(&bucket, of(StandardIa), &bytes, 5000).await;
    assert_eq!(cluster.reclaim(&bucket).await, [COLD]);
    cluster.copy_as(&bucket, &bucket, of(Standard)).await;
    let totals = cluster
        .store
        .class_totals(&cluster.request(), std::slice::from_ref(&*bucket.info))
        .await
        .unwrap();
    let totals: Vec<_> = totals[0].iter().map(|(tier, sum)| (tier.class, sum.bytes)).collect();
    assert_eq!(totals, [(Standard, 10_000), (StandardIa, 10_000)]);
    cluster.delete(&bucket, "k").await;
    assert_eq!(cluster.reclaim(&bucket).await, [PolicyId(0)]);
}

#[tokio::test(start_paused = true)]
async fn an_encrypted_copy_outlives_its_first_bucket_and_moves_despite_a_full_quota() {
    let ((cluster, first), bytes) = (with_class().await, pattern(140_000, 1));
    let others = [cluster.bucket("c").await, cluster.bucket("d").await];
    cluster.upload_as(&first, sse_s3(), &bytes, 70_000).await;
    for bucket in &others {
        cluster.copy_as(&first, bucket, sse_s3()).await;
    }
    cluster.delete(&first, "k").await;
    cluster.store.delete_bucket(&cluster.request(), &first).await.unwrap();
    for bucket in &others {
        cluster.put_as(bucket, sse_kms("write-only"), &bytes).await.unwrap();
        cluster.limit_bucket(bucket, 1).await;
        cluster.queue_all(bucket).await;
        cluster.run_mover(bucket).await;
        cluster.reclaim(bucket).await;
        assert!(cluster.get(bucket, "copy").await.unwrap() == bytes);
        let page = cluster
            .store
            .verify(&cluster.request(), bucket, None, 10, LocateDepth::Bytes)
            .await
            .unwrap();
        assert_eq!((page.versions, page.problems.len()), (2, 0));
    }
    assert_eq!(cluster.reclaim(&first).await, [COLD]);
}

#[tokio::test(start_paused = true)]
async fn a_download_outlasts_the_blobs_of_a_moved_object_but_never_goes_on_in_another() {
    for case in 0..16 {
        let [is_encrypted, has_parts, is_replaced, is_degraded] = [1, 2, 4, 8].map(|bit| case & bit != 0);
        let ((cluster, bucket), bytes) = (with_class().await, pattern(200_000, 1));
        let storage = if is_encrypted { sse_s3() } else { Storage::default() };
        match has_parts {
            true => drop(cluster.upload_as(&bucket, storage, &bytes, 100_000).await),
            false => drop(cluster.put_as(&bucket, storage, &bytes).await.unwrap()),
        }
        let mut download = cluster.open(&bucket, "k").await.unwrap().read(7..199_000);
        let first = download.try_next().await.unwrap().unwrap();
        if is_replaced {
            cluster.put(&bucket, "k", &pattern(200_000, 2)).await.unwrap();
        }
        cluster.queue_all(&bucket).await;
        cluster.run_mover(&bucket).await;
        assert_eq!(cluster.reclaim(&bucket).await, [COLD]);
        if is_degraded {
            cluster.data.set_node_health(ids::NodeId(1), Health::Down);
        }
        let rest = download.try_collect::<Vec<_>>().await.ok();
        let is_right = rest.map(|rest| [first.to_vec(), rest.concat()].concat() == bytes[7..199_000]);
        assert_eq!(is_right, (!is_replaced).then_some(true), "case {case}");
    }
}

#[tokio::test(start_paused = true)]
async fn dur_3_a_move_that_is_interrupted_at_any_step_loses_and_leaves_nothing() {
    for (step, event) in (0..10).flat_map(|step| ["crash", "second worker", "deletion"].map(|event| (step, event))) {
        let ((cluster, bucket), bytes) = (with_class().await, pattern(4000, 1));
        cluster.upload_as(&bucket, sse_s3(), &bytes, 2000).await;
        cluster.copy_as(&bucket, &bucket, sse_s3()).await;
        cluster.queue_all(&bucket).await;
        cluster.metadata.set_delay(Duration::from_millis(10));
        let mut worker = Box::pin(cluster.run_mover(&bucket));
        tokio::time::timeout(Duration::from_millis(10 * step + 5), &mut worker)
            .await
            .unwrap_err();
        match event {
            "crash" => drop(worker),
            "deletion" => futures::join!(worker, cluster.delete(&bucket, "k")).0,
            _ => futures::join!(worker, cluster.run_mover(&bucket)).0,
        }
        cluster.settle().await;
        cluster.run_mover(&bucket).await;
        assert_eq!(cluster.reclaim(&bucket).await, [COLD], "{event} at {step}");
        assert!(
            cluster
                .store
                .lifecycle_backlog(&cluster.request())
                .await
                .moves
                .is_empty()
        );
        for key in &["k", "copy"][usize::from(event == "deletion")..] {
            assert_eq!(cluster.row(&bucket, key).await.extensions.class(), StandardIa);
            assert_eq!(cluster.get(&bucket, key).await.unwrap(), bytes);
            cluster.delete(&bucket, key).await;
        }
        assert_eq!(cluster.reclaim(&bucket).await, [], "{event} at {step}");
    }
}
