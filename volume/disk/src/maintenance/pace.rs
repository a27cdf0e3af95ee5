//! Schedules early passes for families that are overwritten within seconds.
//!
//! A metadata backup refers to dead objects that no pass has deleted yet, and retains their data until the next backup. Early
//! passes keep that garbage smaller than the family itself. Writes do not wait for them, so what is written during one pass and
//! the pause before it comes on top.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::POLL_INTERVAL;

const PAUSE_MIN: Duration = Duration::from_millis(20);
/// The next pass is due when the garbage has grown to this part of the family.
const GARBAGE_PART: u64 = 4;
/// Less garbage than this is not worth a pass of its own.
const GARBAGE_BLOCKS_MIN: u64 = 512;

/// What a pass has deleted, and what it has left.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Freed {
    pub(super) blocks: u64,
    pub(super) stored_blocks: u64,
}

#[derive(Default)]
pub(super) struct EarlyPasses {
    /// When the last pass began, and when the next is due. Entries leave with the first pass that frees little.
    families: BTreeMap<u128, (Instant, Option<Instant>)>,
}

impl EarlyPasses {
    pub(super) fn passed(&mut self, family: u128, begun: Instant, freed: Freed) {
        let last = self.families.remove(&family);
        let period = last.map_or(POLL_INTERVAL, |(last, _)| (begun - last).min(POLL_INTERVAL));
        let allowed = (freed.stored_blocks / GARBAGE_PART).max(GARBAGE_BLOCKS_MIN);
        // A pass that finds nothing may have come between two large writes.
        let pause = period.mul_f64((allowed as f64 / freed.blocks.max(1) as f64).min(2.0));
        if pause < POLL_INTERVAL {
            self.families
                .insert(family, (begun, Some(begun + pause.max(PAUSE_MIN))));
        }
    }

    /// Waits for the next family that is due. It can be cancelled.
    pub(super) async fn next(&mut self) -> u128 {
        let waiting = self.families.iter_mut().filter(|(_, (_, due))| due.is_some());
        let Some((family, (_, due))) = waiting.min_by_key(|(_, (_, due))| *due) else {
            return std::future::pending().await;
        };
        tokio::time::sleep_until(due.unwrap_or_else(Instant::now)).await;
        *due = None;
        *family
    }
}
