//! Decides whether a node can be stopped now without causing writes to be refused: a pure function of the collected responses.
//!
//! Knows: what nodes and shards report about themselves, and the live rings. Must not know: how they are queried, who stops a
//! node.

use std::collections::BTreeSet;
use std::sync::Arc;

use blobs::DeviceState;
use client::{LiveRings, partitions_without_quorum};
use ids::{DeviceId, NodeId, ShardId};

use super::lines::{MemberLine, ShardHealth, ShardLine};
use super::problems::{made_anew, named, of_node, unknown};
use super::replication::refuses;
use super::summary::{Answers, keeps_up, status};

/// What stands in the way of stopping a node, in sentences; nothing where the others take every write meanwhile.
#[must_use]
pub fn against_stopping(node: NodeId, answers: &Answers, rings: &[Arc<LiveRings>]) -> Vec<String> {
    let others = answers.nodes.iter().filter(|(other, _)| *other != node);
    let away = others.filter_map(|(other, said)| of_node(answers, *other, said));
    let mut found: Vec<String> = unknown(answers).into_iter().map(|(_, why)| why).collect();
    let state = status(answers);
    let refused: Vec<String> = majorities(node, answers, &state.shards)
        .into_iter()
        .chain(partitions(node, answers, rings))
        .collect();
    // Where writes find enough without both, a node that waits for a spare part stops no upgrade of the others.
    if !refused.is_empty() {
        found.extend(away.map(|(_, why)| why).chain(refused));
    }
    found.extend(made_anew(&answers.made_anew).map(|(_, why)| why));
    // The status knows whether waiting ends it.
    let repair = state.problems.iter().rfind(|problem| problem.kind == "short_chunks");
    let repair = repair.map_or("", |problem| &problem.sentence);
    if answers.open_partitions.is_some_and(|open| open > 0) {
        found.push(format!("a disk's missing copies must be repaired first; {repair}"));
    }
    let short = state
        .short_chunks
        .unwrap_or(0)
        .saturating_sub(state.lost_chunks.unwrap_or(0));
    // Copies that were acknowledged are on two nodes at least; of fragments a single one more may be too few.
    if short > 0 && rings.iter().any(|live| live.code.is_some()) {
        found.push(format!("{short} chunks must be repaired first; {repair}"));
    }
    found
}

/// The voters of a shard that would store its next entry.
pub(super) fn able_voters<'a>(answers: &'a Answers, shard: &'a ShardLine) -> impl Iterator<Item = u64> + 'a {
    let has_fault = |member: &MemberLine| {
        let mut said = answers.nodes.iter();
        let report = said.find(|(other, _)| other.0 == member.node);
        let mut replicas = report.iter().filter_map(|(_, said)| said.as_ref().ok());
        replicas.any(|said| {
            let mut lines = said.shards.shards.iter();
            lines.any(|line| line.shard == ShardId(shard.shard) && line.fault.is_some())
        })
    };
    let members = shard.members.iter();
    let able = members.filter(move |member| keeps_up(member) && !has_fault(member));
    let able = able.map(|member| member.node);
    able.filter(|node| shard.health != ShardHealth::Down && !refuses(answers, *node, shard.shard))
}

/// The devices that accept new blobs, with their nodes.
pub(super) fn writable_devices(answers: &Answers) -> BTreeSet<(DeviceId, NodeId)> {
    let reports = answers.nodes.iter();
    let reports = reports.filter_map(|(node, said)| Some((*node, said.as_ref().ok()?)));
    reports
        .flat_map(|(node, report)| report.devices.iter().map(move |device| (node, device)))
        .filter(|(_, device)| {
            let usage = device.usage.as_ref();
            usage.is_ok_and(|usage| usage.state == DeviceState::Ok && !usage.is_full())
        })
        .map(|(node, device)| (device.device, node))
        .collect()
}

/// Shards that would have no majority of members that have caught up.
fn majorities(node: NodeId, answers: &Answers, shards: &[ShardLine]) -> Option<String> {
    let goes_on = |shard: &ShardLine| {
        let others = able_voters(answers, shard).filter(|voter| *voter != node.0);
        others.count() * 2 > shard.members.len()
    };
    let stuck = shards.iter().filter(|shard| !goes_on(shard));
    let stuck: Vec<u64> = stuck.map(|shard| shard.shard).collect();
    (!stuck.is_empty()).then(|| {
        format!(
            "{} would have no majority of reachable, up-to-date members",
            named("shard", "shards", stuck.into_iter())
        )
    })
}

