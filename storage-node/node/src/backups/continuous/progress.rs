//! The record of how far the continuous backups of all shards reach, which the system shard's leader keeps.
//!
//! ```text
//! table "backup_holds", key "continuous"; JSON, version 1:
//! {"version": 1, "held_from_ms": 5, "stopped_from_ms": null, "nodes": STATE or null, "destination": STATE or null}
//! STATE = {"since_ms": 1, "from_ms": 2, "until_ms": 6, "bytes": 100, "error": null}
//! ```
//! DUR-3: reclaim keeps what ended since `held_from_ms`, so the newest time that can be restored has all its data, also that of
//! volumes. If the backups stop, it keeps what existed then, until that fills the disks. So it does for one place that
//! stops while the other goes on, from `stopped_from_ms`.

use std::collections::BTreeMap;
use std::time::Duration;

use client::ShardCount;
use ids::ShardId;
use serde::{Deserialize, Serialize};
use ts_rs::TS;
use wire::status::BackupProgress;

use super::Continuous;
use crate::backups::space::must_release;
use crate::shard::Coverage;
use crate::work::apply_version::is_upgraded;

pub(in crate::backups) const KEY: &str = "continuous";
const RESPONSE_WITHIN: Duration = Duration::from_secs(3);
/// A backup that ends longer ago has stopped.
pub(super) const FRESH_MS: u64 = 60_000;
/// No backup reaches further than this beyond `held_from_ms`.
const LEAD_MS: u64 = 300_000;
/// An entry is stamped before it is committed, so a backup can lack entries from shortly before its end.
const COMMIT_MS: u64 = 5_000;

/// The continuous backup of all shards in one place. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(default)]
pub struct ContinuousState {
    /// When it began.
    pub since_ms: u64,
    /// The oldest time that can be restored with its objects; null until every shard has a full copy.
    pub from_ms: Option<u64>,
    /// The newest such time.
    pub until_ms: Option<u64>,
    /// The size of its files.
    pub bytes: u64,
    /// What has failed.
    pub error: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Progress {
    held_from_ms: Option<u64>,
    stopped_from_ms: Option<u64>,
    pub(in crate::backups) nodes: Option<ContinuousState>,
    pub(in crate::backups) destination: Option<ContinuousState>,
}

pub(super) fn is_fresh(until_ms: Option<u64>, now_ms: u64) -> bool {
    until_ms.is_some_and(|ms| now_ms.saturating_sub(ms) < FRESH_MS)
}

/// What the leader knows at one look.
struct Look<'a> {
    reports: &'a [(u64, BackupProgress)],
    /// Whether every node has responded. Otherwise a missing report does not mean that backups were turned off.
    is_complete: bool,
    shards: &'a ShardCount,
    now_ms: u64,
    kept_ms: u64,
}

impl Progress {
    /// The streams that the newest restorable time of each place can name.
    pub(in crate::backups) fn coverage(&self) -> impl Iterator<Item = Coverage> + use<> {
        self.held_from_ms
            .into_iter()
            .chain(self.stopped_from_ms)
            .map(|from_ms| Coverage {
                ended_from_ms: from_ms.saturating_sub(COMMIT_MS),
                written_until_ms: from_ms.saturating_add(LEAD_MS),
            })
    }

    /// While the backups run, the last time whose entries reclaim need look at: all later ones are held.
    pub(crate) fn reclaim_until(&self, time_ms: u64) -> Option<u64> {
        let from_ms = self
            .held_from_ms
            .filter(|ms| time_ms <= ms.saturating_add(FRESH_MS * 3 / 2));
        from_ms.map(|ms| ms.saturating_sub(COMMIT_MS + 1))
    }

    fn next(&self, look: &Look) -> Self {
        let nodes = look.state(false, self.nodes.as_ref());
        let destination = look.state(true, self.destination.as_ref());
        let states = || nodes.iter().chain(&destination);
        // The slowest writer counts, because the others may be lost with the metadata.
        let ends = look.reports.iter().map(|(_, report)| report.until_ms);
        let ends = ends.chain(states().map(|state| state.until_ms));
        let slowest = ends.filter(|ms| is_fresh(*ms, look.now_ms)).min().flatten();
        let held_from_ms = match states().any(|state| is_fresh(state.until_ms, look.now_ms)) {
            true => slowest,
            false => self.held_from_ms.filter(|_| states().count() > 0),
        };
        // The hold leaves a place behind only once, so one that was released stays so.
        let ends = states().filter_map(|state| state.until_ms);
        let stopped_ms = ends.filter(|ms| Some(*ms) < held_from_ms).min();
        let left = self.held_from_ms.filter(|ms| Some(*ms) <= stopped_ms);
        Self {
            held_from_ms,
            stopped_from_ms: self.stopped_from_ms.or(left).filter(|_| stopped_ms.is_some()),
            nodes,
            destination,
        }
    }
}

