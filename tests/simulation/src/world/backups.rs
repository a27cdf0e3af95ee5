//! Backups are scheduled under faults and load. Then all metadata is destroyed, and the newest backup is restored (DUR-3).

use std::time::Duration;

use client::MetadataPlane;
use ids::{NodeId, ShardId};
use metadata::query::{Found, Query};

use super::{Outcome, SETTLE_MS, World};
use crate::backends::Death;
use crate::backup_folders::{Backup, BackupFolders};
use crate::cluster::{DEADLINE, Held, KEY_SHARDS};
use crate::history::State;
use crate::net::{MachineId, PROXY};
use crate::plan::Plan;
use crate::restore::restore;
use crate::trace::Trace;

const TICK_MAX: Duration = Duration::from_secs(2);
const PATIENCE_MS_MAX: u64 = 5_000;
/// Between two attempts at something that must succeed in the end.
const RETRY_MS: u64 = 1_000;
/// How long the load goes on without backups, beyond the reclaim delay.
const WITHOUT_BACKUPS_MS: u64 = 4_000;
/// Time for reclaim and orphan collection to do harm after a restore is accepted.
const ACCEPTED_MS: u64 = 5_000;

type States = Vec<(&'static str, State)>;

impl World {
    /// Runs the scenario on a new cluster: one ordinary round, and one that ends with a restore.
    pub(crate) fn run_backups(seed: u64, trace: Trace) -> Outcome {
        let mut plan = Plan::of(seed);
        plan.backups = true;
        // Reclaim goes by shard time, which only ticks advance in an idle shard.
        plan.limits.upkeep.tick = plan.limits.upkeep.tick.min(TICK_MAX).max(plan.slow.tick_min());
        // A device that did not respond is left alone for minutes, and its entries would wait for it.
        plan.limits.work.reclaim_patience_ms = plan.limits.work.reclaim_patience_ms.min(PATIENCE_MS_MAX);
        let mut world = Self::with_plan(seed, plan, trace);
        if let Err(what) = world.back_up_and_restore() {
            world.broke(what);
        }
        world.judge()
    }

    fn back_up_and_restore(&mut self) -> Result<(), String> {
        let nodes = self.nodes.values().map(|node| &node.backends);
        let folders = BackupFolders::create(nodes.map(|node| (node.metadata_folder(), node.backup_folder())));
        self.backups = Some(folders.map_err(|error| format!("no folders for backups: {error}"))?);
        self.boot();
        self.round();
        if self.is_broken() {
            return Ok(());
        }
        self.retry("DUR-3: reclaim does not go on after newer backups", |world| {
            let left = world.on_proxy(SETTLE_MS, |proxy| proxy.held().reclaimed());
            left.ok_or("no shard responds")??;
            let backup = world.folders().newest();
            backup.map(drop).ok_or_else(|| "no backup was made".to_owned())
        })?;
        self.work_until_the_loss().map_err(|error| error.to_string())?;
        if self.is_broken() {
            return Ok(());
        }
        let backup = self.lose_all_and_restore()?;
        self.check_restored(&backup)
    }

    fn folders(&mut self) -> &mut BackupFolders {
        self.backups.as_mut().expect("created at the start")
    }

    pub(super) fn look_at_backups(&mut self) {
        if let Some(folders) = &mut self.backups {
            folders.look(self.notebook.history.lock().moment());
        }
    }

    /// Mostly the backups fail from some moment on, and a cluster without other faults overwrites what the last one names.
    fn work_until_the_loss(&mut self) -> std::io::Result<()> {
        self.start_round();
        self.run_for(self.rng.within(2_000..self.plan.round_ms));
        if self.rng.chance(750) {
            self.trace.event("fault all backups fail");
            self.look_at_backups();
            self.folders().take_away()?;
            self.faults_on = false;
            self.all_up();
            self.run_for(self.plan.limits.work.settings.reclaim_delay_s * 1_000 + WITHOUT_BACKUPS_MS);
        }
        self.folders().bring_back()
    }

    fn lose_all_and_restore(&mut self) -> Result<Backup, String> {
        self.faults_on = false;
        let all: Vec<MachineId> = self.nodes.keys().chain(self.proxies.keys()).copied().collect();
        all.into_iter().for_each(|machine| self.die(machine, Death::PowerCut));
        self.end_site_faults();
        // A restore takes longer than any message. A late write would look like a part of the backup.
        self.net.drop_messages();
        self.nodes.values().for_each(|node| node.backends.lose_metadata());
        self.look_at_backups();
        let backup = self.folders().newest().ok_or("all backups were deleted")?;
        let node = 1 + self.rng.below(self.plan.nodes);
        self.trace.event(&format!("restore {backup:?} on node {node}"));
        let nodes: Vec<NodeId> = self.nodes.keys().copied().map(NodeId).collect();
        let restored = restore(&backup.file, NodeId(node), &nodes, self.now_ms, &self.rng);
        let put = restored.and_then(|restored| Ok(self.nodes[&node].backends.put_metadata(restored)?));
        put.map_err(|error| format!("DUR-5: {} is not restored: {error}", backup.file.display()))?;
        self.all_up();
        Ok(backup)
    }

    /// Each key must hold what it held at some moment of the backup, with all its bytes, before and after the restore is accepted.
    fn check_restored(&mut self, backup: &Backup) -> Result<(), String> {
        let bound_ms = self.with_slow_syncs(SETTLE_MS);
        if let Some(why) = self.whole_again(bound_ms) {
            return Err(format!("HEAL-1: not whole {bound_ms} ms after the restore: {why}"));
        }
        // Data that a change of the ring has moved is unreadable until the check of the restore has found it.
        let states = self.retry(
            "DUR-3: data that the restored backup names is gone",
            Self::read_restored,
        )?;
        for (key, state) in &states {
            self.notebook.history.lock().saw(key, *state, backup.made.clone());
        }
        let accepted = self.on_proxy(SETTLE_MS, |proxy| proxy.held().accept_restore());
        accepted.ok_or("the restore cannot be accepted")?;
        self.run_for(ACCEPTED_MS);
        if let Some(problems) = self.healed(&[PROXY]) {
            return Err(format!("after the restore: {}", problems.join("; ")));
        }
        match self.read_restored() {
            Ok(later) if later == states => Ok(()),
            later => Err(format!(
                "DUR-3: after the restore was accepted, {states:?} became {later:?}"
            )),
        }
    }

    fn read_restored(&mut self) -> Result<States, String> {
        let client = self.client(&self.proxies[&PROXY], "restored".to_owned());
        let client = client.ok_or("the proxy is down")?;
        let read = self.on_proxy(SETTLE_MS, |_| client.read_restored());
        read.ok_or("the reads did not end")?
    }

    fn retry<T>(&mut self, what: &str, attempt: impl Fn(&mut Self) -> Result<T, String>) -> Result<T, String> {
        let until = self.now_ms + SETTLE_MS;
        loop {
            match attempt(self) {
                Ok(done) => return Ok(done),
                Err(why) if self.now_ms >= until || self.is_broken() => return Err(format!("{what}: {why}")),
                Err(_) => self.run_for(RETRY_MS),
            }
        }
    }
}

impl Held {
    /// Whether every reclaim queue is empty.
    async fn reclaimed(self) -> Result<(), String> {
        for shard in (1..=KEY_SHARDS).map(ShardId) {
            match self.client.query(shard, Query::Summary, DEADLINE).await {
                Ok(Ok(Found::Summary(summary))) if summary.reclaim_streams == 0 => {}
                other => return Err(format!("shard {shard}: {other:?}")),
            }
        }
        Ok(())
    }
}
