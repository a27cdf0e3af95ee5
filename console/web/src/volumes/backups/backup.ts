// Decisions about backups and their schedules, without requests.
import { nameOf } from "../../api/openstack";
import { parseTime, plural } from "../../ui";
import { type Item, isAvailable, isReadOnly, type Volume } from "../volume";

export interface Backup extends Item {
  volume_id: string;
  /** Its location. */
  container: string;
  fail_reason: string | null;
  is_incremental: boolean;
  data_timestamp: string;
}

export interface Location {
  name: string;
  is_remote: boolean;
  encrypted: boolean;
  lock_days: number | null;
}

/** What is backed up. */
export interface Subject {
  kind: "volume" | "server";
  id: string;
  name: string;
}

export interface Schedule {
  /** That of its subject. */
  id: string;
  resource_type: Subject["kind"];
  /** Null follows the cluster's default. */
  container: string | null;
  interval_minutes: number;
  offset_minutes: number;
  keep: number;
  status: string;
  fail_reason: string | null;
  last_backup_at: string | null;
  next_backup_at: string;
}

export const DAY_MINUTES = 24 * 60;

/** The names at the time of the backup: the VM and the volume may be gone. */
export function sourceOf({ volume_id, metadata }: Backup): string {
  const volume = nameOf({ id: volume_id, name: metadata["halo:volume_name"] });
  return metadata["halo:server_name"] ? `${metadata["halo:server_name"]}: ${volume}` : volume;
}

export function lockOf(backup: Backup): string | undefined {
  const until = backup.metadata["halo:locked_until"];
  return until && parseTime(until).getTime() > Date.now() ? until : undefined;
}

/** The backups of a VM's volumes that were made at the same instant, with this one. */
export function partsOf(backup: Backup, all: Backup[]): Backup[] {
  const first = backup.metadata["halo:server_backup"];
  return first ? all.filter(({ metadata }) => metadata["halo:server_backup"] === first) : [backup];
}

export function canOverwrite(backup: Backup, volume: Volume): boolean {
  return (isAvailable(volume) || volume.status === "error_restoring") && !isReadOnly(volume) && volume.size >= backup.size;
}

export function formatInterval(minutes: number): string {
  if (minutes % DAY_MINUTES === 0) return plural(minutes / DAY_MINUTES, "day");
  return minutes % 60 === 0 ? plural(minutes / 60, "hour") : plural(minutes, "minute");
}

export const timeOf = (offset: number): string => new Date(offset * 60_000).toISOString().slice(11, 16);

/** Keeps the day of the `previous` offset, so that saving a weekly schedule does not move it. */
export function offsetOf(time: string, interval: number, previous = 0): number | undefined {
  const [hours = 0, minutes = 0] = time.split(":").map(Number);
  return time ? (previous - (previous % DAY_MINUTES) + hours * 60 + minutes) % interval : undefined;
}
