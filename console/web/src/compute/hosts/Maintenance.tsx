import { ArrowRightLeft } from "lucide-react";
import type { ReactNode } from "react";
import { path, useAdmin, useApi, useCan, useData } from "../../api";
import type { BalanceStatus, DrainStatus, RestartStatus } from "../../api/admin.generated";
import { byId } from "../../api/openstack";
import {
  Badge,
  Button,
  Confirm,
  Facts,
  FormDialog,
  formatDuration,
  Loaded,
  type MenuItems,
  Notice,
  run,
  Section,
  SelectField,
  Table,
  TextField,
  Time,
  type Tone,
  useDialog,
} from "../../ui";
import { COMPUTE, send, useHosts, useVms, vmPath } from "../requests";
import { HostsPage } from "./Hosts";
import { drainPath, Moves, reasonCell } from "./moves";

const [RESTARTS, BALANCE] = ["admin/v1/compute/ha", "admin/v1/compute/balance"];
const MODES = { off: "None", property: "VMs on volumes with HA_Enabled=True", all: "All VMs on volumes" };

export function Maintenance(): ReactNode {
  const disabled = useHosts().data?.filter((host) => host.disabled);
  return (
    <HostsPage>
      {disabled?.map(({ name }) => (
        <DrainProgress key={name} host={name} />
      ))}
      <Restarts />
      <Balancing />
      <Migrations />
    </HostsPage>
  );
}

function DrainProgress({ host }: { host: string }): ReactNode {
  const [api, can] = [useAdmin().api, useCan()];
  const query = useData(["drain", host], (api) => api.get<DrainStatus>(drainPath(host)), {
    api,
    refetchInterval: ({ state }) => (state.data?.draining ? 2000 : 15_000),
  });
  const { draining, total = 0, servers, hosted = [] } = query.data ?? {};
  return (
    <Section
      title={`Drain of ${host}`}
      description={
        draining
          ? `${total - (servers?.length ?? 0)} of ${total} VMs have moved.`
          : "The host is disabled, and no drain is in progress."
      }
      buttons={
        draining &&
        can("compute:write_host") && <Button onClick={() => run(() => api.send("DELETE", drainPath(host)))}>Cancel drain</Button>
      }
    >
      <Moves
        label={`VMs of ${host}`}
        query={query}
        rows={servers}
        empty={hosted.length ? "The host has no VMs" : "The host is empty"}
      />
      {hosted.map(({ resource, stays }) => (
        <p key={resource}>
          {resource} {stays ? "stays: no other host can take it." : "has yet to move."}
        </p>
      ))}
    </Section>
  );
}

function Restarts(): ReactNode {
  const [api, can, show] = [useAdmin().api, useCan(), useDialog()];
  const query = useData(["restarts"], (api) => api.get<RestartStatus>(RESTARTS), { api, refetchInterval: 15_000 });
  const editing = (
    <FormDialog
      title="Automatic restarts"
      submit="Save"
      onSubmit={(values) =>
        api.json("POST", RESTARTS, { json: { mode: values.text("mode"), lease_seconds: values.number("lease") } })
      }
    >
      <SelectField
        label="VMs"
        name="mode"
        defaultValue={query.data?.mode}
        options={Object.entries(MODES).map(([value, label]) => ({ value, label }))}
      />
      <TextField
        label="Lease (seconds)"
        name="lease"
        type="number"
        min={10}
        max={600}
        defaultValue={query.data?.lease_seconds}
        hint="A restart waits this long. During a longer outage of the cluster, these VMs have no network."
      />
    </FormDialog>
  );
  return (
    <Section
      title="Automatic restarts"
      description="When a host is lost, its protected VMs start on other hosts."
      buttons={query.data && can("compute:write_host") && <Button onClick={() => show(editing)}>Set restarts</Button>}
    >
      <Loaded query={query}>
        {(status) => (
          <>
            <Facts
              facts={{
                VMs: MODES[status.mode],
                Lease: formatDuration(status.lease_seconds),
                "Protected now": `${status.protected}`,
                "Lost hosts": status.lost.join(", "),
              }}
            />
            {status.undecided.length > 0 && (
              <Notice tone="bad" title="Too many hosts are silent">
                Check the network, or force down those that are really off: {status.undecided.join(", ")}.
              </Notice>
            )}
            {status.not_absorbed.length > 0 && (
              <Notice tone="warn" title="Too little spare capacity">
                Not all protected VMs would fit elsewhere after the loss of {status.not_absorbed.join(" or ")}.
              </Notice>
            )}
            {status.stranded.length > 0 && (
              <Moves label="VMs of lost hosts" query={query} rows={status.stranded} empty="No VMs" />
            )}
          </>
        )}
      </Loaded>
    </Section>
  );
}

