//! The table of the APIs that clients use. The ports of `halo up` and of a plan, their sections in `node.toml`, the port checks
//! and the service catalog all follow from it.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::Role;

/// An API with a port of its own.
#[derive(Debug, PartialEq, Eq)]
pub struct Api {
    /// Its key in `[ports]` of `hosts.toml`.
    pub key: &'static str,
    /// Its name in messages.
    pub title: &'static str,
    /// The role that serves it.
    pub role: Role,
    /// Its table in `node.toml`. One within another table shares that table's certificate.
    pub section: &'static str,
    /// The default port.
    pub port: u16,
    /// Its type, name and path in the service catalog.
    pub catalog: Option<(&'static str, &'static str, &'static str)>,
    /// Whether its table names the region.
    pub has_region: bool,
    /// Whether the console calls it, at `console.KEY_urls` if another process serves it.
    pub in_console: bool,
    /// True for every API since release 0.2. These are tables in `[compute]`, are added to existing clusters, and their default
    /// ports give way to other ports.
    pub is_addition: bool,
}

const fn api(key: &'static str, title: &'static str, role: Role, section: &'static str, port: u16) -> Api {
    Api {
        key,
        title,
        role,
        section,
        port,
        catalog: None,
        has_region: false,
        in_console: false,
        is_addition: false,
    }
}

impl Api {
    /// New APIs go last: identity recognises an earlier catalog as a prefix.
    pub const ALL: &[&Self] = &[
        Self::IDENTITY,
        Self::SWIFT,
        Self::S3,
        Self::IMAGE,
        Self::COMPUTE,
        Self::NETWORK,
        Self::VOLUME,
        Self::EC2,
        Self::LOAD_BALANCER,
    ];
    pub const IDENTITY: &Self = &Self {
        catalog: Some(("identity", "keystone", "/v3")),
        in_console: true,
        ..api("identity", "identity", Role::Identity, "identity", 5000)
    };
    pub const SWIFT: &Self = &Self {
        catalog: Some(("object-store", "swift", "/v1/AUTH_$(project_id)s")),
        ..api("swift", "Swift", Role::Proxy, "proxy.swift", 8080)
    };
    pub const S3: &Self = &Self {
        catalog: Some(("s3", "s3", "")),
        has_region: true,
        ..api("s3", "S3", Role::Proxy, "proxy", 9000)
    };
    pub const IMAGE: &Self = &Self {
        catalog: Some(("image", "glance", "")),
        in_console: true,
        ..api("image", "image", Role::Image, "image", 9292)
    };
    pub const COMPUTE: &Self = &Self {
        catalog: Some(("compute", "nova", "/v2.1")),
        in_console: true,
        ..api("compute", "compute", Role::Compute, "compute", 8774)
    };
    pub const NETWORK: &Self = &Self {
        catalog: Some(("network", "neutron", "")),
        in_console: true,
        is_addition: true,
        ..api("network", "network", Role::Compute, "compute.network", 9696)
    };
    pub const VOLUME: &Self = &Self {
        // Clients that ask for `block-storage` accept this alias, but older ones know no other type.
        catalog: Some(("volumev3", "cinder", "/v3/$(project_id)s")),
        in_console: true,
        is_addition: true,
        ..api("volume", "volume", Role::Compute, "compute.volume", 8776)
    };
    pub const EC2: &Self = &Self {
        has_region: true,
        is_addition: true,
        ..api("ec2", "EC2", Role::Compute, "compute.ec2", 8788)
    };
    pub const LOAD_BALANCER: &Self = &Self {
        catalog: Some(("load-balancer", "octavia", "")),
        in_console: true,
        is_addition: true,
        ..api(
            "load_balancer",
            "load balancer",
            Role::Compute,
            "compute.load_balancer",
            9876,
        )
    };

    /// The rows of the table.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        Self::ALL.iter().copied()
    }

    /// Adds its table to a configuration, and returns that table.
    pub fn add_section<'a>(
        &self,
        config: &'a mut Value,
        listen: SocketAddr,
        region: &str,
        tls: Option<&Value>,
    ) -> &'a mut Value {
        let section = self.section.split('.').fold(config, |table, key| &mut table[key]);
        section["listen"] = json!([listen]);
        if let Some(tls) = tls.filter(|_| !self.section.contains('.')) {
            section["tls"] = tls.clone();
        }
        if self.has_region {
            section["region"] = json!(region);
        }
        section
    }

    /// The addresses in its table of a configuration.
    pub(crate) fn addresses_in(&self, config: &Value) -> Vec<SocketAddr> {
        let section = self.section.split('.').fold(config, |table, key| &table[key]);
        serde_json::from_value(section["listen"].clone()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `halo up` adds them there, and a new role would keep release 0.2 from starting.
    #[test]
    fn additions_are_tables_of_compute_and_come_last() {
        for api in Api::all().skip_while(|api| !api.is_addition) {
            assert!(api.is_addition && api.role == Role::Compute, "{api:?}");
            assert_eq!(api.section, format!("compute.{}", api.key));
        }
    }
}
