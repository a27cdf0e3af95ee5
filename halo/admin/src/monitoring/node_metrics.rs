//! Metrics of a storage node's devices, shards and background work.

use blobs::DeviceState;
use ids::ShardId;
use metadata::query::Summary;
use metrics::{counter, gauge};
use node::backups::{BackupState, Protection};
use node::health::{LastPasses, metadata_disk_hangs, metadata_disk_is_full};
use node::work::passes::{Passes, RestoreCheck};
use wire::status::{DeviceStatus, NodeStatus, ShardRole, ShardStatus};

/// Sets the gauges and counters of one node.
pub(super) fn record(status: &NodeStatus) {
    gauge!("halo_node_quarantined").set(f64::from(u8::from(status.shards.quarantine.is_some())));
    gauge!("halo_node_store_failed").set(f64::from(u8::from(status.shards.store_failed.is_some())));
    gauge!("halo_metadata_disk_full").set(f64::from(u8::from(metadata_disk_is_full(&status.shards))));
    gauge!("halo_metadata_disk_hangs").set(f64::from(u8::from(metadata_disk_hangs(&status.shards))));
    counter!("halo_log_syncs_total").absolute(status.shards.syncs);
    counter!("halo_log_synced_jobs_total").absolute(status.shards.synced_jobs);
    for (peer, offset) in &status.shards.clock_offsets_ms {
        gauge!("halo_clock_offset_seconds", "peer" => peer.to_string()).set(*offset as f64 / 1000.0);
    }
    status.devices.iter().for_each(device);
    status.shards.shards.iter().for_each(shard);
    for line in &status.work {
        counter!("halo_work_done_total", "work" => line.name.clone()).absolute(line.done);
        counter!("halo_work_failed_total", "work" => line.name.clone()).absolute(line.failed);
        gauge!("halo_work_asks", "work" => line.name.clone()).set(f64::from(u8::from(line.asks.is_some())));
    }
}

/// Sets what the shards lack that this node leads.
pub(super) fn record_led(led: &[(ShardId, Summary)]) {
    for (shard, summary) in led {
        let name = shard.0.to_string();
        gauge!("halo_shard_short_chunks", "shard" => name.clone()).set(summary.short_chunks as f64);
        gauge!("halo_shard_lost_chunks", "shard" => name).set(summary.lost_chunks as f64);
    }
}

pub(super) fn record_backups(state: &BackupState, now_ms: u64) {
    for (place, one) in [("nodes", &state.continuous), ("destination", &state.destination)] {
        let Some(one) = one else { continue };
        let lag_ms = now_ms.saturating_sub(one.until_ms.unwrap_or(one.since_ms));
        gauge!("halo_continuous_backup_lag_seconds", "place" => place).set(lag_ms as f64 / 1000.0);
        gauge!("halo_continuous_backup_bytes", "place" => place).set(one.bytes as f64);
    }
    gauge!("halo_metadata_backup_nodes").set(state.scheduled_on.len() as f64);
    gauge!("halo_metadata_backup_failing_nodes").set(state.errors.len() as f64);
    gauge!("halo_metadata_backup_held_bytes").set(state.held_bytes as f64);
    gauge!("halo_metadata_backup_unprotected").set(f64::from(u8::from(state.protection != Protection::Held)));
    if let Some(age_s) = state.age_s {
        gauge!("halo_metadata_backup_age_seconds").set(age_s as f64);
    }
    if let Some(limit_s) = state.limit_s {
        gauge!("halo_metadata_backup_age_limit_seconds").set(limit_s as f64);
    }
}

pub(super) fn record_passes(passes: &Passes, now_ms: u64) {
    let running = matches!(passes.restore, RestoreCheck::Running { .. });
    gauge!("halo_restore_check_running").set(f64::from(u8::from(running)));
    let times = LastPasses::of(passes);
    for (check, ended_ms) in [("search", times.search_ended_ms), ("scrub", times.scrub_ended_ms)] {
        if let Some(ms) = ended_ms {
            gauge!("halo_check_pass_age_seconds", "check" => check).set(now_ms.saturating_sub(ms) as f64 / 1000.0);
        }
    }
}

