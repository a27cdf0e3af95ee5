//! Names the settings that a cluster has outgrown. They are no problems, so the cluster stays healthy. Pure functions.

use super::lines::ProblemLine;
use super::summary::Answers;
use crate::key_shards::KEY_SHARDS_MAX;

/// From this size of the metadata on, a file with all shards costs more than it is worth.
const FILES_BYTES_MAX: u64 = 4 << 30;

/// What would make the cluster faster or cheaper.
#[must_use]
pub fn advice(answers: &Answers) -> Vec<ProblemLine> {
    let line = |kind: &str, sentence: Option<String>| {
        let kind = kind.to_owned();
        sentence.map(|sentence| ProblemLine { kind, sentence })
    };
    let nodes = answers.copies.map_or(0, |copies| copies.eligible_nodes as u64);
    let shards = line("few_shards", few_shards(nodes, answers.shards.len() as u64));
    shards
        .into_iter()
        .chain(line("large_backups", large_backups(answers)))
        .collect()
}

/// `shards` includes the system shard.
fn few_shards(nodes: u64, shards: u64) -> Option<String> {
    let idle = nodes
        .checked_sub(shards)
        .filter(|idle| *idle > 0 && shards <= KEY_SHARDS_MAX)?;
    Some(format!(
        "the cluster has {nodes} nodes and {shards} shards, so at least {idle} cannot lead one: run `halo admin shard add --to {}`",
        nodes.min(KEY_SHARDS_MAX)
    ))
}

fn large_backups(answers: &Answers) -> Option<String> {
    let backups = answers.backups.as_ref()?;
    backups.continuous.as_ref()?.until_ms?;
    let loads = answers.details.values().flatten().flat_map(|node| &node.loads);
    let bytes: u64 = loads.map(|load| load.bytes).sum();
    (bytes > FILES_BYTES_MAX && !backups.scheduled_on.is_empty()).then(|| {
        format!(
            "every scheduled backup copies all {} GiB of metadata: unless a script needs its files, set \
             `metadata_backup_mode = \"continuous\"` on all nodes",
            bytes >> 30
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn more_shards_are_advised_while_a_node_cannot_lead_one_and_more_are_possible() {
        assert_eq!(
            [few_shards(3, 9), few_shards(9, 9), few_shards(300, 257)],
            [None, None, None]
        );
        assert!(
            few_shards(10, 9)
                .unwrap()
                .ends_with("at least 1 cannot lead one: run `halo admin shard add --to 10`")
        );
        assert!(few_shards(300, 9).unwrap().ends_with("--to 256`"));
    }
}
