//! Load balancers with a real HAProxy.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use compute_protocol::balancer::*;
use compute_protocol::plan::{Plan, Route};
use datapath::Datapath;

use crate::plans::*;
use crate::traffic::*;
use crate::world::*;

fn member(address: &str) -> Target {
    Target {
        address: (ip(address), 80).into(),
        weight: 1,
        backup: false,
        monitor_address: None,
        monitor_port: None,
    }
}

/// A balancer on host 1, and a member on host 2.
fn world() -> Option<(Plan, Host, Place)> {
    if !datapath::features().iter().any(|feature| feature == FEATURE) {
        skip("haproxy is missing");
        return None;
    }
    isolated().then_some(())?;
    let (one, two, mut plan) = (
        Host::new(1),
        Host::new(2),
        cluster(&[(1, 1, "10.0.0.11"), (2, 1, "10.0.0.12")]),
    );
    add_router(&mut plan, "lan");
    set_floating_ips(&mut plan, &[("203.0.113.50", 0)]);
    let routes = vec![Route {
        destination: cidr("0.0.0.0/0").widen(),
        nexthop: ip("10.0.0.1").into(),
    }];
    plan.balancers.push(Balancer {
        id: id(1),
        generation: 1,
        address: ip("10.0.0.11").into(),
        on_link: vec![cidr("10.0.0.0/24").widen()],
        routes,
        listeners: Vec::new(),
    });
    one.apply(&plan);
    one.set_lease(true);
    plan.balancers[0].listeners.push(Listener {
        id: id(2),
        frontend: Frontend {
            protocol: Protocol::Tcp,
            port: 80,
            connection_limit: Some(50_000),
            client_timeout_ms: 0,
            connect_timeout_ms: 9000,
            member_timeout_ms: 90_000,
            headers: [].into(),
        },
        backend: Some(Backend {
            protocol: Protocol::Tcp,
            algorithm: Algorithm::SourceIp,
            persistence: Some(Persistence::SourceIp),
        }),
        check: None,
        members: [(id(3), member("10.0.0.12"))].into(),
    });
    let [guest] = two.start(&plan);
    Some((plan, one, guest))
}

fn listen(guest: &Place, port: u16) -> TcpListener {
    let server = guest.enter(|| TcpListener::bind(("0.0.0.0", port))).unwrap();
    socket2::SockRef::from(&server).set_read_timeout(Some(LONG)).unwrap();
    server
}

fn head(stream: &mut TcpStream, end: &str) -> String {
    let (mut text, mut byte) = (String::new(), [0]);
    while !text.ends_with(end) {
        stream.read_exact(&mut byte).unwrap();
        text.push(byte[0].into());
    }
    text
}

#[test]
fn a_balancer_keeps_its_connections_and_needs_the_lease() {
    let Some((mut plan, host, guest)) = world() else { return };
    host.apply(&plan);
    let connection = OUTSIDE.connect(&guest, "203.0.113.50", 80);
    assert_eq!(connection.carries(1 << 20).source(), "10.0.0.11");
    plan.balancers[0].listeners[0].members.insert(
        id(4),
        Target {
            backup: true,
            ..member("10.0.0.13")
        },
    );
    let host = host.restarted();
    host.apply(&plan);
    connection.carries(1);
    assert_eq!(
        host.call(Datapath::status).balancers[&id(1)].statistics[&id(2)].total_connections,
        1
    );
    assert!(
        OUTSIDE
            .sh("ps -C haproxy -o uid=,stat=")
            .lines()
            .all(|line| line.contains('Z') || !line.trim().starts_with("0 "))
    );
    let has_exited = || {
        OUTSIDE
            .sh("ps -C haproxy -o stat=")
            .lines()
            .all(|line| line.starts_with('Z'))
    };
    OUTSIDE.sh("pkill -KILL haproxy");
    until(has_exited);
    host.call(Datapath::repair).unwrap();
    let connection = OUTSIDE.connect(&guest, "203.0.113.50", 80);
    host.set_lease(false);
    connection.has_ended();
    host.apply(&Plan::default());
    until(has_exited);
    assert_eq!(OUTSIDE.sh("find /run/halo-balancers /run/host1 -mindepth 1"), "");
}

#[test]
fn members_get_the_clients_address_and_a_checks_text_unchanged() {
    let Some((mut plan, host, guest)) = world() else { return };
    let (server, checked) = (listen(&guest, 80), listen(&guest, 81));
    for (protocol, start) in [
        (Protocol::Proxy, "PROXY TCP4 203.0.113.1 "),
        (Protocol::ProxyV2, "\r\n\r\n\0\r\nQUIT\n"),
        (Protocol::Http, "GET /"),
    ] {
        let listener = &mut plan.balancers[0].listeners[0];
        (listener.frontend.protocol, listener.frontend.headers) =
            (Protocol::Http, [Header::For, Header::Port, Header::Proto].into());
        listener.backend = Some(Backend {
            protocol,
            algorithm: Algorithm::LeastConnections,
            persistence: Some(Persistence::HttpCookie),
        });
        host.apply(&plan);
        until(|| OUTSIDE.sh("ps -C haproxy -o stat= | grep -vc Z") == "1\n");
        let mut client = OUTSIDE.dial("203.0.113.50", 80, LONG).unwrap();
        client.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
        assert!(head(&mut server.accept().unwrap().0, "x-forwarded-for: 203.0.113.1").starts_with(start));
    }
    let (listener, path) = (&mut plan.balancers[0].listeners[0], r#"/"$HOME"'\%[src]#"#);
    listener.members.insert(
        id(3),
        Target {
            monitor_port: Some(81),
            monitor_address: Some(ip("10.0.0.12").into()),
            ..member("10.0.0.12")
        },
    );
    let http = HttpCheck {
        method: "HEAD".into(),
        path: path.into(),
        is_1_1: true,
        host: None,
        expected: vec![(200, 200)],
    };
    listener.check = Some(Check {
        delay_s: 5,
        timeout_s: 60,
        rise: 1,
        fall: 1,
        http: Some(http),
    });
    host.apply(&plan);
    assert_eq!(
        head(&mut checked.accept().unwrap().0, "\r\n"),
        format!("HEAD {path} HTTP/1.1\r\n")
    );
    let is_down = || {
        host.call(Datapath::repair).unwrap();
        host.call(Datapath::status).balancers[&id(1)].down.contains(&id(3))
    };
    until(is_down);
    plan.balancers[0].listeners[0].frontend.connection_limit = None;
    host.apply(&plan);
    assert!(is_down());
    plan.balancers[0].listeners[0].check = None;
    host.apply(&plan);
    assert!(!is_down());
}
