//! Tests of voter placement, in fixed clusters and in seeded random ones.

use clock::{Rng, SeededRng};
use ids::DeviceId;

use super::*;

const SEEDS: u64 = 300;

pub(crate) fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Nodes 1, 2, … in these zones, all up; zone 203 is zone 3 of region 2. The first voter leads.
pub(crate) fn view(zones: &[u32], shards: &[&[u64]]) -> View {
    let devices: Vec<Device> = (1..).zip(zones).map(|(node, zone)| device(node, *zone)).collect();
    let topology = Topology::of(devices.iter(), &BTreeSet::new());
    let members = |(shard, voters): (u64, &&[u64])| Members {
        shard: ShardId(shard),
        leader: NodeId(voters[0]),
        voters: nodes(voters),
    };
    View {
        units: BTreeMap::new(),
        up: topology.eligible.clone(),
        slow: BTreeSet::new(),
        wanted: VOTERS_MIN,
        topology,
        shards: (0..).zip(shards).map(members).collect(),
        complete: true,
    }
}

pub(crate) fn drain(view: &mut View, node: u64) {
    view.topology.eligible.remove(&NodeId(node));
}

fn device(node: u64, zone: u32) -> Device {
    Device {
        region: zone / 100,
        zone: zone % 100,
        node,
        weight: 1.0,
        ..Device::default()
    }
}

fn founded(zones: &[u32]) -> View {
    view(zones, &[&[1_u64, 2, 3][..]; 9])
}

fn next(view: &View) -> Option<Change> {
    decide(view, &BTreeSet::new())
}

/// In how many regions and zones some nodes are.
fn spread(view: &View, nodes: &BTreeSet<NodeId>) -> (usize, usize) {
    let zones: BTreeSet<Location> = view.topology.others(nodes, None).into_iter().collect();
    let regions: BTreeSet<u32> = zones.iter().map(|zone| zone.region).collect();
    (regions.len(), zones.len())
}

fn votes(view: &View) -> Vec<usize> {
    let of = |node| view.shards.iter().filter(|shard| shard.voters.contains(node)).count();
    view.topology.locations.keys().map(of).collect()
}

/// Makes the next change, and checks that it costs no redundancy.
fn step(view: &mut View) -> Option<Change> {
    let change = next(view)?;
    let at = view.shards.iter().position(|shard| shard.shard == change.shard)?;
    let before = view.shards[at].voters.clone();
    let after = change.applied_to(&before);
    let live = |voters: &BTreeSet<NodeId>| voters.intersection(&view.up).count();
    assert!(2 * live(&before) > before.len(), "{change:?} {view:?}");
    assert!(after.len() >= before.len().min(view.wanted), "{change:?} {view:?}");
    assert!(live(&after) >= live(&before).min(view.wanted), "{change:?} {view:?}");
    let may_join = |node| view.up.contains(&node) && view.topology.eligible.contains(&node);
    assert!(change.joins.is_none_or(may_join), "{change:?} {view:?}");
    if !change.reason.is_urgent() {
        let (was, is) = (spread(view, &before), spread(view, &after));
        assert!(is.0 >= was.0, "{change:?} {view:?}");
        assert!(is.1 >= was.1 || view.wanted > 3 && is.0 > 1, "{change:?} {view:?}");
        assert!(before.is_subset(&view.up), "{change:?} {view:?}");
    }
    view.shards[at].voters = after;
    Some(change)
}

/// Makes changes until there are none, and returns their number.
fn settle(view: &mut View) -> usize {
    let most = 2 * view.wanted * view.shards.len();
    let count = std::iter::from_fn(|| step(view)).take(most + 1).count();
    assert!(count <= most, "the voters never come to rest: {view:?}");
    count
}

fn below(rng: &SeededRng, end: u64) -> u64 {
    rng.u64() % end
}

/// Up to three regions of four zones, some nodes drained, and shards with one to six voters anywhere.
fn random(rng: &SeededRng) -> View {
    let (count, regions, zones) = (1 + below(rng, 12), 1 + below(rng, 3), 1 + below(rng, 4));
    let zone = |_| u32::try_from(100 * below(rng, regions) + below(rng, zones)).expect("small");
    let zones: Vec<u32> = (0..count).map(zone).collect();
    let voters = |_| (0..=below(rng, 6)).map(|_| 1 + below(rng, count)).collect();
    let shards: Vec<Vec<u64>> = (0..=below(rng, 20)).map(voters).collect();
    let mut view = view(&zones, &shards.iter().map(Vec::as_slice).collect::<Vec<_>>());
    view.wanted = if below(rng, 2) == 0 { 3 } else { 5 };
    for node in (1..=count).filter(|_| below(rng, 6) == 0) {
        drain(&mut view, node);
    }
    view
}

