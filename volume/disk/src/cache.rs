//! The process's cache of map pages and opened objects, and the state that its open handles of one family share.
//!
//! Each entry belongs to one handle. Only that handle changes the disk's contents, so only an entry's block locations can be
//! stale. In that case a commit is rejected or an object is missing, and the page is reloaded.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use quick_cache::Weighter;

use crate::DiskError;
use crate::holds::{Hold, Holds};
use crate::page::Page;
use crate::records::Layer;

/// Holds the map of 8 GiB of randomly written data, or of 75 GiB of sequentially written data (MEM-1).
const CACHE_BYTES: u64 = 32 << 20;
const ENTRY_BYTES: u64 = 200;
/// At under 1 KiB each. They cover 30 GiB or more of sequentially written data.
const OBJECTS_MAX: usize = 30_000;
const STRIPES: usize = 512;

/// The version of a page that a disk resolves to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PageVersion {
    pub(crate) layer: Layer,
    pub(crate) version: u64,
    pub(crate) encoded: Bytes,
}

/// `None` if the page was never written.
pub(crate) type Resolved = Option<PageVersion>;

pub(crate) fn contents(resolved: &Resolved) -> Result<Page, DiskError> {
    match resolved {
        Some(found) => Page::decode(&found.encoded),
        None => Ok(Page::default()),
    }
}

#[derive(Clone)]
struct BySize;

impl Weighter<(u64, u64), Resolved> for BySize {
    fn weight(&self, _: &(u64, u64), page: &Resolved) -> u64 {
        ENTRY_BYTES + page.as_ref().map_or(0, |page| page.encoded.len() as u64)
    }
}

/// By handle and page number.
type Pages = quick_cache::sync::Cache<(u64, u64), Resolved, BySize>;

pub(crate) struct Cache {
    /// Opened objects by handle and number. They save a read its query to the shard.
    pub(crate) objects: quick_cache::sync::Cache<(u64, u64), Box<store::ObjectReader>>,
    pages: Arc<Pages>,
    families: Mutex<BTreeMap<u128, Weak<Family>>>,
    next_handle: AtomicU64,
}

struct Family {
    pages: Arc<Pages>,
    holds: Arc<Holds>,
    state: Mutex<FamilyState>,
}

struct FamilyState {
    /// Whether each handle is writable.
    handles: BTreeMap<u64, bool>,
    /// Counts changes of pages, so that a slow load cannot replace a newer entry.
    changes: [u64; STRIPES],
}

fn stripe(page: u64) -> usize {
    page as usize % STRIPES
}

impl Cache {
    pub(crate) fn new() -> Self {
        Self {
            pages: Arc::new(Pages::with_weighter(CACHE_BYTES as usize >> 10, CACHE_BYTES, BySize)),
            objects: quick_cache::sync::Cache::new(OBJECTS_MAX),
            families: Mutex::default(),
            next_handle: AtomicU64::new(0),
        }
    }

    fn family(&self, id: u128) -> Arc<Family> {
        let mut families = self.families.lock();
        if let Some(family) = families.get(&id).and_then(Weak::upgrade) {
            return family;
        }
        families.retain(|_, family| family.strong_count() > 0);
        let family = Arc::new(Family {
            pages: self.pages.clone(),
            holds: Arc::default(),
            state: Mutex::new(FamilyState {
                handles: BTreeMap::new(),
                changes: [0; STRIPES],
            }),
        });
        families.insert(id, Arc::downgrade(&family));
        family
    }

    pub(crate) fn handle(&self, family: u128, writable: bool) -> CacheHandle {
        let (family, id) = (self.family(family), self.next_handle.fetch_add(1, Ordering::Relaxed));
        family.state.lock().handles.insert(id, writable);
        CacheHandle { family, id }
    }

    pub(crate) fn is_open(&self, family: u128) -> bool {
        let family = self.families.lock().get(&family).and_then(Weak::upgrade);
        family.is_some_and(|family| family.state.lock().handles.values().any(|writable| *writable))
    }

    pub(crate) async fn pause(&self, family: u128, pages: &[u64]) -> Pause {
        let family = self.family(family);
        let _hold = family.holds.edit(pages).await;
        Pause { family, _hold }
    }
}

impl Family {
    fn forget(&self, pages: impl IntoIterator<Item = u64>) {
        let mut state = self.state.lock();
        for page in pages {
            state.changes[stripe(page)] += 1;
            for handle in state.handles.keys() {
                self.pages.remove(&(*handle, page));
            }
        }
    }
}

/// While it exists, this process commits no writes to some pages.
pub(crate) struct Pause {
    family: Arc<Family>,
    _hold: Hold,
}

impl Pause {
    /// Replaces the version `before` of a page with one that has the same data, so that the next write need not load it.
    pub(crate) fn moved(&self, page: u64, before: u64, after: &PageVersion) {
        let mut state = self.family.state.lock();
        state.changes[stripe(page)] += 1;
        for handle in state.handles.keys() {
            let cached = self.family.pages.peek(&(*handle, page)).flatten();
            if cached.is_some_and(|cached| (cached.layer, cached.version) == (after.layer, before)) {
                self.family.pages.insert((*handle, page), Some(after.clone()));
            }
        }
    }

    /// Call it after changing versions of these pages.
    pub(crate) fn forget(&self, pages: impl IntoIterator<Item = u64>) {
        self.family.forget(pages);
    }
}

/// One open disk's part of the cache.
pub(crate) struct CacheHandle {
    family: Arc<Family>,
    pub(crate) id: u64,
}

/// Taken before a page is loaded.
#[derive(Clone, Copy)]
pub(crate) struct Miss {
    pub(crate) page: u64,
    changes: u64,
}

impl CacheHandle {
    pub(crate) fn get(&self, page: u64) -> Result<Resolved, Miss> {
        self.family.pages.get(&(self.id, page)).ok_or_else(|| Miss {
            page,
            changes: self.family.state.lock().changes[stripe(page)],
        })
    }

    pub(crate) fn loaded(&self, miss: Miss, resolved: Resolved) {
        let state = self.family.state.lock();
        if state.changes[stripe(miss.page)] == miss.changes {
            self.family.pages.insert((self.id, miss.page), resolved);
        }
    }

    pub(crate) fn committed(&self, page: u64, version: PageVersion) {
        let mut state = self.family.state.lock();
        state.changes[stripe(page)] += 1;
        self.family.pages.insert((self.id, page), Some(version));
    }

    pub(crate) fn forget(&self, pages: impl IntoIterator<Item = u64>) {
        self.family.forget(pages);
    }

    pub(crate) fn holds(&self) -> &Arc<Holds> {
        &self.family.holds
    }
}

impl Drop for CacheHandle {
    fn drop(&mut self) {
        self.family.state.lock().handles.remove(&self.id);
    }
}
