//! Finds the disks that refer to lost objects. This happens when restored metadata refers to data that has since been reclaimed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use store::{BodyPlace, ListObjects, WriteId};
use tokio::time::timeout;

use super::family::Family;
use super::versions::{Versions, block_of};
use super::{SCAN, last_id, scan_all};
use crate::disks::pool_name;
use crate::pool::Pool;
use crate::records::{FamilyRecord, ObjectRecord, decode, malformed};
use crate::{DiskError, DiskId, Disks, names};

/// Lost streams in memory at once (MEM-1). Each such set costs one listing of the bucket.
const LOST_MAX: usize = 1 << 18;
/// A shard that takes longer is left out.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of [`Disks::damaged`].
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Damage {
    disks: BTreeSet<DiskId>,
    unchecked_pools: BTreeSet<String>,
}

impl Damage {
    /// Whether the disk is known to be damaged.
    #[must_use]
    pub fn contains(&self, id: &DiskId) -> bool {
        self.disks.contains(id)
    }

    /// Whether no disk is known to be damaged.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.disks.is_empty()
    }

    /// Whether the disk's shard responded.
    #[must_use]
    pub fn was_checked(&self, id: &DiskId) -> bool {
        !self.unchecked_pools.contains(&pool_name(id.family))
    }
}

impl Disks {
    /// The disks and snapshots with a block that the cluster knows to be lost, and all disks on a base that has one. While
    /// nothing is lost, this takes one query for each bucket.
    pub async fn damaged(&self) -> Result<Damage, DiskError> {
        let (pools, cx, mut damage) = (self.pools().await?, self.context(), Damage::default());
        let probes = pools
            .iter()
            .map(|pool| timeout(PROBE_TIMEOUT, self.store.lost_streams(&cx, &pool.bucket, None, 1)));
        let mut checked = Vec::new();
        for (pool, probe) in pools.iter().zip(join_all(probes).await) {
            let Ok(Ok(lost)) = probe else {
                damage.unchecked_pools.insert(pool.bucket.info.name.clone());
                continue;
            };
            if !lost.is_empty() {
                add_damaged(pool, &[], &mut damage.disks).await?;
            }
            checked.push(pool);
        }
        if !damage.disks.is_empty() {
            for pool in checked {
                add_disks_on_damaged_bases(pool, &mut damage.disks).await?;
            }
        }
        Ok(damage)
    }

    /// The same for one disk, without its base. It asks only the disk's shard, and lists at most its family's objects.
    pub async fn is_damaged(&self, id: DiskId) -> Result<bool, DiskError> {
        let (pool, mut damaged) = (self.pool(id.family).await?, BTreeSet::new());
        add_damaged(&pool, &names::object_prefix(id.family), &mut damaged).await?;
        Ok(damaged.contains(&id))
    }

    /// Whether the disk or its base does not exist, as after the restore of a shard to a time before their creation.
    pub async fn is_missing(&self, id: DiskId) -> Result<bool, DiskError> {
        let pool = self.pool(id.family).await?;
        let [Some(_), Some(family)] = pool.get([names::disk(id), names::family(id.family)]).await? else {
            return Ok(true);
        };
        let Some(base) = decode::<FamilyRecord>(&family.value)?.base else {
            return Ok(false);
        };
        let [found] = self.pool(base.family).await?.get([names::disk(base)]).await?;
        Ok(found.is_none())
    }
}

/// Adds the readers of lost objects whose keys begin with `prefix`.
async fn add_damaged(pool: &Pool, prefix: &[u8], damaged: &mut BTreeSet<DiskId>) -> Result<(), DiskError> {
    let mut after = None;
    loop {
        let (store, cx) = (&pool.disks.store, pool.disks.context());
        let lost = store.lost_streams(&cx, &pool.bucket, after, LOST_MAX).await?;
        if lost.is_empty() {
            return Ok(());
        }
        add_readers_of_streams(pool, prefix, &lost, damaged).await?;
        after = lost.last().copied();
    }
}

async fn add_readers_of_streams(
    pool: &Pool,
    prefix: &[u8],
    lost: &BTreeSet<WriteId>,
    damaged: &mut BTreeSet<DiskId>,
) -> Result<(), DiskError> {
    let mut after = None;
    loop {
        let list = ListObjects {
            prefix: prefix.to_vec(),
            after: after.take(),
            limit: SCAN,
            ..ListObjects::default()
        };
        let listed = pool
            .disks
            .store
            .list_objects(&pool.disks.context(), &pool.bucket, list)
            .await?;
        let mut families = BTreeMap::<u128, BTreeSet<u64>>::new();
        for (key, row) in listed.entries {
            if matches!(row.body, BodyPlace::Stream(stream) if lost.contains(&stream.write)) {
                let (family, object) = names::object_of_key(&key).ok_or_else(malformed)?;
                families.entry(family).or_default().insert(object);
            }
            after = Some(key);
        }
        for (family, objects) in families {
            add_readers_of_objects(pool, family, &objects, damaged).await?;
        }
        if !listed.more {
            return Ok(());
        }
    }
}

async fn add_readers_of_objects(
    pool: &Pool,
    family: u128,
    objects: &BTreeSet<u64>,
    damaged: &mut BTreeSet<DiskId>,
) -> Result<(), DiskError> {
    let mut disks = match Family::load(pool, family).await {
        Err(DiskError::NotFound) => return Ok(()),
        loaded => loaded?.disks,
    };
    let wanted: Vec<_> = objects.iter().map(|object| names::object(family, *object)).collect();
    let mut pages = BTreeSet::new();
    for record in pool.get_all(&wanted).await?.into_iter().flatten() {
        pages.extend(decode::<ObjectRecord>(&record.value)?.pages);
    }
    for page in pages {
        disks.retain(|&id, _| !damaged.contains(&DiskId { family, id }));
        if disks.is_empty() {
            break;
        }
        let versions = Versions::load(pool, family, page).await?;
        for (&id, disk) in &disks {
            let Some(layer) = versions.resolve(&disk.row.chain) else {
                continue;
            };
            let mut blocks = versions.layers[&layer].row.slots.iter().copied().filter_map(block_of);
            if blocks.any(|(object, _)| objects.contains(&object)) {
                damaged.insert(DiskId { family, id });
            }
        }
    }
    Ok(())
}

async fn add_disks_on_damaged_bases(pool: &Pool, damaged: &mut BTreeSet<DiskId>) -> Result<(), DiskError> {
    for (name, record) in scan_all(pool, &[names::FAMILY]).await? {
        let (family, base) = (last_id(&name)?, decode::<FamilyRecord>(&record.value)?.base);
        if base.is_some_and(|base| damaged.contains(&base)) {
            for (name, _) in scan_all(pool, &names::prefix(names::DISK, family)).await? {
                let id = last_id(&name)?;
                damaged.insert(DiskId { family, id });
            }
        }
    }
    Ok(())
}
