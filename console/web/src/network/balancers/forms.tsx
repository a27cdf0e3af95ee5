import { type ReactNode, useState } from "react";
import { useApi } from "../../api";
import { byId, nameOf, optionOf } from "../../api/openstack";
import { Checkbox, Disclosure, FieldGroup, FieldRow, FormDialog, SelectField, TextField, type Values } from "../../ui";
import { NameField } from "../parts";
import { deviceName, isIpv6, isVmPort, type Topology, vmNetworks } from "../topology";
import { type Balancer, type Change, LBAAS, type Pool } from "./requests";

export const ALGORITHMS = [
  { value: "ROUND_ROBIN", label: "Round robin" },
  { value: "LEAST_CONNECTIONS", label: "Least connections" },
  { value: "SOURCE_IP", label: "Source IP" },
];
const PROTOCOLS = ["HTTP", "TCP"];
const NONE = { value: "", label: "None" };
const MEMBER_HINT = "Members' security groups must allow this port.";

/** Each address of each VM. */
function candidates(topology: Topology): { name: string; address: string; subnet_id: string }[] {
  return topology.ports
    .filter(isVmPort)
    .flatMap((port) =>
      port.fixed_ips.map(({ ip_address, subnet_id }) => ({ name: deviceName(topology, port), address: ip_address, subnet_id })),
    );
}

function PortField(props: { label: string; name: string; hint?: string; defaultValue?: number }): ReactNode {
  return <TextField type="number" required min={1} max={65535} {...props} defaultValue={props.defaultValue ?? 80} />;
}

function MonitorFields({ optional }: { optional?: boolean }): ReactNode {
  const [type, setType] = useState("TCP");
  return (
    <FieldRow>
      <SelectField
        label="Health monitor"
        name="monitor"
        options={optional ? [...PROTOCOLS, NONE] : PROTOCOLS}
        value={type}
        onChange={(event) => setType(event.target.value)}
      />
      {type && <TextField label="Interval in seconds" name="delay" type="number" required min={1} defaultValue={5} />}
      {type === "HTTP" && <TextField label="Path" name="path" required pattern="/.*" defaultValue="/" />}
    </FieldRow>
  );
}

function newMonitor(values: Values): object | undefined {
  const [type, delay] = [values.text("monitor"), values.number("delay")];
  return type ? { type, delay, timeout: delay, max_retries: 2, url_path: values.text("path") || undefined } : undefined;
}

function PoolFields(): ReactNode {
  return (
    <FieldRow>
      <SelectField label="Algorithm" name="algorithm" options={ALGORITHMS} />
      <SelectField
        label="PROXY protocol"
        name="proxy"
        hint="Tells members the client's address."
        options={[NONE, { value: "PROXY", label: "Version 1" }, { value: "PROXYV2", label: "Version 2" }]}
      />
    </FieldRow>
  );
}

function ListenerFields(): ReactNode {
  return (
    <FieldRow>
      <SelectField label="Protocol" name="protocol" options={PROTOCOLS} hint="Use TCP for HTTPS." />
      <PortField label="Port" name="port" />
    </FieldRow>
  );
}

function newListener(values: Values): { name: string; protocol: string; protocol_port?: number } {
  const [protocol, protocol_port] = [values.text("protocol"), values.number("port")];
  return { name: `${protocol.toLowerCase()}-${protocol_port}`, protocol, protocol_port };
}

function newPool(values: Values): object {
  const { name, protocol } = newListener(values);
  return { name, protocol: values.text("proxy") || protocol, lb_algorithm: values.text("algorithm") };
}

