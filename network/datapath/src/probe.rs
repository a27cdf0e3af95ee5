//! Finds out what the host supports, by trying it in a namespace that vanishes with the attempt.

use std::path::Path;
use std::sync::LazyLock;

use compute_protocol::{balancer, plan};

use crate::namespace::Namespace::Host;
use crate::{Error, PROGRAMS, Result, TUNNEL_PORT, files};

/// What this host lacks for networks, each with advice. It loads br_netfilter.
#[must_use]
pub fn check() -> Vec<String> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut missing: Vec<String> = PROGRAMS
        .iter()
        .filter(|(program, _)| !std::env::split_paths(&path).any(|folder| folder.join(program).is_file()))
        .map(|(program, package)| format!("the program {program} is missing; install the package {package}"))
        .collect();
    if !missing.is_empty() {
        return missing;
    }
    missing.extend(load_bridge_netfilter().err().map(|error| error.to_string()));
    let links = format!("link add type bridge\nlink add type veth\nlink add type vxlan id 1 dstport {TUNNEL_PORT}\n");
    let rules = "table bridge t { chain c { type filter hook forward priority 0; }; }
        table inet t { chain c { type nat hook postrouting priority 100; ct state new masquerade; }; }\n";
    for (result, modules) in [
        (attempt("ip", "-batch", &links), "bridge, veth and vxlan"),
        (attempt("nft", "-f", rules), "nf_tables, nft_ct and nft_masq"),
    ] {
        missing.extend(
            result
                .err()
                .map(|error| format!("networks need root and the kernel modules {modules}: {error}")),
        );
    }
    missing
}

/// What the host can do beyond [`check`].
#[must_use]
pub fn features() -> Vec<String> {
    let limits =
        "ip link add i type ifb; tc qdisc add dev i root tbf rate 1mbit burst 9k limit 9k; tc qdisc add dev lo ingress
        tc filter add dev lo ingress u32 match u32 0 0 action mirred egress redirect dev i\n";
    let balancer = "listen l\nbind 127.0.0.1:1\nmode http\noption idle-close-on-response\n";
    let found = [
        (plan::ROUTING_FEATURE, true),
        (plan::IPV6_FEATURE, Path::new("/proc/sys/net/ipv6/conf").exists()),
        (plan::LIMITS_FEATURE, attempt("sh", "-e", limits).is_ok()),
        (
            balancer::FEATURE,
            Host.run("haproxy", &["-c", "-f", "/dev/stdin"], balancer).is_ok(),
        ),
    ];
    found
        .into_iter()
        .filter(|(_, has)| *has)
        .map(|(name, _)| name.to_owned())
        .collect()
}

/// Whether the kernel has 802.1Q devices.
#[must_use]
pub fn supports_vlans() -> bool {
    attempt(
        "ip",
        "-batch",
        "link add name t0 type veth\nlink add link t0 name t1 type vlan id 1\n",
    )
    .is_ok()
}

/// Whether the kernel has nft_connlimit.
pub(crate) static COUNTS_CONNECTIONS: LazyLock<bool> =
    LazyLock::new(|| attempt("nft", "-f", "table t { chain c { ct count 1; }; }\n").is_ok());

fn attempt(program: &str, option: &str, commands: &str) -> Result {
    Host.run("unshare", &["--net", program, option, "-"], commands)
        .map(drop)
}

/// Without this module, security groups would load but see no packets.
pub(crate) fn load_bridge_netfilter() -> Result {
    if Path::new("/proc/sys/net/bridge/bridge-nf-call-iptables").exists() {
        return Ok(());
    }
    Host.run("modprobe", &["br_netfilter"], "").map_err(|error| {
        Error::Unavailable(format!(
            "security groups need the kernel module br_netfilter; load it: {error}"
        ))
    })?;
    // By default the module would start to pass the host's own bridges through its firewall.
    ["iptables", "ip6tables", "arptables"]
        .iter()
        .try_for_each(|tables| files::sysctl(&format!("bridge/bridge-nf-call-{tables}"), 0))
}
