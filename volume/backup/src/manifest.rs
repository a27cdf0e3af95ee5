//! A backup's description of itself. It is stored as JSON, and is written last.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::Digest;

const LAYERS_MAX: usize = 32;
const SIZE_GIB_MAX: u64 = 64 << 10;

/// One backup of one volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The backup's id.
    pub id: Uuid,
    /// Its name when it was made.
    pub name: Option<String>,
    /// Its description then.
    pub description: Option<String>,
    /// Its properties then.
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    /// The id of its project.
    pub project: String,
    /// When the volume had this data.
    pub data_ms: u64,
    /// Until when its objects are locked.
    pub locked_until_ms: Option<u64>,
    /// The volume.
    pub volume: Description,
    /// Set if it is part of a server's backup.
    pub server: Option<ServerPart>,
    /// The schedule that made it, and the time of that run.
    pub run: Option<(Uuid, u64)>,
    /// Written over zeros in this order, they give the volume's data. The last one is this backup's own.
    pub layers: Vec<Layer>,
}

/// The properties of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Description {
    /// Its id.
    pub id: Uuid,
    /// Its name.
    pub name: Option<String>,
    /// Its description.
    pub description: Option<String>,
    /// Its size.
    pub size_gib: u64,
    /// The name of its type.
    pub volume_type: Option<String>,
    /// Whether a VM may boot from it.
    pub bootable: bool,
    /// Its properties.
    pub metadata: BTreeMap<String, String>,
    /// The properties of its image.
    pub image_metadata: BTreeMap<String, String>,
}

/// What the backups of a server's volumes have in common.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerPart {
    /// The server's id.
    pub id: Uuid,
    /// Its name.
    pub name: String,
    /// One backup for each volume. The first id also names the server's backup.
    pub backups: Vec<Uuid>,
    /// What stopped the guest's writes. `None` only until the volumes are captured.
    pub consistency: Option<Consistency>,
    /// What the compute service needs to create the server again.
    pub settings: serde_json::Value,
}

/// What stopped a guest's writes while its volumes were captured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    /// The guest agent had frozen the file systems.
    Frozen,
    /// The VM was paused, so the data is as after a power cut.
    Paused,
    /// The VM was not running.
    Stopped,
}

/// The blocks that one backup wrote. It has each block at most once.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layer {
    /// That backup.
    pub id: Uuid,
    /// Its last index; `None` if it has no blocks.
    pub index: Option<Digest>,
    /// How many parts it has.
    pub parts: u64,
    /// Their size.
    pub bytes: u64,
}

/// Some parts of a layer, as JSON.
#[derive(Serialize, Deserialize)]
pub(crate) struct Index {
    pub(crate) previous: Option<Digest>,
    pub(crate) parts: Vec<Digest>,
}

impl Manifest {
    /// The volume's size.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.volume.size_gib << 30
    }

    /// Whether an incremental backup may follow. The limits bound a restore's time, and the data that deleted backups leave.
    #[must_use]
    pub fn has_room(&self) -> bool {
        let changed = self
            .layers
            .iter()
            .skip(1)
            .fold(0_u64, |sum, layer| sum.saturating_add(layer.bytes));
        self.layers.len() < LAYERS_MAX && changed < self.size_bytes()
    }

    pub(crate) fn is_valid(&self) -> bool {
        let fits = |layer: &Layer| layer.parts.max(layer.bytes) <= 2 * self.size_bytes();
        (1..=SIZE_GIB_MAX).contains(&self.volume.size_gib)
            && self.layers.len() <= LAYERS_MAX
            && self.layers.iter().all(fits)
            && self.layers.last().is_some_and(|own| own.id == self.id)
            && self
                .server
                .as_ref()
                .is_none_or(|server| server.backups.contains(&self.id))
    }
}
