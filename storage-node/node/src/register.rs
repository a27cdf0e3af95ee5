//! This node's record in the system shard: its addresses and its devices.
//!
//! A device is listed once it has opened, and stays listed while it is out of service. So at the next start the record shows
//! which devices' folders were in use (`device_folder`). A device that is removed from the configuration is removed from the
//! record.
//!
//! Knows: the node's own record. Must not know: rings, other nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use client::{ClusterClient, DataPlane, NODES_TABLE, NodeRecord, home_by_ring};
use ids::{DeviceId, NodeId};
use metadata::command::RecordCondition;
use tokio_util::sync::CancellationToken;

use super::open_devices::OpenDevices;

/// How long the system shard may take for one answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// The pause between two attempts to write the record.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a node that nobody knows yet waits for its devices, so that it is known with all of them at once.
const FIRST_RECORD_WITHIN: Duration = Duration::from_secs(5);

/// Reads and writes the record. Cheap to clone.
#[derive(Clone)]
pub(super) struct Register {
    client: ClusterClient,
    node: NodeId,
}

/// What the cluster has on record of this node.
enum Registration {
    Stranger,
    /// With the version of the record; without the record when it cannot be read.
    Member(u64, Option<NodeRecord>),
    /// An operator has removed it.
    Removed,
}

/// What the node says of itself.
#[derive(Clone)]
pub(super) struct Entrant {
    /// As it shall stand, but for the devices.
    pub(super) record: NodeRecord,
    /// Whether it becomes a member of a cluster that does not know it.
    pub(super) welcome: bool,
}

impl Register {
    pub(super) fn new(client: ClusterClient, node: NodeId) -> Self {
        Self { client, node }
    }

    /// Whether this node has used the device before, as the cluster knows.
    ///
    /// # Errors
    /// With a sentence, when the cluster does not say.
    pub(super) async fn names(&self, device: DeviceId) -> Result<bool, String> {
        match self.standing().await? {
            Registration::Stranger => Ok(false),
            Registration::Member(_, Some(record)) => Ok(record.devices.contains(&device)),
            Registration::Member(_, None) => Err(format!("the record of node {} cannot be read", self.node)),
            Registration::Removed => Err(format!("node {} was removed from the cluster", self.node)),
        }
    }

    /// Another node on which the live rings expect the device, as far as they are known.
    pub(super) fn home_elsewhere(&self, device: DeviceId) -> Option<NodeId> {
        let policies = self.client.placed_policies().into_iter();
        let rings = policies.filter_map(|policy| self.client.rings(policy));
        let mut homes = rings.filter_map(|live| home_by_ring(&live.current.whole, device));
        homes.find(|home| *home != self.node)
    }

    async fn standing(&self) -> Result<Registration, String> {
        let key = self.node.to_string();
        let found = self.client.record(NODES_TABLE, &key, ANSWER_WITHIN).await;
        let Some(found) = found.map_err(|e| e.to_string())? else {
            return Ok(Registration::Stranger);
        };
        Ok(match serde_json::from_slice::<NodeRecord>(&found.value) {
            Ok(record) if record.removed => Registration::Removed,
            Ok(record) => Registration::Member(found.version, Some(record)),
            Err(_) => Registration::Member(found.version, None),
        })
    }

    /// Keeps the record as it should be until `stop`. A node that was removed stays removed, and one that nobody knows
    /// needs a welcome.
    pub(super) async fn keep(self, me: Entrant, devices: Arc<OpenDevices>, stop: CancellationToken) {
        stop.run_until_cancelled(self.keep_on(me, &devices)).await;
    }

    async fn keep_on(&self, me: Entrant, devices: &OpenDevices) {
        let configured = devices.ids();
        let mut progress = devices.progress();
        loop {
            let standing = match self.standing().await {
                Ok(standing) => standing,
                Err(error) => {
                    tracing::debug!(error, "the node's membership is not known yet");
                    tokio::time::sleep(PAUSE).await;
                    continue;
                }
            };
            let (expect, before, named) = match standing {
                Registration::Removed => return self.say_removed(),
                Registration::Stranger if !me.welcome => return self.say_uninvited(),
                Registration::Stranger => {
                    devices.decided(FIRST_RECORD_WITHIN).await;
                    (RecordCondition::Absent, None, Vec::new())
                }
                Registration::Member(version, Some(record)) => {
                    let named = record.devices.clone();
                    (RecordCondition::Version(version), Some(record), named)
                }
                // Nobody can say what it names, so it may have been any.
                Registration::Member(version, None) => (RecordCondition::Version(version), None, configured.clone()),
            };
            let wanted = NodeRecord {
                devices: devices_of_record(&configured, &named, &progress.borrow_and_update().opened),
                ..me.record.clone()
            };
            if before.as_ref() != Some(&wanted) {
                self.write(&wanted, expect).await;
                continue;
            }
            if progress.changed().await.is_err() {
                return;
            }
        }
    }

    /// Writes the record; what became of it shows when it is read again.
    async fn write(&self, record: &NodeRecord, expect: RecordCondition) {
        let value = serde_json::to_vec(record).expect("a record has nothing JSON cannot write");
        let key = self.node.to_string();
        let put = self
            .client
            .put_record(NODES_TABLE, &key, expect, value.into(), ANSWER_WITHIN);
        if let Err(error) = put.await {
            tracing::debug!(%error, "the node's record is not written yet");
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn say_removed(&self) {
        tracing::error!(
            node = %self.node,
            "this node was removed from the cluster: stop it; to join again it needs an empty folder, an unused node \
             id and a token from `halo admin node add`"
        );
    }

    fn say_uninvited(&self) {
        tracing::error!(
            node = %self.node,
            "this node is not a member of the cluster and has no token: stop it, run `halo admin node add` on a \
             member, write the token into the file `join-token` next to this node's configuration, and start it again"
        );
    }
}

/// The devices that the record names from now on. Plain function.
fn devices_of_record(configured: &[DeviceId], named: &[DeviceId], opened: &BTreeSet<DeviceId>) -> Vec<DeviceId> {
    let belongs = |device: &&DeviceId| named.contains(device) || opened.contains(device);
    configured.iter().filter(belongs).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_named_once_it_has_opened_and_as_long_as_it_is_configured() {
        let ids = |ids: &[u32]| ids.iter().copied().map(DeviceId).collect::<Vec<_>>();
        let opened = |open: &[u32]| ids(open).into_iter().collect();
        let of_record = |configured, named, open| devices_of_record(&ids(configured), &ids(named), &opened(open));
        assert_eq!(of_record(&[1, 2], &[], &[]), ids(&[]));
        assert_eq!(of_record(&[1, 2], &[], &[2]), ids(&[2]));
        // Device 1 is out.
        assert_eq!(of_record(&[1, 2], &[1, 2], &[2]), ids(&[1, 2]));
        // Device 3 is configured no more.
        assert_eq!(of_record(&[1, 2], &[1, 3], &[]), ids(&[1]));
    }
}
