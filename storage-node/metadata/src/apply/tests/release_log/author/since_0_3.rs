//! The same log with what release 0.3 added: object lock, lifecycle rules, encryption, storage classes and access settings.
//!
//! Frozen, as its parent is.

use bytes::Bytes;
use ids::{BucketId, MultipartId, PolicyId, RequestId, WriteId};

use super::{Author, DAY_MS, MINUTE_MS, ask, remember};
use crate::apply::ShardKind;
use crate::class::{ClassSetting, Classes, MoveStep, StorageClass, Tier};
use crate::codec::encode_row;
use crate::command::{
    Batch, Command, CompletedPart, Condition, CopyChanges, Envelope, Expire, NewUpload, RecordCondition,
};
use crate::encryption::{BucketEncryption, Encryption, Method};
use crate::extensions::Extensions;
use crate::lifecycle::{Action, FilterForm, Predicate, Rule, Rules};
use crate::lock::{BucketLock, LockChange, Mode, ObjectLock, Period, Retention};
use crate::model::{Body, PartRow, Stored, Stream, VersionSelector, Versioning};
use crate::query::{Found, ListUploads, Query};
use crate::read;
use crate::reply::{Done, Reply};
use crate::rows::MemoryRows;

/// No older command names these. All three get lifecycle rules.
const LOCKED: BucketId = BucketId(5);
const ENCRYPTED: BucketId = BucketId(6);
const PLAIN: BucketId = BucketId(7);
/// Short, so that rules take effect between two writes of a key.
const RULE_DAY_MS: u64 = 2000;
const COLD: Tier = Tier {
    class: StorageClass::Glacier,
    policy: PolicyId(2),
};

impl Author {
    /// Batch `number` of a log that begins at apply version 0 and rises to `version`. The batches before that have the new
    /// commands too.
    pub(in super::super) fn batch_of_0_3(&mut self, rows: &MemoryRows, number: usize, version: u32) -> Batch {
        let mut batch = self.batch_of_0_2(rows, number, version);
        let mut more = Vec::new();
        // A few come to the wrong kind of shard.
        if (self.kind == ShardKind::System) == self.one_in(50) {
            more.extend(self.moves(rows));
            more.extend([self.command_of_0_3(rows), self.command_of_0_3(rows)]);
        } else {
            more.push(self.bucket_access(rows));
        }
        for command in more {
            self.requests += 1;
            let request = RequestId::new(self.now_ms, self.requests);
            batch.commands.push(Envelope { request, command });
        }
        batch
    }

    /// Notes the versions that a batch has claimed, which the next one moves.
    pub(in super::super) fn note(&mut self, replies: &[Reply]) {
        for reply in replies {
            if let Ok(Done::Claimed { claims, .. }) = reply {
                claims
                    .iter()
                    .for_each(|claim| remember(&mut self.claims, claim.clone()));
            }
        }
    }

    fn command_of_0_3(&mut self, rows: &MemoryRows) -> Command {
        let bucket = self.pick(&[LOCKED, ENCRYPTED, PLAIN]);
        let (key, version) = self.version(rows, bucket);
        let clock_ms = self.now_ms - self.pick(&[0, 0, 0, DAY_MS]);
        match self.below(40) {
            0..=2 => self.setting(bucket),
            3..=10 => {
                let mut object = self.object();
                object.extensions = self.extensions(bucket);
                Command::PutObject {
                    bucket,
                    key: self.key(),
                    condition: Condition::Always,
                    object,
                }
            }
            11..=18 => self.extended_upload(rows, bucket),
            19 | 20 => Command::CopyObject {
                source_bucket: bucket,
                source_key: key,
                source_version: version,
                source_condition: Condition::Always,
                bucket,
                key: self.key(),
                condition: Condition::Always,
                changes: CopyChanges {
                    extensions: self.extensions(bucket),
                    ..CopyChanges::default()
                },
                owner: self.owner(),
            },
            21 => Command::DeleteObject {
                bucket,
                key,
                version,
                condition: Condition::Always,
                owner: self.owner(),
            },
            22 | 23 => Command::DeleteRetained {
                bucket,
                key,
                version,
                condition: Condition::Always,
                bypass_governance: self.one_in(2),
                clock_ms,
            },
            24..=27 => Command::ChangeLock {
                bucket,
                key,
                version,
                change: match self.one_in(2) {
                    true => LockChange::LegalHold(self.one_in(3)),
                    false => LockChange::Retention(self.retention()),
                },
                bypass_governance: self.one_in(2),
                clock_ms,
            },
            28 => Command::AcceptClock { clock_ms },
            29 | 30 => self.object_access(rows, bucket),
            31..=33 => Command::Move(MoveStep::Claim { claim_ms: 5000 }),
            _ => self.expire(rows, bucket, clock_ms),
        }
    }

