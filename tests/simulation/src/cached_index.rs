//! A device index that has only some entries in memory, so that both read paths of a device are exercised.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use blobs::BlobKey;
use devices::{Entry, Index, IndexBatch, IndexError, Kill, MapIndex, SegmentRow};

use crate::disk::CACHED_PERMILLE;
use crate::rng::SimRng;

pub(crate) struct CachedIndex {
    pub(crate) index: Arc<MapIndex>,
    pub(crate) rng: SimRng,
}

impl Index for CachedIndex {
    fn get(&self, key: &BlobKey) -> Result<Option<Entry>, IndexError> {
        self.index.get(key)
    }

    fn get_cached(&self, key: &BlobKey) -> Option<Entry> {
        self.get(key).ok()?.filter(|_| self.rng.chance(CACHED_PERMILLE))
    }

    fn scan(
        &self,
        from: Bound<BlobKey>,
        until_placement: u64,
        limit: usize,
    ) -> Result<Vec<(BlobKey, Entry)>, IndexError> {
        self.index.scan(from, until_placement, limit)
    }

    fn rows(&self) -> Result<BTreeMap<u64, SegmentRow>, IndexError> {
        self.index.rows()
    }

    fn kills(&self) -> Result<BTreeMap<Kill, u64>, IndexError> {
        self.index.kills()
    }

    fn apply(&self, batch: IndexBatch, sync: bool) -> Result<(), IndexError> {
        self.index.apply(batch, sync)
    }

    fn clear(&self) -> Result<(), IndexError> {
        self.index.clear()
    }
}
