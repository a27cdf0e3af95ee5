//! The documents that the config drive and the metadata service share.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clock::Rng;
use compute_protocol::keys::unpack;
use compute_protocol::plan::{Plan, Port};
use compute_protocol::{Bus, Machine, TaggedDevice};
use serde_json::{Map, Value, json};
use uuid::Uuid;

/// Cloud-init feeds the seed to the guest's kernel. Nova's has this size.
const SEED_BYTES: usize = 512;

pub(crate) const OPENSTACK_VERSIONS: [&str; 10] = [
    "2012-08-10",
    "2013-04-04",
    "2013-10-17",
    "2015-10-15",
    "2016-06-30",
    "2016-10-06",
    "2017-02-22",
    "2018-08-27",
    "2020-10-14",
    "latest",
];

/// The user data is not Base64.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the VM's user data is not Base64")]
pub(crate) struct UserDataError;

/// Everything that one VM can read about itself.
pub(crate) struct Documents {
    meta_data: String,
    network_data: String,
    pub(crate) ec2: Value,
    pub(crate) user_data: Option<Vec<u8>>,
    pub(super) guest_password: String,
}

impl Documents {
    /// `peer` is the address that a request came from, which EC2 calls `local-ipv4`.
    pub(crate) fn new(
        machine: &Machine,
        plan: &Plan,
        peer: Option<Ipv4Addr>,
        rng: &dyn Rng,
    ) -> Result<Self, UserDataError> {
        Ok(Self {
            meta_data: meta_data(machine, rng).to_string(),
            network_data: super::network_data(machine, plan).to_string(),
            ec2: ec2_meta_data(machine, plan, peer),
            user_data: machine.user_data.as_deref().map(decoded).transpose()?,
            guest_password: machine.guest_password.clone().unwrap_or_default(),
        })
    }

    /// The files of one of the [`OPENSTACK_VERSIONS`].
    pub(crate) fn openstack(&self, version: &str) -> impl Iterator<Item = (&'static str, &[u8])> {
        let files = [
            ("", "meta_data.json", Some(self.meta_data.as_bytes())),
            ("", "user_data", self.user_data.as_deref()),
            ("2013-10-17", "vendor_data.json", Some(b"{}".as_slice())),
            ("2015-10-15", "network_data.json", Some(self.network_data.as_bytes())),
            ("2016-10-06", "vendor_data2.json", Some(b"{}".as_slice())),
        ];
        // `latest` sorts after every date.
        files
            .into_iter()
            .filter_map(move |(since, name, content)| Some((name, content.filter(|_| version >= since)?)))
    }
}

fn decoded(text: &str) -> Result<Vec<u8>, UserDataError> {
    // Clients break long lines.
    let text: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    STANDARD.decode(text).map_err(|_| UserDataError)
}

fn meta_data(machine: &Machine, rng: &dyn Rng) -> Value {
    let keys = unpack(&machine.keys);
    let public_keys: Map<String, Value> = keys.iter().map(|key| (key.name.clone(), json!(key.public))).collect();
    let keys: Vec<Value> = keys
        .iter()
        .map(|key| json!({"name": key.name, "type": "ssh", "data": key.public}))
        .collect();
    let mut seed = [0; SEED_BYTES];
    rng.fill(&mut seed);
    let mut document = json!({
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
        "devices": machine.tagged.iter().map(device).collect::<Value>(),
        "dedicated_cpus": [],
    });
    if let Some(password) = &machine.admin_password {
        document["admin_pass"] = json!(password);
    }
    document
}

/// Guests find a disk by its serial number and a NIC by its MAC. `none` is Nova's word for an address that it does not know.
fn device(tagged: &TaggedDevice) -> Value {
    let mut device = match tagged.volume {
        Some(volume) => json!({"type": "disk", "serial": volume}),
        None => json!({"type": "nic", "mac": tagged.mac}),
    };
    (device["tags"], device["bus"], device["address"]) = (json!([tagged.tag]), json!("none"), json!("none"));
    device
}

