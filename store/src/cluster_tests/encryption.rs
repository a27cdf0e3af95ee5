//! Encrypted objects: boundary sizes, stored data, keys, and the bucket's default.

use std::collections::BTreeSet;
use std::time::Duration;

use client::{DataPlane, PolicyKind};
use ids::{MultipartId, PolicyId};
use md5::{Digest, Md5};
use metadata::command::{Command, NewBody};
use metadata::encryption::PLAIN_FRAME_BYTES as FRAME;

use super::multipart::{named, small_parts};
use super::quotas::with_quotas;
use super::*;
use crate::testing::body_in_pieces;
use crate::{
    BucketEncryption, ChecksumAlgorithm, ChecksumKind, CopyChanges, CopySource, CopyTarget, Encrypt, EncryptionMethod,
    KeyError, NewUpload, ObjectRow, SecretKey, Storage,
};

pub(super) const CODED: PolicyKind = PolicyKind::ErasureCoded { data: 2, parity: 1 };

fn with(encrypt: Encrypt) -> Storage {
    Storage {
        encrypt: Some(encrypt),
        hides_md5: true,
        ..Storage::default()
    }
}

pub(super) fn sse_s3() -> Storage {
    with(Encrypt::Managed(EncryptionMethod::Cluster))
}

pub(super) fn sse_kms(name: &str) -> Storage {
    let (key_id, context) = (Some(name.to_owned()), None);
    with(Encrypt::Managed(EncryptionMethod::Kms { key_id, context }))
}

fn key(byte: u8) -> Option<SecretKey> {
    SecretKey::from_bytes(&[byte; 32])
}

fn sse_c() -> Storage {
    with(Encrypt::Customer(key(1).unwrap()))
}

impl Cluster {
    pub(super) async fn put_as(
        &self,
        bucket: &Bucket,
        storage: Storage,
        bytes: &[u8],
    ) -> Result<PutOutcome, StoreError> {
        let (cx, mut put) = (self.request(), PutObject::plain());
        (put.storage, put.length) = (storage, Some(bytes.len() as u64));
        self.store.put_object(&cx, bucket, "k".into(), put, body(bytes)).await
    }

    async fn begin_as(&self, bucket: &Bucket, storage: Storage) -> MultipartId {
        let (cx, checksum) = (
            self.request(),
            Some((ChecksumAlgorithm::Crc32, ChecksumKind::FullObject)),
        );
        let new = NewUpload {
            checksum,
            ..NewUpload::default()
        };
        let begun = self.store.create_upload_with(&cx, bucket, "k".into(), new, storage);
        begun.await.unwrap().0
    }

    /// Uploads `k` in parts of one size, and an empty one.
    pub(super) async fn upload_as(&self, bucket: &Bucket, storage: Storage, bytes: &[u8], size: usize) -> ObjectRow {
        let (upload, mut parts) = (self.begin_as(bucket, storage).await, Vec::new());
        for (number, part) in (1..).zip(bytes.chunks(size).chain([&bytes[..0]])) {
            parts.push(named(number, &self.part(bucket, upload, number, part).await.unwrap()));
        }
        self.complete(bucket, upload, parts, None).await.unwrap().object
    }

    /// Copies `k` to `copy`.
    pub(super) async fn copy_as(&self, from: &Bucket, to: &Bucket, storage: Storage) {
        let from = CopySource {
            bucket: from.clone(),
            key: "k".into(),
            version: LATEST,
            condition: Condition::Always,
            customer_key: None,
        };
        let to = CopyTarget {
            bucket: to.clone(),
            key: "copy".into(),
            condition: Condition::Always,
            storage,
        };
        let (cx, changes) = (self.request(), CopyChanges::default());
        self.store.copy_object(&cx, from, to, changes, None).await.unwrap();
    }

    pub(super) async fn row(&self, bucket: &Bucket, key: &str) -> ObjectRow {
        self.open(bucket, key).await.unwrap().head.object
    }

