//! Finds host firewalls that drop the traffic of a node or its VMs. In netfilter a drop in any table wins, so Halo cannot
//! override them.

mod advice;
mod rules;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use halo_config::{Config, listening};

use self::advice::{Computer, OWN, Opening, PORTS_MAX};
use self::rules::{Firewall, Kind};
use super::Finding;
use crate::reach::{AGENT_FILE, agent_settings};
use crate::up::host::{find, program_folders};

const FOR_VMS: &str = "firewall for VMs";
const FOR_NODE: &str = "firewall for the node";
const MANUAL: &str = "docs/troubleshooting.md#host-firewalls";

pub(super) fn for_vms() -> Vec<Finding> {
    let reached = [OWN.to_owned()].into_iter().chain(uplinks());
    let mut needed: Vec<_> = reached.map(Opening::Forwarding).chain([Opening::Dns]).collect();
    if let Some(agent) = agent_settings() {
        needed.push(Opening::Tunnels);
        // With this, frames inside a bridge pass the firewall too. Docker turns it on if it starts before the agent.
        let filters_bridges = std::fs::read_to_string("/proc/sys/net/bridge/bridge-nf-call-iptables");
        if filters_bridges.is_ok_and(|value| value.trim() == "1") || find("dockerd", &program_folders()).is_some() {
            needed.extend(bridges(&agent).into_iter().map(Opening::Bridge));
        }
    }
    check(FOR_VMS, &needed)
}

/// Metrics need no password, so opening them is left to the operator.
pub(super) fn for_node(config: &Config) -> Vec<Finding> {
    let served = listening::all(config)
        .into_iter()
        .filter(|(purpose, _)| *purpose != "metrics");
    let console = config.served_console().into_iter().flat_map(|console| &console.listen);
    let addresses = served.map(|(_, address)| address).chain(console.copied());
    let mut ports: Vec<_> = addresses
        .filter(|address| !address.ip().is_loopback())
        .map(|address| address.port())
        .collect();
    ports.sort_unstable();
    ports.dedup();
    let needed = ports.chunks(PORTS_MAX).map(|ports| Opening::Ports(ports.to_vec()));
    check(FOR_NODE, &needed.collect::<Vec<_>>())
}

/// Whether the name can become part of a command.
fn is_plain(name: &&str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !name.is_empty() && name.bytes().all(is_allowed)
}

fn bridges(agent: &toml::Table) -> Vec<String> {
    let networks = agent.get("physical_networks").and_then(toml::Value::as_table);
    let names = networks
        .into_iter()
        .flatten()
        .filter_map(|(_, uplink)| uplink.get("bridge")?.as_str());
    names.filter(is_plain).map(str::to_owned).collect()
}

/// The interfaces of the default routes.
fn uplinks() -> BTreeSet<String> {
    let routes = output("ip", &["-4", "route", "show", "default"]);
    let names = routes
        .split(" dev ")
        .skip(1)
        .filter_map(|rest| rest.split_whitespace().next());
    names.filter(is_plain).map(str::to_owned).collect()
}

fn check(subject: &'static str, needed: &[Opening]) -> Vec<Finding> {
    if !rustix::process::geteuid().is_root() {
        return vec![Finding::poor(
            subject,
            "not checked, because that requires root",
            "sudo halo doctor",
        )];
    }
    let has_ufw = std::fs::read_to_string("/etc/ufw/ufw.conf").is_ok_and(|text| text.contains("ENABLED=yes"));
    let mut firewalls = Firewall::of_nftables(&output("nft", &["--terse", "list", "ruleset"]));
    let is_legacy_default = output("iptables", &["--version"]).contains("legacy");
    let other = if is_legacy_default {
        "iptables-nft"
    } else {
        "iptables-legacy"
    };
    for program in ["iptables", other] {
        let saved = output(&format!("{program}-save"), &[]);
        firewalls.push(Firewall::of_iptables(program, &saved, has_ufw));
    }
    let has_firewalld = firewalls.iter().any(|one| matches!(one.kind, Kind::Firewalld));
    let zone_of = |uplink: &String| {
        let zone = output("firewall-cmd", &["--get-zone-of-interface", uplink]);
        Some(zone.trim()).filter(is_plain).map(str::to_owned)
    };
    let computer = Computer {
        has_agent: Path::new(AGENT_FILE).exists(),
        has_firewalld,
        zone: uplinks().iter().filter(|_| has_firewalld).find_map(zone_of),
    };
    judge(subject, &firewalls, needed, &computer)
}

/// What a program prints; nothing if it is missing.
#[must_use]
pub fn output(program: &str, arguments: &[&str]) -> String {
    let output = find(program, &program_folders()).and_then(|path| Command::new(path).args(arguments).output().ok());
    output.map_or_else(String::new, |output| {
        String::from_utf8_lossy(&output.stdout).into_owned()
    })
}

