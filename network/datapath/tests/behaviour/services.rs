//! DHCP, DNS and the metadata address.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Instant;

use compute_protocol::Mac;
use compute_protocol::plan::{Port, Route};
use datapath::{Datapath, RESOLVER_PORT};

use crate::plans::*;
use crate::traffic::*;
use crate::world::*;

#[track_caller]
pub(crate) fn eventually(condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < LONG);
    }
}

/// Requests the port's address, and returns the options of the acknowledgement.
#[track_caller]
pub(crate) fn lease(guest: &Place, port: &Port) -> BTreeMap<u8, Vec<u8>> {
    let (socket, address) = (guest.udp(68), port.addresses[0].octets());
    let header = [1, 1, 6, 0, 1, 2, 3, 4, 0, 0, 0x80, 0];
    let options = [99, 130, 83, 99, 53, 1, 3, 55, 5, 3, 6, 12, 15, 121, 50, 4];
    let request = [
        &header[..],
        &[0; 16],
        &port.mac.0,
        &[0; 202],
        &options,
        &address,
        &[255],
    ]
    .concat();
    guest.send_frames(&[udp_broadcast(port.mac, "0.0.0.0", (68, 67), &request)]);
    let response = receive(&socket, LONG).unwrap();
    assert_eq!(response[16..20], address);
    let (mut options, mut rest) = (BTreeMap::new(), &response[240..]);
    while let [code @ ..=254, length, tail @ ..] = rest {
        options.insert(*code, tail[..usize::from(*length)].to_vec());
        rest = &tail[usize::from(*length)..];
    }
    options
}

#[track_caller]
fn resolve(guest: &Place, name: &str) -> Option<Ipv4Addr> {
    let mut query = vec![0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    query.extend(
        name.split('.')
            .flat_map(|label| [label.len() as u8].into_iter().chain(label.bytes())),
    );
    query.extend([0, 0, 1, 0, 1]);
    let socket = guest.udp(0);
    socket.send_to(&query, "10.0.0.2:53").unwrap();
    let response = receive(&socket, LONG).unwrap();
    (response[7] > 0).then(|| (*response.last_chunk::<4>().unwrap()).into())
}

#[test]
fn dhcp_follows_the_plan() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.1.12")]));
    plan.groups.clear();
    let [a, b] = host.start(&plan);
    let options = lease(&a, &plan.ports[0]);
    assert_eq!(
        [3, 6, 12].map(|code| &options[&code][..]),
        [&[10, 0, 0, 1], &[10, 0, 0, 2], b"vm11"]
    );
    assert_eq!(options[&15], b"halo.internal");
    assert_eq!(resolve(&a, "vm12.halo.internal"), Some(ip("10.0.1.12")));
    let network = &mut plan.networks[0];
    network.mtu = 1400;
    network.subnets[1].name_servers = vec![ip(FAR)];
    network.subnets[1].routes = vec![Route {
        destination: cidr("11.0.0.0/8"),
        nexthop: ip("10.0.1.9"),
    }];
    host.apply(&plan);
    let options = lease(&b, &plan.ports[1]);
    assert_eq!(options[&6], ip(FAR).octets());
    assert_eq!(options[&26], 1400_u16.to_be_bytes());
    assert_eq!(
        options[&121],
        [
            32, 169, 254, 169, 254, 10, 0, 1, 2, 24, 10, 0, 0, 0, 0, 0, 0, 8, 11, 10, 0, 1, 9, 0, 10, 0, 1, 1
        ]
    );

    // The address goes to a new port while the old tap is still there.
    (plan.ports[0].id, plan.ports[0].mac) = (id(99), Mac([2; 6]));
    let [successor] = host.start(&plan);
    lease(&successor, &plan.ports[0]);
    let pid = OUTSIDE.sh("pid=$(cat /run/host1/*/pid); kill -9 $pid; printf $pid");
    eventually(|| OUTSIDE.sh(&format!("cat /proc/{pid}/stat")).contains(") Z "));
    host.restarted().call(Datapath::repair).unwrap();
    lease(&b, &plan.ports[1]);
}

