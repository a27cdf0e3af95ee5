//! Advances a ring change through its phases. The leader of the system shard does this. Every step is safe to repeat.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{
    DataPlane, LEVEL_OF_FENCES, LiveFile, LiveRings, Phase, RING_FILES_TABLE, RING_STATE_TABLE, RingState, below_level,
    piece_key,
};
use ids::{DeviceId, PolicyId, ShardId};
use metadata::command::Command;

use super::arrivals::receivers;
use super::progress::{Progress, RING_PROGRESS_TABLE, progress_prefix};
use crate::work::{SHARD_DEADLINE, WorkContext};

const NAME: &str = "change of the ring";

/// Looks after the change under way while this node leads the system shard.
pub(in crate::work) async fn run(context: WorkContext) {
    let mut known: BTreeMap<PolicyId, Option<Receivers>> = BTreeMap::new();
    loop {
        tokio::time::sleep(context.options.idle_pause).await;
        if !context.leads(ShardId::SYSTEM) {
            known.clear();
            continue;
        }
        for policy in context.client.placed_policies() {
            if let Err(why) = look(&context, policy, known.entry(policy).or_default()).await {
                context.board.failed(&name(policy), why);
            }
        }
    }
}

/// An epoch, and who receives how many partitions in it.
type Receivers = (u64, Vec<(DeviceId, u64)>);

/// The name of a policy's status line.
fn name(policy: PolicyId) -> String {
    if policy == PolicyId::default() {
        return NAME.to_owned();
    }
    format!("{NAME} of policy {}", policy.0)
}

/// What comes next.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    /// Nothing is under way.
    Rest,
    /// These devices are not done.
    Wait(Vec<DeviceId>),
    /// Fences, then sweeping.
    Fence,
    /// The ring before is retired.
    Retire,
}

/// Decides from what the devices have noted. Plain function.
fn decide(state: &RingState, receivers: &[(DeviceId, u64)], progress: &BTreeMap<DeviceId, Progress>) -> Step {
    let done = |device: &DeviceId, total: u64| {
        let noted = progress.get(device).filter(|noted| noted.total == total);
        noted.is_some_and(|noted| noted.complete(state.phase))
    };
    let behind: Vec<DeviceId> = receivers
        .iter()
        .filter(|(device, total)| !done(device, *total))
        .map(|(device, _)| *device)
        .collect();
    match state.phase {
        Phase::Settled => Step::Rest,
        _ if !behind.is_empty() => Step::Wait(behind),
        Phase::Copying => Step::Fence,
        Phase::Sweeping => Step::Retire,
    }
}

async fn look(context: &WorkContext, policy: PolicyId, known: &mut Option<Receivers>) -> Result<(), String> {
    let Some(live) = context.client.rings(policy) else {
        return Ok(());
    };
    let state = live.state.clone();
    let epoch = state.current.epoch;
    if state.phase == Phase::Settled {
        *known = None;
        context.board.state(&name(policy), "no change is in progress");
        return Ok(());
    }
    if known.as_ref().is_none_or(|(of, _)| *of != epoch) {
        *known = Some((epoch, find_receivers(live).await?));
    }
    let receivers = known.as_ref().map_or(&[][..], |(_, receivers)| receivers);
    let prefix = progress_prefix(policy, epoch);
    let records = context
        .client
        .records(RING_PROGRESS_TABLE, &prefix, SHARD_DEADLINE)
        .await;
    let records = records.map_err(|e| e.to_string())?;
    let progress = records.iter().filter_map(|(_, record)| Progress::decode(&record.value));
    let progress = progress.map(|progress| (DeviceId(progress.device), progress)).collect();
    match decide(&state, receivers, &progress) {
        Step::Rest => {}
        Step::Wait(behind) => {
            let paused = if state.paused { "paused; " } else { "" };
            let line = format!(
                "{paused}{:?}: {} of {} devices are not done",
                state.phase,
                behind.len(),
                receivers.len()
            );
            context.board.state(&name(policy), line);
        }
        Step::Fence => raise_fences(context, policy, epoch).await?,
        Step::Retire => retire(context, policy, epoch).await?,
    }
    Ok(())
}

async fn find_receivers(live: Arc<LiveRings>) -> Result<Vec<(DeviceId, u64)>, String> {
    clock::threads::blocking(move || receivers(&live))
        .await
        .map_err(|e| e.to_string())
}

/// From here on no shard takes a commit of the ring before; only then the sweep may begin.
async fn raise_fences(context: &WorkContext, policy: PolicyId, epoch: u64) -> Result<(), String> {
    let nodes = context.client.node_records(SHARD_DEADLINE).await;
    let behind = below_level(&nodes.map_err(|e| e.to_string())?, LEVEL_OF_FENCES);
    if !behind.is_empty() {
        let behind: Vec<String> = behind.iter().map(ToString::to_string).collect();
        return Err(format!(
            "node {} runs a release that does not support fences: upgrade it, or remove it with `halo admin node \
             remove`",
            behind.join(", ")
        ));
    }
    context.board.state(&name(policy), "raising the fence in every shard");
    // Not from the copy: a shard that was added just now may have got its fence before this phase.
    let layout = context.client.read_layout(SHARD_DEADLINE).await;
    for shard in (1..=layout.map_err(|e| e.to_string())?.0.shards.count).map(ShardId) {
        let ring_version = epoch;
        context
            .tell(shard, Command::RaiseFence { policy, ring_version })
            .await?;
    }
    let changed = context
        .client
        .change_ring(policy, SHARD_DEADLINE, |state, _| Ok(state.fenced(epoch)));
    changed.await.map_err(|e| e.to_string())?;
    tracing::info!(
        epoch,
        "all copies are in place and no shard accepts commits for the previous ring; sweeping"
    );
    Ok(())
}

