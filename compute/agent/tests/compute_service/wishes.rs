//! The desired state of VMs and networks, as the compute service would send it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use compute_protocol::{
    Cidr, DiskFormat, Hardware, Image, Mac, Machine, Network, Port, Reboots, Volume, VolumeState, Wanted, plan,
};
use uuid::Uuid;

/// A data volume of 1 GiB.
pub(crate) fn volume(number: u8, state: VolumeState) -> Volume {
    Volume {
        id: Uuid::from_u128(0x7000 + u128::from(number)),
        attachment: Uuid::from_u128(0x8000 + u128::from(number)),
        ticket: "volume-ticket".into(),
        size_bytes: 1 << 30,
        boot: false,
        read_only: false,
        name: Default::default(),
        state,
    }
}

/// Machine `number`: wanted running, for the first time, with one card in network 7.
pub(crate) fn machine(number: u8) -> Machine {
    Machine {
        id: Uuid::from_u128(0x1000 + u128::from(number)),
        revision: 1,
        generation: 1,
        wanted: Wanted::Running,
        keeps_disk: false,
        left: false,
        reboots: Reboots::default(),
        project: "project-1".into(),
        name: format!("vm {number}"),
        hostname: format!("vm-{number}"),
        zone: "nova".into(),
        launch_index: 0,
        reservation: "r-1".into(),
        flavor: "m1.tiny".into(),
        hardware: Hardware::default(),
        vcpus: 1,
        memory_mib: 256,
        root_gib: 1,
        ephemeral_gib: 0,
        swap_mib: 0,
        admin_password: None,
        guest_password: None,
        rescue: None,
        operation: None,
        migration: None,
        lease: None,
        volumes: Vec::new(),
        tagged: Vec::new(),
        tuning: Default::default(),
        image: Image {
            id: Uuid::from_u128(0x2000),
            size: 0,
            digest: String::new(),
            disk_format: DiskFormat::Raw,
            url: String::new(),
            ticket: "ticket-1".into(),
            kernel: None,
            ramdisk: None,
            command_line: None,
        },
        keys: Vec::new(),
        user_data: None,
        metadata: BTreeMap::new(),
        ports: vec![Port {
            // The name of the interface comes from the first digits.
            id: Uuid::from_u128((0x4000 + u128::from(number)) << 96),
            network: network(7).id,
            mac: Mac([0xfa, 0x16, 0x3e, 0, 0, number]),
            address: Ipv4Addr::new(10, 0, 7, number + 10),
        }],
    }
}

/// Network `number`: 10.0.NUMBER.0/24, without a way out.
pub(crate) fn network(number: u8) -> Network {
    Network {
        id: Uuid::from_u128((0x3000 + u128::from(number)) << 96),
        cidr: Cidr::around(Ipv4Addr::new(10, 0, number, 0), 24).expect("24 is a prefix"),
        dhcp: Ipv4Addr::new(10, 0, number, 1),
        gateway: None,
        mtu: 1450,
        name_servers: Vec::new(),
    }
}

/// The plan of a host with these VMs: all ports are in one group, and all networks look like network 7.
pub(crate) fn plan<'a>(machines: impl IntoIterator<Item = &'a Machine>) -> plan::Plan {
    let group = plan::Group {
        id: Uuid::from_u128(0x5000),
        rules: Vec::new(),
        members: Vec::new(),
    };
    let mut ports = Vec::new();
    for machine in machines {
        ports.extend(machine.ports.iter().map(|port| plan::Port {
            id: port.id,
            generation: 1,
            machine: machine.id,
            hostname: machine.hostname.clone(),
            network: port.network,
            mac: port.mac,
            addresses: vec![port.address],
            up: true,
            filter: Some(plan::Filter {
                groups: vec![group.id],
                pairs: Vec::new(),
                ipv6_pairs: Vec::new(),
            }),
            ipv6: Vec::new(),
        }));
    }
    let Network { cidr, dhcp, mtu, .. } = network(7);
    let ids: BTreeSet<Uuid> = ports.iter().map(|port| port.network).collect();
    let networks = (1..).zip(ids).map(|(vni, id)| plan::Network {
        id,
        mtu,
        segment: plan::Segment::Vxlan { vni },
        subnets: vec![plan::Subnet {
            cidr,
            gateway: None,
            dhcp: Some(dhcp),
            name_servers: Vec::new(),
            routes: Vec::new(),
        }],
        peers: Vec::new(),
        ipv6_subnets: Vec::new(),
    });
    plan::Plan {
        ports,
        networks: networks.collect(),
        arriving: Vec::new(),
        routers: Vec::new(),
        groups: vec![group],
        balancers: [].into(),
        ipv6_groups: Vec::new(),
        handover: None,
        internal_ports: Vec::new(),
        trusts: Vec::new(),
    }
}
