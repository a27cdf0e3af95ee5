// Volume types with the limits of their QoS specs, for administrators.
import { Gauge } from "lucide-react";
import type { ReactNode } from "react";
import { type Api, path, useApi, useData } from "../api";
import { byId, completeOrDelete, listAll, sortedByName } from "../api/openstack";
import { linesOf } from "../compute/properties";
import { Confirm, FormDialog, formatNumber, MIB, None, Notice, Page, Table, TextField, useDialog, type Values } from "../ui";
import { headers } from "./requests";
import { typeLabel } from "./volume";

interface Spec {
  id: string;
  name: string;
  specs: Record<string, string>;
}

interface VolumeType {
  id: string;
  name: string;
  is_public: boolean;
  qos_specs_id: string | null;
}

interface Row extends VolumeType {
  spec?: Spec;
  /** The names of the other types that have its spec. */
  sharers: string[];
}

const SPECS = "volume/v3/qos-specs";
const LIMITS = ["Total", "Read", "Write"].flatMap((kind) => [
  { key: `${kind.toLowerCase()}_iops_sec`, label: `${kind} IOPS`, unit: 1, min: 10, step: "1" },
  { key: `${kind.toLowerCase()}_bytes_sec`, label: `${kind} MiB/s`, unit: MIB, min: 1, step: "any" },
]);

const specPath = ({ id }: Spec): string => SPECS + path`/${id}`;
const rateOf = (key: string, spec?: Spec): number => Number(spec?.specs[key] ?? 0);
const limitsBySize = (spec?: Spec): string[] => linesOf(spec?.specs ?? {}).filter((line) => line.includes("_per_gb"));

async function load(api: Api): Promise<Row[]> {
  const types = await listAll<VolumeType>(api, "volume/v3/types", "volume_types", { query: { is_public: "none" } });
  const specs = await listAll<Spec>(api, SPECS, "qos_specs", { headers });
  const rows = types.map((type) => ({ ...type, name: typeLabel(type.name), spec: byId(specs, type.qos_specs_id) }));
  return sortedByName(rows).map((row) => ({
    ...row,
    sharers: rows.filter((other) => other !== row && other.spec && other.spec === row.spec).map(({ name }) => name),
  }));
}

function Limits({ spec }: { spec?: Spec }): ReactNode {
  const fixed = LIMITS.filter(({ key }) => rateOf(key, spec));
  const lines = fixed.map(({ key, label, unit }) => `${label}: ${formatNumber(rateOf(key, spec) / unit)}`);
  return [...lines, ...limitsBySize(spec)].join("; ") || <None>Unlimited</None>;
}

export function Types(): ReactNode {
  const [show, types] = [useDialog(), useData(["volume type limits"], load)];
  return (
    <Page title="Volume types" description="A type's limits apply to each of its volumes.">
      <Table<Row>
        label="Volume types"
        query={types}
        rows={types.data}
        rowKey={({ id }) => id}
        rowName={({ name }) => name}
        actions={({ spec, ...type }) => [
          { label: "Set limits", onSelect: () => show(<SetLimits type={type} spec={spec} />) },
          spec && { label: "Remove limits", danger: true, onSelect: () => show(<RemoveLimits type={type} spec={spec} />) },
        ]}
        empty={{ icon: Gauge, title: "No volume types", text: "Create one with the openstack client." }}
        columns={[
          { header: "Name", width: 36, cell: ({ name }) => name },
          { header: "Limits", cell: ({ spec }) => <Limits spec={spec} /> },
          { header: "QoS spec", width: 44, cell: ({ spec }) => spec?.name ?? <None /> },
          { header: "Access", width: 24, cell: (type) => (type.is_public ? "Public" : "Private") },
        ]}
      />
    </Page>
  );
}

function SetLimits({ type, spec }: { type: Row; spec?: Spec }): ReactNode {
  const [api, bySize] = [useApi(), limitsBySize(spec).join(", ")];
  const save = async (values: Values): Promise<unknown> => {
    // A cleared limit becomes 0, so that one request changes them all.
    const used = LIMITS.filter(({ key }) => values.number(key) || rateOf(key, spec));
    const keys = Object.fromEntries(used.map(({ key, unit }) => [key, Math.round((values.number(key) ?? 0) * unit)]));
    if (used.length === 0) return;
    if (spec) return api.send("PUT", specPath(spec), { qos_specs: keys });
    const name = `limits-${Date.now().toString(36)}`;
    const url = specPath((await api.send<{ qos_specs: Spec }>("POST", SPECS, { qos_specs: { ...keys, name } })).qos_specs);
    const associate = () => api.json("GET", `${url}/associate`, { headers, query: { vol_type_id: type.id } });
    return completeOrDelete(api, url, "QoS spec", associate);
  };
  return (
    <FormDialog
      title={`Limits of ${type.name}`}
      description="They reach attached volumes in about 5 seconds."
      submit="Save"
      onSubmit={save}
    >
      {type.sharers.length > 0 && <Notice tone="warn">This also changes the limits of {type.sharers.join(", ")}.</Notice>}
      <div className="grid grid-cols-2 gap-4">
        {LIMITS.map(({ key, unit, ...field }) => (
          <TextField
            key={key}
            {...field}
            name={key}
            type="number"
            placeholder="No limit"
            defaultValue={rateOf(key, spec) / unit || ""}
          />
        ))}
      </div>
      {bySize && <p>The limits by size also apply: {bySize}.</p>}
    </FormDialog>
  );
}

function RemoveLimits({ type, spec }: { type: Row; spec: Spec }): ReactNode {
  const [api, sharers] = [useApi(), type.sharers.join(", ")];
  const remove = async (): Promise<void> => {
    await api.json("GET", `${specPath(spec)}/disassociate`, { headers, query: { vol_type_id: type.id } });
    if (!sharers) await api.send("DELETE", specPath(spec));
  };
  return (
    <Confirm title={`Remove the limits of ${type.name}?`} submit="Remove" onSubmit={remove}>
      Its volumes become unlimited. The QoS spec {spec.name} {sharers ? `stays for ${sharers}` : "is deleted"}.
    </Confirm>
  );
}