export function CreateBalancer({ topology }: { topology: Topology }): ReactNode {
  const api = useApi();
  const subnets = vmNetworks(topology)
    .flatMap((network) => network.subnets.flatMap((id) => byId(topology.subnets, id) ?? []))
    .sort((one, other) => Number(isIpv6(one.cidr)) - Number(isIpv6(other.cidr)));
  const [subnet, setSubnet] = useState(subnets[0]?.id);
  const vms = candidates(topology).filter((vm) => vm.subnet_id === subnet);
  const submit = (values: Values): Promise<unknown> => {
    const members = vms
      .filter((vm) => values.list("members").includes(vm.address))
      .map((vm) => ({ ...vm, protocol_port: values.number("member_port") }));
    const listeners = [
      { ...newListener(values), default_pool: { ...newPool(values), members, healthmonitor: newMonitor(values) } },
    ];
    return api.send("POST", `${LBAAS}/loadbalancers`, {
      loadbalancer: { name: values.text("name"), vip_subnet_id: subnet, listeners },
    });
  };
  return (
    <FormDialog title="Create load balancer" submit="Create" done="Load balancer created" onSubmit={submit}>
      <NameField />
      <SelectField
        label="Subnet"
        required
        hint={!subnet && "Create a network first."}
        options={subnets.map((one) => ({ value: one.id, label: `${nameOf(one)} (${one.cidr})` }))}
        value={subnet}
        onChange={(event) => setSubnet(event.target.value)}
      />
      <ListenerFields />
      {vms.length > 0 && (
        <FieldGroup label="Members">
          {vms.map(({ name, address }) => (
            <Checkbox key={address} name="members" value={address} label={`${name} (${address})`} />
          ))}
          <PortField label="Members' port" name="member_port" hint={MEMBER_HINT} />
        </FieldGroup>
      )}
      <MonitorFields optional />
      <Disclosure label="Algorithm and PROXY protocol">
        <PoolFields />
      </Disclosure>
    </FormDialog>
  );
}

export function AddListener({ change, balancer, pools }: { change: Change; balancer: Balancer; pools: Pool[] }): ReactNode {
  const [pool, setPool] = useState("");
  const submit = async (values: Values): Promise<void> => {
    const fields = { ...newListener(values), loadbalancer_id: balancer.id, default_pool_id: pool || undefined };
    const { listener } = (await change("POST", "listeners", { listener: fields })) as { listener: { id: string } };
    if (pool) return;
    await change("POST", "pools", { pool: { ...newPool(values), listener_id: listener.id } }).catch(async (error: unknown) => {
      await change("DELETE", `listeners/${listener.id}`);
      throw error;
    });
  };
  return (
    <FormDialog title="Add listener" submit="Add" onSubmit={submit}>
      <ListenerFields />
      <SelectField
        label="Pool"
        options={[{ value: "", label: "New pool" }, ...pools.map(optionOf)]}
        value={pool}
        onChange={(event) => setPool(event.target.value)}
      />
      {!pool && <PoolFields />}
    </FormDialog>
  );
}

export function AddMember({ change, topology, pool }: { change: Change; topology: Topology; pool: Pool }): ReactNode {
  const vms = candidates(topology);
  const [chosen, setChosen] = useState(0);
  const options = [...vms.map((vm) => `${vm.name} (${vm.address})`), "Another address"].map((label, at) => ({
    value: String(at),
    label,
  }));
  const submit = (values: Values): Promise<unknown> => {
    const target = vms[chosen] ?? { address: values.text("address").trim() };
    return change("POST", `pools/${pool.id}/members`, {
      member: { ...target, protocol_port: values.number("port"), weight: values.number("weight") },
    });
  };
  return (
    <FormDialog title="Add member" submit="Add" onSubmit={submit}>
      <SelectField label="VM" options={options} value={chosen} onChange={(event) => setChosen(Number(event.target.value))} />
      {!vms[chosen] && <TextField label="Address" name="address" required />}
      <FieldRow>
        <PortField label="Port" name="port" hint={MEMBER_HINT} defaultValue={pool.members[0]?.protocol_port} />
        <TextField label="Weight" name="weight" type="number" required min={0} max={256} defaultValue={1} />
      </FieldRow>
    </FormDialog>
  );
}

export function AddMonitor({ change, pool }: { change: Change; pool: Pool }): ReactNode {
  const submit = (values: Values): Promise<unknown> =>
    change("POST", "healthmonitors", { healthmonitor: { ...newMonitor(values), pool_id: pool.id } });
  return (
    <FormDialog title="Add health monitor" submit="Add" onSubmit={submit}>
      <MonitorFields />
    </FormDialog>
  );
}
