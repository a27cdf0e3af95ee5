//! The requests that this node serves to other processes: shards, status and administration.

use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use client::STALENESS_MAX;
use clock::WallClock;
use ids::NodeId;
use wire::admin::{AdminAnswer, AdminCall};
use wire::calls::{ShardFault, WatchCall, decode, encode};
use wire::status::{DeviceDetails, DeviceStatus, NodeDetails, NodeStatus};
use wire::{CallKind, NodeAddress, Peer, Service};

use super::node_note::NoteFile;
use super::open_devices::OpenDevices;
use super::recover::Coordinator;
use super::shared_cache::SharedCache;
use super::watchers::Watchers;
use super::work::{Approvals, WorkBoard};
use crate::backups::Holds;
use crate::shard::Shards;

/// Answers what other processes ask of this node.
pub(crate) struct NodeService {
    pub(crate) node: NodeId,
    pub(crate) address: NodeAddress,
    pub(crate) started_ms: u64,
    pub(crate) shards: Shards,
    pub(crate) devices: Arc<OpenDevices>,
    pub(crate) recovery: Coordinator,
    pub(crate) watchers: Watchers,
    pub(crate) board: WorkBoard,
    pub(crate) approvals: Approvals,
    pub(crate) shared_cache: SharedCache,
    pub(super) note: Arc<NoteFile>,
    /// Weak, because their client refers to this service.
    pub(crate) holds: OnceLock<Weak<Holds>>,
    pub(crate) clock: Arc<dyn WallClock>,
}

impl NodeService {
    pub(crate) fn status(&self) -> NodeStatus {
        let devices = self.devices.report().into_iter();
        NodeStatus {
            node: self.node,
            address: self.address.clone(),
            now_ms: self.clock.now_ms(),
            started_ms: self.started_ms,
            watchers: self.watchers.live(),
            shards: self.shards.status(),
            devices: devices
                .map(|(device, path, usage)| DeviceStatus { device, path, usage })
                .collect(),
            work: self.board.lines(),
        }
    }

    async fn admin(&self, body: &[u8]) -> AdminAnswer {
        match decode(body) {
            Ok(AdminCall::WatchersApplied { index, wait_ms }) => {
                let at_most = Duration::from_millis(wait_ms).min(STALENESS_MAX);
                AdminAnswer::WatchersApplied(self.watchers.applied(index, at_most).await)
            }
            Ok(AdminCall::RebuildIndex { device }) => match self.devices.rebuild_index(device).await {
                Ok(report) => AdminAnswer::Done(format!(
                    "device {device} is back in service with {} blobs",
                    report.blobs
                )),
                Err(error) => AdminAnswer::Failed(error.to_string()),
            },
            Ok(AdminCall::OpenDevice { device }) => match self.devices.replaced(device).await {
                Ok(sentence) => AdminAnswer::Done(sentence),
                Err(sentence) => AdminAnswer::Failed(sentence),
            },
            Ok(AdminCall::ApproveOrphans { device }) => {
                self.approvals.approve(device);
                AdminAnswer::Done(format!(
                    "the next orphan scan of device {device} removes all unreferenced blobs"
                ))
            }
            Ok(AdminCall::AddLearner { shard, node }) => {
                let added = self.shards.add_learner(shard, node).await;
                told(added, |()| format!("node {node} has caught up with shard {shard}"))
            }
            Ok(AdminCall::ChangeVoters { shard, voters }) => {
                let changed = self.shards.change_voters(shard, &voters).await;
                told(changed, |()| format!("shard {shard} has {} voters", voters.len()))
            }
            Ok(AdminCall::HandOver { shard, target }) => match self.shards.hand_over(shard, target).await {
                Ok(false) => AdminAnswer::Failed(format!("node {target} does not lead shard {shard} yet: retry")),
                other => told(other, |_| format!("node {target} leads shard {shard}")),
            },
            Ok(AdminCall::ForgetPeer { node }) => told(self.shards.forget_peer(node).await, |()| {
                format!("this node has unregistered the store of node {node}")
            }),
            Ok(AdminCall::Dismiss { node }) => match self.shards.dismiss(node).await {
                Ok(count) => AdminAnswer::Done(format!("{count} shards led by this node have dropped node {node}")),
                // It leads nothing, so nothing here counts anybody.
                Err(ShardFault::Quarantined(_) | ShardFault::Fatal(_)) => {
                    AdminAnswer::Done("this node is not participating in any shard".into())
                }
                Err(fault) => AdminAnswer::Failed(fault.to_string()),
            },
            Ok(AdminCall::Welcome {
                node,
                incarnation,
                votes_in,
            }) => told(self.shards.welcome(node, incarnation, &votes_in).await, |()| {
                format!("this node has registered the store of node {node}")
            }),
            Ok(AdminCall::Admit { node }) => told(self.shards.admit(node).await, |count| {
                format!("{count} shards led by this node have added node {node}")
            }),
            Ok(AdminCall::RecoverShards) => match self.recovery.recover(Some(self.node), true, None, None).await {
                Ok(done) => AdminAnswer::Done(done.to_string()),
                Err(why) => AdminAnswer::Failed(why),
            },
            Ok(AdminCall::Recover {
                from,
                accept_data_loss,
                only,
            }) => AdminAnswer::of_document(self.recovery.recover(from, accept_data_loss, only, None).await),
            Ok(AdminCall::RecoverWithBackup {
                from,
                accept_data_loss,
                only,
                file,
            }) => match serde_json::from_str(&file) {
                Ok(backup) => {
                    AdminAnswer::of_document(self.recovery.recover(from, accept_data_loss, only, Some(backup)).await)
                }
                Err(error) => AdminAnswer::Failed(error.to_string()),
            },
            Ok(AdminCall::SurveyBackup { file }) => AdminAnswer::of_document(self.shards.inspect_backup(file).await),
            Ok(AdminCall::SurveyStore) => AdminAnswer::of_document(Ok(self.shards.survey().await)),
            Ok(AdminCall::RecoverPlanned { plan }) => match serde_json::from_str(&plan) {
                Ok(plan) => AdminAnswer::of_document(self.shards.recover(plan).await.map_err(|e| e.to_string())),
                Err(error) => AdminAnswer::Failed(error.to_string()),
            },
            Ok(AdminCall::BackupMetadata { folder }) => {
                let Some(holds) = self.holds() else {
                    return AdminAnswer::Failed("the node is starting or stopping; try again".to_owned());
                };
                let (folder, others) = (Path::new(&folder), self.recovery.others());
                let backup = holds.manual_backup(&self.shards, self.node, folder, &others).await;
                told(backup, |done| done.to_string())
            }
            Ok(AdminCall::PutCached { name, json, keep_ms }) => {
                AdminAnswer::of_document(self.shared_cache.put(&name, json, Duration::from_millis(keep_ms)))
            }
            Ok(AdminCall::ListCached { prefix }) => AdminAnswer::of_document(Ok(self.shared_cache.list(&prefix))),
            Ok(AdminCall::ClaimCached { name }) => AdminAnswer::of_document(Ok(self.shared_cache.claim(&name).await)),
            Ok(AdminCall::Details) => AdminAnswer::Details(self.details().to_json()),
            Err(error) => AdminAnswer::Failed(error.to_string()),
        }
    }

