//! Rows for tests.

use compute_protocol::{DiskFormat, Hardware, Reboots};
use uuid::Uuid;

use crate::flavor::FLAVORS;
use crate::rows::{DesiredState, Image, Mapping, MappingState, Placement, Server};
use crate::state::{PowerState, TaskState, VmState};

/// A new machine of project `p` on host `h`.
pub(crate) fn server(name: &str) -> Server {
    Server {
        id: Uuid::from_u128(0x11),
        project: "p".into(),
        user: "u".into(),
        name: name.into(),
        auto_disk_config: false,
        nic_tags: Default::default(),
        hostname: name.into(),
        description: None,
        reservation: "r-1".into(),
        index: 0,
        created_ms: 1_700_000_000_000,
        updated_ms: 1_700_000_000_000,
        launched_ms: None,
        state: VmState::Building,
        task: Some(TaskState::Spawning),
        power: PowerState::Unknown,
        fault: None,
        flavor: FLAVORS[0].clone(),
        image: Image {
            id: Uuid::from_u128(0x22),
            bytes: 7,
            host_gib: 1,
            virtual_gib: 0,
            min_memory_mib: 0,
            kernel: None,
            ramdisk: None,
            command_line: None,
            digest: "ab".into(),
            disk_format: DiskFormat::Qcow2,
            hardware: Hardware::default(),
        },
        key: None,
        metadata: [("colour".to_owned(), "blue".to_owned())].into(),
        tags: Vec::new(),
        user_data: false,
        zone: None,
        scheduling: crate::rows::Scheduling::default(),
        cards: Vec::new(),
        placement: Some(Placement {
            host: "h".into(),
            generation: 1,
            started: false,
            has_run: false,
            failures: 0,
        }),
        wish: DesiredState::Run,
        reboots: Reboots::default(),
        lock: None,
        access_ipv4: None,
        access_ipv6: None,
        admin_password: None,
        guest_password: None,
        ec2: Default::default(),
        resized_ms: None,
        deleted_ms: None,
        operation: None,
        resize: None,
        rescue: None,
        migration: None,
        copies: Vec::new(),
        shelf: None,
        confirmed_lease: None,
        volumes: Vec::new(),
        waiting: None,
        has_stale_caches: false,
        surveyed: None,
    }
}

/// The same once it runs.
pub(crate) fn running(name: &str) -> Server {
    let mut server = server(name);
    (server.state, server.task, server.power) = (VmState::Active, None, PowerState::Running);
    server.launched_ms = Some(server.created_ms + 1500);
    if let Some(placement) = &mut server.placement {
        (placement.started, placement.has_run) = (true, true);
    }
    server
}

pub(crate) fn mapping(volume: Uuid) -> Mapping {
    Mapping {
        volume,
        attachment: volume,
        device: "/dev/vdc".into(),
        guest_name: Default::default(),
        tag: None,
        boot: false,
        delete_on_termination: false,
        size_bytes: 1 << 30,
        read_only: false,
        state: MappingState::Attached,
        request: "req-1".into(),
        host: None,
        timeline: 0,
    }
}
