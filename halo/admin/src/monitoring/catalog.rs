//! Every metric and its description, used for the Prometheus help text and the table in `docs/monitoring.md`.
//!
//! Names and labels never change, because dashboards depend on them. To improve one, add a new one and keep the old.

use metrics::{describe_counter, describe_gauge, describe_histogram};

/// What a metric's numbers are.
#[derive(Clone, Copy)]
enum Kind {
    /// It only grows, and begins anew with its process.
    Counter,
    /// It goes up and down.
    Gauge,
    /// It can be added up over processes.
    Histogram,
    /// Percentiles of one process.
    Summary,
}

struct Metric {
    name: &'static str,
    kind: Kind,
    #[cfg_attr(not(test), expect(dead_code, reason = "only the table in the docs shows them"))]
    labels: &'static [&'static str],
    meaning: &'static str,
}

macro_rules! catalog {
    ($($kind:ident $name:literal ($($label:ident)*) $meaning:literal;)+) => {
        const CATALOG: &[Metric] = &[$(Metric {
            name: $name,
            kind: Kind::$kind,
            labels: &[$(stringify!($label)),*],
            meaning: $meaning,
        }),+];
    };
}

catalog! {
    Gauge "halo_build_info" (version) "Always 1; the label is the release that the process runs";
    Gauge "halo_certificate_remaining_seconds" (certificate) "Time until a configured certificate expires, negative afterwards. The label is cluster or cluster_ca for TLS between processes, otherwise the role that uses the certificate";
    Gauge "halo_declarations_failed" () "1 while the process cannot apply its file of declarations, otherwise 0";
    Gauge "process_cpu_seconds_total" () "CPU time used by the process";
    Gauge "process_open_fds" () "Open file descriptors, including connections";
    Gauge "process_resident_memory_bytes" () "Resident memory of the process";
    Gauge "process_resident_memory_peak_bytes" () "Peak resident memory of the process";

    Counter "halo_edge_requests_total" (operation status) "S3, Swift, IAM, STS and EC2 requests; names of operations other than S3's start with Swift, iam:, sts: or ec2:";
    Histogram "halo_edge_request_duration_seconds" (operation) "S3 and Swift latency, to the last byte of the response; can be aggregated across processes";
    Summary "halo_edge_request_seconds" (operation) "S3 and Swift latency, as percentiles for one process";
    Counter "halo_edge_errors_total" (code) "S3 and Swift error responses";
    Counter "halo_edge_in_bytes_total" () "Request body bytes received over S3 and Swift";
    Counter "halo_edge_out_bytes_total" () "Response body bytes sent over S3 and Swift";
    Counter "halo_edge_slow_down_total" () "Requests rejected because too many were in flight";
    Counter "halo_oidc_key_fetches_total" (result) "Fetches of an OpenID Connect issuer's signing keys: ok or failed";
    Counter "halo_service_requests_total" (service method status) "Requests to the identity, image, compute, network and volume services";
    Histogram "halo_service_request_duration_seconds" (service method) "Identity, image, compute, network and volume latency, to the last byte of the response; can be aggregated across processes";
    Gauge "halo_compute_vnc_sessions" () "Open VNC and serial consoles of this process";
    Counter "halo_compute_vnc_connections_total" (result) "Attempts to open a VNC or serial console: opened or refused";
    Counter "halo_console_requests_total" (route status) "Requests to the web console: route is page, api or share";
    Counter "halo_sso_logins_total" (result) "Logins with single sign-on: success, denied, invalid or unavailable";
    Counter "halo_sign_ups_total" (method) "Users who got a project, by `invitation` or `sso`";
    Gauge "halo_usage_metered_until_seconds" () "The end of the last hour whose usage is stored, as Unix time";
    Counter "halo_console_logins_total" (result) "Logins at the web console: success, or the error's code";
    Counter "halo_console_zip_failures_total" () "Zip downloads that the console aborted because it could not read an object";
    Counter "halo_audit_lines_total" () "Lines written to the audit log";
    Counter "halo_audit_dropped_lines_total" (reason) "Lines dropped from the audit log: queue_full if its disk was too slow or not writable, anonymous if unauthenticated clients had too many rejected requests, refused if one user had";
    Counter "halo_audit_write_errors_total" () "Failed attempts to write the audit log";

    Counter "halo_node_requests_total" (kind) "Requests that this process sent to other nodes, apart from object data: raft, write, read, watch or admin";
    Gauge "halo_node_quarantined" () "1 while the node's metadata is quarantined and the node does not participate";
    Gauge "halo_node_store_failed" () "1 after the node's metadata store has failed";
    Gauge "halo_metadata_disk_full" () "1 while the node's metadata disk has no space for new data";
    Gauge "halo_metadata_disk_hangs" () "1 while the node's metadata disk is unresponsive";
    Gauge "halo_metadata_sync_seconds" () "Median duration of the node's last nine metadata syncs, or the age of a write that has been pending for over 3 s";
    Gauge "halo_followers_refusing_appends" () "Nodes that have refused this leader's log entries for at least 10 s";
    Gauge "halo_clock_offset_seconds" (peer) "How far the peer's clock is ahead of this node's";
    Counter "halo_log_syncs_total" () "Syncs of the metadata log";
    Counter "halo_log_synced_jobs_total" () "Appends, votes and other writes covered by syncs of the metadata log";

    Gauge "halo_metadata_backup_age_seconds" () "Age of the newest complete metadata backup; before the first, of the schedule. Only the system shard's leader reports this and the next seven metrics";
    Gauge "halo_metadata_backup_age_limit_seconds" () "reclaim_delay_s, if backups are scheduled";
    Gauge "halo_metadata_backup_nodes" () "Nodes that make scheduled backups";
    Gauge "halo_metadata_backup_failing_nodes" () "Nodes whose last scheduled backup failed";
    Gauge "halo_metadata_backup_held_bytes" () "Disk space of deleted data that only scheduled backups need, with all copies";
    Gauge "halo_metadata_backup_unprotected" () "1 while filling disks are about to force reclaim of the newest backup's data, or have done so";
    Gauge "halo_restore_check_running" () "1 until restored metadata has been checked against the disks";
    Gauge "halo_check_pass_age_seconds" (check) "Time since scrub, or the search for missing copies, last completed a pass on all disks or shards";
    Counter "halo_unadmitted_requests_total" () "Requests that got 503 because clients are not admitted after a restore, or the process could not tell because the system shard was unavailable";

    Gauge "halo_continuous_backup_lag_seconds" (place) "Age of the newest time that the continuous backup on the nodes or at the destination can restore; before the first, of its start. Only the system shard's leader reports this and the size";
    Gauge "halo_continuous_backup_bytes" (place) "Size of its files";
    Counter "halo_continuous_backup_written_bytes_total" (kind) "Bytes that this node has written to continuous backups: log or full";

    Gauge "halo_shard_short_chunks" (shard) "Under-replicated chunks, including lost ones. Only the shard's leader reports it, so the sum across processes is the cluster's total";
    Gauge "halo_shard_lost_chunks" (shard) "Chunks with no known copy. Only the shard's leader reports it, so the sum across processes is the cluster's total";
    Gauge "halo_shard_led" (shard) "1 if this replica knows of a working leader. The shard has no leader if the maximum across processes is 0";
    Gauge "halo_shard_leads" (shard) "1 on the node that leads the shard";
    Gauge "halo_shard_stopped" (shard) "1 if this replica has stopped";
    Gauge "halo_shard_faulty" (shard) "1 if this replica reports a fault";
    Gauge "halo_shard_voters" (shard) "Voters of the shard, as far as this replica knows";
    Gauge "halo_shard_term" (shard) "Raft term of the shard, which increases with each election";
    Gauge "halo_shard_log_bytes" (shard) "Size of the shard's log";
    Gauge "halo_shard_last_index" (shard) "Index of the last entry in the shard's log";
    Gauge "halo_shard_applied_index" (shard) "Index of the last entry that this replica has applied";
    Gauge "halo_shard_purged_index" (shard) "Index of the last entry purged from the shard's log";

    Gauge "halo_device_state" (device) "2: in service. 1: read-only. 0: offline, and the disk reports no other metrics";
    Gauge "halo_device_full" (device) "1 while the disk is full and accepts no new objects";
    Gauge "halo_device_capacity_bytes" (device) "Capacity of the disk";
    Gauge "halo_device_used_bytes" (device) "Space used by the disk's segment files";
    Gauge "halo_device_live_bytes" (device) "Space used by live blobs";
    Gauge "halo_device_dead_bytes" (device) "Space of deleted blobs that can still be reclaimed";
    Gauge "halo_device_blobs" (device) "Blobs on the disk";
    Gauge "halo_device_segments" (device) "Segment files on the disk";
    Gauge "halo_device_blocked_segments" (device) "Segments whose space cannot be reclaimed because they contain corrupt data";
    Counter "halo_device_syncs_total" (device) "Syncs since the disk was opened";
    Counter "halo_device_puts_total" (device) "Blobs stored since the disk was opened";
    Counter "halo_device_removes_total" (device) "Blobs removed since the disk was opened";
    Counter "halo_device_reads_total" (device) "Reads served since the disk was opened";
    Counter "halo_device_corrupt_records_total" (device) "Corrupt records found since the disk was opened; they are repaired from other copies";
    Counter "halo_device_torn_bytes_total" (device) "Bytes of incomplete writes discarded when the disk was opened";

    Counter "halo_work_done_total" (work) "Items completed by a background task: repair, rebalance, scrub or reclaim";
    Counter "halo_work_failed_total" (work) "Items that a background task failed to complete and will retry";
    Gauge "halo_work_asks" (work) "1 while a background task waits for an operator; halo admin repair status shows why";
    Gauge "halo_task_failing" (task) "1 while a background task has panicked within the last 10 minutes, or has stopped after a panic; absent before its first panic";
    Counter "halo_task_panics_total" (task) "Panics of a background task";

    Counter "halo_store_written_bytes" () "Body bytes stored, counted once regardless of the number of copies";
    Counter "halo_store_read_bytes" () "Body bytes read and verified";
    Counter "halo_store_replica_writes_total" (outcome) "Writes of copies to disks, by outcome: stored, failed or given_up";
    Counter "halo_store_short_chunks_total" () "Chunks that were under-replicated when written, because a disk was unavailable";
    Counter "halo_store_no_quorum_total" () "Chunks that missed the write quorum, so that the write failed";
    Counter "halo_store_placed_again_total" () "Writes whose copies were placed again because the ring changed during the write";
    Counter "halo_store_corrupt_copies_total" () "Corrupt copies found by reads";
    Counter "halo_store_unreadable_copies_total" () "Copies that a disk failed to read";
    Counter "halo_store_absent_copies_total" () "Copies that a read found missing from their expected disk";
    Counter "halo_store_lost_reads_total" () "Reads of chunks that have no intact copy";
    Counter "halo_store_hedged_reads_total" () "Reads of a second copy because the first was slow";
    Counter "halo_store_degraded_reads_total" () "Reads of erasure-coded chunks that had to be reconstructed from other fragments";
    Counter "halo_store_untold_findings_total" () "Bad copies that reads found but did not report, because too many reports were pending";
    Counter "halo_store_unfinished_bodies_total" (removal) "Interrupted uploads, by whether their data is removed now or later";
    Counter "halo_store_pool_refusals_total" (pool) "Failed attempts to get memory from the pool";
    Gauge "halo_store_pool_used_bytes" (pool) "Memory in use from the pool";

    Counter "halo_access_denied_total" (api reason) "Denied authorizations; for Swift, only those by a bucket policy or public access block";
    Counter "halo_store_lock_refusals_total" () "Deletions and changes refused by object lock";
    Counter "halo_store_expired_total" (by) "Versions and uploads expired by lifecycle, delete_at or unfinished_upload_days";
    Counter "halo_import_versions_total" () "Versions and delete markers that this process has imported";
    Counter "halo_import_bytes_total" () "Bytes of objects that its imports have read from their sources";
    Counter "halo_deliveries_total" (endpoint result) "Its attempts to deliver a replica or an event: `ok` or `error`";
    Gauge "halo_delivery_backlog" (endpoint) "Replicas or events that wait for a remote or target, in the whole cluster";
    Gauge "halo_delivery_lag_seconds" (endpoint) "The age of the oldest of them";
    Gauge "halo_replicas_failed" (endpoint) "Versions whose replication status is FAILED, in the whole cluster";
    Gauge "halo_events_dropped" (endpoint) "Events that did not fit into their queues, since the rules were set";
    Gauge "halo_lifecycle_buckets_due" () "Buckets waiting for a lifecycle pass. Every proxy reports all lifecycle gauges, so take the maximum";
    Gauge "halo_lifecycle_waiting_seconds" () "Longest wait for a lifecycle pass";
    Gauge "halo_lifecycle_stopped" () "1 after a clock jump or long outage, until halo admin clock accept";
    Gauge "halo_lifecycle_moves_queued" () "Versions waiting to move to another storage class";
    Counter "halo_lifecycle_moved_bytes_total" () "Bytes moved to another storage class";
    Counter "halo_lifecycle_move_failures_total" () "Moves that failed and will be retried";
    Counter "halo_encryption_data_keys_total" (method) "Data keys made for new objects and uploads";
    Counter "halo_encryption_key_failures_total" () "Requests that failed because a root key or Vault was unavailable";

    Counter "halo_compute_actions_total" (action result) "Server actions that ended, by their name in the action log; result is success or error";
    Summary "halo_compute_action_seconds" (action) "Time from the request for a server action to its end, as percentiles for one process";
    Counter "halo_compute_maintenance_total" (action) "Moves that the service began (drain, balance, restart, failover), and its decisions about hosts (host_lost, host_returned)";
    Gauge "halo_compute_hosts_lost" () "VM hosts that were silent for a whole lease and are not forced down; 0 without automatic restarts, load balancers and gateway addresses";
    Counter "halo_compute_queue_messages_total" (transport kind) "Messages to agents (call, cast, fanout) and replies that completed a call (reply), by long_poll or rabbitmq";
    Gauge "halo_compute_broker_connected" () "1 while this process is connected to RabbitMQ; absent if none is configured";
    Gauge "halo_host_info" (host zone version) "Always 1; a VM host's availability zone and agent version. Every compute process exports all hosts";
    Gauge "halo_host_up" (host) "1 if the host's agent polls this process";
    Gauge "halo_host_disabled" (host) "1 if an operator has disabled the host";
    Gauge "halo_host_forced_down" (host) "1 if an operator has forced the host down";
    Gauge "halo_host_cpus" (host kind) "A host's vCPUs (`capacity`, `allocated`) and hardware threads (`physical`, `in_use`)";
    Gauge "halo_host_memory_bytes" (host kind) "A host's memory: `capacity`, `allocated`, `physical`, `in_use`";
    Gauge "halo_host_disk_bytes" (host kind) "A host's disk space, with the same kinds";
    Gauge "halo_host_vms" (host state) "A host's VMs: `running`, `paused`, `suspended`, `stopped`, `crashed`";
    Counter "halo_compute_history_expired_total" () "Deleted servers and past sizes that this process removed after `history_days`";
    Gauge "halo_network_resources" (kind) "Networks, subnets, ports and other resources of the Network API in the cluster";
    Counter "halo_purged_resources_total" (kind) "Resources of deleted projects that were purged";
    Gauge "halo_network_balancers_inactive" () "Load balancers that are pending or in ERROR";
    Gauge "halo_network_members_down" () "Members of load balancers that fail their health checks";
    Gauge "halo_network_host_errors" () "VM hosts that report an error in applying their networks";
    Counter "halo_network_plans_sent_total" () "Network plans that this process sent to VM hosts";
    Gauge "halo_encryption_key_file_wrong" () "1 while this proxy's key file is unusable or lacks one of the cluster's root keys";
    Gauge "halo_encryption_key_backup_missing" () "1 while a root key is in use and has no backup";

    Gauge "halo_volume_info" (volume project status host) "Always 1. The leader of the system shard exports the metrics that have the label `volume`";
    Gauge "halo_volume_size_bytes" (volume) "A volume's size as its guest sees it";
    Gauge "halo_volume_used_bytes" (volume) "Blocks of a volume that hold data, including those shared with snapshots and clones, but not its image's";
    Gauge "halo_volume_damaged" (volume) "1 if some of a volume's data is lost";
    Counter "halo_volume_io_requests_total" (volume operation) "A volume's `read` and `write` requests since its host connected";
    Counter "halo_volume_io_bytes_total" (volume operation) "Bytes of those requests";
    Counter "halo_volume_io_microseconds_total" (volume operation) "Summed latency of those requests";
    Gauge "halo_volume_connections" () "Volumes that hosts have open in this process";
    Counter "halo_volume_opens_total" (outcome) "Attempts of hosts to open a volume: ok, refused or failed";
    Counter "halo_volume_requests_total" (operation outcome) "NBD requests (read, write, zero, status) that this process served: ok or error";
    Counter "halo_volume_bytes_total" (operation) "Bytes of NBD requests";
    Histogram "halo_volume_request_duration_seconds" (operation) "Latency of NBD requests";
    Counter "halo_volume_waits_total" () "NBD requests that were retried because the cluster was unavailable or full";
    Counter "halo_volume_throttled_microseconds_total" () "Time that volumes waited for the limits of their QoS specs";
    Counter "halo_volume_batch_bytes_total" () "Bytes that writes to volumes stored in objects";
    Counter "halo_volume_repacked_bytes_total" () "Bytes that repacking copied into new objects";
    Counter "halo_volume_freed_bytes_total" () "Bytes of deleted objects that no volume or snapshot needed any more";
    Counter "halo_volume_maintenance_errors_total" () "Background passes over volume data that failed and will be retried";
    Counter "halo_volume_jobs_total" (outcome) "Jobs that create, extend, upload, retype, back up, restore or delete volumes and snapshots: ok, failed or retried";
    Counter "halo_volume_backups_total" (outcome) "Volume backups that have ended: ok or failed";
    Counter "halo_volume_backup_bytes_total" (direction) "Bytes of volume backups that were `sent` or `restored`";
    Gauge "halo_volume_backup_overdue" (kind id project) "1 for each `volume` or `server` whose scheduled backup is overdue. The leader of the system shard exports up to 100";
    Counter "halo_volume_image_copies_total" (direction outcome) "Copies `from_image` and `to_image`: ok, failed or retried";

    Counter "halo_container_sync_syncs_total" () "Container syncs that succeeded";
    Counter "halo_container_sync_failures_total" () "Container syncs that failed and will be retried";
    Counter "halo_container_sync_skips_total" () "Container syncs that were skipped";
    Counter "halo_container_sync_puts_total" () "Objects sent to the destination";
    Counter "halo_container_sync_deletes_total" () "Deletions sent to the destination";
    Counter "halo_container_sync_unneeded_total" () "Objects that the destination already had";
    Counter "halo_container_sync_bytes_total" () "Object bytes sent to the destination";
}

