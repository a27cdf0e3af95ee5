//! What files and variables written for earlier releases say: every key, every default, and the words for what is refused.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use halo_config::load::{Fault, Loaded, parse};
use recordings::{lists, values};
use toml::{Table, Value};

/// Tables whose keys are names that an operator gives.
const GIVEN_NAMES: [&str; 2] = [
    "proxy.swift.container_sync.realms.",
    "proxy.swift.container_sync.realms.*.clusters.",
];

/// Every key, none with its default. Relative paths begin with `at/`.
const EVERY_KEY: &str = r#"
version = 1
roles = ["storage", "proxy", "identity", "image", "compute"]

[cluster]
id = "000102030405060708090a0b0c0d0e0f"
secret_file = "at/secret"
at_rest_key_file = "at/rest"
key_shards = 3
ring_file = "at/ring"
nodes = [{ id = 7, wire = "127.0.0.1:9101", blobs = "127.0.0.1:9201" }]
open = true
tls = { ca_file = "at/ca", certificate_file = "at/certificate", key_file = "at/key" }

[storage]
node = 7
metadata_dir = "at/metadata"
devices = [{ id = 4, path = "at/device" }]
listen_wire = "127.0.0.1:9102"
listen_blobs = "127.0.0.1:9202"
reclaim_delay_s = 1
device_patience_s = 2
node_patience_s = 3
scrub_bytes_per_s = 4
index_cache_bytes = 5
metadata_cache_bytes = 6
faults = { sync_delay_ms = 7 }

[proxy]
listen = ["127.0.0.1:9000"]
region = "eu-north-1"
domains = ["s3.example"]
sigv2 = true
unfinished_upload_days = 8
memory_bytes = 900000000
tls = { certificate_file = "at/certificate", key_file = "/srv/key" }

[proxy.swift]
listen = ["127.0.0.1:8080"]
policy = "gold"
domains = ["swift.example"]
v1_users_file = "at/users"
v1_access_keys = true
read_only = true

[proxy.swift.ratelimit]
account = 10
containers = [[0, 100], [1000, 10]]
listings = [[0, 50]]
max_sleep_s = 11

[proxy.swift.container_sync]
current = "//west/here"
hosts = ["https://other.example:443"]
key_header = true
interval_s = 12
ca_file = "at/ca"

[proxy.swift.container_sync.realms.west]
key_file = "at/realm"
key2_file = "at/realm-2"
clusters = { here = "https://here.example/v1/" }

[admin]
listen = "127.0.0.1:9301"
token_file = "at/token"

[identity]
listen = ["127.0.0.1:5000"]
public_url = "https://identity.example"
token_s = 13
admin_project = "operators"
lockout_failures = 14
lockout_s = 15
password_days = 16
password_history = 17
password_chars_min = 18
change_password_upon_first_use = true
tls = { certificate_file = "at/certificate", key_file = "at/key" }

[[identity.ldap]]
domain = "corp"
url = "ldap://directory.example"
start_tls = true
ca_file = "at/ca"
bind_dn = "cn=searcher"
bind_password_file = "at/password"
user_base = "ou=people"
user_filter = "(objectClass=person)"
user_id_attribute = "entryUUID"
user_name_attribute = "cn"
user_mail_attribute = "email"
group_base = "ou=groups"
group_filter = "(objectClass=posixGroup)"
group_id_attribute = "gidNumber"
group_name_attribute = "ou"
group_member_attribute = "memberUid"
members_are_dns = false
connections_max = 19
timeout_ms = 20
entries_max = 21
refresh_s = 22

[image]
listen = ["127.0.0.1:9292"]
public_url = "https://image.example"
tls = { certificate_file = "at/certificate", key_file = "at/key" }
import_ports = [8080]
import_networks = ["10.1.0.0/16"]

[compute]
listen = ["127.0.0.1:8774"]
public_url = "https://compute.example"
tls = { certificate_file = "at/certificate", key_file = "at/key" }
image_url = "https://image.example"

[log]
format = "json"
filter = "info,node=debug"
"#;

