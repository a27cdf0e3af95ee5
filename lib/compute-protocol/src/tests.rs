use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use uuid::Uuid;

use super::*;

const MACHINE: Uuid = Uuid::from_u128(0x11);
const NETWORK: Uuid = Uuid::from_u128(0x22);

/// The written form is what both sides of a rolling upgrade agree on: it is pinned here, field by field.
fn state() -> Value {
    json!({
        "revision": 7,
        "more": false,
        "machines": [{
            "id": MACHINE, "revision": 7, "generation": 2, "wanted": "running", "keeps_disk": true,
            "reboots": {"soft": 1, "hard": 0},
            "project": "p", "name": "ä \"vm\" <1>", "hostname": "vm-1", "zone": "nova", "launch_index": 0,
            "reservation": "r-1", "flavor": "m1.tiny", "vcpus": 1, "memory_mib": 512, "root_gib": 1,
            "ephemeral_gib": 2, "swap_mib": 64, "admin_password": "p",
            "operation": {"id": Uuid::from_u128(0x66), "requested_ms": 5, "kind": {"name": "revert_resize"}},
            "hardware": {
                "firmware": "uefi", "machine": "pc", "disk_bus": "scsi", "config_drive_bus": "ide", "scsi": "virtio-scsi",
                "nic": "e1000", "video": "none", "windows": true,
            },
            "image": {
                "id": Uuid::from_u128(0x33), "size": 17, "sha512": "ab", "disk_format": "qcow2",
                "url": "http://127.0.0.1:9292/v2/images/x/file", "ticket": "t",
            },
            "keys": [{"name": "k", "public": "ssh-ed25519 AAAA"}],
            "user_data": "aGk=",
            "metadata": {"a": "b"},
            "ports": [{"id": Uuid::from_u128(0x44), "network": NETWORK, "mac": "fa:16:3e:00:00:01", "address": "10.0.0.5"}],
            "volumes": [{
                "id": Uuid::from_u128(0x77), "attachment": Uuid::from_u128(0x88), "ticket": "t", "size_bytes": 4096,
                "boot": true, "read_only": false, "state": "attached",
            }],
        }],
        "networks": [{
            "id": NETWORK, "cidr": "10.0.0.0/24", "dhcp": "10.0.0.1", "gateway": null, "mtu": 1450, "name_servers": [],
        }],
        "questions": [{"id": Uuid::from_u128(0x55), "machine": MACHINE, "ask": {"kind": "console", "lines": 10}}],
        "processes": ["https://10.0.0.1:8774"],
    })
}

fn report(event: &Value) -> Value {
    json!({
        "agent": Uuid::from_u128(1), "machine": MACHINE, "generation": 2, "event": event,
        "reboots": {"soft": 0, "hard": 0},
        "steps": [{"kind": "make_disks", "began_ms": 1, "ended_ms": 2, "error": null}],
    })
}

/// Reads, writes, and finds the same again.
fn round<T: DeserializeOwned + serde::Serialize>(written: &Value) {
    let read: T = serde_json::from_value(written.clone()).expect("it is read");
    assert_eq!(&serde_json::to_value(read).expect("it is written"), written);
}

#[test]
fn every_message_keeps_its_written_form() {
    round::<State>(&state());
    round::<Poll>(&json!({
        "agent": Uuid::from_u128(1), "revision": 0,
        "room": {"vcpus": 2, "memory_mib": 1024, "disk_gib": 10, "virt": "qemu"},
        "features": ["hw_firmware_type=uefi"],
        "machines": [{"id": MACHINE, "generation": 1, "power": "running", "reboots": {"soft": 0, "hard": 2}}],
        "unknown": [Uuid::from_u128(9)], "heard": [],
    }));
    for event in [
        json!({"kind": "starting"}),
        json!({"kind": "running"}),
        json!({"kind": "stopped", "cause": "guest"}),
        json!({"kind": "failed", "reason": "no room", "again": true}),
        json!({"kind": "deleted"}),
        json!({"kind": "paused"}),
        json!({"kind": "suspended"}),
        json!({"kind": "evacuated"}),
        json!({"kind": "volume_attached", "attachment": MACHINE}),
        json!({"kind": "volume_detached", "attachment": MACHINE}),
        json!({"kind": "attach_failed", "attachment": MACHINE, "reason": "no slot"}),
        json!({"kind": "detach_failed", "attachment": MACHINE, "reason": "in use"}),
        json!({"kind": "waiting", "reason": null}),
        json!({"kind": "operation_done", "id": MACHINE, "power": "running"}),
        json!({"kind": "operation_failed", "id": MACHINE, "reason": "no space", "power": "stopped"}),
    ] {
        round::<Report>(&report(&event));
    }
    round::<Verdict>(&json!({"accepted": false, "why": "it was deleted", "revision": 8}));
    for reply in [
        json!({"kind": "console", "text": "READY\n"}),
        json!({"kind": "refused", "why": "no such machine"}),
    ] {
        round::<Answer>(&json!({"question": Uuid::from_u128(5), "reply": reply}));
    }
}

