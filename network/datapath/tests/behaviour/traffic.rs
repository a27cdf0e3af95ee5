//! Connections, datagrams and raw frames between namespaces. A slow computer cannot fail these checks: what must
//! arrive gets a long time, and what must not a short one.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::time::Duration;

use compute_protocol::Mac;
use socket2::{Domain, Socket, Type};

use crate::plans::ip;
use crate::world::Place;

pub(crate) const LONG: Duration = Duration::from_secs(10);
pub(crate) const SHORT: Duration = Duration::from_millis(60);

pub(crate) struct Connection {
    client: TcpStream,
    server: TcpStream,
}

impl Place {
    pub(crate) fn dial(&self, address: &str, port: u16, wait: Duration) -> Option<TcpStream> {
        self.enter(|| TcpStream::connect_timeout(&(address.parse::<std::net::IpAddr>().unwrap(), port).into(), wait))
            .ok()
    }

    fn try_connect(&self, to: &Place, address: &str, port: u16, wait: Duration) -> Option<Connection> {
        let listener = to
            .enter(|| TcpListener::bind((if address.contains(':') { "::" } else { "0.0.0.0" }, port)))
            .unwrap();
        socket2::SockRef::from(&listener).set_read_timeout(Some(wait)).unwrap();
        let client = self.dial(address, listener.local_addr().unwrap().port(), wait)?;
        Some(Connection {
            client,
            server: listener.accept().ok()?.0,
        })
    }

    /// Port 0 is any port.
    #[track_caller]
    pub(crate) fn connect(&self, to: &Place, address: &str, port: u16) -> Connection {
        self.try_connect(to, address, port, LONG).expect("a connection")
    }

    #[track_caller]
    pub(crate) fn cannot_connect(&self, to: &Place, address: &str, port: u16) {
        assert!(self.try_connect(to, address, port, SHORT).is_none(), "connected");
    }

    pub(crate) fn udp(&self, port: u16) -> UdpSocket {
        self.enter(|| UdpSocket::bind(("0.0.0.0", port))).unwrap()
    }

    pub(crate) fn send(&self, address: &str, port: u16, payload: &[u8]) {
        self.udp(0).send_to(payload, (address, port)).unwrap();
    }

    /// In Python, because a link-layer address needs `unsafe` in Rust.
    pub(crate) fn send_frames(&self, frames: &[Vec<u8>]) {
        self.sh(&format!(
            "python3 -ISc 'from _socket import *\nout = socket(AF_PACKET, SOCK_RAW)\n\
             for frame in {frames:?}: out.sendto(bytes(frame), (\"eth0\", 0))'"
        ));
    }

    /// Receives the frames of all links.
    pub(crate) fn capture(&self) -> UdpSocket {
        let all = i32::from(3_u16.to_be());
        self.enter(|| Socket::new(Domain::PACKET, Type::RAW, Some(all.into())))
            .unwrap()
            .into()
    }
}

impl Connection {
    /// The client's address, as the server sees it.
    pub(crate) fn source(&self) -> String {
        self.server.peer_addr().unwrap().ip().to_string()
    }

    fn directions(&self) -> [(&TcpStream, &TcpStream); 2] {
        [(&self.server, &self.client), (&self.client, &self.server)]
    }

    #[track_caller]
    pub(crate) fn carries(&self, bytes: usize) -> &Self {
        let (sent, mut received) = (vec![7; bytes], vec![0; bytes]);
        for (mut from, mut to) in self.directions() {
            from.set_write_timeout(Some(LONG)).unwrap();
            to.set_read_timeout(Some(LONG)).unwrap();
            let read = std::thread::scope(|scope| {
                scope.spawn(|| from.write_all(&sent));
                to.read_exact(&mut received)
            });
            assert!(read.is_ok() && sent == received, "{read:?}");
        }
        self
    }

    #[track_caller]
    pub(crate) fn has_ended(&self) {
        for (mut from, mut to) in self.directions() {
            let _may_be_reset = from.write(b"x");
            to.set_read_timeout(Some(SHORT)).unwrap();
            assert_ne!(to.read(&mut [0]).ok(), Some(1), "data arrived");
        }
    }
}

pub(crate) fn receive(socket: &UdpSocket, wait: Duration) -> Option<Vec<u8>> {
    let mut buffer = [0; 8192];
    socket.set_read_timeout(Some(wait)).unwrap();
    socket.recv(&mut buffer).ok().map(|length| buffer[..length].to_vec())
}

/// The labels, written `<<label>>`, of the packets that arrive before `<<end>>`.
#[track_caller]
pub(crate) fn labels(socket: &UdpSocket) -> Vec<String> {
    let mut labels = Vec::new();
    loop {
        let packet = receive(socket, LONG).expect("the last packet");
        match String::from_utf8_lossy(&packet)
            .strip_suffix(">>")
            .and_then(|text| text.rsplit_once("<<"))
        {
            Some((_, "end")) => return labels,
            Some((_, label)) => labels.push(label.to_owned()),
            None => {}
        }
    }
}

pub(crate) fn broadcast(source: Mac, kind: u16, parts: &[&[u8]]) -> Vec<u8> {
    [&[0xff; 6][..], &source.0, &kind.to_be_bytes(), &parts.concat()].concat()
}

pub(crate) fn arp(source: Mac, claimed: Mac, address: &str, label: &str) -> Vec<u8> {
    let header = [0, 1, 8, 0, 6, 4, 0, 2];
    broadcast(
        source,
        0x806,
        &[&header, &claimed.0, &ip(address).octets(), &[0; 10], label.as_bytes()],
    )
}

pub(crate) fn udp_broadcast(source: Mac, address: &str, (from, to): (u16, u16), payload: &[u8]) -> Vec<u8> {
    let (address, length) = (ip(address).to_bits(), payload.len() as u16 + 8);
    let mut header = [
        0x4500,
        length + 20,
        0,
        0,
        0x4011,
        0,
        (address >> 16) as u16,
        address as u16,
        !0,
        !0,
    ];
    header[5] = !(header.iter().copied().map(u32::from).sum::<u32>() % 0xffff) as u16;
    let headers: Vec<u8> = header
        .into_iter()
        .chain([from, to, length, 0])
        .flat_map(u16::to_be_bytes)
        .collect();
    broadcast(source, 0x800, &[&headers, payload])
}
