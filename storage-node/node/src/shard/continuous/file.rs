//! The names and the encryption of the files. A name says all that is needed to plan a restore.
//!
//! ```text
//! continuous-CLUSTER/shard-N/WRITER/TIME-TIMELINE-NEXT-FIRST.log        the entries FIRST..NEXT
//!                                   TIME-TIMELINE-NEXT-ID-PART.rows     a part of the full copy ID, from 0
//!                                   TIME-TIMELINE-NEXT-ID-PART.last     its last part
//!
//! file    = "HALOCONT" | version u16 LE = 1 | salt, 32 bytes | AES-256-GCM of the content, with its tag
//! content = postcard(LogContent), or frames as in `backup_file`: Shard, Rows ..., ShardEnd over all parts
//! ```
//! WRITER is `node-N`, or `leader` at the second destination. NEXT is the index after the last entry that the file contains or
//! has applied. TIME is in milliseconds since the Unix epoch: a log has all that was acknowledged before it. TIMELINE changes
//! with each founding, restore or recovery of the shard. The system shard's names have `_READY` before the dot, the number of key
//! shards that take buckets. All numbers are decimal.
//!
//! Each file has its own key, made from the cluster's secret and id, the salt, the shard and the name. So a renamed file is rejected
//! like a damaged one.

use std::io;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use clock::Rng;
use ids::{ClusterId, ShardId};
use serde::{Deserialize, Serialize};
use wire::Secret;

use crate::shard::backup_file::{check_index, damaged};
use crate::shard::types::{Entry, LogId};

const MAGIC: &[u8; 8] = b"HALOCONT";
const VERSION: u16 = 1;
const SALT_BYTES: usize = 32;
const REPLACED_BYTES_MAX: u64 = 32 << 10;
/// A file ends with the entry or frame that reaches this size.
pub(super) const CONTENT_BYTES: usize = 8 << 20;
/// Longer than any file that Halo writes.
pub const FILE_BYTES_MAX: u64 = 64 << 20;

/// The content of a `.log` file.
#[derive(Serialize, Deserialize)]
pub(super) struct LogContent {
    pub(super) entries: Vec<Entry>,
    /// The entry before NEXT.
    pub(super) last: LogId,
    /// The replica's digest after that entry, if it knew it.
    pub(super) digest: Option<[u8; 32]>,
}

impl LogContent {
    pub(super) fn decode(bytes: &[u8]) -> io::Result<Self> {
        let log: Self = postcard::from_bytes(bytes).map_err(|_| damaged("a log cannot be decoded"))?;
        log.entries.iter().try_for_each(|entry| check_index(entry.log_id))?;
        check_index(log.last)?;
        Ok(log)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FileKind {
    Log { first: u64 },
    Part { copy: u64, number: u64, is_last: bool },
}

/// One file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BackupFile {
    /// From [`folder_of`].
    pub(crate) folder: String,
    pub(crate) shard: ShardId,
    pub(crate) time_ms: u64,
    pub(crate) timeline: u64,
    pub(crate) next: u64,
    pub(crate) kind: FileKind,
    /// Only in the system shard.
    pub(crate) ready: Option<u64>,
    pub(crate) bytes: u64,
}

/// The folder with all files of a cluster.
pub(super) fn root_of(cluster: ClusterId) -> String {
    format!("continuous-{cluster}")
}

/// The folder of one writer's files of a shard.
pub(crate) fn folder_of(cluster: ClusterId, shard: ShardId, writer: &str) -> String {
    format!("{}/shard-{shard}/{writer}", root_of(cluster))
}

impl BackupFile {
    /// `None` for any other file, which is therefore never read or deleted.
    pub(crate) fn parse(path: &str, bytes: u64) -> Option<Self> {
        let (folder, name) = path.rsplit_once('/')?;
        let [_, shard, writer] = folder.split('/').collect::<Vec<_>>()[..] else {
            return None;
        };
        let is_writer = !writer.is_empty() && writer.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let shard = shard.strip_prefix("shard-").filter(|_| is_writer)?.parse().ok()?;
        let (numbers, ending) = name.split_once('.')?;
        let (numbers, ready) = match numbers.split_once('_') {
            Some((numbers, ready)) => (numbers, Some(ready.parse().ok()?)),
            None => (numbers, None),
        };
        let numbers: Vec<u64> = numbers.split('-').map(|n| n.parse().ok()).collect::<Option<_>>()?;
        let ([time_ms, timeline, next], rest) = numbers.split_first_chunk().map(|(head, rest)| (*head, rest))?;
        let kind = match (ending, rest) {
            ("log", &[first]) if first <= next => FileKind::Log { first },
            ("rows" | "last", &[copy, number]) => FileKind::Part {
                copy,
                number,
                is_last: ending == "last",
            },
            _ => return None,
        };
        let file = Self {
            folder: folder.to_owned(),
            shard: ShardId(shard),
            time_ms,
            timeline,
            next,
            kind,
            ready,
            bytes: bytes.min(FILE_BYTES_MAX),
        };
        (file.name() == name).then_some(file)
    }

