//! Copies blocks into new objects, in order of address. One commit moves a block in all versions of its page, so snapshots
//! and clones go on sharing it.
//!
//! A new object is stored first, with no live blocks, so that no write waits for it. Only the holder of the lease deletes
//! objects, so it stays until the pages refer to it. After a crash the next pass finds it dead.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use store::{RECORD_CHANGES_BYTES_MAX, RecordChange};

use super::family::Family;
use super::objects::Object;
use super::pass::{EDIT_PAGES_MAX, Edit, Pass};
use super::versions::{Versions, block_of, preload, refresh};
use crate::page::Slot;
use crate::records::ObjectRecord;
use crate::{BLOCK, DiskError, names};

const READS_IN_FLIGHT: usize = 16;
/// Reading over this many unwanted blocks is cheaper than a second request.
const GAP_BLOCKS_MAX: u16 = 64;
/// A new object ends with the page that gives it this many blocks.
const TARGET_BLOCKS: usize = 256;
/// What one page may add to an edit that is not full. Further blocks move in the next pass.
const PAGE_MOVES_MAX: usize = 512;
/// Blocks that more versions share stay where they are, because one entry could not move them.
const PAGE_CHANGES_MAX: usize = 1500;
const PAGE_BYTES_MAX: usize = RECORD_CHANGES_BYTES_MAX / 2;

/// An object, and a position in it.
pub(super) type Block = (u64, u16);

impl Pass {
    pub(super) async fn repack(&mut self, objects: &[Object]) -> Result<(), DiskError> {
        let ids = BTreeSet::from_iter(objects.iter().map(|object| object.id));
        let pages = BTreeSet::from_iter(objects.iter().flat_map(|object| &object.record.row.pages).copied());
        let choose = |_: &Family, versions: &Versions| {
            let slots = versions.layers.values().flat_map(|page| &page.row.slots);
            let (blocks, mut seen) = (slots.copied().filter_map(block_of), BTreeSet::new());
            let wanted = blocks.filter(|block| ids.contains(&block.0) && seen.insert(*block));
            wanted.take(PAGE_MOVES_MAX).collect()
        };
        self.relocate(&Vec::from_iter(pages), choose).await
    }

    /// Moves the blocks that `choose` names in each page. They are all in memory at once.
    pub(super) async fn relocate(
        &mut self,
        mut pages: &[u64],
        choose: impl Fn(&Family, &Versions) -> Vec<Block>,
    ) -> Result<(), DiskError> {
        // The blocks may be in layers that are newer than the pass.
        self.reload().await?;
        let mut chosen = Vec::new();
        while !pages.is_empty() {
            self.renew_if_due().await?;
            let mut loaded = preload(&self.pool, &self.family, &pages[..EDIT_PAGES_MAX.min(pages.len())]).await?;
            refresh(&self.pool, &self.family, &mut loaded).await?;
            pages = &pages[loaded.len()..];
            chosen.extend(
                loaded
                    .iter()
                    .map(|versions| (versions.page, choose(&self.family, versions))),
            );
        }
        let wanted = chosen.iter().flat_map(|(_, blocks)| blocks).copied().collect();
        let mut data = self.read_blocks(wanted).await?;
        let (mut body, mut indexes, mut pages) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
        for (page, blocks) in chosen {
            for block in blocks {
                if let Some(bytes) = data.remove(&block) {
                    indexes.insert(block, (body.len() / BLOCK) as u16);
                    body.extend_from_slice(&bytes);
                    pages.insert(page);
                }
            }
            if indexes.len() >= TARGET_BLOCKS || (data.is_empty() && !body.is_empty()) {
                Box::pin(self.move_to_new_object(body.into(), &indexes, pages)).await?;
                (body, indexes, pages) = Default::default();
            }
        }
        Ok(())
    }

    async fn move_to_new_object(
        &mut self,
        body: Bytes,
        indexes: &BTreeMap<Block, u16>,
        pages: BTreeSet<u64>,
    ) -> Result<(), DiskError> {
        let (blocks, pages) = (indexes.len() as u64, Vec::from_iter(pages));
        let record = ObjectRecord { blocks, pages };
        let target = self.store_object(&record, body).await?;
        self.edit_pages(&record.pages, |family, pages| plan(family, pages, indexes, target))
            .await
    }

    /// Omits lost blocks. The map keeps referring to them, so that they stay errors.
    async fn read_blocks(&self, mut wanted: Vec<Block>) -> Result<BTreeMap<Block, Vec<u8>>, DiskError> {
        wanted.sort_unstable();
        let reads: Vec<_> = wanted
            .chunk_by(|a, b| a.0 == b.0 && b.1 - a.1 <= GAP_BLOCKS_MAX)
            .map(|run| self.read_run(run))
            .collect();
        let mut reads = futures::stream::iter(reads).buffer_unordered(READS_IN_FLIGHT);
        let mut data = BTreeMap::new();
        while let Some(read) = reads.next().await {
            if !matches!(read, Err(DiskError::Damaged(_))) {
                data.extend(read?);
            }
        }
        Ok(data)
    }

    async fn read_run(&self, run: &[Block]) -> Result<Vec<(Block, Vec<u8>)>, DiskError> {
        let start = |block: Block| usize::from(block.1) * BLOCK;
        let reader = self
            .pool
            .open_object(&names::object_key(self.family.id, run[0].0))
            .await?;
        let mut at = start(run[0]);
        let mut pieces = reader.read(at as u64..(start(run[run.len() - 1]) + BLOCK) as u64);
        let mut blocks = Vec::from_iter(run.iter().map(|block| (*block, Vec::with_capacity(BLOCK))));
        while let Some(piece) = pieces.try_next().await? {
            let within = |offset: usize| offset.saturating_sub(at).min(piece.len());
            for (block, bytes) in &mut blocks {
                bytes.extend_from_slice(&piece[within(start(*block))..within(start(*block) + BLOCK)]);
            }
            at += piece.len();
        }
        blocks.retain(|(_, bytes)| bytes.len() == BLOCK);
        Ok(blocks)
    }
}

/// Points the slots that still refer to a copied block to its index in `target`.
fn plan(family: &Family, pages: Vec<Versions>, indexes: &BTreeMap<Block, u16>, target: u64) -> Edit {
    let mut edit = Edit {
        only_moves: true,
        ..Edit::default()
    };
    for mut versions in pages {
        if edit.is_full() {
            break;
        }
        edit.pages += 1;
        let (mut moved, mut edited) = (BTreeSet::new(), BTreeSet::new());
        for (layer, page) in &mut versions.layers {
            for slot in &mut page.row.slots {
                if let Slot::Data { object, index, .. } = slot
                    && let Some(new_index) = indexes.get(&(*object, *index))
                {
                    moved.insert((*object, *index));
                    (*object, *index) = (target, *new_index);
                    edited.insert(*layer);
                }
            }
        }
        let changes = Vec::from_iter(edited.into_iter().map(|layer| versions.store(family.id, layer)));
        let bytes: usize = changes.iter().map(RecordChange::bytes).sum();
        if moved.is_empty() || changes.len() > PAGE_CHANGES_MAX || bytes > PAGE_BYTES_MAX {
            continue;
        }
        for (object, _) in moved {
            *edit.freed.entry(object).or_default() += 1;
            *edit.freed.entry(target).or_default() -= 1;
        }
        edit.changes.push(versions.check_none_added(family.id));
        edit.changes.extend(changes);
    }
    edit
}
