//! The commands that open a firewall for Halo's traffic only.

use std::fmt;

use datapath::{RESOLVER_PORT, TUNNEL_PORT};

use super::rules::{Firewall, Kind};

/// The agent's unit runs this at each start, because iptables forgets its rules at a reboot.
pub(super) const SCRIPT: &str = "/etc/halo-agent/firewall";
/// firewalld's policy for the traffic of VMs.
pub(super) const POLICY: &str = "halo-out";

/// Halo's interfaces, as iptables names them.
pub(super) const OWN: &str = "halo-+";
/// The limit of one rule of iptables or ufw.
pub(super) const PORTS_MAX: usize = 15;

/// Traffic that must pass.
#[derive(Clone)]
pub(super) enum Opening {
    /// The connections that VMs make through their host, to this interface. Docker before 28 has only the default policy to
    /// keep them from its containers, so no rule is for all interfaces.
    Forwarding(String),
    Dns,
    Tunnels,
    /// Frames between the ports of this bridge.
    Bridge(String),
    /// TCP ports of the node.
    Ports(Vec<u16>),
}

impl fmt::Display for Opening {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forwarding(to) => write!(out, "connections to {to}"),
            Self::Dns => write!(out, "DNS"),
            Self::Tunnels => write!(out, "tunnels"),
            Self::Bridge(name) => write!(out, "floating IPs on {name}"),
            Self::Ports(ports) => write!(out, "TCP {}", list(ports)),
        }
    }
}

fn list(ports: &[u16]) -> String {
    ports.iter().map(u16::to_string).collect::<Vec<_>>().join(",")
}

/// What decides where rules go.
#[derive(Default)]
pub(super) struct Computer {
    pub(super) has_agent: bool,
    /// It empties the chains of iptables at each reload.
    pub(super) has_firewalld: bool,
    /// firewalld's zone for the default route's interface, if that has one.
    pub(super) zone: Option<String>,
}

pub(super) fn commands(firewall: &Firewall, closed: &[Opening], computer: &Computer) -> Vec<String> {
    let rules = closed.iter().flat_map(iptables);
    match &firewall.kind {
        Kind::Ufw => closed
            .iter()
            .map(|opening| format!("sudo ufw {}", ufw(opening)))
            .collect(),
        Kind::Firewalld => {
            let needs_zone = closed
                .iter()
                .any(|opening| matches!(opening, Opening::Forwarding(_) | Opening::Dns));
            let zone = ["--new-zone=halo", "--zone=halo --add-interface=halo-+"].map(str::to_owned);
            let zone = zone
                .into_iter()
                .filter(|_| needs_zone && !firewall.rules.contains("filter_IN_halo "));
            let outside = computer.zone.as_ref().map(|zone| format!("--zone={zone} "));
            let outside = outside.unwrap_or_default();
            permanently(zone.chain(closed.iter().flat_map(|opening| firewalld(opening, &outside))))
        }
        Kind::Iptables(_) if computer.has_firewalld => {
            permanently(rules.map(|rule| format!("--direct --add-passthrough ipv4 -I {rule}")))
        }
        Kind::Iptables(program) if computer.has_agent => {
            let line =
                |rule| format!("echo '{program} -C {rule} 2> /dev/null || {program} -I {rule}' | sudo tee -a {SCRIPT}");
            rules.map(line).chain([format!("sudo sh {SCRIPT}")]).collect()
        }
        Kind::Iptables(program) => rules.map(|rule| format!("sudo {program} -I {rule}")).collect(),
        Kind::Nftables(table) => {
            let insert = |opening: &Opening| {
                let is_forwarded = matches!(opening, Opening::Forwarding(_) | Opening::Bridge(_));
                let chain = if is_forwarded {
                    &firewall.forward
                } else {
                    &firewall.input
                };
                let chain = chain.clone().unwrap_or_default();
                nftables(opening)
                    .into_iter()
                    .map(move |rule| format!("sudo nft 'insert rule {table} {chain} {rule} accept'"))
            };
            closed.iter().flat_map(insert).collect()
        }
    }
}

