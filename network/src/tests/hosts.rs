//! What hosts get, and what their reports change.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use compute_protocol::plan::{Applied, FEATURE, Plan, Request};
use futures::future::join_all;
use ledger::Changes;
use openstack::testing::PROJECT;
use serde_json::json;
use store::RecordCondition;
use store::testing::Cluster;
use uuid::Uuid;

use super::Client;
use crate::Nic;

pub(super) struct Host {
    name: String,
    pub(super) request: Request,
    pub(super) plan: Plan,
}

impl Host {
    /// A host with one VM.
    pub(super) async fn new(client: &Client, number: u8, project: &str, nic: Nic) -> Self {
        let name = format!("h{number}");
        let (mut transaction, mut changes) = (client.service.begin().await.unwrap(), Changes::default());
        changes.put(
            crate::shared::host(&name),
            RecordCondition::Any,
            &json!({ "features": [FEATURE] }),
        );
        let nics = transaction.draft.prepare(project, false, &[nic], &[]).unwrap();
        transaction
            .draft
            .attach(&nics, Uuid::from_u128(number.into()), "vm", &name)
            .unwrap();
        client.service.commit(transaction, changes).await.unwrap();
        let request = Request {
            tunnel_address: Some(Ipv4Addr::new(198, 51, 100, number)),
            physical_networks: vec!["lan".into()],
            ..Request::default()
        };
        let mut host = Self {
            name,
            request,
            plan: Plan::default(),
        };
        host.poll(client).await;
        host
    }

    pub(super) async fn upgrade(&mut self, client: &Client) {
        use compute_protocol::{balancer, plan};
        self.request.features = [balancer::FEATURE, plan::IPV6_FEATURE, plan::ROUTING_FEATURE]
            .map(String::from)
            .into();
        self.poll(client).await;
    }

    /// Whether a new plan came.
    pub(super) async fn poll(&mut self, client: &Client) -> bool {
        let response = client.service.poll(&self.name, &self.request).await.unwrap();
        self.request.digest = response.digest;
        response.plan.map(|plan| self.plan = plan).is_some()
    }

    fn applied(&self) -> Vec<Applied> {
        let ips = self
            .plan
            .routers
            .iter()
            .flat_map(|router| &router.gateway)
            .flat_map(|gateway| &gateway.floating_ips);
        let ports = self.plan.ports.iter().map(|port| (port.id, port.generation));
        ports
            .chain(ips.map(|ip| (ip.id, ip.generation)))
            .map(|(id, generation)| Applied { id, generation })
            .collect()
    }
}

/// The hosts whose held polls a change ends.
async fn reached(client: &Client, hosts: &mut [Host], change: impl Future) -> Vec<usize> {
    let change = async {
        // The clock is paused, so it advances only once all polls are held.
        tokio::time::sleep(Duration::from_secs(1)).await;
        change.await
    };
    let (news, _) = tokio::join!(join_all(hosts.iter_mut().map(|host| host.poll(client))), change);
    (0..news.len()).filter(|at| news[*at]).collect()
}