    fn setting(&mut self, bucket: BucketId) -> Command {
        let (name, document) = match (bucket, self.below(3)) {
            (LOCKED, 0) => {
                let versioning = self.pick(&[Versioning::Enabled, Versioning::Enabled, Versioning::Suspended]);
                return Command::SetVersioning { bucket, versioning };
            }
            (LOCKED, 1) => {
                let default = self.pick(&[None, Some((Mode::Governance, Period::Days(1)))]);
                (BucketLock::DOCUMENT, encode_row(&BucketLock { default }))
            }
            (ENCRYPTED, 1) => (BucketEncryption::DOCUMENT, encode_row(&BucketEncryption::default())),
            _ => (Rules::DOCUMENT, encode_row(&self.rules())),
        };
        Command::SetDocument {
            bucket,
            name: name.to_owned(),
            document: (!self.one_in(10)).then_some(document),
        }
    }

    fn rules(&mut self) -> Rules {
        let (days, keep, class) = (1, self.pick(&[None, Some(1)]), COLD.class);
        let actions = [
            Action::ExpireAfter(100),
            Action::ExpireAt(self.now_ms + DAY_MS),
            Action::ExpireLoneMarkers(true),
            Action::ExpireNoncurrent { days: 50, keep },
            Action::AbortUploadsAfter(100_000),
            Action::MoveAfter(days, class),
            Action::MoveAt(self.now_ms, class),
            Action::MoveNoncurrent { days, keep, class },
        ];
        let filters = [
            Predicate::Prefix("a".to_owned()),
            Predicate::Tag("type".to_owned(), "t".to_owned()),
            Predicate::LargerThan(3),
            Predicate::SmallerThan(600),
        ];
        let rule = |(number, action)| Rule {
            id: format!("r{number}"),
            enabled: !self.one_in(3),
            form: FilterForm::And,
            filter: filters.iter().filter(|_| self.one_in(5)).cloned().collect(),
            actions: vec![action],
        };
        Rules {
            rules: actions.into_iter().enumerate().map(rule).collect(),
            minimum_size_varies: false,
        }
    }

    fn retention(&mut self) -> Option<Retention> {
        let mode = self.pick(&[Mode::Governance, Mode::Compliance]);
        let until_ms = self.now_ms + self.pick(&[MINUTE_MS, DAY_MS, 20 * DAY_MS]);
        (!self.one_in(3)).then_some(Retention { mode, until_ms })
    }

    /// Mostly those that the bucket asks for.
    fn extensions(&mut self, bucket: BucketId) -> Extensions {
        let mut lock = ObjectLock::default();
        if (bucket == LOCKED) != self.one_in(20) {
            (lock.retention, lock.legal_hold) = (self.retention(), self.pick(&[None, None, Some(false), Some(true)]));
        }
        let encryption = Encryption {
            method: self.pick(&[Method::Cluster, Method::Cluster, Method::Customer]),
            wrapped_key: Bytes::from_static(b"wrapped"),
            hides_md5: false,
        };
        let infrequent = Tier {
            class: StorageClass::StandardIa,
            policy: PolicyId(0),
        };
        Extensions::default()
            .with_lock(lock)
            .with_encryption(((bucket == ENCRYPTED) != self.one_in(10)).then_some(&encryption))
            .with_tier(self.one_in(4).then_some(infrequent))
            .with_access(self.access())
    }

    fn access(&mut self) -> Option<Bytes> {
        self.pick(&[None, None, Some("one"), Some("other")]).map(Bytes::from)
    }

