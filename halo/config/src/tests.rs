//! Unit tests of configuration: types, environment, unknown keys, contradictions.

use std::path::Path;

use super::load::{Fault, Loaded, parse};
use super::{Api, Role};
use crate::logging::LogFormat;

const GOOD: &str = r#"
version = 1
roles = ["storage", "proxy"]
[cluster]
id = "000102030405060708090a0b0c0d0e0f"
secret_file = "../secrets/cluster"
at_rest_key_file = "/etc/halo/at-rest"
ring_file = "../object.ring"
[[cluster.nodes]]
id = 1
wire = "127.0.0.1:9101"
blobs = "127.0.0.1:9201"
[storage]
node = 1
metadata_dir = "metadata"
devices = [{ id = 0, path = "device-0" }]
[proxy]
listen = ["127.0.0.1:9000"]
[admin]
listen = "127.0.0.1:9301"
token_file = "../secrets/admin"
"#;

fn read(text: &str, environment: &[(&str, &str)]) -> Result<Loaded, Fault> {
    let pairs = environment
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    parse(text, pairs, Path::new("/srv/halo/node-1"))
}

fn contradiction(text: &str) -> String {
    match read(text, &[]) {
        Err(Fault::Contradiction(reason)) => reason,
        other => panic!("expected a contradiction, got {:?}", other.map(drop)),
    }
}

#[test]
fn a_good_file_has_defaults_absolute_paths_and_nothing_unknown() {
    let loaded = read(GOOD, &[]).expect("good");
    assert_eq!(loaded.unknown, Vec::<String>::new());
    let config = loaded.config;
    assert!(config.has(Role::Storage) && config.has(Role::Proxy));
    assert_eq!(config.cluster.key_shards, 8);
    assert_eq!(
        &*config.cluster.secret_file,
        Path::new("/srv/halo/node-1/../secrets/cluster")
    );
    assert_eq!(&*config.cluster.at_rest_key_file, Path::new("/etc/halo/at-rest"));
    let storage = config.storage.expect("storage");
    assert_eq!(&*storage.devices[0].path, Path::new("/srv/halo/node-1/device-0"));
    assert_eq!(storage.caches.index_cache_bytes, 64 << 20);
    assert_eq!(storage.caches.metadata_cache_bytes, 80 << 20);
    assert_eq!(config.log.format, LogFormat::Text);
}

/// Earlier releases saw these paths from the working folder.
#[test]
fn files_of_a_directory_lie_beside_the_configuration() {
    let ldap = "[identity]\nlisten = [\"127.0.0.1:5000\"]\n[[identity.ldap]]\ndomain = \"corp\"\nurl = \"ldaps://directory.example\"\nuser_base = \"dc=example\"\nca_file = \"Cargo.toml\"\nbind_password_file = \"no-such-file\"\n";
    let loaded = read(&format!("{GOOD}{ldap}"), &[]).expect("good");
    assert_eq!(
        loaded.misplaced,
        [Path::new("Cargo.toml")],
        "tests run in the crate's folder"
    );
    let section = loaded.config.identity.expect("identity").ldap.remove(0);
    assert_eq!(section.ca_file.as_deref(), Some(Path::new("Cargo.toml")));
    let password = section.bind_password_file.expect("a file");
    assert_eq!(password, Path::new("/srv/halo/node-1/no-such-file"));
}

#[test]
fn unknown_keys_are_named_with_their_section() {
    let text = GOOD
        .replace("[proxy]", "[proxy]\nlisten_adress = 1")
        .replace("path = \"device-0\"", "path = \"d\", weigth = 3");
    let loaded = read(&text, &[]).expect("still readable");
    assert_eq!(loaded.unknown, ["proxy.listen_adress", "storage.devices[0].weigth"]);
}

