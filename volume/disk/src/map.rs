//! The block map as one open disk sees it.

use std::collections::BTreeMap;
use std::ops::ControlFlow::{Break, Continue};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use ledger::{Contended, Stored, retry_from};
use parking_lot::Mutex;
use store::Record;

use crate::cache::{CacheHandle, PageVersion, Resolved, contents};
use crate::page::{PAGE_BLOCKS, Slot};
use crate::pool::Pool;
use crate::records::{DiskRecord, FamilyRecord, Layer, malformed, stored};
use crate::{DiskError, DiskId, names};

const LOOKUPS_IN_FLIGHT: usize = 16;

pub(crate) struct Map {
    pub(crate) pool: Pool,
    pub(crate) id: DiskId,
    pub(crate) cache: CacheHandle,
    record: Mutex<Arc<Stored<DiskRecord>>>,
    closed: Mutex<Option<DiskError>>,
}

pub(crate) fn pages_of(blocks: &Range<u64>) -> Range<u64> {
    blocks.start / PAGE_BLOCKS..blocks.end.div_ceil(PAGE_BLOCKS)
}

/// The pages of ascending blocks.
pub(crate) fn pages_with(blocks: &[u64]) -> Vec<u64> {
    by_page(blocks).map(|run| run[0] / PAGE_BLOCKS).collect()
}

fn by_page(blocks: &[u64]) -> impl Iterator<Item = &[u64]> {
    blocks.chunk_by(|a, b| a / PAGE_BLOCKS == b / PAGE_BLOCKS)
}

fn page_version(layer: Layer, record: &Record) -> PageVersion {
    PageVersion {
        layer,
        version: record.version,
        // A slice would keep the whole response in memory.
        encoded: Bytes::copy_from_slice(&record.value),
    }
}

impl Map {
    pub(crate) fn new(pool: Pool, id: DiskId, record: Stored<DiskRecord>) -> Self {
        Self {
            cache: pool.disks.cache.handle(id.family, !record.row.snapshot),
            pool,
            id,
            record: Mutex::new(Arc::new(record)),
            closed: Mutex::new(None),
        }
    }

    pub(crate) fn record(&self) -> Arc<Stored<DiskRecord>> {
        self.record.lock().clone()
    }

    pub(crate) fn check_open(&self) -> Result<(), DiskError> {
        self.closed.lock().clone().map_or(Ok(()), Err)
    }

    /// Fails all later requests.
    pub(crate) fn close(&self, reason: DiskError) -> DiskError {
        self.closed.lock().get_or_insert(reason).clone()
    }

    pub(crate) async fn refresh(&self) -> Result<(), DiskError> {
        self.get_checked(Vec::new()).await.map(drop)
    }

    pub(crate) async fn family(&self) -> Result<FamilyRecord, DiskError> {
        let mut records = self.get_checked(vec![names::family(self.id.family)]).await?;
        Ok(stored(records.pop().flatten())?.row)
    }

    /// Opens the family's base: `known`, or the copy that has replaced it.
    pub(crate) async fn open_base(&self, known: DiskId) -> Result<Arc<Self>, DiskError> {
        let attempt = |id: DiskId| async move {
            let pool = self.pool.disks.pool(id.family).await?;
            if let [record @ Some(_)] = pool.get([names::disk(id)]).await? {
                return Ok(Break(Arc::new(Self::new(pool, id, stored(record)?))));
            }
            let copy = self.family().await?.base.filter(|base| *base != id);
            copy.map(Continue)
                .ok_or_else(|| DiskError::Damaged("its base image does not exist".into()))
        };
        retry_from(known, || Contended.into(), attempt).await
    }

    /// Reads records and then the disk's own, so that the missing pages of a deleted disk are never taken for zeros.
    async fn get_checked(&self, mut wanted: Vec<Vec<u8>>) -> Result<Vec<Option<Record>>, DiskError> {
        wanted.push(names::disk(self.id));
        let mut records = self.pool.get_all(&wanted).await?;
        let found = match stored::<DiskRecord>(records.pop().flatten()) {
            Err(DiskError::NotFound) => return Err(self.close(DiskError::Fenced)),
            found => found?,
        };
        let mut known = self.record.lock();
        if found.row.epoch != known.row.epoch {
            return Err(self.close(DiskError::Fenced));
        }
        if found.version > known.version {
            *known = Arc::new(found);
        }
        Ok(records)
    }

