//! A server's settings in its backup, and the create request that they give in this cluster.
//!
//! ```text
//! { "version": 1,
//!   "server":   { "hostname", "description"?, "metadata", "tags", "user_data"?, "OS-DCF:diskConfig" },  as in POST /servers
//!   "flavor":   { "id", "name" }, "vcpus", "memory_mib",
//!   "zone":     the requested one, or null,
//!   "key":      { "name", "public" } or null,
//!   "hardware": { IMAGE PROPERTY: VALUE },                       read with the disk layout `halo`
//!   "nics":     [ { "network": { "id", "name" }, "tag", "groups": [ { "id", "name" } ], or null without port security } ],
//!   "volumes":  [ { "device", "tag", "delete_on_termination", "read_only" } ] }    one for each backup, the root first
//! ```
//! Unknown fields are ignored; one that must not be needs a new version. Whoever can write to the bucket chooses the values, so
//! they get the checks of a request.

use std::collections::BTreeMap;

use compute_protocol::Hardware;
use network::State;
use network::rows::{Base, Group, Network, Port};
use openstack::{Local, LocalRequest, Refusal};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::api::check::{self, Fields};
use crate::hardware::{self, DiskLayout};
use crate::image::hardware_properties;
use crate::rows::{Key, Mapping, Server};
use crate::{Compute, authorized_keys};

const VERSION: u64 = 1;
const COPIED: [&str; 6] = [
    "hostname",
    "description",
    "metadata",
    "tags",
    "user_data",
    "OS-DCF:diskConfig",
];
/// The name of the network that a project gets with its first server.
const AUTOMATIC_NETWORK: &str = "private";

type Call = openstack::Call<Compute>;

#[derive(Serialize, Deserialize)]
pub(crate) struct Settings {
    version: u64,
    server: Value,
    flavor: Named,
    vcpus: u32,
    memory_mib: u64,
    zone: Option<String>,
    key: Option<Key>,
    hardware: BTreeMap<String, String>,
    nics: Vec<Nic>,
    pub(crate) volumes: Vec<Device>,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Named {
    id: String,
    name: String,
}

#[derive(Serialize, Deserialize)]
struct Nic {
    network: Named,
    tag: Option<String>,
    groups: Option<Vec<Named>>,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Device {
    device: String,
    tag: Option<String>,
    delete_on_termination: bool,
    pub(crate) read_only: bool,
}

impl Named {
    fn of(id: Uuid, base: Option<&Base>) -> Self {
        Self {
            id: id.to_string(),
            name: base.map(|base| base.name.clone()).unwrap_or_default(),
        }
    }

    fn missing(&self, kind: &str, field: &str) -> Refusal {
        pass(
            field,
            &format!(
                "The backup's {kind} '{:.255}' does not exist in this project, or its name is ambiguous",
                self.name
            ),
        )
    }
}

fn pass(field: &str, why: &str) -> Refusal {
    Refusal::BadRequest(format!("{why}. Pass '{field}' to choose."))
}

fn invalid(why: &str) -> Refusal {
    Refusal::BadRequest(format!(
        "Invalid backup: {why}. Its volumes can still be restored one by one."
    ))
}

impl Settings {
    pub(super) fn of(server: &Server, user_data: Option<String>, state: &State) -> Self {
        let group = |id: &Uuid| Named::of(*id, state.get::<Group>(*id).map(|group| &group.base));
        let nic = |port: &Port| Nic {
            network: Named::of(
                port.network,
                state.get::<Network>(port.network).map(|network| &network.base),
            ),
            tag: server.nic_tags.get(&port.base.id).cloned(),
            groups: port.port_security.then(|| port.groups.iter().map(group).collect()),
        };
        let device = |mapping: &Mapping| Device {
            device: mapping.device.clone(),
            tag: mapping.tag.clone(),
            delete_on_termination: mapping.delete_on_termination,
            read_only: mapping.read_only,
        };
        Self {
            version: VERSION,
            server: json!({
                "hostname": server.hostname,
                "description": server.description,
                "metadata": server.metadata,
                "tags": server.tags,
                "user_data": user_data,
                "OS-DCF:diskConfig": server.disk_config(),
            }),
            flavor: Named {
                id: server.flavor.id.to_string(),
                name: server.flavor.name.to_string(),
            },
            vcpus: server.flavor.vcpus,
            memory_mib: server.flavor.memory_mib,
            zone: server.zone.clone(),
            key: server.key.clone(),
            hardware: hardware_properties(server.image.hardware)
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            nics: state.ports_of(server.id).into_iter().map(nic).collect(),
            volumes: server.volumes.iter().map(device).collect(),
        }
    }