fn assert_is_best(view: &View) {
    let eligible = &view.topology.eligible;
    let wanted = view.wanted;
    if eligible.len() < wanted {
        return;
    }
    assert_eq!(view.topology.concentrated(&view.shards), [], "{view:?}");
    let (regions, zones) = spread(view, eligible);
    for shard in &view.shards {
        assert!(
            shard.voters.len() == wanted && shard.voters.is_subset(eligible),
            "{view:?}"
        );
        let found = spread(view, &shard.voters);
        assert_eq!(found.0, regions.min(wanted), "{view:?}");
        // Five voters are spread evenly over regions first, also where that puts two in one zone.
        assert!(found.1 == zones.min(wanted) || wanted > 3 && regions > 1, "{view:?}");
    }
    let mut by_zone: BTreeMap<Location, BTreeSet<usize>> = BTreeMap::new();
    for ((node, zone), votes) in view.topology.locations.iter().zip(votes(view)) {
        if eligible.contains(node) {
            by_zone.entry(*zone).or_default().insert(votes);
        }
    }
    for counts in by_zone.values() {
        assert!(
            counts.iter().all(|a| counts.iter().all(|b| a.abs_diff(*b) <= 1)),
            "{view:?}"
        );
    }
}

#[test]
fn any_cluster_reaches_the_widest_spread_and_is_balanced_within_each_zone() {
    for seed in 0..SEEDS {
        let mut view = random(&SeededRng::new(seed));
        settle(&mut view);
        assert_is_best(&view);
    }
}

#[test]
fn nodes_that_come_and_go_neither_undo_moves_nor_cause_any_afterwards() {
    for seed in 0..SEEDS {
        let rng = SeededRng::new(seed);
        let mut view = random(&rng);
        let all = view.up.clone();
        let some = || all.iter().copied().filter(|_| below(&rng, 4) > 0).collect();
        let mut seen = vec![view.shards.clone()];
        for _ in 0..30 {
            view.up = some();
            if step(&mut view).is_some() {
                assert!(!seen.contains(&view.shards), "seed {seed}");
                seen.push(view.shards.clone());
            }
        }
        view.up.clone_from(&all);
        settle(&mut view);
        assert_is_best(&view);
        for _ in 0..10 {
            view.up = some();
            let repairs_are_possible = view.topology.eligible.len() >= view.wanted;
            assert!(next(&view).is_none() || !repairs_are_possible, "seed {seed}");
        }
    }
}

#[test]
fn the_votes_of_chosen_clusters() {
    for (zones, fewest_moves, mut wanted) in [
        (&[1, 2, 3, 4][..], 6, vec![7, 7, 7, 6]),
        (&[1, 1, 1, 1], 6, vec![7, 7, 7, 6]),
        (&[1, 1, 2, 2, 3, 3], 13, vec![5, 4, 5, 4, 5, 4]),
        (&[1, 1, 1, 2, 3], 18, vec![3, 3, 3, 9, 9]),
        (&[1, 1, 1, 2], 9, vec![6, 6, 6, 9]),
        (&[1, 2, 3, 101], 9, vec![6, 6, 6, 9]),
    ] {
        let mut view = founded(zones);
        // Moves are chosen one by one, so a few are more than the fewest possible.
        assert!(settle(&mut view) <= fewest_moves + 2, "{zones:?}");
        let mut votes = votes(&view);
        votes.sort_unstable();
        wanted.sort_unstable();
        assert_eq!(votes, wanted, "{zones:?}");
    }
}