    fn holds(&self) -> Option<Arc<Holds>> {
        self.holds.get()?.upgrade()
    }

    fn details(&self) -> NodeDetails {
        let open = self.devices.set().all().into_iter();
        let devices = open.map(|(device, store)| DeviceDetails {
            device: device.0,
            compared_ms: self.board.comparisons().compared_ms(device, &store),
            file_system: self.devices.file_system(device),
        });
        NodeDetails {
            devices: devices.collect(),
            metadata_beside_disk: self.note.metadata_is_beside_its_disk(),
            backup_held_bytes: self.holds().map_or(0, |holds| holds.held_bytes()),
            metadata_sync_ms: self.shards.sync_time().map(clock::milliseconds),
            refused_appends: self.shards.refused_appends(),
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            heard_s: self.shards.heard_s(),
            loads: self.shards.loads(),
            continuous_backups: self.holds().map(|holds| holds.reports.all()).unwrap_or_default(),
        }
    }
}

fn told<T>(outcome: Result<T, ShardFault>, sentence: impl FnOnce(T) -> String) -> AdminAnswer {
    match outcome {
        Ok(done) => AdminAnswer::Done(sentence(done)),
        Err(fault) => AdminAnswer::Failed(fault.to_string()),
    }
}

#[async_trait]
impl Service for NodeService {
    async fn serve(&self, peer: &Peer, kind: CallKind, body: Bytes) -> Option<Bytes> {
        match kind {
            CallKind::NodeStatus => Some(encode(&self.status())),
            CallKind::Admin => Some(encode(&self.admin(&body).await)),
            CallKind::WatchSystem => {
                if let Ok(call) = decode::<WatchCall>(&body) {
                    self.watchers.polled(peer.process, &call.from);
                }
                self.shards.serve(peer, kind, body).await
            }
            CallKind::RaftAppend
            | CallKind::RaftVote
            | CallKind::RaftSnapshot
            | CallKind::RaftReadIndex
            | CallKind::RaftUpkeep
            | CallKind::Propose
            | CallKind::Query => self.shards.serve(peer, kind, body).await,
        }
    }

    fn follower_vote(&self, shard: ids::ShardId) -> Option<wire::calls::FollowerVote> {
        self.shards.follower_vote(shard)
    }
}