/// Has the recorder of this thread show what each metric means.
pub(super) fn describe() {
    for Metric {
        name, kind, meaning, ..
    } in CATALOG
    {
        match kind {
            Kind::Counter => describe_counter!(*name, *meaning),
            Kind::Gauge => describe_gauge!(*name, *meaning),
            Kind::Histogram | Kind::Summary => describe_histogram!(*name, *meaning),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fmt::Write;
    use std::path::{Path, PathBuf};

    use recordings::lists;

    use super::*;

    /// Names, kinds and labels of a release, which its users' dashboards read.
    const RELEASED: &str = "src/monitoring/released-{}.txt";
    /// Where metrics are counted, seen from this crate.
    const COUNTING: [&str; 29] = [
        "../../usage",
        "../../transfer",
        "../../identity/iam-api",
        ".",
        "..",
        "../bench",
        "../cli",
        "../config",
        "../deploy",
        "../../lib/audit",
        "../../lib/http-server",
        "../../lib/openstack",
        "../../console",
        "../../proxy",
        "../../store",
        "../../kms",
        "../../identity",
        "../../identity/keystone",
        "../../identity/oidc",
        "../../glance",
        "../../compute",
        "../../network",
        "../../volume",
        "../../volume/disk",
        "../../storage-node/blobs",
        "../../storage-node/wire",
        "../../storage-node/client",
        "../../storage-node/devices",
        "../../storage-node/node",
    ];
    const HEAD: &str = "| Metric | Kind | Labels | Meaning |\n";

    impl Kind {
        fn name(self) -> &'static str {
            match self {
                Self::Counter => "counter",
                Self::Gauge => "gauge",
                Self::Histogram => "histogram",
                Self::Summary => "summary",
            }
        }
    }

    fn here() -> PathBuf {
        std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo tells it").into()
    }

    #[test]
    fn names_kinds_and_labels_of_a_release_stay() {
        let line = |metric: &Metric| {
            let words = [metric.kind.name(), metric.name]
                .into_iter()
                .chain(metric.labels.iter().copied());
            words.collect::<Vec<_>>().join(" ")
        };
        let known: BTreeSet<String> = CATALOG.iter().map(line).collect();
        lists::record(RELEASED, |_| CATALOG.iter().map(|metric| line(metric) + "\n").collect());
        for (release, text) in lists::recorded(RELEASED) {
            let gone: Vec<&str> = text.lines().filter(|line| !known.contains(*line)).collect();
            assert!(gone.is_empty(), "dashboards for release {release} read these: {gone:?}");
        }
    }

    /// The names of metrics that stand in the code of a folder.
    fn names_in(folder: &Path, found: &mut BTreeSet<String>) {
        for entry in std::fs::read_dir(folder).expect("a folder") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                names_in(&path, found);
            } else if path.extension().is_some_and(|end| end == "rs") && !path.ends_with("monitoring/catalog.rs") {
                let text = std::fs::read_to_string(&path).expect("text");
                let is_name = |word: &&str| {
                    word.starts_with("halo_") && word.bytes().all(|b| b == b'_' || b.is_ascii_lowercase())
                };
                found.extend(text.split('"').filter(is_name).map(str::to_owned));
            }
        }
    }

    #[test]
    fn every_metric_has_a_meaning_and_is_counted() {
        let mut counted = BTreeSet::new();
        for room in COUNTING {
            names_in(&here().join(room).join("src"), &mut counted);
        }
        // A crate's name, which the log filters mention.
        counted.remove("halo_config");
        // An image property.
        counted.remove("halo_disk_layout");
        let listed = CATALOG.iter().map(|metric| metric.name.to_owned());
        let listed: BTreeSet<String> = listed.filter(|name| name.starts_with("halo_")).collect();
        assert_eq!(counted, listed, "left: in the code; right: in this catalog");
        assert_eq!(CATALOG.len(), listed.len() + 4, "a name stands here once");
    }

    fn table() -> String {
        let mut table = format!("{HEAD}|---|---|---|---|\n");
        for metric in CATALOG {
            let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
            let (name, kind, labels) = (metric.name, metric.kind.name(), labels.join(", "));
            writeln!(table, "| `{name}` | {kind} | {labels} | {} |", metric.meaning).expect("a string takes all");
        }
        table
    }

    #[test]
    fn the_docs_list_every_metric() {
        let path = here().join("../../docs/monitoring.md");
        let page = std::fs::read_to_string(&path).expect("the page");
        let start = page.find(HEAD).expect("the page has the table");
        let lines = page[start..].split_inclusive('\n');
        let length: usize = lines.take_while(|line| line.starts_with('|')).map(str::len).sum();
        let renewed = format!("{}{}{}", &page[..start], table(), &page[start + length..]);
        if std::env::var_os("RENEW_DOCS").is_some() {
            std::fs::write(&path, renewed).expect("written");
            return;
        }
        assert!(
            renewed == page,
            "the table of docs/monitoring.md is not that of the code; this renews it:\n\
             RENEW_DOCS=1 cargo test -p halo-admin the_docs_list_every_metric"
        );
    }
}