#[test]
fn many_subnets_do_not_crowd_out_other_options() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11")]));
    plan.ports[0].hostname = "x".repeat(63);
    for number in 1..40 {
        add_subnet(&mut plan, 1, &format!("10.0.{number}.0"));
    }
    let [a] = host.start(&plan);
    let options = lease(&a, &plan.ports[0]);
    assert!(options[&121].ends_with(&[24, 10, 0, 18, 0, 0, 0, 0, 0, 10, 0, 0, 1]));
    assert!([3, 6, 12, 26].iter().all(|code| options.contains_key(code)));
}

#[test]
fn the_dns_server_0_0_0_0_means_none() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11")]));
    plan.networks[0].subnets[0].name_servers = vec![Ipv4Addr::UNSPECIFIED];
    let [a] = host.start(&plan);
    assert_eq!(lease(&a, &plan.ports[0]).get(&6), None);
}

#[test]
fn outside_names_resolve_only_behind_a_gateway() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11"), (2, 1, "10.0.0.12")]));
    host.place.sh(&format!(
        "dnsmasq -C /dev/null -R -z -a 127.0.0.53 --host-record=far.example,{FAR}"
    ));
    let [a] = host.start(&plan);
    assert_eq!(resolve(&a, "vm12"), Some(ip("10.0.0.12")));
    assert_eq!(resolve(&a, "far.example"), None);
    add_router(&mut plan, "local");
    host.restarted().apply(&plan);
    assert_eq!(resolve(&a, "far.example"), Some(ip(FAR)));
    // A forwarder that closes its socket when links change does not always open it again.
    let inode = format!("ss -Hlune 'sport = {RESOLVER_PORT}' | grep -o 'ino:[0-9]*'");
    let socket = || host.place.sh(&inode);
    let before = socket();
    host.place.sh("ip link delete $(ip link | grep -o 'halo-d[0-9a-f]*')");
    host.apply(&plan);
    assert_eq!((resolve(&a, "far.example"), socket()), (Some(ip(FAR)), before));
    plan.ports[1].hostname = "renamed".into();
    host.apply(&plan);
    eventually(|| resolve(&a, "renamed").is_some());
    plan.routers[0].gateway = None;
    plan.ports[1].hostname = "wpad".into();
    host.apply(&plan);
    eventually(|| resolve(&a, "renamed").is_none());
    assert_eq!(resolve(&a, "wpad"), None);
    assert_eq!(resolve(&a, "far.example"), None);
}

#[test]
fn a_metadata_peer_address_identifies_its_port() {
    if !isolated() {
        return;
    }
    let (host, mut plan) = (Host::new(1), cluster(&[(1, 1, "10.0.0.11"), (1, 1, "10.0.1.12")]));
    add_router(&mut plan, "local");
    plan.groups.clear();
    plan.ports[1].filter = None;
    plan.networks[0].subnets[1].dhcp = None;
    let [a, b] = host.start(&plan);
    let (network, _) = host.call(Datapath::metadata_networks).pop_first().unwrap();
    let listener = host.call(|datapath| datapath.metadata_listener(network)).unwrap();
    let peer = |guest: &Place, wait| {
        guest
            .dial("169.254.169.254", 80, wait)
            .map(|_| listener.accept().unwrap().1.ip().to_string())
    };
    assert_eq!(peer(&b, LONG).unwrap(), "10.0.1.12");
    assert_eq!(peer(&a, LONG).unwrap(), "10.0.0.11");
    b.sh(&format!(
        "ip link set eth0 address {}; ip address add 10.0.0.11 dev eth0
         ip neighbour replace 10.0.1.1 lladdr 2:1:1:1:1:1 dev eth0
         ip route replace default via 10.0.1.1 src 10.0.0.11",
        plan.ports[0].mac
    ));
    assert_eq!(peer(&b, SHORT), None);
    a.sh("ip route replace default via 10.0.0.2");
    assert_eq!(peer(&a, LONG).unwrap(), "10.0.0.11");
}
