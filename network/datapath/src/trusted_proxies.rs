//! Keeps VMs from the cluster's client ports if they would arrive with an address that those trust as a reverse proxy's.

use std::net::Ipv4Addr;

use compute_protocol::plan::{TRUSTED_ADDRESSES_MAX, Trust};

use crate::namespace::{Namespace, word_after};
use crate::nft;

/// A chain for the host's table. It runs after NAT, so it sees the address that the kernel chose.
pub(crate) fn guard(trusts: &[Trust]) -> String {
    let (mut sets, mut rules) = (String::new(), String::new());
    for (number, trust) in trusts.iter().enumerate() {
        sets += &nft::prefixes(&format!("proxies_{number}"), trust.proxies.iter().copied());
        sets += &nft::ports::<Ipv4Addr>(&format!("trusting_{number}"), &trust.ports);
        let posing = format!("iifname \"halo-*\" ip saddr @proxies_{number}");
        rules += &format!("{posing} ip daddr . tcp dport @trusting_{number} drop\n");
        rules += &format!("{posing} tcp dport @trusting_{number}_everywhere drop\n");
    }
    if trusts.is_empty() {
        return sets;
    }
    format!(
        "{sets}chain translated {{
            type filter hook postrouting priority 200
            {rules}
        }}\n"
    )
}

/// The trusted addresses that VMs may leave with: NAT never chooses a secondary one.
pub(crate) fn own_addresses(trusts: &[Trust]) -> Option<Vec<Ipv4Addr>> {
    if trusts.is_empty() {
        return None;
    }
    let listed = Namespace::Host.run("ip", &["-4", "-oneline", "address", "show", "primary"], "");
    let address = |line| word_after(line, "inet")?.split('/').next()?.parse().ok();
    let is_trusted = |address: &Ipv4Addr| {
        let mut proxies = trusts.iter().flat_map(|trust| &trust.proxies);
        proxies.any(|proxies| proxies.contains(*address))
    };
    let listed = listed.ok()?;
    let own = listed.lines().filter_map(address).filter(is_trusted);
    Some(own.take(TRUSTED_ADDRESSES_MAX).collect())
}
