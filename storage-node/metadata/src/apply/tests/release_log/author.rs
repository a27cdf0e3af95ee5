//! Generates a long command log from a seed: what clients, services and workers of release 0.1 might have sent.
//!
//! Frozen: one more draw from the RNG changes all later commands, and that release's outcomes for them are unknown. A newer
//! command gets its own log.

use std::collections::VecDeque;

use bytes::Bytes;
use ids::{BucketId, DeviceId, PolicyId, RequestId, WriteId};

use crate::apply::ShardKind;
use crate::class::Claim;
use crate::command::{Batch, Condition, Envelope, NewBody, NewObject};
use crate::model::{
    Attributes, Checksum, ChecksumAlgorithm, ChecksumKind, ETag, Key, ShortChunks, Stored, Stream, VersionSelector,
};
use crate::query::{Found, ListVersions, Query, VersionFound, answer};
use crate::rows::MemoryRows;

mod commands;
mod since_0_2;
mod since_0_3;

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;
const KEYS: [&[u8]; 6] = [b"a", b"a/b", b"a\0b", b"b", b"b/", b"\xFF"];
/// Envelopes and streams that may be named again.
const REMEMBERED: usize = 64;

/// Writes batches for one shard.
pub(super) struct Author {
    kind: ShardKind,
    state: u64,
    now_ms: u64,
    requests: u128,
    ring_version: u64,
    large_ms: u64,
    sent: VecDeque<Envelope>,
    writes: VecDeque<WriteId>,
    claims: VecDeque<Claim>,
}

impl Author {
    pub(super) fn new(kind: ShardKind, seed: u64) -> Self {
        Self {
            kind,
            state: seed,
            now_ms: 1_800_000_000_000,
            requests: 0,
            ring_version: 1,
            large_ms: 0,
            sent: VecDeque::new(),
            writes: VecDeque::new(),
            claims: VecDeque::new(),
        }
    }

    /// The next entry of the log, for a shard that has these rows.
    pub(super) fn batch(&mut self, rows: &MemoryRows) -> Batch {
        self.now_ms += match self.below(200) {
            0 => 8 * DAY_MS,
            1..=3 => 20 * 60 * MINUTE_MS,
            4..=12 => 6 * MINUTE_MS,
            _ => self.below(3000),
        };
        let late = if self.one_in(20) { 5000 } else { 0 };
        let commands = 1 + self.below(8);
        Batch {
            stamp_ms: self.now_ms - late,
            commands: (0..commands).map(|_| self.envelope(rows)).collect(),
        }
    }

    fn envelope(&mut self, rows: &MemoryRows) -> Envelope {
        if self.one_in(30) && !self.sent.is_empty() {
            let sent: Vec<Envelope> = self.sent.iter().cloned().collect();
            return self.pick(&sent);
        }
        let late = if self.one_in(60) { 6 * MINUTE_MS } else { 0 };
        self.requests += 1;
        // A few come to the wrong kind of shard.
        let system = (self.kind == ShardKind::System) != self.one_in(100);
        let command = if system {
            self.system_command(rows)
        } else {
            self.key_command(rows)
        };
        let envelope = Envelope {
            request: RequestId::new(self.now_ms - late, self.requests),
            command,
        };
        remember(&mut self.sent, envelope.clone());
        envelope
    }

    fn object(&mut self) -> NewObject {
        let body = if self.one_in(2) {
            NewBody::Inline(Bytes::from(vec![b'i'; usize::try_from(self.below(6)).unwrap()]))
        } else {
            NewBody::Stored(self.stored())
        };
        NewObject {
            body,
            etag: self.tag(),
            checksum: self
                .one_in(5)
                .then(|| self.checksum(ChecksumAlgorithm::Sha1, ChecksumKind::FullObject)),
            owner: self.owner(),
            attributes: self.attributes(),
            user: self.attributes(),
            tags: self.attributes(),
            extensions: Default::default(),
        }
    }

