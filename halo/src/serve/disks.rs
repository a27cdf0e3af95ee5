//! Checks that this node's disks are the ones that the ring assigns to it.
//!
//! ```text
//! a first start                against the configured ring, before anything is created
//! a member or a joining node   against the live rings, as soon as the cluster returns them
//! ```
//! The ring in the configuration is the cluster's initial ring, so a member is not checked against it. If the cluster does not
//! respond in time, the node runs anyway, and the status reports the misplaced disks.

use std::path::Path;
use std::time::Duration;

use client::{ClusterClient, RingChangeError, WrongDisks, check_disks};
use ids::{DeviceId, NodeId, PolicyId};
use node::NodeConfig;
use ring::Ring;

/// How long the cluster may take to tell its rings: longer than an election.
const KNOWN_WITHIN: Duration = Duration::from_secs(15);
/// How long one answer may take.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// The pause after a question that was not answered.
const PAUSE: Duration = Duration::from_millis(500);
/// What a file system of its own has from the beginning.
const OF_FILE_SYSTEMS: &str = "lost+found";

/// Compares the disks of a node that never ran with the configured ring.
///
/// # Errors
/// [`WrongDisks`].
pub(super) fn check_first(ring: &Ring, settings: &NodeConfig) -> Result<(), WrongDisks> {
    let noted = settings.note.as_ref().is_some_and(|note| note.exists());
    if noted || !is_bare(&settings.shards.dir) {
        return Ok(());
    }
    check_disks(ring, settings.node, &ids_of(settings))
}

fn ids_of(settings: &NodeConfig) -> Vec<DeviceId> {
    settings.devices.iter().map(|device| device.id).collect()
}

/// Whether nothing was ever written into a folder, as far as that can be seen.
fn is_bare(folder: &Path) -> bool {
    match std::fs::read_dir(folder) {
        Ok(entries) => entries
            .flatten()
            .all(|entry| entry.file_name().as_os_str() == OF_FILE_SYSTEMS),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

/// The disks of a running node.
pub(super) struct Disks {
    node: NodeId,
    devices: Vec<DeviceId>,
}

impl Disks {
    pub(super) fn of(settings: &NodeConfig) -> Self {
        Self {
            node: settings.node,
            devices: ids_of(settings),
        }
    }

    /// Returns when the live rings expect one of them on another node, and else never.
    pub(super) async fn refused(&self, client: &ClusterClient) -> WrongDisks {
        let known = async {
            loop {
                match live_rings(client).await {
                    Ok(rings) => return rings,
                    Err(error) => tracing::debug!(%error, "the live rings are not known yet"),
                }
                tokio::time::sleep(PAUSE).await;
            }
        };
        let rings = tokio::time::timeout(KNOWN_WITHIN, known).await.unwrap_or_default();
        let wrong = rings
            .iter()
            .find_map(|ring| check_disks(ring, self.node, &self.devices).err());
        match wrong {
            Some(wrong) => wrong,
            None => std::future::pending().await,
        }
    }
}

/// The rings of all policies, each as its builder made it. A cluster that was made a moment ago has none yet.
async fn live_rings(client: &ClusterClient) -> Result<Vec<Ring>, RingChangeError> {
    let policies = client.policy_list(ANSWER_MAX).await?;
    let mut rings = Vec::new();
    for policy in std::iter::once(PolicyId::default()).chain(policies.iter().map(client::Policy::id)) {
        let state = match client.ring_state(policy, ANSWER_MAX).await {
            Err(RingChangeError::NoRing(_)) => continue,
            state => state?.0,
        };
        let live = client.ring_of_file(policy, &state.current, ANSWER_MAX).await?;
        rings.push((*live.whole).clone());
    }
    Ok(rings)
}

#[cfg(test)]
mod tests {
    use ids::ClusterId;
    use node::DeviceConfig;
    use wire::Secret;

    use super::*;

    fn ring() -> Ring {
        let mut builder = ring::Builder::new(2, 1, 0).expect("a builder");
        for number in 0..2_u32 {
            let device = ring::Device {
                region: 1,
                zone: number,
                node: u64::from(number) + 1,
                address: format!("10.0.0.{}:7001", number + 1),
                name: "d0".into(),
                weight: 1.0,
                ..ring::Device::default()
            };
            builder.add(device).expect("added");
        }
        builder.rebalance(1, 1).expect("balanced");
        builder.ring().expect("a ring")
    }

    /// The ring of a cluster's beginning says nothing about the disks of a member: they may have moved since.
    #[test]
    fn only_a_node_that_never_ran_is_judged_by_the_configured_ring() {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let secret = Secret::new(b"the secret of a test's own cluster").expect("long enough");
        let mut settings = NodeConfig::new(ClusterId(1), NodeId(1), dir.path().join("metadata"), secret);
        settings.note = Some(dir.path().join("node.member"));
        settings.devices = vec![DeviceConfig {
            id: DeviceId(1),
            path: dir.path().join("disk"),
            rule: node::FolderRule::Any,
            options: devices::DeviceOptions::default(),
        }];
        let refused = || check_first(&ring(), &settings).is_err();
        assert!(refused(), "its folder is not even there");
        std::fs::create_dir_all(dir.path().join("metadata").join(OF_FILE_SYSTEMS)).expect("made");
        assert!(refused());
        std::fs::write(dir.path().join("metadata/store"), "").expect("written");
        assert!(!refused(), "it has a store");
        std::fs::remove_file(dir.path().join("metadata/store")).expect("removed");
        std::fs::write(dir.path().join("node.member"), "").expect("written");
        assert!(!refused(), "its disks may only not be mounted");
    }
}
