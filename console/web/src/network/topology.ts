// A project's network resources, and what follows from their connections.
import { byId, nameOf } from "../api/openstack";

export interface Resource {
  id: string;
  name?: string;
  description: string;
  project_id: string;
  created_at: string;
}

export interface Network extends Resource {
  subnets: string[];
  mtu: number;
  shared: boolean;
  is_default: boolean;
  port_security_enabled: boolean;
  "router:external": boolean;
  "provider:physical_network"?: string | null;
}

export interface Subnet extends Resource {
  network_id: string;
  cidr: string;
  gateway_ip: string | null;
  enable_dhcp: boolean;
  dns_nameservers: string[];
  ipv6_address_mode: string | null;
}

export interface Port extends Resource {
  network_id: string;
  device_id: string;
  device_owner: string;
  mac_address: string;
  status: string;
  fixed_ips: { subnet_id: string; ip_address: string }[];
  port_security_enabled: boolean;
  security_groups: string[];
}

export interface Router extends Resource {
  external_gateway_info: { network_id: string; enable_snat?: boolean; external_fixed_ips?: Port["fixed_ips"] } | null;
  routes: { destination: string; nexthop: string }[];
}

export interface FloatingIp extends Resource {
  floating_ip_address: string;
  floating_network_id: string;
  fixed_ip_address: string | null;
  port_id: string | null;
  router_id: string | null;
  status: string;
}

export interface Rule extends Resource {
  direction: "ingress" | "egress";
  ethertype: "IPv4" | "IPv6";
  protocol: string | null;
  port_range_min: number | null;
  port_range_max: number | null;
  remote_ip_prefix: string | null;
  remote_group_id: string | null;
}

export interface Group extends Resource {
  security_group_rules: Rule[];
}

export interface Topology {
  project: string;
  /** Networks and subnets include shared and external ones. */
  networks: Network[];
  subnets: Subnet[];
  ports: Port[];
  routers: Router[];
  floatingIps: FloatingIp[];
  groups: Group[];
  vms: { id: string; name: string }[];
}

export const isVmPort = (port: Port): boolean => port.device_owner.startsWith("compute:");
export const isRouterPort = (port: Port): boolean => port.device_owner === "network:router_interface";
export const isBalancerPort = (port: Port): boolean => port.device_owner === "Octavia";
export const isIpv6 = (addressOrRange: string): boolean => addressOrRange.includes(":");
export const ipv4Of = (port: Port): Port["fixed_ips"][number] | undefined => port.fixed_ips.find((ip) => !isIpv6(ip.ip_address));
export const isInfrastructure = (port: Port): boolean => port.device_owner.startsWith("network:");
export const addressesOf = (port: Port): string => port.fixed_ips.map((ip) => ip.ip_address).join(", ");
export const vmCount = (ports: Port[]): number => new Set(ports.filter(isVmPort).map((port) => port.device_id)).size;

/** The ports in a network or subnet. */
export function portsIn(ports: Port[], id: string): Port[] {
  return ports.filter((port) => port.network_id === id || port.fixed_ips.some((ip) => ip.subnet_id === id));
}

/** The ports of a VM or router. */
export function portsOf(topology: Topology, device: string): Port[] {
  return topology.ports.filter((port) => port.device_id === device);
}

/** The routers of a network or subnet. */
export function routersOf(topology: Topology, id: string): Router[] {
  const ports = portsIn(topology.ports, id);
  return topology.routers.filter((router) => ports.some((port) => port.device_id === router.id));
}

export function floatingIpOf(topology: Topology, port: Port): FloatingIp | undefined {
  return topology.floatingIps.find((ip) => ip.port_id === port.id);
}

/** The default one comes first. */
export function externalNetworks(topology: Topology): Network[] {
  return topology.networks
    .filter((network) => network["router:external"] && network.subnets.length > 0)
    .sort((one, other) => Number(other.is_default) - Number(one.is_default));
}

/** The networks that a VM can join, the project's own first. */
export function vmNetworks(topology: Topology): Network[] {
  return topology.networks
    .filter((network) => network.subnets.length > 0 && (network.shared || !network["router:external"]))
    .sort((one, other) => Number(one.shared) - Number(other.shared));
}

/** The external networks whose floating IPs can reach a port. */
export function gatewaysOf(topology: Topology, port: Port): Network[] {
  const network = byId(topology.networks, port.network_id);
  const fixed = ipv4Of(port);
  if (!fixed) return [];
  const routers = routersOf(topology, fixed.subnet_id);
  // The routers of another project's shared network are not visible, so the service decides.
  const unknown = network?.project_id !== topology.project && !network?.["router:external"];
  return externalNetworks(topology).filter(
    ({ id }) => unknown || routers.some((router) => router.external_gateway_info?.network_id === id),
  );
}

/** The subnets that can be connected to a router. */
export function unroutedSubnets(topology: Topology): Subnet[] {
  return topology.subnets.filter((subnet) => {
    const network = byId(topology.networks, subnet.network_id);
    const routable = subnet.gateway_ip && network && !isPhysical(network);
    return routable && subnet.project_id === topology.project && routersOf(topology, subnet.id).length === 0;
  });
}

export function isPhysical(network: Network): boolean {
  return network["router:external"] || !!network["provider:physical_network"];
}

/** Whether a network or subnet cannot be deleted, even after disconnecting it from its routers. */
export function isInUse(topology: Topology, id: string): boolean {
  const range = byId(topology.subnets, id);
  const holds = (ip: FloatingIp): boolean =>
    range
      ? ip.floating_network_id === range.network_id && overlap(range.cidr, `${ip.floating_ip_address}/32`)
      : ip.floating_network_id === id;
  return (
    !portsIn(topology.ports, id).every(isInfrastructure) ||
    topology.floatingIps.some(holds) ||
    topology.routers.some((router) => router.external_gateway_info?.network_id === id)
  );
}

export function deviceName(topology: Topology, port: Port): string {
  if (port.device_owner === "network:dhcp") return "DHCP and DNS";
  if (isBalancerPort(port)) return "Load balancer";
  return nameOf(byId(topology.vms, port.device_id) ?? byId(topology.routers, port.device_id) ?? port);
}

/** One of the ranges must be IPv4. */
function overlap(...ranges: [string, string]): boolean {
  if (ranges.some(isIpv6)) return false;
  const parts = ranges.map((range) => range.split(/[./]/).map(Number));
  const size = 2 ** (32 - Math.min(...parts.map((numbers) => numbers[4] ?? 32)));
  const [one, other] = parts.map((numbers) => Math.floor(numbers.slice(0, 4).reduce((sum, byte) => sum * 256 + byte) / size));
  return one === other;
}

/** A private range that overlaps none of these, so that one router can connect them all. */
export function freeRange(used: string[]): string {
  const numbers = Array.from({ length: 255 }, (_, at) => at + 1);
  const ranges = [...numbers.map((number) => `10.${number}.0.0/24`), ...numbers.map((number) => `192.168.${number}.0/24`)];
  return ranges.find((range) => !used.some((other) => overlap(range, other))) ?? "";
}