fn device(status: &DeviceStatus) {
    let name = status.device.0.to_string();
    let gauge = |metric: &'static str, value: u64| gauge!(metric, "device" => name.clone()).set(value as f64);
    let counter = |metric: &'static str, value: u64| counter!(metric, "device" => name.clone()).absolute(value);
    let open = status.usage.as_ref();
    // One series per device: 2 serves, 1 only reads, 0 is out.
    gauge(
        "halo_device_state",
        match open.map_or(DeviceState::Out, |usage| usage.state) {
            DeviceState::Ok => 2,
            DeviceState::ReadOnly => 1,
            DeviceState::Out => 0,
        },
    );
    let Ok(usage) = open else { return };
    gauge("halo_device_full", u64::from(usage.is_full()));
    gauge("halo_device_capacity_bytes", usage.capacity_bytes);
    gauge("halo_device_used_bytes", usage.used_bytes);
    gauge("halo_device_live_bytes", usage.live_bytes);
    gauge("halo_device_dead_bytes", usage.dead_bytes);
    gauge("halo_device_blobs", usage.blobs);
    gauge("halo_device_segments", usage.segments);
    gauge("halo_device_blocked_segments", usage.blocked_segments);
    counter("halo_device_syncs_total", usage.syncs);
    counter("halo_device_puts_total", usage.puts);
    counter("halo_device_removes_total", usage.removes);
    counter("halo_device_reads_total", usage.reads);
    counter("halo_device_corrupt_records_total", usage.corrupt_records);
    counter("halo_device_torn_bytes_total", usage.torn_bytes);
}

fn shard(status: &ShardStatus) {
    let name = status.shard.0.to_string();
    let gauge = |metric: &'static str, value: u64| gauge!(metric, "shard" => name.clone()).set(value as f64);
    gauge("halo_shard_led", u64::from(is_led(status)));
    // Every node opens every shard, and only its members have something to tell.
    if status.role == ShardRole::Learner && status.last_index.is_none() {
        return;
    }
    gauge("halo_shard_leads", u64::from(status.role == ShardRole::Leader));
    gauge("halo_shard_stopped", u64::from(status.role == ShardRole::Stopped));
    gauge("halo_shard_faulty", u64::from(status.fault.is_some()));
    gauge("halo_shard_voters", status.voters.len() as u64);
    gauge("halo_shard_term", status.term);
    gauge("halo_shard_log_bytes", status.log_bytes);
    gauge("halo_shard_last_index", status.last_index.unwrap_or_default());
    gauge("halo_shard_applied_index", status.applied_index.unwrap_or_default());
    gauge("halo_shard_purged_index", status.purged_index.unwrap_or_default());
}

/// Whether a shard in which the node votes has no leader.
pub(crate) fn lacks_leader(node: &NodeStatus) -> bool {
    let votes = |status: &&ShardStatus| !matches!(status.role, ShardRole::Learner | ShardRole::Stopped);
    !node.shards.shards.iter().filter(votes).all(is_led)
}

/// Whether a leader decides, as far as this replica knows. One that only learns goes on believing in a leader that is gone.
fn is_led(status: &ShardStatus) -> bool {
    match status.role {
        ShardRole::Leader => status.decides(),
        ShardRole::Follower => status.leader.is_some(),
        ShardRole::Candidate | ShardRole::Learner | ShardRole::Stopped => false,
    }
}

#[cfg(test)]
mod tests {
    use ids::NodeId;
    use wire::status::QUORUM_AGE_MAX_MS;

    use super::*;

    fn replica(role: ShardRole, leader: Option<u64>, quorum_age_ms: Option<u64>) -> ShardStatus {
        ShardStatus {
            shard: ShardId(1),
            role,
            leader: leader.map(NodeId),
            term: 1,
            last_index: None,
            applied_index: None,
            purged_index: None,
            log_bytes: 0,
            voters: Vec::new(),
            learners: Vec::new(),
            matched: Vec::new(),
            quorum_age_ms,
            fault: None,
        }
    }

    #[test]
    fn a_leader_that_nobody_follows_is_none() {
        for (role, leader, age_ms, led) in [
            (ShardRole::Leader, Some(1), Some(0), true),
            (ShardRole::Leader, Some(1), Some(QUORUM_AGE_MAX_MS + 1), false),
            (ShardRole::Follower, Some(1), None, true),
            (ShardRole::Follower, None, None, false),
            (ShardRole::Candidate, None, None, false),
            (ShardRole::Learner, Some(1), None, false),
        ] {
            assert_eq!(
                is_led(&replica(role, leader, age_ms)),
                led,
                "{role:?} {leader:?} {age_ms:?}"
            );
        }
    }
}
