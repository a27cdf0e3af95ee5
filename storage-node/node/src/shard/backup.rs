//! Backs up all shards of a cluster. Each shard is read from one of its voters (`export`), and one node writes the file.
//!
//! The views of all shards are opened before any is read, so they are only moments apart, and each contains everything that was
//! acknowledged before the backup began. The system shard's view is opened last, so a restored cluster never gives a new bucket
//! an id for which a key shard has rows. A bucket that is deleted between the views leaves such rows without a bucket name. The
//! file gets its final name only when it is complete and synced.
//!
//! Knows: views, frames. Must not know: who requested the backup.

use std::collections::BTreeMap;
use std::fmt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use clock::threads;
use futures::future::{OptionFuture, join_all, try_join_all};
use ids::{NodeId, ShardId};
use tokio::time::Instant;
use wire::CallKind;
use wire::calls::ShardFault;

use super::backup_file::Frame;
use super::backup_output::{NotWritten, Output};
use super::coverage::Coverage;
use super::envelope::{RaftFault, UpkeepAnswer, UpkeepMessage};
use super::export::ExportStep;
use super::shards::Shards;
use super::snapshot::Part;
use crate::shard::node_parts::PeerFault;

/// How long a node may take for one step.
const STEP_WITHIN: Duration = Duration::from_secs(10);
/// How long a shard may be without a leader.
const LEADER_WITHIN: Duration = Duration::from_secs(20);
const LEADER_PAUSE: Duration = Duration::from_millis(250);
/// After each part a backup pauses half as long as the part took, and at most this long, to leave time for clients.
const PART_PAUSE_MAX: Duration = Duration::from_millis(100);
/// How often views that wait for their turn are kept open.
const KEEP_OPEN_EVERY: Duration = Duration::from_secs(15);
/// How often a backup starts, if nodes fail while they are read.
const ATTEMPTS_MAX: usize = 3;

/// How the sentence about a backup ends if it would be lost together with the node's store.
pub const ON_METADATA_DISK: &str = "; it is on the same disk as the metadata, so copy it elsewhere";

/// A backup that is on the disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackedUp {
    /// The file.
    pub file: PathBuf,
    /// When it began, in milliseconds since the Unix epoch.
    pub taken_ms: u64,
    /// Its length in bytes.
    pub bytes: u64,
    /// How many shards it holds.
    pub shards: u64,
    /// Whether it shares a file system with this node's store.
    pub on_metadata_disk: bool,
    /// Why reclaim could not be told to keep its volumes' blocks.
    pub not_held: Option<String>,
}

/// Keeps reclaim away from the data that a backup names.
#[async_trait]
pub(crate) trait DataHolder: Sync {
    /// Called before the views of `file` are opened. An error ends the backup.
    async fn hold_all(&self, file: &Path) -> Result<(), String>;

    /// Called once the key shards' views are open. A shard that a node of release 0.3 exports is missing.
    async fn hold_only(&self, shards: BTreeMap<u64, Coverage>);

    /// How many key shards take buckets, by a linearizable read.
    async fn ready_shards(&self) -> Option<u64>;
}

impl fmt::Display for BackedUp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            file, bytes, shards, ..
        } = self;
        let warning = if self.on_metadata_disk { ON_METADATA_DISK } else { "" };
        let not_held = self.not_held.as_ref();
        let not_held = not_held
            .map(|why| format!("; it does not protect volumes, so repeat it when the cluster is healthy ({why})"));
        let not_held = not_held.unwrap_or_default();
        write!(
            f,
            "{} holds the metadata of {shards} shards in {bytes} bytes{not_held}{warning}",
            file.display()
        )
    }
}

/// An open view of a shard.
#[derive(Clone, Copy)]
struct View {
    shard: ShardId,
    node: NodeId,
    id: u128,
}

enum Failure {
    /// Another attempt may read another voter.
    Source(String),
    Final(String),
}

impl From<NotWritten> for Failure {
    fn from(NotWritten(why): NotWritten) -> Self {
        Self::Final(why)
    }
}

impl Shards {
    /// Writes a backup of all shards into `folder`. Shards in which this node does not vote are read from `others`.
    ///
    /// # Errors
    /// When a shard has no majority, or the folder cannot be written.
    pub async fn backup(&self, folder: &Path, others: &[NodeId]) -> Result<BackedUp, ShardFault> {
        self.backup_as(folder, ".halo", None, others, None).await
    }

