import { Shield } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useParams } from "react-router";
import { useApi } from "../api";
import { byId, nameOf } from "../api/openstack";
import {
  Checkbox,
  FieldGroup,
  FieldRow,
  FormDialog,
  type MenuItems,
  None,
  Page,
  Section,
  SelectField,
  Table,
  TextField,
  type Values,
  visible,
} from "../ui";
import { Missing } from "../ui/Missing";
import {
  AddButton,
  DescriptionField,
  Device,
  Links,
  NameField,
  type Networking,
  nameAndDescription,
  tableOf,
  useNetworking,
} from "./parts";
import { create, remove, update } from "./requests";
import { ANYWHERE, portRange, trafficOf } from "./rules";
import { addressesOf, type Group, isIpv6, type Port, type Rule, type Topology, vmCount } from "./topology";

const DIRECTIONS = [
  { value: "ingress", label: "Inbound" },
  { value: "egress", label: "Outbound" },
];
const TRAFFIC = [
  { value: "tcp 22", label: "SSH (TCP 22)" },
  { value: "tcp 80", label: "HTTP (TCP 80)" },
  { value: "tcp 443", label: "HTTPS (TCP 443)" },
  { value: "icmp", label: "Ping (all ICMP)" },
  { value: "tcp", label: "Other TCP" },
  { value: "udp", label: "UDP" },
  { value: "any", label: "All traffic" },
];

const peerLabel = (direction: string): string => (direction === "ingress" ? "Source" : "Destination");

function rulesOf(group: Group, direction: string): Rule[] {
  return group.security_group_rules
    .filter((rule) => rule.direction === direction)
    .sort((one, other) => trafficOf(one).localeCompare(trafficOf(other), "en", { numeric: true }));
}

const versionNote = (rule: Rule): string => (rule.ethertype === "IPv6" ? " (IPv6)" : "");

function membersOf(topology: Topology, group: Group): Port[] {
  return topology.ports.filter((port) => port.security_groups.includes(group.id));
}

/** Its values are the ids in `groups`. */
export function GroupsField({ groups, isChosen }: { groups: Group[]; isChosen: (group: Group) => boolean }): ReactNode {
  return (
    <FieldGroup label="Security groups">
      {groups.map((group) => (
        <Checkbox key={group.id} name="groups" value={group.id} label={nameOf(group)} defaultChecked={isChosen(group)} />
      ))}
    </FieldGroup>
  );
}

function GroupForm({ group }: { group?: Group }): ReactNode {
  const api = useApi();
  const submit = (fields: object): Promise<unknown> =>
    group ? update(api, "security_group", group, fields) : create(api, "security_group", fields);
  return (
    <FormDialog
      title={group ? "Edit security group" : "Create security group"}
      description={!group && "A new group allows only outbound connections."}
      submit={group ? "Save" : "Create"}
      onSubmit={(values) => submit(nameAndDescription(values))}
    >
      <NameField item={group} />
      <DescriptionField item={group} />
    </FormDialog>
  );
}

function AddRule({ groups, group }: { groups: Group[]; group: Group }): ReactNode {
  const api = useApi();
  const [direction, setDirection] = useState("ingress");
  const [traffic, setTraffic] = useState("tcp 22");
  const [peer, setPeer] = useState("");
  const submit = (values: Values): Promise<unknown> => {
    const [protocol, ports = values.text("ports")] = traffic.split(" ");
    const ethertype = values.text("version") || (isIpv6(values.text("range")) ? "IPv6" : "IPv4");
    return create(api, "security_group_rule", {
      security_group_id: group.id,
      description: values.text("description"),
      direction,
      ethertype,
      protocol: protocol === "icmp" && ethertype === "IPv6" ? "ipv6-icmp" : protocol,
      ...(ports && portRange(ports)),
      ...(peer ? { remote_group_id: peer } : { remote_ip_prefix: values.text("range").trim() }),
    });
  };
  const peers = [
    { value: "", label: "An address range" },
    ...groups.map((other) => ({ value: other.id, label: `VMs in ${nameOf(other)}` })),
  ];
  return (
    <FormDialog title="Add rule" submit="Add" done="Rule added" onSubmit={submit}>
      <FieldRow>
        <SelectField
          label="Direction"
          options={DIRECTIONS}
          value={direction}
          onChange={(event) => setDirection(event.target.value)}
        />
        <SelectField label="Traffic" options={TRAFFIC} value={traffic} onChange={(event) => setTraffic(event.target.value)} />
      </FieldRow>
      {["tcp", "udp"].includes(traffic) && (
        <TextField label="Ports" name="ports" required hint="One port, or a range such as 8000-8080." />
      )}
      <SelectField label={peerLabel(direction)} options={peers} value={peer} onChange={(event) => setPeer(event.target.value)} />
      {peer ? (
        <SelectField label="IP version" name="version" options={["IPv4", "IPv6"]} />
      ) : (
        <RangeField label="Address range" ipv6 />
      )}
      <DescriptionField />
    </FormDialog>
  );
}

