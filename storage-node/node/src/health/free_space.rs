//! Computes how much more a policy can store before the first of its disks is full.

use std::collections::BTreeMap;

use blobs::FULL_PERMILLE;
use client::LiveRings;
use ids::NodeId;
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use super::lines::Status;
use super::summary::Answers;

/// A policy's redundancy and free space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct FreeSpace {
    /// Its name.
    pub policy: String,
    /// The copies, or fragments, of each chunk.
    pub pieces: usize,
    /// How many of them a read needs.
    pub pieces_needed: usize,
    /// The size of the objects that still fit, by the disks that report. Null if none does.
    pub bytes: Option<u64>,
}

struct Disk {
    file_system: String,
    free_bytes: u64,
    partitions: u64,
}

impl FreeSpace {
    /// Of one policy, if no other takes space.
    #[must_use]
    pub fn now(answers: &Answers, status: &Status, policy: &str, live: &LiveRings) -> Self {
        let rows = answers.placement.iter().filter(|row| row.policy == policy);
        let partitions = BTreeMap::from_iter(rows.map(|row| (row.device, row.partitions)));
        let disks = status
            .devices
            .iter()
            .filter(|line| line.capacity_bytes > 0)
            .map(|line| {
                let details = answers.details.get(&NodeId(line.node)).into_iter().flatten();
                let own = details
                    .flat_map(|node| &node.devices)
                    .find(|one| one.device == line.device);
                Disk {
                    file_system: own
                        .and_then(|own| own.file_system.clone())
                        .unwrap_or(line.device.to_string()),
                    free_bytes: (line.capacity_bytes / 1000 * FULL_PERMILLE).saturating_sub(line.used_bytes),
                    partitions: partitions.get(&line.device).copied().unwrap_or(0),
                }
            });
        let (ring, pieces_needed) = (&live.current.whole, live.pieces_needed());
        let data_pieces = u64::from(ring.partitions()) * pieces_needed as u64;
        Self {
            policy: policy.to_owned(),
            pieces: ring.replicas(),
            pieces_needed,
            bytes: per_partition(disks).map(|bytes| bytes.saturating_mul(data_pieces)),
        }
    }
}

/// By how much each partition can grow on each disk. Disks in one file system report the same free bytes.
fn per_partition(disks: impl Iterator<Item = Disk>) -> Option<u64> {
    let mut file_systems = BTreeMap::new();
    for disk in disks.filter(|disk| disk.partitions > 0) {
        let (free, partitions) = file_systems.entry(disk.file_system).or_insert((u64::MAX, 0));
        (*free, *partitions) = (disk.free_bytes.min(*free), *partitions + disk.partitions);
    }
    file_systems
        .into_values()
        .map(|(free, partitions)| free / partitions)
        .min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_full_file_system_is_the_limit() {
        let of = |disks: &[(&str, u64, u64)]| {
            per_partition(disks.iter().map(|&(name, free_bytes, partitions)| Disk {
                file_system: name.into(),
                free_bytes,
                partitions,
            }))
        };
        assert_eq!(of(&[("a", 600, 10), ("b", 600, 20), ("drained", 0, 0)]), Some(30));
        assert_eq!(of(&[("a", 600, 10), ("a", 600, 20)]), Some(20));
        assert_eq!(of(&[]), None);
    }
}
