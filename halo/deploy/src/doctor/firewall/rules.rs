//! Parses enough of a firewall's rules to find what it drops by default. Rules that drop only some packets are not detected.

use datapath::{RESOLVER_PORT, TUNNEL_PORT};

use super::advice::{OWN, Opening, POLICY};

pub(super) enum Kind {
    Ufw,
    Firewalld,
    /// With its program.
    Iptables(&'static str),
    /// With its family and table.
    Nftables(String),
}

pub(super) struct Firewall {
    pub(super) kind: Kind,
    /// The chains that drop by default.
    pub(super) input: Option<String>,
    pub(super) forward: Option<String>,
    pub(super) rules: String,
}

impl Firewall {
    /// `saved` is the output of `iptables-save`. ufw leaves its chains behind when it is disabled.
    pub(super) fn of_iptables(program: &'static str, saved: &str, has_ufw: bool) -> Self {
        let dropping = |chain: &str| {
            let forms = [
                format!(":{chain} DROP"),
                format!("-A {chain} -j DROP"),
                format!("-A {chain} -j REJECT"),
            ];
            forms.iter().any(|form| saved.contains(form)).then(|| chain.to_owned())
        };
        Self {
            kind: if has_ufw && saved.contains(":ufw-") {
                Kind::Ufw
            } else {
                Kind::Iptables(program)
            },
            input: dropping("INPUT"),
            forward: dropping("FORWARD"),
            rules: saved.to_owned(),
        }
    }

    /// One for each table in the output of `nft list ruleset` that sees IPv4 and does not belong to iptables.
    pub(super) fn of_nftables(ruleset: &str) -> Vec<Self> {
        let table = |text: &str| {
            let (name, rules) = text.trim_start_matches("table ").split_once(" {")?;
            let is_iptables = name == "ip filter"
                && ["chain INPUT", "chain FORWARD"]
                    .iter()
                    .any(|chain| rules.contains(chain));
            let is_firewalld = name == "inet firewalld";
            let dropping = |hook: &str| {
                // firewalld accepts by policy, and ends its chains with a reject.
                let drops = |chain: &&str| {
                    chain.contains(&format!("hook {hook} ")) && (is_firewalld || chain.contains("policy drop"))
                };
                Some(rules.split("\tchain ").find(drops)?.split(' ').next()?.to_owned())
            };
            (!is_iptables && matches!(name.split(' ').next(), Some("ip" | "inet"))).then(|| Self {
                kind: if is_firewalld {
                    Kind::Firewalld
                } else {
                    Kind::Nftables(name.to_owned())
                },
                input: dropping("input"),
                forward: dropping("forward"),
                rules: rules.to_owned(),
            })
        };
        ruleset.split("\ntable ").filter_map(table).collect()
    }

    pub(super) fn name(&self) -> String {
        match &self.kind {
            Kind::Ufw => "ufw".into(),
            Kind::Firewalld => "firewalld".into(),
            Kind::Iptables(program) if self.rules.contains(":DOCKER") => format!("Docker's policy in {program}"),
            Kind::Iptables(program) => (*program).into(),
            Kind::Nftables(table) => format!("the nftables table {table}"),
        }
    }

    /// The part of this traffic that is dropped.
    pub(super) fn blocked(&self, opening: &Opening) -> Option<Opening> {
        let accepting = || {
            self.rules
                .lines()
                .filter(|rule| rule.contains("ACCEPT") || rule.contains(" accept"))
        };
        let drops_forwarded = |texts: &[&str]| {
            self.forward.is_some() && !accepting().any(|rule| texts.iter().any(|text| rule.contains(text)))
        };
        let drops = |protocol: &str, port: u16| {
            self.input.is_some() && !accepting().any(|rule| rule.contains(protocol) && names_port(rule, port))
        };
        let is_blocked = match opening {
            Opening::Forwarding(to) => {
                let (iptables, nftables) = (format!("-i {OWN}"), r#"iifname "halo-*""#);
                let forms = [
                    &format!("{iptables} -j"),
                    &format!("{iptables} -o {to} "),
                    &format!("{nftables} accept"),
                    &format!(r#"{nftables} oifname "{}""#, to.replace('+', "*")),
                ];
                !self.rules.contains(POLICY) && drops_forwarded(&forms.map(String::as_str))
            }
            Opening::Bridge(name) => drops_forwarded(&[
                &format!("-i {name} -o {name} "),
                &format!(r#"iifname "{name}" oifname "{name}""#),
                // firewalld's form of forwarding within a zone.
                &format!("\toifname \"{name}\" accept"),
            ]),
            Opening::Dns => drops("udp", RESOLVER_PORT),
            Opening::Tunnels => drops("udp", TUNNEL_PORT),
            Opening::Ports(ports) => {
                let closed: Vec<_> = ports.iter().copied().filter(|port| drops("tcp", *port)).collect();
                return (!closed.is_empty()).then_some(Opening::Ports(closed));
            }
        };
        is_blocked.then(|| opening.clone())
    }
}

/// Understands `--dport 1`, `--dports 1,2:3`, `dport 2-3` and `dport { 1, 2-3 }`.
fn names_port(rule: &str, port: u16) -> bool {
    let Some((_, after)) = rule.split_once("dport") else {
        return false;
    };
    let range = |word: &str| {
        let (first, last) = word.split_once([':', '-']).unwrap_or((word, word));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?)
    };
    let words = after
        .trim_start_matches('s')
        .split([' ', ',', '{', '}'])
        .filter(|word| !word.is_empty());
    words.map_while(range).any(|ports| ports.contains(&port))
}