async fn retire(context: &WorkContext, policy: PolicyId, epoch: u64) -> Result<(), String> {
    let client = &context.client;
    let (old, _) = client
        .ring_state(policy, SHARD_DEADLINE)
        .await
        .map_err(|e| e.to_string())?;
    let changed = client.change_ring(policy, SHARD_DEADLINE, |state, now_ms| Ok(state.retired(epoch, now_ms)));
    let state = changed.await.map_err(|e| e.to_string())?;
    tracing::info!(epoch, "the ring change is complete");
    context.board.done(&name(policy), 1);
    tidy(context, policy, &old, &state).await
}

/// Removes the notes of changes that are done, and the files that `old` named and no policy names any more. Others are
/// left alone: somebody may be about to apply them.
async fn tidy(context: &WorkContext, policy: PolicyId, old: &RingState, state: &RingState) -> Result<(), String> {
    let client = &context.client;
    let of_policy = format!("{}/", policy.0);
    let notes = client.records(RING_PROGRESS_TABLE, &of_policy, SHARD_DEADLINE).await;
    let kept = progress_prefix(policy, state.current.epoch);
    for (key, _) in notes.map_err(|e| e.to_string())? {
        if key < kept {
            let deleted = client.delete_record(RING_PROGRESS_TABLE, &key, SHARD_DEADLINE).await;
            deleted.map_err(|e| e.to_string())?;
        }
    }
    let in_use = files_in_use(context).await?;
    for file in named_by(old).filter(|file| !in_use.contains(&file.file)) {
        for piece in 0..file.pieces {
            let key = piece_key(&file.file, piece);
            let deleted = client.delete_record(RING_FILES_TABLE, &key, SHARD_DEADLINE).await;
            deleted.map_err(|e| e.to_string())?;
        }
    }
    Ok(())
}

fn named_by(state: &RingState) -> impl Iterator<Item = &LiveFile> {
    let files = [Some(&state.current), state.previous.as_ref(), state.before.as_ref()];
    files.into_iter().flatten()
}

/// The ring files that some policy's state names. Of a state that this release cannot read nothing is known: an error.
async fn files_in_use(context: &WorkContext) -> Result<BTreeSet<String>, String> {
    let states = context.client.records(RING_STATE_TABLE, "", SHARD_DEADLINE).await;
    let mut named = BTreeSet::new();
    for (_, record) in states.map_err(|e| e.to_string())? {
        let state = RingState::decode(&record.value)?;
        named.extend(named_by(&state).map(|file| file.file.clone()));
    }
    Ok(named)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(phase: Phase) -> RingState {
        let file = LiveFile {
            epoch: 4,
            version: 4,
            file: "f".into(),
            pieces: 1,
            failed: BTreeSet::new(),
        };
        RingState {
            phase,
            ..RingState::first(file, 0)
        }
    }

    #[test]
    fn reb_1_a_phase_ends_when_every_receiver_has_noted_all_of_its_own() {
        let receivers = [(DeviceId(3), 2), (DeviceId(4), 1)];
        let mut progress: BTreeMap<DeviceId, Progress> = BTreeMap::new();
        let wait = Step::Wait(vec![DeviceId(3), DeviceId(4)]);
        assert_eq!(decide(&state(Phase::Copying), &receivers, &progress), wait);
        for (device, total) in receivers {
            progress.insert(device, Progress::new(device, total));
        }
        let note = |progress: &mut BTreeMap<DeviceId, Progress>, device, phase, job| {
            progress.get_mut(&DeviceId(device)).unwrap().note(phase, job);
        };
        note(&mut progress, 3, Phase::Copying, 0);
        note(&mut progress, 4, Phase::Copying, 0);
        assert_eq!(
            decide(&state(Phase::Copying), &receivers, &progress),
            Step::Wait(vec![DeviceId(3)])
        );
        note(&mut progress, 3, Phase::Copying, 1);
        assert_eq!(decide(&state(Phase::Copying), &receivers, &progress), Step::Fence);
        // What was copied before the fence counts for nothing after it.
        assert_eq!(decide(&state(Phase::Sweeping), &receivers, &progress), wait);
        note(&mut progress, 3, Phase::Sweeping, 0);
        note(&mut progress, 3, Phase::Sweeping, 1);
        note(&mut progress, 4, Phase::Sweeping, 0);
        assert_eq!(decide(&state(Phase::Sweeping), &receivers, &progress), Step::Retire);
        assert_eq!(decide(&state(Phase::Settled), &receivers, &progress), Step::Rest);
        // Notes of another pair of rings prove nothing.
        let other = [(DeviceId(3), 3), (DeviceId(4), 1)];
        assert_eq!(
            decide(&state(Phase::Sweeping), &other, &progress),
            Step::Wait(vec![DeviceId(3)])
        );
    }
}
