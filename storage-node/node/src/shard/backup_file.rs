//! The file format of a metadata backup.
//!
//! ```text
//! file  = "HALOMETA" | version u16 LE | frame ...
//! frame = length of the body u32 LE | CRC-64/NVME of the body u64 LE | body = postcard(Frame)
//!
//! Head, then for each shard: Shard, Rows ..., ShardEnd; Tail at the end
//! ```
//! A file without its `Tail` is incomplete. Each `ShardEnd` holds a BLAKE3 hash of that shard's rows. Versions 2 and 3 have the
//! same layout. They mark a file with a shard of apply version 3, which release 0.2 must not restore, or 4, which 0.3 must not.
//!
//! Knows: bytes. Must not know: their source or destination.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::unix::fs::FileExt;

use ids::{ClusterId, NodeId, ShardId};
use metadata::apply::ShardKind;
use metadata::keys::{Release, oldest_reader};
use serde::{Deserialize, Serialize};

use super::snapshot::PartRow;
use super::types::{Applied, LogId};
use super::{Space, layout};

const MAGIC: &[u8; 8] = b"HALOMETA";
/// The version of a file whose rows need no later one.
pub(crate) const FIRST_FORMAT: u16 = 1;
/// The latest version. Raise it only with a reader for every earlier number.
const BACKUP_FORMAT: u16 = 3;
/// The longest body: a part of rows, which holds at least one row of any size a shard takes.
const FRAME_BYTES_MAX: usize = 32 * 1024 * 1024;

/// One step of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Frame {
    /// The first.
    Head {
        /// Whose metadata it is.
        cluster: ClusterId,
        /// Which node read it.
        node: NodeId,
        /// When, in milliseconds since the Unix epoch.
        taken_ms: u64,
        /// How many key shards there are.
        key_shards: u64,
    },
    /// A shard begins.
    Shard {
        /// Which.
        shard: ShardId,
        /// What its rows contain.
        applied: Applied,
    },
    /// Some of its rows.
    Rows {
        /// Counts from 0 in each shard.
        number: u32,
        /// The rows.
        rows: Vec<PartRow>,
    },
    /// A shard ends.
    ShardEnd {
        /// How many `Rows` there were.
        parts: u32,
        /// BLAKE3 over all rows.
        hash: [u8; 32],
    },
    /// The last.
    Tail {
        /// How many shards there were.
        shards: u64,
    },
}

/// Writes the file's beginning.
pub(crate) fn write_magic(to: &mut dyn Write) -> io::Result<()> {
    to.write_all(MAGIC)?;
    to.write_all(&FIRST_FORMAT.to_le_bytes())
}

/// Raises the file's `version` if the frame has a row that earlier releases would misread. Returns the new one.
pub(crate) fn raise_version_for(file: &File, version: u16, frame: &Frame) -> io::Result<u16> {
    let Frame::Rows { rows, .. } = frame else {
        return Ok(version);
    };
    let reader = |row: &PartRow| {
        let (family, key) = layout::in_rows(&row.key).filter(|_| row.space == Space::Rows as u8)?;
        // The kind of shard matters only to release 0.1.
        Some(oldest_reader(ShardKind::Keys, family, key, Some(&row.value)))
    };
    let needed = match rows.iter().filter_map(reader).max().unwrap_or_default() {
        Release::V0_1 | Release::V0_2 => FIRST_FORMAT,
        Release::V0_3 => 2,
        Release::V0_4 => BACKUP_FORMAT,
    };
    if needed > version {
        file.write_all_at(&needed.to_le_bytes(), MAGIC.len() as u64)?;
    }
    Ok(needed.max(version))
}

/// Writes one frame.
pub(crate) fn write_frame(to: &mut dyn Write, frame: &Frame) -> io::Result<()> {
    let body = postcard::to_vec(frame).map_err(io::Error::other)?;
    let length = u32::try_from(body.len()).map_err(io::Error::other)?;
    to.write_all(&length.to_le_bytes())?;
    to.write_all(&checksum(&body).to_le_bytes())?;
    to.write_all(&body)
}

/// Reads the file's beginning.
pub(crate) fn read_magic(from: &mut dyn Read) -> io::Result<()> {
    let mut head = [0; 10];
    from.read_exact(&mut head).map_err(|error| match error.kind() {
        io::ErrorKind::IsADirectory => damaged("it is a folder; name one of the files `metadata-*.halo`"),
        _ => damaged("it is not a metadata backup"),
    })?;
    if &head[..8] != MAGIC {
        return Err(damaged("it is not a metadata backup"));
    }
    if !(FIRST_FORMAT..=BACKUP_FORMAT).contains(&u16::from_le_bytes([head[8], head[9]])) {
        return Err(damaged(
            "it was written by a newer release of Halo: restore it with that release",
        ));
    }
    Ok(())
}

const TRUNCATED: &str = "it is truncated; copy it again, or use the previous backup";

/// Reads one frame.
pub(crate) fn read_frame(from: &mut dyn Read) -> io::Result<Frame> {
    let mut head = [0; 12];
    from.read_exact(&mut head).map_err(|_| damaged(TRUNCATED))?;
    let (length, sum) = head.split_at(4);
    let length = length
        .iter()
        .rev()
        .fold(0_usize, |value, byte| value << 8 | usize::from(*byte));
    if length > FRAME_BYTES_MAX {
        return Err(damaged("a frame's length is wrong"));
    }
    let mut body = vec![0; length];
    from.read_exact(&mut body).map_err(|_| damaged(TRUNCATED))?;
    if sum != checksum(&body).to_le_bytes() {
        return Err(damaged("a frame's checksum is wrong"));
    }
    let frame: Frame = postcard::from_bytes(&body).map_err(|_| damaged("a frame cannot be decoded"))?;
    if let Frame::Shard { applied, .. } = &frame {
        applied.last.map_or(Ok(()), check_index)?;
    }
    Ok(frame)
}

/// A restore computes the next index.
pub(super) fn check_index(id: LogId) -> io::Result<()> {
    match id.index {
        u64::MAX => Err(damaged("a log index is too large")),
        _ => Ok(()),
    }
}

pub(crate) fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the backup cannot be used: {what}"))
}

fn checksum(bytes: &[u8]) -> u64 {
    crc_fast::checksum(crc_fast::CrcAlgorithm::Crc64Nvme, bytes)
}
