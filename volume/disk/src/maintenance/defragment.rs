//! Puts the blocks of fragmented pages back in order while their family is idle.
//!
//! A write queues its page once that lies in 16 objects. So 128 blocks are copied for 15 writes at most, however often the
//! family becomes idle.

use tokio::time::Instant;

use super::family::Family;
use super::objects::REPACK_BLOCKS;
use super::pass::{Pass, Progress};
use super::repack::Block;
use super::versions::{Versions, block_of};
use super::{COPY_TIME_MAX, remove};
use crate::DiskError;
use crate::names::{self, FRAGMENTED};
use crate::page::PAGE_BLOCKS;

/// A queued page that has since come down to this many objects is left alone.
const ORDERED_OBJECTS_MAX: usize = 2;

impl Pass {
    pub(super) async fn defragment(&mut self, idle: bool) -> Result<Progress, DiskError> {
        let (family, begun, is_deleted) = (self.family.id, Instant::now(), self.family.writable.is_empty());
        if !idle && !is_deleted {
            return Ok(Progress::More);
        }
        while begun.elapsed() < COPY_TIME_MAX && self.is_undisturbed().await? {
            let (mut pages, _) = self.queue(FRAGMENTED, None).await?;
            if pages.is_empty() {
                return Ok(Progress::Done);
            }
            if !is_deleted {
                pages.truncate((REPACK_BLOCKS / PAGE_BLOCKS) as usize);
                match self.relocate(&pages, choose).await {
                    // Full disks need the rest of the pass. The pages stay queued until the family is next changed.
                    Err(DiskError::Unavailable(why)) => {
                        tracing::debug!(why, "could not defragment a volume");
                        return Ok(Progress::Done);
                    }
                    moved => moved?,
                }
            }
            let done = pages
                .iter()
                .map(|page| remove(names::marker(FRAGMENTED, family, *page)))
                .collect();
            self.commit(done).await?;
        }
        Ok(Progress::More)
    }
}

/// The blocks of the most fragmented version that a writable disk reads.
fn choose(family: &Family, versions: &Versions) -> Vec<Block> {
    let writable = family.chains().filter(|chain| family.writable.contains(&chain[0]));
    let pages = writable.filter_map(|chain| Some(&versions.layers[&versions.resolve(chain)?].row));
    match pages.max_by_key(|page| page.objects()) {
        Some(page) if page.objects() > ORDERED_OBJECTS_MAX => page.slots.iter().copied().filter_map(block_of).collect(),
        _ => Vec::new(),
    }
}
