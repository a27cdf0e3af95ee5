//! Creating, opening, snapshotting, cloning and extending disks. Each takes a constant number of queries and commits, and
//! is safe to repeat. Every creation checks for a tombstone, so one that comes after the deletion fails.

use std::sync::Arc;
use std::time::Duration;

use clock::{Rng, WallClock};
use ledger::{LeaseWatch, Stored, retry};
use parking_lot::Mutex;
use store::RecordCondition::{Absent, Any, Version};
use store::{PolicyId, Record, RecordChange, RecordCondition, RequestContext, RequestId, Store};

use crate::cache::Cache;
use crate::map::Map;
use crate::pool::{Commit, Pool};
use crate::records::{DiskRecord, FamilyRecord, Layer, WorkRecord, check, decode, encode, put, stored};
use crate::{BLOCK_BYTES, DISK_BYTES_MAX, Disk, DiskError, DiskId, names};

/// Longer than an election, so that a failed node does not end connections.
const DEADLINE: Duration = Duration::from_secs(15);
/// The buckets that families are spread over. Part of the format: changing it would lose every disk.
const POOLS: u128 = 16;
/// Maintenance shortens chains long before this.
const CHAIN_MAX: usize = 64;

/// All disks of a cluster. A process has one, because it holds the page cache.
#[derive(Clone)]
pub struct Disks {
    pub(crate) store: Store,
    pub(crate) clock: Arc<dyn WallClock>,
    pub(crate) rng: Arc<dyn Rng>,
    pub(crate) cache: Arc<Cache>,
    /// Identifies this process in a [`WorkRecord`].
    pub(crate) process: u64,
    /// Other processes' queued work and passes, by the names of their records.
    pub(crate) leases: Arc<Mutex<LeaseWatch<Vec<u8>>>>,
}

/// The state of a disk or snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskInfo {
    /// In bytes.
    pub size: u64,
    /// Raised by every opening and fence.
    pub epoch: u64,
    /// Whether it is a snapshot.
    pub snapshot: bool,
    /// The storage policy of its objects.
    pub policy: PolicyId,
    /// Its data, including what it shares with snapshots and clones, but not its base.
    pub used_bytes: u64,
    /// One copy of its family's objects, including dead blocks that await repacking.
    pub family_bytes: u64,
}

/// The records about one disk.
struct State {
    disk: Stored<DiskRecord>,
    family: FamilyRecord,
    /// While this holds for the record of its move, `family` is current.
    not_moved: RecordCondition,
    used_blocks: u64,
    family_blocks: u64,
}

impl Disks {
    /// Does no I/O.
    #[must_use]
    pub fn new(store: Store, clock: Arc<dyn WallClock>, rng: Arc<dyn Rng>) -> Self {
        Self {
            process: rng.u64(),
            cache: Arc::new(Cache::new()),
            leases: Arc::new(Mutex::new(LeaseWatch::new(crate::maintenance::TAKEOVER))),
            store,
            clock,
            rng,
        }
    }

    /// Creates a disk of zeros. `id` is from [`DiskId::new`].
    pub async fn create(&self, id: DiskId, size: u64, policy: PolicyId) -> Result<(), DiskError> {
        let disk = first_disk(id, size)?;
        let family = put(
            names::family(id.family),
            Absent,
            encode(&FamilyRecord { policy, base: None }),
        );
        let pool = self.pool(id.family).await?;
        // Any other conflict means that it exists.
        if commit(&pool, vec![family, disk, check_not_deleted(id)]).await? == Commit::Conflict
            && let [Some(_)] = pool.get([names::tombstone(id)]).await?
        {
            return Err(DiskError::NotFound);
        }
        Ok(())
    }

