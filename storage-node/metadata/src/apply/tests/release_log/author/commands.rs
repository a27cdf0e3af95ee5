//! Chooses the next command, and the existing items that it refers to.

use bytes::Bytes;
use ids::{BucketId, MultipartId, PolicyId};

use super::{Author, ask};
use crate::command::{Command, CompletedPart, CopyChanges, RecordCondition};
use crate::model::{ChecksumAlgorithm, ChecksumKind, Key, UploadRow, Versioning};
use crate::query::{Found, ListUploads, Query};
use crate::rows::MemoryRows;

const DOCUMENTS: [&str; 3] = ["keep-deletions", "note-changes", "cors"];

impl Author {
    pub(super) fn key_command(&mut self, rows: &MemoryRows) -> Command {
        let (bucket, key) = (self.bucket(), self.key());
        match self.below(100) {
            0..=19 => Command::PutObject {
                bucket,
                key,
                condition: self.condition(),
                object: self.object(),
            },
            20..=30 => {
                let bucket = if self.one_in(4) { BucketId(4) } else { bucket };
                let (key, version) = self.version(rows, bucket);
                let (condition, owner) = (self.condition(), self.owner());
                Command::DeleteObject {
                    bucket,
                    key,
                    version,
                    condition,
                    owner,
                }
            }
            31..=38 => self.copy(rows, bucket, key),
            39..=55 => self.multipart(rows, BucketId(bucket.0.min(3)), key),
            56..=65 => self.changed_headers(rows, bucket, key),
            66..=72 => self.bucket_command(rows, bucket),
            73..=89 => self.stream_command(rows),
            90..=92 => Command::NoteChanges {
                bucket,
                keys: vec![key, self.key()],
            },
            93..=96 => {
                let after = None;
                let changes = match ask(
                    rows,
                    Query::Changes {
                        bucket,
                        after,
                        limit: 3,
                    },
                ) {
                    Some(Found::Changes { changes, .. }) => changes.iter().map(|change| change.seq).collect(),
                    _ => Vec::new(),
                };
                Command::ForgetChanges { bucket, changes }
            }
            _ => Command::Tick,
        }
    }

    fn copy(&mut self, rows: &MemoryRows, bucket: BucketId, key: Key) -> Command {
        let source_bucket = self.bucket();
        let (source_key, source_version) = self.version(rows, source_bucket);
        let metadata = self.one_in(3).then(|| (self.attributes(), Vec::new()));
        let tags = self.one_in(3).then(|| self.attributes());
        Command::CopyObject {
            source_bucket,
            source_key,
            source_version,
            source_condition: self.condition(),
            bucket,
            key,
            condition: self.condition(),
            changes: CopyChanges {
                metadata,
                tags,
                extensions: Default::default(),
            },
            owner: self.owner(),
        }
    }

    fn multipart(&mut self, rows: &MemoryRows, bucket: BucketId, key: Key) -> Command {
        let list = ListUploads {
            bucket,
            limit: 20,
            ..ListUploads::default()
        };
        let open = match ask(rows, Query::ListUploads(list)) {
            Some(Found::Uploads(page)) => page.entries,
            _ => Vec::new(),
        };
        if open.is_empty() || self.one_in(5) {
            let kind = if self.one_in(2) {
                ChecksumKind::Composite
            } else {
                ChecksumKind::FullObject
            };
            return Command::CreateUpload {
                bucket,
                key,
                upload: MultipartId::new(self.now_ms, self.requests - u128::from(self.below(2))),
                owner: self.owner(),
                attributes: self.attributes(),
                user: self.attributes(),
                tags: Vec::new(),
                checksum: self.one_in(3).then_some((ChecksumAlgorithm::Crc32, kind)),
            };
        }
        let (key, mut upload) = self.pick(&open);
        if self.one_in(20) {
            upload.id.0 += 1;
        }
        match self.below(12) {
            0 => Command::AbortUpload {
                bucket,
                key,
                upload: upload.id,
            },
            1 | 2 => self.complete(rows, bucket, key, &upload),
            _ => Command::CommitPart {
                bucket,
                key,
                upload: upload.id,
                number: u16::try_from(1 + self.below(6)).unwrap(),
                stored: self.stored(),
                md5: self.tag().md5,
                checksum: upload
                    .checksum
                    .map(|(algorithm, _)| self.checksum(algorithm, ChecksumKind::FullObject)),
            },
        }
    }

    fn complete(&mut self, rows: &MemoryRows, bucket: BucketId, key: Key, upload: &UploadRow) -> Command {
        let committed = match ask(
            rows,
            Query::Parts {
                upload: upload.id,
                after: 0,
                limit: 10,
            },
        ) {
            Some(Found::Parts(parts)) => parts,
            _ => Vec::new(),
        };
        let mut parts: Vec<CompletedPart> = Vec::new();
        for part in committed {
            let md5 = if self.one_in(20) { [9; 16] } else { part.md5 };
            let (number, checksum) = (part.number, part.checksum.map(|checksum| checksum.value));
            if !self.one_in(5) {
                parts.push(CompletedPart { number, md5, checksum });
            }
        }
        if self.one_in(20) {
            parts.reverse();
        }
        let asked = upload.checksum.map(|(algorithm, kind)| match kind {
            ChecksumKind::Composite if self.one_in(8) => (algorithm, ChecksumKind::FullObject),
            _ => (algorithm, kind),
        });
        Command::CompleteUpload {
            bucket,
            key,
            upload: upload.id,
            parts,
            condition: self.condition(),
            part_bytes_min: if self.one_in(4) { 50 } else { 0 },
            checksum: asked.map(|(algorithm, kind)| self.checksum(algorithm, kind)),
            owner: self.owner(),
        }
    }

