//! The addresses on which a process listens, and whether they belong to this computer.

use std::net::{IpAddr, SocketAddr, TcpListener, ToSocketAddrs};

use anyhow::Context;

use crate::{Api, ClusterSection, Config, Role, StorageSection};

/// Where calls and blobs of a storage node are taken.
///
/// # Errors
/// When the configuration does not name the node, or its address cannot be resolved.
pub fn of_node(shared: &ClusterSection, section: &StorageSection) -> anyhow::Result<[SocketAddr; 2]> {
    let own = shared.nodes.iter().find(|other| other.id == section.node);
    let own = own.context("storage.node is not among cluster.nodes")?;
    Ok([
        section.listen_wire.map_or_else(|| resolve(&own.wire), Ok)?,
        section.listen_blobs.map_or_else(|| resolve(&own.blobs), Ok)?,
    ])
}

/// The addresses that a process needs in order to start, so not the console's, each with what it is for.
/// A node whose own address cannot be resolved is left out.
#[must_use]
pub fn all(config: &Config) -> Vec<(&'static str, SocketAddr)> {
    [internal(config), for_clients(config)].concat()
}

/// Those at which no other process can listen.
#[must_use]
pub fn exclusive(config: &Config) -> Vec<(&'static str, SocketAddr)> {
    if config.shares_ports() {
        internal(config)
    } else {
        all(config)
    }
}

/// Those that are not for clients. Routers close them to VMs.
#[must_use]
pub fn internal(config: &Config) -> Vec<(&'static str, SocketAddr)> {
    let mut all = vec![("the admin API", config.admin.listen)];
    let node = config.storage.as_ref().filter(|_| config.has(Role::Storage));
    if let Some([calls, blobs]) = node.and_then(|section| of_node(&config.cluster, section).ok()) {
        all.extend([("requests from other nodes", calls), ("blobs", blobs)]);
    }
    let watched = config.metrics.iter().flat_map(|metrics| &metrics.listen);
    all.extend(watched.map(|address| ("metrics", *address)));
    all
}

/// The client ports, each with what it is for.
#[must_use]
pub fn for_clients(config: &Config) -> Vec<(&'static str, SocketAddr)> {
    let tables = serde_json::json!(config);
    let mut all = Vec::new();
    for api in Api::all().filter(|api| config.has(api.role)) {
        all.extend(
            api.addresses_in(&tables)
                .into_iter()
                .map(|address| (api.title, address)),
        );
    }
    let proxy = config.proxy.iter().filter(|_| config.has(Role::Proxy));
    all.extend(
        proxy
            .flat_map(|proxy| &proxy.website_listen)
            .map(|address| ("websites", *address)),
    );
    all
}

/// Whether this machine has an address. One that cannot be told of counts as here: whoever listens there will see.
#[must_use]
pub fn is_here(address: IpAddr) -> bool {
    let bound = TcpListener::bind((address, 0));
    !bound.is_err_and(|error| error.kind() == std::io::ErrorKind::AddrNotAvailable)
}

pub fn resolve(address: &str) -> anyhow::Result<SocketAddr> {
    let mut found = address
        .to_socket_addrs()
        .with_context(|| format!("cannot resolve {address}"))?;
    found
        .next()
        .with_context(|| format!("{address} does not resolve to an IP address"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_of_another_machine_is_told_from_one_of_this() {
        assert!(is_here(IpAddr::from([127, 0, 0, 1])) && is_here(IpAddr::from([0, 0, 0, 0])));
        // Kept for documentation: no machine has it.
        assert!(!is_here(IpAddr::from([192, 0, 2, 1])));
    }
}
