//! An operator who changes the voters of shards and recovers them, with the requests that `halo admin` sends.

use std::collections::BTreeSet;
use std::time::Duration;

use client::MetadataPlane;
use ids::{NodeId, ShardId};
use metadata::command::Command;
use node::Recovery;
use node::shard::{NoPlan, RecoveryPlan};
use wire::admin::AdminCall;

use crate::cluster::{Held, KEY_SHARDS};

const CHANGE_WITHIN: Duration = Duration::from_secs(2);
const RECOVERY_WITHIN: Duration = Duration::from_secs(60);
/// How often a recovery is requested, and the pause in between. Another operator's may take a minute with slow syncs.
const REQUESTS_MAX: usize = 100;
const REQUEST_PAUSE: Duration = Duration::from_secs(1);

impl Held {
    /// Tries once; says what came of it.
    pub(crate) async fn change_voters(self, leader: NodeId, shard: ShardId, voters: BTreeSet<NodeId>) -> String {
        for node in voters.iter().copied() {
            let call = AdminCall::AddLearner { shard, node };
            // The change below fails if a new voter was not added.
            drop(self.client.admin(leader, &call, CHANGE_WITHIN).await);
        }
        let call = AdminCall::ChangeVoters { shard, voters };
        let changed = self.client.admin(leader, &call, CHANGE_WITHIN).await;
        format!("{call:?}: {changed:?}")
    }

    /// Ends when every shard has committed a new entry.
    pub(crate) async fn commit_in_every_shard(self) {
        for shard in (0..=self.client.key_shards()).map(ShardId) {
            let tick = || {
                self.client
                    .propose(shard, self.client.request_id(shard), Command::Tick, RECOVERY_WITHIN)
            };
            while !matches!(tick().await, Ok(Ok(_))) {
                tokio::time::sleep(REQUEST_PAUSE).await;
            }
        }
    }

    /// The plan of a recovery, or the shard that has no replica left.
    pub(crate) async fn plan_recovery(self, via: NodeId) -> Result<Result<RecoveryPlan, ShardId>, String> {
        let mut refusal = String::new();
        for _ in 0..REQUESTS_MAX {
            match self.request_recovery(via, None).await {
                Ok(plan) => return Ok(Ok(plan.unwrap_or_default())),
                Err(why) => refusal = why,
            }
            let mut shards = (0..=KEY_SHARDS).map(ShardId);
            if let Some(gone) = shards.find(|shard| refusal == NoPlan::NoReplica(*shard).to_string()) {
                return Ok(Err(gone));
            }
            tokio::time::sleep(REQUEST_PAUSE).await;
        }
        Err(refusal)
    }

    /// Repeats the recovery until nothing is left to recover; returns the shards that it was told were recovered.
    pub(crate) async fn recover(self, via: NodeId, lost: BTreeSet<NodeId>) -> Result<Vec<ShardId>, String> {
        let (mut recovered, mut refusal) = (Vec::new(), String::new());
        for _ in 0..REQUESTS_MAX {
            match self.plan_and_recover(via, &lost).await {
                Ok(None) => return Ok(recovered),
                Ok(Some(done)) => recovered.extend(done.shards.iter().map(|one| one.shard)),
                Err(why) => refusal = why,
            }
            tokio::time::sleep(REQUEST_PAUSE).await;
        }
        Err(refusal)
    }

    /// Whether a recovery stops whose plan gave up the store of `via`, which runs again.
    pub(crate) async fn stops_for_returned(self, via: NodeId, mut given_up: BTreeSet<NodeId>) -> bool {
        given_up.insert(via);
        let refusal = self.request_recovery(via, Some(given_up)).await.err();
        refusal.is_some_and(|why| why.contains("has returned"))
    }

    /// The two requests of the admin API.
    async fn plan_and_recover(&self, via: NodeId, lost: &BTreeSet<NodeId>) -> Result<Option<RecoveryPlan>, String> {
        let Some(plan) = self.request_recovery(via, None).await? else {
            return Ok(None);
        };
        plan.stays_within(lost)?;
        self.request_recovery(via, Some(plan.given_up.into_keys().collect()))
            .await
    }

    /// Only plans, unless the loss of some nodes is `accepted`. `None` if every shard has a majority.
    async fn request_recovery(
        &self,
        via: NodeId,
        accepted: Option<BTreeSet<NodeId>>,
    ) -> Result<Option<RecoveryPlan>, String> {
        let call = AdminCall::Recover {
            from: None,
            accept_data_loss: accepted.is_some(),
            only: accepted,
        };
        match self.client.admin(via, &call, RECOVERY_WITHIN).await?.document() {
            Ok(Recovery { plan, .. }) => Ok(Some(plan)),
            Err(why) if why == NoPlan::NotNeeded.to_string() => Ok(None),
            Err(why) => Err(why),
        }
    }
}
