//! `first-admin.json`: the initial data that `halo cluster init` sends to a new cluster. It is the same on every computer.
//!
//! ```text
//! { "version": 1, "cluster": NAME, "ca_file": relative to the file's folder, or null,
//!   "console_url", "ec2_url": absent in release 0.2, "seed": the initial identity data }
//! ```

use std::path::Path;

use anyhow::Context;
use halo_cli::versioned;
use identity::Seed;
use serde::{Deserialize, Serialize};

/// The version of the file this release reads and writes.
const VERSION: u32 = 1;

/// The file's content.
#[derive(Serialize, Deserialize)]
pub struct FirstAdmin {
    version: u32,
    /// What people call the cluster.
    pub cluster: String,
    /// The certificate that clients have to be told to trust.
    pub ca_file: Option<String>,
    /// Where browsers find the web console.
    pub console_url: Option<String>,
    /// Where clients find the EC2 API, which is not in the catalog.
    pub ec2_url: Option<String>,
    /// What identity begins with.
    pub seed: Seed,
}

impl FirstAdmin {
    /// For a cluster of that name.
    pub fn new(
        cluster: &str,
        ca_file: Option<String>,
        console_url: Option<String>,
        ec2_url: Option<String>,
        seed: Seed,
    ) -> Self {
        Self {
            version: VERSION,
            cluster: cluster.to_owned(),
            ca_file,
            console_url,
            ec2_url,
            seed,
        }
    }

    /// Reads the file.
    ///
    /// # Errors
    /// When it is not there, or was written by another release.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let named = || {
            format!(
                "cannot read {}; copy it from machines/ in the plan's folder, where it is next to this computer's \
                 node.toml",
                path.display()
            )
        };
        let text = std::fs::read(path).with_context(named)?;
        versioned::read(&text, VERSION)
            .map_err(anyhow::Error::msg)
            .with_context(named)
    }
}
