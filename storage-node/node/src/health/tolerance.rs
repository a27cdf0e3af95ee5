//! Computes how many more nodes the cluster can lose, for writes and for data, and what limits that. Pure functions.
//!
//! The data of a policy counts as fully replicated. That of a shard counts as being on a majority only, because no queue
//! tracks its latest entries.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use client::{LiveRings, WriteTargets};
use ids::NodeId;
use ring::{Device, Ring};
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use super::lines::Status;
use super::problems::{named, unproven};
use super::stopping::{able_voters, writable_devices};
use super::summary::Answers;

/// A zone, with its region.
type Zone = (u32, u32);

/// What a cluster survives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct Tolerance {
    /// While writes continue.
    pub writes: Limit,
    /// Without losing data.
    pub data: Limit,
    /// The same for people, to follow "it survives".
    pub sentence: String,
}

/// A number of nodes that may fail, whichever they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct Limit {
    /// The number.
    pub nodes: usize,
    /// What survives no more: `metadata`, and `policy NAME`.
    pub limited_by: Vec<String>,
}

/// How many nodes the metadata, or one policy, can lose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Part {
    name: String,
    writes: usize,
    data: usize,
}

impl Part {
    /// A shard in which `able` of the `voters` work.
    #[must_use]
    pub fn metadata(voters: usize, able: usize) -> Self {
        let majority = voters / 2 + 1;
        Self {
            name: "metadata".to_owned(),
            writes: able.saturating_sub(majority),
            data: able.min(majority).saturating_sub(1),
        }
    }

    /// A policy whose data survives the loss of `data` nodes.
    #[must_use]
    pub fn policy(name: &str, targets: &WriteTargets, data: usize) -> Self {
        Self {
            name: format!("policy {name}"),
            writes: targets.spare_nodes().unwrap_or(0),
            data,
        }
    }

    /// What to tell the creator of a policy that survives more than metadata with so many `copies`.
    #[must_use]
    pub fn warning(live: &LiveRings, copies: usize) -> Option<String> {
        let policy = stored(&live.current.ring, live.pieces_needed(), |_| true).spare_nodes;
        let metadata = Self::metadata(copies, copies).data;
        let advice = match copies {
            ..5 => "; with five nodes or more, run `halo admin metadata copies 5`",
            _ => "",
        };
        (policy > metadata).then(|| {
            format!(
                "its data survives the loss of {policy} nodes, but the metadata that names it only that of {metadata}{advice}"
            )
        })
    }
}

impl Tolerance {
    /// Of a cluster with these parts.
    #[must_use]
    pub fn of(parts: &[Part]) -> Self {
        let limit = |count: fn(&Part) -> usize| {
            let nodes = parts.iter().map(count).min().unwrap_or(0);
            let names = parts
                .iter()
                .filter(|part| count(part) == nodes)
                .map(|part| part.name.clone());
            let limited_by = BTreeSet::from_iter(names).into_iter().collect();
            Limit { nodes, limited_by }
        };
        let (writes, data) = (limit(|part| part.writes), limit(|part| part.data));
        let clause = |nodes: usize, what: &str, limits: &[&Limit]| {
            let names = BTreeSet::from_iter(limits.iter().flat_map(|limit| &limit.limited_by));
            let nodes = match nodes {
                0 => "no node".to_owned(),
                1 => "any one node".to_owned(),
                more => format!("any {more} nodes"),
            };
            format!("{nodes} for {what} ({})", named("limit:", "limits:", names.into_iter()))
        };
        let sentence = if writes.nodes == data.nodes {
            format!(
                "the loss of {}",
                clause(data.nodes, "writes and data", &[&writes, &data])
            )
        } else {
            let (writes, data) = (
                clause(writes.nodes, "writes", &[&writes]),
                clause(data.nodes, "data", &[&data]),
            );
            format!("the loss of {writes}, and of {data}")
        };
        Self { writes, data, sentence }
    }

    /// Adds which of the zones with several nodes must not fail.
    #[must_use]
    pub fn with_zones(mut self, fatal: &[impl ToString]) -> Self {
        self.sentence += &match fatal {
            [] => ", or of any one zone".to_owned(),
            zones => format!(
                ", but not of {}",
                named("zone", "zones", zones.iter().map(ToString::to_string))
            ),
        };
        self
    }

