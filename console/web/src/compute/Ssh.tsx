import type { ReactNode } from "react";
import { type Api, useCan } from "../api";
import { byId, completeOrDelete } from "../api/openstack";
import { FloatingIpField, NO_EXTERNAL_NETWORK } from "../network/FloatingIps";
import { RangeField } from "../network/Groups";
import { useNetworking } from "../network/parts";
import { attachFloatingIp, create, list, pathOf, remove, setGroups } from "../network/requests";
import { ANYWHERE, admitsOnlySsh, admitsSsh, portRange } from "../network/rules";
import {
  externalNetworks,
  floatingIpOf,
  type Group,
  gatewaysOf,
  ipv4Of,
  type Port,
  portsOf,
  type Topology,
} from "../network/topology";
import { Button, Code, FormDialog, Notice, Section, Skeleton, shellWord, useDialog, type Values, visible } from "../ui";
import type { Vm } from "./vm";

interface Access {
  port: Port;
  /** Undefined while it needs a floating IP. */
  address?: string;
  /** The ranges that may connect. */
  sources: string[];
}

function accessOf(topology: Topology, port: Port): Access {
  // A shared network is usually a physical one, but only administrators can see that.
  const network = byId(topology.networks, port.network_id);
  const physical = network?.["provider:physical_network"];
  const direct = physical === undefined ? network?.shared : physical !== null;
  const rules = port.security_groups.flatMap((id) => byId(topology.groups, id)?.security_group_rules ?? []);
  return {
    port,
    address: floatingIpOf(topology, port)?.floating_ip_address ?? (direct ? ipv4Of(port)?.ip_address : undefined),
    sources: port.port_security_enabled ? rules.filter(admitsSsh).map((rule) => rule.remote_ip_prefix ?? ANYWHERE) : [ANYWHERE],
  };
}

/** A group that allows nothing else, because a rule in one of the VM's groups would also open their other members. */
async function sshGroup(api: Api, project_id: string, source: string): Promise<Group> {
  const name = source === ANYWHERE ? "ssh" : `ssh from ${source}`;
  const existing = (await list(api, "security_group", { project_id, name })).find((group) =>
    admitsOnlySsh(group.security_group_rules, source),
  );
  if (existing) return existing;
  const group = await create(api, "security_group", { name, description: "Inbound SSH" });
  await completeOrDelete(api, pathOf("security_group", group.id), "security group", async () => {
    for (const rule of group.security_group_rules) await remove(api, "security_group_rule", rule);
    const rule = { direction: "ingress", protocol: "tcp", remote_ip_prefix: source, ...portRange("22") };
    await create(api, "security_group_rule", { ...rule, security_group_id: group.id });
  });
  return group;
}

function AllowSsh({ access: { port, address, sources } }: { access: Access }): ReactNode {
  const { api, topology } = useNetworking();
  // The topology is current, so a second attempt does not allocate another address.
  const needsAddress = !address && !floatingIpOf(topology, port);
  const submit = async (values: Values): Promise<void> => {
    const group = sources.length === 0 && (await sshGroup(api, topology.project, values.text("range").trim()));
    if (needsAddress) await attachFloatingIp(api, topology, port, values.text("floating"));
    if (group) await setGroups(api, port, [...port.security_groups, group.id]);
  };
  return (
    <FormDialog title="Allow SSH" description="This changes only this VM." submit="Allow" onSubmit={submit}>
      {needsAddress && <FloatingIpField topology={topology} port={port} />}
      {sources.length === 0 && <RangeField label="Open port 22 to" />}
    </FormDialog>
  );
}

/** The command to log in, or what it still needs. */
export function Ssh({ vm, user }: { vm: Vm; user: string }): ReactNode {
  const [{ query, topology }, show, can] = [useNetworking(), useDialog(), useCan()];
  const all = portsOf(topology, vm.id).map((port) => accessOf(topology, port));
  const ready = all.find(({ address, sources }) => address && sources.length > 0);
  const best = all.find(({ address }) => address) ?? all.find(({ port }) => gatewaysOf(topology, port).length > 0);
  const content = (): ReactNode => {
    if (!query.data) return !query.error && <Skeleton className="h-15 w-full" />;
    if (ready) return <Code label="SSH command">{`ssh ${user}@${ready.address}`}</Code>;
    if (all.length === 0) return <Notice>Add a network interface first.</Notice>;
    if (!all.some(({ port }) => ipv4Of(port)))
      return (
        <Notice>This VM has no IPv4 address. To connect over IPv6, open port 22 to an IPv6 range in a security group.</Notice>
      );
    if (externalNetworks(topology).length === 0 && !best) return <Notice>{NO_EXTERNAL_NETWORK}</Notice>;
    if (!best) return <Notice>Connect the VM's subnet to a router with an external network first.</Notice>;
    const needs = [!best.address && "a floating IP", best.sources.length === 0 && "port 22 open"].filter(Boolean).join(" and ");
    return (
      <Notice action={can("network:write") && <Button onClick={() => show(<AllowSsh access={best} />)}>Allow SSH</Button>}>
        To be reachable, this VM needs {needs}.
      </Notice>
    );
  };
  const key = vm.key_name
    ? `Use the private key of “${visible(vm.key_name)}”: if you downloaded it, add -i ${visible(shellWord(`${vm.key_name}.pem`))}. The user name depends on the image.`
    : "This VM has no key pair, so its image or user data must set up a login.";
  const limit = ready && !ready.sources.includes(ANYWHERE) ? ` Port 22 is open to ${ready.sources.join(", ")}.` : "";
  return (
    <Section title="Connect" description={key + limit}>
      {content()}
    </Section>
  );
}