fn judge(subject: &'static str, firewalls: &[Firewall], needed: &[Opening], computer: &Computer) -> Vec<Finding> {
    let finding = |firewall: &Firewall| {
        let closed: Vec<_> = needed.iter().filter_map(|opening| firewall.blocked(opening)).collect();
        let names: Vec<_> = closed.iter().map(ToString::to_string).collect();
        let found = format!("{} blocks {}; see {MANUAL}", firewall.name(), names.join(", "));
        let commands = advice::commands(firewall, &closed, computer);
        (!closed.is_empty()).then(|| Finding {
            commands: commands.clone(),
            ..Finding::poor(subject, found, commands.join(" && "))
        })
    };
    let findings: Vec<_> = firewalls.iter().filter_map(finding).collect();
    match findings.is_empty() {
        true => vec![Finding::good(subject, "no default policy blocks its traffic")],
        false => findings,
    }
}

/// For the fuzzer: the output of `nft list ruleset` or `iptables-save`.
pub fn fuzz(bytes: &[u8]) -> String {
    let listed = String::from_utf8_lossy(bytes);
    let mut firewalls = Firewall::of_nftables(&listed);
    firewalls.push(Firewall::of_iptables("iptables", &listed, true));
    let needed = [
        Opening::Forwarding(OWN.into()),
        Opening::Dns,
        Opening::Tunnels,
        Opening::Bridge("br-ex".into()),
        Opening::Ports(vec![8080, 9000]),
    ];
    let findings = judge(FOR_VMS, &firewalls, &needed, &Computer::default());
    for finding in &findings {
        assert_eq!(
            finding.remedy.is_none(),
            finding.commands.is_empty(),
            "what is blocked gets a command"
        );
    }
    format!(
        "{:?}",
        Vec::from_iter(findings.iter().take(2).map(|finding| finding.commands.len()))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remedy(firewalls: &[Firewall]) -> String {
        let needed = [
            Opening::Forwarding(OWN.into()),
            Opening::Forwarding("eth0".into()),
            Opening::Dns,
            Opening::Tunnels,
            Opening::Bridge("br-ex".into()),
            Opening::Ports(vec![8080, 9000]),
        ];
        judge(FOR_VMS, firewalls, &needed, &Computer::default())
            .remove(0)
            .remedy
            .unwrap_or_default()
    }

    #[test]
    fn each_opening_is_advised_until_a_rule_has_it() {
        let ufw = |rules: &str| {
            let saved = format!("*filter\n:INPUT DROP [0:0]\n:FORWARD DROP [0:0]\n:ufw-user-input - [0:0]\n{rules}");
            remedy(&[Firewall::of_iptables("iptables", &saved, true)])
        };
        assert_eq!(ufw("").matches("sudo ufw").count(), 6);
        let all_but_dns = "-A ufw-user-input -p udp -m udp --dport 4789 -j ACCEPT\n\
            -A ufw-user-input -p tcp -m multiport --dports 22,8000:9100 -j ACCEPT\n\
            -A ufw-user-input -p tcp -m tcp --dport 9653 -j DROP\n\
            -A ufw-user-forward -i halo-+ -j ACCEPT\n\
            -A ufw-user-forward -i br-ex -o br-ex -j ACCEPT\n";
        assert_eq!(ufw(all_but_dns), "sudo ufw allow in on halo-d+ to any port 9653");
        assert!(ufw("").ends_with("allow 8080,9000/tcp"));
        assert!(ufw("-A ufw-user-input -p tcp --dport 9000 -j ACCEPT").ends_with("allow 8080/tcp"));
    }

    #[test]
    fn docker_needs_only_forwarding_and_the_bridge() {
        let saved = "*filter\n:INPUT ACCEPT [0:0]\n:FORWARD DROP [0:0]\n:ufw-user-input - [0:0]\n";
        let commands = remedy(&[Firewall::of_iptables("iptables", saved, false)]);
        assert!(
            commands.contains("-I FORWARD -i br-ex -o br-ex -j ACCEPT") && !commands.contains("INPUT"),
            "{commands}"
        );
        assert!(commands.split(" && ").all(|rule| rule.contains(" -o ")), "{commands}");
    }

    #[test]
    fn a_last_rule_that_rejects_all_counts_and_a_port_of_another_protocol_does_not() {
        let saved = "*filter\n:INPUT ACCEPT [0:0]\n-A INPUT -p tcp -m tcp --dport 1024:65535 -j ACCEPT\n\
            -A INPUT -j REJECT --reject-with icmp-host-prohibited\n";
        let commands = remedy(&[Firewall::of_iptables("iptables", saved, false)]);
        assert!(
            commands.ends_with("-I INPUT -p udp --dport 4789 -j ACCEPT"),
            "{commands}"
        );
    }

    #[test]
    fn only_tables_that_drop_ipv4_by_default_count() {
        for (table, policy, wanted) in [
            (
                "inet mine",
                "drop",
                "sudo nft 'insert rule inet mine c iifname \"halo-*\" oifname \"halo-*\" accept'",
            ),
            (
                "inet firewalld",
                "accept",
                "sudo firewall-cmd --permanent --new-zone=halo",
            ),
            ("inet mine", "accept", ""),
            ("ip6 mine", "drop", ""),
        ] {
            let ruleset = format!(
                "table {table} {{\n\tchain c {{\n\t\ttype filter hook forward priority filter; policy {policy};\n\t}}\n}}\n"
            );
            let commands = remedy(&Firewall::of_nftables(&ruleset));
            assert_eq!(commands.split(" && ").next(), Some(wanted), "{ruleset}");
            assert!(!commands.contains("trusted"));
        }
    }
}