    /// Creates a disk that starts with the current contents of `base` and shares its data, although it has its own shard
    /// and policy. `base` may be deleted afterwards. After an error, repeat the call or delete `id`. If `base` was deleted
    /// meanwhile, the next call may name another with the same contents. [`DiskError::NotFound`] is always about `base`.
    pub async fn create_on_base(&self, id: DiskId, size: u64, policy: PolicyId, base: DiskId) -> Result<(), DiskError> {
        let disk = first_disk(id, size)?;
        let (pool, name) = (self.pool(id.family).await?, names::family(id.family));
        let snapshot = base.child(id.family);
        let base_pool = self.pool(base.family).await?;
        let family = encode(&FamilyRecord {
            policy,
            base: Some(snapshot),
        });
        retry(|| async {
            let found = match pool.get([name.clone(), names::disk(id), names::tombstone(id)]).await? {
                [_, _, Some(_)] => return Err(DiskError::Invalid("the disk was deleted")),
                [_, Some(_), _] => return Ok(Some(())),
                [found, ..] => found,
            };
            let unchanged = found.as_ref().map_or(Absent, |found| Version(found.version));
            let mut changes = match found {
                Some(found) if found.value == family => {
                    match self.snapshot(base, snapshot).await {
                        Err(DiskError::NotFound) if pool.get([names::tombstone(id)]).await? != [None] => {
                            return Ok(None);
                        }
                        taken => taken?,
                    }
                    vec![put(name.clone(), unchanged, found.value), disk.clone()]
                }
                Some(found) if self.has_base(&found).await? => {
                    vec![put(name.clone(), unchanged, found.value), disk.clone()]
                }
                // The family is recorded first, so that a deletion finds the snapshot after a crash.
                _ => {
                    let source = state(&base_pool, base).await?;
                    if source.family.base.is_some() {
                        return Err(DiskError::Invalid("a base cannot have a base itself"));
                    }
                    check_size(size, source.disk.row.size)?;
                    vec![put(name.clone(), unchanged, family.clone())]
                }
            };
            changes.push(check_not_deleted(id));
            let _ = commit(&pool, changes).await?;
            Ok(None)
        })
        .await
    }

    /// Whether an interrupted [`Self::create_on_base`] has made the snapshot that this family record names.
    async fn has_base(&self, family: &Record) -> Result<bool, DiskError> {
        let base = decode::<FamilyRecord>(&family.value)?.base;
        let base = base.ok_or(DiskError::Invalid("the disk id is in use without a base"))?;
        let [found] = self.pool(base.family).await?.get([names::disk(base)]).await?;
        Ok(found.is_some())
    }

    /// Makes `id` a read-only copy of `source` with every write answered so far. `id` is from [`DiskId::child`].
    pub async fn snapshot(&self, source: DiskId, id: DiskId) -> Result<(), DiskError> {
        self.derive(source, id, None).await
    }

    /// Makes `id` a writable copy of a disk or snapshot, under the same policy. `id` is from [`DiskId::child`].
    pub async fn clone_disk(&self, source: DiskId, id: DiskId, size: u64) -> Result<(), DiskError> {
        self.derive(source, id, Some(size)).await
    }

    async fn derive(&self, source: DiskId, id: DiskId, clone_size: Option<u64>) -> Result<(), DiskError> {
        if id.family != source.family || id == source {
            return Err(DiskError::Invalid(
                "a snapshot or clone needs a new id in its source's family",
            ));
        }
        let pool = self.pool(id.family).await?;
        retry(|| async {
            match pool.get([names::disk(id), names::tombstone(id)]).await? {
                [_, Some(_)] => return Err(DiskError::NotFound),
                [Some(_), _] => return Ok(Some(())),
                [None, None] => {}
            }
            let mut changes = plan_copy(source, state(&pool, source).await?, id, clone_size)?;
            if clone_size.is_some() {
                changes.push(self.queue_work(id.family));
            }
            Ok((commit(&pool, changes).await? != Commit::Conflict).then_some(()))
        })
        .await
    }

    /// Grows the disk to at least `size`. An open handle sees it after [`Disk::refresh`].
    pub async fn extend(&self, id: DiskId, size: u64) -> Result<(), DiskError> {
        check_size(size, 0)?;
        let grow = |disk: &mut DiskRecord| {
            disk.size = disk.size.max(size);
            Ok(())
        };
        update(&self.pool(id.family).await?, id, grow).await.map(drop)
    }