/// Only what must be there.
const FEWEST_KEYS: &str = r#"
version = 1
roles = ["storage", "proxy", "identity", "image", "compute"]
[cluster]
id = "000102030405060708090a0b0c0d0e0f"
secret_file = "secret"
at_rest_key_file = "rest"
ring_file = "ring"
nodes = [{ id = 7, wire = "127.0.0.1:9101", blobs = "127.0.0.1:9201" }]
[storage]
node = 7
metadata_dir = "metadata"
devices = [{ id = 4, path = "device" }]
[proxy]
listen = ["127.0.0.1:9000"]
[proxy.swift]
listen = ["127.0.0.1:8080"]
[admin]
listen = "127.0.0.1:9301"
token_file = "token"
[identity]
listen = ["127.0.0.1:5000"]
[[identity.ldap]]
domain = "corp"
url = "ldaps://directory.example"
user_base = "ou=people"
[image]
listen = ["127.0.0.1:9292"]
[compute]
listen = ["127.0.0.1:8774"]
image_url = "https://image.example"
"#;

/// What holds then.
const DEFAULTS: &str = r#"
[cluster]
key_shards = 8
open = false
[storage]
reclaim_delay_s = 3600
device_patience_s = 300
node_patience_s = 3600
scrub_bytes_per_s = 4194304
index_cache_bytes = 67108864
metadata_cache_bytes = 83886080
faults = { sync_delay_ms = 0 }
[proxy]
region = "us-east-1"
domains = []
sigv2 = false
[proxy.swift]
policy = "Policy-0"
v1_access_keys = false
read_only = false
ratelimit = { account = 0, containers = [], listings = [], max_sleep_s = 60 }
container_sync = { hosts = [], key_header = false, interval_s = 10 }
[identity]
token_s = 3600
admin_project = "default"
lockout_failures = 10
lockout_s = 300
password_days = 0
password_history = 0
password_chars_min = 1
change_password_upon_first_use = false
[[identity.ldap]]
start_tls = false
user_filter = "(objectClass=inetOrgPerson)"
user_id_attribute = "uid"
user_name_attribute = "uid"
user_mail_attribute = "mail"
group_filter = "(objectClass=groupOfNames)"
group_id_attribute = "cn"
group_name_attribute = "cn"
group_member_attribute = "member"
members_are_dns = true
connections_max = 4
timeout_ms = 5000
entries_max = 1000
refresh_s = 300
[image]
import_ports = [80, 443]
import_networks = []
[log]
format = "text"
filter = "info,openraft=off"
"#;

fn read(text: &str, environment: Vec<(String, String)>) -> Result<Loaded, Fault> {
    parse(text, environment.into_iter(), Path::new("/srv/halo/node-1"))
}

/// Whether every key is known, and what `wanted` names is understood so.
fn says(text: &str, environment: Vec<(String, String)>, wanted: &str) {
    let loaded = read(text, environment).expect("good");
    assert_eq!(loaded.unknown, Vec::<String>::new());
    let found = Table::try_from(&loaded.config).expect("a table");
    let absolute = wanted.replace("\"at/", "\"/srv/halo/node-1/at/");
    let wanted: Table = toml::from_str(&absolute).expect("a table");
    holds(&Value::Table(found), &Value::Table(wanted), "");
}

/// A variable for each value of the table.
fn variables(table: &Table, prefix: &str) -> Vec<(String, String)> {
    let variable = |(key, value): (&String, &Value)| {
        let name = format!("{prefix}{}", key.to_uppercase());
        match value {
            Value::Table(inner) => variables(inner, &format!("{name}__")),
            Value::String(text) => vec![(name, text.clone())],
            other => vec![(name, other.to_string())],
        }
    };
    table.iter().flat_map(variable).collect()
}

/// Compares what `wanted` names; a later release may know more.
fn holds(found: &Value, wanted: &Value, name: &str) {
    match (found, wanted) {
        (Value::Table(found), Value::Table(wanted)) => {
            for (key, value) in wanted {
                let name = format!("{name}.{key}");
                holds(
                    found.get(key).unwrap_or_else(|| panic!("{name} is not there")),
                    value,
                    &name,
                );
            }
        }
        (Value::Array(found), Value::Array(wanted)) if wanted.iter().any(Value::is_table) => {
            assert_eq!(found.len(), wanted.len(), "{name}");
            found
                .iter()
                .zip(wanted)
                .for_each(|(found, wanted)| holds(found, wanted, name));
        }
        _ => assert_eq!(found, wanted, "{name}"),
    }
}