    fn name(&self) -> String {
        let head = format!("{}-{}-{}", self.time_ms, self.timeline, self.next);
        let ready = self.ready.map(|ready| format!("_{ready}")).unwrap_or_default();
        match self.kind {
            FileKind::Log { first } => format!("{head}-{first}{ready}.log"),
            FileKind::Part { copy, number, is_last } => {
                format!(
                    "{head}-{copy}-{number}{ready}.{}",
                    if is_last { "last" } else { "rows" }
                )
            }
        }
    }

    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.folder, self.name())
    }

    /// A small log is written again with its continuation, so that an idle shard has few files.
    pub(crate) fn is_replaceable(&self) -> bool {
        self.first().is_some() && self.bytes < REPLACED_BYTES_MAX
    }

    /// The first entry of a log.
    pub(crate) fn first(&self) -> Option<u64> {
        match self.kind {
            FileKind::Log { first } => Some(first),
            FileKind::Part { .. } => None,
        }
    }
}

/// Encrypts and decrypts the files of one cluster.
#[derive(Clone)]
pub(crate) struct Cipher([u8; 32]);

impl Cipher {
    pub(crate) fn new(secret: &Secret, cluster: ClusterId) -> Self {
        let key = secret.derive("continuous metadata backups");
        Self(blake3::keyed_hash(&key, root_of(cluster).as_bytes()).into())
    }

    /// The key is used once, so the nonce is constant.
    fn key(&self, file: &BackupFile, salt: &[u8]) -> io::Result<(LessSafeKey, Nonce)> {
        let mut hasher = blake3::Hasher::new_keyed(&self.0);
        hasher.update(salt).update(&file.shard.0.to_le_bytes());
        let key = hasher.update(file.name().as_bytes()).finalize();
        let key = UnboundKey::new(&AES_256_GCM, key.as_bytes()).map_err(io::Error::other)?;
        Ok((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; 12])))
    }

    pub(crate) fn encrypt(&self, file: &BackupFile, mut content: Vec<u8>, rng: &dyn Rng) -> io::Result<Vec<u8>> {
        let mut salt = [0; SALT_BYTES];
        rng.fill(&mut salt);
        let (key, nonce) = self.key(file, &salt)?;
        let tag = key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut content);
        let tag = tag.map_err(io::Error::other)?;
        Ok([MAGIC, &VERSION.to_le_bytes()[..], &salt, &content, tag.as_ref()].concat())
    }

    /// Fails with [`io::ErrorKind::InvalidData`].
    pub(super) fn decrypt(&self, file: &BackupFile, mut bytes: Vec<u8>) -> io::Result<Vec<u8>> {
        let invalid = |why| io::Error::new(io::ErrorKind::InvalidData, why);
        let head_bytes = MAGIC.len() + 2 + SALT_BYTES;
        let head = bytes.get(..head_bytes).and_then(|head| head.strip_prefix(MAGIC));
        let (version, salt) = head.ok_or_else(|| invalid("it is damaged"))?.split_at(2);
        if version != VERSION.to_le_bytes() {
            return Err(invalid("it is damaged, or a newer release of Halo wrote it"));
        }
        let (key, nonce) = self.key(file, salt)?;
        let opened = key.open_within(nonce, Aad::empty(), &mut bytes, head_bytes..);
        let wrong = |_| invalid("it is damaged, or `cluster.secret_file` is not this cluster's");
        let length = opened.map_err(wrong)?.len();
        bytes.truncate(length);
        Ok(bytes)
    }
}
