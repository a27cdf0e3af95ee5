//! Deletes a router's conntrack entries that contradict its floating IPs. The filter already drops their packets, but a
//! client that keeps its port would never reach the address's next VM.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use crate::namespace::Namespace;
use crate::{Error, Result, files};

/// Floating IPs, each with its fixed IP.
type Pairs = BTreeSet<(Ipv4Addr, Ipv4Addr)>;

pub(crate) fn delete_stale(place: Namespace, pairs: &Pairs, gateway: Option<Ipv4Addr>) -> Result {
    if place
        .enter(|| files::read("/proc/sys/net/netfilter/nf_conntrack_count"))?
        .trim()
        == "0"
    {
        return Ok(());
    }
    let listed = place.run("conntrack", &["--dump"], "")?;
    let selections: BTreeSet<String> = listed
        .lines()
        .filter_map(|entry| stale(entry, pairs, gateway))
        .collect();
    for selection in selections {
        let arguments: Vec<&str> = ["--delete"].into_iter().chain(selection.split(' ')).collect();
        match place.run("conntrack", &arguments, "") {
            Err(Error::Program { message, .. }) if message.contains(" 0 flow entries") => {}
            result => drop(result?),
        }
    }
    Ok(())
}

/// If the entry is stale, the options that select all entries with the same translation.
pub(crate) fn stale(entry: &str, pairs: &Pairs, gateway: Option<Ipv4Addr>) -> Option<String> {
    let addresses = entry.split(' ').filter_map(|word| word.split_once('=')?.1.parse().ok());
    let [source, destination, reply_source, reply_destination] = addresses.collect::<Vec<Ipv4Addr>>()[..] else {
        return None;
    };
    let inbound = destination != reply_source || pairs.iter().any(|(floating, _)| *floating == destination);
    if inbound && !pairs.contains(&(destination, reply_source)) {
        return Some(format!("--orig-dst {destination} --reply-src {reply_source}"));
    }
    let outbound = ![source, destination].contains(&reply_destination) && !reply_destination.is_link_local();
    (outbound && gateway != Some(reply_destination) && !pairs.contains(&(reply_destination, source)))
        .then(|| format!("--orig-src {source} --reply-dst {reply_destination}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_that_contradict_a_floating_ip_are_stale() {
        let (floating, fixed, other, client) = ("192.0.2.1", "10.0.0.1", "10.0.0.2", "198.51.100.1");
        let pairs = [(floating.parse().unwrap(), fixed.parse().unwrap())].into();
        for ([a, b, c, d], expected) in [
            ([client, floating, fixed, client], false),
            ([fixed, client, client, floating], false),
            ([fixed, client, client, "169.254.64.1"], false),
            ([other, floating, fixed, floating], false),
            ([other, fixed, fixed, other], false),
            ([client, floating, other, client], true),
            ([other, client, client, floating], true),
            ([other, floating, floating, "169.254.64.1"], true),
        ] {
            let entry = format!("udp 17 29 src={a} dst={b} sport=1 dport=2 src={c} dst={d} sport=2 dport=1 mark=0");
            assert_eq!(stale(&entry, &pairs, None).is_some(), expected, "{entry}");
        }
    }
}