    /// Raises the epoch: no earlier handle can commit any more.
    pub async fn fence(&self, id: DiskId) -> Result<(), DiskError> {
        let raise = |disk: &mut DiskRecord| {
            disk.epoch += 1;
            Ok(())
        };
        update(&self.pool(id.family).await?, id, raise).await.map(drop)
    }

    /// Raises the epoch if it is still `epoch`, and opens the disk. A caller that reads the epoch before it checks its right
    /// to open therefore cannot overtake the fence that follows a revocation.
    pub async fn open(&self, id: DiskId, epoch: u64) -> Result<Disk, DiskError> {
        let raise = |disk: &mut DiskRecord| {
            if disk.epoch != epoch {
                return Err(DiskError::Fenced);
            }
            disk.epoch += 1;
            Ok(())
        };
        let pool = self.pool(id.family).await?.fenced().await?;
        let state = update(&pool, id, raise).await?;
        self.handle(pool, id, state).await
    }

    /// Opens a snapshot, which may have any number of readers.
    pub async fn open_snapshot(&self, id: DiskId) -> Result<Disk, DiskError> {
        let pool = self.pool(id.family).await?;
        let state = state(&pool, id).await?;
        if !state.disk.row.snapshot {
            return Err(DiskError::Invalid("the disk is not a snapshot"));
        }
        self.handle(pool, id, state).await
    }

    async fn handle(&self, pool: Pool, id: DiskId, state: State) -> Result<Disk, DiskError> {
        let map = Map::new(pool, id, state.disk);
        let mut base = None;
        if let Some(id) = state.family.base {
            base = Some(map.open_base(id).await?);
        }
        Ok(Disk::new(map, base, state.family.policy))
    }

    /// Size, epoch and space used, in one query.
    pub async fn info(&self, id: DiskId) -> Result<DiskInfo, DiskError> {
        let state = state(&self.pool(id.family).await?, id).await?;
        let disk = state.disk.row;
        Ok(DiskInfo {
            size: disk.size,
            epoch: disk.epoch,
            snapshot: disk.snapshot,
            policy: state.family.policy,
            used_bytes: disk.size.min(state.used_blocks * BLOCK_BYTES),
            family_bytes: state.family_blocks * BLOCK_BYTES,
        })
    }

    /// Whether no snapshot, clone or disk on this base exists.
    pub async fn is_alone(&self, id: DiskId) -> Result<bool, DiskError> {
        let pool = self.pool(id.family).await?;
        let (disks, _) = pool.scan(&names::prefix(names::DISK, id.family), None, 2).await?;
        Ok(disks.iter().all(|(name, _)| *name == names::disk(id)))
    }

    pub(crate) fn context(&self) -> RequestContext {
        let request = RequestId::new(self.clock.now_ms(), self.rng.u128());
        RequestContext::new(request, store::VOLUME_PROJECT.into(), DEADLINE)
    }

    pub(crate) async fn pool(&self, family: u128) -> Result<Pool, DiskError> {
        let name = pool_name(family);
        let bucket = self
            .store
            .service_bucket(&self.context(), store::VOLUME_PROJECT, &name)
            .await?;
        Ok(Pool::new(self.clone(), bucket))
    }

    /// Queues the family for maintenance.
    pub(crate) fn queue_work(&self, family: u128) -> RecordChange {
        let (process, at_ms) = (self.process, self.clock.now_ms());
        put(names::work(family), Any, encode(&WorkRecord { process, at_ms }))
    }

    /// Whether this process has a disk of the family open for writing.
    pub(crate) fn is_open(&self, family: u128) -> bool {
        self.cache.is_open(family)
    }
}

pub(crate) fn pool_name(family: u128) -> String {
    format!("disks-{}", family % POOLS)
}

fn check_size(size: u64, source_size: u64) -> Result<(), DiskError> {
    if size == 0 || size > DISK_BYTES_MAX || !size.is_multiple_of(BLOCK_BYTES) {
        return Err(DiskError::Invalid("the size must be a multiple of 4 KiB, up to 64 TiB"));
    }
    if size < source_size {
        return Err(DiskError::Invalid("the disk must not be smaller than its source"));
    }
    Ok(())
}

