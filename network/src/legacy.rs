//! The network records of release 0.2, and their migration.
//!
//! ```text
//! network/ID  subnet/ID  port/ID       one network with one subnet for each project, and one port for each server
//! of/PROJECT/KIND/ID                   the same values
//! auto/PROJECT                         the project's network
//! address/SUBNET/0a000005              the id of the port with that address
//! mac/NETWORK/fa163e000001
//! ```
//! Until the cluster's upgrade is finished, old processes may still write these, so this release uses them too and stores
//! nothing else. The migration then makes the hosts' rows unreadable for 0.2. A forgotten process of 0.2 needs them to create or
//! remove a VM, so it fails instead of corrupting the new records. Any process resumes an interrupted migration.

use std::net::IpAddr;

use compute_protocol::{Address, Mac};
use ledger::{Changes, Ledger, LedgerError, Stored};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use store::RecordCondition;
use uuid::Uuid;

use crate::draft::Draft;
use crate::journal::{self, HEAD, Head, Phase};
use crate::rows::{Base, Binding, Device, FixedIp, Network, Port, Progress, Resource, Row, derived_id};
use crate::shared;
use crate::state::State;

const PREFIXES: [&str; 7] = ["network/", "subnet/", "port/", "of/", "auto/", "address/", "mac/"];
const RECORDS_MAX: usize = 1_000_000;
/// The records that one entry of the migration changes.
const BATCH: usize = 500;

/// A server's port, as release 0.2 keeps it in the server's row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Card {
    port: Uuid,
    network: Uuid,
    subnet: Uuid,
    label: String,
    mac: Mac,
    address: IpAddr,
}

#[derive(Deserialize)]
struct OldSubnet {
    id: Uuid,
    network: Uuid,
    project: String,
    cidr: compute_protocol::IpCidr,
    created_ms: u64,
}

#[derive(Deserialize)]
struct OldServer {
    id: Uuid,
    project: String,
    hostname: String,
    created_ms: u64,
    wish: String,
    #[serde(default)]
    cards: Vec<Card>,
    placement: Option<OldPlacement>,
}

#[derive(Deserialize)]
struct OldPlacement {
    host: String,
    #[serde(default)]
    has_run: bool,
}

impl State {
    /// What a new server's row must hold for release 0.2; nothing after the migration.
    pub fn cards(&self, server: Uuid) -> Vec<Card> {
        let ports = self.using::<Port>(server).filter(|_| self.legacy);
        ports.filter_map(|port| self.card(port)).collect()
    }

    fn card(&self, port: &Port) -> Option<Card> {
        let ip = port.fixed_ips.first()?;
        Some(Card {
            port: port.base.id,
            network: port.network,
            subnet: ip.subnet_id,
            label: self.get::<Network>(port.network)?.base.name.clone(),
            mac: port.mac,
            address: ip.ip_address,
        })
    }
}

async fn rows<T: DeserializeOwned>(ledger: &Ledger, prefix: &[u8]) -> Result<Vec<Stored<T>>, LedgerError> {
    Ok(ledger::stored_rows(&ledger.all(prefix, RECORDS_MAX).await?)?)
}

/// Changes whenever a host's VMs do.
pub(crate) async fn state_id(ledger: &Ledger) -> Result<Uuid, LedgerError> {
    let mut versions = Vec::new();
    for prefix in [shared::NEWS, shared::ROOMS] {
        versions.extend(
            ledger
                .all(prefix, RECORDS_MAX)
                .await?
                .iter()
                .map(|(_, record)| record.version),
        );
    }
    Ok(derived_id("legacy", format!("{versions:?}")))
}

/// The old records as a state. They are read again only if they have changed since `known`.
pub(crate) async fn load(ledger: &Ledger, known: State) -> Result<State, LedgerError> {
    let id = state_id(ledger).await?;
    if id == known.id {
        return Ok(known);
    }
    // Servers first: their networks are older, and never deleted.
    let servers = rows::<OldServer>(ledger, shared::SERVERS).await?;
    let mut draft = Draft::new(State::default(), 0, ledger.rng.clone());
    (draft.after.id, draft.after.legacy) = (id, true);
    for Stored { row: subnet, .. } in rows::<OldSubnet>(ledger, b"subnet/").await? {
        draft.now_ms = subnet.created_ms;
        draft.add_private_network(&subnet.project, subnet.network, subnet.id, subnet.cidr);
    }
    for server in servers {
        add_ports(&mut draft, &server.row);
    }
    Ok(draft.after)
}

fn add_ports(draft: &mut Draft, server: &OldServer) {
    let Some(placement) = &server.placement else { return };
    draft.now_ms = server.created_ms;
    for (position, card) in (0..).zip(&server.cards) {
        let base = Base {
            id: card.port,
            ..draft.base(&server.project, "")
        };
        let port = Port {
            fixed_ips: vec![FixedIp {
                subnet_id: card.subnet,
                ip_address: card.address,
            }],
            port_security: true,
            groups: [draft.default_group(&server.project)].into(),
            device: Device::Server(Binding {
                destination: None,
                server: server.id,
                hostname: server.hostname.clone(),
                host: placement.host.clone(),
                position,
                preserve: false,
            }),
            progress: Progress {
                generation: 1,
                applied: placement.has_run && server.wish == "run",
            },
            ..Port::new(base, card.network, card.mac)
        };
        draft.put(port);
    }
}

