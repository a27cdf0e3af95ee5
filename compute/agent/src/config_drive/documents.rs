//! The JSON documents on a config drive.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clock::Dice;
use compute_protocol::keys::unpack;
use compute_protocol::{Machine, Network};
use serde_json::{Map, Value, json};
use uuid::Uuid;

/// Cloud-init feeds the seed to the guest's kernel. Nova's has this size.
const SEED_BYTES: usize = 512;

pub(super) fn meta_data(machine: &Machine, dice: &dyn Dice) -> Value {
    let keys = unpack(&machine.keys);
    let public_keys: Map<String, Value> = keys.iter().map(|key| (key.name.clone(), json!(key.public))).collect();
    let keys: Vec<Value> = keys
        .iter()
        .map(|key| json!({"name": key.name, "type": "ssh", "data": key.public}))
        .collect();
    let mut seed = [0; SEED_BYTES];
    dice.fill(&mut seed);
    json!({
        "uuid": machine.id,
        "name": machine.name,
        "hostname": machine.hostname,
        "launch_index": machine.launch_index,
        "availability_zone": machine.zone,
        "project_id": machine.project,
        "meta": machine.metadata,
        "public_keys": public_keys,
        "keys": keys,
        "random_seed": STANDARD.encode(seed),
        "devices": [],
        "dedicated_cpus": [],
    })
}

pub(super) fn ec2_meta_data(machine: &Machine) -> Value {
    let short = |id: Uuid| format!("{:08x}", id.as_fields().0);
    let keys: Map<String, Value> = unpack(&machine.keys)
        .iter()
        .enumerate()
        .map(|(at, key)| {
            (
                at.to_string(),
                json!({"_name": format!("{at}={}", key.name), "openssh-key": key.public}),
            )
        })
        .collect();
    let root = format!("{}a", crate::driver::drive_prefix(machine.hardware.disk_bus));
    json!({
        "instance-id": format!("i-{}", short(machine.id)),
        "instance-type": machine.flavor,
        "instance-action": "none",
        "ami-id": format!("ami-{}", short(machine.image.id)),
        "ami-launch-index": machine.launch_index,
        "ami-manifest-path": "",
        "reservation-id": machine.reservation,
        "hostname": machine.hostname,
        "local-hostname": machine.hostname,
        "public-hostname": machine.hostname,
        "local-ipv4": machine.ports.first().map(|port| port.address),
        "public-ipv4": "",
        "public-keys": keys,
        "security-groups": ["default"],
        "placement": {"availability-zone": machine.zone},
        "block-device-mapping": {"ami": root, "root": format!("/dev/{root}")},
    })
}

pub(super) fn network_data(machine: &Machine, networks: &[Network]) -> Value {
    let mtu = |id| {
        networks
            .iter()
            .find(|network| network.id == id)
            .map(|network| network.mtu)
    };
    let cards = machine.ports.iter().enumerate();
    let links: Vec<Value> = cards
        .clone()
        .map(|(place, port)| {
            json!({
                "id": format!("interface{place}"),
                "type": "phy",
                "ethernet_mac_address": port.mac,
                "vif_id": port.id,
                "mtu": mtu(port.network),
            })
        })
        .collect();
    let addresses: Vec<Value> = cards
        .map(|(place, port)| {
            json!({
                "id": format!("network{place}"),
                "type": "ipv4_dhcp",
                "link": format!("interface{place}"),
                "network_id": port.network,
            })
        })
        .collect();
    json!({ "links": links, "networks": addresses, "services": [] })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clock::SystemDice;
    use compute_protocol::Key;

    use super::*;
    use crate::wishes::{machine, network};

    #[test]
    fn what_users_wrote_stays_text() {
        let every: String = (0..=0x2fff).filter_map(char::from_u32).collect();
        let machine = Machine {
            name: every.clone(),
            metadata: BTreeMap::from([(every.clone(), "\"},\"uuid\":\"x".to_owned())]),
            keys: vec![Key {
                name: every.clone(),
                public: "ssh-ed25519 AAAA a@b".into(),
            }],
            ..machine(1)
        };
        let read: Value = serde_json::from_str(&meta_data(&machine, &SystemDice).to_string()).expect("it is JSON");
        assert_eq!(read["name"], json!(every));
        assert_eq!(read["uuid"], json!(machine.id));
        assert_eq!(read["meta"][&every], json!("\"},\"uuid\":\"x"));
        assert_eq!(read["public_keys"][&every], json!("ssh-ed25519 AAAA a@b"));
        assert_eq!(read["keys"][0]["type"], json!("ssh"));
    }

    #[test]
    fn cards_are_told_in_order() {
        let machine = machine(1);
        let data = network_data(&machine, &[network(7)]);
        assert_eq!(data["links"][0]["ethernet_mac_address"], json!(machine.ports[0].mac));
        assert_eq!(data["links"][0]["mtu"], json!(1450));
        assert_eq!(data["networks"][0]["type"], json!("ipv4_dhcp"));
        assert_eq!(data["networks"][0]["link"], data["links"][0]["id"]);
    }

    #[test]
    fn every_key_of_a_pair_is_one_line_of_its_own() {
        let public = "# laptop\nssh-ed25519 AAAA a@b\r\n\n  ssh-rsa BBBB\n";
        let machine = Machine {
            keys: vec![Key {
                name: "me".into(),
                public: public.into(),
            }],
            ..machine(1)
        };
        let about = meta_data(&machine, &SystemDice);
        assert_eq!(
            about["public_keys"],
            json!({"me": "ssh-ed25519 AAAA a@b", "me-2": "ssh-rsa BBBB"})
        );
        assert_eq!(about["keys"][1]["data"], "ssh-rsa BBBB");
        let ec2 = ec2_meta_data(&machine);
        assert_eq!(ec2["public-keys"]["1"]["openssh-key"], "ssh-rsa BBBB");
        assert_eq!(ec2["local-ipv4"], "10.0.7.11");
        assert_eq!(ec2["block-device-mapping"]["root"], "/dev/vda");
    }
}
