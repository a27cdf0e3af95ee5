// What only administrators do with a VM, in any project.
import type { ReactNode } from "react";
import { messageOf, useApi, useCan, useData } from "../../api";
import {
  Confirm,
  Dialog,
  Facts,
  FormDialog,
  formatBytes,
  formatDuration,
  formatMib,
  Loaded,
  type MenuItem,
  plural,
  SelectField,
  useDialog,
  type Values,
  visible,
} from "../../ui";
import { HostField } from "../hosts/HostField";
import { act, send, vmPath } from "../requests";
import { hasScreen, hostOf, isHostDown, taskOf, type Vm } from "../vm";

export function useAdminActions(): (vm: Vm) => MenuItem[] {
  const [can, show] = [useCan(), useDialog()];
  return (vm) => {
    const host = hostOf(vm);
    if (!can("compute:administer_server") || !host) return [];
    return [
      !isHostDown(vm) && hasScreen(vm) && { label: "Diagnostics", onSelect: () => show(<Diagnostics vm={vm} />) },
      !isHostDown(vm) &&
        !taskOf(vm) &&
        ["ACTIVE", "PAUSED", "SHUTOFF"].includes(vm.status) && { label: "Migrate", onSelect: () => show(<Migrate vm={vm} />) },
      { label: "Set state", onSelect: () => show(<SetState vm={vm} />) },
      vm.host_status === "DOWN" && { label: "Evacuate", danger: true, onSelect: () => show(<Evacuate host={host} vms={[vm]} />) },
    ].filter((item) => !!item);
  };
}

function Migrate({ vm }: { vm: Vm }): ReactNode {
  const [api, isLive] = [useApi(), vm.status !== "SHUTOFF"];
  const request = (host: string | null): object =>
    isLive ? { "os-migrateLive": { host, block_migration: "auto" } } : { migrate: { host } };
  return (
    <FormDialog
      title={`Migrate ${vm.name}`}
      description={
        isLive
          ? "The VM moves to another host without a restart."
          : "The VM moves to another host. Confirm that afterwards, like a resize."
      }
      submit="Migrate"
      onSubmit={(values) => act(api, vm, request(values.text("host") || null))}
    >
      <HostField label="New host" />
    </FormDialog>
  );
}

function SetState({ vm }: { vm: Vm }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title={`Set the state of ${vm.name}`}
      description="Changes only the recorded state, for a VM that is stuck. The VM itself is not touched."
      submit="Set state"
      onSubmit={(values) => act(api, vm, { "os-resetState": { state: values.text("state") } })}
    >
      <SelectField
        label="State"
        name="state"
        options={[
          { value: "error", label: "Failed" },
          { value: "active", label: "Running" },
        ]}
      />
    </FormDialog>
  );
}

const FAILURES_SHOWN = 3;

export function Evacuate({ host, vms }: { host: string; vms: Vm[] }): ReactNode {
  const api = useApi();
  const only = vms.length === 1 ? vms[0]?.name : undefined;
  const evacuate = async (values: Values): Promise<void> => {
    const failures: string[] = [];
    for (const vm of vms) {
      try {
        // An earlier attempt may have moved it.
        if (hostOf((await send<{ server: Vm }>(api, "GET", vmPath(vm.id))).server) !== host) continue;
        // From 2.95 on the VM would stay off.
        await act(api, vm, { evacuate: { host: values.text("host") || undefined } }, "2.94");
      } catch (error) {
        failures.push(`${visible(vm.name)}: ${messageOf(error)}`);
      }
    }
    if (failures.length > 0)
      throw new Error(`${plural(failures.length, "VM")} stayed on ${host}. ${failures.slice(0, FAILURES_SHOWN).join(" ")}`);
  };
  return (
    <Confirm
      title={`Evacuate ${only ?? plural(vms.length, "VM")} from ${host}?`}
      submit="Evacuate"
      name={host}
      onSubmit={evacuate}
    >
      <p>
        Each VM moves to another host with its ID, addresses and volumes. Other disks are not carried over, but rebuilt from the
        image. Make sure that {host} is really off, or the VM runs twice.
      </p>
      <HostField label="New host" />
    </Confirm>
  );
}

interface Counters {
  uptime: number | null;
  cpu_details: { time: number | null }[];
  memory_details: { used: number | null };
  disk_details: Record<"read_bytes" | "write_bytes", number | null>[];
  nic_details: ({ mac_address: string } & Record<"rx_octets" | "tx_octets", number | null>)[];
}

function factsOf({ uptime, cpu_details, memory_details, disk_details, nic_details }: Counters): Record<string, ReactNode> {
  const bytes = (count: number | null): string => (count === null ? "unknown" : formatBytes(count));
  return Object.fromEntries([
    ["Uptime", uptime === null ? null : formatDuration(uptime)],
    ["CPU time", formatDuration(cpu_details.reduce((sum, { time }) => sum + (time ?? 0), 0) / 1e9)],
    ["Memory in use", memory_details.used && formatMib(memory_details.used)],
    ...disk_details.map((disk, at) => [
      `Disk ${at + 1}`,
      <>
        {bytes(disk.read_bytes)} read, {bytes(disk.write_bytes)} written
      </>,
    ]),
    ...nic_details.map((nic) => [
      nic.mac_address,
      <>
        {bytes(nic.rx_octets)} in, {bytes(nic.tx_octets)} out
      </>,
    ]),
  ]);
}

function Diagnostics({ vm }: { vm: Vm }): ReactNode {
  const query = useData(["diagnostics", vm.id], (api) => send<Counters>(api, "GET", `${vmPath(vm.id)}/diagnostics`), {
    refetchInterval: 5000,
  });
  return (
    <Dialog title={`Diagnostics of ${vm.name}`}>
      <Loaded query={query}>{(counters) => <Facts facts={factsOf(counters)} />}</Loaded>
    </Dialog>
  );
}
