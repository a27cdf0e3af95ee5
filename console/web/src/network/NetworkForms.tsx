import { type ReactNode, useState } from "react";
import { useApi, useCan } from "../api";
import { completeOrDelete, nameOf, optionOf } from "../api/openstack";
import { Checkbox, Disclosure, FieldRow, FormDialog, SelectField, TextField, type Values } from "../ui";
import { DescriptionField, NameField, nameAndDescription } from "./parts";
import { create, createSubnet, pathOf, update } from "./requests";
import { externalNetworks, freeRange, isIpv6, isPhysical, type Network, type Subnet, type Topology } from "./topology";

export const IPV6_MODES = [
  { value: "slaac", label: "SLAAC" },
  { value: "dhcpv6-stateless", label: "Stateless DHCPv6" },
  { value: "dhcpv6-stateful", label: "Stateful DHCPv6" },
];

function DhcpFields({ enabled, servers = [] }: { enabled: boolean; servers?: string[] }): ReactNode {
  return (
    <>
      <TextField
        label="DNS servers"
        name="dns"
        placeholder="Built in"
        hint="Separate addresses with commas."
        defaultValue={servers.join(", ")}
      />
      <Checkbox label="Assign addresses with DHCP" name="dhcp" defaultChecked={enabled} />
    </>
  );
}

function editableSubnet(values: Values): object {
  return {
    name: values.text("name"),
    enable_dhcp: values.has("dhcp"),
    dns_nameservers: values.text("dns").match(/[^\s,]+/g) ?? [],
  };
}

/** A physical network has its own router and other users, so its range and free addresses have no defaults. */
function SubnetFields({ topology, physical }: { topology: Topology; physical: boolean }): ReactNode {
  const routers = [
    ...topology.routers.map(optionOf),
    ...externalNetworks(topology).map((network) => ({ value: network.id, label: `New router to ${nameOf(network)}` })),
    { value: "", label: "None (isolated)" },
  ];
  const [range, setRange] = useState(physical ? "" : freeRange(topology.subnets.map((subnet) => subnet.cidr)));
  return (
    <>
      <TextField
        label="Address range"
        name="cidr"
        required
        hint="IPv4 from /8 to /30, or IPv6 such as fd00:1::/64."
        value={range}
        onChange={(event) => setRange(event.target.value)}
      />
      {isIpv6(range) && (
        <SelectField
          label="IPv6 addresses"
          name="mode"
          options={IPV6_MODES}
          hint="Applies with DHCP on. SLAAC and stateless DHCPv6 need a /64."
        />
      )}
      {!physical && <SelectField label="Router" name="router" options={routers} hint="VMs need one to reach other networks." />}
      <Disclosure label="Addresses and DNS" open={physical}>
        <TextField label="Gateway" name="gateway" placeholder="The range's first address" />
        <FieldRow>
          <TextField label="First address to assign" name="start" required={physical} />
          <TextField label="Last address to assign" name="end" required={physical} />
        </FieldRow>
        <DhcpFields enabled={!physical} />
      </Disclosure>
    </>
  );
}

function newSubnet(values: Values): object {
  const [cidr, gateway_ip, start, end] = ["cidr", "gateway", "start", "end"].map((name) => values.text(name).trim() || undefined);
  if (!start !== !end) throw new Error("Enter both the first and the last address to assign, or neither.");
  const mode = values.has("dhcp") ? values.text("mode") : undefined;
  const version = values.has("mode") ? { ip_version: 6, ipv6_address_mode: mode, ipv6_ra_mode: mode } : { ip_version: 4 };
  return { ...editableSubnet(values), ...version, cidr, gateway_ip, allocation_pools: start && [{ start, end }] };
}

export function CreateNetwork({ topology }: { topology: Topology }): ReactNode {
  const [api, can] = [useApi(), useCan()];
  const [type, setType] = useState("private");
  const physical = type === "external" || type === "provider";
  const submit = async (values: Values): Promise<void> => {
    const subnet = newSubnet(values);
    const { id } = await create(api, "network", {
      name: values.text("name"),
      shared: type === "shared" || type === "provider",
      "router:external": type === "external",
      ...(physical && {
        "provider:network_type": values.text("vlan") ? "vlan" : "flat",
        "provider:physical_network": values.text("physical").trim(),
        "provider:segmentation_id": values.number("vlan"),
      }),
    });
    await completeOrDelete(api, pathOf("network", id), "network", () =>
      createSubnet(api, topology, { ...subnet, network_id: id }, values.text("router")),
    );
  };
  return (
    <FormDialog title="Create network" submit="Create" done="Network created" onSubmit={submit}>
      <NameField />
      {can("network:administer") && (
        <SelectField
          label="Type"
          value={type}
          onChange={(event) => setType(event.target.value)}
          options={[
            { value: "private", label: "Private: for this project's VMs" },
            { value: "shared", label: "Shared: for the VMs of all projects" },
            { value: "provider", label: "Shared, on a physical network" },
            { value: "external", label: "External: for routers and floating IPs" },
          ]}
        />
      )}
      {physical && (
        <FieldRow>
          <TextField label="Physical network" name="physical" required hint="As in the hosts' agent.toml." />
          <TextField label="VLAN" name="vlan" type="number" min={1} max={4094} placeholder="Untagged" />
        </FieldRow>
      )}
      <SubnetFields key={String(physical)} topology={topology} physical={physical} />
    </FormDialog>
  );
}

export function EditNetwork({ network }: { network: Network }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title="Edit network"
      submit="Save"
      onSubmit={(values) => update(api, "network", network, nameAndDescription(values))}
    >
      <NameField item={network} />
      <DescriptionField item={network} />
    </FormDialog>
  );
}

export function AddSubnet({ topology, network }: { topology: Topology; network: Network }): ReactNode {
  const api = useApi();
  const submit = (values: Values): Promise<void> =>
    createSubnet(api, topology, { ...newSubnet(values), network_id: network.id }, values.text("router"));
  return (
    <FormDialog title="Add subnet" submit="Add" done="Subnet added" onSubmit={submit}>
      <NameField />
      <SubnetFields topology={topology} physical={isPhysical(network)} />
    </FormDialog>
  );
}

export function EditSubnet({ subnet }: { subnet: Subnet }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title="Edit subnet"
      description="VMs get changes when they renew their DHCP lease."
      submit="Save"
      onSubmit={(values) => update(api, "subnet", subnet, editableSubnet(values))}
    >
      <NameField item={subnet} />
      <DhcpFields enabled={subnet.enable_dhcp} servers={subnet.dns_nameservers} />
    </FormDialog>
  );
}
