import { Network, Router as RouterIcon } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useParams } from "react-router";
import { useApi, useCan } from "../api";
import { byId, nameOf, optionOf } from "../api/openstack";
import {
  Button,
  Checkbox,
  Facts,
  FormDialog,
  type MenuItems,
  Page,
  Section,
  SelectField,
  Table,
  TextField,
  Time,
  useDialog,
  type Values,
} from "../ui";
import { Missing } from "../ui/Missing";
import { AddButton, Links, NameField, type Networking, tableOf, useNetworking } from "./parts";
import { connect, create, deleteRouter, disconnect, pathOf, update } from "./requests";
import {
  addressesOf,
  externalNetworks,
  floatingIpOf,
  isIpv6,
  isRouterPort,
  type Port,
  portsIn,
  portsOf,
  type Router,
  type Topology,
  unroutedSubnets,
} from "./topology";

function RouterForm({ topology, router }: { topology: Topology; router?: Router }): ReactNode {
  const api = useApi();
  const current = router?.external_gateway_info?.network_id ?? "";
  const [network_id, setNetwork] = useState(router ? current : (externalNetworks(topology)[0]?.id ?? ""));
  const held = router?.external_gateway_info?.external_fixed_ips ?? [];
  const heldIn = (subnet: string): object | undefined => held.find((ip) => ip.subnet_id === subnet);
  const submit = (values: Values): Promise<unknown> => {
    const chosen = values.list("subnets");
    const sameAddresses = chosen.length === held.length && chosen.every(heldIn);
    const external_fixed_ips = sameAddresses ? undefined : chosen.map((subnet_id) => heldIn(subnet_id) ?? { subnet_id });
    // Without it, the API would turn SNAT back on.
    const snat = network_id === current && router?.external_gateway_info?.enable_snat === false && { enable_snat: false };
    const fields = {
      name: values.text("name"),
      ...((network_id !== current || !sameAddresses) && {
        external_gateway_info: network_id ? { network_id, external_fixed_ips, ...snat } : null,
      }),
    };
    return router ? update(api, "router", router, fields) : create(api, "router", fields);
  };
  return (
    <FormDialog title={router ? "Edit router" : "Create router"} submit={router ? "Save" : "Create"} onSubmit={submit}>
      <NameField item={router} />
      <SelectField
        label="External network"
        hint="For outbound connections and floating IPs."
        value={network_id}
        onChange={(event) => setNetwork(event.target.value)}
        options={[
          ...topology.networks.filter((network) => network["router:external"]).map(optionOf),
          { value: "", label: "None" },
        ]}
      />
      {topology.subnets
        .filter((subnet) => subnet.network_id === network_id)
        .map(({ id, cidr }) => (
          <Checkbox
            key={id}
            name="subnets"
            value={id}
            label={`Gateway address in ${cidr}`}
            defaultChecked={!!heldIn(id)}
            hint={!isIpv6(cidr) && "Outbound connections leave from it instead of from each VM's host."}
          />
        ))}
    </FormDialog>
  );
}

function actions({ api, topology, opens, confirms }: Networking, router: Router): MenuItems {
  const loss = "VMs in its subnets lose their connections to other networks.";
  return [
    opens(router, "Edit", <RouterForm topology={topology} router={router} />),
    !topology.floatingIps.some((ip) => ip.router_id === router.id) &&
      confirms(router, "Delete", nameOf(router), loss, () => deleteRouter(api, router)),
  ];
}

function Gateway({ topology, router }: { topology: Topology; router: Router }): ReactNode {
  return <Links page="networks" items={[byId(topology.networks, router.external_gateway_info?.network_id)]} />;
}

export function Routers(): ReactNode {
  const networking = useNetworking();
  const { query, topology } = networking;
  const networks = (router: Router): ReactNode => {
    const ports = portsOf(topology, router.id).filter(isRouterPort);
    return <Links page="networks" items={topology.networks.filter(({ id }) => portsIn(ports, id).length > 0)} />;
  };
  return (
    <Page
      title="Routers"
      buttons={<AddButton dialog={query.data && <RouterForm topology={topology} />}>Create router</AddButton>}
    >
      <Table
        label="Routers"
        filter
        {...tableOf(query, topology.routers)}
        actions={(router) => actions(networking, router)}
        empty={{ icon: RouterIcon, title: "No routers", text: "A router connects subnets to each other and to the outside." }}
        columns={[
          { header: "Name", cell: (router) => <Links page="routers" items={[router]} /> },
          { header: "Networks", cell: networks },
          { header: "External network", cell: (router) => <Gateway topology={topology} router={router} /> },
          { header: "Created", width: 44, cell: (router) => <Time value={router.created_at} /> },
        ]}
      />
    </Page>
  );
}

