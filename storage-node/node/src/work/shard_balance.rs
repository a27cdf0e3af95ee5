//! Records the shards' weights, by which buckets, voters and leaders are placed, and chooses the leaders. The system shard's
//! leader does this.
//!
//! A weight counts 1 for each 16 MiB of rows, and 4 for each request per second: a shard is about as full with 300 GiB as with
//! 5,000 requests per second. The rate is the average of the last ten looks, and only a clear change is recorded.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use client::{ShardLayout, ShardNodes};
use ids::{NodeId, ShardId};
use metadata::command::RecordCondition;
use metadata::shard_weights::ShardWeights;
use wire::status::ShardLoad;

use super::WorkContext;
use super::apply_version::is_upgraded;
use super::voters::{Members, members, units};
use crate::shard::home;

const NAME: &str = "balance of shards";
const RESPONSE_WITHIN: Duration = Duration::from_secs(3);
const LOOKS: usize = 10;
const BYTES_PER_WEIGHT: u64 = 16 << 20;
const WEIGHT_PER_REQUEST: u64 = 4;
/// Background work alone causes fewer.
const REQUESTS_PER_S_MIN: u64 = 20;
/// With fewer nodes a process finds a shard's leader as quickly without hints.
const HINTED_NODES_MIN: usize = 10;

/// The recent request rates of each shard, newest last.
type Rates = BTreeMap<u64, VecDeque<u64>>;

pub(super) async fn run(context: WorkContext) {
    let (mut rates, mut looks) = (Rates::new(), 0);
    loop {
        tokio::time::sleep(context.options.balance_pause).await;
        if !context.leads(ShardId::SYSTEM) {
            (rates, looks) = (Rates::new(), 0);
            continue;
        }
        looks = LOOKS.min(looks + 1);
        if let Err(why) = look(&context, &mut rates, looks == LOOKS).await {
            context.board.failed(NAME, why);
        }
    }
}

async fn look(context: &WorkContext, rates: &mut Rates, is_settled: bool) -> Result<(), client::RecordError> {
    let client = &context.client;
    if !is_upgraded(client).await? {
        return Ok(());
    }
    let (layout, versions) = client.read_layout(RESPONSE_WITHIN).await?;
    let (reports, details) = tokio::join!(
        client.node_reports(RESPONSE_WITHIN),
        client.node_details(RESPONSE_WITHIN)
    );
    let loads: Vec<ShardLoad> = details.into_values().flatten().flat_map(|node| node.loads).collect();
    // The first record also fixes the number of shards, whatever a node's configuration says later.
    let first = (versions.weights == RecordCondition::Absent).then(|| layout.weights.clone());
    if let Some(weights) = next_weights(&layout.weights, &loads, rates).or(first) {
        client
            .put_shard_weights(&weights, versions.weights, RESPONSE_WITHIN)
            .await?;
    }
    let shards = members(
        reports
            .iter()
            .filter_map(|(node, report)| Some((*node, report.as_ref().ok()?))),
    );
    if shards.len() as u64 <= layout.shards.count {
        return Ok(());
    }
    let mut nodes = ShardNodes::default();
    if reports.len() >= HINTED_NODES_MIN {
        let voters = |one: &Members| (one.shard.0, one.voters.iter().map(|node| node.0).collect());
        nodes.voters = shards.iter().map(voters).collect();
    }
    // In a small cluster the voters move first, and the homes by number are nearly even.
    nodes.leaders = match is_settled || !nodes.voters.is_empty() {
        true => leaders(&shards, &layout),
        false => layout.nodes.leaders.clone(),
    };
    if nodes != layout.nodes {
        client.put_shard_nodes(&nodes, RESPONSE_WITHIN).await?;
    }
    Ok(())
}

/// `None` if no weight has changed by a quarter. Until a shard has enough rates, its weight does not fall.
fn next_weights(before: &ShardWeights, loads: &[ShardLoad], rates: &mut Rates) -> Option<ShardWeights> {
    let mut weights = before.clone();
    for load in loads {
        let at = usize::try_from(load.shard).ok().and_then(|shard| shard.checked_sub(1));
        let Some(weight) = at.and_then(|at| weights.0.get_mut(at)) else {
            continue;
        };
        let recent = rates.entry(load.shard).or_default();
        recent.push_back(load.requests_per_s);
        recent.drain(..recent.len().saturating_sub(LOOKS));
        let size = load.bytes / BYTES_PER_WEIGHT;
        let rate = recent.iter().sum::<u64>() / LOOKS as u64;
        *weight = match recent.len() {
            LOOKS if rate >= REQUESTS_PER_S_MIN => size + WEIGHT_PER_REQUEST * rate,
            LOOKS => size,
            _ => size.max(*weight),
        };
    }
    let has_changed = |(old, new): (&u64, &u64)| old.abs_diff(*new) > old / 4;
    before.0.iter().zip(&weights.0).any(has_changed).then_some(weights)
}

