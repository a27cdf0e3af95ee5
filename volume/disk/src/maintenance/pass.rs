//! One pass of maintenance over a family.
//!
//! A pass writes the family's lease, and all its commits are conditional on that version. It therefore races only with writers:
//! not with another process's pass, nor with a late commit of an earlier pass. Clocks only decide which process attempts a pass.

use std::collections::BTreeMap;

use bytes::Bytes;
use ledger::{ATTEMPTS_MAX, Contended};
use store::RecordCondition::{Any, Version};
use store::{RECORD_CHANGES_BYTES_MAX, RECORD_CHANGES_MAX, RecordChange};
use tokio::time::Instant;

use super::family::Family;
use super::pace::Freed;
use super::versions::{Versions, preload, refresh};
use super::{SCAN, TAKEOVER, last_number, remove, remove_version};
use crate::batch::add_object;
use crate::cache::{PageVersion, Pause};
use crate::pool::{Commit, Pool};
use crate::records::{ObjectRecord, WorkRecord, check, count, encode, mark, put};
use crate::{DiskError, names};

/// Writes to the pages of an edit wait for one query and its commit.
pub(super) const EDIT_PAGES_MAX: usize = 128;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    Done,
    /// Another pass is needed.
    More,
}

pub(super) struct Pass {
    pub(super) pool: Pool,
    pub(super) family: Family,
    lease: Lease,
    /// The version of the work record before any queue was read.
    work: u64,
    /// A write was refused. From then on the pass repacks only what frees space, and uses the disks' reserve.
    pub(super) uses_reserve: bool,
    /// The blocks of the objects that it has deleted.
    pub(super) freed_blocks: u64,
}

struct Lease {
    version: u64,
    written: Instant,
}

/// One commit that edits pages.
#[derive(Default)]
pub(super) struct Edit {
    /// How many of the pages it completes.
    pub(super) pages: usize,
    pub(super) changes: Vec<RecordChange>,
    /// By object: the blocks that no version refers to afterwards. Negative for the object that blocks move to.
    pub(super) freed: BTreeMap<u64, i64>,
    /// Every version keeps its data.
    pub(super) only_moves: bool,
}

impl Edit {
    /// An edit that is not full has room for two thirds of an entry.
    pub(super) fn is_full(&self) -> bool {
        self.changes.len() + 2 * self.freed.len() > RECORD_CHANGES_MAX / 3
            || self.changes.iter().map(RecordChange::bytes).sum::<usize>() > RECORD_CHANGES_BYTES_MAX / 3
    }
}

fn taken_over() -> DiskError {
    DiskError::Unavailable("another process has taken over".into())
}

async fn write_lease(pool: &Pool, family: u128, condition: RecordChange) -> Result<Option<Lease>, DiskError> {
    let record = WorkRecord {
        process: pool.disks.process,
        at_ms: pool.disks.clock.now_ms(),
    };
    let written = Instant::now();
    let changes = vec![condition, put(names::lease(family), Any, encode(&record))];
    match pool.commit(changes, None).await? {
        Commit::Applied(version) => Ok(Some(Lease { version, written })),
        Commit::Conflict => Ok(None),
    }
}

impl Pass {
    /// `None` if the family has no work.
    pub(super) async fn begin(pool: Pool, id: u128) -> Result<Option<Self>, DiskError> {
        let [Some(work), Some(family)] = pool.get([names::work(id), names::family(id)]).await? else {
            return Ok(None);
        };
        // The condition keeps a late lease from outliving its family.
        let Some(lease) = write_lease(&pool, id, check(names::family(id), Version(family.version))).await? else {
            return Ok(None);
        };
        Ok(Some(Self {
            family: Family::load(&pool, id).await?,
            pool,
            lease,
            work: work.version,
            uses_reserve: false,
            freed_blocks: 0,
        }))
    }

    /// Releases the lease. A family that is `done` leaves the queue once it is idle, and is removed once it has no disks.
    pub(super) async fn end(self, done: bool, idle: bool) -> Result<(), DiskError> {
        let (id, empty) = (self.family.id, self.family.disks.is_empty());
        let release = remove(names::lease(id));
        if done && (idle || empty) {
            let mut changes = vec![release.clone(), remove_version(names::work(id), self.work)];
            if empty {
                if let Some(base) = self.family.record.row.base {
                    self.pool.disks.delete(base).await?;
                }
                changes.push(remove_version(names::family(id), self.family.record.version));
                changes.push(remove(names::policy_move(id)));
            }
            if self.try_commit(changes, None).await? != Commit::Conflict {
                return Ok(());
            }
        }
        self.try_commit(vec![release], None).await.map(drop)
    }

    pub(super) async fn freed(&self) -> Result<Freed, DiskError> {
        if self.freed_blocks == 0 {
            return Ok(Freed::default());
        }
        let [stored] = self.pool.get([names::stored(self.family.id)]).await?;
        Ok(Freed {
            blocks: self.freed_blocks,
            stored_blocks: stored.map_or(0, |stored| stored.count()),
        })
    }

    /// Whether no work was queued since the pass began.
    pub(super) async fn is_undisturbed(&self) -> Result<bool, DiskError> {
        let [work] = self.pool.get([names::work(self.family.id)]).await?;
        Ok(work.is_some_and(|work| work.version == self.work))
    }

    fn check_lease(&self) -> RecordChange {
        check(names::lease(self.family.id), Version(self.lease.version))
    }

