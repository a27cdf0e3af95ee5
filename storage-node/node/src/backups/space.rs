//! Stops data that is held for backups from filling the disks. The leader of the system shard does this.
//!
//! ```text
//! held data exceeds a disk's free space --> request a backup, which replaces the hold
//!                    the request fails  --> the status reports that the backup is at risk
//!      after a warning, a disk is full  --> the status reports that the hold is released, and reclaim continues
//! ```
//! The timers restart when another node becomes leader, which only delays a step.

use std::collections::BTreeSet;
use std::time::Duration;

use blobs::{DeviceState, FULL_PERMILLE, Usage};
use ids::ShardId;
use tokio::time::Instant;

use super::holds::{self, Scheduled};
use super::record::Records;
use super::turn::RUNNING_MS_MAX;
use crate::work::WorkContext;

const RESPONSE_WITHIN: Duration = Duration::from_secs(3);
/// After a backup, reclaim needs a moment to free the data of the one before.
const REQUEST_PAUSE: Duration = Duration::from_secs(10);
/// A request that no node takes up in this time has failed.
const REQUEST_PATIENCE: Duration = Duration::from_secs(60);
/// How long the status warns before a backup is released, and how long the pressure must be gone to end a warning.
const NOTICE: Duration = Duration::from_secs(30);
/// A backup is not released for less than this part of all disks.
const GAIN_PART_MIN: u64 = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pressure {
    None,
    /// The held data takes more of some disk than is free on it.
    Filling,
    /// Writes are refused, and the held data would make room.
    Full,
}

/// A single disk that other files have filled is no reason to act: reclaim would not help it, and writes go elsewhere.
fn pressure(disks: &[Usage], held_bytes: u64) -> Pressure {
    let capacity: u64 = disks.iter().map(|disk| disk.capacity_bytes).sum();
    let most_are_full = 2 * disks.iter().filter(|disk| disk.is_full()).count() >= disks.len();
    let (mut is_filling, mut is_full) = (most_are_full, most_are_full);
    for disk in disks {
        let share = u128::from(held_bytes) * u128::from(disk.capacity_bytes) / u128::from(capacity.max(1));
        let share = u64::try_from(share).unwrap_or(u64::MAX);
        let needed = disk.used_bytes.saturating_sub(disk.dead_bytes);
        let without = Usage {
            used_bytes: needed.saturating_sub(share),
            ..disk.clone()
        };
        if !without.is_full() {
            is_full |= disk.is_full();
            is_filling |= disk.is_full() || needed.saturating_add(share) >= disk.capacity_bytes / 1000 * FULL_PERMILLE;
        }
    }
    if held_bytes == 0 || disks.is_empty() || !is_filling {
        Pressure::None
    } else if is_full && held_bytes >= capacity / GAIN_PART_MIN {
        Pressure::Full
    } else {
        Pressure::Filling
    }
}

/// What the nodes have made of the open request.
#[derive(Clone, Copy, Debug, Default)]
struct Tries {
    running: bool,
    some_failed: bool,
    all_failed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Request,
    Warn,
    Release,
    Withdraw,
}

/// `unchanged` is the time since the last step or complete backup, and `calm` the time without pressure.
fn next_step(holds: &Scheduled, pressure: Pressure, tries: Tries, unchanged: Duration, calm: Duration) -> Option<Step> {
    let (step, is_due) = match (pressure, holds.request) {
        (Pressure::None, request) => (Step::Withdraw, request.is_some() && calm >= NOTICE),
        (_, None) => (Step::Request, unchanged >= REQUEST_PAUSE),
        _ if !holds.at_risk => {
            let is_ignored = !tries.running && unchanged >= REQUEST_PATIENCE;
            (Step::Warn, tries.some_failed || is_ignored)
        }
        _ => {
            let has_no_hope = tries.all_failed || !tries.running;
            (
                Step::Release,
                pressure == Pressure::Full && has_no_hope && unchanged >= NOTICE,
            )
        }
    };
    is_due.then_some(step)
}

/// `running` are the nodes that are writing a backup.
fn take(step: Step, holds: &mut Scheduled, now_ms: u64, running: &BTreeSet<u64>) {
    match step {
        Step::Request => holds.request = Some(now_ms),
        Step::Warn => holds.at_risk = true,
        Step::Withdraw => (holds.request, holds.at_risk) = (None, false),
        Step::Release => {
            holds.running.retain(|hold| running.contains(&hold.node));
            (holds.newest, holds.released) = (None, true);
        }
    }
}

/// What the leader remembers between two looks.
struct Seen {
    /// The record without its running backups, which come and go with every failed attempt.
    state: Scheduled,
    since: Instant,
    pressure_at: Instant,
}

/// Never returns.
pub(crate) async fn watch_space(context: WorkContext) {
    let mut seen = None;
    loop {
        tokio::time::sleep(context.options.devices_pause).await;
        if context.shards.leader(ShardId::SYSTEM) != Some(context.node) {
            seen = None;
        } else if let Err(error) = look(&context, &mut seen).await {
            tracing::debug!(error, "the space that backups hold is not known");
        }
    }
}

