//! Generates one computer's `node.toml`: the settings that come from the plan, overridden by the operator's own. All other
//! settings keep the defaults of the release that reads the file.

use halo_config::{Api, CONFIG_VERSION, Role, load};
use serde_json::{Value as Json, json};
use toml::{Table, Value};

use super::hosts::{Https, Machine, with_port};
use super::planned::PlannedCluster;

/// The section of the identity service.
const IDENTITY: &str = "identity";
/// What the file begins with.
pub const HEADER: &str =
    "# Written by halo cluster plan, which writes it anew: change hosts.toml, and see [settings] there.\n";

/// The file's text.
///
/// # Errors
/// When the settings contradict the plan, or nobody knows them.
pub fn text(plan: &PlannedCluster, machine: &Machine) -> Result<String, String> {
    let mut table = planned(plan, machine);
    let mut given = Vec::new();
    for settings in [&plan.hosts.settings, &machine.settings] {
        let sections = settings.iter().filter(|(section, _)| is_for(machine, section));
        let sections: Table = sections.map(|(name, value)| (name.clone(), value.clone())).collect();
        if sections.contains_key(IDENTITY) && !table.contains_key(IDENTITY) {
            table.insert(IDENTITY.to_owned(), not_served());
        }
        lay_over(&mut table, &sections, "settings").map_err(|error| format!("computer {}: {error}", machine.name))?;
        given.extend(sections.keys().cloned());
    }
    // After the settings, which may give the name that the operator's own certificate has.
    if let Some(Value::Table(compute)) = table.get_mut("compute")
        && plan.hosts.https.ends_at_nodes()
    {
        let url = plan.hosts.url_at(&machine.address, plan.hosts.ports.of(Api::COMPUTE));
        compute.entry("agent_url").or_insert(url.into());
    }
    if let Some(Value::Table(storage)) = table.get_mut("storage")
        && plan.monthly_checks
    {
        storage.entry("monthly_checks").or_insert(true.into());
    }
    if plan.console
        && machine.roles.contains(&Role::Proxy)
        && let Value::Table(section) = table.entry("console").or_insert(Table::new().into())
    {
        super::console::complete(section, plan, machine);
        if let Some(url) = plan.url(Api::EC2) {
            section.entry("ec2_url").or_insert(url.into());
        }
    }
    let text = toml::to_string(&table).map_err(|error| error.to_string())?;
    let unknown =
        load::unknown_keys(&text).map_err(|error| format!("settings of computer {}: {error}", machine.name))?;
    let is_given = |key: &&String| given.iter().any(|section| key.starts_with(section.as_str()));
    match unknown.iter().find(is_given) {
        Some(key) => Err(format!(
            "settings.{key}: unknown configuration key, see docs/configuration.md"
        )),
        None => Ok(format!("{HEADER}{text}")),
    }
}

/// What the process has to be started again for: all but the list of nodes, which processes learn while they run,
/// and the node's name and the EC2 URL that the console shows, which can wait for the next start.
pub fn fixed(plan: &PlannedCluster, machine: &Machine) -> Option<Table> {
    let mut table: Table = toml::from_str(&text(plan, machine).ok()?).ok()?;
    if let Some(Value::Table(cluster)) = table.get_mut("cluster") {
        cluster.remove("nodes");
    }
    if let Some(Value::Table(storage)) = table.get_mut("storage") {
        storage.remove("name");
    }
    if let Some(Value::Table(console)) = table.get_mut("console") {
        console.remove("ec2_url");
    }
    Some(table)
}

/// Settings of a role that the machine does not have are not for it. Those of identity are for all: every process judges
/// tokens by them.
fn is_for(machine: &Machine, section: &str) -> bool {
    let section = if section == "console" { "proxy" } else { section };
    let role: Result<Role, _> = Value::from(section).try_into();
    role.map_or(true, |role| role == Role::Identity || machine.roles.contains(&role))
}

/// A section of identity where that service is not served.
fn not_served() -> Value {
    let nowhere = ("listen".to_owned(), Value::Array(Vec::new()));
    Value::Table(Table::from_iter([nowhere]))
}