    /// Mostly a new stream; some are too old, of the future, or known.
    fn stored(&mut self) -> Stored {
        let made_ms = match self.below(40) {
            0 => self.now_ms - 8 * DAY_MS,
            1 => self.now_ms + 90 * MINUTE_MS,
            _ => self.now_ms,
        };
        self.requests += 1;
        let write = if self.one_in(20) {
            self.write()
        } else {
            WriteId::new(made_ms, self.requests)
        };
        remember(&mut self.writes, write);
        let stream = Stream {
            write,
            size: self.below(900),
            chunk_bytes: 100,
            policy: PolicyId(u16::from(self.one_in(4))),
            ring_version: self.ring_version - u64::from(self.one_in(10)),
        };
        let (mut short, mut first) = (Vec::new(), 0);
        while self.one_in(4) && first < stream.chunks() {
            let count = 1 + self.small(3);
            short.push(ShortChunks {
                first,
                count,
                devices: self.devices(),
            });
            first += count + self.small(2);
        }
        Stored { stream, short }
    }

    /// A version that is there, most times.
    fn version(&mut self, rows: &MemoryRows, bucket: BucketId) -> (Key, VersionSelector) {
        let list = ListVersions {
            bucket,
            limit: 50,
            ..ListVersions::default()
        };
        let found = match ask(rows, Query::ListVersions(list)) {
            Some(Found::Versions(page)) if !page.entries.is_empty() => page.entries,
            _ => return (self.key(), VersionSelector::Latest),
        };
        let (key, version) = self.pick(&found);
        let (seq, null) = match version {
            VersionFound::Object { object, .. } => (object.seq, object.null),
            VersionFound::Marker { marker, .. } => (marker.seq, marker.null),
        };
        match self.below(8) {
            0..=3 => (key, VersionSelector::Latest),
            4 => (key, VersionSelector::Null),
            _ if null => (key, VersionSelector::Null),
            _ => (key, VersionSelector::Id(seq)),
        }
    }

    fn condition(&mut self) -> Condition {
        let tags = vec![self.tag(), self.tag(), self.tag()];
        match self.below(16) {
            0 => Condition::Absent,
            1 => Condition::Present,
            2 => Condition::ETagIn(tags),
            3 => Condition::ETagNotIn(tags),
            4 => Condition::WrittenAt(self.now_ms - 2000 + self.below(4000)),
            5 if self.one_in(5) => Condition::WrittenAt(self.now_ms + 2 * DAY_MS),
            _ => Condition::Always,
        }
    }

    fn attributes(&mut self) -> Attributes {
        let known = [("type", "t"), ("delete-at", "7"), ("x/y", "z")];
        let known = known.map(|(name, value)| (name.to_owned(), value.to_owned()));
        known.into_iter().filter(|_| self.one_in(3)).collect()
    }

    fn bucket(&mut self) -> BucketId {
        BucketId(if self.one_in(40) { 4 } else { 1 + self.below(3) })
    }

    fn key(&mut self) -> Key {
        self.pick(&KEYS).to_vec()
    }

    fn owner(&mut self) -> String {
        self.pick(&["p", "q"]).to_owned()
    }

    fn tag(&mut self) -> ETag {
        ETag {
            md5: [u8::try_from(self.below(5)).unwrap(); 16],
            parts: 0,
        }
    }

    fn checksum(&mut self, algorithm: ChecksumAlgorithm, kind: ChecksumKind) -> Checksum {
        let value = vec![u8::try_from(self.below(250)).unwrap(); 4];
        Checksum { algorithm, kind, value }
    }

    fn devices(&mut self) -> Vec<DeviceId> {
        (0..self.small(4)).map(DeviceId).collect()
    }

    fn write(&mut self) -> WriteId {
        self.requests += 1;
        let known: Vec<WriteId> = self.writes.iter().copied().collect();
        if known.is_empty() || self.one_in(10) {
            return WriteId::new(self.now_ms, self.requests);
        }
        self.pick(&known)
    }

    fn pick<T: Clone>(&mut self, among: &[T]) -> T {
        let at = self.below(among.len() as u64);
        among[usize::try_from(at).unwrap()].clone()
    }

    fn one_in(&mut self, many: u64) -> bool {
        self.below(many) == 0
    }

    fn small(&mut self, bound: u64) -> u32 {
        u32::try_from(self.below(bound)).unwrap()
    }

    /// SplitMix64, written out so that no library can change it.
    fn below(&mut self, bound: u64) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) % bound
    }
}

fn remember<T>(known: &mut VecDeque<T>, new: T) {
    known.push_back(new);
    if known.len() > REMEMBERED {
        known.pop_front();
    }
}

fn ask(rows: &MemoryRows, query: Query) -> Option<Found> {
    answer(rows, &query).unwrap().ok()
}