    /// Of a running cluster, with the rings of its policies by name. `None` while no ring is known. Takes a moment with large rings.
    #[must_use]
    pub fn now(answers: &Answers, status: &Status, policies: &[(String, Arc<LiveRings>)]) -> Option<Self> {
        let devices = policies.first()?.1.current.whole.devices();
        let zones: BTreeMap<u64, Zone> = devices.map(|device| (device.node, zone(device))).collect();
        let mut all = BTreeSet::from_iter(zones.values().copied());
        // Each zone costs a walk over the rings, and adds nothing to the line unless nodes share zones.
        if !(2..zones.len()).contains(&all.len()) {
            all.clear();
        }
        let (mut parts, mut fatal) = (Vec::new(), BTreeSet::new());
        for shard in &status.shards {
            let able: Vec<u64> = able_voters(answers, shard).collect();
            parts.push(Part::metadata(shard.members.len(), able.len()));
            let outside = |lost: &Zone| able.iter().filter(|node| zones.get(node) != Some(lost)).count();
            fatal.extend(all.iter().filter(|lost| outside(lost) * 2 <= shard.members.len()));
        }
        let (writable, doubtful) = (writable_devices(answers), BTreeSet::from_iter(unproven(answers)));
        for (name, live) in policies {
            let targets = |lost: Option<&Zone>| {
                WriteTargets::of_ring(&live.current.ring, live.code, |device| {
                    writable.contains(&(device.id, NodeId(device.node))) && Some(&zone(device)) != lost
                })
            };
            fatal.extend(all.iter().filter(|lost| targets(Some(lost)).spare_nodes().is_none()));
            let failed = &live.state.current.failed;
            let holds = |device: &Device| !doubtful.contains(&device.id.0) && !failed.contains(&device.id.0);
            let mut data = usize::MAX;
            // During a change the copies may still be where only the previous ring has them.
            for ring in [Some(&live.current), live.previous.as_ref()].into_iter().flatten() {
                let found = stored(&ring.ring, live.pieces_needed(), holds);
                data = data.min(found.spare_nodes);
                fatal.extend(found.fatal_zones);
            }
            parts.push(Part::policy(name, &targets(None), data));
        }
        let mut tolerance = Self::of(&parts);
        if !all.is_empty() && tolerance.writes.nodes.min(tolerance.data.nodes) > 0 {
            let has_regions = all
                .iter()
                .any(|(region, _)| Some(region) != all.first().map(|first| &first.0));
            let name = |(region, zone): Zone| {
                if has_regions {
                    format!("r{region}z{zone}")
                } else {
                    zone.to_string()
                }
            };
            tolerance = tolerance.with_zones(&Vec::from_iter(fatal.into_iter().map(name)));
        }
        if status.short_chunks > Some(0) || answers.open_partitions > Some(0) {
            tolerance.sentence += "; under-replicated chunks survive less";
        }
        Some(tolerance)
    }
}

fn zone(device: &Device) -> Zone {
    (device.region, device.zone)
}

/// What the worst partitions of a ring survive.
struct Stored {
    spare_nodes: usize,
    fatal_zones: BTreeSet<Zone>,
}

/// A chunk is readable while `needed` of its pieces are on devices that `holds` accepts.
fn stored(ring: &Ring, needed: usize, holds: impl Fn(&Device) -> bool) -> Stored {
    let (mut spare_nodes, mut fatal_zones) = (usize::MAX, BTreeSet::new());
    let (mut homes, mut pieces) = (Vec::new(), Vec::new());
    for partition in ring.partition_ids() {
        let devices = ring.primaries(partition).iter().filter_map(|id| ring.device(*id));
        homes.clear();
        homes.extend(
            devices
                .filter(|device| holds(device))
                .map(|device| (zone(device), device.node)),
        );
        homes.sort_unstable();
        let zones = homes.chunk_by(|one, other| one.0 == other.0);
        fatal_zones.extend(
            zones
                .filter(|lost| homes.len() - lost.len() < needed)
                .map(|lost| lost[0].0),
        );
        pieces.clear();
        pieces.extend(homes.chunk_by(PartialEq::eq).map(<[_]>::len));
        pieces.sort_unstable();
        let mut left = homes.len();
        let spared = pieces.iter().rev().take_while(|lost| {
            left -= **lost;
            left >= needed
        });
        spare_nodes = spare_nodes.min(spared.count());
    }
    Stored {
        spare_nodes,
        fatal_zones,
    }
}

#[cfg(test)]
mod tests {
    use client::PolicyKind;
    use metadata::query::Summary;

    use super::super::stopping::tests::ring;
    use super::super::summary::status;
    use super::super::summary::tests::{answers, away, three};
    use super::*;

    fn said(kind: PolicyKind, fault: impl FnOnce(&mut Answers)) -> String {
        let mut answers = answers(three(), Ok(Summary::default()));
        fault(&mut answers);
        let live = LiveRings::clone(&ring(3)[0]).keeping(kind);
        let found = Tolerance::now(&answers, &status(&answers), &[("p".to_owned(), Arc::new(live))]);
        found.unwrap().sentence
    }

    #[test]
    fn the_line_follows_the_nodes_that_work_now() {
        let (copies, coded) = (
            PolicyKind::Replicated { copies: 3 },
            PolicyKind::ErasureCoded { data: 2, parity: 1 },
        );
        assert_eq!(
            said(copies, |_| {}),
            "the loss of any one node for writes and data (limits: metadata, policy p)"
        );
        assert_eq!(
            said(copies, |a| a.nodes[2] = away(3)),
            "the loss of no node for writes (limits: metadata, policy p), and of any one node for data (limits: metadata, policy p)"
        );
        assert!(
            said(coded, |_| {}).starts_with("the loss of no node for writes (limit: policy p), and of any one node")
        );
        assert!(said(copies, |a| a.details.clear()).ends_with("no node for data (limit: policy p)"));
        assert!(said(copies, |a| a.open_partitions = Some(1)).ends_with("under-replicated chunks survive less"));
    }

    #[test]
    fn a_policy_that_survives_more_than_the_metadata_gets_a_warning() {
        let live = &ring(5)[0];
        assert!(Part::warning(live, 3).unwrap().contains("loss of 2 nodes"));
        assert_eq!(Part::warning(live, 5), None);
    }
}
