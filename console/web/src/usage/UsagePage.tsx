import type { ReactNode } from "react";
import { type Api, type Service, useData, useProject, useSession } from "../api";
import { loadQuota } from "../compute/requests";
import { imageUsage } from "../images/transfer";
import { Bar, formatBytes, formatMib, formatNumber, GIB, LoadError, Page, Section, Stat, Stats } from "../ui";
import { volumeUsage } from "../volumes/quota";
import { balancerUsage, LABELS, networkUsage } from "./meters";

/** Each service has its own word for the usage. A limit of -1 is none. */
type Use = { limit: number; in_use?: number; usage?: number; used?: number };

interface Part {
  service: Service;
  title: string;
  rows: (keyof typeof LABELS)[][];
  load: (api: Api, project: string) => Promise<Record<string, Use>>;
}

async function storageUsage(api: Api): Promise<Record<string, Use>> {
  const { headers } = await api.request("HEAD", "swift");
  const read = (name: string): number => Number(headers.get(`X-Account-${name}`) ?? -1);
  return {
    bytes: { used: read("Bytes-Used"), limit: read("Meta-Quota-Bytes") },
    objects: { used: read("Object-Count"), limit: read("Quota-Count") },
  };
}

const FORMATS: Record<string, typeof formatBytes> = {
  bytes: formatBytes,
  ram: formatMib,
  image_size_total: formatMib,
  gigabytes: (gib) => formatBytes(gib * GIB),
  backup_gigabytes: (gib) => formatBytes(gib * GIB),
};
const PARTS: Part[] = [
  { service: "swift", title: "Storage, all versions", rows: [["objects", "bytes"]], load: storageUsage },
  { service: "compute", title: "Compute", rows: [["instances", "cores", "ram", "server_groups"]], load: loadQuota },
  {
    service: "volume",
    title: "Volumes",
    rows: [
      ["volumes", "snapshots", "gigabytes"],
      ["backups", "backup_gigabytes"],
    ],
    load: volumeUsage,
  },
  {
    service: "image",
    title: "Images",
    rows: [["image_count_total", "image_size_total"]],
    load: imageUsage,
  },
  {
    service: "network",
    title: "Network",
    rows: [
      ["network", "subnet", "port", "router"],
      ["floatingip", "security_group", "security_group_rule"],
    ],
    load: networkUsage,
  },
  {
    service: "load-balancer",
    title: "Load balancing",
    rows: [
      ["loadbalancer", "listener"],
      ["pool", "member", "healthmonitor"],
    ],
    load: balancerUsage,
  },
];

function Meter({
  label,
  use,
  format = formatNumber,
}: {
  label: string;
  use?: Use;
  format?: (amount: number) => string;
}): ReactNode {
  const [used, limit] = [use?.in_use ?? use?.usage ?? use?.used ?? 0, use?.limit ?? -1];
  const full = limit >= 0 && used >= limit;
  const value = use && (
    <>
      {format(used)} {limit >= 0 && <span className="font-normal text-muted text-sm">of {format(limit)}</span>}
    </>
  );
  return (
    <Stat label={label} value={value}>
      <Bar label={label} value={limit < 0 ? 0 : used} max={limit} tone={full ? "warn" : "busy"} />
      <p className="h-4">{use && (limit < 0 ? "No limit" : full ? "Full" : `${format(limit - used)} free`)}</p>
    </Stat>
  );
}

function ServiceUsage({ service, title, rows, load }: Part): ReactNode {
  const { id } = useProject();
  const query = useData(["usage", service], (api) => load(api, id), { refetchInterval: 30_000 });
  return (
    <Section title={title}>
      <LoadError query={query} />
      {!query.isLoadingError &&
        rows.map((row) => (
          <Stats key={row[0]}>
            {row.map((name) => (
              <Meter key={name} label={LABELS[name]} use={query.data?.[name]} format={FORMATS[name]} />
            ))}
          </Stats>
        ))}
    </Section>
  );
}

export function UsageTabs({ title, children }: { title: string; children: ReactNode }): ReactNode {
  const url = `${useProject().url}/usage`;
  const tabs = [
    { label: "Quotas", to: url },
    { label: "Statement", to: `${url}/statement` },
    useSession().services.includes("compute") && { label: "VM hours", to: `${url}/hours` },
  ];
  return (
    <Page title={title} description="What this project uses. An administrator can change its quotas." tabs={tabs}>
      {children}
    </Page>
  );
}

export function UsagePage(): ReactNode {
  const { services } = useSession();
  return (
    <UsageTabs title="Usage">
      {PARTS.filter((part) => services.includes(part.service)).map((part) => (
        <ServiceUsage key={part.service} {...part} />
      ))}
    </UsageTabs>
  );
}
