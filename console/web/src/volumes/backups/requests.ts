import type { UseQueryResult } from "@tanstack/react-query";
import { path, useData } from "../../api";
import { listAll } from "../../api/openstack";
import { headers } from "../requests";
import { stateOf } from "../volume";
import type { Backup, Location, Schedule } from "./backup";

export const BACKUPS = "volume/v3/backups";
export const SCHEDULES = "volume/v3/backup-schedules";

export const backupPath = (id: string): string => BACKUPS + path`/${id}`;

/** The newest first. */
export function useBackups(): UseQueryResult<Backup[]> {
  return useData(["backups"], (api) => listAll<Backup>(api, `${BACKUPS}/detail`, "backups", { headers }), {
    refetchInterval: ({ state }) => (state.data?.some((backup) => stateOf(backup)[1] === "busy") ? 2000 : 10_000),
  });
}

export function useSchedules(): UseQueryResult<Schedule[]> {
  return useData(["backup schedules"], (api) => listAll<Schedule>(api, SCHEDULES, "backup_schedules"), {
    refetchOnMount: "always",
    refetchInterval: 10_000,
  });
}

/** Those that take new backups, the default first. */
export function useLocations(): UseQueryResult<Location[]> {
  return useData(["backup locations"], (api) => listAll<Location>(api, "volume/v3/backup-locations", "backup_locations"), {
    refetchInterval: 10_000,
  });
}