#[test]
fn environment_wins_over_the_file_and_its_unknown_keys_are_found_too() {
    let environment = [
        ("HALO_LOG__FORMAT", "json"),
        ("HALO_STORAGE__FAULTS__SYNC_DELAY_MS", "5"),
        ("HALO_PROXY__LISTEN", "[\"127.0.0.1:1\"]"),
        ("HALO_LOG__COLOUR", "red"),
        ("HALO_DATA", "/elsewhere"),
        ("PATH", "/bin"),
    ];
    let loaded = read(GOOD, &environment).expect("good");
    assert_eq!(loaded.unknown, ["log.colour"]);
    assert_eq!(loaded.config.log.format, LogFormat::Json);
    assert_eq!(loaded.config.storage.expect("storage").faults.sync_delay_ms, 5);
    assert_eq!(loaded.config.proxy.expect("proxy").listen[0].port(), 1);
}

#[test]
fn a_variable_for_a_role_this_process_lacks_is_not_for_it() {
    let text = GOOD.replace("\"storage\", ", "");
    let (head, rest) = text.split_once("[storage]").expect("a section");
    let without = format!("{head}[proxy]{}", rest.split_once("[proxy]").expect("a section").1);
    let loaded = read(&without, &[("HALO_STORAGE__FAULTS__SYNC_DELAY_MS", "5")]).expect("good");
    assert!(loaded.config.storage.is_none() && loaded.unknown.is_empty());
}

#[test]
fn an_error_names_the_line_and_quotes_no_value() {
    for line in [
        "node = \"amqp://halo:hunter2@host",
        "node = \"hunter2\"",
        "node = \"a\\\", expected hunter2\"",
        "node = 1 hunter2",
        "hunter2==",
        "\"hunter2 =\"",
    ] {
        let Err(Fault::Toml(error)) = read(&GOOD.replace("node = 1", line), &[]) else {
            panic!("{line} was accepted");
        };
        assert!(error.contains(" at line ") && !error.contains("hunter2"), "{error}");
        assert_eq!(error.contains("| node = ..."), line.starts_with("node"), "{error}");
    }
}

#[test]
fn wrong_types_and_missing_keys_are_errors() {
    assert!(matches!(
        read(&GOOD.replace("node = 1", "node = \"one\""), &[]),
        Err(Fault::Toml(_))
    ));
    assert!(matches!(
        read(&GOOD.replace("metadata_dir = \"metadata\"", ""), &[]),
        Err(Fault::Toml(_))
    ));
}

#[test]
fn contradictions_are_refused_with_a_sentence() {
    assert!(contradiction(&GOOD.replace("version = 1", "version = 9")).contains("version is 9"));
    assert!(contradiction(&GOOD.replace("node = 1", "node = 4")).contains("storage.node is 4"));
    assert!(contradiction(&GOOD.replace("0001020304", "xx")).contains("cluster.id"));
    assert!(contradiction(&GOOD.replace("127.0.0.1:9301", "0.0.0.0:9301")).contains("loopback"));
    assert!(contradiction(&GOOD.replace(":9201", ":9101")).contains("twice"));
    assert!(contradiction(&GOOD.replace("127.0.0.1:9201", "127.0.0.1")).contains("HOST:PORT"));
    assert!(contradiction(&GOOD.replace("[\"storage\", \"proxy\"]", "[]")).contains("roles is empty"));
}