function Balancing(): ReactNode {
  const [api, can, show] = [useAdmin().api, useCan(), useDialog()];
  const query = useData(["balance"], (api) => api.get<BalanceStatus>(BALANCE), {
    api,
    refetchInterval: ({ state }) => (state.data?.applying ? 2000 : 30_000),
  });
  const [status, post] = [query.data, (json: object): Promise<unknown> => api.json("POST", BALANCE, { json })];
  const editing = (
    <FormDialog title="Automatic balancing" submit="Save" onSubmit={(values) => post({ moves_per_hour: values.number("rate") })}>
      <TextField
        label="Moves per hour"
        name="rate"
        type="number"
        min={0}
        max={60}
        defaultValue={status?.moves_per_hour}
        hint="0 turns it off."
      />
    </FormDialog>
  );
  return (
    <Section
      title="Balancing"
      description={`Live migrations that even out memory and CPU use. Automatic moves: ${status?.moves_per_hour ? `up to ${status.moves_per_hour} per hour` : "off"}.`}
      buttons={
        status &&
        can("compute:write_host") && (
          <>
            <Button onClick={() => show(editing)}>Set rate</Button>
            <Button disabled={status.applying || status.moves.length === 0} onClick={() => run(() => post({ apply: true }))}>
              Balance now
            </Button>
          </>
        )
      }
    >
      <Moves
        label="Planned moves"
        query={query}
        rows={status && [...status.moves, ...status.failed]}
        empty="No move would make the hosts more even"
      />
    </Section>
  );
}

type Migration = Record<
  "uuid" | "instance_uuid" | "migration_type" | "status" | "source_compute" | "dest_compute" | "created_at",
  string
> & { reason: string | null };
const TONES: Record<string, Tone> = { error: "bad", cancelled: "neutral", finished: "warn" };

function Migrations(): ReactNode {
  const [api, can, show, vms] = [useApi(), useCan(), useDialog(), useVms({ all_tenants: true })];
  const query = useData(
    ["migrations"],
    (api) => send<{ migrations: Migration[] }>(api, "GET", `${COMPUTE}/os-migrations?limit=50&reasons=true`),
    { refetchInterval: 10_000 },
  );
  const name = ({ instance_uuid }: Migration): string => byId(vms.data, instance_uuid)?.name ?? instance_uuid;
  const actions = (one: Migration): MenuItems => {
    if (!can("compute:administer_server") || !["preparing", "running"].includes(one.status)) return [];
    const url = vmPath(one.instance_uuid) + path`/migrations/${one.uuid}`;
    const forcing = (
      <Confirm
        title={`Force the migration of ${name(one)}?`}
        submit="Force"
        onSubmit={() => send(api, "POST", `${url}/action`, { force_complete: null })}
      >
        The VM is paused until the rest of it is copied.
      </Confirm>
    );
    return [
      { label: "Abort", onSelect: () => run(() => send(api, "DELETE", url)) },
      { label: "Force to complete", onSelect: () => show(forcing) },
    ];
  };
  return (
    <Section title="Recent migrations">
      <Table
        label="Recent migrations"
        query={query}
        rows={query.data?.migrations}
        rowKey={(one) => one.uuid}
        rowName={name}
        actions={actions}
        empty={{ icon: ArrowRightLeft, title: "No migrations" }}
        columns={[
          { header: "VM", cell: name },
          {
            header: "State",
            width: 32,
            cell: ({ status }) => <Badge tone={TONES[status] ?? (status.endsWith("ing") ? "busy" : "good")}>{status}</Badge>,
          },
          { header: "Kind", width: 32, cell: (one) => one.migration_type },
          { header: "Hosts", cell: (one) => `${one.source_compute} to ${one.dest_compute}` },
          { header: "Started", width: 44, cell: (one) => <Time value={one.created_at} /> },
          { header: "Reason", cell: reasonCell },
        ]}
      />
    </Section>
  );
}
