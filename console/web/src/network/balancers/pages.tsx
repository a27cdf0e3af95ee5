import { Server, Split } from "lucide-react";
import type { ReactNode } from "react";
import { useParams } from "react-router";
import { byId, nameOf } from "../../api/openstack";
import {
  Amount,
  Badge,
  Button,
  Bytes,
  Facts,
  FormDialog,
  Menu,
  type MenuItems,
  None,
  Page,
  Section,
  Stat,
  Stats,
  Table,
  Time,
  type Tone,
  visible,
} from "../../ui";
import { Missing } from "../../ui/Missing";
import { detachItem, FloatingIpField } from "../FloatingIps";
import { AddButton, Links, type Networking, useNetworking } from "../parts";
import { attachFloatingIp } from "../requests";
import { type FloatingIp, gatewaysOf, isIpv6, type Topology } from "../topology";
import { AddListener, AddMember, AddMonitor, ALGORITHMS, CreateBalancer } from "./forms";
import {
  type Balancer,
  type Change,
  changesOf,
  isPending,
  type Listener,
  type Member,
  type Part,
  type Pool,
  useBalancers,
  useTree,
} from "./requests";

const HEALTH: Record<string, [string, Tone?]> = {
  ONLINE: ["Online", "good"],
  DEGRADED: ["Degraded", "warn"],
  ERROR: ["Failing", "bad"],
  DRAINING: ["Draining", "busy"],
  OFFLINE: ["Offline"],
  NO_MONITOR: ["Not monitored"],
};

function State({ part }: { part: Part }): ReactNode {
  if (isPending(part)) return <Badge tone="busy">Pending</Badge>;
  if (part.provisioning_status === "ERROR") return <Badge tone="bad">Error</Badge>;
  const [label, tone] = HEALTH[part.operating_status] ?? [part.operating_status];
  return <Badge tone={tone}>{label}</Badge>;
}

const STATE = { header: "State", width: 34, cell: (part: Part) => <State part={part} /> };
const idOf = (part: Part): string => part.id;
const portOf = (listener: Listener): string => `${listener.protocol} ${listener.protocol_port}`;
const endpointOf = ({ address, protocol_port }: Member): string =>
  `${isIpv6(address) ? `[${address}]` : address}:${protocol_port}`;

function floatingIp(topology: Topology, balancer: Balancer): FloatingIp | undefined {
  return topology.floatingIps.find((ip) => ip.port_id === balancer.vip_port_id);
}

function actions(networking: Networking, balancer: Balancer): MenuItems {
  const { api, topology, opens, confirms } = networking;
  const [ip, port] = [floatingIp(topology, balancer), byId(topology.ports, balancer.vip_port_id)];
  const attach = port && gatewaysOf(topology, port).length > 0 && (
    <FormDialog
      title="Attach floating IP"
      submit="Attach"
      onSubmit={(values) => attachFloatingIp(api, topology, port, values.text("floating"))}
    >
      <FloatingIpField topology={topology} port={port} />
    </FormDialog>
  );
  const loss = "Its connections end, and its listeners and pools are deleted. The project keeps its VMs and floating IPs.";
  return [
    ip ? detachItem(networking, ip, "Detach floating IP") : attach && opens(balancer, "Attach floating IP", attach),
    confirms(balancer, "Delete", nameOf(balancer), loss, () =>
      changesOf(api, balancer)("DELETE", `loadbalancers/${balancer.id}?cascade=true`),
    ),
  ];
}

function Balancers(): ReactNode {
  const [networking, query] = [useNetworking(), useBalancers()];
  const { topology } = networking;
  return (
    <Page
      title="Load balancers"
      buttons={
        <AddButton dialog={networking.query.data && <CreateBalancer topology={topology} />}>Create load balancer</AddButton>
      }
    >
      <Table<Balancer>
        label="Load balancers"
        filter
        query={query}
        rows={query.data}
        rowKey={idOf}
        rowName={nameOf}
        actions={(balancer) => actions(networking, balancer)}
        empty={{ icon: Split, title: "No load balancers", text: "A load balancer spreads connections over healthy VMs." }}
        columns={[
          { header: "Name", cell: (balancer) => <Links page="load-balancers" items={[balancer]} /> },
          STATE,
          { header: "Address", cell: (balancer) => balancer.vip_address },
          { header: "Floating IP", cell: (balancer) => floatingIp(topology, balancer)?.floating_ip_address ?? <None /> },
          { header: "Created", width: 44, cell: (balancer) => <Time value={balancer.created_at} /> },
        ]}
      />
    </Page>
  );
}

