//! Records the hold of a backup that is being written: a broad hold before its views open, then the exact one.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use client::{MetadataPlane, summary_of};
use futures::future::{join_all, try_join_all};
use ids::{NodeId, ShardId};
use metadata::command::Command;
use parking_lot::Mutex;
use wire::calls::ShardFault;

use super::holds::{Hold, Holds};
use crate::shard::{BackedUp, Coverage, DataHolder, Shards};

/// How long a shard may be without a leader.
const LEADER_WITHIN: Duration = Duration::from_secs(20);
const TICK_WITHIN: Duration = Duration::from_secs(3);

impl Holds {
    fn key_shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        (1..=self.client.key_shards()).map(ShardId)
    }

    /// A hold for any views that open from now on. It fails without a shard, which would otherwise stop reclaim in all others.
    async fn wide(&self, node: NodeId, file: &Path) -> Result<Hold, String> {
        let times = self.key_shards().map(|shard| async move {
            let summary = summary_of(&self.client, shard, LEADER_WITHIN).await;
            let summary =
                summary.map_err(|why| format!("shard {shard} is unavailable: check `halo admin status` ({why})"))?;
            Ok::<_, String>((shard.0, Coverage::of_any_view_after(summary.time_ms)))
        });
        Ok(Hold {
            node: node.0,
            path: file.display().to_string(),
            shards: try_join_all(times).await?.into_iter().collect(),
        })
    }

    async fn ready_shards(&self) -> Option<u64> {
        Some(self.client.read_layout(LEADER_WITHIN).await.ok()?.0.ready())
    }

    /// Writes a backup that an operator asked for. It is written even if its data cannot be held, and then says so.
    pub(crate) async fn manual_backup(
        &self,
        shards: &Shards,
        node: NodeId,
        folder: &Path,
        others: &[NodeId],
    ) -> Result<BackedUp, ShardFault> {
        let holder = ManualHolder {
            holds: self,
            node,
            key: Self::manual_key(self.client.request_id(ShardId::SYSTEM).0),
            hold: Mutex::new(Err(String::new())),
        };
        let done = shards.manual_backup(folder, others, &holder).await;
        if done.is_err() {
            // A hold that stays expires.
            drop(self.remove(&holder.key).await);
        }
        let not_held = holder.hold.into_inner().err();
        done.map(|done| BackedUp { not_held, ..done })
    }
}

/// Of a scheduled backup, which fails without its hold.
pub(super) struct ScheduledHolder<'a> {
    pub(super) holds: &'a Holds,
    pub(super) node: NodeId,
    pub(super) hold: Mutex<Hold>,
}

#[async_trait]
impl DataHolder for ScheduledHolder<'_> {
    async fn hold_all(&self, file: &Path) -> Result<(), String> {
        let hold = self.holds.wide(self.node, file).await?;
        self.holds.update(|all| all.begin(hold.clone())).await?;
        *self.hold.lock() = hold;
        Ok(())
    }

    async fn hold_only(&self, shards: BTreeMap<u64, Coverage>) {
        self.hold.lock().shards.extend(shards);
        let hold = self.hold.lock().clone();
        // The completion of the backup records it again.
        drop(self.holds.update(|all| all.narrow(&hold)).await);
    }

    async fn ready_shards(&self) -> Option<u64> {
        self.holds.ready_shards().await
    }
}

struct ManualHolder<'a> {
    holds: &'a Holds,
    node: NodeId,
    key: String,
    hold: Mutex<Result<Hold, String>>,
}

impl ManualHolder<'_> {
    async fn take(&self, file: &Path) -> Result<Hold, String> {
        let (holds, client) = (self.holds, &self.holds.client);
        // The hold expires by shard time, which is up to a minute old in an idle shard.
        let tick = |shard| client.propose(shard, client.request_id(shard), Command::Tick, TICK_WITHIN);
        join_all(holds.key_shards().map(tick)).await;
        let hold = holds.wide(self.node, file).await?;
        for (key, earlier) in holds.read().await?.manual {
            let has_expired = |(shard, now): (&u64, &Coverage)| {
                earlier
                    .as_manual(*shard, now.ended_from_ms, holds.reclaim_delay_ms)
                    .is_none()
            };
            if hold.shards.iter().all(has_expired) {
                holds.remove(&key).await?;
            }
        }
        holds.put(&self.key, &hold).await?;
        Ok(hold)
    }
}

#[async_trait]
impl DataHolder for ManualHolder<'_> {
    async fn hold_all(&self, file: &Path) -> Result<(), String> {
        let hold = self.take(file).await;
        *self.hold.lock() = hold;
        Ok(())
    }

    async fn hold_only(&self, shards: BTreeMap<u64, Coverage>) {
        let Ok(mut hold) = self.hold.lock().clone() else { return };
        hold.shards.extend(shards);
        // The wide hold protects the backup too.
        drop(self.holds.put(&self.key, &hold).await);
    }

    async fn ready_shards(&self) -> Option<u64> {
        self.holds.ready_shards().await
    }
}
