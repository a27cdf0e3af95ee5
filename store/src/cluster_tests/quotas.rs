//! The parts of incomplete uploads count towards a quota, whichever API set it.

use std::sync::Arc;
use std::time::Duration;

use ids::MultipartId;

use super::encryption::CODED;
use super::multipart::{named, small_parts};
use super::pattern;
use crate::testing::{Cluster, START_MS, Shape};
use crate::{
    Bucket, ClassSetting, NewUpload, ProjectQuotas, Quota, QuotaScope, RecordCondition, Storage, StorageClass,
    StoreError,
};

const FULL: StoreError = StoreError::QuotaExceeded;

fn bytes(most: u64) -> Quota {
    Quota {
        bytes: Some(most),
        objects: None,
    }
}

/// A cluster where a project's record is its limit in digits.
pub(super) fn with_quotas() -> Cluster {
    let read = |record: &[u8], scope: QuotaScope<'_>| match scope {
        QuotaScope::Project => bytes(String::from_utf8_lossy(record).parse().unwrap()),
        QuotaScope::FirstPolicy | QuotaScope::Policy(_) => Quota::default(),
    };
    let mut shape: Shape = small_parts();
    shape.options.project_quotas = Some(ProjectQuotas {
        table: "quotas",
        read: Arc::new(read),
    });
    Cluster::new(shape)
}

impl Cluster {
    pub(super) async fn limit_bucket(&self, bucket: &Bucket, most: u64) {
        let (cx, quota) = (self.request(), bytes(most).encode());
        let told = self.store.set_document(&cx, bucket, Quota::DOCUMENT, quota).await;
        told.unwrap();
    }

    pub(super) async fn limit_project(&self, most: u64) {
        let (cx, record) = (self.request(), most.to_string().into());
        let kept = self
            .store
            .put_record(&cx, "quotas", &cx.project, RecordCondition::Any, record)
            .await;
        kept.unwrap();
    }

    async fn abort(&self, bucket: &Bucket, upload: MultipartId) {
        let cx = self.request();
        let aborted = self.store.abort_upload(&cx, bucket, b"k".to_vec(), upload).await;
        aborted.unwrap();
    }
}

/// Of 10,000 bytes 1,000 are an object's. Uploads go to both places, which may be one bucket.
async fn unfinished_parts_take_the_room(cluster: &Cluster, one: &Bucket, other: &Bucket) {
    let part = async |bucket, upload, number, len| {
        let part = cluster.part(bucket, upload, number, &pattern(len, 1)).await;
        part.map(|part| (number, part))
    };
    let first = cluster.begin(one, None).await;
    part(one, first, 1, 5000).await.unwrap();
    let second = cluster.begin(other, None).await;
    assert_eq!(part(other, second, 1, 4001).await, Err(FULL));
    part(other, second, 1, 4000).await.unwrap();
    assert_eq!(cluster.try_begin(one).await, Err(FULL));

    // Its client did not hear the answer, and sends it again.
    let (number, last) = part(one, first, 1, 5000).await.unwrap();
    assert_eq!(part(one, first, 1, 5001).await, Err(FULL));
    assert_eq!(part(one, first, 2, 1).await, Err(FULL));

    // What became an object counts once, and what was given up no more.
    let parts = vec![named(number, &last)];
    cluster.complete(one, first, parts, None).await.unwrap();
    assert_eq!(part(other, second, 2, 1).await, Err(FULL));
    cluster.abort(other, second).await;
    let third = cluster.begin(one, None).await;
    assert_eq!(part(one, third, 1, 4001).await, Err(FULL));
    part(one, third, 1, 4000).await.unwrap();
    assert_eq!(cluster.try_begin(other).await, Err(FULL));

    // The same when its time is over.
    cluster.clock.set_ms(START_MS + 7_200_000);
    let ended = cluster
        .store
        .end_old_uploads(&cluster.request(), Duration::from_secs(3600))
        .await;
    assert_eq!(ended, Ok(1));
    cluster.begin(other, None).await;
}

