//! Tests of the metadata service, in which loopback addresses represent VMs.

use compute_protocol::Port;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

use super::*;

const HOSTNAME: &str = "GET /latest/meta-data/hostname HTTP/1.0";

impl Site {
    /// Runs VM `number` at 127.0.0.`address`.
    async fn guest(&self, number: u8, in_network: u8, address: u8) -> Port {
        let mut vm = self.machine(number);
        (vm.ports[0].network, vm.ports[0].address) = (network(in_network).id, [127, 0, 0, address].into());
        self.service.want(vm.clone());
        self.service.until_told(vm.id, &Event::Running).await;
        vm.ports[0]
    }

    async fn connect(&self, port: Port) -> TcpStream {
        let listener = || self.networks.state().listeners.get(&port.network).copied();
        eventually("a listener", async || listener().is_some()).await;
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind((port.address, 0).into()).expect("a loopback address");
        socket
            .connect(listener().expect("a listener"))
            .await
            .expect("it listens")
    }

    /// The response; empty if the connection is closed without one.
    async fn ask(&self, port: Port, head: &str) -> String {
        let (mut socket, mut response) = (self.connect(port).await, Vec::new());
        let _ = socket.write_all(format!("{head}\r\n\r\n").as_bytes()).await;
        let _ = socket.shutdown().await;
        let _ = socket.read_to_end(&mut response).await;
        String::from_utf8(response).expect("text")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn network_and_address_alone_identify_the_vm() {
    let site = Site::new().await;
    let _agent = site.agent();
    let ports = [
        site.guest(1, 7, 11).await,
        site.guest(2, 7, 12).await,
        site.guest(3, 8, 11).await,
    ];
    let forged = format!(
        "{HOSTNAME}\r\nX-Forwarded-For: 127.0.0.12\r\nX-Instance-ID: {}",
        machine(2).id
    );
    for (port, name) in ports.into_iter().zip(["vm-1", "vm-2", "vm-3"]) {
        assert!(site.ask(port, &forged).await.ends_with(name));
    }
    let stranger = Port {
        address: ports[1].address,
        ..ports[2]
    };
    assert_eq!(site.ask(stranger, HOSTNAME).await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_is_current_and_needs_no_cluster_after_a_restart() {
    let site = Site::new().await;
    let agent = site.agent();
    let port = site.guest(1, 7, 11).await;
    site.service.edit(machine(1).id, |row| row.hostname = "renamed".into());
    eventually("the new name", async || {
        site.ask(port, HOSTNAME).await.ends_with("renamed")
    })
    .await;
    drop(agent);
    site.service.rows().away = true;
    site.networks.state().plan = None;
    site.networks.state().listeners.clear();
    let _agent = site.agent();
    assert!(site.ask(port, HOSTNAME).await.ends_with("renamed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_vm_exhausts_only_its_own_limits() {
    let site = Site::new().await;
    let _agent = site.agent();
    let (greedy, other) = (site.guest(1, 7, 11).await, site.guest(2, 7, 12).await);
    let mut idle = Vec::new();
    for _ in 0..16 {
        idle.push(site.connect(greedy).await);
    }
    assert_eq!(site.ask(greedy, HOSTNAME).await, "");
    let long = format!("{HOSTNAME}\r\nX: {}", "x".repeat(20_000));
    for (head, status) in [
        (HOSTNAME, " 200 "),
        (&long, " 431 "),
        ("GET /x HTTP/1.1", " 404 "),
        ("PUT / HTTP/1.1", " 405 "),
    ] {
        assert!(site.ask(other, head).await.contains(status), "{status}");
    }
    for socket in &mut idle {
        assert_eq!(
            socket.read(&mut [0]).await.unwrap(),
            0,
            "the server closes idle connections"
        );
    }
    assert!(site.ask(greedy, HOSTNAME).await.ends_with("vm-1"));
}
