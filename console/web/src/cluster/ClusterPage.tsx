import { type ReactNode, useMemo } from "react";
import { messageOf, useCan } from "../api";
import type { FullStatus } from "../api/admin.generated";
import { Amount, Bytes, formatBytes, formatDuration, Page, plural, Stat, Stats, Time } from "../ui";
import { Advice } from "./Advice";
import { DiskMap } from "./DiskMap";
import { type Disk, disksOf, STATES, sum } from "./disks";
import { Health } from "./Health";
import { Movement } from "./Movement";
import { Redundancy } from "./Redundancy";
import { useOverview } from "./requests";
import { TrafficCharts } from "./TrafficCharts";
import { useHealth } from "./Trouble";

export function ClusterPage(): ReactNode {
  const query = useOverview();
  const overview = query.data;
  // A query that has never succeeded forgets its error during each new attempt.
  const error = query.error ? messageOf(query.error) : !overview && query.isFetched ? "Trying again." : undefined;
  const canChange = useCan()("cluster:write") && !error && !!overview?.activity;
  const disks = useMemo(() => (overview ? disksOf(overview) : []), [overview]);
  // The frame shows the outage, and the last known state would contradict it.
  if (useHealth()?.available === false) return <Page title="Overview" />;
  return (
    <Page title="Overview">
      <Health overview={overview} error={error} />
      {overview && error && (
        <p className="text-muted">
          Last known state, from <Time value={overview.status.taken_ms} />
        </p>
      )}
      {(overview || !error) && (
        // What follows the problems is mounted again with the first data, so that nothing on screen is pushed down.
        <div key={String(!overview)} className={`flex flex-col gap-6 ${error ? "grayscale" : ""}`}>
          <Figures status={overview?.status} disks={disks} />
          {overview && <Advice status={overview.status} canChange={canChange} />}
          {overview && <Redundancy status={overview.status} canChange={canChange} />}
          {overview && <Movement overview={overview} canChange={canChange} />}
          <DiskMap overview={overview} disks={disks} canChange={canChange} />
          {overview && <TrafficCharts />}
        </div>
      )}
    </Page>
  );
}

function Figures({ status, disks }: { status?: FullStatus; disks: Disk[] }): ReactNode {
  const working = disks.filter((disk) => disk.capacity > 0 && !["bad", "neutral"].includes(STATES[disk.state]));
  const free = status?.free_space[0]?.bytes ?? null;
  const note = (text: (status: FullStatus) => string): string => (status ? text(status) : "\u00a0");
  return (
    <Stats>
      <Stat label="Can still be stored" value={status && (free === null ? "Unknown" : <Bytes value={free} />)}>
        {note(() => `Disks hold ${formatBytes(sum(working, (disk) => disk.used))}, with all copies`)}
      </Stat>
      <Stat
        label="Nodes up"
        value={status && <Amount value={status.nodes.filter((node) => node.up).length} unit={`of ${status.nodes.length}`} />}
      >
        {note(({ shards }) => `${shards.filter((shard) => shard.health !== "down").length} of ${shards.length} shards serving`)}
      </Stat>
      <Stat label="Disks in service" value={status && <Amount value={working.length} unit={`of ${disks.length}`} />}>
        {note(({ short_chunks }) =>
          short_chunks === null
            ? "Repair queue unknown"
            : `Repair queue: ${short_chunks ? plural(short_chunks, "chunk") : "empty"}`,
        )}
      </Stat>
      <Stat label="Metadata backup" value={status && backupAge(status)}>
        {note(backupNote)}
      </Stat>
    </Stats>
  );
}

function backupAge({ metadata_backup: backup, taken_ms }: FullStatus): string {
  if (!backup) return "Unknown";
  const until = Math.max(backup.continuous?.until_ms ?? 0, backup.destination?.until_ms ?? 0);
  const lag = Math.max(0, taken_ms - until) / 1000;
  if (until && !(backup.newest && backup.age_s !== null && backup.age_s < lag)) return `${formatDuration(lag)} ago`;
  return backup.newest && backup.age_s !== null ? `${formatDuration(backup.age_s)} ago` : "None yet";
}

function backupNote({ metadata_backup: backup }: FullStatus): string {
  if (!backup) return "The metadata is unavailable";
  if (backup.protection === "released") return "Its data was reclaimed: the disks were full";
  if (backup.protection === "at_risk") return "At risk: the disks are filling";
  const [failure] = Object.entries(backup.errors);
  if (failure) return `The last attempt on node ${failure[0]} failed`;
  const continuous = [backup.continuous, backup.destination].filter((one) => one !== null);
  if (continuous.some((one) => one.error)) return "A continuous backup is failing";
  if (continuous.some((one) => !one.until_ms)) return "The first full copies are being made";
  if (continuous.length > 0) return backup.destination ? "Continuous, with a second destination" : "Continuous";
  if (backup.scheduled_on.length === 0) return "Manual: halo admin metadata backup";
  if (!backup.newest) return `Scheduled on ${plural(backup.scheduled_on.length, "node")}`;
  const held = backup.held_bytes > 0 ? `, keeps ${formatBytes(backup.held_bytes)} of deleted data` : "";
  return `On node ${backup.newest.node}${backup.newest.on_metadata_disk ? ", same disk as the metadata" : held}`;
}