function PoolSection({ change, pool }: { change: Change; pool: Pool }): ReactNode {
  const { topology, opens, confirms } = useNetworking();
  const [{ monitor }, name] = [pool, visible(nameOf(pool))];
  const algorithm = ALGORITHMS.find(({ value }) => value === pool.lb_algorithm)?.label ?? pool.lb_algorithm;
  const checks = monitor
    ? `${monitor.type} check${monitor.url_path ? ` of ${monitor.url_path}` : ""} every ${monitor.delay} s`
    : "No health monitor";
  const add = opens(pool, "Add member", <AddMember change={change} topology={topology} pool={pool} />);
  const menu = [
    monitor
      ? confirms(monitor, "Stop monitoring", name, "Failed members get connections too.", () =>
          change("DELETE", `healthmonitors/${monitor.id}`),
        )
      : opens(pool, "Add health monitor", <AddMonitor change={change} pool={pool} />),
    confirms(pool, "Delete", name, "Its listeners lead to no members afterwards.", () => change("DELETE", `pools/${pool.id}`)),
  ];
  return (
    <Section
      title={`Pool ${name}`}
      description={`${pool.protocol} · ${algorithm} · ${checks}`}
      buttons={
        add && (
          <>
            <Button onClick={add.onSelect}>{add.label}</Button>
            <Menu label={`Actions for ${name}`} items={menu} />
          </>
        )
      }
    >
      <Table<Member>
        label={`Members of ${name}`}
        rows={pool.members}
        rowKey={idOf}
        rowName={endpointOf}
        actions={(member) => [
          confirms(member, "Remove", endpointOf(member), "It gets no new connections.", () =>
            change("DELETE", `pools/${pool.id}/members/${member.id}`),
          ),
        ]}
        empty={{ icon: Server, title: "No members", text: "Add the VMs that serve this pool's connections." }}
        columns={[
          { header: "Address", cell: endpointOf },
          STATE,
          { header: "Name", cell: (member) => member.name || <None /> },
          { header: "Weight", width: 22, numeric: true, cell: (member) => member.weight },
        ]}
      />
    </Section>
  );
}

function Details({ balancer }: { balancer: Balancer }): ReactNode {
  const [networking, query] = [useNetworking(), useTree(balancer.id)];
  const { api, topology, confirms } = networking;
  const { listeners, pools, stats } = query.data ?? {};
  const change = changesOf(api, balancer);
  return (
    <Page
      title={nameOf(balancer)}
      description={visible(balancer.description)}
      badge={<State part={balancer} />}
      menu={actions(networking, balancer)}
      buttons={
        <AddButton dialog={pools && <AddListener change={change} balancer={balancer} pools={pools} />}>Add listener</AddButton>
      }
    >
      <Facts
        facts={{
          Address: balancer.vip_address,
          "Floating IP": floatingIp(topology, balancer)?.floating_ip_address ?? null,
          Network: <Links page="networks" items={[byId(topology.networks, balancer.vip_network_id)]} />,
          ID: balancer.id,
        }}
      />
      <Stats>
        <Stat label="Open connections" value={stats && <Amount value={stats.active_connections} />} />
        <Stat label="All connections" value={stats && <Amount value={stats.total_connections} />} />
        <Stat label="Received" value={stats && <Bytes value={stats.bytes_in} />} />
        <Stat label="Sent" value={stats && <Bytes value={stats.bytes_out} />} />
      </Stats>
      <Section title="Listeners">
        <Table<Listener>
          label="Listeners"
          query={query}
          rows={listeners}
          rowKey={idOf}
          rowName={portOf}
          actions={(listener) => [
            confirms(listener, "Delete", portOf(listener), "The port closes. Its pool stays.", () =>
              change("DELETE", `listeners/${listener.id}`),
            ),
          ]}
          empty={{ icon: Split, title: "No listeners", text: "A listener accepts connections on one port." }}
          columns={[
            { header: "Port", cell: portOf },
            STATE,
            { header: "Pool", cell: ({ default_pool_id: id }) => (id ? nameOf(byId(pools, id) ?? { id }) : <None />) },
          ]}
        />
      </Section>
      {pools?.map((pool) => (
        <PoolSection key={pool.id} change={change} pool={pool} />
      ))}
    </Page>
  );
}

function BalancerPage(): ReactNode {
  const query = useBalancers();
  const balancer = byId(query.data, useParams().balancer);
  return balancer ? <Details balancer={balancer} /> : <Missing noun="load balancer" query={query} />;
}

export const PAGES = { list: <Balancers />, balancer: <BalancerPage /> };