#[tokio::test(start_paused = true)]
async fn of_200_hosts_a_change_reaches_only_those_that_need_it_and_idle_ones_write_nothing() {
    let cluster = Cluster::default();
    let (client, elsewhere) = (Client::new(&cluster, 11), Client::new(&cluster, 12));
    let service = client.service.clone();
    tokio::spawn(async move { service.follow().await });
    let mut ids = client.topology().await;
    let second = r#"
        201 $second POST networks
        201 $behind POST subnets {"network_id": "$second", "cidr": "10.1.0.0/24"}"#;
    client.run(&mut ids, second).await;
    let id = |name: &str| ids[name].parse().unwrap();
    let mut hosts = Vec::new();
    for (number, nic) in (1..).zip([
        Nic::Port(id("$port")),
        Nic::Network(id("$net"), None),
        Nic::Network(id("$second"), None),
    ]) {
        hosts.push(Host::new(&client, number, PROJECT, nic).await);
    }
    for number in 4..=200 {
        hosts.push(Host::new(&client, number, &format!("p{}", number % 20), Nic::Auto).await);
    }
    reached(&client, &mut hosts, async {}).await;
    let writes = cluster.metadata.commands().len();
    assert!(reached(&client, &mut hosts, async {}).await.is_empty());
    assert_eq!(cluster.metadata.commands().len(), writes);

    for (change, expected) in [
        ("204 - DELETE security-group-rules/$rule", &[0][..]),
        (r#"200 - PUT floatingips/$ip {"port_id": null}"#, &[0]),
        (r#"200 - PUT networks/$net {"name": "renamed"}"#, &[]),
        (r#"200 - PUT networks/$public {"mtu": 1400}"#, &[0, 1]),
        (
            r#"200 - PUT routers/$router/add_router_interface {"subnet_id": "$behind"}"#,
            &[0, 1, 2],
        ),
    ] {
        assert_eq!(
            reached(&client, &mut hosts, elsewhere.admin().run(&mut ids, change)).await,
            expected,
            "{change}"
        );
    }
    let mut peers: Vec<_> = hosts[2]
        .plan
        .networks
        .iter()
        .flat_map(|network| &network.peers)
        .map(|peer| peer.host.octets()[3])
        .collect();
    peers.sort_unstable();
    assert_eq!(peers, [1, 2], "the hosts of its router's other network");
}

#[tokio::test(start_paused = true)]
async fn plans_name_the_internal_ports_of_processes_that_come_and_go() {
    let cluster = Cluster::default();
    let (client, added) = (Client::new(&cluster, 11), Client::new(&cluster, 12));
    let [first, second] = [1, 2].map(|node| SocketAddr::from(([198, 51, 100, node], 7081)));
    let ids = client.topology().await;
    let mut host = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    client.service.close_ports(&[first]).await.unwrap();
    added.service.close_ports(&[second]).await.unwrap();
    host.poll(&client).await;
    assert_eq!(host.plan.internal_ports, [first, second]);
    assert!(!host.poll(&added).await, "all processes send the same plan");

    let writes = cluster.metadata.commands().len();
    added.service.close_ports(&[second]).await.unwrap();
    assert_eq!(cluster.metadata.commands().len(), writes);
    cluster.clock.advance_ms(2 * crate::internal_ports::EXPIRE_MS);
    added.service.close_ports(&[second]).await.unwrap();
    host.poll(&client).await;
    assert_eq!(host.plan.internal_ports, [second]);
}

#[tokio::test(start_paused = true)]
async fn sec_1_internal_ports_beyond_the_limit_are_closed_at_every_address() {
    let cluster = Cluster::default();
    let client = Client::new(&cluster, 11);
    let ids = client.topology().await;
    let mut host = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    let ports = (1..).take(crate::internal_ports::PORTS_MAX);
    let many = Vec::from_iter(ports.map(|port| SocketAddr::from(([198, 51, 100, 1], port))));
    client.service.close_ports(&many).await.unwrap();
    host.poll(&client).await;
    assert_eq!(host.plan.internal_ports, many);

    let one_more = [SocketAddr::from(([198, 51, 100, 2], 7081))];
    client.service.close_ports(&one_more).await.unwrap();
    host.poll(&client).await;
    assert_eq!(host.plan.internal_ports[0], SocketAddr::from(([0; 4], 7081)));
    assert_eq!(host.plan.internal_ports[1..], many);
    let writes = cluster.metadata.commands().len();
    client.service.close_ports(&one_more).await.unwrap();
    assert_eq!(cluster.metadata.commands().len(), writes);
}

#[tokio::test(start_paused = true)]
async fn sec_1_hosts_learn_whom_a_process_trusts_and_it_learns_which_hosts_those_are() {
    let client = Client::fresh();
    let service = &client.service;
    let (port, address) = (
        SocketAddr::from(([198, 51, 100, 9], 9000)),
        Ipv4Addr::new(198, 51, 100, 1),
    );
    let mut process = crate::TrustingProcess {
        name: "node 1".into(),
        listeners: vec![port],
        proxies: vec![(address.into(), 24), (Ipv4Addr::LOCALHOST.into(), 32)],
        vm_hosts: tokio::sync::watch::Sender::default(),
    };
    service.announce_proxies(&process).await.unwrap();
    assert_eq!(*process.vm_hosts.borrow(), Some([].into()), "a cluster without hosts");

    let ids = client.topology().await;
    let mut host = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    service.announce_proxies(&process).await.unwrap();
    host.poll(&client).await;
    let trust = compute_protocol::plan::Trust {
        ports: vec![port],
        proxies: vec!["198.51.100.0/24".parse().unwrap()],
    };
    assert_eq!(host.plan.trusts, [trust]);

    host.request.trusted_addresses = Some(vec![address]);
    host.poll(&client).await;
    service.announce_proxies(&process).await.unwrap();
    assert_eq!(*process.vm_hosts.borrow(), Some([address.into()].into()));
    assert_eq!(service.trusted_hosts().await.unwrap(), [("h1".to_owned(), address)]);

    process.proxies.clear();
    service.announce_proxies(&process).await.unwrap();
    host.poll(&client).await;
    assert_eq!(host.plan.trusts, []);
    assert_eq!(service.trusted_hosts().await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn sec_1_processes_and_hosts_beyond_the_limit_of_trusted_proxies_are_covered_too() {
    let cluster = Cluster::default();
    let client = Client::new(&cluster, 11);
    let (service, ids) = (&client.service, client.topology().await);
    let mut host = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    let process = |node: u8, proxies: u16| crate::TrustingProcess {
        name: format!("node {node}"),
        listeners: vec![SocketAddr::from(([198, 51, 100, node], 9000 + u16::from(node)))],
        proxies: (0..u32::from(proxies))
            .map(|number| (Ipv4Addr::from_bits((u32::from(node) << 24) + number).into(), 32))
            .collect(),
        vm_hosts: tokio::sync::watch::Sender::default(),
    };
    let processes = [process(10, 1), process(11, 20_000), process(12, 20_000)];
    for process in &processes {
        service.announce_proxies(process).await.unwrap();
    }
    host.poll(&client).await;
    let wanted = serde_json::json!([
        {"ports": ["198.51.100.10:9010"], "proxies": ["10.0.0.0/32"]},
        {"ports": ["0.0.0.0:9011", "0.0.0.0:9012"], "proxies": ["11.0.0.0/8", "12.0.0.0/8"]},
    ]);
    assert_eq!(serde_json::json!(host.plan.trusts), wanted);
    let writes = cluster.metadata.commands().len();
    service.announce_proxies(&processes[1]).await.unwrap();
    assert_eq!(cluster.metadata.commands().len(), writes);

    let names = ["a", "b"].map(|letter| letter.repeat(100 << 10));
    let (address, every_address) = (Ipv4Addr::new(10, 0, 0, 0), Ipv4Addr::UNSPECIFIED);
    let vm_hosts = async || {
        service.announce_proxies(&processes[0]).await.unwrap();
        Vec::from_iter(processes[0].vm_hosts.borrow().clone().unwrap())
    };
    for name in &names {
        service.note_trusted_host(name, &[address]).await.unwrap();
    }
    assert_eq!(vm_hosts().await, [every_address, address]);
    service.note_trusted_host(&names[0], &[]).await.unwrap();
    assert_eq!(
        vm_hosts().await,
        [every_address],
        "the second host has not reported again"
    );
    service.note_trusted_host(&names[1], &[address]).await.unwrap();
    cluster.clock.advance_ms(2 * crate::internal_ports::EXPIRE_MS);
    service.announce_proxies(&processes[0]).await.unwrap();
    assert_eq!(vm_hosts().await, [address]);
}

#[tokio::test(start_paused = true)]
async fn only_its_own_host_makes_a_port_or_floating_ip_active() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let mut own = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    let mut other = Host::new(&client, 2, PROJECT, Nic::Auto).await;
    let path = format!("floatingips/{}", ids["$ip"]);
    let report = async |host: &mut Host, applied: &[Applied]| {
        host.request.applied = applied.to_vec();
        host.poll(&client).await;
        let ip = client.get(&path).await["floatingip"].take();
        [ip["status"] == "ACTIVE", ip["port_details"]["status"] == "ACTIVE"]
    };
    let first = own.applied();
    assert_eq!(report(&mut other, &first).await, [false, false]);
    assert_eq!(report(&mut own, &first).await, [true, true]);
    client
        .run(&mut ids, r#"200 - PUT ports/$port {"name": "renamed"}"#)
        .await;
    assert_eq!(report(&mut own, &first).await, [true, true]);
    client
        .run(&mut ids, r#"200 - PUT ports/$port {"security_groups": []}"#)
        .await;
    assert_eq!(report(&mut own, &first).await, [true, false]);
    let second = own.applied();
    assert_eq!(report(&mut own, &second).await, [true, true]);
    assert_eq!(report(&mut own, &[]).await, [false, false]);
}

#[tokio::test(start_paused = true)]
async fn a_host_without_vlans_gets_no_port_in_one() {
    let client = Client::fresh();
    let mut host = Host::new(&client, 1, PROJECT, Nic::Auto).await;
    let vlan = json!({ "shared": true, "provider:network_type": "vlan", "provider:physical_network": "lan", "provider:segmentation_id": 7 });
    let network = client.admin().make("network", vlan).await;
    client
        .admin()
        .make("subnet", json!({ "network_id": network, "cidr": "192.0.2.0/24" }))
        .await;
    let attach = |draft: &mut crate::Draft| {
        let nics = draft.prepare(PROJECT, false, &[Nic::Network(network.parse().unwrap(), None)], &[])?;
        draft.attach(&nics, Uuid::from_u128(1), "vm", "h1")
    };
    assert!(
        client
            .service
            .change(attach)
            .await
            .unwrap_err()
            .to_string()
            .contains("network_type=vlan")
    );
    host.request.vlans = true;
    host.poll(&client).await;
    client.service.change(attach).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_plan_does_not_wait_for_the_write_queue() {
    let client = Client::fresh();
    let mut host = Host::new(&client, 1, PROJECT, Nic::Auto).await;
    (host.request.applied, host.request.digest) = (host.applied(), "older".into());
    let _busy = client.service.begin().await.unwrap();
    assert_eq!(
        tokio::time::timeout(Duration::from_secs(2), host.poll(&client)).await,
        Ok(true)
    );
}

#[tokio::test(start_paused = true)]
async fn each_switch_of_the_api_reaches_the_plan() {
    let client = Client::fresh();
    let mut ids = client.topology().await;
    let mut host = Host::new(&client, 1, PROJECT, Nic::Port(ids["$port"].parse().unwrap())).await;
    let table = r#"
        /groups/0/members ["10.0.0.5/32"] 201 - POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "remote_group_id": "$group"}
        /groups/0/members ["10.0.0.5/32","10.9.0.0/24"] 200 - PUT ports/$port {"allowed_address_pairs": [{"ip_address": "0.0.0.0/0"}, {"ip_address": "10.9.0.0/24"}]}
        /ports/0/filter/pairs/0/cidr "10.0.0.9/32" 200 - PUT ports/$port {"allowed_address_pairs": [{"ip_address": "10.0.0.9"}]}
        /ports/0/filter null 200 - PUT ports/$port {"port_security_enabled": false, "security_groups": [], "allowed_address_pairs": []}
        /ports/0/up false 200 - PUT ports/$port {"admin_state_up": false}
        /ports/0/up true 200 - PUT ports/$port {"admin_state_up": true}
        /ports/0/up false 200 - PUT networks/$net {"admin_state_up": false}
        /routers/0/gateway/snat false 200 - PUT routers/$router {"external_gateway_info": {"network_id": "$public", "enable_snat": false}}
        /routers/0/gateway/snat false 200 - PUT routers/$router {"external_gateway_info": {"network_id": "$public"}}
        /routers/0/interfaces [] 200 - PUT ports/$interface {"admin_state_up": false}
        /routers [] 200 - PUT routers/$router {"admin_state_up": false}"#;
    for row in table.trim().lines() {
        let words: Vec<_> = row.trim().splitn(3, ' ').collect();
        client.run(&mut ids, words[2]).await;
        host.poll(&client).await;
        assert_eq!(
            json!(host.plan).pointer(words[0]).unwrap().to_string(),
            words[1],
            "{row}"
        );
    }
}