#[test]
fn a_zone_that_is_down_keeps_its_votes_until_its_disks_fail_over_and_gets_them_back() {
    let mut view = founded(&[1, 1, 2, 2, 3, 3]);
    settle(&mut view);
    let all = std::mem::replace(&mut view.up, nodes(&[1, 2, 3, 4]));
    assert_eq!(next(&view), None);
    view.topology.eligible = nodes(&[1, 2, 3, 4]);
    assert_eq!(next(&view).unwrap().reason, Reason::Lost);
    settle(&mut view);
    assert_is_best(&view);
    (view.up, view.topology.eligible) = (all.clone(), all);
    assert_eq!(view.topology.concentrated(&view.shards).len(), 9);
    settle(&mut view);
    assert_is_best(&view);
}

#[test]
fn a_drained_node_waits_for_the_successor_that_keeps_the_spread() {
    let mut view = view(&[1, 2, 3, 3, 1], &[&[1, 2, 3]]);
    drain(&mut view, 3);
    assert_eq!(next(&view).unwrap().joins, Some(NodeId(4)));
    view.up.remove(&NodeId(4));
    assert_eq!(next(&view), None);
    view.up.remove(&NodeId(3));
    assert_eq!(next(&view).unwrap().joins, Some(NodeId(5)), "it is down itself");
    view.up.insert(NodeId(3));
    drain(&mut view, 4);
    assert_eq!(next(&view).unwrap().joins, Some(NodeId(5)), "the whole zone is drained");
}

#[test]
fn dur_5_a_shard_without_a_majority_is_left_alone_and_a_small_one_is_filled() {
    assert_eq!(next(&view(&[1, 2, 3], &[&[1, 4]])), None);
    let filled = next(&view(&[1, 1, 2], &[&[1]])).unwrap();
    assert_eq!((filled.joins, filled.leaves), (Some(NodeId(3)), None));
    assert_eq!(next(&view(&[1, 2], &[&[1, 2]])), None);
}

#[test]
fn nothing_is_balanced_while_a_shard_has_no_leader() {
    let mut view = founded(&[1, 2, 3, 4]);
    view.complete = false;
    assert_eq!(next(&view), None);
}

#[test]
fn a_node_needs_a_disk_with_weight_that_has_not_failed() {
    let disks = [(1, 1.0), (1, 0.0), (2, 0.0), (3, 1.0), (4, 1.0), (4, 1.0)];
    let disk = |(id, (node, weight))| Device {
        id: DeviceId(id),
        weight,
        ..device(node, 1)
    };
    let devices: Vec<Device> = (0..).zip(disks).map(disk).collect();
    assert_eq!(Topology::of(devices.iter(), &[3, 4].into()).eligible, nodes(&[1, 4]));
}

#[test]
fn only_shards_that_could_survive_a_zone_or_region_are_named() {
    for (zones, named) in [
        (&[1, 1, 2, 3][..], true),
        (&[1, 2, 3, 3], false),
        (&[1, 1, 2, 2], false),
        (&[1, 101, 201, 1], false),
        (&[1, 2, 101, 201], true),
        (&[1, 2, 3, 101], false),
    ] {
        let view = view(zones, &[&[1, 2, 3]]);
        assert_eq!(
            view.topology.concentrated(&view.shards).len(),
            usize::from(named),
            "{zones:?}"
        );
    }
}

#[test]
fn five_voters_come_and_go_one_at_a_time_and_no_zone_of_three_gets_a_majority() {
    let mut view = founded(&[1, 2, 3, 1, 1, 2, 3]);
    for wanted in [5, 3] {
        view.wanted = wanted;
        settle(&mut view);
        assert_is_best(&view);
        for shard in &view.shards {
            let zones = view.topology.others(&shard.voters, None);
            assert!(zones.iter().all(|zone| overlap(Some(*zone), &zones).1 <= wanted / 2));
        }
    }
}

#[test]
fn going_back_to_three_voters_removes_those_that_are_down() {
    let mut view = view(&[1, 2, 3, 4, 5], &[&[1, 2, 3, 4, 5]]);
    view.up = nodes(&[1, 4, 5]);
    settle(&mut view);
    assert_eq!(view.shards[0].voters, view.up);
}

#[test]
fn a_majority_in_one_zone_is_not_reported_if_the_others_lack_nodes() {
    let named = |zones: &[u32]| {
        let view = view(zones, &[&[1, 2, 3, 4, 5]]);
        view.topology.concentrated(&view.shards).len()
    };
    assert_eq!((named(&[1, 1, 1, 2, 3, 1]), named(&[1, 1, 1, 2, 3, 3])), (0, 1));
}
