//! Copies the live blocks of objects into new ones, in order of address. One commit moves a block in all versions of its
//! page, so snapshots and clones go on sharing it.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt};
use store::{RECORD_CHANGES_BYTES_MAX, RecordChange};

use super::family::Family;
use super::objects::{OBJECT_BLOCKS_MIN, Object};
use super::pass::{Edit, Pass};
use super::versions::Versions;
use crate::batch::add_object;
use crate::page::Slot;
use crate::records::ObjectRecord;
use crate::{BLOCK, BLOCK_BYTES, DiskError, names};

const READS_IN_FLIGHT: usize = 16;
/// A new object ends with the page that gives it this many blocks. Writers wait while it is stored.
const TARGET_BLOCKS: usize = 256;
/// What one page may add to an edit that is not full. Further blocks move in the next pass.
const PAGE_MOVES_MAX: usize = 512;
/// Blocks that more versions share stay where they are, because one entry could not move them.
const PAGE_CHANGES_MAX: usize = 1500;
const PAGE_BYTES_MAX: usize = RECORD_CHANGES_BYTES_MAX / 2;

struct Source {
    body: Vec<u8>,
    sparse: bool,
}

impl Pass {
    pub(super) async fn repack(&mut self, objects: &[Object]) -> Result<(), DiskError> {
        let reads: Vec<_> = objects.iter().map(|object| self.read_source(object)).collect();
        let results: Vec<_> = futures::stream::iter(reads)
            .buffered(READS_IN_FLIGHT)
            .try_collect()
            .await?;
        let (mut sources, mut pages) = (BTreeMap::new(), BTreeSet::<u64>::new());
        for (object, source) in objects.iter().zip(results) {
            if let Some(source) = source {
                sources.insert(object.id, source);
                pages.extend(&object.record.row.pages);
            }
        }
        let (pages, rng) = (Vec::from_iter(pages), self.pool.disks.rng.clone());
        self.edit_pages(&pages, |family, pages| plan(family, pages, &sources, rng.u64()))
            .await
    }

    /// `None` for a lost object. The map keeps referring to it, so that its blocks stay errors.
    async fn read_source(&self, object: &Object) -> Result<Option<Source>, DiskError> {
        let sparse = object.is_sparse();
        match self.read_body(object).await {
            Err(DiskError::Damaged(_)) => Ok(None),
            body => Ok(Some(Source { body: body?, sparse })),
        }
    }

    async fn read_body(&self, object: &Object) -> Result<Vec<u8>, DiskError> {
        let length = object.record.row.blocks * BLOCK_BYTES;
        let reader = self
            .pool
            .open_object(&names::object_key(self.family.id, object.id))
            .await?;
        let (mut pieces, mut body) = (reader.read(0..length), Vec::with_capacity(length as usize));
        while let Some(piece) = pieces.try_next().await? {
            body.extend_from_slice(&piece);
        }
        Ok(body)
    }
}

fn plan(family: &Family, pages: Vec<Versions>, sources: &BTreeMap<u64, Source>, target: u64) -> Edit {
    let (mut edit, mut body, mut with_data) = (Edit::default(), Vec::new(), Vec::new());
    for mut versions in pages {
        if edit.is_full() || body.len() >= TARGET_BLOCKS * BLOCK {
            break;
        }
        edit.pages += 1;
        let (moved, changes) = move_blocks(family.id, &mut versions, sources, target, body.len() / BLOCK);
        let bytes: usize = changes.iter().map(RecordChange::bytes).sum();
        if moved.is_empty() || changes.len() > PAGE_CHANGES_MAX || bytes > PAGE_BYTES_MAX {
            continue;
        }
        for (object, block) in moved {
            body.extend_from_slice(block);
            *edit.freed.entry(object).or_default() += 1;
        }
        edit.changes.push(versions.check_none_added(family.id));
        edit.changes.extend(changes);
        with_data.push(versions.page);
    }
    let record = ObjectRecord {
        blocks: (body.len() / BLOCK) as u64,
        pages: with_data,
    };
    // With very many versions, an entry is full after a few blocks. Merging small objects into small ones would never end.
    let futile = edit.is_full() && record.blocks < OBJECT_BLOCKS_MIN && !edit.freed.keys().any(|id| sources[id].sparse);
    if futile || body.is_empty() {
        return Edit {
            pages: edit.pages,
            ..Edit::default()
        };
    }
    edit.changes.extend(add_object(family.id, target, &record));
    edit.object = Some((target, body.into()));
    edit
}

/// Points the page's blocks in `sources` to `target`, from index `first` on. Returns them with their old objects, and the changes.
fn move_blocks<'a>(
    family: u128,
    versions: &mut Versions,
    sources: &'a BTreeMap<u64, Source>,
    target: u64,
    first: usize,
) -> (Vec<(u64, &'a [u8])>, Vec<RecordChange>) {
    let (mut moved, mut new_indexes, mut edited) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
    for (layer, page) in &mut versions.layers {
        for slot in &mut page.row.slots {
            let Slot::Data { object, index, .. } = slot else {
                continue;
            };
            let source = sources.get(object);
            let Some(block) = source.and_then(|source| source.body.chunks_exact(BLOCK).nth(usize::from(*index))) else {
                continue;
            };
            if moved.len() == PAGE_MOVES_MAX && !new_indexes.contains_key(&(*object, *index)) {
                continue;
            }
            let new_index = *new_indexes.entry((*object, *index)).or_insert_with(|| {
                moved.push((*object, block));
                (first + moved.len() - 1) as u16
            });
            (*object, *index) = (target, new_index);
            edited.insert(*layer);
        }
    }
    let changes = edited.into_iter().map(|layer| versions.store(family, layer));
    (moved, changes.collect())
}
