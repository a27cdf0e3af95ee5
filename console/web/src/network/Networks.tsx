import { EthernetPort, Network as NetworkIcon } from "lucide-react";
import type { ReactNode } from "react";
import { useParams } from "react-router";
import { byId, nameOf } from "../api/openstack";
import { Badge, Facts, type MenuItems, None, Page, Section, Table, Time, visible } from "../ui";
import { Missing } from "../ui/Missing";
import { AddSubnet, CreateNetwork, EditNetwork, EditSubnet, IPV6_MODES } from "./NetworkForms";
import { AddButton, Device, Links, type Networking, tableOf, useNetworking } from "./parts";
import { deleteNetworkOrSubnet, remove } from "./requests";
import {
  addressesOf,
  isBalancerPort,
  isInfrastructure,
  isInUse,
  isRouterPort,
  isVmPort,
  type Network,
  type Port,
  portsIn,
  routersOf,
  type Subnet,
  vmCount,
} from "./topology";

function Type({ network }: { network: Network }): ReactNode {
  return <Badge>{network["router:external"] ? "External" : network.shared ? "Shared" : "Private"}</Badge>;
}

function portType(port: Port): string {
  if (isBalancerPort(port)) return "Load balancer";
  if (port.device_owner === "network:router_gateway") return "Router gateway";
  if (isInfrastructure(port)) return isRouterPort(port) ? "Router" : "Service";
  return isVmPort(port) ? "VM" : "Reserved";
}

function actions({ api, topology, opens, confirms }: Networking, item: Network | Subnet): MenuItems {
  const loss = `${"cidr" in item ? "The subnet is" : "The network and its subnets are"} disconnected from all routers and deleted.`;
  return [
    opens(item, "Edit", "cidr" in item ? <EditSubnet subnet={item} /> : <EditNetwork network={item} />),
    !isInUse(topology, item.id) && confirms(item, "Delete", nameOf(item), loss, () => deleteNetworkOrSubnet(api, item)),
  ];
}

export function Networks(): ReactNode {
  const networking = useNetworking();
  const { query, topology } = networking;
  return (
    <Page
      title="Networks"
      buttons={<AddButton dialog={query.data && <CreateNetwork topology={topology} />}>Create network</AddButton>}
    >
      <Table
        label="Networks"
        filter
        {...tableOf(query, topology.networks)}
        actions={(network) => actions(networking, network)}
        empty={{ icon: NetworkIcon, title: "No networks", text: "The project's first VM gets a private network automatically." }}
        columns={[
          { header: "Name", cell: (network) => <Links page="networks" items={[network]} /> },
          {
            header: "Subnets",
            cell: (network) => network.subnets.map((id) => byId(topology.subnets, id)?.cidr).join(", ") || <None />,
          },
          { header: "Type", width: 30, cell: (network) => <Type network={network} /> },
          { header: "Router", cell: (network) => <Links page="routers" items={routersOf(topology, network.id)} /> },
          { header: "VMs", width: 22, numeric: true, cell: (network) => vmCount(portsIn(topology.ports, network.id)) },
        ]}
      />
    </Page>
  );
}

export function NetworkPage(): ReactNode {
  const networking = useNetworking();
  const { api, query, topology, confirms } = networking;
  const network = byId(topology.networks, useParams().network);
  if (!network) return <Missing noun="network" query={query} />;
  const own = network.project_id === topology.project;
  return (
    <Page
      title={nameOf(network)}
      description={visible(network.description)}
      badge={<Type network={network} />}
      menu={actions(networking, network)}
      buttons={own && <AddButton dialog={<AddSubnet topology={topology} network={network} />}>Add subnet</AddButton>}
    >
      <Facts
        facts={{
          MTU: network.mtu,
          "Port security": network.port_security_enabled ? "On" : "Off",
          Created: <Time value={network.created_at} />,
          ID: network.id,
          "Physical network": network["provider:physical_network"] ?? false,
        }}
      />
      <Section title="Subnets">
        <Table
          label="Subnets"
          {...tableOf(
            query,
            topology.subnets.filter((subnet) => subnet.network_id === network.id),
          )}
          actions={(subnet) => actions(networking, subnet)}
          empty={{ icon: NetworkIcon, title: "No subnets", text: "VMs can join this network once it has a subnet." }}
          columns={[
            { header: "Name", cell: nameOf },
            { header: "Range", cell: (subnet) => subnet.cidr },
            { header: "Gateway", cell: (subnet) => subnet.gateway_ip ?? <None /> },
            { header: "Router", cell: (subnet) => <Links page="routers" items={routersOf(topology, subnet.id)} /> },
            {
              header: "DNS",
              cell: (subnet) => subnet.dns_nameservers.join(", ") || (subnet.enable_dhcp ? "Built in" : <None />),
            },
            {
              header: "DHCP",
              width: 38,
              cell: (subnet) =>
                subnet.enable_dhcp ? (IPV6_MODES.find(({ value }) => value === subnet.ipv6_address_mode)?.label ?? "On") : "Off",
            },
          ]}
        />
      </Section>
      <Section
        title="Ports"
        description={own && isInUse(topology, network.id) && "A network cannot be deleted while it is in use."}
      >
        <Table
          label="Ports"
          {...tableOf(query, portsIn(topology.ports, network.id))}
          actions={(port) => [
            !port.device_id &&
              confirms(port, "Delete", nameOf(port), "The port's addresses are released.", () => remove(api, "port", port)),
          ]}
          empty={{ icon: EthernetPort, title: "No ports", text: "No VM of this project is attached to this network." }}
          columns={[
            { header: "Used by", cell: (port) => <Device topology={topology} port={port} /> },
            { header: "Address", cell: addressesOf },
            { header: "Type", cell: portType },
            { header: "MAC address", cell: (port) => port.mac_address },
          ]}
        />
      </Section>
    </Page>
  );
}
