//! Automatically rejoins a node that has lost its metadata store (DUR-5). The rules are in `shard::renewal`.
//!
//! One loop checks the state once a second. A quarantined node has the other nodes remove it from the shards, then starts over
//! with an empty store. A node with a new store announces it, then requests admission to the shards. Every step is safe to
//! repeat, so the process resumes after a crash at any point.
//!
//! A store that was missing at startup may be on a disk that is mounted late. It is not abandoned until the other nodes have had
//! a majority without it for [`LATE_DISK_MAX`]. Until then it is opened as soon as it appears.
//!
//! A store in which corruption was detected keeps voting until all other voters are healthy. Then it is abandoned too.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clock::threads;
use ids::{NodeId, ShardId};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use wire::admin::{AdminAnswer, AdminCall};
use wire::status::{NodeStatus, ShardStatus};

use super::recover::others;
use super::work::{WorkContext, passes};
use crate::backends::Folders;
use crate::shard::{Newcomer, RESTORED_KEY, RESTORED_TABLE, VOTERS_MIN, founded_by, holds_store};

/// The pause between two looks.
const LOOK: Duration = Duration::from_secs(1);
/// How long a disk that is missing at the start is waited for once the others can do without its node. After a power cut
/// disks may be unlocked one node after another.
const LATE_DISK_MAX: Duration = Duration::from_secs(20);
/// How long a damaged store's successor is kept at least: on a disk that goes on rotting each one costs a copy of everything.
const DAMAGED_PAUSE: Duration = Duration::from_secs(3600);
/// How long a node may take to answer.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
/// How long a change of members may take before it is asked for again.
const CHANGE_WITHIN: Duration = Duration::from_secs(30);
/// How long the log may take to come over.
const ADMIT_WITHIN: Duration = Duration::from_secs(3600);

/// Where a node's metadata store lies.
#[derive(Clone)]
pub(super) struct StoreFolder {
    pub(super) folders: Arc<dyn Folders>,
    pub(super) folder: PathBuf,
    /// Without its disk, what is in the folder is another store.
    pub(super) on_own_disk: bool,
}

impl StoreFolder {
    /// Whether it can be opened by now.
    pub(super) async fn is_there(&self) -> bool {
        let (folders, folder) = (Arc::clone(&self.folders), self.folder.clone());
        let mounted = move || folders.is_mounted(&folder);
        let disk = !self.on_own_disk || threads::blocking(mounted).await.unwrap_or(false);
        disk && holds_store(&self.folders, &self.folder).await
    }
}

/// A metadata store whose disk may still be mounted.
#[derive(Default)]
struct LateStore {
    /// Since when the others have had a majority without this node.
    spared_since: Option<Instant>,
}

impl LateStore {
    /// Whether it is waited for no longer, now that the others have a majority.
    fn is_late(&mut self, now: Instant) -> bool {
        now - *self.spared_since.get_or_insert(now) >= LATE_DISK_MAX
    }
}

/// Looks after this node's membership until `stop`. The node has started without its store when that `is_missing`.
pub(super) async fn run(context: WorkContext, folder: StoreFolder, is_missing: bool, stop: CancellationToken) {
    let looking = async {
        let (mut said, mut left_out, mut has_former) = (String::new(), None::<Instant>, true);
        let mut late = is_missing.then(LateStore::default);
        // Read now, because the disk may be gone before the first look.
        let mut took_part = context.shards.status().quarantine.is_none();
        loop {
            tokio::time::sleep(LOOK).await;
            // A disk can also go away under a running node, and come back.
            let takes_part = context.shards.status().quarantine.is_none();
            if took_part && !takes_part {
                late = Some(LateStore::default());
            }
            took_part = takes_part;
            if left_out.is_none_or(|at| at.elapsed() >= DAMAGED_PAUSE) && leave_damaged_out(&context).await {
                left_out = Some(Instant::now());
            }
            let outcome = look(&context, &folder, &mut late).await.err().unwrap_or_default();
            if outcome != said && !outcome.is_empty() {
                tracing::warn!(why = outcome, "this node has not rejoined yet");
            }
            said = outcome;
            has_former |= context.shards.newcomer() == Newcomer::Waiting;
            if has_former && may_forget(&context).await {
                context.shards.remove_former().await;
                has_former = false;
            }
        }
    };
    stop.run_until_cancelled(looking).await;
}