/// The name of each key of a table and of those inside of it. `[]` is any entry of a list, `*` any name that an operator gives.
fn names(table: &Table, prefix: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (key, value) in table {
        let entries = value.as_array().into_iter().flatten().filter_map(Value::as_table);
        let (mut name, mut inner) = (format!("{prefix}{key}"), entries.collect::<Vec<_>>());
        if !inner.is_empty() {
            name += "[]";
        } else if GIVEN_NAMES.contains(&prefix) {
            name = format!("{prefix}*");
        }
        inner.extend(value.as_table());
        for table in inner {
            found.extend(names(table, &format!("{name}.")));
        }
        found.insert(name);
    }
    found
}

#[test]
fn the_examples_have_every_key_of_release_0_1_and_none_that_could_be_left_out() {
    let keys = |text: &str| names(&toml::from_str(text).expect("a table"), "");
    let (every, fewest) = (keys(EVERY_KEY), keys(FEWEST_KEYS));
    for row in &super::tables(&lists::read(super::TABLES, "0.1"))["settings"] {
        let (name, need) = row.split_once(' ').expect("a name and whether it is required");
        assert!(every.contains(name), "{name} is not tried");
        let is_section = every.iter().any(|other| other.starts_with(&format!("{name}.")));
        assert!(
            need == "required" || is_section || !fewest.contains(name),
            "{name} could be left out"
        );
    }
}

/// The files of the releases from 0.2 on.
const RECORDED: &str = "../tests/acceptance/released/{}-settings/node";

fn understood(text: &str, environment: Vec<(String, String)>) -> serde_json::Value {
    let loaded = read(text, environment).expect("good");
    assert_eq!(loaded.unknown, Vec::<String>::new());
    serde_json::to_value(&loaded.config).expect("JSON")
}

#[test]
fn every_key_and_default_of_a_release_stays() {
    let plain = |text: &str| toml::from_str(text).expect("a table");
    values::assert_settings(RECORDED, plain, |text| understood(text, Vec::new()));
}

#[test]
fn every_key_of_a_release_has_its_variable() {
    for (release, every) in lists::recorded(&format!("{RECORDED}-every.toml")) {
        let mut given: Table = toml::from_str(&every).expect("a table");
        given.remove("version");
        let fewest = lists::read(&format!("{RECORDED}-fewest.toml"), &release);
        let now = understood(&fewest, variables(&given, "HALO_"));
        values::assert_keeps(
            &serde_json::json!(given),
            &now,
            &format!("variable of release {release}: "),
        );
    }
}

#[test]
fn every_key_is_understood_as_it_is_given() {
    says(EVERY_KEY, Vec::new(), EVERY_KEY);
}

#[test]
fn every_key_has_its_variable() {
    let mut given: Table = toml::from_str(EVERY_KEY).expect("a table");
    given.remove("version");
    says(FEWEST_KEYS, variables(&given, "HALO_"), EVERY_KEY);
}

#[test]
fn what_is_not_given_has_its_default() {
    says(FEWEST_KEYS, Vec::new(), DEFAULTS);
    assert_eq!(budget(FEWEST_KEYS, &[]), [402_653_184, 117_440_512]);
}

/// The two `memory_bytes` on a machine of 48 GiB.
fn budget(text: &str, environment: &[(&str, &str)]) -> [u64; 2] {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    let loaded = read(text, environment.iter().map(owned).collect()).expect("good");
    let budget = halo_config::MemoryBudget::of(&loaded.config, 48 << 30);
    [budget.proxy_bytes, budget.storage_bytes]
}

#[test]
fn memory_that_is_given_stays_when_the_rest_follows_the_machine() {
    let follows = ("HALO_MEMORY_FOLLOWS_MACHINE", "true");
    assert_eq!(budget(FEWEST_KEYS, &[follows]), [768 << 20, 224 << 20]);
    assert_eq!(budget(EVERY_KEY, &[follows]), [900_000_000, 224 << 20]);
    let storage = ("HALO_STORAGE__MEMORY_BYTES", "10485760");
    assert_eq!(budget(FEWEST_KEYS, &[follows, storage]), [768 << 20, 10 << 20]);
}

