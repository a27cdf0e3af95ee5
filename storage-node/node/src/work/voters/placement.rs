//! Decides which nodes vote in which shard. Pure functions.
//!
//! Voters are spread like copies: over as many regions as possible, then over zones. With two zones, one of them has the
//! majority, and the shard survives only the loss of the other. Spread takes priority over balance, so a zone's only node may
//! vote in every shard.
//!
//! Placement does not flap: while the ring stays the same, every change repairs a shard, spreads it further, or keeps its spread
//! and evens out the nodes' loads. None of that depends on which nodes are up, which only determines the changes that can be
//! made now.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ids::{NodeId, ShardId};
use metadata::shard_weights::ShardWeights;
use ring::Device;

use crate::shard::VOTERS_MIN;

/// One GiB of rows.
const WEIGHT_STEP_MIN: u64 = 64;

/// Where a node is. Zones of different regions are different zones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Location {
    region: u32,
    zone: u32,
}

/// What a ring says of the nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Topology {
    locations: BTreeMap<NodeId, Location>,
    /// Those that may vote: they have a disk with weight that has not failed.
    eligible: BTreeSet<NodeId>,
}

/// One shard as its leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::work) struct Members {
    pub(in crate::work) shard: ShardId,
    pub(in crate::work) leader: NodeId,
    pub(in crate::work) voters: BTreeSet<NodeId>,
}

/// The cluster at one moment.
#[derive(Clone, Debug)]
pub(super) struct View {
    pub(super) topology: Topology,
    /// How many voters each shard should have.
    pub(super) wanted: usize,
    /// Nodes that respond and whose stores are sound.
    pub(super) up: BTreeSet<NodeId>,
    /// Nodes whose metadata disks sync slowly.
    pub(super) slow: BTreeSet<NodeId>,
    /// The shards that have a leader.
    pub(super) shards: Vec<Members>,
    /// What a vote in each shard adds to a node's load; 1 if it is missing.
    pub(super) units: BTreeMap<ShardId, usize>,
    /// Whether every shard has a leader. Otherwise the nodes' counts are wrong.
    pub(super) complete: bool,
}

impl View {
    fn unit(&self, shard: ShardId) -> usize {
        self.units.get(&shard).copied().unwrap_or(1)
    }
}

/// Rounds the weights to a few steps, so that small shards count as equal and noise moves nothing: an average shard has 5 units.
pub(in crate::work) fn units(weights: &ShardWeights) -> BTreeMap<ShardId, usize> {
    let sum = weights.0.iter().fold(0_u64, |sum, weight| sum.saturating_add(*weight));
    let step = (sum / weights.0.len().max(1) as u64 / 4).max(WEIGHT_STEP_MIN);
    let unit = |weight: &u64| 1 + usize::try_from(weight / step).unwrap_or_default();
    (1..).map(ShardId).zip(weights.0.iter().map(unit)).collect()
}

/// The voters of `new` shards, chosen as for shards that have too few.
pub(super) fn founders(view: &View, new: &[ShardId]) -> BTreeMap<ShardId, BTreeSet<NodeId>> {
    let mut planner = Planner::new(view);
    let found = |&shard: &ShardId| {
        let mut members = Members {
            shard,
            leader: NodeId(0),
            voters: BTreeSet::new(),
        };
        while let Some(fit) = planner
            .newcomer(&members, None, true)
            .filter(|_| members.voters.len() < view.wanted)
        {
            members.voters.insert(fit.node);
            let chosen = planner.candidates.iter_mut().filter(|(node, ..)| *node == fit.node);
            chosen.for_each(|(_, _, votes, _)| *votes += 1);
        }
        (shard, members.voters)
    };
    new.iter().map(found).collect()
}

/// Why voters change, the most pressing first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    TooFew,
    /// A voter is down, and its disks have failed over or are drained.
    Lost,
    /// The operator wants fewer, or a change was interrupted while old and new voters both counted.
    TooMany,
    Drained,
    Spread,
    Balance,
}

impl Reason {
    /// Whether redundancy or an operator waits for the change.
    pub(super) fn is_urgent(self) -> bool {
        self < Self::Spread
    }
}

/// One change of a shard's voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) shard: ShardId,
    pub(super) reason: Reason,
    pub(super) joins: Option<NodeId>,
    pub(super) leaves: Option<NodeId>,
}

