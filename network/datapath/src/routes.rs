//! The static routes of a namespace, in both families.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use compute_protocol::IpCidr;

use crate::Result;
use crate::namespace::Namespace;

/// Later than the routes that the kernel adds for addresses.
const METRIC: u32 = 500;

/// The next hops of each destination, as `ip route` takes them.
#[derive(Debug, Default)]
pub(crate) struct Routes(BTreeMap<IpCidr, BTreeSet<String>>);

impl Routes {
    pub(crate) fn add(&mut self, destination: IpCidr, nexthop: IpAddr, link: &str) {
        self.0
            .entry(destination)
            .or_default()
            .insert(format!(" nexthop via {nexthop} dev {link} onlink"));
    }

    pub(crate) fn add_on_link(&mut self, destination: IpCidr, link: &str) {
        self.0.insert(destination, [format!(" dev {link}")].into());
    }

    pub(crate) fn apply(&self, place: Namespace) -> Result {
        for (family, all, single) in [("-4", "0.0.0.0/0", 32), ("-6", "::/0", 128)] {
            let parse = |line: &str| {
                let word = line.split(' ').next()?.replace("default", all);
                word.parse::<IpCidr>().or(format!("{word}/{single}").parse()).ok()
            };
            let listed = place.run(
                "ip",
                &[family, "-oneline", "route", "show", "table", "all", "proto", "static"],
                "",
            )?;
            let is_own = |cidr: &IpCidr| cidr.network().is_ipv4() == (family == "-4");
            let old = listed
                .lines()
                .filter_map(parse)
                .filter(|cidr| is_own(cidr) && !self.0.contains_key(cidr));
            let mut commands = String::from_iter(old.map(|cidr| format!("route delete {cidr} metric {METRIC}\n")));
            // IPv6 refuses a next hop that only a route through a gateway covers.
            let mut wanted = Vec::from_iter(
                self.0
                    .iter()
                    .filter(|(cidr, _)| is_own(cidr))
                    .map(|(cidr, hops)| (String::from_iter(hops.clone()), cidr)),
            );
            wanted.sort();
            commands.extend(
                wanted
                    .iter()
                    .map(|(hops, cidr)| format!("route replace {cidr} proto static metric {METRIC}{hops}\n")),
            );
            place.ip(&commands)?;
        }
        Ok(())
    }
}
