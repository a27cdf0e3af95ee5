//! The addresses that a network's DHCP server hands out, and their record in the format of release 0.2.
//!
//! ```text
//! network.json   {"version": 1, "network": {id, cidr, dhcp, gateway, mtu, name_servers},
//!                 "leases": [{mac, address, machine, hostname}]}
//! ```

use std::net::Ipv4Addr;

use compute_protocol::Mac;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::layout::LocalNetwork;

const LABEL_BYTES_MAX: usize = 63;

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Lease {
    mac: Mac,
    address: Ipv4Addr,
    machine: Uuid,
    hostname: String,
}

/// The leases of the plan, and those of the `earlier` record that do not conflict with them. A damaged record has none.
pub(crate) fn wanted(local: &LocalNetwork, earlier: &str) -> Vec<Lease> {
    let mut leases = recorded(earlier).unwrap_or_default();
    for port in &local.ports {
        leases.retain(|lease| lease.mac != port.mac && !port.addresses.contains(&lease.address));
        let lease = |address| Lease {
            mac: port.mac,
            address,
            machine: port.machine,
            hostname: port.hostname.clone(),
        };
        leases.extend(local.offer(port).map(lease));
    }
    leases.sort();
    leases
}

fn recorded(record: &str) -> Option<Vec<Lease>> {
    Vec::deserialize(&serde_json::from_str::<Value>(record).ok()?["leases"]).ok()
}

pub(crate) fn record(network: &compute_protocol::plan::Network, leases: &[Lease]) -> String {
    let first = network.subnets.iter().find(|subnet| subnet.dhcp.is_some());
    let network = first.map(|subnet| {
        json!({
            "id": network.id, "cidr": subnet.cidr, "dhcp": subnet.dhcp, "gateway": subnet.gateway,
            "mtu": network.mtu, "name_servers": subnet.name_servers,
        })
    });
    json!({"version": 1, "network": network, "leases": leases}).to_string()
}

/// dnsmasq's `dhcp-hostsfile`.
pub(crate) fn hosts(leases: &[Lease]) -> String {
    let line = |Lease {
                    mac, address, hostname, ..
                }: &Lease| {
        if is_label(hostname) && !is_setting(hostname) {
            format!("{mac},{address},{hostname}\n")
        } else {
            format!("{mac},{address}\n")
        }
    };
    leases.iter().map(line).collect()
}

pub(crate) fn is_label(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    (1..=LABEL_BYTES_MAX).contains(&name.len()) && name.bytes().all(plain) && !name.starts_with('-')
}

/// Whether dnsmasq would read the name as a keyword, or as a lease time such as `5m`.
fn is_setting(name: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    let number = lower.strip_suffix(['s', 'm', 'h', 'd', 'w']).unwrap_or(&lower);
    number.bytes().all(|byte| byte.is_ascii_digit()) || matches!(name, "ignore" | "infinite")
}

/// dnsmasq's lease file without the ports that are gone, and without IPv6, whose leases name no port. A line is `expiry mac address name id`.
pub(crate) fn still_valid(file: &str, leases: &[Lease]) -> String {
    let valid: Vec<String> = leases
        .iter()
        .map(|lease| format!(" {} {} ", lease.mac, lease.address))
        .collect();
    file.split_inclusive('\n')
        .filter(|line| line.starts_with("duid ") || valid.iter().any(|lease| line.contains(lease)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hostname_never_becomes_a_setting() {
        let line = |name: &str| {
            hosts(&[Lease {
                mac: Mac([2; 6]),
                address: [10, 0, 0, 1].into(),
                machine: Uuid::nil(),
                hostname: name.into(),
            }])
        };
        assert_eq!(line("vm-1"), "02:02:02:02:02:02,10.0.0.1,vm-1\n");
        let long = "x".repeat(64);
        for name in [
            "", "a,set:x", "a\nb", "a b", "-a", "10", "ignore", "infinite", "12H", "é", &long,
        ] {
            assert_eq!(line(name), "02:02:02:02:02:02,10.0.0.1\n");
        }
    }

    #[test]
    fn the_record_of_release_0_2_is_read_and_written_unchanged() {
        let records = include_str!("../../../tests/acceptance/released/0.2-agent-records.txt");
        let line = records.lines().find(|line| line.starts_with("networks/")).unwrap();
        let text = line.split_once(' ').unwrap().1;
        let before: Value = serde_json::from_str(text).unwrap();
        let mut network = before["network"].clone();
        network["routes"] = json!([]);
        network["subnets"] = json!([network]);
        network["peers"] = json!([]);
        network["segment"] = json!({"type": "vxlan", "vni": 1});
        let after = record(&serde_json::from_value(network).unwrap(), &recorded(text).unwrap());
        assert_eq!(serde_json::from_str::<Value>(&after).unwrap(), before);
    }
}
