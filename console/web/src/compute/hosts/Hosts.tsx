import { Cpu, Monitor } from "lucide-react";
import type { ReactNode } from "react";
import { projectUrl, sentence, useData, useSession } from "../../api";
import type { HostView, Resources } from "../../api/admin.generated";
import { byId } from "../../api/openstack";
import {
  Badge,
  Bar,
  type Column,
  formatBytes,
  formatMib,
  formatNumber,
  GIB,
  type Loadable,
  Name,
  None,
  Notice,
  Page,
  plural,
  Section,
  Table,
  visible,
} from "../../ui";
import { useAdminActions } from "../actions/admin";
import { listProjects, useHosts, useVms } from "../requests";
import { SIZE_COLUMNS, STATE_COLUMN } from "../Vms";
import type { Vm } from "../vm";
import { useHostActions } from "./actions";
import { Copies } from "./Copies";

function problemOf(host: HostView): string | false {
  if (host.forced_down) return "It is forced down, so it gets no new VMs, and its VMs can be evacuated.";
  if (host.lost) return "It is lost, so its protected VMs restart on other hosts. See Maintenance.";
  if (host.disabled)
    return `It is disabled, so it gets no new VMs. ${sentence(visible(host.disabled_reason ?? "No reason was given"))}`;
  if (!host.alive || !host.capacity)
    return "Its agent is not reporting, so it gets no new VMs. Check that halo-agent runs there.";
  if (host.network_error) return `${sentence(host.network_error)} Run halo doctor there.`;
  if (!host.enforces_networks) return "Its agent does not enforce networks and security groups. Upgrade and restart it.";
  return (
    host.unknown.length > 0 &&
    `It has ${plural(host.unknown.length, "VM")} that the cluster does not know. See halo admin compute list.`
  );
}

function State({ host }: { host: HostView }): ReactNode {
  if (host.forced_down) return <Badge tone="bad">Forced down</Badge>;
  if (host.lost) return <Badge tone="bad">Lost</Badge>;
  if (!host.alive || !host.capacity) return <Badge tone="bad">Down</Badge>;
  if (host.draining) return <Badge tone="busy">Draining</Badge>;
  if (host.disabled) return <Badge tone="warn">Disabled</Badge>;
  return problemOf(host) ? <Badge tone="warn">Degraded</Badge> : <Badge tone="good">Up</Badge>;
}

const IN_USE = { vcpus: "cpus_in_use", memory_mib: "memory_in_use_mib", disk_gib: "disk_in_use_gib" } as const;

function allocation(header: string, resource: keyof Resources, format: (amount: number) => string): Column<HostView> {
  const cell = ({ name, used, capacity, live }: HostView): ReactNode =>
    capacity ? (
      <div className="space-y-1 py-2 text-xs tabular-nums">
        <p>
          {format(used[resource])} <None>{`of ${format(capacity[resource])}`}</None>
        </p>
        <Bar label={`${header} of ${name}`} value={used[resource]} max={capacity[resource]} />
        <p className="h-4 text-muted">{live && `Host uses ${format(Number(live[IN_USE[resource]].toFixed(1)))}`}</p>
      </div>
    ) : (
      <None />
    );
  return { header, cell, width: resource === "vcpus" ? 28 : 36, priority: 2 };
}

function vmStates({ live }: HostView): ReactNode {
  const states = Object.entries(live?.vms ?? {}).filter(([, count]) => count > 0);
  return states.map(([state, count]) => `${count} ${state}`).join(", ") || <None />;
}

const TABS = [
  { label: "Overview", to: "/cluster/hosts" },
  { label: "Maintenance", to: "/cluster/hosts/maintenance" },
  { label: "Aggregates", to: "/cluster/hosts/aggregates" },
  { label: "VM hours", to: "/cluster/hosts/hours" },
];

export function HostsPage(props: { title?: string; buttons?: ReactNode; children: ReactNode }): ReactNode {
  return (
    <Page title="Hosts" description="The computers that run VMs, and how much of each is allocated." tabs={TABS} {...props} />
  );
}

export function Hosts(): ReactNode {
  const [hosts, vms] = [useHosts(), useVms({ all_tenants: true })];
  return (
    <HostsPage>
      <Table
        label="Hosts"
        query={hosts}
        rows={hosts.data}
        rowKey={(host) => host.name}
        actions={useHostActions(vms.data)}
        empty={{ icon: Cpu, title: "No hosts", text: "Add one with: halo admin compute add NAME" }}
        columns={[
          { header: "Name", cell: (host) => host.name },
          { header: "State", width: 32, cell: (host) => <State host={host} /> },
          allocation("vCPUs", "vcpus", formatNumber),
          allocation("Memory", "memory_mib", formatMib),
          allocation("Disk", "disk_gib", (gib) => formatBytes(gib * GIB)),
          { header: "VMs", cell: vmStates },
          { header: "Zone", width: 20, cell: (host) => host.zone },
          { header: "Agent", width: 18, cell: (host) => host.live?.agent_version ?? <None /> },
          { header: "Physical networks", width: 34, cell: (host) => host.physical_networks.join(", ") || <None /> },
        ]}
      />
      {hosts.data?.filter(problemOf).map((host) => (
        <Notice key={host.name} tone="warn" title={host.name}>
          {problemOf(host)}
        </Notice>
      ))}
      {!hosts.isPending && <AllVms vms={vms} />}
      <Copies />
    </HostsPage>
  );
}

function AllVms({ vms }: { vms: Loadable<Vm[]> }): ReactNode {
  const [session, names] = [useSession(), useData(["project names"], listProjects)];
  // A VM's page needs a role on its project.
  const url = (vm: Vm): string | undefined =>
    byId(session.projects, vm.tenant_id) && `${projectUrl({ id: vm.tenant_id })}/vms/${vm.id}`;
  return (
    <Section title="VMs of all projects">
      <Table
        label="VMs of all projects"
        filter
        query={vms}
        rows={names.isPending ? undefined : vms.data}
        rowKey={(vm) => vm.id}
        rowName={(vm) => vm.name}
        actions={useAdminActions()}
        empty={{ icon: Monitor, title: "No VMs" }}
        columns={[
          { header: "Name", cell: (vm) => <Name to={url(vm)}>{vm.name}</Name> },
          STATE_COLUMN,
          { header: "Project", cell: (vm) => byId(names.data, vm.tenant_id)?.name ?? vm.tenant_id },
          { header: "Host", cell: (vm) => vm["OS-EXT-SRV-ATTR:host"] ?? <None /> },
          ...SIZE_COLUMNS,
        ]}
      />
    </Section>
  );
}
