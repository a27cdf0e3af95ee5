import type { FullStatus, NodeLine, Placement } from "../api/admin.generated";
import type { Tone } from "../ui";
import { visible } from "../ui/format";

/** By kind. The details, and what to do, are in the server's sentence. */
const CAUSES: Record<string, string> = {
  no_majority: "metadata has no majority",
  lost_chunks: "some data has no known copy",
  metadata_disk_full: "a metadata disk is full",
  metadata_disk_hangs: "a metadata disk hangs",
  store_failed: "a metadata store has failed",
  quarantined: "a node is quarantined",
  another_secret: "a node has the wrong secret",
  no_room: "all disks are full",
  node_away: "a node is unreachable",
  clock_off: "a clock is wrong",
  disk_not_mounted: "a disk is not mounted",
  metadata_beside_disk: "a metadata disk is not mounted",
  device_out: "a disk is out of service",
  device_read_only: "a disk is read-only",
  device_reads_fail: "reads fail on a disk",
  device_elsewhere: "a disk is on the wrong node",
  device_missing: "a disk is not configured",
  device_full: "a disk is full",
  unknown: "a check got no response",
  directory: "a user directory has a problem",
  restore_check: "a restore is being checked",
  restored: "a restore is not accepted yet",
  clients_refused: "clients are refused after a restore",
  clock_jump: "the clocks have jumped",
  shard_fault: "a metadata replica is faulty",
  shard_behind: "a metadata replica is behind",
  task_failed: "a background task has failed",
  no_failover_target: "a failed disk is not replaced",
  drain_unfinished: "a drain is not finished",
  slow_syncs: "a metadata disk is slow",
  appends_refused: "a metadata replica refuses changes",
  backup_at_risk: "the metadata backup is at risk",
  backup_unprotected: "the metadata backup no longer covers all data",
  vms_unconfirmed: "VMs wait for a confirmation after a restore",
  hosts_awaited: "VMs wait for hosts after a restore",
  backup_destination: "the backup at the second destination is behind",
  continuous_backup: "the continuous backup is behind",
  backup_old: "the metadata backup is old",
  volume_backup_overdue: "a backup of a volume or VM is overdue",
  too_few_voters: "the metadata has too few copies",
  voters_in_one_zone: "metadata depends on one zone",
  not_compared: "disks have just come online",
  short_chunks: "data is under-replicated",
  keys_unavailable: "encryption keys are unavailable",
  keys_not_backed_up: "encryption keys have no backup",
  hosts_silent: "too many VM hosts are silent",
  vms_stranded: "VMs of a lost host cannot restart",
  host_loss_not_absorbed: "VM hosts have too little spare capacity",
  agents_outdated: "VM hosts need an upgrade",
  host_is_trusted_proxy: "a VM host is listed as a reverse proxy",
  host_down: "a VM host is down",
  host_cannot_enforce_networks: "a VM host needs an upgrade",
  host_network_error: "a VM host has a network error",
  import_stopped: "an import has stopped",
  delivery_behind: "replicas or events are delayed",
  replicas_failed: "some versions were not replicated",
  events_dropped: "events were dropped",
};

export function causeOf(kind: string): string {
  return CAUSES[kind] ?? kind.replaceAll("_", " ");
}

export interface Verdict {
  tone: Tone;
  text: string;
}

export const UNKNOWN: Verdict = { tone: "neutral", text: "The cluster's health is unknown." };

/** The failed disks that are neither replaced nor drained yet. */
export function failedDisks(placement: Placement[]): number[] {
  return [...new Set(placement.filter((disk) => disk.failed && disk.weight > 0).map((disk) => disk.device))];
}

export function verdictOf({
  healthy,
  problems,
  warnings,
  placement,
}: Pick<FullStatus, "healthy" | "problems" | "warnings" | "placement">): Verdict {
  const [failed] = failedDisks(placement);
  if (healthy && failed !== undefined) return { tone: "warn", text: `Storage is healthy, but disk ${failed} has failed.` };
  if (healthy && warnings[0]) return { tone: "warn", text: `Storage is healthy, but ${causeOf(warnings[0].kind)}.` };
  if (healthy) return { tone: "good", text: "The cluster is healthy." };
  const kind = problems[0]?.kind ?? "unknown";
  if (kind === "unknown") return UNKNOWN;
  if (kind === "not_compared") return { tone: "busy", text: `The cluster is being checked: ${causeOf(kind)}.` };
  const failsRequests = problems.some((problem) => ["no_majority", "lost_chunks", "no_room"].includes(problem.kind));
  return { tone: failsRequests ? "bad" : "warn", text: `The cluster is degraded: ${causeOf(kind)}.` };
}

export const START_NODE =
  "Start a node with `systemctl restart halo` on its computer, or with `halo up` if that created the cluster.";

export function nodeName({ node, name }: NodeLine): string {
  return `Node ${node}${name ? ` (${visible(name)})` : ""}`;
}

export function downSince(node: NodeLine): string {
  const time = node.last_heard_ms && new Date(node.last_heard_ms).toLocaleString([], { dateStyle: "medium", timeStyle: "short" });
  return `${nodeName(node)} ${time ? `has been unreachable since ${time}` : "is unreachable"}.`;
}
