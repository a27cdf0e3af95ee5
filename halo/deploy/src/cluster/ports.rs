//! `[ports]` of `hosts.toml`: the ports of every computer.

use std::collections::BTreeMap;

use halo_config::Api;
use serde::{Deserialize, Serialize};

/// Where a reverse proxy serves S3. It serves the other APIs on the same ports as the nodes.
pub const PROXY_S3_PORT: u16 = 443;

/// The ports that the file gives, and the defaults of the keys that release 0.2 knows. It refuses a plan with other keys, so
/// their defaults are not saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<String, u16>")]
pub struct Ports(BTreeMap<String, u16>);

/// Each key, its default, and whether release 0.2 lacks it.
fn keys() -> impl Iterator<Item = (&'static str, u16, bool)> {
    let nodes = [("calls", 7000, false), ("blobs", 7001, false)];
    let operators = [
        ("admin", 7080, false),
        ("metrics", 7081, false),
        ("console", 9777, true),
    ];
    let apis = Api::all().map(|api| (api.key, api.port, api.is_addition));
    nodes.into_iter().chain(apis).chain(operators)
}

impl Default for Ports {
    fn default() -> Self {
        let saved = keys().filter(|(_, _, is_addition)| !is_addition);
        Self(saved.map(|(key, port, _)| (key.to_owned(), port)).collect())
    }
}

impl TryFrom<BTreeMap<String, u16>> for Ports {
    type Error = String;

    fn try_from(given: BTreeMap<String, u16>) -> Result<Self, String> {
        let (known, mut ports) = (Vec::from_iter(keys().map(|(key, ..)| key)), Self::default());
        for (key, port) in given {
            if !known.contains(&key.as_str()) {
                return Err(format!(
                    "unknown field `{key}`, expected one of `{}`",
                    known.join("`, `")
                ));
            }
            // The plans of 0.3 lack this default even where the file gave it, so it never gives way.
            if (key.as_str(), port) != (Api::NETWORK.key, Api::NETWORK.port) {
                ports.0.insert(key, port);
            }
        }
        Ok(ports)
    }
}

impl Ports {
    /// Every key with its port. A default that is not saved gives way to the other ports, which a file for an earlier release may
    /// have set to it.
    pub fn all(&self) -> Vec<(&'static str, u16)> {
        let mut all: Vec<(&str, u16)> = Vec::new();
        for (key, default, _) in keys() {
            let is_free = |port: &u16| {
                self.0
                    .values()
                    .chain(all.iter().map(|(_, port)| port))
                    .all(|other| other != port)
            };
            let port = self
                .0
                .get(key)
                .copied()
                .or_else(|| (default..u16::MAX).find(is_free).filter(|_| key != Api::NETWORK.key));
            all.push((key, port.unwrap_or(default)));
        }
        all
    }

    fn get(&self, key: &str) -> u16 {
        let found = self.all().into_iter().find(|(known, _)| *known == key);
        found.expect("it is one of the keys").1
    }

    pub fn of(&self, api: &Api) -> u16 {
        self.get(api.key)
    }

    pub fn calls(&self) -> u16 {
        self.get("calls")
    }

    pub fn blobs(&self) -> u16 {
        self.get("blobs")
    }

    pub fn admin(&self) -> u16 {
        self.get("admin")
    }

    pub fn metrics(&self) -> u16 {
        self.get("metrics")
    }

    pub fn console(&self) -> u16 {
        self.get("console")
    }
}
