//! Networks as namespaces of this host.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use compute_protocol::Network;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::address_server::{AddressServer, Change};
use super::{Lease, NetworkError, Networks, ip};
use crate::data_folder::{replace, there};

/// How [`Kept`] is written.
const VERSION: u32 = 1;

/// Networks as namespaces of this host.
pub struct Namespaces {
    folder: PathBuf,
    /// One change at a time: two machines may need the same network at once. Held on threads that may block.
    open: Mutex<BTreeMap<Uuid, Kept>>,
    /// Networks whose record is damaged. Machines may use them, so they stay until everything ends.
    unreadable: Vec<Uuid>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Kept {
    version: u32,
    network: Network,
    leases: Vec<Lease>,
}

impl Namespaces {
    /// The networks whose leases are in `folder`. A damaged record costs its own network's DHCP until the next machine
    /// starts there, which writes it anew, and nothing else.
    ///
    /// # Errors
    /// When the folder cannot be read.
    pub fn load(folder: &Path) -> io::Result<Self> {
        let (mut open, mut unreadable) = (BTreeMap::new(), Vec::new());
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let Some(text) = there(fs::read(entry.path().join("network.json")))? else {
                continue;
            };
            match serde_json::from_slice::<Kept>(&text) {
                Ok(kept) => drop(open.insert(kept.network.id, kept)),
                Err(why) => {
                    let file = entry.path().join("network.json");
                    tracing::error!(file = %file.display(), %why, "a network's record is corrupt: restart one of its VMs");
                    unreadable.extend(entry.file_name().to_str().and_then(|name| name.parse::<Uuid>().ok()));
                }
            }
        }
        Ok(Self {
            folder: folder.to_owned(),
            open: Mutex::new(open),
            unreadable,
        })
    }

    fn open(&self) -> MutexGuard<'_, BTreeMap<Uuid, Kept>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn place(&self, network: Uuid) -> PathBuf {
        self.folder.join(network.to_string())
    }

    /// Makes the host as `kept` says, and writes that down first.
    fn make(&self, kept: &Kept, change: Change) -> Result<(), NetworkError> {
        let place = self.place(kept.network.id);
        let written = fs::create_dir_all(&place)
            .and_then(|()| Ok(serde_json::to_vec(kept)?))
            .and_then(|text| replace(&place.join("network.json"), &text, 0o600));
        written.map_err(|source| NetworkError::Host {
            doing: "the network's leases cannot be written",
            source,
        })?;
        ip::make(&kept.network)?;
        AddressServer::new(&place).serve(&kept.network, &kept.leases, change)
    }

    fn remove(&self, network: Uuid) -> Result<(), NetworkError> {
        let place = self.place(network);
        AddressServer::new(&place).end();
        ip::remove(network)?;
        let removed = there(fs::remove_dir_all(place)).map(|_| ());
        removed.map_err(|source| NetworkError::Host {
            doing: "the network's files cannot be removed",
            source,
        })
    }
}

impl Networks for Namespaces {
    fn open(&self, network: &Network, leases: &[Lease]) -> Result<(), NetworkError> {
        let mut open = self.open();
        let before = open
            .get(&network.id)
            .map(|kept| kept.leases.clone())
            .unwrap_or_default();
        // What a machine had before is replaced by what it has now.
        let others = before
            .iter()
            .filter(|lease| leases.iter().all(|new| new.machine != lease.machine));
        let mut all: Vec<Lease> = others.chain(leases).cloned().collect();
        all.sort();
        let change = Change::between(&before, &all);
        let kept = Kept {
            version: VERSION,
            network: network.clone(),
            leases: all,
        };
        open.insert(network.id, kept.clone());
        self.make(&kept, change)
    }

    fn attach(&self, network: Uuid, tap: &str) -> Result<(), NetworkError> {
        let open = self.open();
        open.get(&network).ok_or(NetworkError::Unknown(network))?;
        ip::attach(network, tap)
    }

    fn release(&self, machine: Uuid) -> Result<(), NetworkError> {
        let mut open = self.open();
        let has_it = |kept: &&mut Kept| kept.leases.iter().any(|lease| lease.machine == machine);
        let mut empty = Vec::new();
        for kept in open.values_mut().filter(has_it) {
            let mut less = kept.clone();
            less.leases.retain(|lease| lease.machine != machine);
            if less.leases.is_empty() {
                self.remove(kept.network.id)?;
                empty.push(kept.network.id);
            } else {
                self.make(&less, Change::Shrunk)?;
                *kept = less;
            }
        }
        for network in empty {
            open.remove(&network);
        }
        Ok(())
    }

    fn tend(&self) -> Result<(), NetworkError> {
        let open = self.open();
        let broken = open.values().filter(|kept| {
            let server = AddressServer::new(&self.place(kept.network.id));
            ip::exists(kept.network.id) && !server.runs()
        });
        for kept in broken {
            tracing::warn!(network = %kept.network.id, "the DHCP server is not running; restarting it");
            self.make(kept, Change::Same)?;
        }
        Ok(())
    }

    fn close(&self) -> Result<(), NetworkError> {
        for network in self.open().keys().chain(&self.unreadable) {
            AddressServer::new(&self.place(*network)).end();
            ip::remove(*network)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_networks_of_a_release_are_read_with_their_leases() {
        crate::released::each_record("networks/", |folder, id, before| {
            let loaded = Namespaces::load(&folder.networks()).unwrap();
            let now = serde_json::json!(loaded.open().get(&id.parse().unwrap()));
            recordings::values::assert_keeps(&before, &now, "network");
        });
    }

    #[test]
    fn a_damaged_record_costs_no_other_network() {
        let dir = tempfile::tempdir().unwrap();
        let (good, bad) = (Uuid::from_u128(1), Uuid::from_u128(2));
        let network = serde_json::json!({"id": good, "cidr": "10.0.0.0/24", "dhcp": "10.0.0.2", "mtu": 1500});
        let network: Network = serde_json::from_value(network).unwrap();
        let kept = Kept {
            version: VERSION,
            network,
            leases: Vec::new(),
        };
        let records = [
            (good, serde_json::to_vec(&kept).unwrap()),
            (bad, b"{\"version\": 1, \"net".to_vec()),
        ];
        for (id, text) in records {
            fs::create_dir(dir.path().join(id.to_string())).unwrap();
            fs::write(dir.path().join(id.to_string()).join("network.json"), text).unwrap();
        }
        let loaded = Namespaces::load(dir.path()).unwrap();
        assert_eq!(loaded.open().keys().copied().collect::<Vec<_>>(), [good]);
        assert_eq!(loaded.unreadable, [bad]);
    }
}
