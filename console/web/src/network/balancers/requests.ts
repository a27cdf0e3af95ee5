import type { UseQueryResult } from "@tanstack/react-query";
import { type Api, path, useData, useProject } from "../../api";
import { listAll, sortedByName } from "../../api/openstack";
import type { Resource } from "../topology";

export interface Part extends Resource {
  provisioning_status: string;
  operating_status: string;
}

export interface Balancer extends Part {
  vip_address: string;
  vip_port_id: string;
  vip_network_id: string;
  listeners: { id: string }[];
  pools: { id: string }[];
}

export interface Listener extends Part {
  protocol: string;
  protocol_port: number;
  default_pool_id: string | null;
}

export interface Member extends Part {
  address: string;
  protocol_port: number;
  weight: number;
}

export interface Monitor extends Part {
  type: string;
  delay: number;
  url_path: string | null;
}

export interface Pool extends Part {
  protocol: string;
  lb_algorithm: string;
  healthmonitor_id: string | null;
  members: Member[];
  monitor?: Monitor;
}

interface Tree {
  listeners: Listener[];
  pools: Pool[];
  stats: Record<"active_connections" | "total_connections" | "bytes_in" | "bytes_out", number>;
}

export const LBAAS = "load-balancer/v2/lbaas";
const POLL_MS = 500;
const POLLS_MAX = 20;

export const isPending = (part: Part): boolean => part.provisioning_status.startsWith("PENDING");

async function read<T>(api: Api, kind: string, id: string): Promise<T> {
  return (await api.get<Record<string, T>>(LBAAS + path`/${kind}s/${id}`))[kind] as T;
}

export function useBalancers(): UseQueryResult<Balancer[]> {
  const query = { project_id: useProject().id };
  return useData(
    ["balancers"],
    async (api) => sortedByName(await listAll<Balancer>(api, `${LBAAS}/loadbalancers`, "loadbalancers", { query })),
    {
      refetchInterval: ({ state }) => (state.data?.some(isPending) ? 1000 : 5000),
    },
  );
}

async function loadPool(api: Api, id: string): Promise<Pool> {
  const [pool, members] = await Promise.all([
    read<Pool>(api, "pool", id),
    listAll<Member>(api, `${LBAAS}/pools/${id}/members`, "members"),
  ]);
  const monitor = pool.healthmonitor_id ? await read<Monitor>(api, "healthmonitor", pool.healthmonitor_id) : undefined;
  return { ...pool, members: sortedByName(members), monitor };
}

export function useTree(id: string): UseQueryResult<Tree> {
  const load = async (api: Api): Promise<Tree> => {
    const balancer = await read<Balancer>(api, "loadbalancer", id);
    const [listeners, pools, { stats }] = await Promise.all([
      Promise.all(balancer.listeners.map((listener) => read<Listener>(api, "listener", listener.id))),
      Promise.all(balancer.pools.map((pool) => loadPool(api, pool.id))),
      api.get<Pick<Tree, "stats">>(`${LBAAS}/loadbalancers/${id}/stats`),
    ]);
    return {
      listeners: listeners.sort((one, other) => one.protocol_port - other.protocol_port),
      pools: sortedByName(pools),
      stats,
    };
  };
  return useData(["balancers", id], load, { refetchInterval: 3000 });
}

export type Change = (method: "POST" | "DELETE", below: string, body?: object) => Promise<unknown>;

/** Each change waits for the one before it, during which the API would refuse it. */
export function changesOf(api: Api, { id }: Balancer): Change {
  return async (method, below, body) => {
    for (let polls = 0; polls < POLLS_MAX && isPending(await read(api, "loadbalancer", id)); polls++)
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    return api.send(method, `${LBAAS}/${below}`, body);
  };
}