impl Look<'_> {
    fn state(&self, is_destination: bool, before: Option<&ContinuousState>) -> Option<ContinuousState> {
        let mut shards: BTreeMap<u64, Vec<&(u64, BackupProgress)>> = BTreeMap::new();
        for one in self
            .reports
            .iter()
            .filter(|(_, report)| report.is_destination == is_destination)
        {
            shards.entry(one.1.shard).or_default().push(one);
        }
        if shards.is_empty() && (self.is_complete || before.is_none()) {
            return None;
        }
        let best = |shard| shards.get(&shard)?.iter().max_by_key(|(_, report)| report.until_ms);
        let ranges = (0..=self.shards.count).map(|shard| {
            let (_, report) = best(shard)?;
            // A shard that was just added is not needed for earlier times.
            let is_first =
                |ms: &u64| ms.abs_diff(self.shards.added_ms) < FRESH_MS && self.shards.founders.contains_key(&shard);
            report
                .from_ms
                .map(|ms| if is_first(&ms) { 0 } else { ms })
                .zip(report.until_ms)
        });
        let range = ranges.collect::<Option<Vec<_>>>().and_then(|all| {
            let from_ms = all.iter().map(|(from_ms, _)| *from_ms).max()?;
            let until_ms = all.iter().map(|(_, until_ms)| *until_ms).min()?;
            Some((
                from_ms.max(self.now_ms.saturating_sub(self.kept_ms)).min(until_ms),
                until_ms,
            ))
        });
        let mut slowest_first: Vec<_> = shards.values().flatten().collect();
        slowest_first.sort_by_key(|(_, report)| report.until_ms);
        let failed = slowest_first.iter().find_map(|(node, report)| {
            Some(format!(
                "shard {} on node {node}: {}",
                report.shard,
                report.error.as_ref()?
            ))
        });
        let unwritten = (0..=self.shards.count).find(|shard| !shards.contains_key(shard));
        let unwritten = unwritten.map(|shard| match is_destination {
            true => format!("shard {shard} has no leader with `metadata_backup_destination`"),
            false => format!("shard {shard} has no running voter with a folder for backups"),
        });
        let (from_ms, until_ms) = range.or(before.and_then(|old| old.from_ms.zip(old.until_ms))).unzip();
        Some(ContinuousState {
            since_ms: before.map_or(self.now_ms, |old| old.since_ms),
            from_ms,
            until_ms,
            bytes: slowest_first.iter().map(|(_, report)| report.bytes).sum(),
            error: failed.or(unwritten),
        })
    }
}

/// Never returns.
pub(super) async fn keep(shared: &Continuous) {
    let context = &shared.context;
    // After a restart or an election the writers need a moment to report.
    let mut looks = 0_u32;
    loop {
        tokio::time::sleep(shared.period()).await;
        if context.shards.leader(ShardId::SYSTEM) != Some(context.node) || context.awaits_accept() {
            looks = 0;
            continue;
        }
        looks = looks.saturating_add(1);
        if let Err(error) = look(shared, looks > 3).await {
            tracing::debug!(error, "the progress of continuous backups was not recorded");
        }
    }
}

