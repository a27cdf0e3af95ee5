// Storage quotas belong to the admin API. The others are identity's limits: a registered default, and a project's own.
import { type Api, path, type Service } from "../api";
import type { NewQuota } from "../api/admin.generated";
import { UNLIMITED, type Usage } from "../usage/meters";
import { type Entry, list } from "./directory";

interface Target {
  service_id: string;
  region_id: string | null;
  resource_name: string;
}

export interface Limits {
  services: (Entry & { type: string })[];
  registered: (Target & { default_limit: number })[];
  own: (Target & { id: string; resource_limit: number })[];
}

export interface Quota extends Usage {
  service: Service;
  fallback: number;
  isOwn: boolean;
}

export async function loadLimits(api: Api, project_id: string): Promise<Limits> {
  const [services, registered, own] = await Promise.all([
    list<Limits["services"][number]>(api, "services"),
    list<Limits["registered"][number]>(api, "registered_limits"),
    list<Limits["own"][number]>(api, "limits", { project_id }),
  ]);
  return { services, registered, own };
}

const catalogType = (service: Service): string => (service === "volume" ? "volumev3" : service);

function registeredFor({ services, registered }: Limits, service: Service, resource?: string): Limits["registered"] {
  return registered.filter(
    (row) =>
      row.resource_name === resource && services.some(({ id, type }) => id === row.service_id && type === catalogType(service)),
  );
}

function ownFor({ own }: Limits, { service_id, region_id, resource_name }: Target): Limits["own"][number] | undefined {
  return own.find((row) => row.service_id === service_id && row.region_id === region_id && row.resource_name === resource_name);
}

function lowest(limits: number[]): number {
  return limits.filter((limit) => limit >= 0).sort((a, b) => a - b)[0] ?? UNLIMITED;
}

/** As in identity/src/limits.rs, the lowest limit of all regions applies. */
export function quotaOf(limits: Limits, service: Service, usage: Usage): Quota {
  if (service === "admin") return { ...usage, service, fallback: UNLIMITED, isOwn: usage.limit !== UNLIMITED };
  const registered = registeredFor(limits, service, usage.resource);
  if (registered.length === 0) return { fallback: usage.limit, ...usage, service, isOwn: false };
  return {
    ...usage,
    service,
    limit: lowest(registered.map((row) => ownFor(limits, row)?.resource_limit ?? row.default_limit)),
    fallback: lowest(registered.map((row) => row.default_limit)),
    isOwn: registered.some((row) => ownFor(limits, row)),
  };
}

/** Null returns the project to the default. */
export async function setQuota(
  api: Api,
  project: string,
  { service, resource = "", fallback }: Quota,
  limit: number | null,
): Promise<void> {
  if (service === "admin") {
    const json: NewQuota = resource === "bytes" ? { bytes: limit } : { objects: limit };
    await api.json("POST", "admin/v1/quota", { query: { project }, json });
    return;
  }
  const limits = await loadLimits(api, project);
  const registered = registeredFor(limits, service, resource);
  if (registered.length === 0 && limit !== null) {
    const service_id = limits.services.find(({ type }) => type === catalogType(service))?.id;
    if (!service_id) throw new Error(`The catalog has no ${service} service. Add it with "openstack service create".`);
    // A project's limit needs a registered one, which all other projects then get.
    registered.push({ service_id, region_id: null, resource_name: resource, default_limit: fallback });
    await api.send("POST", "identity/v3/registered_limits", { registered_limits: registered });
  }
  for (const { service_id, region_id, resource_name } of registered) {
    const target = { service_id, region_id, resource_name };
    const own = ownFor(limits, target);
    if (own && limit === null) await api.send("DELETE", path`identity/v3/limits/${own.id}`);
    else if (own) await api.send("PATCH", path`identity/v3/limits/${own.id}`, { limit: { resource_limit: limit } });
    else if (limit !== null)
      await api.send("POST", "identity/v3/limits", { limits: [{ ...target, project_id: project, resource_limit: limit }] });
  }
}
