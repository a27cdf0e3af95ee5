import type { UseQueryResult } from "@tanstack/react-query";
import { type Api, path, type Query, useData, useProject, useSession } from "../api";
import { byId, completeOrDelete, listAll, sortedByName } from "../api/openstack";
import {
  type FloatingIp,
  type Group,
  ipv4Of,
  isInfrastructure,
  isRouterPort,
  type Network,
  type Port,
  portsIn,
  type Resource,
  type Router,
  type Rule,
  type Subnet,
  type Topology,
} from "./topology";

interface Kinds {
  network: Network;
  subnet: Subnet;
  port: Port;
  router: Router;
  floatingip: FloatingIp;
  security_group: Group;
  security_group_rule: Rule;
}
export type Kind = keyof Kinds;

export function pathOf(kind: Kind, id?: string): string {
  return `network/v2.0/${kind.replaceAll("_", "-")}s${id === undefined ? "" : path`/${id}`}`;
}

export async function list<K extends Kind>(api: Api, kind: K, query?: Query): Promise<Kinds[K][]> {
  return sortedByName(await listAll<Kinds[K]>(api, pathOf(kind), `${kind}s`, { query }));
}

export async function create<K extends Kind>(api: Api, kind: K, fields: object): Promise<Kinds[K]> {
  return (await api.send<Kinds>("POST", pathOf(kind), { [kind]: fields }))[kind];
}

export function update(api: Api, kind: Kind, item: Resource, fields: object): Promise<unknown> {
  return api.send("PUT", pathOf(kind, item.id), { [kind]: fields });
}

export function remove(api: Api, kind: Kind, item: Resource): Promise<unknown> {
  return api.send("DELETE", pathOf(kind, item.id));
}

async function loadTopology(api: Api, project: string, withVms: boolean): Promise<Topology> {
  // An administrator's unfiltered lists have the resources of all projects.
  const own = { project_id: project };
  const [allNetworks, allSubnets, ports, routers, floatingIps, groups, vms] = await Promise.all([
    list(api, "network"),
    list(api, "subnet"),
    list(api, "port", own),
    list(api, "router", own),
    list(api, "floatingip", own),
    list(api, "security_group", own),
    withVms ? listAll<Topology["vms"][number]>(api, "compute/v2.1/servers", "servers") : [],
  ]);
  const networks = allNetworks.filter(
    (network) => network.project_id === project || network.shared || network["router:external"],
  );
  const subnets = allSubnets.filter((subnet) => byId(networks, subnet.network_id));
  ports.sort((one, other) => one.created_at.localeCompare(other.created_at));
  floatingIps.sort((one, other) => one.floating_ip_address.localeCompare(other.floating_ip_address, "en", { numeric: true }));
  return { project, networks, subnets, ports, routers, floatingIps, groups, vms };
}

export const NO_TOPOLOGY: Topology = {
  project: "",
  networks: [],
  subnets: [],
  ports: [],
  routers: [],
  floatingIps: [],
  groups: [],
  vms: [],
};

/** One query for all kinds, because every page shows the names of related resources. */
export function useTopology(): UseQueryResult<Topology> {
  const { id } = useProject();
  const { services } = useSession();
  return useData(
    ["topology"],
    async (api) => (services.includes("network") ? loadTopology(api, id, services.includes("compute")) : NO_TOPOLOGY),
    {
      refetchInterval: ({ state }) =>
        state.data?.floatingIps.some((ip) => ip.port_id && ip.status !== "ACTIVE") ? 3000 : 15_000,
    },
  );
}

export function connect(api: Api, router: string, subnet_id: string): Promise<unknown> {
  return api.send("PUT", `${pathOf("router", router)}/add_router_interface`, { subnet_id });
}

export function disconnect(api: Api, port: Port): Promise<unknown> {
  return api.send("PUT", `${pathOf("router", port.device_id)}/remove_router_interface`, { port_id: port.id });
}

/** `router` is the id of a router, or that of an external network for a new router, or empty for none. */
export async function createSubnet(api: Api, topology: Topology, fields: object, router: string): Promise<void> {
  const subnet = await create(api, "subnet", fields);
  if (!router) return;
  await completeOrDelete(api, pathOf("subnet", subnet.id), "subnet", async () => {
    if (byId(topology.routers, router)) return connect(api, router, subnet.id);
    const { id } = await create(api, "router", { name: subnet.name, external_gateway_info: { network_id: router } });
    return completeOrDelete(api, pathOf("router", id), "router", () => connect(api, id, subnet.id));
  });
}

/** Checks the current ports first, so that a deletion that will be refused does not cut VMs off. */
export async function deleteNetworkOrSubnet(api: Api, item: Network | Subnet): Promise<void> {
  const [kind, network_id] = "cidr" in item ? (["subnet", item.network_id] as const) : (["network", item.id] as const);
  const ports = portsIn(await list(api, "port", { network_id }), item.id);
  if (!ports.every(isInfrastructure)) throw new Error(`VMs or ports still use this ${kind}. Detach or delete them first.`);
  for (const port of ports.filter(isRouterPort)) await disconnect(api, port);
  await remove(api, kind, item);
}

export async function deleteRouter(api: Api, router: Router): Promise<void> {
  const [ip] = await list(api, "floatingip", { router_id: router.id });
  if (ip) throw new Error(`The floating IP ${ip.floating_ip_address} needs this router. Detach it first.`);
  for (const port of (await list(api, "port", { device_id: router.id })).filter(isRouterPort)) await disconnect(api, port);
  await remove(api, "router", router);
}

/** `choice` is the id of a free floating IP, or that of an external network to allocate one from. */
export async function attachFloatingIp(api: Api, topology: Topology, port: Port, choice: string): Promise<unknown> {
  const target = { port_id: port.id, fixed_ip_address: ipv4Of(port)?.ip_address };
  if (byId(topology.networks, choice)) return create(api, "floatingip", { ...target, floating_network_id: choice });
  // The API would take the address away from a VM that got it since the page loaded.
  const [ip] = await list(api, "floatingip", { id: choice });
  if (!ip || (ip.port_id ?? port.id) !== port.id) throw new Error("This floating IP is no longer free. Choose another.");
  return update(api, "floatingip", ip, target);
}

/** Applies only the difference from `port`, so that a change made elsewhere meanwhile stays. */
export async function setGroups(api: Api, port: Port, wanted: string[]): Promise<unknown> {
  const current = (await api.get<{ port: Port }>(pathOf("port", port.id))).port.security_groups;
  const kept = current.filter((id) => wanted.includes(id) || !port.security_groups.includes(id));
  const added = wanted.filter((id) => !port.security_groups.includes(id));
  return update(api, "port", port, { security_groups: [...new Set([...kept, ...added])] });
}