/// The disks by the names that a Linux guest gives them. cloud-init mounts `ephemeral0` and `swap`.
fn block_devices(machine: &Machine) -> Value {
    let hardware = machine.hardware;
    let prefix = crate::driver::drive_prefix(hardware.disk_bus);
    let mut devices = json!({"ami": format!("{prefix}a"), "root": format!("/dev/{prefix}a")});
    let config_drive_is_b = (hardware.disk_bus, hardware.config_drive_bus) == (Bus::Virtio, Bus::Virtio);
    let letters = ('b'..='d').skip(config_drive_is_b.into());
    let extra = [("ephemeral0", machine.ephemeral_gib), ("swap", machine.swap_mib)];
    for ((name, _), letter) in extra.into_iter().filter(|(_, size)| *size > 0).zip(letters) {
        devices[name] = json!(format!("/dev/{prefix}{letter}"));
    }
    devices
}

fn ec2_meta_data(machine: &Machine, plan: &Plan, peer: Option<Ipv4Addr>) -> Value {
    let ports: Vec<&Port> = super::ports(machine, plan).collect();
    let local = peer.or_else(|| ports.iter().find_map(|port| port.addresses.first().copied()));
    let gateways = plan.routers.iter().flat_map(|router| &router.gateway);
    let public = gateways
        .flat_map(|gateway| &gateway.floating_ips)
        .filter(|floating| ports.iter().any(|port| port.id == floating.port))
        .min_by_key(|floating| Some(floating.fixed) != local);
    let filters = ports.iter().flat_map(|port| &port.filter);
    let groups: BTreeSet<&Uuid> = filters.flat_map(|filter| &filter.groups).collect();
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
    json!({
        "instance-id": format!("i-{}", machine.id.simple()),
        "instance-type": machine.flavor,
        "instance-action": "none",
        "ami-id": format!("ami-{}", machine.image.id.simple()),
        "ami-launch-index": machine.launch_index,
        "ami-manifest-path": "",
        "reservation-id": machine.reservation,
        "hostname": machine.hostname,
        "local-hostname": machine.hostname,
        "public-hostname": machine.hostname,
        "local-ipv4": local,
        "public-ipv4": public.map(|floating| floating.address.to_string()).unwrap_or_default(),
        "public-keys": keys,
        "security-groups": groups,
        "placement": {"availability-zone": machine.zone},
        "block-device-mapping": block_devices(machine),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clock::SystemRng;
    use compute_protocol::Key;

    use super::*;
    use crate::wishes::{machine, plan};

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
        let read: Value = serde_json::from_str(&meta_data(&machine, &SystemRng).to_string()).expect("it is JSON");
        assert_eq!(read["name"], json!(every));
        assert_eq!(read["uuid"], json!(machine.id));
        assert_eq!(read["meta"][&every], json!("\"},\"uuid\":\"x"));
        assert_eq!(read["public_keys"][&every], json!("ssh-ed25519 AAAA a@b"));
        assert_eq!(read["keys"][0]["type"], json!("ssh"));
    }

    #[test]
    fn a_vm_sees_only_its_own_floating_ip() {
        let (first, second) = (machine(1), machine(2));
        let mut plan = plan([&first, &second]);
        let (id, port) = (Uuid::nil(), first.ports[0]);
        let floating =
            json!({"id": id, "generation": 1, "address": "192.0.2.9", "port": port.id, "fixed": port.address});
        let gateway = json!({"network": id, "snat": true, "floating_ips": [floating]});
        plan.routers = serde_json::from_value(json!([{"id": id, "interfaces": [], "gateway": gateway}])).unwrap();
        assert_eq!(ec2_meta_data(&first, &plan, None)["public-ipv4"], "192.0.2.9");
        assert_eq!(ec2_meta_data(&second, &plan, None)["public-ipv4"], "");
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
        let about = meta_data(&machine, &SystemRng);
        assert_eq!(
            about["public_keys"],
            json!({"me": "ssh-ed25519 AAAA a@b", "me-2": "ssh-rsa BBBB"})
        );
        assert_eq!(about["keys"][1]["data"], "ssh-rsa BBBB");
        let ec2 = ec2_meta_data(&machine, &plan([&machine]), None);
        assert_eq!(ec2["public-keys"]["1"]["openssh-key"], "ssh-rsa BBBB");
        assert_eq!(ec2["local-ipv4"], "10.0.7.11");
        assert_eq!(ec2["block-device-mapping"]["root"], "/dev/vda");
    }
}