    async fn check_ranges(&self, bucket: &Bucket, bytes: &[u8]) {
        let size = bytes.len();
        let borders = [0, 1, FRAME - 1, FRAME, 2 * FRAME + 1, size.saturating_sub(1), size];
        let borders = BTreeSet::from(borders.map(|at| at.min(size)));
        for &start in &borders {
            for &end in borders.range(start..) {
                let read = self.get_range(bucket, "k", start as u64..end as u64).await;
                assert!(read.unwrap() == bytes[start..end], "{start}..{end} of {size}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_size_and_range_reads_back() {
    for (policy, chunk_bytes, slice_bytes) in [(0, 256 << 10, 5000), (1, 256 << 10, 1 << 20), (0, 4 << 20, 1 << 20)] {
        let mut shape = small_parts();
        (shape.options.chunk_bytes, shape.options.read_slice_bytes) = (chunk_bytes, slice_bytes);
        let cluster = Cluster::new(shape);
        cluster.data.add_policy("coded", CODED);
        let (store, cx) = (&cluster.store, cluster.request());
        let (bucket, _) = store
            .create_bucket_under(&cx, "b", true, PolicyId(policy))
            .await
            .unwrap();
        for size in [1, 4096, FRAME, 2 * FRAME, 4 * FRAME]
            .into_iter()
            .flat_map(|at| at - 1..=at + 1)
        {
            let bytes = pattern(size, 1);
            for (length, piece) in [
                (None, FRAME),
                (None, 7001),
                (Some(size as u64), size),
                (Some(size as u64), FRAME),
            ] {
                let put = PutObject {
                    length,
                    storage: sse_s3(),
                    ..PutObject::plain()
                };
                let done = store.put_object(&cx, &bucket, "k".into(), put, body_in_pieces(&bytes, piece));
                assert_eq!(done.await.unwrap().size, size as u64);
                assert!(cluster.get(&bucket, "k").await.unwrap() == bytes, "{size} {length:?}");
            }
            assert_eq!(
                cluster.row(&bucket, "k").await.body == crate::BodyPlace::Inline,
                size <= 4096
            );
            cluster.check_ranges(&bucket, &bytes).await;
        }
        for size in FRAME - 1..=FRAME + 1 {
            let bytes = pattern(3 * size, 2);
            cluster.upload_as(&bucket, sse_s3(), &bytes, size).await;
            cluster.check_ranges(&bucket, &bytes).await;
        }
        cluster.settle().await;
        assert_eq!(store.inner.buffers.used_bytes() + store.inner.read_pool.used_bytes(), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_tags_do_not_give_an_object_of_64_kib_a_second_chunk() {
    let cluster = Cluster::default();
    let bucket = cluster.bucket("b").await;
    cluster.put_as(&bucket, sse_s3(), &pattern(64 << 10, 1)).await.unwrap();
    assert_eq!(cluster.data.copies().await, 3);
}

/// Encrypted zeros are the key stream, so a key and nonce that are used twice show as equal blocks.
#[tokio::test(start_paused = true)]
async fn nothing_is_stored_plain_and_no_key_stream_is_used_twice() {
    let cluster = Cluster::new(small_parts());
    let (bucket, zeros) = (cluster.bucket("b").await, vec![0; 3 * FRAME]);
    let upload = cluster.begin_as(&bucket, sse_s3()).await;
    for storage in [sse_s3(), sse_s3(), sse_c(), sse_c()] {
        cluster.put_as(&bucket, storage.clone(), &zeros[..48]).await.unwrap();
        cluster.put_as(&bucket, storage, &zeros).await.unwrap();
        cluster.part(&bucket, upload, 1, &zeros).await.unwrap();
    }
    let mut stored = Vec::new();
    for (_, command) in cluster.metadata.commands() {
        if let Command::PutObject { object, .. } = command
            && let NewBody::Inline(bytes) = object.body
        {
            stored.push(bytes);
        }
    }
    let device = cluster.data.devices()[0];
    for blob in cluster.data.blobs(device).await {
        let read = cluster.data.read_blob(device, blob, 0..64, Duration::from_secs(1));
        stored.push(read.await.unwrap().bytes(0..64));
    }
    let blocks: BTreeSet<&[u8]> = stored.iter().flat_map(|bytes| bytes.chunks(16)).collect();
    assert_eq!((stored.len(), blocks.len()), (4 * 7, 4 * 7 * 4));
}

#[tokio::test(start_paused = true)]
async fn quotas_and_checksums_count_plain_bytes() {
    let (bytes, mut seen) = (pattern(140_000, 1), Vec::new());
    for storage in [Storage::default(), sse_s3()] {
        let cluster = with_quotas();
        let bucket = cluster.bucket("b").await;
        cluster.limit_bucket(&bucket, 140_000).await;
        cluster.limit_project(140_000).await;
        let row = cluster.upload_as(&bucket, storage.clone(), &bytes, 70_000).await;
        seen.push((row.size, row.etag, row.checksum.unwrap()));
        cluster.delete(&bucket, "k").await;
        cluster.put_as(&bucket, storage, &bytes).await.unwrap();
        assert_eq!(cluster.put(&bucket, "more", b"x").await, Err(StoreError::QuotaExceeded));
    }
    assert_eq!(seen[0], seen[1]);
}

#[tokio::test(start_paused = true)]
async fn a_read_needs_the_right_key_and_only_sse_s3_shows_the_md5() {
    let cluster = Cluster::default();
    let bucket = cluster.bucket("b").await;
    for (storage, key, shows_md5, error) in [
        (sse_c(), key(1), false, None),
        (sse_c(), key(2), false, Some(KeyError::CustomerKeyWrong)),
        (sse_c(), None, false, Some(KeyError::CustomerKeyMissing)),
        (sse_kms("key-1"), None, false, None),
        (sse_s3(), key(1), true, Some(KeyError::CustomerKeyUnexpected)),
        (Storage::default(), key(1), true, Some(KeyError::CustomerKeyUnexpected)),
    ] {
        let put = cluster.put_as(&bucket, storage, b"secret").await.unwrap();
        assert_eq!(put.etag.md5[..] == Md5::digest(b"secret")[..], shows_md5);
        let mut reader = cluster.open(&bucket, "k").await.unwrap();
        assert_eq!(reader.load_key(key.as_ref()).await.err(), error.clone().map(Into::into));
        let read = reader.read(0..6).try_next().await.ok().flatten();
        assert_eq!(read, (shows_md5 || error.is_none()).then(|| "secret".into()));
    }
    let upload = cluster.begin_as(&bucket, sse_c()).await;
    assert_eq!(
        cluster.part(&bucket, upload, 1, b"x").await,
        Err(KeyError::CustomerKeyMissing.into())
    );
}

#[tokio::test(start_paused = true)]
async fn a_copy_shares_data_only_under_the_same_key() {
    let cluster = Cluster::default();
    let (bucket, bytes) = (cluster.bucket("b").await, pattern(5000, 1));
    let all = [Storage::default(), sse_s3(), sse_kms("key-1"), sse_kms("key-2")];
    for (from, to) in (0..16).map(|pair| (pair / 4, pair % 4)) {
        cluster.put_as(&bucket, all[from].clone(), &bytes).await.unwrap();
        cluster.copy_as(&bucket, &bucket, all[to].clone()).await;
        let copy = cluster.row(&bucket, "copy").await;
        assert_eq!(copy.body == cluster.row(&bucket, "k").await.body, from == to);
        assert_eq!(
            copy.extensions.encryption().map(|its| its.method),
            all[to].encrypt.as_ref().map(Encrypt::method)
        );
        assert_eq!(copy.etag.md5[..] == Md5::digest(&bytes)[..], to < 2);
        assert_eq!(cluster.get(&bucket, "copy").await.unwrap(), bytes);
    }
}

#[tokio::test(start_paused = true)]
async fn the_shard_refuses_a_writer_that_does_not_know_the_default() {
    let cluster = Cluster::default();
    let (bucket, bytes) = (cluster.bucket("b").await, pattern(5000, 1));
    let (store, cx) = (&cluster.store, cluster.request());
    let default = BucketEncryption {
        blocks_customer_keys: Some(true),
        ..BucketEncryption::default()
    };
    store.set_bucket_encryption(&cx, &bucket, Some(default)).await.unwrap();
    assert_eq!(
        cluster.put_as(&bucket, sse_c(), &bytes).await,
        Err(KeyError::CustomerKeyBlocked.into())
    );
    store.write_default_record(&cx, &bucket, None).await.unwrap();
    assert!(matches!(
        cluster.put(&bucket, "k", &bytes).await,
        Err(StoreError::Unavailable(_))
    ));
    cluster.settle().await;
    assert_eq!(cluster.data.copies().await, 0);
    assert!(cluster.put(&bucket, "k", &bytes).await.unwrap().encryption.is_some());
    store.set_bucket_encryption(&cx, &bucket, None).await.unwrap();
    assert!(cluster.put(&bucket, "k", &bytes).await.unwrap().encryption.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_default_that_the_shard_refuses_does_not_reach_writers() {
    let cluster = Cluster::default();
    let (store, cx, bucket) = (&cluster.store, cluster.request(), cluster.bucket("b").await);
    let filler = vec![0; metadata::apply::DOCUMENTS_BYTES_MAX - 1];
    store
        .set_document(&cx, &bucket, "x", Some(filler.into()))
        .await
        .unwrap();
    let default = Some(BucketEncryption::default());
    store.set_bucket_encryption(&cx, &bucket, default).await.unwrap_err();
    assert!(
        cluster
            .put(&bucket, "k", &pattern(10, 1))
            .await
            .unwrap()
            .encryption
            .is_none()
    );
}
