//! Sends the admin API's queries and commands to the cluster's nodes over the network, from any process.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use async_trait::async_trait;
use client::{ClusterClient, Phase, Reason, check_stand_in};
use ids::{DeviceId, NodeId, PolicyId};
use node::health::holds_partitions;
use wire::WireError;
use wire::admin::{AdminAnswer, AdminCall};
use wire::status::{NodeDetails, NodeStatus};

use crate::api::Operator;
use crate::api::recovery::DeviceChanged;

/// How long a node may take to say something of itself.
const REPORT_MAX: Duration = Duration::from_secs(3);
/// How long a change of the live rings may take.
const CHANGE_MAX: Duration = Duration::from_secs(15);
/// How long opening a device may take: what its index lacks is read from its segments.
const OPEN_MAX: Duration = Duration::from_secs(120);
/// How long building an index anew may take: it reads every segment of the device.
const REBUILD_MAX: Duration = Duration::from_secs(3600);

/// Asks nodes over the wire.
pub struct WireOperator {
    client: ClusterClient,
    own: Option<NodeId>,
}

impl WireOperator {
    /// Asks the nodes that `client` knows; `own` is the one in this process.
    #[must_use]
    pub fn new(client: ClusterClient, own: Option<NodeId>) -> Self {
        Self { client, own }
    }

    /// Tells the node that has the device; its answer is a sentence.
    async fn tell_home(&self, device: DeviceId, call: &AdminCall, longest: Duration) -> Result<String, String> {
        let Some(node) = self.client.home(device) else {
            return Err(format!("device {device} is not in any ring"));
        };
        self.tell(node, call, longest).await
    }

    async fn check_stand_in(&self, policy: PolicyId, device: DeviceId) -> Result<(), String> {
        let (state, _) = self
            .client
            .ring_state(policy, CHANGE_MAX)
            .await
            .map_err(|e| e.to_string())?;
        let live = self.client.ring_of_file(policy, &state.current, CHANGE_MAX).await;
        let live = live.map_err(|e| e.to_string())?;
        let lost = BTreeSet::from([device]);
        // A rollback cannot be aborted, and no disk can be added during it. It stops waiting for a device that is marked as failed.
        let rolls_back = state.reason == Reason::Abort && state.phase != Phase::Settled;
        if rolls_back && holds_partitions(&live.ring.without(&lost), device) {
            return Ok(());
        }
        let facts = self.client.facts(&state, CHANGE_MAX).await.map_err(|e| e.to_string())?;
        check_stand_in(&live.ring, &lost, &facts).map_err(|why| format!("device {device} cannot fail over: {why}"))
    }
}

#[async_trait]
impl Operator for WireOperator {
    async fn answers(&self) -> BTreeMap<NodeId, Result<NodeStatus, WireError>> {
        self.client.node_answers(REPORT_MAX).await
    }

    async fn details(&self) -> BTreeMap<NodeId, Option<NodeDetails>> {
        self.client.node_details(REPORT_MAX).await
    }

    async fn own_report(&self) -> Option<NodeStatus> {
        self.client.node_status(self.own?, REPORT_MAX).await.ok()
    }

    async fn tell(&self, node: NodeId, call: &AdminCall, longest: Duration) -> Result<String, String> {
        match self.client.admin(node, call, longest).await? {
            AdminAnswer::Done(sentence) => Ok(sentence),
            AdminAnswer::Failed(sentence) => Err(sentence),
            AdminAnswer::WatchersApplied(_) | AdminAnswer::Details(_) => {
                Err(format!("unexpected response type from node {node}"))
            }
        }
    }

    fn cluster(&self) -> Option<&ClusterClient> {
        Some(&self.client)
    }

    async fn device_failed(&self, device: DeviceId, failed: bool) -> Result<DeviceChanged, String> {
        if self.client.home(device).is_none() {
            return Err(format!("device {device} is not in any ring"));
        }
        let mut policies = self.client.policies_of(device);
        let (mut alone, mut warnings) = (Vec::new(), Vec::new());
        if failed {
            // Where nobody can stand in the device keeps its place, and gets its blobs back when it is replaced.
            for policy in std::mem::take(&mut policies) {
                match self.check_stand_in(policy, device).await {
                    Ok(()) => policies.push(policy),
                    Err(why) => alone.push((policy, why)),
                }
            }
            if let Some((_, why)) = alone.first().filter(|_| policies.is_empty()) {
                return Err(why.clone());
            }
        } else {
            // A disk that does not serve takes no partitions back.
            let call = AdminCall::OpenDevice { device };
            let opened = self.tell_home(device, &call, OPEN_MAX).await?;
            if let Some((_, why)) = opened.split_once("; ") {
                warnings.push(why.to_owned());
            }
        }
        let mut was_failed = false;
        for policy in policies {
            let before = self.client.ring_state(policy, CHANGE_MAX).await;
            let (before, _) = before.map_err(|error| error.to_string())?;
            was_failed |= before.current.failed.contains(&device.0);
            let changed = self.client.device_failed(policy, device, failed, CHANGE_MAX).await;
            changed.map_err(|error| error.to_string())?;
        }
        warnings.extend(alone.iter().map(|(policy, why)| format!("policy {}: {why}", policy.0)));
        let done = if failed {
            format!(
                "device {device} is marked as failed: its partitions fail over to the devices that can take \
                 them, and are re-replicated there"
            )
        } else if was_failed {
            format!("device {device} is in use again: its partitions move back to it")
        } else {
            format!("device {device} is in service and kept its partitions: its missing copies are being repaired")
        };
        Ok(DeviceChanged::new(done, warnings))
    }

    async fn rebuild_index(&self, device: DeviceId) -> Result<String, String> {
        self.tell_home(device, &AdminCall::RebuildIndex { device }, REBUILD_MAX)
            .await
    }

    async fn approve_orphans(&self, device: DeviceId) -> Result<String, String> {
        self.tell_home(device, &AdminCall::ApproveOrphans { device }, REPORT_MAX)
            .await
    }
}