/// Adds settings; what the plan has decided stays.
fn lay_over(table: &mut Table, settings: &Table, at: &str) -> Result<(), String> {
    for (key, value) in settings {
        let name = format!("{at}.{key}");
        match (table.get_mut(key), value) {
            (None, value) => {
                table.insert(key.clone(), value.clone());
            }
            (Some(Value::Table(inner)), Value::Table(settings)) => lay_over(inner, settings, &name)?,
            (Some(_), _) => return Err(format!("{name} is set by the plan: remove it")),
        }
    }
    Ok(())
}

fn planned(plan: &PlannedCluster, machine: &Machine) -> Table {
    let (hosts, member) = (&plan.hosts, plan.member_of(machine));
    let ports = &hosts.ports;
    let nodes = plan.nodes().map(|(id, node)| {
        json!({
            "id": id,
            "wire": with_port(&node.address, ports.calls()),
            "blobs": with_port(&node.address, ports.blobs()),
        })
    });
    let mut config = json!({
        "version": CONFIG_VERSION,
        "roles": machine.roles,
        "cluster": {
            "id": plan.id,
            "secret_file": "secrets/cluster",
            "at_rest_key_file": "secrets/at-rest",
            "ring_file": "cluster.ring",
            // Fixed when the cluster is created, whatever later releases begin with.
            "key_shards": hosts.key_shards,
            "nodes": nodes.collect::<Vec<_>>(),
            "first_nodes": plan.first_nodes,
            "tls": { "ca_file": "tls/ca.crt", "certificate_file": "tls/node.crt", "key_file": "tls/node.key" },
        },
        "admin": { "listen": hosts.admin(machine), "token_file": "secrets/admin-token" },
    });
    let metrics = hosts.metrics(machine);
    if !metrics.is_empty() {
        config["metrics"] = json!({ "listen": metrics });
    }
    if let Some(node) = member.node {
        let devices = machine
            .disks
            .iter()
            .map(|path| json!({ "id": member.disks[path], "path": path, "mounted": hosts.mounted }));
        config["storage"] = json!({
            "node": node,
            "name": machine.name,
            "metadata_dir": hosts.metadata_of(machine),
            "devices": devices.collect::<Vec<_>>(),
        });
        if hosts.listen(machine, ports.calls()).to_string() != with_port(&machine.address, ports.calls()) {
            config["storage"]["listen_wire"] = json!(hosts.listen(machine, ports.calls()));
            config["storage"]["listen_blobs"] = json!(hosts.listen(machine, ports.blobs()));
        }
    }
    let tls = json!({ "certificate_file": "tls/clients.crt", "key_file": "tls/clients.key" });
    for api in Api::all().filter(|api| machine.roles.contains(&api.role) && plan.has(api)) {
        let (listen, tls) = (
            hosts.listen(machine, ports.of(api)),
            hosts.https.ends_at_nodes().then_some(&tls),
        );
        let section = api.add_section(&mut config, listen, &hosts.region, tls);
        // Clients follow the links of version discovery, so these must say https even if the proxy is not trusted.
        if hosts.https == Https::Proxy && api.role != Role::Proxy {
            section["public_url"] = json!(hosts.api_url(api));
        }
        if api == Api::COMPUTE {
            section["image_url"] = json!(image_url(plan, machine));
        }
    }
    table_of(config)
}

/// Where hosts of machines fetch images: where they already are, if images are served there.
fn image_url(plan: &PlannedCluster, machine: &Machine) -> String {
    let (hosts, port) = (&plan.hosts, plan.hosts.ports.of(Api::IMAGE));
    if machine.roles.contains(&Role::Image) && hosts.public_name.is_none() {
        return hosts.url_at(&machine.address, port);
    }
    hosts.url(Role::Image, port).unwrap_or_default()
}

fn table_of(config: Json) -> Table {
    Table::try_from(config).expect("a configuration without absent values has a TOML form")
}