    /// The same, and `holder` protects its data.
    pub(crate) async fn manual_backup(
        &self,
        folder: &Path,
        others: &[NodeId],
        holder: &dyn DataHolder,
    ) -> Result<BackedUp, ShardFault> {
        self.backup_as(folder, ".halo", None, others, Some(holder)).await
    }

    /// The same for the schedule: the file's name has this `ending`, the disk's reserve stays free, and `in_use` is held while
    /// any thread works on the folder.
    pub(crate) async fn scheduled_backup(
        &self,
        folder: &Path,
        ending: &str,
        in_use: Arc<()>,
        others: &[NodeId],
        holder: Option<&dyn DataHolder>,
    ) -> Result<BackedUp, String> {
        let done = self.backup_as(folder, ending, Some(in_use), others, holder).await;
        done.map_err(|fault| match fault {
            // The reason may be the backup's disk, and not a shard.
            ShardFault::Unavailable(why) => why,
            other => other.to_string(),
        })
    }

    async fn backup_as(
        &self,
        folder: &Path,
        ending: &str,
        scheduled: Option<Arc<()>>,
        others: &[NodeId],
        holder: Option<&dyn DataHolder>,
    ) -> Result<BackedUp, ShardFault> {
        let identity = self.running()?.node.identity;
        let nodes: Vec<NodeId> = [identity.node].into_iter().chain(others.iter().copied()).collect();
        let mut attempts = 1;
        loop {
            let (taken_ms, id) = (self.inner.clock.now_ms(), self.inner.rng.u128());
            let key_shards = self.key_shards();
            let head = Frame::Head {
                cluster: identity.cluster,
                node: identity.node,
                taken_ms,
                key_shards,
            };
            let file = folder.join(format!("metadata-{}-{taken_ms}{ending}", identity.cluster));
            let views = parking_lot::Mutex::default();
            let written = async {
                let output = Output::create(file.clone(), scheduled.clone()).await?;
                let output = output.write(head).await?;
                if let Some(holder) = holder {
                    holder.hold_all(&file).await.map_err(Failure::Final)?;
                }
                self.attempt(output, key_shards, &nodes, id, &views, holder).await
            };
            let failure = match written.await {
                Ok((bytes, shards)) => {
                    let both = [file.clone(), self.inner.options.dir.clone()];
                    let disks = threads::blocking(move || both.map(|path| Some(path.metadata().ok()?.dev())));
                    return Ok(BackedUp {
                        on_metadata_disk: disks.await.is_ok_and(|[one, other]| one == other),
                        file,
                        taken_ms,
                        bytes,
                        shards,
                        not_held: None,
                    });
                }
                Err(failure) => failure,
            };
            let open = views.into_inner().into_iter();
            join_all(open.map(|view| self.step(view, ExportStep::Abort))).await;
            Output::discard(&file, scheduled.clone()).await;
            match failure {
                Failure::Source(why) if attempts < ATTEMPTS_MAX => tracing::warn!(why, "restarting the backup"),
                Failure::Source(why) | Failure::Final(why) => return Err(ShardFault::Unavailable(why)),
            }
            attempts += 1;
        }
    }

