import type { DeviceLine, NodeLine, Overview, Placement } from "../api/admin.generated";

export const STATES = {
  "In service": "good",
  Receiving: "busy",
  Repairing: "busy",
  Draining: "busy",
  "Partly drained": "warn",
  Drained: "neutral",
  "Not in a ring": "neutral",
  "Nearly full": "warn",
  "Read errors": "warn",
  "Read-only": "warn",
  Offline: "bad",
  Unreachable: "bad",
  Failed: "bad",
} as const;

export interface Disk {
  id: number;
  node: number;
  state: keyof typeof STATES;
  /** Undefined if no node reports the disk. */
  report?: DeviceLine;
  rings: Placement[];
  used: number;
  /** 0 while it is unknown. */
  capacity: number;
  /** The estimated bytes on their way to it. */
  incoming: number;
}

export interface Zone {
  name: string;
  nodes: (NodeLine & { disks: Disk[] })[];
}

/** Ring changes put no data on a fuller disk. */
const NEARLY_FULL = 0.85;

export function sum<T>(items: readonly T[], value: (item: T) => number): number {
  return items.reduce((total, item) => total + value(item), 0);
}

function stateOf({ id, node, report, rings, used, capacity, incoming }: Omit<Disk, "state">, overview: Overview): Disk["state"] {
  if (rings.some((ring) => ring.failed)) return "Failed";
  if (!overview.status.nodes.some((one) => one.node === node && one.up)) return "Unreachable";
  const isLeaving = rings.length > 0 && rings.every((ring) => ring.weight === 0);
  if (isLeaving && rings.some((ring) => ring.partitions_before > 0)) return "Draining";
  if (isLeaving) return rings.some((ring) => ring.partitions > 0) ? "Partly drained" : "Drained";
  if (!report || report.state === "out") return "Offline";
  if (report.state === "read-only") return "Read-only";
  if (report.problem) return "Read errors";
  if (rings.length === 0) return "Not in a ring";
  if (used >= NEARLY_FULL * capacity) return "Nearly full";
  if (overview.activity?.repairs.some((job) => job.device === id)) return "Repairing";
  return incoming > 0 ? "Receiving" : "In service";
}

/** Each ring's estimate assumes that its policy holds all data, so their sum would count it several times. */
function incomingOf(id: number, { activity }: Overview): number {
  const estimates = (activity?.rings ?? []).map(({ ring }) => {
    const receiver = ring.devices.find((one) => one.device === id);
    if (!receiver?.total || ring.phase === "settled") return 0;
    return Math.round(((receiver.total - receiver.copied) / ring.partitions_total) * ring.bytes_total_estimate);
  });
  return Math.max(0, ...estimates);
}

export function disksOf(overview: Overview): Disk[] {
  const { devices, placement } = overview.status;
  const homes = new Map([...placement, ...devices].map(({ device, node }) => [device, node]));
  return [...homes]
    .sort(([one], [other]) => one - other)
    .map(([id, node]): Disk => {
      const report = devices.find((one) => one.device === id);
      const rings = placement.filter((one) => one.device === id);
      const [used, capacity] = [report?.used_bytes ?? 0, report?.capacity_bytes ?? 0];
      const disk = { id, node, report, rings, used, capacity, incoming: incomingOf(id, overview) };
      return { ...disk, state: stateOf(disk, overview) };
    })
    .filter((disk) => disk.report || disk.rings.some((ring) => ring.weight + ring.partitions + ring.partitions_before > 0));
}

/** A node's zone is the one in the first ring that has the node. */
export function zonesOf({ status }: Overview, disks: Disk[]): Zone[] {
  const hasRegions = new Set(status.placement.map((one) => one.region)).size > 1;
  const zones = new Map<string, Zone["nodes"]>();
  for (const node of status.nodes) {
    const place = status.placement.find((one) => one.node === node.node);
    const name = place ? `${hasRegions ? `Region ${place.region}, zone` : "Zone"} ${place.zone}` : "Zone not set";
    zones.set(name, [...(zones.get(name) ?? []), { ...node, disks: disks.filter((disk) => disk.node === node.node) }]);
  }
  return [...zones]
    .map(([name, nodes]) => ({ name, nodes }))
    .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

export function actionsOf(
  { node, report, rings }: Disk,
  { status, activity }: Overview,
): Record<"drain" | "fail" | "replace", boolean> {
  const isFailed = rings.some((ring) => ring.failed);
  const inUse = rings.filter((ring) => ring.weight > 0 || ring.partitions > 0);
  const isMoving = activity?.rings.some(
    ({ policy, ring }) => ring.phase !== "settled" && inUse.some((one) => one.policy === policy),
  );
  const isUp = status.nodes.some((one) => one.node === node && one.up);
  // The server refuses a ring that gives partitions to a failed disk.
  const isBlocked = !isFailed && status.placement.some((one) => one.failed && one.weight > 0);
  const hasSuccessor = inUse.every(({ policy, device }) => {
    const others = status.placement.filter((one) => one.policy === policy && one.device !== device && one.weight > 0);
    return others.length >= (status.free_space.find((space) => space.policy === policy)?.pieces ?? 0);
  });
  return {
    drain: inUse.length > 0 && hasSuccessor && !isMoving && !isBlocked,
    fail: inUse.length > 0 && !isFailed,
    replace: rings.length > 0 && isUp && !!report && (isFailed || !!report.problem),
  };
}

export function formatShare(part: number, whole: number): string {
  const percent = (100 * part) / whole || 0;
  return percent > 0 && percent < 1 ? "<1%" : `${Math.floor(percent)}%`;
}