    pub(crate) fn read(stored: &Value, volumes: usize) -> Result<Self, Refusal> {
        if stored["version"].as_u64().is_some_and(|version| version > VERSION) {
            return Err(invalid("the server's settings need a newer release of Halo"));
        }
        // The parser's message could quote user data.
        let settings = Self::deserialize(stored).ok();
        settings
            .filter(|settings| settings.version == VERSION && settings.volumes.len() == volumes)
            .ok_or_else(|| invalid("the server's settings are damaged"))
    }

    /// The guest's device names depend on it, and this cluster may have another default layout.
    pub(crate) fn hardware(&self) -> Result<Hardware, Refusal> {
        hardware::of(&self.hardware, DiskLayout::Halo)
            .map_err(|property| invalid(&format!("the server had {property}")))
    }

    pub(crate) fn key(&self) -> Result<Option<Key>, Refusal> {
        let is_valid = |key: &Key| {
            key.name.is_ascii()
                && check::name("key_name", &json!(key.name)).is_ok()
                && authorized_keys::read(&key.public).is_ok()
        };
        match self.key.as_ref().is_none_or(is_valid) {
            true => Ok(self.key.clone()),
            false => Err(pass("key_name", "The backup's public key is not valid")),
        }
    }

    /// Completes the caller's fields to a request of the latest microversion. Blank volumes stand for the backups.
    pub(crate) async fn request(&self, call: &Call, mut server: Fields) -> Result<Value, Refusal> {
        for field in COPIED {
            if !self.server[field].is_null() {
                server.insert(field.into(), self.server[field].clone());
            }
        }
        if !server.contains_key("flavorRef") {
            server.insert("flavorRef".into(), self.find_flavor(call).await?);
        }
        if !server.contains_key("networks") {
            server.insert("networks".into(), self.find_networks(call).await?);
        }
        if !server.contains_key("security_groups") {
            server.insert("security_groups".into(), self.find_groups(call).await?);
        }
        if let (Some(zone), false) = (&self.zone, server.contains_key("availability_zone")) {
            if !call.service.has_zone(zone).await? {
                return Err(pass(
                    "availability_zone",
                    &format!("No host is in the backup's zone '{zone:.255}'"),
                ));
            }
            server.insert("availability_zone".into(), json!(zone));
        }
        let mappings = self.volumes.iter().enumerate().map(|(index, volume)| {
            json!({
                "source_type": "blank",
                "destination_type": "volume",
                "volume_size": 1,
                "boot_index": if index == 0 { 0 } else { -1 },
                "device_name": volume.device,
                "tag": volume.tag,
                "delete_on_termination": volume.delete_on_termination,
            })
        });
        server.insert("block_device_mapping_v2".into(), mappings.collect());
        Ok(json!({ "server": server }))
    }

