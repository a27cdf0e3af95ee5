//! All versions of a page. A block has one address, so only the same slot of these versions can refer to it.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt};
use ledger::Stored;
use store::RecordCondition::{Absent, Version};
use store::{Record, RecordChange};

use super::family::Family;
use super::scan_all;
use crate::page::{Page, Slot};
use crate::pool::Pool;
use crate::records::{Layer, check, put};
use crate::{DiskError, names};

const SCANS_IN_FLIGHT: usize = 16;
/// No further pages are loaded beyond this many versions, of 2 KiB each (MEM-1).
const VERSIONS_MAX: usize = 2048;

#[derive(Default)]
pub(super) struct Versions {
    pub(super) page: u64,
    guard: Option<u64>,
    /// The version of the marker that queues the page for pruning. Set by [`refresh`].
    pub(super) marker: Option<u64>,
    pub(super) layers: BTreeMap<Layer, Stored<Page>>,
}

impl Versions {
    pub(super) async fn load(pool: &Pool, family: u128, page: u64) -> Result<Self, DiskError> {
        let mut found = Self::empty(page);
        for (name, record) in scan_all(pool, &names::guard(family, page)).await? {
            match names::layer_of(&name) {
                Some(layer) => found.insert(layer, &record)?,
                None => found.guard = Some(record.version),
            }
        }
        Ok(found)
    }

    fn empty(page: u64) -> Self {
        Self {
            page,
            ..Self::default()
        }
    }

    fn insert(&mut self, layer: Layer, record: &Record) -> Result<(), DiskError> {
        let (version, row) = (record.version, Page::decode(&record.value)?);
        self.layers.insert(layer, Stored { version, row });
        Ok(())
    }

    /// The version that a disk with this chain reads.
    pub(super) fn resolve(&self, chain: &[Layer]) -> Option<Layer> {
        let newest = |top: &Layer| self.layers.range(Layer { number: 0, ..*top }..=*top).next_back();
        chain.iter().find_map(newest).map(|(layer, _)| *layer)
    }

    pub(super) fn check_none_added(&self, family: u128) -> RecordChange {
        check(names::guard(family, self.page), self.guard.map_or(Absent, Version))
    }

    /// Stores a version that was edited here, unless a writer has changed it.
    pub(super) fn store(&self, family: u128, layer: Layer) -> RecordChange {
        let (name, edited) = (names::page(family, self.page, layer), &self.layers[&layer]);
        put(name, Version(edited.version), edited.row.encode())
    }
}

/// The object and index that a slot refers to.
pub(super) fn block_of(slot: Slot) -> Option<(u64, u16)> {
    match slot {
        Slot::Data { object, index, .. } => Some((object, index)),
        Slot::Unwritten | Slot::Zero => None,
    }
}

/// The slow part of loading the first of `pages`, which runs beside writers. [`refresh`] completes it.
pub(super) async fn preload(pool: &Pool, family: &Family, pages: &[u64]) -> Result<Vec<Versions>, DiskError> {
    if family.only_layer().is_some() {
        return Ok(pages.iter().copied().map(Versions::empty).collect());
    }
    let scans: Vec<_> = pages
        .iter()
        .map(|page| Versions::load(pool, family.id, *page))
        .collect();
    let mut scans = futures::stream::iter(scans).buffered(SCANS_IN_FLIGHT);
    let (mut loaded, mut count) = (Vec::new(), 0);
    while count < VERSIONS_MAX
        && let Some(versions) = scans.try_next().await?
    {
        count += versions.layers.len();
        loaded.push(versions);
    }
    Ok(loaded)
}

/// Reads what writers can change, mostly in one query.
pub(super) async fn refresh(pool: &Pool, family: &Family, loaded: &mut [Versions]) -> Result<(), DiskError> {
    let only_layer = family.only_layer();
    let writable = |versions: &Versions| -> Vec<Layer> {
        let known = versions.layers.keys().filter(|layer| family.writable.contains(layer));
        known.copied().chain(only_layer).collect()
    };
    let mut wanted = Vec::new();
    for versions in &*loaded {
        let page = versions.page;
        wanted.extend([names::copied(family.id, page), names::guard(family.id, page)]);
        wanted.extend(
            writable(versions)
                .iter()
                .map(|layer| names::page(family.id, page, *layer)),
        );
    }
    let mut records = pool.get_all(&wanted).await?.into_iter();
    for versions in loaded {
        let [marker, guard] = [(); 2].map(|()| records.next().flatten().map(|record| record.version));
        for layer in writable(versions) {
            if let Some(record) = records.next().flatten() {
                versions.insert(layer, &record)?;
            }
        }
        if only_layer.is_some() {
            versions.guard = guard;
        } else if guard != versions.guard {
            *versions = Versions::load(pool, family.id, versions.page).await?;
        }
        versions.marker = marker;
    }
    Ok(())
}