/// Whether the store that this node had before is worth nothing any more. Where the metadata was restored or recovered, what turns up
/// with a disk may be newer than the backup, and an operator has the last word.
async fn may_forget(context: &WorkContext) -> bool {
    let restored = || context.client.record(RESTORED_TABLE, RESTORED_KEY, ANSWER_WITHIN);
    if context.shards.newcomer() != Newcomer::Admitted || !matches!(restored().await, Ok(None)) {
        return false;
    }
    // That record comes a moment after a recovery.
    let passes = passes::read(&context.client, ANSWER_WITHIN).await;
    passes.is_ok_and(|passes| passes.is_checked() && !passes.timeline_switch.is_unaccepted)
}

/// One step; says why it could not be done.
async fn look(context: &WorkContext, folder: &StoreFolder, late: &mut Option<LateStore>) -> Result<(), String> {
    let shards = &context.shards;
    if shards.status().quarantine.is_some() {
        if shards.is_renewing() {
            return Ok(());
        }
        if let Some(store) = late {
            if folder.is_there().await {
                shards.open_late().await.map_err(|e| e.to_string())?;
                if shards.status().quarantine.is_none() {
                    tracing::info!("the metadata store is open again");
                }
                *late = None;
                return Ok(());
            }
            let reports = reports(context).await;
            let lines = lines_of(&reports).collect::<Vec<_>>();
            let mut all = shards_of(context, &reports);
            if let Err(why) = all.try_for_each(|shard| led_without(&lines, shard).map(drop)) {
                store.spared_since = None;
                return Err(why);
            }
            if !store.is_late(Instant::now()) {
                return Err("waiting for the disk of its metadata store to be mounted".into());
            }
        }
        leave(context).await?;
        *late = None;
        shards.start_over().await.map_err(|e| e.to_string())?;
        return Ok(());
    }
    // One node's refusal must not hold up the others, nor the step that removes its cause.
    let mut registered = Ok(());
    for node in shards.unwelcome() {
        match welcome(context, node).await {
            Ok(()) => shards.welcomed_by(node),
            refused => registered = refused,
        }
    }
    if shards.newcomer() != Newcomer::Waiting {
        return registered;
    }
    enter(context).await?;
    shards.admitted().await.map_err(|e| e.to_string())?;
    tracing::info!("this node has rejoined its shards");
    Ok(())
}

/// Has a damaged store take no part any more, where nobody needs it. True when that was done.
async fn leave_damaged_out(context: &WorkContext) -> bool {
    if !context.shards.is_damaged() {
        return false;
    }
    let reports = reports(context).await;
    let lines = reports.iter().filter(|report| report.shards.takes_part());
    let lines = lines.flat_map(|report| report.shards.shards.iter().map(move |line| (report.node, line)));
    let shards = shards_of(context, &reports);
    let spared = can_spare(&lines.collect::<Vec<_>>(), context.node, shards);
    if spared {
        context.shards.leave_damaged_out();
    }
    spared
}

/// Whether each shard, by the lines of the other nodes, has a leader, and in those in which `me` votes all other voters are
/// well and a majority. Plain function.
fn can_spare(lines: &[(NodeId, &ShardStatus)], me: NodeId, mut shards: impl Iterator<Item = ShardId>) -> bool {
    let all: Vec<&ShardStatus> = lines.iter().map(|(_, line)| *line).collect();
    shards.all(|shard| {
        let Some(led) = leader_line(&all, shard) else {
            return false;
        };
        let well = |voter: &&NodeId| {
            let mut said = lines
                .iter()
                .filter(|(node, line)| node == *voter && line.shard == shard);
            said.any(|(_, line)| line.fault.is_none())
        };
        let well = led.voters.iter().filter(|voter| **voter != me).filter(well).count();
        !led.voters.contains(&me) || well + 1 == led.voters.len() && well * 2 > led.voters.len()
    })
}

/// The shards that can count this node. One that is being added may have no members, and this node's copy of the system shard
/// may not know the added ones yet.
fn shards_of(context: &WorkContext, reports: &[NodeStatus]) -> impl Iterator<Item = ShardId> + use<> {
    let founded = lines_of(reports).filter(|line| !line.voters.is_empty());
    let ready = (0..=context.client.layout().ready()).map(ShardId);
    BTreeSet::from_iter(ready.chain(founded.map(|line| line.shard))).into_iter()
}

