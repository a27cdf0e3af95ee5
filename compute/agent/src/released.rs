//! Tests that each release's `agent.toml` keeps its meaning, and that the records its agent wrote can still be read.

use std::fs;

use recordings::{lists, values};
use serde_json::{Value, json};

use crate::config::Config;
use crate::data_folder::DataFolder;
use crate::images::Kept;

/// Writes each release's records below `kind` into a new data folder, and calls `check` with the folder, the record's id
/// and its JSON.
fn each_record(kind: &str, check: impl Fn(&DataFolder, &str, Value)) {
    for (release, text) in lists::recorded("../../tests/acceptance/released/{}-agent-records.txt") {
        let lines: Vec<&str> = text.lines().filter(|line| line.starts_with(kind)).collect();
        assert!(!lines.is_empty(), "release {release} has no {kind}");
        for line in lines {
            let (path, record) = line.split_once(' ').expect("a path and a record");
            let place = tempfile::tempdir().expect("a folder");
            let file = place.path().join(path);
            fs::create_dir_all(file.parent().expect("a folder")).expect("made");
            fs::write(file, record).expect("written");
            let folder = DataFolder::open(place.path()).expect("opened");
            let id = path.split('/').nth(1).expect("an id");
            check(&folder, id, serde_json::from_str(record).expect("JSON"));
        }
    }
}

fn understood(text: &str) -> Value {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(file.path(), text).expect("written");
    let config = Config::load(file.path()).expect("accepted");
    let (data, runtime) = (config.data(), config.runtime());
    // Without `..`, so that a new key is not forgotten when the next release is recorded.
    let Config {
        cluster,
        host,
        compute,
        key_file,
        ca_file,
        data: _,
        runtime: _,
        virt_type,
        libvirt,
        cpu_model,
        vcpus,
        memory_mib,
        disk_gib,
        image_cache_gib,
        tunnel_address,
        physical_networks,
        blocked_destinations,
        internal_port_clients,
        rabbitmq,
        log,
        misplaced: _,
    } = config;
    json!({
        "cluster": cluster, "host": host, "compute": compute, "key_file": key_file, "ca_file": ca_file,
        "data": data, "runtime": runtime, "cpu_model": cpu_model,
        "virt_type": format!("{virt_type:?}").to_lowercase(), "libvirt": format!("{libvirt:?}").to_lowercase(),
        "vcpus": vcpus, "memory_mib": memory_mib, "disk_gib": disk_gib, "image_cache_gib": image_cache_gib, "log": log,
        "tunnel_address": tunnel_address, "physical_networks": physical_networks,
        "blocked_destinations": blocked_destinations, "rabbitmq": rabbitmq,
        "internal_port_clients": internal_port_clients,
    })
}

#[test]
fn every_key_and_default_of_a_release_stays() {
    let start = "../../tests/acceptance/released/{}-settings/agent";
    values::assert_settings(start, |text| toml::from_str(text).expect("TOML"), understood);
}

#[test]
fn every_choice_of_release_0_2_is_accepted() {
    let fewest = lists::read("../../tests/acceptance/released/{}-settings/agent-fewest.toml", "0.2");
    for (key, choices) in [
        ("virt_type", ["auto", "kvm", "qemu"]),
        ("libvirt", ["auto", "system", "own"]),
    ] {
        for choice in choices {
            assert_eq!(understood(&format!("{fewest}{key} = \"{choice}\"\n"))[key], choice);
        }
    }
}

#[test]
fn the_records_of_a_release_s_machines_are_read() {
    each_record("machines/", |folder, id, mut before| {
        let id = id.parse().expect("a UUID");
        assert_eq!(folder.machine_ids().expect("listed"), [id]);
        let record = folder.machine(id).record().expect("read").expect("found");
        before.as_object_mut().expect("an object").remove("version");
        values::assert_keeps(&before, &json!(record), "record");
    });
}

#[test]
fn the_images_of_a_release_are_found_by_their_names() {
    each_record("images/", |folder, name, _| {
        assert!(folder.images().join(name).exists());
        assert_eq!(Kept::from_file_name(name).expect("understood").file_name(), name);
    });
}