async fn look(context: &WorkContext, seen: &mut Option<Seen>) -> Result<(), String> {
    let (holds, _) = holds::scheduled(&context.client).await?;
    if holds == Scheduled::default() {
        return Ok(());
    }
    let nodes = Records::read(&context.client).await?.nodes;
    if nodes.is_empty() {
        // The schedule was turned off.
        return change_unchanged(context, &holds, |holds| *holds = Scheduled::default()).await;
    }
    let pressure = if holds.is_empty() {
        Pressure::None
    } else {
        measure(context).await
    };
    let (now, now_ms) = (Instant::now(), context.clock.now_ms());
    let state = Scheduled {
        running: Vec::new(),
        ..holds.clone()
    };
    seen.take_if(|seen| seen.state != state);
    let seen = seen.get_or_insert(Seen {
        state,
        since: now,
        pressure_at: now,
    });
    if pressure != Pressure::None {
        seen.pressure_at = now;
    }
    let is_running = |ms: Option<u64>| ms.is_some_and(|ms| ms.abs_diff(now_ms) < RUNNING_MS_MAX);
    let running = nodes.iter().filter(|(_, one)| is_running(one.running_ms));
    let running: BTreeSet<u64> = running.map(|(node, _)| node.0).collect();
    let failed = nodes
        .values()
        .filter(|one| one.failed_request.is_some() && one.failed_request == holds.request);
    let failed = failed.count();
    let tries = Tries {
        running: !running.is_empty(),
        some_failed: failed > 0,
        all_failed: failed == nodes.len(),
    };
    let Some(step) = next_step(&holds, pressure, tries, now - seen.since, now - seen.pressure_at) else {
        return Ok(());
    };
    if step == Step::Release && !holds.released {
        tracing::error!("the disks are full and backups fail, so the data of the newest backup is reclaimed");
    }
    change_unchanged(context, &holds, |holds| take(step, holds, now_ms, &running)).await
}

/// Changes the record unless a backup has begun or completed since it was `read`.
async fn change_unchanged(
    context: &WorkContext,
    read: &Scheduled,
    change: impl Fn(&mut Scheduled),
) -> Result<(), String> {
    let updated = context.holds.update(|holds| (holds == read).then(|| change(holds)));
    updated.await.map(drop)
}

/// Whether the data of a continuous backup that has stopped must go: early if there is a scheduled one, else only when writes fail.
pub(super) async fn must_release(context: &WorkContext, has_other: bool) -> bool {
    match measure(context).await {
        Pressure::None => false,
        Pressure::Filling => has_other,
        Pressure::Full => true,
    }
}

async fn measure(context: &WorkContext) -> Pressure {
    let held_bytes = holds::held_bytes(&context.client.node_details(RESPONSE_WITHIN).await);
    if held_bytes == 0 {
        return Pressure::None;
    }
    let reports = context
        .client
        .node_reports(RESPONSE_WITHIN)
        .await
        .into_values()
        .flatten();
    let disks = reports
        .flat_map(|report| report.devices)
        .flat_map(|device| device.usage);
    let disks: Vec<Usage> = disks.filter(|disk| disk.state == DeviceState::Ok).collect();
    pressure(&disks, held_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn only_held_data_that_would_make_room_is_pressure() {
        for (fills, held, wanted) in [
            ([50, 50, 50], 30, Pressure::None),
            ([70, 70, 70], 63, Pressure::Filling),
            ([88, 88, 88], 3, Pressure::None),
            ([91, 80, 80], 30, Pressure::Full),
            ([100, 20, 20], 3, Pressure::None),
            ([95, 95, 95], 3, Pressure::Full),
            ([95, 95, 95], 0, Pressure::None),
        ] {
            assert_eq!(pressure(&disks(fills), held * GIB), wanted, "{fills:?} {held}");
        }
        assert_eq!(
            pressure(&disks([95; 3]), 1),
            Pressure::Filling,
            "too little to give up a backup"
        );
    }

    fn disks(percents: [u64; 3]) -> [Usage; 3] {
        percents.map(|percent| Usage {
            capacity_bytes: 100 * GIB,
            used_bytes: percent * GIB,
            ..Usage::default()
        })
    }

    #[test]
    fn a_backup_is_released_only_after_a_failed_request_and_a_notice() {
        let mut holds = Scheduled {
            newest: Some(holds::Hold::default()),
            ..Scheduled::default()
        };
        let (running, failed) = (
            Tries {
                running: true,
                ..Tries::default()
            },
            Tries {
                some_failed: true,
                ..Tries::default()
            },
        );
        let (soon, late) = (Duration::from_secs(1), Duration::from_secs(86_400));
        for (pressure, tries, after, wanted) in [
            (Pressure::Full, failed, soon, None),
            (Pressure::Full, failed, late, Some(Step::Request)),
            (Pressure::Full, running, late, None),
            (Pressure::None, failed, soon, None),
            (Pressure::None, failed, late, Some(Step::Withdraw)),
            (Pressure::Filling, Tries::default(), late, Some(Step::Request)),
            (Pressure::Filling, Tries::default(), soon, None),
            (Pressure::Filling, Tries::default(), late, Some(Step::Warn)),
            (Pressure::Filling, failed, late, None),
            (Pressure::Full, failed, soon, None),
            (Pressure::Full, running, late, None),
            (Pressure::Full, failed, late, Some(Step::Release)),
        ] {
            assert!(holds.newest.is_some() && !holds.released);
            let step = next_step(&holds, pressure, tries, after, after);
            assert_eq!(step, wanted, "{pressure:?} {tries:?} {after:?} {holds:?}");
            step.into_iter()
                .for_each(|step| take(step, &mut holds, 1, &BTreeSet::new()));
        }
        assert!(holds.is_empty() && holds.released);
    }
}