#[test]
fn what_a_newer_peer_adds_is_passed_over() {
    let mut newer = state();
    newer["colour"] = json!("blue");
    newer["machines"][0]["wanted"] = json!("shelved");
    newer["machines"][0]["image"]["disk_format"] = json!("ploop");
    newer["machines"][0]["shelf"] = json!({"a": 1});
    newer["questions"][0]["ask"] = json!({"kind": "memory_dump", "deep": true});
    newer["machines"][0]["hardware"] = json!({"disk_bus": "nvme", "config_drive_bus": "nvme"});
    let read: State = serde_json::from_value(newer).expect("it is read");
    let every: Vec<String> = Bus::ALL.iter().map(|bus| bus.feature()).collect();
    assert_eq!(read.machines[0].hardware.missing(&every), ["hw_disk_bus=other"]);
    assert_eq!(read.machines[0].wanted, Wanted::Other);
    assert_eq!(read.machines[0].image.disk_format, DiskFormat::Other);
    assert_eq!(read.questions[0].ask, QuestionKind::Other);
    let read: Report = serde_json::from_value(report(&json!({"kind": "moved", "to": "x"}))).expect("it is read");
    assert_eq!(read.event, Event::Other);
}

#[test]
fn what_an_older_peer_leaves_out_has_a_default() {
    let read: State = serde_json::from_value(json!({"revision": 3})).expect("it is read");
    assert_eq!(
        read,
        State {
            revision: 3,
            ..State::default()
        }
    );
    let read: Verdict = serde_json::from_value(json!({"accepted": true})).expect("it is read");
    assert_eq!(read.why, None);
}

#[test]
fn past_a_bound_nothing_is_read() {
    let refused = |change: &dyn Fn(&mut Value)| {
        let mut written = state();
        change(&mut written);
        serde_json::from_value::<State>(written).is_err()
    };
    assert!(!refused(&|_| ()));
    let many = vec!["https://a"; bounds::PROCESSES_MAX + 1];
    assert!(refused(&|state| state["processes"] = json!(many)));
    let long = "x".repeat(bounds::NAME_BYTES_MAX + 1);
    assert!(refused(&|state| state["machines"][0]["name"] = json!(long)));
    assert!(refused(&|state| state["machines"][0]["metadata"]["k"] = json!(long)));
    assert!(refused(&|state| {
        state["machines"][0]["user_data"] = json!("x".repeat(bounds::USER_DATA_BYTES_MAX + 1));
    }));
    assert!(refused(&|state| {
        let port = state["machines"][0]["ports"][0].clone();
        state["machines"][0]["ports"] = json!(vec![port; bounds::PORTS_MAX + 1]);
    }));
    assert!(refused(&|state| {
        let pairs = (0..=bounds::METADATA_MAX).map(|n| (n.to_string(), json!("")));
        state["machines"][0]["metadata"] = Value::Object(pairs.collect());
    }));
}

#[test]
fn addresses_are_read_strictly() {
    assert_eq!("fa:16:3e:00:0A:01".parse(), Ok(Mac([0xfa, 0x16, 0x3e, 0, 10, 1])));
    for wrong in [
        "",
        "fa:16:3e:00:0a",
        "fa:16:3e:00:0a:01:02",
        "fa:16:3e:00:0a:+1",
        "fa:16:3e:00:0a:1",
        "fa:16:3e:00:0a:é",
    ] {
        assert_eq!(wrong.parse::<Mac>(), Err(AddressError::Mac), "{wrong}");
    }
    let cidr: Cidr = "10.1.0.0/20".parse().expect("it is one");
    assert_eq!(cidr.netmask().to_string(), "255.255.240.0");
    assert!(cidr.contains("10.1.15.255".parse().expect("an address")));
    assert!(!cidr.contains("10.1.16.0".parse().expect("an address")));
    for wrong in ["10.0.0.1/24", "10.0.0.0/33", "10.0.0.0", "10.0.0.0/-1", "::/0"] {
        assert_eq!(wrong.parse::<Cidr>(), Err(AddressError::Cidr), "{wrong}");
    }
    assert_eq!(
        "0.0.0.0/0".parse::<Cidr>().map(|all| all.netmask().to_string()),
        Ok("0.0.0.0".into())
    );
}

#[test]
fn a_beginning_never_cuts_a_character() {
    assert_eq!(bounds::beginning("aé", 2), "a");
    assert_eq!(bounds::beginning("aé", 3), "aé");
    assert_eq!(bounds::beginning("aé", 30), "aé");
}
