//! Tests of `apply`: comparison with a reference model, a check of every invariant after every step, and all orders of racing
//! commands.

mod invariants;
mod model;
mod ops;

mod changes;
mod classes;
mod endings;
mod exactly_once;
mod interleavings;
mod lifecycle;
mod locks;
mod multipart;
mod quotas;
mod random;
mod records;
mod release_log;
mod streams;
mod system;
mod transfers;
mod upgrade;
mod versions;

use bytes::Bytes;
use ids::{BucketId, PolicyId, RequestId, WriteId};

use crate::apply::endings::ROWS_PER_ENTRY;
use crate::apply::{ShardKind, apply_within};
use crate::command::{Batch, Command, Condition, Envelope, NewBody, NewObject};
use crate::model::{ETag, Stored, Stream, VersionSelector};
use crate::reply::{Done, Refusal, Reply};
use crate::rows::{Family, MemoryRows, RowChange};
use crate::{APPLY_VERSION, codec, keys};

/// Where the tests' time begins: later than every window, so that ages can be subtracted.
pub(crate) const START_MS: u64 = 1_800_000_000_000;

/// A shard in memory and its clients' clock.
#[derive(Clone)]
pub(crate) struct TestShard {
    pub(crate) rows: MemoryRows,
    pub(crate) now_ms: u64,
    /// How many rows of ended things an entry takes apart.
    pub(crate) spare: usize,
    kind: ShardKind,
    requests: u128,
}

impl TestShard {
    /// A shard whose commands have the newest outcomes.
    pub(crate) fn new(kind: ShardKind) -> Self {
        let mut shard = Self::before_upgrade(kind);
        shard.rows.write(vec![RowChange {
            family: Family::Meta,
            key: keys::APPLY_VERSION.to_vec(),
            value: Some(codec::encode_row(&APPLY_VERSION)),
        }]);
        shard
    }

    /// A shard whose commands have the outcomes of release 0.1.
    pub(crate) fn before_upgrade(kind: ShardKind) -> Self {
        Self {
            rows: MemoryRows::new(),
            now_ms: START_MS,
            spare: ROWS_PER_ENTRY,
            kind,
            requests: 0,
        }
    }

    pub(crate) fn keys() -> Self {
        Self::new(ShardKind::Keys)
    }

    /// A command under a request id of its own.
    pub(crate) fn envelope(&mut self, command: Command) -> Envelope {
        self.requests += 1;
        Envelope {
            request: RequestId::new(self.now_ms, self.requests),
            command,
        }
    }

    /// Applies one batch and writes what it changed.
    pub(crate) fn apply(&mut self, commands: Vec<Envelope>) -> (Vec<Reply>, Vec<RowChange>) {
        let batch = Batch {
            stamp_ms: self.now_ms,
            commands,
        };
        let (replies, changes) = apply_within(&self.rows, &batch, self.kind, self.spare).unwrap();
        self.rows.write(changes.clone());
        (replies, changes)
    }

    pub(crate) fn run(&mut self, command: Command) -> Reply {
        let envelope = self.envelope(command);
        self.apply(vec![envelope]).0.remove(0)
    }

    pub(crate) fn done(&mut self, command: Command) -> Done {
        self.run(command.clone())
            .unwrap_or_else(|refusal| panic!("{command:?}: {refusal}"))
    }

    pub(crate) fn refused(&mut self, command: Command) -> Refusal {
        let before = self.rows.clone();
        let refusal = self.run(command.clone()).expect_err(&format!("{command:?}"));
        invariants::nothing_changed(&before, &self.rows);
        refusal
    }
}

impl TestShard {
    /// True when nothing that ended is still to be taken apart.
    pub(crate) fn is_settled(&self) -> bool {
        let rows = self.rows.family(Family::Reclaim);
        rows.filter(|(name, _)| name.starts_with(keys::ENDING)).count() == 0
    }

    /// Lets time pass in an idle shard until it is settled; answers how many entries that took.
    pub(crate) fn settle(&mut self) -> usize {
        let mut entries = 0;
        self.spare = self.spare.max(1);
        while !self.is_settled() {
            self.done(Command::Tick);
            entries += 1;
        }
        entries
    }

    /// As [`Self::refused`], where the batch may also purge what is old.
    pub(crate) fn refused_with_purge(&mut self, command: Command) -> Refusal {
        self.run(command.clone()).expect_err(&format!("{command:?}"))
    }
}

pub(crate) const BUCKET: BucketId = BucketId(7);

pub(crate) fn write_id(number: u64) -> WriteId {
    WriteId::new(START_MS, u128::from(number))
}

/// A stream with chunks of 100 bytes.
pub(crate) fn stored(write: u64, size: u64) -> Stored {
    let stream = Stream {
        write: write_id(write),
        size,
        chunk_bytes: 100,
        policy: PolicyId(0),
        ring_version: 1,
    };
    Stored {
        stream,
        short: Vec::new(),
    }
}

pub(crate) fn tag(number: u64) -> ETag {
    let mut md5 = [0; 16];
    md5[..8].copy_from_slice(&number.to_be_bytes());
    ETag { md5, parts: 0 }
}

pub(crate) fn object(body: NewBody, etag: ETag) -> NewObject {
    let pair = |name: &str, value: &str| vec![(name.to_owned(), value.to_owned())];
    NewObject {
        body,
        etag,
        checksum: None,
        owner: "alice".to_owned(),
        attributes: pair("content-type", "text/plain"),
        user: pair("colour", "blue"),
        tags: Vec::new(),
        extensions: Default::default(),
    }
}

pub(crate) fn put_inline(key: &[u8], bytes: &'static [u8]) -> Command {
    let object = object(NewBody::Inline(Bytes::from_static(bytes)), tag(bytes.len() as u64));
    Command::PutObject {
        bucket: BUCKET,
        key: key.to_vec(),
        condition: Condition::Always,
        object,
    }
}

pub(crate) fn put_stream(key: &[u8], write: u64, size: u64) -> Command {
    let object = object(NewBody::Stored(stored(write, size)), tag(write));
    Command::PutObject {
        bucket: BUCKET,
        key: key.to_vec(),
        condition: Condition::Always,
        object,
    }
}

pub(crate) fn delete(key: &[u8], version: VersionSelector) -> Command {
    let condition = Condition::Always;
    Command::DeleteObject {
        bucket: BUCKET,
        key: key.to_vec(),
        version,
        condition,
        owner: "bob".to_owned(),
    }
}