    /// The slots of ascending blocks.
    pub(crate) async fn slots(&self, blocks: &[u64]) -> Result<Vec<Slot>, DiskError> {
        let (pages, mut slots) = (self.pages(pages_with(blocks)).await?, Vec::with_capacity(blocks.len()));
        for (page, blocks) in pages.values().zip(by_page(blocks)) {
            let page = contents(page)?;
            slots.extend(blocks.iter().map(|block| page.slots[(block % PAGE_BLOCKS) as usize]));
        }
        Ok(slots)
    }

    pub(crate) async fn pages(&self, wanted: Vec<u64>) -> Result<BTreeMap<u64, Resolved>, DiskError> {
        let attempt = |(mut wanted, mut pages): (Vec<u64>, BTreeMap<_, _>)| async move {
            let mut misses = Vec::new();
            for &page in &wanted {
                match self.cache.get(page) {
                    Ok(resolved) => drop(pages.insert(page, resolved)),
                    Err(miss) => misses.push(miss),
                }
            }
            if misses.is_empty() {
                return Ok(Break(pages));
            }
            wanted = misses.iter().map(|miss| miss.page).collect();
            pages.extend(self.load(&wanted).await?);
            for miss in misses {
                if let Some(resolved) = pages.get(&miss.page) {
                    self.cache.loaded(miss, resolved.clone());
                }
            }
            wanted.retain(|page| !pages.contains_key(page));
            Ok(Continue((wanted, pages)))
        };
        retry_from((wanted, BTreeMap::new()), || Contended.into(), attempt).await
    }

    /// Omits the pages whose lookup raced with a change. One query suffices for pages that are in the disk's first layer,
    /// or that no disk of the family has written.
    async fn load(&self, pages: &[u64]) -> Result<Vec<(u64, Resolved)>, DiskError> {
        let (family, record) = (self.id.family, self.record());
        let chain = &record.row.chain;
        let wanted = pages
            .iter()
            .flat_map(|&page| [names::guard(family, page), names::page(family, page, chain[0])])
            .collect();
        let records = self.get_checked(wanted).await?;
        let (mut loaded, mut older) = (Vec::new(), Vec::new());
        for (&page, records) in pages.iter().zip(records.as_chunks::<2>().0) {
            match records {
                [_, Some(record)] => loaded.push((page, Some(page_version(chain[0], record)))),
                [Some(guard), None] => older.push((page, guard.version)),
                [None, None] => loaded.push((page, None)),
            }
        }
        if !older.is_empty() {
            let lookups: Vec<_> = older.iter().map(|(page, _)| self.resolve(*page, chain)).collect();
            let found: Vec<_> = futures::stream::iter(lookups)
                .buffered(LOOKUPS_IN_FLIGHT)
                .try_collect()
                .await?;
            // The walk along the chain is not atomic: a version can be copied to a layer that it has passed, and then removed.
            let guards = older.iter().map(|(page, _)| names::guard(family, *page)).collect();
            let guards = self.get_checked(guards).await?;
            for (((page, before), after), resolved) in older.into_iter().zip(guards).zip(found) {
                if after.is_some_and(|guard| guard.version == before) {
                    loaded.push((page, resolved));
                }
            }
        }
        if self.record().row.chain != *chain {
            loaded.clear();
        }
        Ok(loaded)
    }

    /// One seek for each disk in the chain, however many layers it has.
    async fn resolve(&self, page: u64, chain: &[Layer]) -> Result<Resolved, DiskError> {
        for &Layer { disk, number } in chain {
            let prefix = names::versions(self.id.family, page, disk);
            let number = number + 1;
            let newer = names::page(self.id.family, page, Layer { disk, number });
            if let Some((name, record)) = self.pool.scan(&prefix, Some(&newer), 1).await?.0.first() {
                let layer = names::layer_of(name).ok_or_else(malformed)?;
                return Ok(Some(page_version(layer, record)));
            }
        }
        Ok(None)
    }

    /// The first block from `block` on whose page any disk of the family has written; `u64::MAX` if there is none.
    pub(crate) async fn next_written(&self, block: u64) -> Result<u64, DiskError> {
        let prefix = names::prefix(names::PAGE, self.id.family);
        let guard = names::guard(self.id.family, block / PAGE_BLOCKS);
        let (found, _) = self.pool.scan(&prefix, Some(&guard), 1).await?;
        self.refresh().await?;
        match found.first() {
            Some((name, _)) => Ok(block.max(names::number_of(name).ok_or_else(malformed)? * PAGE_BLOCKS)),
            None => Ok(u64::MAX),
        }
    }
}