#[tokio::test(start_paused = true)]
async fn unfinished_parts_take_room_in_a_bucket() {
    let cluster = with_quotas();
    let bucket = cluster.bucket("b").await;
    cluster.put(&bucket, "a", &pattern(1000, 1)).await.unwrap();
    cluster.limit_bucket(&bucket, 10_000).await;
    unfinished_parts_take_the_room(&cluster, &bucket, &bucket).await;
}

#[tokio::test(start_paused = true)]
async fn unfinished_parts_take_room_in_all_buckets_of_a_project() {
    let cluster = with_quotas();
    let (one, other) = (cluster.bucket("one").await, cluster.bucket("other").await);
    cluster.put(&one, "a", &pattern(1000, 1)).await.unwrap();
    cluster.limit_project(10_000).await;
    unfinished_parts_take_the_room(&cluster, &one, &other).await;
}

/// Objects ask for the room that other objects leave: nobody has to find and end an old upload first.
#[tokio::test(start_paused = true)]
async fn unfinished_parts_keep_no_object_out() {
    let cluster = with_quotas();
    let bucket = cluster.bucket("b").await;
    cluster.limit_bucket(&bucket, 10_000).await;
    cluster.limit_project(10_000).await;
    let upload = cluster.begin(&bucket, None).await;
    cluster.part(&bucket, upload, 1, &pattern(10_000, 1)).await.unwrap();
    cluster.put(&bucket, "a", &pattern(10_000, 1)).await.unwrap();
    assert_eq!(cluster.put(&bucket, "b", b"x").await, Err(FULL));
}

/// The upload's row and the bucket's are read for each part. Only where there is a quota anything is added up.
#[tokio::test(start_paused = true)]
async fn without_a_quota_a_part_costs_the_same_whatever_is_unfinished() {
    let cluster = with_quotas();
    let bucket = cluster.bucket("b").await;
    let upload = cluster.begin(&bucket, None).await;
    for number in 1..=20 {
        let asked = cluster.metadata.queries();
        cluster.part(&bucket, upload, number, b"x").await.unwrap();
        assert_eq!(cluster.metadata.queries() - asked, 2, "part {number}");
        cluster.begin(&bucket, None).await;
    }
}

#[tokio::test(start_paused = true)]
async fn unfinished_parts_take_room_under_the_policy_of_their_class() {
    let read = |_: &[u8], scope: QuotaScope<'_>| match scope {
        QuotaScope::Project => Quota::default(),
        QuotaScope::FirstPolicy | QuotaScope::Policy(_) => bytes(10_000),
    };
    let mut shape: Shape = small_parts();
    shape.options.project_quotas = Some(ProjectQuotas {
        table: "quotas",
        read: Arc::new(read),
    });
    let cluster = Cluster::new(shape);
    let setting = ClassSetting {
        policy: cluster.data.add_policy("cold", CODED),
        transition_bytes_min: 0,
    };
    let (bucket, class) = (cluster.bucket("b").await, StorageClass::StandardIa);
    cluster
        .store
        .set_class(&cluster.request(), class, Some(setting))
        .await
        .unwrap();
    cluster.limit_project(10_000).await;
    let part = async |upload, number, len| cluster.part(&bucket, upload, number, &pattern(len, 1)).await.map(drop);

    let (cx, storage) = (
        cluster.request(),
        Storage {
            class,
            ..Storage::default()
        },
    );
    let begun = cluster
        .store
        .create_upload_with(&cx, &bucket, b"k".to_vec(), NewUpload::default(), storage);
    let (cold, _) = begun.await.unwrap();
    part(cold, 1, 6000).await.unwrap();
    assert_eq!(part(cold, 2, 4001).await, Err(FULL));

    let standard = cluster.begin(&bucket, None).await;
    part(standard, 1, 6000).await.unwrap();
    for upload in [cold, standard] {
        assert_eq!(part(upload, 2, 4001).await, Err(FULL));
        part(upload, 2, 4000).await.unwrap();
    }
}
