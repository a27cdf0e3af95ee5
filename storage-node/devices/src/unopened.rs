//! Frees space for the index of a device that cannot be opened because its disk is completely full.
//!
//! A normal open of RocksDB needs space to write, and only the index shows which records are dead. A read-only open needs no
//! space, so this module uses one to free dead bytes in place ([`super::voids`]). The device is then opened normally. Only
//! segments that the index marks as sealed are changed, because a replay never starts in the middle of those.

use std::sync::atomic::Ordering;

use blobs::DeviceError;

use super::accounts::{Accounts, Means, Way, Work};
use super::core::{Core, Parts};
use super::index::IndexError;
use super::options::DeviceOptions;
use super::record::Identity;
use super::{recovery, voids};

/// Enough for what RocksDB writes while it opens: its log as tables, and more until the first reclaim.
const ROOM_BYTES: u64 = 256 << 20;

/// Gives dead bytes back by an index that is only read; answers how many. Blocks.
pub(super) fn give_back_dead(parts: Parts, identity: Identity, options: DeviceOptions) -> Result<u64, DeviceError> {
    let core = recovery::locked(parts, identity, options)?;
    let failed = |error: IndexError| DeviceError::Out(error.to_string());
    let (rows, kills) = (core.parts.index.rows(), core.parts.index.kills());
    *core.books.lock() = Accounts::load(rows.map_err(failed)?, kills.map_err(failed)?);
    let means = Means {
        way: Way::InPlace,
        used_bytes: 0,
        capacity_bytes: 0,
        copies_fill_permille: 0,
        gain_permille: 0,
        now_ms: core.parts.clock.now_ms(),
    };
    let mut given_back = 0;
    while given_back < ROOM_BYTES && !core.makes_no_holes.load(Ordering::Relaxed) {
        let work = core.books.lock().next_work(&means);
        let Some(Work::Void(segment)) = work else { break };
        match give_back(&core, segment) {
            Ok(bytes) => given_back += bytes,
            Err(error) => tracing::warn!(segment, %error, "cannot reclaim space from a segment"),
        }
        // So each turn has another one.
        core.books.lock().block(segment, means.now_ms);
    }
    Ok(given_back)
}

fn give_back(core: &Core, segment: u64) -> Result<u64, DeviceError> {
    let file = core.files.get(segment)?;
    if core.books.lock().row(segment).map(|row| row.tag) != Some(file.header.tag()) {
        return Err(DeviceError::Corrupt("the index refers to a different file".into()));
    }
    // The index was not told of what an earlier attempt gave back.
    let allocated = file.file.allocated();
    let allocated = allocated.map_err(|error| DeviceError::io("reading a segment's disk usage", &error))?;
    core.books.lock().measured(segment, allocated);
    voids::give_back(core, segment)
}