    fn changed_headers(&mut self, rows: &MemoryRows, bucket: BucketId, key: Key) -> Command {
        match self.below(4) {
            0 => {
                let (key, version) = self.version(rows, bucket);
                Command::SetTags {
                    bucket,
                    key,
                    version,
                    tags: self.attributes(),
                }
            }
            1 => Command::SetMetadata {
                bucket,
                key,
                attributes: self.attributes(),
                user: self.attributes(),
            },
            2 => Command::PostObject {
                bucket,
                key,
                attributes: self.attributes(),
                user: self.attributes(),
                kept: vec!["type".to_owned(), "x/".to_owned()],
            },
            _ => {
                let attribute = ("delete-at".to_owned(), "7".to_owned());
                Command::DeleteMarked {
                    bucket,
                    key,
                    attribute,
                    owner: self.owner(),
                }
            }
        }
    }

    fn bucket_command(&mut self, rows: &MemoryRows, bucket: BucketId) -> Command {
        let name = self.pick(&DOCUMENTS).to_owned();
        let document = (!self.one_in(3)).then(|| Bytes::from(vec![b'd'; 1 + usize::from(self.one_in(2))]));
        // Two buckets are never versioned, and one of them is often empty.
        match self.below(7) {
            0 | 1 if matches!(bucket.0, 2 | 3) => Command::SetVersioning {
                bucket,
                versioning: self.pick(&[Versioning::Off, Versioning::Enabled, Versioning::Suspended]),
            },
            2 | 3 => Command::SetDocument { bucket, name, document },
            4 => {
                let expect = match ask(rows, Query::Bucket { bucket }) {
                    Some(Found::BucketState { config, .. }) if !self.one_in(4) => config.documents.get(&name).cloned(),
                    _ => None,
                };
                Command::SwapDocument {
                    bucket,
                    name,
                    expect,
                    document,
                }
            }
            5 => Command::SealBucket { bucket: BucketId(4) },
            _ => Command::UnsealBucket { bucket: BucketId(4) },
        }
    }

    fn stream_command(&mut self, rows: &MemoryRows) -> Command {
        let write = self.write();
        match self.below(14) {
            0 | 1 => Command::Condemn {
                writes: vec![write, self.write()],
            },
            2..=5 => {
                let (first, count) = (self.small(4), 1 + self.small(3));
                Command::MarkShort {
                    write,
                    first,
                    count,
                    devices: self.devices(),
                }
            }
            6..=8 => match ask(rows, Query::Short { limit: 10 }) {
                Some(Found::Short(found)) if !found.is_empty() => {
                    let range = self.pick(&found);
                    let count = 1 + self.small(u64::from(range.count));
                    Command::ClearShort {
                        write: range.stream.write,
                        first: range.first,
                        count,
                    }
                }
                _ => Command::ClearShort {
                    write,
                    first: 0,
                    count: 1,
                },
            },
            9..=12 => {
                let until_ms = self.now_ms - self.below(5000);
                let mut entries = match ask(rows, Query::Reclaim { until_ms, limit: 12 }) {
                    Some(Found::Reclaim(due)) => due.iter().map(|(entry, _)| *entry).collect(),
                    _ => Vec::new(),
                };
                if self.one_in(10) {
                    entries.iter_mut().for_each(|entry| entry.since_ms += 1);
                }
                Command::Reclaimed { entries }
            }
            _ => {
                self.ring_version += self.below(2);
                let policy = PolicyId(u16::from(self.one_in(4)));
                Command::RaiseFence {
                    policy,
                    ring_version: self.ring_version,
                }
            }
        }
    }

    pub(super) fn system_command(&mut self, rows: &MemoryRows) -> Command {
        let buckets = match ask(rows, Query::AllBuckets { after: None, limit: 50 }) {
            Some(Found::Buckets { buckets, .. }) => buckets,
            _ => Vec::new(),
        };
        let id = if buckets.is_empty() {
            BucketId(1)
        } else {
            self.pick(&buckets).id
        };
        let (project, name) = (self.owner(), format!("b{}", self.below(12)));
        let (global, key_shards) = (self.one_in(2), 1 + self.below(5));
        let (table, key) = (format!("t{}", self.below(3)), format!("k{}", self.below(5)));
        match self.below(20) {
            0..=3 => Command::CreateBucket {
                project,
                name,
                global,
                key_shards,
            },
            4 | 5 => {
                let policy = PolicyId(self.pick(&[0, 1, 5, 200]));
                Command::CreateBucketUnder {
                    project,
                    name,
                    global,
                    key_shards,
                    policy,
                }
            }
            6 | 7 => Command::BeginDeleteBucket { id },
            8 => Command::CancelDeleteBucket { id },
            9 | 10 => Command::FinishDeleteBucket { id },
            11..=18 => {
                let record = Query::GetRecord {
                    table: table.clone(),
                    key: key.clone(),
                };
                let stands = match ask(rows, record) {
                    Some(Found::Record(Some(record))) => RecordCondition::Version(record.version),
                    _ => RecordCondition::Absent,
                };
                let expect = match self.below(5) {
                    0 => RecordCondition::Absent,
                    1 => RecordCondition::Any,
                    _ => stands,
                };
                if self.one_in(3) {
                    return Command::DeleteRecord { table, key, expect };
                }
                let value = Bytes::from(vec![b'v'; usize::try_from(self.below(6)).unwrap()]);
                Command::PutRecord {
                    table,
                    key,
                    expect,
                    value,
                }
            }
            _ => Command::Tick,
        }
    }
}