    fn extended_upload(&mut self, rows: &MemoryRows, bucket: BucketId) -> Command {
        let list = ListUploads {
            bucket,
            limit: 1,
            ..ListUploads::default()
        };
        let open = match ask(rows, Query::ListUploads(list)) {
            Some(Found::Uploads(page)) => page.entries.into_iter().next(),
            _ => None,
        };
        let Some((key, upload)) = open else {
            self.requests += 1;
            return Command::CreateExtendedUpload {
                bucket,
                key: self.key(),
                upload: MultipartId::new(self.now_ms, self.requests),
                owner: self.owner(),
                new: NewUpload {
                    extensions: self.extensions(bucket),
                    ..NewUpload::default()
                },
            };
        };
        if self.one_in(3) {
            let completed = |part: PartRow| CompletedPart {
                number: part.number,
                md5: part.md5,
                checksum: None,
            };
            return Command::CompleteUpload {
                bucket,
                key,
                upload: upload.id,
                parts: parts(rows, upload.id).into_iter().map(completed).collect(),
                condition: Condition::Always,
                part_bytes_min: 0,
                checksum: None,
                owner: self.owner(),
            };
        }
        let is_salted = upload.extensions.is_encrypted() != self.one_in(10);
        Command::CommitExtendedPart {
            bucket,
            key,
            upload: upload.id,
            number: self.pick(&[1, 2, 3]),
            stored: self.stored(),
            md5: self.tag().md5,
            checksum: None,
            extensions: Extensions::default().with_salt(is_salted.then_some([7; 16])),
        }
    }

    fn object_access(&mut self, rows: &MemoryRows, bucket: BucketId) -> Command {
        let key = self.key();
        let Some(object) = read::current(rows, bucket, &key).unwrap() else {
            return Command::Tick;
        };
        Command::SetObjectAccess {
            bucket,
            key,
            version: VersionSelector::Latest,
            seq: object.seq,
            expect: self.access(),
            access: self.access(),
        }
    }

    fn bucket_access(&mut self, rows: &MemoryRows) -> Command {
        let id = match ask(rows, Query::AllBuckets { after: None, limit: 50 }) {
            Some(Found::Buckets { buckets, .. }) if !buckets.is_empty() && !self.one_in(10) => self.pick(&buckets).id,
            _ => BucketId(1),
        };
        Command::SetBucketAccess {
            id,
            expect: self.pick(&[RecordCondition::Any, RecordCondition::Any, RecordCondition::Absent]),
            value: self.access(),
        }
    }

    /// The next page of the bucket's pass, as a worker sends it.
    fn expire(&mut self, rows: &MemoryRows, bucket: BucketId, clock_ms: u64) -> Command {
        let pass = match ask(rows, Query::Passes { after: None }) {
            Some(Found::Passes(passes)) => passes.buckets.into_iter().find(|(id, _)| *id == bucket),
            _ => None,
        };
        let Some((_, pass)) = pass else {
            return self.setting(bucket);
        };
        let setting = ClassSetting {
            policy: COLD.policy,
            transition_bytes_min: 2,
        };
        let classes = Classes::from([(COLD.class, setting)]);
        let query = Query::Expired {
            bucket,
            cursor: pass.cursor.unwrap_or_default(),
            at_ms: self.now_ms,
            day_ms: RULE_DAY_MS,
            classes: classes.clone(),
        };
        let Some(Found::Expired(page)) = ask(rows, query) else {
            return Command::Tick;
        };
        Command::Expire(Expire {
            bucket,
            step: pass.step,
            candidates: page.expired.into_iter().map(|one| (one.key, one.target)).collect(),
            next: page.next,
            clock_ms,
            day_ms: RULE_DAY_MS,
            classes,
        })
    }

    /// Moves one claimed version. Now and then a stream is left out.
    fn moves(&mut self, rows: &MemoryRows) -> Vec<Command> {
        let Some(claim) = self.claims.pop_front() else {
            return Vec::new();
        };
        let numbered = |part: PartRow| (part.number, part.stream);
        let streams = match claim.body {
            Body::Inline => Vec::new(),
            Body::Stream(stream) => vec![(0, stream)],
            Body::Manifest(upload) => parts(rows, upload).into_iter().map(numbered).collect(),
        };
        let mut steps = Vec::new();
        for (part, old) in streams {
            self.requests += 1;
            let stream = Stream {
                write: WriteId::new(self.now_ms, self.requests),
                policy: claim.policy,
                ..old
            };
            let short = Vec::new();
            let swap = MoveStep::Swap {
                version: claim.version.clone(),
                part,
                from: old.write,
                stored: Stored { stream, short },
                unused: MultipartId::new(self.now_ms, self.requests),
            };
            steps.extend((!self.one_in(8)).then_some(swap));
        }
        let position = claim.position;
        steps.push(MoveStep::Finish { position });
        steps.into_iter().map(Command::Move).collect()
    }
}

fn parts(rows: &MemoryRows, upload: MultipartId) -> Vec<PartRow> {
    let (after, limit) = (0, 10);
    match ask(rows, Query::Parts { upload, after, limit }) {
        Some(Found::Parts(parts)) => parts,
        _ => Vec::new(),
    }
}