    async fn renew(&mut self) -> Result<(), DiskError> {
        let renewed = write_lease(&self.pool, self.family.id, self.check_lease()).await?;
        self.lease = renewed.ok_or_else(taken_over)?;
        Ok(())
    }

    pub(super) async fn renew_if_due(&mut self) -> Result<(), DiskError> {
        if self.lease.written.elapsed() > TAKEOVER / 4 {
            self.renew().await?;
        }
        Ok(())
    }

    pub(super) async fn reload(&mut self) -> Result<(), DiskError> {
        self.family = Family::load(&self.pool, self.family.id).await?;
        Ok(())
    }

    /// Changes records, and deletes the object if one is given.
    pub(super) async fn try_commit(
        &self,
        mut changes: Vec<RecordChange>,
        delete: Option<u64>,
    ) -> Result<Commit, DiskError> {
        changes.insert(0, self.check_lease());
        let key = delete.map(|object| names::object_key(self.family.id, object));
        self.pool.commit(changes, key).await
    }

    /// For changes that have no conditions of their own.
    pub(super) async fn commit(&mut self, changes: Vec<RecordChange>) -> Result<(), DiskError> {
        self.renew_if_due().await?;
        if !changes.is_empty() && self.try_commit(changes, None).await? == Commit::Conflict {
            return Err(taken_over());
        }
        Ok(())
    }

    /// The next pages or objects in one of the family's queues, and whether there are more.
    pub(super) async fn queue(&self, kind: u8, after: Option<u64>) -> Result<(Vec<u64>, bool), DiskError> {
        let prefix = names::prefix(kind, self.family.id);
        let after = after.map(|number| names::marker(kind, self.family.id, number));
        let (records, more) = self.pool.scan(&prefix, after.as_deref(), SCAN).await?;
        let numbers: Result<_, _> = records.iter().map(|(name, _)| last_number(name)).collect();
        Ok((numbers?, more))
    }

    /// Commits what `plan` makes of the pages, some at a time. Each plan must complete a page or change one.
    pub(super) async fn edit_pages(
        &mut self,
        mut pages: &[u64],
        plan: impl Fn(&Family, Vec<Versions>) -> Edit,
    ) -> Result<(), DiskError> {
        let (mut width, mut conflicts) = (EDIT_PAGES_MAX, 0);
        while !pages.is_empty() {
            self.renew_if_due().await?;
            let mut loaded = preload(&self.pool, &self.family, &pages[..width.min(pages.len())]).await?;
            let pause = self
                .pool
                .disks
                .cache
                .pause(self.family.id, &pages[..loaded.len()])
                .await;
            refresh(&self.pool, &self.family, &mut loaded).await?;
            let edit = plan(&self.family, loaded);
            let completed = edit.pages;
            let moves = edit.only_moves.then(|| edit.changes.clone());
            let outcome = self.commit_edit(edit).await;
            match (&outcome, moves) {
                (Ok(Commit::Applied(version)), Some(moves)) => cache_moves(&pause, moves, *version),
                _ => pause.forget(pages.iter().copied().take(completed + 1)),
            }
            drop(pause);
            if outcome? != Commit::Conflict {
                (pages, conflicts) = (&pages[completed..], 0);
                width = (2 * completed).clamp(1, EDIT_PAGES_MAX);
                continue;
            }
            // A writer in another process is less likely to hit fewer pages.
            (width, conflicts) = (width.div_ceil(2), conflicts + 1);
            if conflicts == ATTEMPTS_MAX {
                return Err(Contended.into());
            }
            self.renew().await?;
            self.reload().await?;
        }
        Ok(())
    }

    async fn commit_edit(&self, edit: Edit) -> Result<Commit, DiskError> {
        let id = self.family.id;
        let mut changes = vec![self.check_lease(), self.family.check_unchanged()];
        changes.extend(edit.changes);
        for (object, blocks) in edit.freed {
            changes.extend([
                count(names::live(id, object), -blocks),
                mark(names::changed(id, object)),
            ]);
        }
        self.pool.commit(changes, None).await
    }

    /// Stores an object that no page refers to yet, under the family's current policy.
    pub(super) async fn store_object(&mut self, record: &ObjectRecord, body: Bytes) -> Result<u64, DiskError> {
        self.renew_if_due().await?;
        for _ in 0..ATTEMPTS_MAX {
            let (id, object) = (self.family.id, self.pool.disks.rng.u64());
            let mut changes = vec![self.check_lease(), self.family.check_unchanged()];
            changes.extend(add_object(id, object, record));
            metrics::counter!("halo_volume_repacked_bytes_total").increment(body.len() as u64);
            let (policy, key) = (self.family.record.row.policy, names::object_key(id, object));
            let commit = self
                .pool
                .commit_object(policy, key, vec![body.clone()], changes, self.uses_reserve);
            if commit.await? != Commit::Conflict {
                return Ok(object);
            }
            self.renew().await?;
            self.reload().await?;
        }
        Err(Contended.into())
    }
}

fn cache_moves(pause: &Pause, moves: Vec<RecordChange>, version: u64) {
    for change in moves {
        if let RecordChange::Put {
            name,
            expect: Version(before),
            value: encoded,
        } = change
            && let Some((page, layer)) = names::number_of(&name).zip(names::layer_of(&name))
        {
            pause.moved(
                page,
                before,
                &PageVersion {
                    layer,
                    version,
                    encoded,
                },
            );
        }
    }
}