/// Adds a draft to an entry. It only creates a private network, and creates, moves or removes the ports of servers.
pub(crate) fn write(draft: &Draft, changes: &mut Changes) {
    changes.check(HEAD.to_vec(), RecordCondition::Absent);
    for (_, before, after) in draft.changes() {
        let ((Some(row), None) | (None, Some(row))) = (before, after) else {
            continue;
        };
        for (name, value) in records(draft, row).unwrap_or_default() {
            match after {
                Some(_) => changes.put(name.into_bytes(), RecordCondition::Absent, &value),
                None => changes.remove(name.into_bytes(), RecordCondition::Any),
            }
        }
    }
}

/// `None` for a row that [`load`] derives from others.
fn records(state: &State, row: &Row) -> Option<Vec<(String, Value)>> {
    let Base {
        id,
        project,
        name,
        created_ms,
        ..
    } = row.base();
    let mut records = Vec::new();
    let mut value = match row {
        Row::Network(network) => {
            records.push((format!("auto/{project}"), json!({ "network": id })));
            json!({ "name": name, "mtu": network.mtu, "subnets": [state.subnets(*id).first()?.base.id] })
        }
        Row::Subnet(subnet) => {
            let pool = (crate::addresses::offset(subnet.dhcp?, 1), subnet.pools.first()?.end);
            json!({
                "network": subnet.network, "name": name, "cidr": subnet.cidr,
                "gateway": subnet.gateway, "dhcp": subnet.dhcp, "pool": pool,
            })
        }
        _ => {
            let port = Port::of(row)?;
            let Card {
                network,
                subnet,
                mac,
                address,
                ..
            } = state.card(port)?;
            records.push((format!("address/{subnet}/{:08x}", address.number()), json!(id)));
            records.push((format!("mac/{network}/{}", mac.to_string().replace(':', "")), json!(id)));
            let server = port.binding()?.server;
            json!({ "network": network, "subnet": subnet, "mac": mac, "address": address, "server": server })
        }
    };
    (value["id"], value["project"], value["created_ms"]) = (json!(id), json!(project), json!(created_ms));
    let kind = row.kind().name();
    records.extend([
        (format!("{kind}/{id}"), value.clone()),
        (format!("of/{project}/{kind}/{id}"), value),
    ]);
    Some(records)
}

/// Takes the migration one phase further, unless another process does so first.
pub(crate) async fn migrate(ledger: &Ledger, head: Option<Stored<Head>>) -> Result<(), LedgerError> {
    let unchanged = || head.as_ref().map_or(RecordCondition::Absent, Stored::unchanged);
    let commit = async |mut changes: Changes| {
        changes.check(HEAD.to_vec(), unchanged());
        ledger::won(ledger.commit(changes).await)
    };
    let (phase, entries) = match head.as_ref().map(|head| head.row.phase) {
        None => (Phase::Copying, Vec::new()),
        Some(Phase::Copying) => {
            for (name, record) in ledger.all(shared::HOSTS, RECORDS_MAX).await? {
                let (mut changes, hidden) = (Changes::default(), ledger::hide_from_0_2(&record.value));
                let is_hidden = hidden == record.value;
                changes.put_bytes(name, RecordCondition::Version(record.version), hidden);
                if !is_hidden && !commit(changes).await? {
                    return Ok(());
                }
            }
            let state = load(ledger, State::default()).await?;
            let put = |changes: &mut Changes, row: &Row| {
                changes.put(journal::row_name(row.base().id), RecordCondition::Any, row)
            };
            (Phase::Removing, batches(state.rows(), put))
        }
        Some(Phase::Removing) => {
            let mut old = Vec::new();
            for prefix in PREFIXES {
                old.extend(ledger.all(prefix.as_bytes(), RECORDS_MAX).await?);
            }
            (
                Phase::Done,
                batches(old, |changes, (name, _)| changes.remove(name, RecordCondition::Any)),
            )
        }
        Some(Phase::Done) => return Ok(()),
    };
    for changes in entries {
        if !commit(changes).await? {
            return Ok(());
        }
    }
    let mut changes = Changes::default();
    changes.put(
        HEAD.to_vec(),
        unchanged(),
        &Head {
            id: ledger.new_id(),
            sequence: 0,
            phase,
        },
    );
    ledger::won(ledger.commit(changes).await).map(drop)
}

fn batches<T>(items: impl IntoIterator<Item = T>, add: impl Fn(&mut Changes, T)) -> Vec<Changes> {
    let mut entries = Vec::new();
    for (at, item) in items.into_iter().enumerate() {
        entries.resize_with(at / BATCH + 1, Changes::default);
        add(&mut entries[at / BATCH], item);
    }
    entries
}