/// Partitions in which writes would find too few disks.
fn partitions(node: NodeId, answers: &Answers, rings: &[Arc<LiveRings>]) -> Option<String> {
    let mut serving = writable_devices(answers);
    serving.retain(|(_, home)| *home != node);
    let (mut stuck, mut out) = (0, BTreeSet::new());
    for live in rings {
        let ring = &live.current.ring;
        let home = |id: DeviceId| ring.device(id).map(|device| NodeId(device.node));
        let serves = |id: DeviceId| home(id).is_some_and(|home| serving.contains(&(id, home)));
        stuck += partitions_without_quorum(ring, live.code, serves);
        let active = ring
            .devices()
            .filter(|device| device.weight > 0.0 && device.node != node.0);
        out.extend(
            active
                .map(|device| device.id)
                .filter(|id| !serves(*id))
                .map(|id| u64::from(id.0)),
        );
    }
    (stuck > 0).then(|| {
        let why = if out.is_empty() {
            "there are too few other nodes".to_owned()
        } else {
            let devices = named("device", "devices", out.into_iter());
            format!("writes fail on {devices}")
        };
        format!("writes to {stuck} partitions would find too few disks: {why}")
    })
}

#[cfg(test)]
pub(super) mod tests {
    use metadata::query::Summary;
    use ring::{Builder, Device};

    use super::super::summary::tests::{answers, away, three};
    use super::*;

    /// A ring of one device on each node, named as the reports name them.
    pub(in crate::health) fn ring(nodes: u32) -> Vec<Arc<LiveRings>> {
        let mut builder = Builder::new(4, 3, 0).unwrap();
        for number in 1..=nodes {
            let device = Device {
                id: DeviceId(number),
                region: 1,
                zone: number,
                node: number.into(),
                address: format!("127.0.0.1:{}", 7000 + number),
                name: "d0".into(),
                weight: 1.0,
                ..Device::default()
            };
            builder.add_numbered(device).unwrap();
        }
        builder.rebalance(1, 1).unwrap();
        vec![Arc::new(LiveRings::only(Arc::new(builder.ring().unwrap())))]
    }

    fn after(fault: impl FnOnce(&mut Answers)) -> Vec<String> {
        let mut answers = answers(three(), Ok(Summary::default()));
        fault(&mut answers);
        against_stopping(NodeId(2), &answers, &ring(3))
    }

    #[test]
    fn one_node_of_three_may_be_stopped_when_the_others_are_well() {
        assert_eq!(after(|_| {}), Vec::<String>::new());
        assert_eq!(
            after(|a| a.nodes[1] = away(2)),
            Vec::<String>::new(),
            "it does not answer itself"
        );
        // A disk that was opened a moment ago takes writes.
        assert_eq!(after(|a| a.details.clear()), Vec::<String>::new());
    }

    #[test]
    fn what_stands_in_the_way_is_named() {
        type Fault = fn(&mut Answers);
        let report = |a: &mut Answers, at: usize, change: fn(&mut wire::status::NodeStatus)| {
            change(a.nodes[at].1.as_mut().unwrap());
        };
        let cases: [(Fault, &str); 7] = [
            (|a| a.nodes[2] = away(3), "node 3 is unreachable"),
            (|a| a.named = None, "has not loaded a ring yet"),
            (|a| a.members_unknown = Some("no leader".into()), "cluster membership"),
            (
                |a| a.shards[0].1 = Err("no leader".into()),
                "shard 1 would have no majority",
            ),
            (
                |a| (a.open_partitions, a.repair_blocked) = (Some(3), Some("it is full".into())),
                "missing copies must be repaired first; chunks are under-replicated, and repair is blocked: it is full",
            ),
            (
                |a| {
                    let replica = &mut a.nodes[0].1.as_mut().unwrap().shards.shards[0];
                    replica.applied_index = None;
                },
                "shard 1 would have no majority",
            ),
            (
                |a| {
                    let replica = &mut a.nodes[0].1.as_mut().unwrap().shards.shards[0];
                    replica.fault = Some("this replica's rows differ".into());
                },
                "shard 1 would have no majority",
            ),
        ];
        for (fault, words) in cases {
            let found = after(fault);
            assert!(found.iter().any(|why| why.contains(words)), "{words}: {found:?}");
        }
        let out = after(|a| report(a, 0, |said| said.devices[0].usage = Err("its reads fail".into())));
        assert_eq!(
            out,
            ["writes to 16 partitions would find too few disks: writes fail on device 1"]
        );
    }

    #[test]
    fn the_only_node_is_never_to_be_stopped() {
        let mut only = answers(three(), Ok(Summary::default()));
        only.nodes.truncate(1);
        if let (_, Ok(said)) = &mut only.nodes[0] {
            said.shards.shards[0].voters.truncate(1);
        }
        let found = against_stopping(NodeId(1), &only, &ring(3));
        assert!(found.iter().any(|why| why.contains("no majority")), "{found:?}");
    }
}