fn permanently(changes: impl Iterator<Item = String>) -> Vec<String> {
    let changes = changes.map(|words| format!("sudo firewall-cmd --permanent {words}"));
    changes.chain(["sudo firewall-cmd --reload".to_owned()]).collect()
}

fn ufw(opening: &Opening) -> String {
    match opening {
        Opening::Forwarding(to) => format!("route allow in on {OWN} out on {to}"),
        Opening::Dns => format!("allow in on halo-d+ to any port {RESOLVER_PORT}"),
        Opening::Tunnels => format!("allow {TUNNEL_PORT}/udp"),
        Opening::Bridge(name) => format!("route allow in on {name} out on {name}"),
        Opening::Ports(ports) => format!("allow {}/tcp", list(ports)),
    }
}

/// `outside` is the option for the zone of other computers, or empty for the default zone.
fn firewalld(opening: &Opening, outside: &str) -> Vec<String> {
    match opening {
        // One policy serves all interfaces.
        Opening::Forwarding(to) if to != OWN => Vec::new(),
        Opening::Forwarding(_) => vec![
            format!("--new-policy={POLICY}"),
            format!("--policy={POLICY} --add-ingress-zone=halo"),
            format!("--policy={POLICY} --add-egress-zone=ANY"),
            format!("--policy={POLICY} --set-target=ACCEPT"),
        ],
        Opening::Dns => vec![format!(
            "--zone=halo --add-port={RESOLVER_PORT}/udp --add-port={RESOLVER_PORT}/tcp"
        )],
        Opening::Tunnels => vec![format!("{outside}--add-port={TUNNEL_PORT}/udp")],
        Opening::Bridge(name) => vec![
            format!("{outside}--add-interface={name}"),
            format!("{outside}--add-forward"),
        ],
        Opening::Ports(ports) => {
            let options: Vec<_> = ports.iter().map(|port| format!("--add-port={port}/tcp")).collect();
            vec![format!("{outside}{}", options.join(" "))]
        }
    }
}

fn iptables(opening: &Opening) -> Vec<String> {
    let rules = match opening {
        Opening::Forwarding(to) if to == OWN => vec![
            format!("FORWARD -i {OWN} -o {OWN}"),
            format!("FORWARD -o {OWN} -m conntrack --ctstate RELATED,ESTABLISHED"),
        ],
        Opening::Forwarding(to) => vec![format!("FORWARD -i {OWN} -o {to}")],
        Opening::Dns => ["udp", "tcp"]
            .map(|protocol| format!("INPUT -i halo-d+ -p {protocol} --dport {RESOLVER_PORT}"))
            .into(),
        Opening::Tunnels => vec![format!("INPUT -p udp --dport {TUNNEL_PORT}")],
        Opening::Bridge(name) => vec![format!("FORWARD -i {name} -o {name}")],
        Opening::Ports(ports) => vec![format!("INPUT -p tcp -m multiport --dports {}", list(ports))],
    };
    rules.into_iter().map(|rule| format!("{rule} -j ACCEPT")).collect()
}

fn nftables(opening: &Opening) -> Vec<String> {
    match opening {
        Opening::Forwarding(to) if to == OWN => vec![
            r#"iifname "halo-*" oifname "halo-*""#.into(),
            r#"oifname "halo-*" ct state related,established"#.into(),
        ],
        Opening::Forwarding(to) => vec![format!(r#"iifname "halo-*" oifname "{to}""#)],
        Opening::Dns => vec![format!(
            "iifname \"halo-d*\" meta l4proto {{ tcp, udp }} th dport {RESOLVER_PORT}"
        )],
        Opening::Tunnels => vec![format!("udp dport {TUNNEL_PORT}")],
        Opening::Bridge(name) => vec![format!("iifname \"{name}\" oifname \"{name}\"")],
        Opening::Ports(ports) => vec![format!("tcp dport {{ {} }}", list(ports))],
    }
}
