//! The object model: buckets, objects, versions, multipart uploads, copies, listings and small records. This crate also places
//! data by the ring and does quorum I/O on the devices. It is the only interface to the cluster for the layers above.
//!
//! Knows: how a stream is split into chunks, where each chunk goes, when enough copies are synced (DUR-1), how a copy is chosen
//! and verified before it is served (INT-1), and which metadata command or query each operation needs. Must not know: HTTP, S3,
//! Swift, passwords, disks, Raft. This crate makes no decision about a key: commands carry their conditions, and the key's shard
//! evaluates them (CON-1).
//!
//! ```text
//! PUT:  body -> cutter (chunks of 4 MiB, or 128 KiB for slow clients; memory is reserved before reading)
//!            -> digests (MD5 and those requested), frame CRCs, BLAKE3 and taps: each once, in parallel with the I/O
//!            -> encryption, if the request or the bucket requires it
//!            -> chunk write: all primaries in parallel, handoffs for failed ones; continues once a quorum has it
//!            -> one commit with the stream, its under-replicated chunks, and the records that change with it
//! GET:  one query -> slices read ahead from the nearest copies, hedged, verified -> body
//! ```

mod abandoned;
mod access;
mod begun;
mod bucket;
mod bucket_records;
mod chain;
mod changes;
mod chunk_write;
mod classes;
#[cfg(test)]
mod cluster_tests;
mod context;
mod copy;
mod cutter;
mod digest;
mod encryption;
mod error;
mod fetch;
mod findings;
mod foreign;
mod fragment_quorum;
mod fragments;
mod hashing;
mod lifecycle;
mod list;
mod locate;
mod lock;
mod metrics;
mod multipart;
mod object;
mod options;
mod outbox;
mod place_again;
mod placement;
mod pool;
mod quorum;
mod quota;
mod read;
mod read_buffer;
mod recent;
mod records;
mod request;
mod short;
mod storage;
mod store;
mod sums;
mod suspects;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod timeline;
mod transition;
mod unfinished;
mod upload_buffers;
mod verify;
mod volume_buckets;
mod wanted_parts;
mod write;

pub use crate::abandoned::OpenUploads;
pub use crate::bucket::{Bucket, Created};
pub use crate::bucket_records::{ObjectChange, RecordsChanged};
pub use crate::context::RequestContext;
pub use crate::copy::{CopyOutcome, CopySource, CopyTarget};
pub use crate::encryption::{Encrypt, KeyError, KeyService, SecretKey, check_customer_key};
pub use crate::error::{Class, StoreError};
pub use crate::foreign::{ALTERED, Accept, ForeignObject, ForeignWriter};
pub use crate::lifecycle::{DuePass, LifecycleBacklog};
pub use crate::locate::{CopyState, LocateDepth, Located, LocatedChunk, LocatedCopy, LocatedStream};
pub use crate::multipart::{CompleteOutcome, PartOutcome, PutPart};
pub use crate::object::{ObjectHead, ObjectReader, PutOutcome};
pub use crate::options::{SMALL_CHUNK_BYTES, StoreOptions};
pub use crate::pool::Share;
pub use crate::quota::{ProjectQuotas, ReadQuota, Scope as QuotaScope};
pub use crate::request::{
    Body, BodyError, BodyStream, Digests, Finish, FinishPart, Finished, PutObject, Rejected, Tap, Tapped,
};
pub use crate::storage::Storage;
pub use crate::store::Store;
pub use crate::verify::{Lack, NotWhole, Verified, VerifyAfter};
pub use client::{AWS_CLASSES, Planes, Policy, PolicyKind, PolicyList};
pub use ids::{
    BadId, BlobId, BucketId, ClusterId, DeviceId, MultipartId, NodeId, PolicyId, RequestId, Seq, ShardId, WriteId,
};
pub use metadata::apply::check_condition;
pub use metadata::begun::NOTES as NOTES_OF_BEGUN;
pub use metadata::class::{ClassSetting, ClassTotals, Classes, StorageClass, Tier};
pub use metadata::command::{CompletedPart, Condition, CopyChanges, NewUpload, RecordChange, RecordCondition};
pub use metadata::encryption::{BucketEncryption, Encryption, Method as EncryptionMethod};
pub use metadata::extensions::Extensions;
pub use metadata::foreign as foreign_versions;
pub use metadata::growth::TABLES_OF_USERS;
pub use metadata::lifecycle as lifecycle_rules;
pub use metadata::lock as object_lock;
pub use metadata::model::{
    Attributes, Body as BodyPlace, BucketConfig, BucketInfo, BucketState, Change, Checksum, ChecksumAlgorithm,
    ChecksumKind, DELETE_AT, ETag, INDIRECT_ATTRIBUTES, Key, MarkerRow, ObjectRow, PartRow, ProjectId, Record, Stream,
    Totals, UploadRow, UploadState, VersionRow, VersionSelector, Versioning,
};
pub use metadata::multipart::multipart_etag;
pub use metadata::outbox as queues;
pub use metadata::query::{ListObjects, ListUploads, ListVersions, Page, VersionFound};
pub use metadata::reply::{DeleteDone as DeleteOutcome, RecordRefusal};
pub use metadata::{
    BUCKET_RECORD_BYTES_MAX, DAY_MS, FENCE_PREFIX, INLINE_BYTES_MAX, KEY_BYTES_MAX, NAMED_RECORDS_MIN, PAGE_MAX,
    PARTS_MAX, Quota, RECORD_CHANGES_BYTES_MAX, RECORD_CHANGES_MAX, RECORD_NAME_BYTES_MAX, STREAM_BYTES_MAX,
    VOLUME_PROJECT, WRITTEN_AHEAD_MS,
};