impl Change {
    /// The voters afterwards.
    pub(super) fn applied_to(&self, voters: &BTreeSet<NodeId>) -> BTreeSet<NodeId> {
        let staying = voters.iter().copied().filter(|voter| Some(*voter) != self.leaves);
        staying.chain(self.joins).collect()
    }
}

impl Topology {
    /// A ring has all disks of a node in one zone.
    pub(super) fn of<'a>(devices: impl Iterator<Item = &'a Device>, failed: &BTreeSet<u32>) -> Self {
        let mut topology = Self::default();
        for device in devices {
            let (node, region, zone) = (NodeId(device.node), device.region, device.zone);
            topology.locations.insert(node, Location { region, zone });
            if device.weight > 0.0 && !failed.contains(&device.id.0) {
                topology.eligible.insert(node);
            }
        }
        topology
    }

    pub(super) fn eligible_nodes(&self) -> usize {
        self.eligible.len()
    }

    /// The shards that lose their majority with one zone or region, although the others have enough nodes to prevent that.
    pub(super) fn concentrated(&self, shards: &[Members]) -> Vec<ShardId> {
        let levels: [fn(&Location) -> Location; 2] = [|at| Location { zone: 0, ..*at }, |at| *at];
        let sizes = |nodes: &BTreeSet<NodeId>, level: fn(&Location) -> Location| {
            let mut sizes: BTreeMap<Location, usize> = BTreeMap::new();
            for location in nodes.iter().filter_map(|node| self.locations.get(node)) {
                *sizes.entry(level(location)).or_default() += 1;
            }
            sizes.into_values()
        };
        let is_concentrated = |voters: &BTreeSet<NodeId>| {
            let minority = voters.len() / 2;
            let can_spread = |level| {
                sizes(&self.eligible, level)
                    .map(|size| size.min(minority))
                    .sum::<usize>()
                    >= voters.len()
            };
            let has_majority = |level| sizes(voters, level).any(|size| size > minority);
            voters.len() >= VOTERS_MIN && levels.into_iter().any(|level| has_majority(level) && can_spread(level))
        };
        let found = shards.iter().filter(|members| is_concentrated(&members.voters));
        found.map(|members| members.shard).collect()
    }

    /// How many shards are concentrated, or have a voter that is not eligible.
    pub(super) fn misplaced(&self, shards: &[Members]) -> usize {
        let concentrated = self.concentrated(shards);
        let is_misplaced = |one: &&Members| concentrated.contains(&one.shard) || !one.voters.is_subset(&self.eligible);
        shards.iter().filter(is_misplaced).count()
    }

    /// Where the voters are, but for one.
    fn others(&self, voters: &BTreeSet<NodeId>, without: Option<NodeId>) -> Vec<Location> {
        let others = voters.iter().filter(|voter| Some(**voter) != without);
        others.filter_map(|voter| self.locations.get(voter).copied()).collect()
    }
}

/// How many other voters share a node's region, and how many its zone. Less is better.
type Overlap = (usize, usize);

fn overlap(location: Option<Location>, others: &[Location]) -> Overlap {
    let Some(location) = location else { return (0, 0) };
    let in_region = others.iter().filter(|other| other.region == location.region);
    let in_zone = others.iter().filter(|other| **other == location);
    (in_region.count(), in_zone.count())
}

/// A node as one of a shard's voters. The least is the best to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    overlap: Overlap,
    /// The units of the shards in which it votes.
    votes: usize,
    node: NodeId,
}

/// The next change, in a shard that is not `skipped`.
pub(super) fn decide(view: &View, skipped: &BTreeSet<ShardId>) -> Option<Change> {
    let planner = Planner::new(view);
    let shards = view.shards.iter().filter(|members| !skipped.contains(&members.shard));
    // The present voters must be able to commit the change.
    let shards = shards.filter(|members| 2 * members.voters.intersection(&view.up).count() > members.voters.len());
    let changes = shards.filter_map(|members| match planner.repair(members) {
        Some(change) => Some((change, 0)),
        None => planner.improve(members),
    });
    let best = changes.min_by_key(|(change, gap)| (change.reason, Reverse(*gap), change.shard));
    best.map(|(change, _)| change)
}

struct Planner<'a> {
    view: &'a View,
    votes: BTreeMap<NodeId, usize>,
    /// The eligible nodes with their locations and votes, and whether they are up.
    candidates: Vec<(NodeId, Location, usize, bool)>,
}

