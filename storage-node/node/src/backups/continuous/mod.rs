//! Continuous backups. Every voter writes its own replicas to its node's backup folders, and each shard's leader also writes to
//! the second destination, if there is one (`writer`). The system shard's leader records how far they reach (`progress`).
//!
//! Nothing is queued: a writer reads the Raft log, and makes a new full copy if it has fallen behind the log's start. So a slow or
//! missing destination costs no space in the cluster. `shard::continuous` has the files.

mod progress;
mod writer;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::MetadataPlane;
use clock::Rng;
use ids::{ClusterId, ShardId};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use wire::status::BackupProgress;

pub use self::progress::ContinuousState;
pub(super) use self::progress::{KEY, Progress};
use self::writer::Writer;
use super::candidates::BackupFolders;
use crate::config::NodeConfig;
use crate::key_shards::KEY_SHARDS_MAX;
use crate::shard::continuous::{BackupFile, Cipher, Destination, FolderDestination, folder_of};
use crate::work::{WorkContext, beside};

/// The time between two files of a shard's log, which is what a restore loses.
const PERIOD_MAX_S: u64 = 10;
/// Periods between two looks for files of shards that the node has left, and between two listings of a writer's own.
const PERIODS_PER_LISTING: u32 = 60;

/// Where a writer's files go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Nodes,
    Destination,
}

/// What this node's writers have reached.
#[derive(Default)]
pub(crate) struct Reports(Mutex<BTreeMap<(Target, ShardId), BackupProgress>>);

impl Reports {
    pub(crate) fn all(&self) -> Vec<BackupProgress> {
        self.0.lock().values().cloned().collect()
    }
}

/// What a node's writers share.
pub(crate) struct Continuous {
    context: WorkContext,
    cluster: ClusterId,
    cipher: Cipher,
    rng: Arc<dyn Rng>,
    /// Unset if the node makes no local backups.
    candidates: Option<BackupFolders>,
    local: Arc<FolderDestination>,
    /// Whether the node has folders apart from its metadata, or why it cannot use them now.
    has_local: Mutex<Result<bool, String>>,
    second: Option<Arc<dyn Destination>>,
    /// One full copy at a time for each target.
    copies: [Semaphore; 2],
}

impl Continuous {
    pub(crate) fn new(config: &NodeConfig, context: WorkContext, rng: Arc<dyn Rng>) -> Arc<Self> {
        let folders = || BackupFolders::new(config, Arc::clone(&context.devices));
        Arc::new(Self {
            cluster: config.cluster,
            cipher: Cipher::new(&config.secret, config.cluster),
            rng,
            candidates: config.backups.is_continuous().then(folders),
            local: Arc::default(),
            has_local: Mutex::new(Ok(false)),
            second: config.backup_destination.clone(),
            copies: [1, 1].map(Semaphore::new),
            context,
        })
    }

    /// Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        let name = |(target, shard): (Target, ShardId)| match target {
            Target::Nodes => format!("continuous backup of shard {shard}"),
            Target::Destination => format!("continuous backup of shard {shard} to the second destination"),
        };
        let wanted = || {
            let all = self
                .shards()
                .flat_map(|shard| [(Target::Nodes, shard), (Target::Destination, shard)]);
            all.filter(|(target, shard)| self.writes(*target, *shard)).collect()
        };
        let writer = |_, (target, shard)| Writer::new(Arc::clone(&self), target, shard).run();
        let writers = beside(&self.context, name, wanted, writer);
        tokio::join!(writers, self.find_folders(), self.delete_left(), progress::keep(&self));
    }

    fn shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        (0..=self.context.client.key_shards()).map(ShardId)
    }

    fn kept_ms(&self) -> u64 {
        self.context.options.settings.reclaim_delay_s.saturating_mul(1000)
    }

    fn period(&self) -> Duration {
        Duration::from_secs((self.kept_ms() / 30_000).clamp(1, PERIOD_MAX_S))
    }

    fn writes(&self, target: Target, shard: ShardId) -> bool {
        let WorkContext { shards, node, .. } = &self.context;
        match target {
            Target::Nodes => *self.has_local.lock() != Ok(false) && shards.is_voter(shard),
            Target::Destination => self.second.is_some() && shards.leader(shard) == Some(*node),
        }
    }

    fn destination(&self, target: Target) -> Result<&dyn Destination, String> {
        match (target, &self.second) {
            (Target::Destination, Some(second)) => Ok(second.as_ref()),
            _ => self.has_local.lock().clone().map(|_| self.local.as_ref() as _),
        }
    }

    fn folder(&self, target: Target, shard: ShardId) -> String {
        match target {
            Target::Nodes => folder_of(self.cluster, shard, &format!("node-{}", self.context.node)),
            Target::Destination => folder_of(self.cluster, shard, "leader"),
        }
    }

    async fn find_folders(&self) {
        let Some(candidates) = &self.candidates else { return };
        loop {
            let found = candidates.created().await;
            if let Some(Ok(folders)) = &found {
                self.local.set(folders.iter().cloned());
            }
            *self.has_local.lock() = found.transpose().map(|folders| folders.is_some());
            tokio::time::sleep(self.period()).await;
        }
    }

    /// Deletes this node's files of shards that it has left, or that a restore has removed, once the current voters cover the time
    /// for which data is kept.
    async fn delete_left(&self) {
        loop {
            tokio::time::sleep(self.period() * PERIODS_PER_LISTING).await;
            for shard in (0..=KEY_SHARDS_MAX).map(ShardId) {
                if self.context.shards.is_voter(shard) || self.context.awaits_accept() || !self.others_cover(0) {
                    continue;
                }
                let listed = self.local.list(&self.folder(Target::Nodes, shard)).await;
                let files = listed.unwrap_or_default().into_iter();
                let files: Vec<_> = files.filter_map(|(path, _)| BackupFile::parse(&path, 0)).collect();
                let now_ms = self.context.clock.now_ms();
                if files.iter().all(|file| file.time_ms.abs_diff(now_ms) > self.kept_ms()) {
                    for file in files {
                        // The next look tries again.
                        drop(self.local.delete(&file.path()).await);
                    }
                }
            }
        }
    }

    /// Whether every shard has a current backup on the nodes, which cannot be this node's if that ends at `own_ms`.
    fn others_cover(&self, own_ms: u64) -> bool {
        let nodes = self.context.holds.continuous().and_then(|progress| progress.nodes);
        let until_ms = nodes.and_then(|nodes| nodes.until_ms);
        until_ms > Some(own_ms.saturating_add(progress::FRESH_MS))
            && progress::is_fresh(until_ms, self.context.clock.now_ms())
    }
}
