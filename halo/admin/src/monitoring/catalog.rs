//! Every metric with its meaning: what Prometheus shows as help, and `docs/monitoring.md` as a table.
//!
//! Names and labels stay, because dashboards read them; a better one is added beside the old one.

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
    Gauge "halo_build_info" (version) "1 for the release that the process runs";
    Gauge "halo_certificate_remaining_seconds" (certificate) "Time until a certificate of the configuration ends, below 0 afterwards: cluster and cluster_ca between processes, else the role that is served with it";
    Gauge "process_cpu_seconds_total" () "Processor time that the process has used";
    Gauge "process_open_fds" () "Files and connections that the process has open";
    Gauge "process_resident_memory_bytes" () "Memory that the process has";
    Gauge "process_resident_memory_peak_bytes" () "The most memory that the process has had";

    Counter "halo_edge_requests_total" (operation status) "Requests over S3 and Swift; the operations of Swift begin with Swift";
    Histogram "halo_edge_request_duration_seconds" (operation) "Time until the last byte of the answer of S3 and Swift; can be added up over processes";
    Summary "halo_edge_request_seconds" (operation) "The same as percentiles of one process";
    Counter "halo_edge_errors_total" (code) "Answers of S3 and Swift with an error code";
    Counter "halo_edge_in_bytes_total" () "Bytes of bodies that clients sent over S3 and Swift";
    Counter "halo_edge_out_bytes_total" () "Bytes of bodies that clients got over S3 and Swift";
    Counter "halo_edge_slow_down_total" () "Requests that were sent away because too many were under way";
    Counter "halo_service_requests_total" (service method status) "Requests to the services identity, image and compute";
    Histogram "halo_service_request_duration_seconds" (service method) "Time until the last byte of their answer; can be added up over processes";
    Counter "halo_audit_lines_total" () "Lines written to the audit log";
    Counter "halo_audit_dropped_lines_total" (reason) "Lines that the audit log lacks: queue_full when its disk was too slow or not writable, anonymous when unauthenticated clients were refused too often, refused when one user was";
    Counter "halo_audit_write_errors_total" () "Failed attempts to write the audit log";

    Gauge "halo_node_quarantined" () "1 while the metadata of the node is left out, so that it takes no part";
    Gauge "halo_node_store_failed" () "1 after the metadata store of the node has failed";
    Gauge "halo_metadata_disk_full" () "1 while the metadata disk of the node has no room for new data";
    Gauge "halo_metadata_disk_hangs" () "1 while the metadata disk of the node does not answer";
    Gauge "halo_clock_offset_seconds" (peer) "How far the clock of another node is ahead of this node's";
    Counter "halo_log_syncs_total" () "Syncs of the metadata log";
    Counter "halo_log_synced_jobs_total" () "Appends, votes and the like that these syncs covered";

    Gauge "halo_shard_short_chunks" (shard) "Chunks that lack a copy, lost ones included. Only the leader of the shard tells it, so the sum over all processes is that of the cluster";
    Gauge "halo_shard_lost_chunks" (shard) "Chunks of which no copy is known. Only the leader of the shard tells it, so the sum over all processes is that of the cluster";
    Gauge "halo_shard_led" (shard) "1 where a replica knows a leader that decides. The shard has none when the greatest value over all processes is 0";
    Gauge "halo_shard_leads" (shard) "1 on the node that leads the shard";
    Gauge "halo_shard_stopped" (shard) "1 where a replica has stopped";
    Gauge "halo_shard_faulty" (shard) "1 where something is wrong with a replica";
    Gauge "halo_shard_term" (shard) "Its term, which grows by each election";
    Gauge "halo_shard_log_bytes" (shard) "Size of its log";
    Gauge "halo_shard_last_index" (shard) "The last entry of its log";
    Gauge "halo_shard_applied_index" (shard) "The last entry that the replica has applied";
    Gauge "halo_shard_purged_index" (shard) "The last entry that was dropped from its log";

    Gauge "halo_device_state" (device) "2: the disk serves. 1: it only reads. 0: it is out, and tells nothing else";
    Gauge "halo_device_full" (device) "1 while the disk takes no new objects, because it is full";
    Gauge "halo_device_capacity_bytes" (device) "What the disk can hold";
    Gauge "halo_device_used_bytes" (device) "What its files take";
    Gauge "halo_device_live_bytes" (device) "What its blobs take";
    Gauge "halo_device_dead_bytes" (device) "What can still be given back of deleted blobs";
    Gauge "halo_device_blobs" (device) "Its blobs";
    Gauge "halo_device_segments" (device) "Its files";
    Gauge "halo_device_blocked_segments" (device) "Files that keep deleted bytes because something in them is damaged";
    Counter "halo_device_syncs_total" (device) "Syncs since the disk was opened";
    Counter "halo_device_puts_total" (device) "Blobs stored since then";
    Counter "halo_device_removes_total" (device) "Blobs removed since then";
    Counter "halo_device_reads_total" (device) "Reads answered since then";
    Counter "halo_device_corrupt_records_total" (device) "Damaged records met since then; they are repaired from other copies";
    Counter "halo_device_torn_bytes_total" (device) "Bytes of unfinished writes that were dropped when the disk was opened";

    Counter "halo_work_done_total" (work) "Things that background work has done: repair, moves, scrub, reclaim";
    Counter "halo_work_failed_total" (work) "Things that it failed to do and tries again";
    Gauge "halo_work_asks" (work) "1 while it waits for an operator; halo admin repair status says for what";

    Counter "halo_store_written_bytes" () "Bytes of bodies stored, counted once whatever the number of copies";
    Counter "halo_store_read_bytes" () "Bytes of bodies read and verified";
    Counter "halo_store_replica_writes_total" (outcome) "Copies that disks were asked to store: stored, failed or given_up";
    Counter "halo_store_short_chunks_total" () "Chunks that were stored while a disk was away, and lacked a copy at first";
    Counter "halo_store_no_quorum_total" () "Chunks that too few disks took, so that the write was refused";
    Counter "halo_store_placed_again_total" () "Writes whose copies were placed anew, because the ring had changed meanwhile";
    Counter "halo_store_corrupt_copies_total" () "Copies that a read found damaged";
    Counter "halo_store_unreadable_copies_total" () "Copies that their disk could not read";
    Counter "halo_store_absent_copies_total" () "Copies that a read did not find where they belong";
    Counter "halo_store_lost_reads_total" () "Reads of chunks without any good copy";
    Counter "halo_store_hedged_reads_total" () "Second copies that were asked because the first was slow";
    Counter "halo_store_degraded_reads_total" () "Reads of erasure coded chunks that had to be computed from other fragments";
    Counter "halo_store_untold_findings_total" () "Bad copies that were found and not reported, because too many were";
    Counter "halo_store_unfinished_bodies_total" (removal) "Uploads that were broken off, their bytes removed now or later";
    Counter "halo_store_pool_refusals_total" (pool) "Waits for memory that were in vain";
    Gauge "halo_store_pool_used_bytes" (pool) "Memory in use";

    Counter "halo_container_sync_syncs_total" () "Containers that were brought up to date elsewhere";
    Counter "halo_container_sync_failures_total" () "Containers for which that failed, to be tried again";
    Counter "halo_container_sync_skips_total" () "Containers that were left out for now";
    Counter "halo_container_sync_puts_total" () "Objects that were sent";
    Counter "halo_container_sync_deletes_total" () "Deletions that were sent";
    Counter "halo_container_sync_unneeded_total" () "Objects that were there already";
    Counter "halo_container_sync_bytes_total" () "Bytes of the objects that were sent";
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
    const COUNTING: [&str; 20] = [
        ".",
        "..",
        "../bench",
        "../cli",
        "../config",
        "../deploy",
        "../../lib/audit",
        "../../lib/http-server",
        "../../lib/openstack",
        "../../proxy",
        "../../store",
        "../../identity",
        "../../identity/keystone",
        "../../glance",
        "../../compute",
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