impl<'a> Planner<'a> {
    fn new(view: &'a View) -> Self {
        let mut votes: BTreeMap<NodeId, usize> = BTreeMap::new();
        for members in &view.shards {
            for voter in &members.voters {
                *votes.entry(*voter).or_default() += view.unit(members.shard);
            }
        }
        let located = view.topology.locations.iter();
        let eligible = located.filter(|(node, _)| view.topology.eligible.contains(node));
        let candidates = eligible
            .map(|(node, at)| {
                (
                    *node,
                    *at,
                    votes.get(node).copied().unwrap_or(0),
                    view.up.contains(node),
                )
            })
            .collect();
        Self {
            view,
            votes,
            candidates,
        }
    }

    fn fit(&self, members: &Members, voter: NodeId) -> Fit {
        let topology = &self.view.topology;
        let others = topology.others(&members.voters, Some(voter));
        Fit {
            overlap: overlap(topology.locations.get(&voter).copied(), &others),
            votes: self.votes.get(&voter).copied().unwrap_or(0),
            node: voter,
        }
    }

    /// The best node to join when `leaves` leaves, among those that are up, or else among those that are down.
    fn newcomer(&self, members: &Members, leaves: Option<NodeId>, up: bool) -> Option<Fit> {
        let others = self.view.topology.others(&members.voters, leaves);
        let candidates = self.candidates.iter();
        let free = candidates.filter(|(node, .., is_up)| *is_up == up && !members.voters.contains(node));
        free.map(|&(node, location, votes, _)| Fit {
            overlap: overlap(Some(location), &others),
            votes,
            node,
        })
        .min()
    }

    /// The change that a shard needs to have the right number of voters, all eligible.
    fn repair(&self, members: &Members) -> Option<Change> {
        let View {
            topology, up, wanted, ..
        } = self.view;
        let change = |reason, joins: Option<Fit>, leaves| Change {
            shard: members.shard,
            reason,
            joins: joins.map(|fit| fit.node),
            leaves,
        };
        let voters = members.voters.iter().copied();
        if members.voters.len() > *wanted {
            let worst = |voter: &NodeId| {
                let unwanted = !topology.eligible.contains(voter);
                (!up.contains(voter), unwanted, self.fit(members, *voter))
            };
            return Some(change(Reason::TooMany, None, voters.max_by_key(worst)));
        }
        if members.voters.len() < topology.eligible.len().min(*wanted) {
            let joins = self.newcomer(members, None, true)?;
            return Some(change(Reason::TooFew, Some(joins), None));
        }
        let unwanted = voters.filter(|voter| !topology.eligible.contains(voter));
        let leaves = unwanted.min_by_key(|voter| up.contains(voter))?;
        let joins = self.newcomer(members, Some(leaves), true)?;
        if !up.contains(&leaves) {
            return Some(change(Reason::Lost, Some(joins), Some(leaves)));
        }
        // A drained node still votes. It stays while the shard would lose spread only because a better successor is down.
        let better = self.newcomer(members, Some(leaves), false);
        let waits = joins.overlap > self.fit(members, leaves).overlap
            && better.is_some_and(|better| better.overlap < joins.overlap);
        (!waits).then(|| change(Reason::Drained, Some(joins), Some(leaves)))
    }

    /// The best move in a shard that lacks nothing, and how many more votes the leaving node has than the joining one.
    fn improve(&self, members: &Members) -> Option<(Change, usize)> {
        let view = self.view;
        if !members.voters.is_subset(&view.up) || !members.voters.is_subset(&view.topology.eligible) {
            return None;
        }
        let moves = members.voters.iter().filter_map(|voter| {
            let (leaves, joins) = (self.fit(members, *voter), self.newcomer(members, Some(*voter), true)?);
            let gap = leaves.votes.saturating_sub(joins.votes);
            let reason = if joins.overlap < leaves.overlap {
                Reason::Spread
            } else if joins.overlap == leaves.overlap && gap >= 2 * view.unit(members.shard) && view.complete {
                Reason::Balance
            } else {
                return None;
            };
            let change = Change {
                shard: members.shard,
                reason,
                joins: Some(joins.node),
                leaves: Some(leaves.node),
            };
            Some((change, gap))
        });
        moves.min_by_key(|(change, gap)| (change.reason, Reverse(*gap), Reverse(change.leaves)))
    }
}

#[cfg(test)]
#[path = "placement_tests.rs"]
pub(super) mod tests;
