// What any project uses, read with an administrator's rights.
import { type Api, path, type Service } from "../api";
import type { QuotaLine } from "../api/admin.generated";
import { listAll } from "../api/openstack";
import { loadQuota } from "../compute/requests";
import { GIB, MIB } from "../ui/format";
import { volumeUsage } from "../volumes/quota";

export const UNLIMITED = -1;

export const LABELS = {
  bytes: "Object storage",
  objects: "Objects",
  image_count_total: "Images",
  image_size_total: "Image storage",
  instances: "VMs",
  cores: "vCPUs",
  ram: "Memory",
  server_groups: "Server groups",
  volumes: "Volumes",
  snapshots: "Volume snapshots",
  gigabytes: "Volume storage",
  backups: "Volume backups",
  backup_gigabytes: "Backup storage",
  network: "Networks",
  subnet: "Subnets",
  port: "Ports",
  router: "Routers",
  floatingip: "Floating IPs",
  security_group: "Security groups",
  security_group_rule: "Security rules",
  loadbalancer: "Load balancers",
  listener: "Listeners",
  pool: "Pools",
  member: "Pool members",
  healthmonitor: "Health monitors",
};

export interface Usage {
  /** The name of its limit, if it can have one. */
  resource?: string;
  label: string;
  /** Set for what a deleted project leaves behind. */
  noun?: string;
  /** For sizes: the bytes in one unit of `used` and the limits. */
  unit?: number;
  /** Undefined if it is not known. */
  used?: number;
  /** The limit applies to each VM, group or user, so the project has no total. */
  isPerItem?: boolean;
  limit: number;
  /** The limit of projects without their own, if that may differ from `limit`. */
  fallback?: number;
}

export interface Meter {
  service: Service;
  title: string;
  load: (api: Api, project: string) => Promise<Usage[]>;
}

async function storage(api: Api, project: string): Promise<Usage[]> {
  const [quota, { buckets }] = await Promise.all([
    api.get<QuotaLine>("admin/v1/quota", { project }),
    api.get<{ buckets: Record<keyof QuotaLine, number | null>[] }>("admin/v1/buckets", { project }),
  ]);
  const total = (resource: keyof QuotaLine): Omit<Usage, "label"> => ({
    resource,
    used: buckets.some((bucket) => bucket[resource] === null)
      ? undefined
      : buckets.reduce((sum, bucket) => sum + (bucket[resource] ?? 0), 0),
    limit: quota[resource] ?? UNLIMITED,
  });
  return [
    { label: "Buckets", noun: "bucket", used: buckets.length, limit: UNLIMITED },
    { label: LABELS.bytes, unit: 1, ...total("bytes") },
    { label: LABELS.objects, noun: "object", ...total("objects") },
  ];
}

/** The image service reports usage only for the token's own project, so this adds up the images. */
async function images(api: Api, owner: string): Promise<Usage[]> {
  const sizes: number[] = [];
  for (const os_hidden of [false, true]) {
    let marker: string | undefined;
    do {
      const query = { owner, os_hidden, visibility: "all", limit: 1000, marker };
      const page: { images: { size: number | null }[]; next?: string } = await api.get("image/v2/images", query);
      sizes.push(...page.images.map((image) => image.size ?? 0));
      marker = new URLSearchParams(page.next?.split("?")[1]).get("marker") ?? undefined;
    } while (marker);
  }
  return [
    { resource: "image_count_total", label: LABELS.image_count_total, noun: "image", used: sizes.length, limit: UNLIMITED },
    {
      resource: "image_size_total",
      label: LABELS.image_size_total,
      unit: MIB,
      used: sizes.reduce((sum, size) => sum + size, 0) / MIB,
      limit: UNLIMITED,
    },
  ];
}

async function compute(api: Api, project: string): Promise<Usage[]> {
  const quota = await loadQuota(api, project);
  const of = (name: keyof typeof quota): Omit<Usage, "label"> => ({ used: quota[name].in_use, limit: quota[name].limit });
  return [
    { resource: "servers", label: LABELS.instances, noun: "VM", ...of("instances") },
    { resource: "class:VCPU", label: LABELS.cores, ...of("cores") },
    { resource: "class:MEMORY_MB", label: LABELS.ram, unit: MIB, ...of("ram") },
    { resource: "server_groups", label: LABELS.server_groups, noun: "server group", ...of("server_groups") },
    { resource: "server_group_members", label: "VMs per group", isPerItem: true, limit: quota.server_group_members.limit },
    { resource: "server_key_pairs", label: "Key pairs per user", isPerItem: true, limit: quota.key_pairs.limit },
    { resource: "server_metadata_items", label: "Metadata per VM", isPerItem: true, limit: quota.metadata_items.limit },
  ];
}

