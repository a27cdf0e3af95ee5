import { type Api, path } from "../api";

/** A limit of -1 is none. */
type Quota = Record<"volumes" | "snapshots" | "gigabytes" | "backups" | "backup_gigabytes", { in_use: number; limit: number }>;

export async function volumeUsage(api: Api, project: string): Promise<Quota> {
  return (await api.get<{ quota_set: Quota }>(path`volume/v3/os-quota-sets/${project}`, { usage: true })).quota_set;
}
