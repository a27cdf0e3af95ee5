//! Copies the conntrack entries of a migrating VM's port. New entries go through netlink, because the program `conntrack`
//! takes only one per process before version 1.4.7.

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};

use compute_protocol::migration::Connection;
use compute_protocol::plan::Port;
use socket2::{Domain, Protocol, Socket, Type};

use crate::namespace::Namespace;
use crate::{Error, Result};

/// Of one port. Further ones continue only if its groups would let either side open them.
const CONNECTIONS_MAX: usize = 65_536;

// From linux/netlink.h and linux/netfilter/nfnetlink_conntrack.h.
const AF_NETLINK: i32 = 16;
const NETLINK_NETFILTER: i32 = 12;
const IPCTNL_MSG_CT_NEW: u16 = 0x100;
const NLM_F_REQUEST_ACK_EXCL_CREATE: u16 = 0x605;
const NLA_F_NESTED: u16 = 0x8000;
const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_REPLY: u16 = 2;
const CTA_PROTOINFO: u16 = 4;
const CTA_TIMEOUT: u16 = 7;
const TCP_CONNTRACK_ESTABLISHED: u8 = 3;

/// The port's open TCP and UDP connections.
///
/// # Errors
/// When its network does not exist here.
pub fn list(port: &Port) -> Result<Vec<Connection>> {
    let dump = |family| Namespace::Network(port.network).run("conntrack", &["--dump", "--family", family], "");
    let listed = ["ipv4"]
        .into_iter()
        .chain(port.ipv6.first().map(|_| "ipv6"))
        .map(dump)
        .collect::<Result<String>>()?;
    Ok(listed
        .lines()
        .filter_map(parse)
        .filter(|one| belongs(port, one))
        .take(CONNECTIONS_MAX)
        .collect())
}

/// Adds those that the port's network does not know. Groups still check every packet.
///
/// # Errors
/// When the kernel refuses one.
pub fn add(port: &Port, connections: &[Connection]) -> Result {
    let send = || {
        let mut socket = Socket::new(
            Domain::from(AF_NETLINK),
            Type::DGRAM,
            Some(Protocol::from(NETLINK_NETFILTER)),
        )?;
        for connection in connections
            .iter()
            .filter(|one| belongs(port, one))
            .take(CONNECTIONS_MAX)
        {
            socket.send(&message(connection))?;
            let mut response = [0; 20];
            socket.read_exact(&mut response)?;
            let [.., a, b, c, d] = response;
            let error = io::Error::from_raw_os_error(-i32::from_ne_bytes([a, b, c, d]));
            if error.raw_os_error() != Some(0) && error.kind() != io::ErrorKind::AlreadyExists {
                return Err(error);
            }
        }
        Ok(())
    };
    Namespace::Network(port.network).enter(|| send().map_err(Error::io("add conntrack entries")))
}

fn belongs(port: &Port, connection: &Connection) -> bool {
    let pairs = || port.filter.iter().flat_map(|filter| &filter.pairs);
    let ipv6_pairs = || port.filter.iter().flat_map(|filter| &filter.ipv6_pairs);
    let owns = |address| match address {
        IpAddr::V4(address) => port.addresses.contains(&address) || pairs().any(|pair| pair.cidr.contains(address)),
        IpAddr::V6(address) => port.ipv6.contains(&address) || ipv6_pairs().any(|pair| pair.cidr.contains(address)),
    };
    owns(connection.from.ip()) || owns(connection.to.ip())
}

fn parse(entry: &str) -> Option<Connection> {
    let words: Vec<&str> = entry.split_whitespace().collect();
    let (is_tcp, seconds) = match words[..] {
        ["tcp", _, seconds, "ESTABLISHED" | "FIN_WAIT" | "CLOSE_WAIT", ..] => (true, seconds),
        ["udp", _, seconds, ..] => (false, seconds),
        _ => return None,
    };
    let value = |key: &str| words.iter().find_map(|word| word.strip_prefix(key));
    let end = |address, port| {
        Some(SocketAddr::new(
            value(address)?.parse().ok()?,
            value(port)?.parse().ok()?,
        ))
    };
    Some(Connection {
        is_tcp,
        from: end("src=", "sport=")?,
        to: end("dst=", "dport=")?,
        seconds: seconds.parse().ok()?,
    })
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let mut bytes = [&(4 + value.len() as u16).to_ne_bytes(), &kind.to_ne_bytes(), value].concat();
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

/// An attribute whose members have the types 1, 2 and so on.
fn nested(kind: u16, members: &[&[u8]]) -> Vec<u8> {
    attribute(
        kind | NLA_F_NESTED,
        &Vec::from_iter((1..).zip(members).flat_map(|(kind, value)| attribute(kind, value))),
    )
}

fn message(
    &Connection {
        is_tcp,
        from,
        to,
        seconds,
    }: &Connection,
) -> Vec<u8> {
    let address = |kind, end: SocketAddr| match end.ip() {
        IpAddr::V4(address) => attribute(kind, &address.octets()),
        IpAddr::V6(address) => attribute(kind + 2, &address.octets()),
    };
    let tuple = |kind, from: SocketAddr, to: SocketAddr| {
        let addresses = attribute(1 | NLA_F_NESTED, &[address(1, from), address(2, to)].concat());
        let ports = nested(
            2,
            &[
                &[if is_tcp { 6 } else { 17 }],
                &from.port().to_be_bytes(),
                &to.port().to_be_bytes(),
            ],
        );
        attribute(kind | NLA_F_NESTED, &[addresses, ports].concat())
    };
    let family = vec![if from.is_ipv4() { 2 } else { 10 }, 0, 0, 0];
    let mut body = [
        family,
        tuple(CTA_TUPLE_ORIG, from, to),
        tuple(CTA_TUPLE_REPLY, to, from),
        attribute(CTA_TIMEOUT, &seconds.to_be_bytes()),
    ]
    .concat();
    if is_tcp {
        body.extend(attribute(
            CTA_PROTOINFO | NLA_F_NESTED,
            &nested(1, &[&[TCP_CONNTRACK_ESTABLISHED]]),
        ));
    }
    let length = (16 + body.len() as u32).to_ne_bytes();
    [
        &length[..],
        &IPCTNL_MSG_CT_NEW.to_ne_bytes(),
        &NLM_F_REQUEST_ACK_EXCL_CREATE.to_ne_bytes(),
        &[0; 8],
        &body,
    ]
    .concat()
}

/// For the fuzzer: how many TCP and UDP connections the lines have, as conntrack's entries or as another host's JSON.
pub(crate) fn fuzz(listed: &str) -> [usize; 2] {
    let mut counts = [0; 2];
    for connection in listed
        .lines()
        .filter_map(|line| parse(line).or_else(|| serde_json::from_str(line).ok()))
    {
        let bytes = message(&connection);
        assert!(bytes.starts_with(&(bytes.len() as u32).to_ne_bytes()) && bytes.len().is_multiple_of(4));
        counts[usize::from(!connection.is_tcp)] += 1;
    }
    counts
}