#[test]
fn the_file_may_lie_in_a_folder_whose_name_is_no_text() {
    let folder = Path::new(OsStr::from_bytes(b"/srv/k\xfcche"));
    let loaded = parse(FEWEST_KEYS, std::iter::empty(), folder).expect("good");
    assert!(loaded.config.cluster.ring_file.starts_with(folder));
}

#[test]
fn a_wrong_value_is_refused_with_its_place() {
    for (name, expected) in [
        ("cluster.key_shards", "u64"),
        ("storage.reclaim_delay_s", "u64"),
        ("storage.index_cache_bytes", "u64"),
        ("proxy.sigv2", "a boolean"),
        ("proxy.unfinished_upload_days", "u32"),
        ("proxy.memory_bytes", "u64"),
        ("proxy.swift.read_only", "a boolean"),
        ("proxy.swift.ratelimit.account", "u32"),
        ("proxy.swift.ratelimit.containers", "a sequence"),
        ("proxy.swift.container_sync.interval_s", "u64"),
        ("identity.token_s", "u64"),
        ("identity.password_history", "usize"),
        ("identity.ldap.timeout_ms", "u64"),
        ("image.import_ports", "a sequence"),
    ] {
        let fault = format!("invalid type: string, expected {expected}");
        let refused = |text: &str, environment| match read(text, environment) {
            Err(Fault::Toml(error)) => error,
            _ => panic!("{name} was taken"),
        };
        let key = name.rsplit('.').next().expect("a key");
        let start = format!("{key} = ");
        let line = EVERY_KEY.lines().find(|line| line.starts_with(&start));
        let text = EVERY_KEY.replace(line.expect("it is there"), &format!("{start}\"much\""));
        let told = refused(&text, Vec::new());
        let shown = format!(" | {start}...\n");
        assert!(told.contains(&shown) && told.ends_with(&fault), "{name}: {told}");
        // Directories are a list, whose entries have no variables.
        if !name.contains("ldap") {
            let variable = format!("HALO_{}", name.to_uppercase().replace('.', "__"));
            let told = refused(EVERY_KEY, vec![(variable, "much".to_owned())]);
            assert_eq!(told, format!("{fault}\nin `{name}`"));
        }
    }
}

#[test]
fn a_missing_key_and_a_section_that_is_none_are_refused() {
    for (line, instead, told) in [
        ("listen = [\"127.0.0.1:9000\"]\n", "", "missing field `listen`"),
        ("metadata_dir = \"at/metadata\"\n", "", "missing field `metadata_dir`"),
        ("user_base = \"ou=people\"\n", "", "missing field `user_base`"),
        (
            "faults = { sync_delay_ms = 7 }",
            "faults = 7",
            "invalid type: integer `7`",
        ),
    ] {
        let refused = read(&EVERY_KEY.replace(line, instead), Vec::new());
        let Err(Fault::Toml(error)) = refused else {
            panic!("{line} was not missed");
        };
        let last = error.lines().last();
        assert!(last.is_some_and(|last| last.starts_with(told)), "{error}");
    }
}

#[test]
fn an_unknown_key_is_named_wherever_it_stands() {
    for (header, name) in [
        ("[cluster]", "cluster.colour"),
        ("[storage]", "storage.colour"),
        ("[proxy]", "proxy.colour"),
        ("[proxy.swift]", "proxy.swift.colour"),
        ("[proxy.swift.ratelimit]", "proxy.swift.ratelimit.colour"),
        ("[proxy.swift.container_sync]", "proxy.swift.container_sync.colour"),
        ("[admin]", "admin.colour"),
        ("[identity]", "identity.colour"),
        ("[[identity.ldap]]", "identity.ldap[0].colour"),
        ("[image]", "image.colour"),
        ("[compute]", "compute.colour"),
        ("[log]", "log.colour"),
    ] {
        let header = format!("{header}\n");
        let text = EVERY_KEY.replace(&header, &format!("{header}colour = \"red\"\n"));
        assert_eq!(read(&text, Vec::new()).expect("still readable").unknown, [name]);
    }
}