function Routes({ router }: { router: Router }): ReactNode {
  const [{ api, confirms }, can, show] = [useNetworking(), useCan(), useDialog()];
  const text = (route: Router["routes"][number]): string => `${route.destination} via ${route.nexthop}`;
  // Starts from the current routes, so that a change made elsewhere meanwhile stays.
  const change = async (edit: (routes: Router["routes"]) => object[]): Promise<unknown> => {
    const { routes } = (await api.get<{ router: Router }>(pathOf("router", router.id))).router;
    return update(api, "router", router, { routes: edit(routes) });
  };
  const add = (values: Values): Promise<unknown> =>
    change((routes) => [...routes, { destination: values.text("destination").trim(), nexthop: values.text("nexthop").trim() }]);
  const form = (
    <FormDialog title="Add route" submit="Add" onSubmit={add}>
      <TextField label="Destination" name="destination" required hint="An address range." />
      <TextField label="Next hop" name="nexthop" required hint="An address in one of the router's subnets." />
    </FormDialog>
  );
  return (
    <Section title="Extra routes" buttons={can("network:write") && <Button onClick={() => show(form)}>Add route</Button>}>
      <Table
        label="Extra routes"
        rows={router.routes}
        rowKey={text}
        actions={(route) => [
          confirms({ ...router, id: text(route) }, "Remove", text(route), "Connections over this route end.", () =>
            change((routes) => routes.filter((other) => text(other) !== text(route))),
          ),
        ]}
        empty={{ icon: RouterIcon, title: "No extra routes", text: "A route leads a range to a VM, such as a VPN gateway." }}
        columns={[
          { header: "Destination", cell: (route) => route.destination },
          { header: "Next hop", cell: (route) => route.nexthop },
        ]}
      />
    </Section>
  );
}

export function RouterPage(): ReactNode {
  const networking = useNetworking();
  const { api, query, topology, confirms } = networking;
  const router = byId(topology.routers, useParams().router);
  if (!router) return <Missing noun="router" query={query} />;
  const subnetId = (port: Port): string => port.fixed_ips[0]?.subnet_id ?? "";
  const range = (port: Port): string => byId(topology.subnets, subnetId(port))?.cidr ?? addressesOf(port);
  const isNeeded = (port: Port): boolean =>
    portsIn(topology.ports, subnetId(port)).some((other) => floatingIpOf(topology, other)?.router_id === router.id);
  const floatingIps = topology.floatingIps.filter((ip) => ip.router_id === router.id).length;
  const free = unroutedSubnets(topology).map((subnet) => ({ value: subnet.id, label: `${nameOf(subnet)} (${subnet.cidr})` }));
  const form = (
    <FormDialog title="Connect subnet" submit="Connect" onSubmit={(values) => connect(api, router.id, values.text("subnet"))}>
      <SelectField label="Subnet" name="subnet" options={free} />
    </FormDialog>
  );
  return (
    <Page
      title={nameOf(router)}
      menu={actions(networking, router)}
      buttons={free.length > 0 && <AddButton dialog={form}>Connect subnet</AddButton>}
    >
      <Facts
        facts={{
          "External network": <Gateway topology={topology} router={router} />,
          "Gateway address": router.external_gateway_info?.external_fixed_ips?.map((ip) => ip.ip_address).join(", ") ?? null,
          "Floating IPs": floatingIps,
          Created: <Time value={router.created_at} />,
          ID: router.id,
        }}
      />
      <Section
        title="Subnets"
        description={floatingIps > 0 && "Detach a subnet's floating IPs to disconnect it or to delete the router."}
      >
        <Table
          label="Subnets"
          {...tableOf(query, portsOf(topology, router.id).filter(isRouterPort))}
          rowName={range}
          actions={(port) => [
            !isNeeded(port) &&
              confirms(port, "Disconnect", range(port), "VMs in this subnet lose their connections to other networks.", () =>
                disconnect(api, port),
              ),
          ]}
          empty={{
            icon: Network,
            title: "No subnets",
            text: "Connect a subnet, or choose this router when you create a network.",
          }}
          columns={[
            { header: "Network", cell: (port) => <Links page="networks" items={[byId(topology.networks, port.network_id)]} /> },
            { header: "Range", cell: range },
            { header: "Router address", cell: addressesOf },
          ]}
        />
      </Section>
      <Routes router={router} />
    </Page>
  );
}