/// Has every shard count without this node.
async fn leave(context: &WorkContext) -> Result<(), String> {
    dismiss(context).await?;
    let me = context.node;
    let reports = reports(context).await;
    let lines = lines_of(&reports).collect::<Vec<_>>();
    for shard in shards_of(context, &reports) {
        let led = led_without(&lines, shard)?;
        if led.voters.contains(&me) || led.learners.contains(&me) {
            return Err(format!("shard {shard} still lists this node as a member"));
        }
    }
    Ok(())
}

/// The line of a shard's leader, which has to be another node.
fn led_without<'a>(lines: &[&'a ShardStatus], shard: ShardId) -> Result<&'a ShardStatus, String> {
    leader_line(lines, shard).ok_or_else(|| {
        format!(
            "shard {shard} has no majority without this node: if it is lost, `halo admin shard recover` shows a plan"
        )
    })
}

/// Has every leader take this node out.
async fn dismiss(context: &WorkContext) -> Result<(), String> {
    let me = context.node;
    for node in others(context.client.book(), me) {
        let call = AdminCall::Dismiss { node: me };
        if let Ok(AdminAnswer::Failed(why)) = context.client.admin(node, &call, CHANGE_WITHIN).await {
            return Err(format!("node {node}: {why}"));
        }
    }
    Ok(())
}

/// Makes the new store known to all that answer, and has every shard with too few voters take it in.
async fn enter(context: &WorkContext) -> Result<(), String> {
    let me = context.node;
    let mut reports = reports(context).await;
    // A node without a sound store counts nobody; it hears of this one when it takes part again.
    reports.retain(|report| report.shards.takes_part());
    for report in &reports {
        if let Err(why) = welcome(context, report.node).await {
            // Somebody has made this node a member again before its store was known everywhere.
            dismiss(context).await?;
            return Err(why);
        }
    }
    let welcoming: BTreeSet<NodeId> = reports.iter().map(|report| report.node).collect();
    // Who was taken in may lead already, before all others have taken it in.
    let own = context.shards.status().shards;
    let lines = lines_of(&reports).chain(&own).collect::<Vec<_>>();
    let shards = shards_of(context, &reports);
    let leaders = to_be_asked(&lines, me, &welcoming, shards)?;
    for leader in &leaders {
        match context
            .client
            .admin(*leader, &AdminCall::Admit { node: me }, ADMIT_WITHIN)
            .await?
        {
            AdminAnswer::Done(_) => {}
            other => return Err(format!("node {leader}: {other:?}")),
        }
    }
    // Only a look that finds nothing left to do is the end.
    if leaders.is_empty() {
        Ok(())
    } else {
        Err("this node is rejoining its shards".into())
    }
}

/// The leaders of the shards that have a place for this node. Whoever votes there is `welcoming`: it would give the vote to
/// the former store, when that comes back and is the one it knows. Plain function.
fn to_be_asked(
    lines: &[&ShardStatus],
    me: NodeId,
    welcoming: &BTreeSet<NodeId>,
    shards: impl Iterator<Item = ShardId>,
) -> Result<BTreeSet<NodeId>, String> {
    let wanting = |led: &&ShardStatus| led.voters.len() < VOTERS_MIN && !led.voters.contains(&me);
    let mut leaders = BTreeSet::new();
    for shard in shards {
        let led = leader_line(lines, shard).ok_or_else(|| format!("shard {shard} has no leader"))?;
        if !wanting(&led) {
            continue;
        }
        if let Some(voter) = led.voters.iter().find(|voter| !welcoming.contains(voter)) {
            return Err(format!(
                "node {voter} votes in shard {shard} and has not registered the new store yet"
            ));
        }
        leaders.extend(led.leader);
    }
    Ok(leaders)
}

async fn welcome(context: &WorkContext, node: NodeId) -> Result<(), String> {
    let Some(identity) = context.shards.identity() else {
        return Err("the metadata store is not open".into());
    };
    // A leader sends this store no entry before it has registered it, so the rows of a shard that they founded together may be empty.
    let founded = founded_by(&context.client.layout().shards, context.node, identity.incarnation);
    let mut votes_in = context.shards.votes_in();
    votes_in.extend(founded.into_keys());
    let call = AdminCall::Welcome {
        node: context.node,
        incarnation: identity.incarnation,
        votes_in,
    };
    match context.client.admin(node, &call, ANSWER_WITHIN).await? {
        AdminAnswer::Done(_) => Ok(()),
        other => Err(format!("node {node}: {other:?}")),
    }
}