async fn look(shared: &Continuous, is_settled: bool) -> Result<(), String> {
    let context = &shared.context;
    // Release 0.3 cannot read the record.
    if !is_upgraded(&context.client).await.map_err(|e| e.to_string())? {
        return Ok(());
    }
    let details = context.client.node_details(RESPONSE_WITHIN).await;
    let is_complete = is_settled && details.len() >= context.client.book().nodes().len();
    let reports = details.into_iter().flat_map(|(node, details)| {
        let reports = details.map(|details| details.continuous_backups).unwrap_or_default();
        reports.into_iter().map(move |report| (node.0, report))
    });
    let look = Look {
        reports: &reports.collect::<Vec<_>>(),
        is_complete,
        shards: &context.client.layout().shards,
        now_ms: context.clock.now_ms(),
        kept_ms: shared.kept_ms(),
    };
    let holds = context.holds.read().await?;
    let mut next = holds.continuous.next(&look);
    let has_stopped = next.held_from_ms.is_some() && next.reclaim_until(look.now_ms).is_none();
    if has_stopped && must_release(context, !holds.scheduled.is_empty()).await {
        tracing::error!("continuous backups have stopped and the disks are filling, so their data is reclaimed");
        next.held_from_ms = None;
    }
    if next.stopped_from_ms.is_some() && must_release(context, true).await {
        tracing::error!(
            "one continuous backup has stopped and the disks are filling, so only the other keeps its data"
        );
        next.stopped_from_ms = None;
    }
    if next == holds.continuous {
        return Ok(());
    }
    let stored = (next != Progress::default()).then_some(&next);
    context.holds.set_continuous(stored).await
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 10_000_000;

    /// Each report is a shard, whether it goes to the second destination, and its age in seconds.
    fn after(before: &Progress, reports: &[(u64, bool, u64)], is_complete: bool) -> Progress {
        let report = |&(shard, is_destination, age_s): &(u64, bool, u64)| BackupProgress {
            shard,
            is_destination,
            from_ms: Some(1),
            until_ms: Some(NOW_MS - age_s * 1000),
            ..BackupProgress::default()
        };
        before.next(&Look {
            reports: &reports.iter().map(|one| (1, report(one))).collect::<Vec<_>>(),
            is_complete,
            shards: &ShardCount {
                count: 1,
                ..ShardCount::default()
            },
            now_ms: NOW_MS,
            kept_ms: 3_600_000,
        })
    }

    #[test]
    fn dur_3_data_is_held_from_the_slowest_running_writer_on() {
        let none = Progress::default();
        let ago = |seconds: u64| Some(NOW_MS - seconds * 1000);
        let running = after(
            &none,
            &[(0, false, 2), (1, false, 4), (1, false, 9), (1, true, 900)],
            true,
        );
        let nodes = running.nodes.as_ref().unwrap();
        assert_eq!(
            (nodes.from_ms, nodes.until_ms, running.held_from_ms),
            (ago(3600), ago(4), ago(9))
        );
        let destination = running.destination.as_ref().unwrap();
        assert!(
            destination.until_ms.is_none() && destination.error.as_ref().unwrap().contains("shard 0 has no leader")
        );
        assert_eq!(
            after(&none, &[(0, false, 2)], true).held_from_ms,
            None,
            "nothing can be restored yet"
        );

        let stopped = after(&running, &[(0, false, 1), (1, false, 100)], true);
        assert_eq!(stopped.held_from_ms, ago(9));
        assert_eq!(stopped.reclaim_until(NOW_MS), Some(NOW_MS - 14_001));
        assert_eq!(
            stopped.reclaim_until(NOW_MS + 2 * FRESH_MS),
            None,
            "only its coverage is held"
        );
        assert_eq!(after(&stopped, &[], false).held_from_ms, ago(9), "the writers are down");
        assert_eq!(after(&stopped, &[], true), none, "backups were turned off");
    }

    #[test]
    fn dur_3_a_destination_that_falls_behind_keeps_its_data_until_it_catches_up_or_is_released() {
        let with = |before: &Progress, age_s| {
            after(
                before,
                &[(0, false, 1), (1, false, 1), (0, true, age_s), (1, true, 1)],
                true,
            )
        };
        let mut running = with(&Progress::default(), 50);
        assert_eq!(
            (running.held_from_ms, running.stopped_from_ms),
            (Some(NOW_MS - 50_000), None)
        );
        running.held_from_ms = Some(NOW_MS - 70_000);
        let mut behind = with(&with(&running, 70), 70);
        let held: Vec<_> = behind
            .coverage()
            .map(|one| (NOW_MS - one.ended_from_ms) / 1000)
            .collect();
        assert_eq!(held, [6, 75]);
        assert_eq!(with(&behind, 2).stopped_from_ms, None);
        behind.stopped_from_ms = None;
        assert_eq!(with(&behind, 70).stopped_from_ms, None);
    }
}