/// The homes that differ from those by number. It starts from the recorded ones, and moves a shard only if that makes the nodes'
/// loads more even, so that leaders do not flap.
fn leaders(shards: &[Members], layout: &ShardLayout) -> BTreeMap<u64, u64> {
    let by_number = |one: &Members| home(one.shard, &Vec::from_iter(one.voters.iter().copied())).unwrap_or(one.leader);
    let recorded = |one: &Members| layout.nodes.leaders.get(&one.shard.0).copied().map(NodeId);
    let first = |one: &Members| recorded(one).filter(|node| one.voters.contains(node));
    let mut homes: Vec<NodeId> = shards.iter().map(|one| first(one).unwrap_or(by_number(one))).collect();
    let units = units(&layout.weights);
    let units: Vec<usize> = shards
        .iter()
        .map(|one| units.get(&one.shard).copied().unwrap_or(1))
        .collect();
    for _ in 0..shards.len() {
        let Some(moves) = improvement(shards, &units, &homes) else {
            break;
        };
        for (at, node) in moves {
            homes[at] = node;
        }
    }
    let chosen = shards.iter().zip(homes).filter(|(one, node)| *node != by_number(one));
    chosen.map(|(one, node)| (one.shard.0, node.0)).collect()
}

/// Moves of equally heavy shards, each to one of its voters, which take load from one node and add it to a much less loaded one.
fn improvement(shards: &[Members], units: &[usize], homes: &[NodeId]) -> Option<Vec<(usize, NodeId)>> {
    let mut led: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
    for (at, node) in homes.iter().enumerate() {
        led.entry(*node).or_default().push(at);
    }
    let of = |node: NodeId| led.get(&node).into_iter().flatten().copied();
    let load = |node: NodeId| of(node).map(|at| units[at]).sum::<usize>();
    let crowded = (0..shards.len()).filter(|at| load(homes[*at]) > units[*at]);
    crowded.into_iter().find_map(|start| {
        let (from, unit) = (homes[start], units[start]);
        let (mut paths, mut seen) = (
            VecDeque::from([(from, Vec::new())]),
            std::collections::BTreeSet::from([from]),
        );
        while let Some((node, path)) = paths.pop_front() {
            if load(node) + unit < load(from) {
                return Some(path);
            }
            for at in of(node).filter(|at| units[*at] == unit) {
                for voter in shards[at].voters.iter().filter(|voter| seen.insert(**voter)) {
                    paths.push_back((*voter, [path.as_slice(), &[(at, *voter)]].concat()));
                }
            }
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node's shards, and checks that a second look changes nothing.
    fn led(voters: &[[u64; 3]], weights: &[u64]) -> BTreeMap<u64, Vec<u64>> {
        let one = |(shard, voters): (u64, &[u64; 3])| Members {
            shard: ShardId(shard),
            leader: NodeId(voters[0]),
            voters: voters.iter().copied().map(NodeId).collect(),
        };
        let shards: Vec<Members> = (0..).zip(voters).map(one).collect();
        let mut layout = ShardLayout::of(0, |_| None).unwrap();
        layout.weights = ShardWeights(weights.to_vec());
        layout.nodes.leaders = leaders(&shards, &layout);
        assert_eq!(leaders(&shards, &layout), layout.nodes.leaders);
        let mut led: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
        for one in &shards {
            let by_number = home(one.shard, &Vec::from_iter(one.voters.iter().copied())).unwrap();
            let node = layout.nodes.leaders.get(&one.shard.0).copied().unwrap_or(by_number.0);
            assert!(one.voters.contains(&NodeId(node)));
            led.entry(node).or_default().push(one.shard.0);
        }
        led
    }

    #[test]
    fn with_as_many_shards_as_nodes_every_node_leads_one() {
        let voters: Vec<[u64; 3]> = (0..100)
            .map(|shard| [0, 7, 31].map(|step| (shard + step) % 100))
            .collect();
        assert_eq!(led(&voters, &[0; 99]).len(), 100);
    }

    #[test]
    fn heavy_shards_are_led_by_different_nodes_and_lead_no_others() {
        let led = led(&[[1, 2, 3]; 9], &[90_000, 0, 0, 90_000, 0, 0, 0, 0]);
        let mut led: Vec<Vec<u64>> = led.into_values().collect();
        led.sort_by_key(|shards| (shards.len(), shards[0]));
        assert_eq!(led, [vec![1], vec![4], vec![0, 2, 3, 5, 6, 7, 8]]);
    }

    #[test]
    fn a_weight_follows_the_size_at_once_and_the_load_after_ten_looks() {
        let load = |bytes, requests_per_s| ShardLoad {
            shard: 1,
            bytes,
            requests_per_s,
        };
        let (before, mut rates) = (ShardWeights(vec![100]), Rates::new());
        let mut look = |load| next_weights(&before, &[load], &mut rates).map(|weights| weights.0[0]);
        assert_eq!(look(load(4 << 30, 500)), Some(256));
        assert_eq!(look(load(120 << 24, 500)), None, "too small a change");
        for _ in 2..LOOKS - 1 {
            assert_eq!(look(load(0, 500)), None);
        }
        assert_eq!(look(load(0, 500)), Some(2000));
    }
}
