import type { UseQueryResult } from "@tanstack/react-query";
import { type Api, path, useData, useProject, useSession } from "../api";
import { listAll, sortedByName } from "../api/openstack";
import { type Item, isDamaged, type Snapshot, stateOf, type Volume } from "./volume";

export const WRITE = "volume:write";
export const VOLUMES = "volume/v3/volumes";
export const SNAPSHOTS = "volume/v3/snapshots";
export const headers = { "OpenStack-API-Version": "volume 3.59" };

export const volumePath = (id: string): string => VOLUMES + path`/${id}`;
export const snapshotPath = (id: string): string => SNAPSHOTS + path`/${id}`;

export function send(api: Api, method: string, url: string, json?: object): Promise<unknown> {
  return api.json(method, url, { headers, json });
}

export function act(api: Api, volume: Volume, action: object): Promise<unknown> {
  return send(api, "POST", `${volumePath(volume.id)}/action`, action);
}

function pollMs(items: (Item | null | undefined)[] = []): number {
  return items.some((item) => item && stateOf(item)[1] === "busy") ? 1000 : 10_000;
}

export function useHasVolumes(): boolean {
  return useSession().services.includes("volume");
}

function useList<T extends Item>(url: string, field: string): UseQueryResult<T[]> {
  return useData([field], (api) => listAll<T>(api, `${url}/detail`, field, { headers }).then(sortedByName), {
    enabled: useHasVolumes(),
    refetchInterval: ({ state }) => pollMs(state.data),
  });
}

export const useVolumes = (): UseQueryResult<Volume[]> => useList(VOLUMES, "volumes");
export const useSnapshots = (): UseQueryResult<Snapshot[]> => useList(SNAPSHOTS, "snapshots");

/** Null if the project has no such volume. The API would show an administrator that of any project. */
export function useVolume(id: string): UseQueryResult<Volume | null> {
  const project = useProject().id;
  const load = async (api: Api): Promise<Volume | null> => {
    const found = await api.json<{ volume: Volume } | null>("GET", volumePath(id), { headers, optional: true });
    return found?.volume["os-vol-tenant-attr:tenant_id"] === project ? found.volume : null;
  };
  return useData(["volume", id], load, { refetchInterval: ({ state }) => pollMs([state.data]) });
}

export function useTypes(): { id: string; name: string }[] {
  const load = (api: Api) => listAll<{ id: string; name: string }>(api, "volume/v3/types", "volume_types");
  return useData(["volume types"], load).data ?? [];
}

/** Why the volume's last operation failed. */
export function useFailure(volume: Volume): string | undefined {
  const { id, status } = volume;
  const options = { headers, query: { resource_uuid: id } };
  const load = (api: Api) => api.json<{ messages: { user_message: string }[] }>("GET", "volume/v3/messages", options);
  return useData(["volume messages", id, status, isDamaged(volume)], load).data?.messages[0]?.user_message;
}