    /// Returns the file's length and the number of shards. `open` lists the views that were opened.
    async fn attempt(
        &self,
        mut output: Output,
        key_shards: u64,
        nodes: &[NodeId],
        id: u128,
        open: &parking_lot::Mutex<Vec<View>>,
        holder: Option<&dyn DataHolder>,
    ) -> Result<(u64, u64), Failure> {
        let begin = |shard| async move {
            let (view, first) = self.open_view(shard, nodes, id).await?;
            open.lock().push(view);
            Ok::<_, Failure>((view, first))
        };
        let mut views = try_join_all((1..=key_shards).map(ShardId).map(begin)).await?;
        // Before the system shard's view, so that restored metadata has the exact hold of its own backup.
        if let Some(holder) = holder {
            let coverages = join_all(views.iter().map(|(view, _)| self.coverage(*view))).await;
            holder.hold_only(coverages.into_iter().flatten().collect()).await;
        }
        views.insert(0, begin(ShardId::SYSTEM).await?);
        let ready = OptionFuture::from(holder.map(DataHolder::ready_shards)).await;
        if self.key_shards() != key_shards || ready.flatten() > Some(key_shards) {
            return Err(Failure::Source("shards are being added".to_owned()));
        }
        let shards = views.len() as u64;
        let mut kept_open = Instant::now();
        for (at, (view, first)) in views.iter().enumerate() {
            let (mut part, mut next) = (first.clone(), 0);
            loop {
                let begun = Instant::now();
                let is_last = matches!(part, Part::End { .. });
                output = output.write(frame(view.shard, part)?).await?;
                if is_last {
                    break;
                }
                if kept_open.elapsed() >= KEEP_OPEN_EVERY {
                    // A view that is gone fails when its turn comes.
                    let waiting = views[at + 1..].iter();
                    join_all(waiting.map(|(view, _)| self.step(*view, ExportStep::Wait))).await;
                    kept_open = Instant::now();
                }
                let failed = |why| Failure::Source(format!("shard {} on node {}: {why}", view.shard, view.node));
                part = self.part(*view, ExportStep::Next).await.map_err(failed)?;
                // A request that arrives twice takes two parts from the view.
                match part {
                    Part::Rows { number, .. } | Part::End { parts: number, .. } if number == next => next += 1,
                    _ => return Err(failed("a part is missing".to_owned())),
                }
                tokio::time::sleep((begun.elapsed() / 2).min(PART_PAUSE_MAX)).await;
            }
        }
        let bytes = output.write(Frame::Tail { shards }).await?.finish().await?;
        Ok((bytes, shards))
    }

    /// Opens a view at the first node that can give one.
    async fn open_view(&self, shard: ShardId, nodes: &[NodeId], id: u128) -> Result<(View, Part), Failure> {
        let until = Instant::now() + LEADER_WITHIN;
        loop {
            let mut reasons = Vec::new();
            for node in nodes.iter().copied() {
                let view = View { shard, node, id };
                match self.part(view, ExportStep::Begin).await {
                    Ok(first) => return Ok((view, first)),
                    Err(why) => reasons.push(format!("node {node}: {why}")),
                }
            }
            if Instant::now() >= until {
                return Err(Failure::Final(format!(
                    "no node returned a current copy of shard {shard}: check `halo admin status` ({})",
                    reasons.join("; ")
                )));
            }
            tokio::time::sleep(LEADER_PAUSE).await;
        }
    }

    async fn coverage(&self, View { shard, node, id }: View) -> Option<(u64, Coverage)> {
        let group = self.group(shard).ok()?;
        if node == group.node.identity.node {
            return Some((shard.0, group.exports.coverage(id)?));
        }
        let (kind, message) = (CallKind::RaftUpkeep, UpkeepMessage::Coverage { id });
        match group.node.call_peer(node, shard, kind, &message, STEP_WITHIN).await {
            Ok(UpkeepAnswer::Coverage(coverage)) => Some((shard.0, coverage?)),
            _ => None,
        }
    }

    async fn part(&self, view: View, step: ExportStep) -> Result<Part, String> {
        self.step(view, step).await?.ok_or_else(|| "it sent no rows".to_owned())
    }

    async fn step(&self, view: View, step: ExportStep) -> Result<Option<Part>, String> {
        let View { shard, node, id } = view;
        let group = self.group(shard).map_err(|e| e.to_string())?;
        if node == group.node.identity.node {
            return group.export(id, step).await;
        }
        let (kind, message) = (CallKind::RaftUpkeep, UpkeepMessage::Export { id, step });
        match group.node.call_peer(node, shard, kind, &message, STEP_WITHIN).await {
            Ok(UpkeepAnswer::Export(part)) => Ok(part),
            Ok(_) => Err("it sent an unexpected response type".to_owned()),
            Err(PeerFault::Refused(RaftFault::Stopped(why))) => Err(why),
            Err(PeerFault::Refused(RaftFault::Malformed(_))) => Err("it needs an upgrade for this".to_owned()),
            Err(why) => Err(why.to_string()),
        }
    }
}

fn frame(shard: ShardId, part: Part) -> Result<Frame, Failure> {
    match part {
        Part::NotFor0_1 | Part::NotFor0_2 | Part::NotFor0_3 => {
            Err(Failure::Source(format!("shard {shard} sent an unexpected part")))
        }
        Part::Begin { applied, .. } => Ok(Frame::Shard { shard, applied }),
        Part::Rows { number, rows } => Ok(Frame::Rows { number, rows }),
        Part::End { parts, hash } => Ok(Frame::ShardEnd { parts, hash }),
    }
}