/// What the others that answer say of themselves.
async fn reports(context: &WorkContext) -> Vec<NodeStatus> {
    let asked = others(context.client.book(), context.node)
        .into_iter()
        .map(|node| context.client.node_status(node, ANSWER_WITHIN));
    let answered = futures::future::join_all(asked).await;
    answered.into_iter().flatten().collect()
}

fn lines_of(reports: &[NodeStatus]) -> impl Iterator<Item = &ShardStatus> {
    reports.iter().flat_map(|report| &report.shards.shards)
}

/// A shard as its leader shows it, when that has a majority.
fn leader_line<'a>(lines: &[&'a ShardStatus], shard: ShardId) -> Option<&'a ShardStatus> {
    let led = lines.iter().filter(|line| line.shard == shard && line.decides());
    led.max_by_key(|line| line.term).copied()
}

#[cfg(test)]
mod tests {
    use wire::status::ShardRole;

    use super::*;

    fn led(shard: u64, leader: u64, voters: &[u64]) -> ShardStatus {
        ShardStatus {
            shard: ShardId(shard),
            role: ShardRole::Leader,
            leader: Some(NodeId(leader)),
            term: 1,
            last_index: None,
            applied_index: None,
            purged_index: None,
            log_bytes: 0,
            voters: voters.iter().copied().map(NodeId).collect(),
            learners: Vec::new(),
            matched: Vec::new(),
            quorum_age_ms: None,
            fault: None,
        }
    }

    #[test]
    fn dur_5_a_node_asks_until_each_shard_that_has_a_place_for_it_has_taken_it_in() {
        let asked_of = |lines: &[&ShardStatus], welcoming: &[u64]| {
            let welcoming = welcoming.iter().copied().map(NodeId).collect();
            to_be_asked(lines, NodeId(1), &welcoming, (0..2).map(ShardId))
        };
        let asked = |lines: &[&ShardStatus]| asked_of(lines, &[2, 3, 4]);
        let (full, wanting) = (led(0, 2, &[2, 3, 4]), led(1, 3, &[2, 3]));
        assert_eq!(asked(&[&full, &wanting]), Ok(BTreeSet::from([NodeId(3)])));
        let own = led(1, 1, &[1, 2, 3]);
        assert_eq!(asked(&[&full, &own]), Ok(BTreeSet::new()), "it leads the shard itself");
        assert!(asked(&[&full]).is_err(), "nobody leads the other shard");
        let said = asked_of(&[&full, &wanting], &[3, 4]).unwrap_err();
        assert!(said.contains("node 2 votes in shard 1"), "{said}");
    }

    /// The last node of three to get its disk was given up seconds after the second one was back.
    #[test]
    fn a_missing_disk_is_waited_for_from_when_the_others_have_a_majority() {
        let mut store = LateStore::default();
        let back = Instant::now() + 100 * LATE_DISK_MAX;
        assert!(!store.is_late(back));
        assert!(!store.is_late(back + LATE_DISK_MAX / 2));
        assert!(store.is_late(back + LATE_DISK_MAX));
    }

    /// Two nodes with a bad place on each disk would stop the cluster.
    #[test]
    fn dur_5_a_damaged_store_counts_until_all_other_voters_are_well() {
        let led = led(0, 2, &[1, 2, 3]);
        let follows = ShardStatus {
            role: ShardRole::Follower,
            ..led.clone()
        };
        let ails = ShardStatus {
            fault: Some("its metadata store is damaged".into()),
            ..follows.clone()
        };
        let spared = |lines: &[(u64, &ShardStatus)], me: u64| {
            let lines: Vec<_> = lines.iter().map(|(node, line)| (NodeId(*node), *line)).collect();
            can_spare(&lines, NodeId(me), std::iter::once(ShardId(0)))
        };
        assert!(spared(&[(2, &led), (3, &follows)], 1));
        assert!(!spared(&[(2, &led), (3, &ails)], 1));
        assert!(!spared(&[(2, &led)], 1), "node 3 is away");
        assert!(!spared(&[(3, &follows)], 1), "it leads itself, or nobody does");
        assert!(spared(&[(2, &led), (3, &ails)], 4), "it has no vote there");
        let alone = ShardStatus {
            voters: vec![NodeId(1), NodeId(2)],
            ..led.clone()
        };
        assert!(!spared(&[(2, &alone)], 1), "two voters count only together");
    }
}