    async fn find_flavor(&self, call: &Call) -> Result<Value, Refusal> {
        let (mut flavors, _) = call.service.flavors().await?;
        flavors.retain(|_, row| crate::api::is_flavor_visible(call, row));
        // Operators choose the ids, so another cluster may use this one for another size.
        let found = flavors
            .get(&self.flavor.id)
            .filter(|row| (row.flavor.vcpus, row.flavor.memory_mib) == (self.vcpus, self.memory_mib))
            .or_else(|| flavors.values().find(|row| row.flavor.name == self.flavor.name));
        found
            .map(|row| json!(row.flavor.id))
            .ok_or_else(|| self.flavor.missing("flavor", "flavorRef"))
    }

    async fn find_networks(&self, call: &Call) -> Result<Value, Refusal> {
        // Not all that an administrator may use: the bucket must not choose another project's network.
        let own = networks_with(call, "project_id", &call.project()?.id).await?;
        let shared = networks_with(call, "shared", "true").await?;
        let has_public = call.service.network.current().await?.public_network().is_some();
        let gets_automatic = own.iter().all(|network| network.external) && (has_public || shared.is_empty());
        let mut networks = Vec::new();
        for Nic {
            network: wanted,
            tag,
            groups,
        } in &self.nics
        {
            let by_id = own
                .iter()
                .chain(&shared)
                .find(|network| network.base.id.to_string() == wanted.id);
            let has_name = |network: &&Network| !wanted.name.is_empty() && network.base.name == wanted.name;
            let mut named: Vec<&Network> = own.iter().filter(has_name).collect();
            if named.is_empty() {
                named.extend(shared.iter().filter(has_name));
            }
            let found = match (by_id, named.as_slice()) {
                (Some(found), _) | (None, &[found]) => found,
                (None, &[])
                    if gets_automatic && wanted.name == AUTOMATIC_NETWORK && self.nics.len() == 1 && tag.is_none() =>
                {
                    return Ok(json!("auto"));
                }
                _ => return Err(wanted.missing("network", "networks")),
            };
            if groups.is_some() && !found.port_security {
                let why = format!("The server had port security, and network {} has none", found.base.id);
                return Err(pass("networks", &why));
            }
            networks.push(json!({ "uuid": found.base.id, "tag": tag }));
        }
        Ok(if networks.is_empty() {
            json!("none")
        } else {
            Value::Array(networks)
        })
    }

    /// A request gives all NICs the same groups, and `default` for none. Either could allow more than the server did.
    async fn find_groups(&self, call: &Call) -> Result<Value, Refusal> {
        let (project, mut transaction) = (&call.project()?.id, call.service.network.begin().await?);
        let mut all = self.nics.iter().filter_map(|nic| nic.groups.as_ref());
        let Some(groups) = all.next() else {
            return Ok(json!([]));
        };
        if groups.is_empty() || all.any(|other| other != groups) {
            return Err(pass(
                "security_groups",
                "The server's ports had different security groups, or none",
            ));
        }
        let mut found = Vec::new();
        for group in groups {
            let exists = |text: &&String| {
                !text.is_empty()
                    && transaction
                        .draft
                        .prepare(project, false, &[], std::slice::from_ref(*text))
                        .is_ok()
            };
            let name = [&group.id, &group.name].into_iter().find(exists);
            let name = name.ok_or_else(|| group.missing("security group", "security_groups"))?;
            found.push(json!({ "name": name }));
        }
        Ok(Value::Array(found))
    }
}

async fn networks_with(call: &Call, field: &str, value: &str) -> Result<Vec<Network>, Refusal> {
    let neutron = Local {
        service: call.service.network.clone(),
        caller: call.caller.clone().ok_or(Refusal::Unauthorized)?,
        request_id: call.request_id.clone(),
        headers: &[],
    };
    let request = LocalRequest {
        route: "GET /v2.0/networks",
        query: vec![(field.to_owned(), value.to_owned())],
        ..LocalRequest::default()
    };
    let (listed, state) = (neutron.send(request).await?, call.service.network.current().await?);
    let row = |shown: &Value| state.get::<Network>(shown["id"].as_str()?.parse().ok()?).cloned();
    Ok(listed["networks"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(row)
        .collect())
}
