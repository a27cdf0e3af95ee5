//! The web console of a planned cluster. Every computer with the proxy role serves it.

use std::net::SocketAddr;

use halo_config::{Api, ConsoleSection, Role};
use toml::{Table, Value};

use super::hosts::{Hosts, Https, Machine, with_port};
use super::machine_config;
use super::planned::PlannedCluster;

/// Adds the keys of `[console]` that the operator's settings left out.
pub(super) fn complete(section: &mut Table, plan: &PlannedCluster, machine: &Machine) {
    let (hosts, port) = (&plan.hosts, plan.hosts.ports.console());
    let mut default = |key: &str, value: Value| section.entry(key).or_insert(value).clone();
    let has_proxy = hosts.https == Https::Proxy;
    if let Some(url) = hosts.url(Role::Proxy, port).filter(|_| has_proxy) {
        default("public_url", url.into());
    }
    let listen = if hosts.https.ends_at_nodes() || default("allow_http", has_proxy.into()) == true.into() {
        hosts.listen(machine, port)
    } else {
        SocketAddr::new(hosts.admin(machine).ip(), port)
    };
    default("listen", vec![listen.to_string()].into());
    // With the same identity settings everywhere, each console logs users in itself, so the lockout sees their addresses.
    let logs_in_locally = !hosts.machines.iter().any(|any| any.settings.contains_key("identity"));
    for api in Api::all().filter(|api| api.in_console && plan.has(api)) {
        let (key, role, port) = (&format!("{}_urls", api.key), api.role, hosts.ports.of(api));
        let is_local = machine.roles.contains(&role) || (role == Role::Identity && logs_in_locally);
        if !is_local {
            default(key, service_urls(hosts, role, port).into());
            if hosts.https == Https::Cluster {
                default("ca_file", "tls/ca.crt".into());
            }
        }
    }
}

fn service_urls(hosts: &Hosts, role: Role, port: u16) -> Vec<String> {
    // The operator's own certificate may have only the public name.
    if hosts.https == Https::Own && hosts.public_name.is_some() {
        return Vec::from_iter(hosts.url(role, port));
    }
    let scheme = if hosts.https.ends_at_nodes() { "https" } else { "http" };
    let serving = hosts.machines.iter().filter(|machine| machine.roles.contains(&role));
    serving
        .map(|machine| format!("{scheme}://{}", with_port(&machine.address, port)))
        .collect()
}

/// The URL for browsers; none if the settings turn the console off everywhere.
pub(super) fn url(plan: &PlannedCluster) -> Option<String> {
    let hosts = &plan.hosts;
    hosts.machines.iter().find_map(|machine| {
        let section: ConsoleSection = machine_config::fixed(plan, machine)?
            .remove("console")?
            .try_into()
            .ok()?;
        let listen = section.listen.first()?;
        let host = if listen.ip().is_loopback() {
            &listen.ip().to_string()
        } else {
            hosts.public_name.as_ref().unwrap_or(&machine.address)
        };
        Some(section.public_url.unwrap_or_else(|| hosts.url_at(host, listen.port())))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn planned(keys: &str) -> PlannedCluster {
        let text = format!(
            "copies = 1\n{keys}\n\
             [[machine]]\nname = 'a'\naddress = '10.0.0.1'\ndisks = ['/d']\nroles = ['storage', 'identity', 'image']\n\
             [[machine]]\nname = 'b'\naddress = 'fd00::2'\nroles = ['identity']\nsettings.identity.token_s = 60\n\
             [[machine]]\nname = 'front'\naddress = '10.0.0.9'\nroles = ['proxy']"
        );
        PlannedCluster::first("0f".repeat(16), Hosts::read(text.as_bytes()).unwrap())
    }

    #[test]
    fn the_console_url_follows_https_ports_and_settings() {
        for (keys, wanted) in [
            ("", "https://10.0.0.9:9777"),
            ("public_name = 'lb'\nports.console = 8443", "https://lb:8443"),
            ("ports.metrics = 9777", "https://10.0.0.9:9778"),
            ("https = 'proxy'\npublic_name = 'lb'", "https://lb:9777"),
            ("https = 'off'", "http://127.0.0.1:9777"),
            (
                "https = 'off'\nsettings.console.allow_http = true",
                "http://10.0.0.9:9777",
            ),
            ("settings.console.listen = []", ""),
        ] {
            assert_eq!(url(&planned(keys)).unwrap_or_default(), wanted, "{keys}");
        }
    }

    #[test]
    fn a_console_finds_the_services_of_other_computers() {
        let section = |keys| -> ConsoleSection {
            let plan = planned(keys);
            let config = machine_config::fixed(&plan, &plan.hosts.machines[2]).unwrap();
            config["console"].clone().try_into().unwrap()
        };
        let usual = section("");
        assert_eq!(usual.identity_urls, ["https://10.0.0.1:5000", "https://[fd00::2]:5000"]);
        assert!(usual.compute_urls.is_empty() && usual.ca_file.is_some());
        let proxied = section("https = 'proxy'\npublic_name = 'lb'");
        assert_eq!(proxied.image_urls, ["http://10.0.0.1:9292"]);
        assert_eq!(proxied.listen[0].to_string(), "10.0.0.9:9777");
    }
}