const VOLUME = [
  { resource: "volumes", label: LABELS.volumes, noun: "volume" },
  { resource: "snapshots", label: LABELS.snapshots, noun: "volume snapshot" },
  { resource: "gigabytes", label: LABELS.gigabytes, unit: GIB },
  { resource: "backups", label: LABELS.backups, noun: "volume backup" },
  { resource: "backup_gigabytes", label: LABELS.backup_gigabytes, unit: GIB },
] as const;

async function volumes(api: Api, project: string): Promise<Usage[]> {
  const quota = await volumeUsage(api, project);
  return VOLUME.map((row) => ({ ...row, used: quota[row.resource].in_use, limit: quota[row.resource].limit }));
}

const NETWORK = [
  { resource: "network", label: LABELS.network, noun: "network" },
  { resource: "subnet", label: LABELS.subnet },
  { resource: "port", label: LABELS.port },
  { resource: "router", label: LABELS.router, noun: "router" },
  { resource: "floatingip", label: LABELS.floatingip, noun: "floating IP" },
  { resource: "security_group", label: LABELS.security_group },
  { resource: "security_group_rule", label: LABELS.security_group_rule },
] as const;

type PerResource<T> = Record<(typeof NETWORK)[number]["resource"], T>;
type NetworkUsage = PerResource<{ limit: number; used: number }>;

export async function networkUsage(api: Api, project: string): Promise<NetworkUsage> {
  return (await api.get<{ quota: NetworkUsage }>(path`network/v2.0/quotas/${project}/details`)).quota;
}

async function network(api: Api, project: string): Promise<Usage[]> {
  const [own, defaults] = await Promise.all([
    networkUsage(api, project),
    api.get<{ quota: PerResource<number> }>(path`network/v2.0/quotas/${project}/default`),
  ]);
  return NETWORK.map((row) => ({ ...row, ...own[row.resource], fallback: defaults.quota[row.resource] }));
}

/** Octavia reports no usage, so this counts. */
async function balancers(api: Api, project_id: string): Promise<Usage[]> {
  const all = <T>(kind: string): Promise<T[]> => listAll(api, `load-balancer/v2/lbaas/${kind}`, kind, { query: { project_id } });
  const [{ quota }, roots, pools] = await Promise.all([
    api.get<{ quota: Record<string, number | null> }>(path`load-balancer/v2/lbaas/quotas/${project_id}`),
    all<{ listeners: unknown[] }>("loadbalancers"),
    all<{ members: unknown[]; healthmonitor_id: string | null }>("pools"),
  ]);
  const row = (resource: keyof typeof LABELS, items: unknown[], limit = quota[resource]): Usage => ({
    resource,
    label: LABELS[resource],
    used: items.length,
    limit: limit ?? UNLIMITED,
  });
  const listeners = roots.flatMap((root) => root.listeners);
  const [members, monitored] = [pools.flatMap((pool) => pool.members), pools.filter((pool) => pool.healthmonitor_id)];
  return [
    { ...row("loadbalancer", roots, quota.load_balancer), noun: "load balancer" },
    row("listener", listeners),
    row("pool", pools),
    row("member", members),
    row("healthmonitor", monitored, quota.health_monitor),
  ];
}

export async function balancerUsage(api: Api, project: string): Promise<Record<string, Usage>> {
  return Object.fromEntries((await balancers(api, project)).map((row) => [row.resource, row]));
}

export const METERS: Meter[] = [
  { service: "admin", title: "Storage", load: storage },
  { service: "image", title: "Image", load: images },
  { service: "compute", title: "Compute", load: compute },
  { service: "volume", title: "Volume", load: volumes },
  { service: "network", title: "Network", load: network },
  { service: "load-balancer", title: "Load balancer", load: balancers },
];