fn check_not_deleted(id: DiskId) -> RecordChange {
    check(names::tombstone(id), Absent)
}

fn first_disk(id: DiskId, size: u64) -> Result<RecordChange, DiskError> {
    check_size(size, 0)?;
    if id.id != id.family {
        return Err(DiskError::Invalid("a new disk needs a new family"));
    }
    let record = DiskRecord {
        size,
        epoch: 0,
        snapshot: false,
        chain: vec![Layer { disk: id.id, number: 1 }],
        inherited_blocks: 0,
    };
    Ok(put(names::disk(id), Absent, encode(&record)))
}

/// The copy gets the source's layers, and a writable source moves on to a new one.
fn plan_copy(
    source: DiskId,
    state: State,
    id: DiskId,
    clone_size: Option<u64>,
) -> Result<Vec<RecordChange>, DiskError> {
    let (unchanged, mut original) = (state.disk.unchanged(), state.disk.row);
    let mut copy = DiskRecord {
        size: clone_size.unwrap_or(original.size),
        epoch: 0,
        snapshot: clone_size.is_none(),
        chain: original.chain.clone(),
        inherited_blocks: state.used_blocks,
    };
    check_size(copy.size, original.size)?;
    if !copy.snapshot {
        copy.chain.insert(0, Layer { disk: id.id, number: 1 });
    }
    if copy.chain.len() > CHAIN_MAX {
        return Err(DiskError::Unavailable(
            "the source has too many ancestors; try again after it is flattened".into(),
        ));
    }
    let freeze = if original.snapshot {
        check(names::disk(source), unchanged)
    } else {
        original.chain[0].number += 1;
        put(names::disk(source), unchanged, encode(&original))
    };
    Ok(vec![
        freeze,
        put(names::disk(id), Absent, encode(&copy)),
        check_not_deleted(id),
        // A condition on the family's own version would make the clones of one snapshot conflict.
        check(names::policy_move(id.family), state.not_moved),
        put(names::family(id.family), Any, encode(&state.family)),
    ])
}

async fn state(pool: &Pool, id: DiskId) -> Result<State, DiskError> {
    let wanted = [
        names::disk(id),
        names::family(id.family),
        names::policy_move(id.family),
        names::mapped(id),
        names::unmapped(id),
        names::stored(id.family),
    ];
    let [disk, family, moved, counters @ ..] = pool.get(wanted).await?;
    let [mapped, unmapped, family_blocks] = counters.map(|counter| counter.as_ref().map_or(0, Record::count));
    let disk = stored::<DiskRecord>(disk)?;
    Ok(State {
        used_blocks: (disk.row.inherited_blocks + mapped).saturating_sub(unmapped),
        family: stored(family)?.row,
        not_moved: moved.map_or(Absent, |record| Version(record.version)),
        disk,
        family_blocks,
    })
}

async fn update(
    pool: &Pool,
    id: DiskId,
    change: impl Fn(&mut DiskRecord) -> Result<(), DiskError>,
) -> Result<State, DiskError> {
    retry(|| async {
        let mut state = state(pool, id).await?;
        if state.disk.row.snapshot {
            return Err(DiskError::ReadOnly);
        }
        change(&mut state.disk.row)?;
        let write = put(names::disk(id), state.disk.unchanged(), encode(&state.disk.row));
        let Commit::Applied(version) = commit(pool, vec![write]).await? else {
            return Ok(None);
        };
        state.disk.version = version;
        Ok(Some(state))
    })
    .await
}

/// For changes that are safe to repeat when their outcome is unknown.
pub(crate) async fn commit(pool: &Pool, changes: Vec<RecordChange>) -> Result<Commit, DiskError> {
    pool.commit(changes, None).await.map_err(|error| match error {
        DiskError::Uncertain(why) => DiskError::Unavailable(why),
        error => error,
    })
}