#[cfg(test)]
mod tests {
    use super::super::hosts::Hosts;
    use super::*;

    fn planned(extra: &str) -> PlannedCluster {
        let hosts = format!(
            "{extra}\n[[machine]]\nname = \"a\"\naddress = \"10.0.0.1\"\ndisks = [\"/it's \\\"one\\\"\"]\n\
             [[machine]]\nname = \"b\"\naddress = \"b.example.org\"\ndisks = [\"/d\"]\n\
             [[machine]]\nname = \"c\"\naddress = \"fd00::3\"\ndisks = [\"/d\"]\n\
             [[machine]]\nname = \"front\"\naddress = \"10.0.0.9\"\nroles = [\"proxy\"]\n"
        );
        PlannedCluster::first("0f".repeat(16), Hosts::read(hosts.as_bytes()).expect("good"))
    }

    fn read(plan: &PlannedCluster, name: &str) -> halo_config::Config {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("node.toml");
        let machine = plan.hosts.machine(name).expect("named");
        std::fs::write(&path, text(plan, machine).expect("good")).expect("written");
        load::load(&path, std::iter::empty()).expect("good").config
    }

    #[test]
    fn every_machine_gets_a_configuration_that_servers_read() {
        let plan = planned("");
        let first = read(&plan, "a");
        let storage = first.storage.expect("a node");
        assert_eq!((storage.node, storage.listen_wire), (1, None));
        assert_eq!(storage.name.as_deref(), Some("a"));
        assert_eq!(&*storage.devices[0].path, std::path::Path::new("/it's \"one\""));
        let wires: Vec<_> = first.cluster.nodes.iter().map(|node| node.wire.as_str()).collect();
        assert_eq!(wires, ["10.0.0.1:7000", "b.example.org:7000", "[fd00::3]:7000"]);
        let named = read(&plan, "b").storage.expect("a node").listen_wire;
        assert_eq!(
            named.map(|address| address.to_string()).as_deref(),
            Some("0.0.0.0:7000"),
            "what its name means is known there"
        );
        let front = read(&plan, "front");
        assert!(front.storage.is_none() && front.image.is_none());
        assert!(front.proxy.expect("a proxy").tls.is_some());
        assert!(
            read(&planned("https = \"off\""), "a")
                .proxy
                .expect("a proxy")
                .tls
                .is_none()
        );
    }

    #[test]
    fn ec2_has_the_clusters_region_without_a_proxy_and_every_console_its_url() {
        let plan = planned("region = 'eu-1'\n[[machine]]\nname = 'vms'\naddress = '10.0.0.8'\nroles = ['compute']");
        assert_eq!(read(&plan, "vms").region_of(Api::EC2), "eu-1");
        let console = read(&plan, "front").console.expect("a console");
        assert_eq!(console.options.ec2_url.as_deref(), Some("https://10.0.0.8:8788"));
    }

    #[test]
    fn settings_add_to_the_plan_and_do_not_contradict_it() {
        let with = |settings: &str| {
            let plan = planned("");
            let mut hosts = plan.hosts.clone();
            hosts.settings = toml::from_str(settings).expect("TOML");
            PlannedCluster { hosts, ..plan }
        };
        let plan = with("[proxy]\nunfinished_upload_days = 7\n[storage]\nreclaim_delay_s = 60");
        assert_eq!(
            read(&plan, "a").proxy.expect("a proxy").s3.unfinished_upload_days,
            Some(7)
        );
        assert!(read(&plan, "front").storage.is_none(), "it has no such role");
        for (settings, wanted) in [
            ("[storage]\nnode = 7", "settings.storage.node is set by the plan"),
            (
                "[proxy]\nmemory = 7",
                "settings.proxy.memory: unknown configuration key",
            ),
            ("[proxy]\nunfinished_upload_days = 0", "must be at least 1"),
        ] {
            let plan = with(settings);
            let said = text(&plan, &plan.hosts.machines[0]).expect_err("refused");
            assert!(said.contains(wanted), "{said}");
        }
    }
}
