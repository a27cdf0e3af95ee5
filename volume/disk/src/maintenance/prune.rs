//! Removes the versions of pages that no disk reads, and frees the blocks that only they refer to.
//!
//! A writer frees only its exclusive blocks. So a shared block must stay in some version that takes no writes, or its last
//! reference could vanish uncounted. An unread version is therefore kept, reduced to the blocks that only writable
//! versions share. Overwriting one of them queues the page again.

use std::collections::{BTreeMap, BTreeSet};

use super::family::Family;
use super::pass::{Edit, Pass, Progress};
use super::versions::{Versions, block_of};
use super::{remove, remove_version};
use crate::page::{Page, Slot};
use crate::records::Layer;
use crate::{DiskError, names};

/// Scans of the queue in one pass, so that a large deletion does not hold up repacking.
const SCANS_MAX: usize = 32;

impl Pass {
    pub(super) async fn prune(&mut self) -> Result<Progress, DiskError> {
        let mut after = None;
        for _ in 0..SCANS_MAX {
            let (pages, more) = self.queue(names::COPIED, after).await?;
            self.edit_pages(&pages, plan).await?;
            if !more {
                return Ok(Progress::Done);
            }
            after = pages.last().copied();
        }
        Ok(Progress::More)
    }
}

fn plan(family: &Family, pages: Vec<Versions>) -> Edit {
    let mut edit = Edit::default();
    for mut versions in pages {
        edit.changes.push(versions.check_none_added(family.id));
        let read: BTreeSet<Layer> = family.chains().filter_map(|chain| versions.resolve(chain)).collect();
        let unread: Vec<Layer> = versions
            .layers
            .keys()
            .filter(|layer| !read.contains(layer))
            .copied()
            .collect();
        for layer in unread {
            if edit.is_full() {
                return edit;
            }
            prune_version(family, &mut versions, layer, &mut edit);
        }
        if versions.layers.is_empty() {
            edit.changes.push(remove(names::guard(family.id, versions.page)));
        }
        if let Some(version) = versions.marker {
            edit.changes
                .push(remove_version(names::copied(family.id, versions.page), version));
        }
        edit.pages += 1;
    }
    edit
}

fn prune_version(family: &Family, versions: &mut Versions, layer: Layer, edit: &mut Edit) {
    let Some(mut unread) = versions.layers.remove(&layer) else {
        return;
    };
    let (kept, mut edited) = release_blocks(family, versions, &unread.row, &mut edit.freed);
    if kept == Page::default() {
        edit.changes.extend([
            remove_version(names::page(family.id, versions.page, layer), unread.version),
            remove(names::index(family.id, layer, versions.page)),
        ]);
    } else {
        edited.extend((kept != unread.row).then_some(layer));
        unread.row = kept;
        versions.layers.insert(layer, unread);
    }
    edit.changes
        .extend(edited.into_iter().map(|layer| versions.store(family.id, layer)));
}

/// Returns what must be kept of `unread`, and those of the `others` in which blocks have become exclusive.
fn release_blocks(
    family: &Family,
    others: &mut Versions,
    unread: &Page,
    freed: &mut BTreeMap<u64, i64>,
) -> (Page, BTreeSet<Layer>) {
    let (mut kept, mut edited) = (Page::default(), BTreeSet::new());
    for (at, &slot) in unread.slots.iter().enumerate() {
        let Some(block) = block_of(slot) else { continue };
        let slots = others
            .layers
            .iter_mut()
            .map(|(layer, page)| (*layer, &mut page.row.slots[at]));
        let mut sharers: Vec<_> = slots.filter(|(_, other)| block_of(**other) == Some(block)).collect();
        if sharers.iter().any(|(layer, _)| !family.writable.contains(layer)) {
            continue;
        }
        match sharers.as_mut_slice() {
            [] => *freed.entry(block.0).or_default() += 1,
            [(layer, Slot::Data { exclusive, .. })] => {
                *exclusive = true;
                edited.insert(*layer);
            }
            _ => kept.slots[at] = slot,
        }
    }
    (kept, edited)
}
