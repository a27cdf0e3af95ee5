//! Finds the blocks in which two snapshots of a family differ, from their maps alone.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use ledger::retry;

use crate::map::Map;
use crate::page::{PAGE_BLOCKS, Page};
use crate::records::{Layer, malformed};
use crate::{DiskError, DiskId, Disks, names};

const SCAN: usize = 1024;

/// Ascending ranges of blocks, and the block at which the search goes on.
pub(crate) type Changes = (Vec<Range<u64>>, u64);

pub(crate) async fn between(maps: [&Map; 2], from: u64) -> Result<Changes, DiskError> {
    let (pool, family) = (&maps[0].pool, maps[0].id.family);
    if maps[1].id.family != family {
        return Err(DiskError::Invalid("the snapshots are of different families"));
    }
    let chains = || maps.map(|map| map.record().row.chain.clone());
    let (prefix, start) = (
        names::prefix(names::PAGE, family),
        names::guard(family, from / PAGE_BLOCKS),
    );
    retry(|| async {
        let before = chains();
        let (records, more) = pool.scan(&prefix, Some(&start), SCAN).await?;
        // A scan is atomic, but a deleted or flattened snapshot no longer has its old versions.
        tokio::try_join!(maps[0].refresh(), maps[1].refresh())?;
        if chains() != before {
            return Ok(None);
        }
        let mut pages = BTreeMap::<u64, BTreeMap<Layer, &[u8]>>::new();
        for (name, record) in &records {
            let versions = pages.entry(names::number_of(name).ok_or_else(malformed)?).or_default();
            versions.extend(names::layer_of(name).map(|layer| (layer, &record.value[..])));
        }
        let (mut changed, mut next) = (Vec::new(), u64::MAX);
        if more && let Some((incomplete, _)) = pages.pop_last() {
            next = incomplete * PAGE_BLOCKS;
            // A page with more versions than one scan returns counts as changed.
            if pages.is_empty() {
                changed.extend(next..next + PAGE_BLOCKS);
                next += PAGE_BLOCKS;
            }
        }
        for (number, versions) in pages {
            changed.extend(
                differences(&versions, &before)?
                    .into_iter()
                    .map(|slot| number * PAGE_BLOCKS + slot),
            );
        }
        changed.retain(|block| *block >= from);
        let ranges = changed
            .chunk_by(|a, b| a + 1 == *b)
            .map(|run| run[0]..run[0] + run.len() as u64);
        Ok(Some((ranges.collect(), next)))
    })
    .await
}

fn differences(versions: &BTreeMap<Layer, &[u8]>, chains: &[Vec<Layer>; 2]) -> Result<Vec<u64>, DiskError> {
    let newest = |top: &Layer| versions.range(Layer { number: 0, ..*top }..=*top).next_back();
    let found = chains
        .each_ref()
        .map(|chain| chain.iter().find_map(newest).map(|(_, encoded)| *encoded));
    if found[0] == found[1] {
        return Ok(Vec::new());
    }
    let [a, b] = found.map(|encoded| encoded.map_or_else(|| Ok(Page::default()), Page::decode));
    let (mut a, mut b) = (a?, b?);
    a.share();
    b.share();
    Ok((0..PAGE_BLOCKS)
        .filter(|&slot| a.slots[slot as usize] != b.slots[slot as usize])
        .collect())
}

impl Disks {
    /// Whether any disk of the family is changed during the next `period`.
    pub async fn is_written(&self, id: DiskId, period: Duration) -> Result<bool, DiskError> {
        let pool = self.pool(id.family).await?;
        let before = pool.get([names::work(id.family)]).await?;
        tokio::time::sleep(period).await;
        let after = pool.get([names::work(id.family)]).await?;
        Ok(after[0].is_some() && after != before)
    }
}