/** The pattern refuses a blank range, which the API would read as everywhere. */
export function RangeField({ label, ipv6 }: { label: string; ipv6?: boolean }): ReactNode {
  return (
    <TextField
      label={label}
      name="range"
      required
      pattern=".*\S.*"
      defaultValue={ANYWHERE}
      hint={`${ANYWHERE} is every IPv4 address${ipv6 ? ", and ::/0 every IPv6 address" : ""}.`}
    />
  );
}

function actions({ api, topology, opens, confirms }: Networking, group: Group): MenuItems {
  if (group.name === "default") return [];
  const loss = "Its rules are deleted, and so are the rules of other groups that refer to it.";
  return [
    opens(group, "Edit", <GroupForm group={group} />),
    membersOf(topology, group).length === 0 &&
      confirms(group, "Delete", nameOf(group), loss, () => remove(api, "security_group", group)),
  ];
}

export function Groups(): ReactNode {
  const networking = useNetworking();
  const { query, topology } = networking;
  const summary = (rule: Rule): string => {
    const peer = byId(topology.groups, rule.remote_group_id)?.name ?? rule.remote_ip_prefix ?? ANYWHERE;
    return trafficOf(rule) + (peer === ANYWHERE ? "" : ` from ${peer}`) + versionNote(rule);
  };
  return (
    <Page title="Security groups" buttons={<AddButton dialog={<GroupForm />}>Create security group</AddButton>}>
      <Table
        label="Security groups"
        filter
        {...tableOf(query, topology.groups)}
        actions={(group) => actions(networking, group)}
        empty={{ icon: Shield, title: "No security groups", text: "Security groups are the firewall of VMs." }}
        columns={[
          { header: "Name", cell: (group) => <Links page="security-groups" items={[group]} /> },
          { header: "Inbound", cell: (group) => rulesOf(group, "ingress").map(summary).join(", ") || <None>Nothing</None> },
          { header: "Description", cell: (group) => group.description || <None /> },
          { header: "VMs", width: 22, numeric: true, cell: (group) => vmCount(membersOf(topology, group)) },
        ]}
      />
    </Page>
  );
}

export function GroupPage(): ReactNode {
  const networking = useNetworking();
  const { api, query, topology, confirms } = networking;
  const group = byId(topology.groups, useParams().group);
  if (!group) return <Missing noun="security group" query={query} />;
  const members = membersOf(topology, group);
  const peer = (rule: Rule): string => {
    if (rule.remote_group_id)
      return `VMs in ${nameOf(byId(topology.groups, rule.remote_group_id) ?? { id: rule.remote_group_id })}${versionNote(rule)}`;
    return rule.remote_ip_prefix && !rule.remote_ip_prefix.endsWith("/0")
      ? rule.remote_ip_prefix
      : `Anywhere${versionNote(rule)}`;
  };
  const loss = "Open connections that only this rule allows are cut.";
  return (
    <Page
      title={nameOf(group)}
      description={visible(group.description)}
      menu={actions(networking, group)}
      buttons={<AddButton dialog={<AddRule groups={topology.groups} group={group} />}>Add rule</AddButton>}
    >
      {DIRECTIONS.map(({ value, label }) => (
        <Section key={value} title={`${label} rules`}>
          <Table
            label={`${label} rules`}
            {...tableOf(query, rulesOf(group, value))}
            rowName={(rule) => `${trafficOf(rule)}, ${peer(rule)}`}
            actions={(rule) => [
              confirms(rule, "Delete", `the rule ${trafficOf(rule)}`, loss, () => remove(api, "security_group_rule", rule)),
            ]}
            empty={{ icon: Shield, title: "No rules", text: `This group allows no ${label.toLowerCase()} connections.` }}
            columns={[
              { header: "Traffic", cell: trafficOf },
              { header: peerLabel(value), cell: peer },
              { header: "Description", cell: (rule) => rule.description || <None /> },
            ]}
          />
        </Section>
      ))}
      <Section title="Members" description={members.length > 0 && "A group cannot be deleted while it has members."}>
        <Table
          label="Members"
          {...tableOf(query, members)}
          empty={{ icon: Shield, title: "No members", text: "Choose a VM's security groups on its page." }}
          columns={[
            { header: "Name", cell: (port) => <Device topology={topology} port={port} /> },
            { header: "Address", cell: addressesOf },
            { header: "Network", cell: (port) => <Links page="networks" items={[byId(topology.networks, port.network_id)]} /> },
          ]}
          actions={() => []}
        />
      </Section>
    </Page>
  );
}
