//! The file of node addresses that is stored next to a configuration. The server keeps it current (`learned_addresses` has the
//! format), and a restore reads it to find nodes that the configuration does not list.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use ids::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use wire::NodeAddress;

/// The largest file that is read, in bytes: some ten thousand nodes.
const NOTE_BYTES_MAX: u64 = 4 << 20;

/// The file's content.
#[derive(Debug, Serialize, Deserialize)]
pub struct AddressNote {
    /// The version of the format.
    pub version: u32,
    /// The cluster's id.
    pub cluster: String,
    /// The nodes that the process last knew.
    pub nodes: Vec<NotedNode>,
    /// The cluster's founders when this node first ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub founders: Option<BTreeSet<NodeId>>,
}

/// One node in the file.
#[derive(Debug, Serialize, Deserialize)]
pub struct NotedNode {
    /// Its id.
    pub id: u64,
    /// Its last known address.
    #[serde(flatten)]
    pub address: NodeAddress,
}

impl AddressNote {
    /// Where the file of a configuration is.
    #[must_use]
    pub fn path_beside(configuration: &Path) -> PathBuf {
        configuration.with_extension("addresses")
    }

    /// `None` when the file is missing or belongs to another cluster.
    ///
    /// # Errors
    /// When it is unreadable or damaged.
    pub fn read(path: &Path, cluster: ClusterId) -> io::Result<Option<Self>> {
        let file = match std::fs::File::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        let mut bytes = Vec::new();
        file.take(NOTE_BYTES_MAX).read_to_end(&mut bytes)?;
        let note: Self = serde_json::from_slice(&bytes)?;
        Ok((note.cluster == cluster.to_string()).then_some(note))
    }
}
