//! The same log with what release 0.2 added: apply versions, quotas, bucket records, repairs, and incremental cleanup of rows.
//!
//! Frozen, like its parent module.

use bytes::Bytes;
use ids::{BucketId, MultipartId, PolicyId, RequestId, WriteId};

use super::{Author, ask};
use crate::apply::ShardKind;
use crate::command::{Batch, Command, CompletedPart, Condition, Envelope, ObjectChange, RecordChange, RecordCondition};
use crate::model::{Stored, Stream, VersionSelector};
use crate::query::{Found, Query};
use crate::rows::MemoryRows;

/// Batches under each apply version before the last.
const BATCHES_OF_A_VERSION: usize = 100;
/// Where the large uploads begin: late, since their streams fill the reclaim queue.
const LARGE_FROM: usize = 1500;
/// More than one entry takes apart.
const MANY_PARTS: u16 = 1200;
/// No other command names it.
const LARGE: BucketId = BucketId(9);

impl Author {
    /// Batch `number` of a log that begins at apply version 0 and rises to `version`.
    pub(in super::super) fn batch_of_0_2(&mut self, rows: &MemoryRows, number: usize, version: u32) -> Batch {
        let mut batch = self.batch(rows);
        let mut more = Vec::new();
        if number.is_multiple_of(BATCHES_OF_A_VERSION) {
            let version = version.min(u32::try_from(number / BATCHES_OF_A_VERSION).unwrap());
            more.push(Command::RaiseApplyVersion { version });
        }
        // A few come to the wrong kind of shard.
        if self.kind == ShardKind::Keys || self.one_in(50) {
            more.push(self.newer_command(rows));
            more.extend(self.large_upload(number));
        }
        for command in more {
            self.requests += 1;
            let request = RequestId::new(self.now_ms, self.requests);
            batch.commands.push(Envelope { request, command });
        }
        batch
    }

    fn newer_command(&mut self, rows: &MemoryRows) -> Command {
        let bucket = self.bucket();
        match self.below(20) {
            0..=10 => Command::ChangeRecords {
                bucket,
                changes: (0..self.below(4)).map(|_| self.record_change(rows, bucket)).collect(),
                object: self.one_in(2).then(|| self.object_change(rows, bucket)),
            },
            11 | 12 => Command::SetDocument {
                bucket,
                name: "quota".to_owned(),
                document: self.one_in(2).then(|| self.quota()),
            },
            13 | 14 => Command::PutObject {
                bucket,
                key: self.key(),
                condition: Condition::Moved,
                object: self.object(),
            },
            _ => self.repaired(rows),
        }
    }

    /// In format 1, written out so that a later format does not change the log; some cannot be read.
    fn quota(&mut self) -> Bytes {
        let (bytes, objects) = (self.pick(&[u64::MAX, 500, 20_000]), self.pick(&[u64::MAX, 1, 4]));
        let whole = [&[1][..], &bytes.to_be_bytes(), &objects.to_be_bytes()].concat();
        Bytes::from(whole).slice(..if self.one_in(10) { 9 } else { 17 })
    }

    fn record_change(&mut self, rows: &MemoryRows, bucket: BucketId) -> RecordChange {
        let counter = self.one_in(3);
        // Now and then a counter is taken for a value, or the other way round.
        let letter = if counter == self.one_in(20) { 'r' } else { 'c' };
        let name = format!("{letter}{}", self.below(4)).into_bytes();
        if counter {
            let (by, most) = (self.pick(&[-3, -1, 0, 1, 2, 5]), self.one_in(2).then_some(8));
            return RecordChange::Count { name, by, most };
        }
        let record = Query::BucketRecord {
            bucket,
            name: name.clone(),
        };
        let expect = match (self.below(10), ask(rows, record)) {
            (0, _) => RecordCondition::Any,
            (1, _) => RecordCondition::Version(1),
            (3.., Some(Found::Record(Some(record)))) => RecordCondition::Version(record.version),
            _ => RecordCondition::Absent,
        };
        match self.below(4) {
            0 => RecordChange::Remove { name, expect },
            1 => RecordChange::Check { name, expect },
            _ => {
                let value = Bytes::from(vec![b'v'; usize::try_from(self.below(6)).unwrap()]);
                RecordChange::Put { name, expect, value }
            }
        }
    }

    fn object_change(&mut self, rows: &MemoryRows, bucket: BucketId) -> ObjectChange {
        let ((key, version), condition) = (self.version(rows, bucket), self.condition());
        if self.one_in(3) {
            return ObjectChange::Delete {
                key,
                version,
                condition,
                owner: self.owner(),
            };
        }
        let object = self.object();
        ObjectChange::Put { key, condition, object }
    }

    fn repaired(&mut self, rows: &MemoryRows) -> Command {
        let (write, first, count, devices) = match ask(rows, Query::Short { limit: 10 }) {
            Some(Found::Short(found)) if !found.is_empty() => {
                let range = self.pick(&found);
                let count = 1 + self.small(u64::from(range.count));
                (range.stream.write, range.first, count, range.devices)
            }
            _ => (self.write(), 0, 1, Vec::new()),
        };
        Command::ClearRepaired {
            write,
            first,
            count,
            devices: if self.one_in(4) { self.devices() } else { devices },
        }
    }

    /// Two uploads of many parts: one is aborted, the other completed and its object deleted.
    fn large_upload(&mut self, number: usize) -> Vec<Command> {
        let Some(step) = number.checked_sub(LARGE_FROM) else {
            return Vec::new();
        };
        let (bucket, key, owner) = (LARGE, b"large".to_vec(), "p".to_owned());
        let upload = MultipartId::new(self.large_ms(step), 1);
        let command = match step {
            0 | 10 => {
                let create = Command::CreateUpload {
                    bucket,
                    key,
                    upload,
                    owner,
                    attributes: Vec::new(),
                    user: Vec::new(),
                    tags: Vec::new(),
                    checksum: None,
                };
                let parts = (1..=MANY_PARTS).map(|number| self.part(upload, number));
                return [create].into_iter().chain(parts).collect();
            }
            1 => Command::AbortUpload { bucket, key, upload },
            11 => {
                let part = |number| CompletedPart {
                    number,
                    md5: [1; 16],
                    checksum: None,
                };
                Command::CompleteUpload {
                    bucket,
                    key,
                    upload,
                    parts: (2..=MANY_PARTS).map(part).collect(),
                    condition: Condition::Always,
                    part_bytes_min: 0,
                    checksum: None,
                    owner,
                }
            }
            12 => Command::DeleteObject {
                bucket,
                key,
                version: VersionSelector::Latest,
                condition: Condition::Always,
                owner,
            },
            _ => return Vec::new(),
        };
        vec![command]
    }

    /// When the large upload of this step began.
    fn large_ms(&mut self, step: usize) -> u64 {
        if step.is_multiple_of(10) {
            self.large_ms = self.now_ms;
        }
        self.large_ms
    }

    fn part(&mut self, upload: MultipartId, number: u16) -> Command {
        self.requests += 1;
        let stream = Stream {
            write: WriteId::new(self.now_ms, self.requests),
            size: 100,
            chunk_bytes: 100,
            policy: PolicyId(0),
            ring_version: self.ring_version,
        };
        let short = Vec::new();
        Command::CommitPart {
            bucket: LARGE,
            key: b"large".to_vec(),
            upload,
            number,
            stored: Stored { stream, short },
            md5: [1; 16],
            checksum: None,
        }
    }
}