#[test]
fn one_process_may_have_every_role() {
    let roles = r#"["storage", "proxy", "identity", "image", "compute"]"#;
    let sections = r#"
[identity]
listen = ["127.0.0.1:5000"]
[image]
listen = ["127.0.0.1:9292"]
import_networks = ["10.1.0.0/16"]
[compute]
listen = ["127.0.0.1:8774"]
image_url = "http://127.0.0.1:9292"
"#;
    let text = GOOD.replace(r#"["storage", "proxy"]"#, roles);
    let loaded = read(&format!("{text}{sections}"), &[]).expect("good");
    assert_eq!(loaded.unknown, Vec::<String>::new());
    assert_eq!(loaded.config.roles.len(), 5);
    let written = toml::to_string(&loaded.config).expect("writable");
    assert_eq!(read(&written, &[]).expect("good").config.compute, loaded.config.compute);
    let wrong = format!("{text}{sections}").replace("/16", "/64");
    assert!(contradiction(&wrong).contains("'10.1.0.0/64' is not a valid network"));
    assert!(contradiction(&text).contains("needs a section [identity]"));
}

#[test]
fn ec2_has_a_port_of_its_own_and_by_default_the_region_of_s3() {
    let text = GOOD.replace(r#""proxy"]"#, r#""proxy", "compute"]"#)
        + "[compute]\nlisten = ['127.0.0.1:8774']\nimage_url = 'http://127.0.0.1:9292'\n\
           [compute.ec2]\nlisten = ['127.0.0.1:8788']\n";
    let of_s3 = ("HALO_PROXY__REGION", "eu-1");
    let own = read(&text, &[of_s3, ("HALO_COMPUTE__EC2__REGION", "eu-2")]).expect("good");
    assert_eq!(own.config.region_of(Api::EC2), "eu-2");
    let mut config = read(&text, &[of_s3]).expect("good").config;
    assert_eq!(config.region_of(Api::EC2), "eu-1");
    config.proxy = None;
    assert_eq!(config.region_of(Api::EC2), "us-east-1");
    assert!(crate::listening::all(&config).contains(&("EC2", ([127, 0, 0, 1], 8788).into())));
    let Err(Fault::Toml(error)) = read(&text.replace("['127.0.0.1:8788']", "'hunter2'"), &[]) else {
        panic!("a string was accepted as a list");
    };
    assert!(error.contains("[compute.ec2]") && !error.contains("hunter2"), "{error}");
}

#[test]
fn health_and_metrics_are_served_to_other_machines_only_when_asked_for() {
    assert_eq!(read(GOOD, &[]).expect("good").config.metrics, None);
    let section = |listen: &str| format!("{GOOD}[metrics]\nlisten = [{listen}]\n");
    let loaded = read(&section("\"10.0.0.1:7081\""), &[]).expect("good");
    assert_eq!(loaded.unknown, Vec::<String>::new());
    assert_eq!(loaded.config.metrics.expect("it").listen[0].port(), 7081);
    assert_eq!(contradiction(&section("")), "metrics.listen needs at least one address");
    let variable = [("HALO_METRICS__LISTEN", "[\"10.0.0.1:7081\"]")];
    assert!(read(GOOD, &variable).expect("good").config.metrics.is_some());
}

#[test]
fn what_is_written_reads_back_the_same() {
    let first = read(GOOD, &[]).expect("good").config;
    let text = toml::to_string(&first).expect("writable");
    let second = read(&text, &[]).expect("good");
    assert_eq!(second.unknown, Vec::<String>::new());
    assert_eq!(toml::to_string(&second.config).expect("writable"), text);
}

#[test]
fn the_wait_at_a_stop_is_the_longer_of_those_that_are_set() {
    let waits = |sections: &str| {
        let config = read(&format!("{GOOD}{sections}"), &[]).expect("good").config;
        [Role::Proxy, Role::Image].map(|role| config.stop_wait(role).as_secs())
    };
    let image = "[image]\nlisten = []\nstop_wait_s = 5\n";
    assert_eq!(waits(""), [15, 15]);
    assert_eq!(waits(image), [15, 5]);
    assert_eq!(waits(&format!("{image}[http]\nstop_wait_s = 1\n")), [1, 5]);
    assert_eq!(waits(&format!("{image}[http]\nstop_wait_s = 90\n")), [90, 90]);
}

#[test]
fn proxies_and_the_audit_log_are_configured_and_wrong_values_refused() {
    let sections = "[http]\ntrusted_proxies = ['10.0.0.9', 'fd00::/64']\nforwarding_headers = 'forwarded'\n\
                    [audit]\nfile = '/logs/a'\nlevel = 'all'\nmax_bytes = 2000000\n";
    let loaded = read(&format!("{GOOD}{sections}"), &[]).expect("good");
    assert_eq!(loaded.unknown, Vec::<String>::new());
    assert_eq!(loaded.config.audit_file(Path::new("node.toml")), Path::new("/logs/a"));
    for (good, wrong) in [("10.0.0.9", "proxy.example.org"), ("'all'", "'most'"), ("2000000", "5")] {
        assert!(
            read(&format!("{GOOD}{}", sections.replace(good, wrong)), &[]).is_err(),
            "{wrong}"
        );
    }
}
