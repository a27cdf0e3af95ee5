use wire::NodeAddress;
use wire::status::{ShardRole, ShardsStatus};

use super::*;

const SHARDS: [ShardId; 2] = [ShardId(0), ShardId(1)];

type Said = Result<NodeStatus, WireError>;

/// A node with replicas of two shards that nodes 1, 2 and 3 vote in; `quorum_age_ms` when it leads them.
fn node(id: u64, quorum_age_ms: Option<u64>) -> (NodeId, Said) {
    let replica = |shard| ShardStatus {
        shard,
        role: if quorum_age_ms.is_some() {
            ShardRole::Leader
        } else {
            ShardRole::Candidate
        },
        leader: None,
        term: 1,
        last_index: None,
        applied_index: None,
        purged_index: None,
        log_bytes: 0,
        voters: [1, 2, 3].map(NodeId).to_vec(),
        learners: Vec::new(),
        matched: Vec::new(),
        quorum_age_ms,
        fault: None,
    };
    let status = NodeStatus {
        node: NodeId(id),
        address: NodeAddress {
            wire: String::new(),
            blobs: String::new(),
        },
        now_ms: 0,
        started_ms: 0,
        watchers: 0,
        shards: ShardsStatus {
            node: NodeId(id),
            incarnation: String::new(),
            quarantine: None,
            store_failed: None,
            syncs: 0,
            synced_jobs: 0,
            clock_offsets_ms: Vec::new(),
            shards: SHARDS.map(replica).to_vec(),
        },
        devices: Vec::new(),
        work: Vec::new(),
    };
    (NodeId(id), Ok(status))
}

fn quarantined(id: u64) -> (NodeId, Said) {
    let (id, mut said) = node(id, None);
    if let Ok(status) = &mut said {
        status.shards.quarantine = Some("its store is damaged".into());
        status.shards.shards.clear();
    }
    (id, said)
}

fn away(id: u64) -> (NodeId, Said) {
    let (node, reason) = (NodeId(id), "no answer".into());
    (node, Err(WireError::Unreachable { node, reason }))
}

/// Its process is there, and does not believe the one that asks.
fn refusing(id: u64) -> (NodeId, Said) {
    let (node, reason) = (NodeId(id), "the certificate has expired".into());
    (node, Err(WireError::Refused { node, reason }))
}

fn lost<const N: usize>(reports: [(NodeId, Said); N]) -> Result<Vec<NodeId>, String> {
    lost_beside(NodeId(1), SHARDS.into_iter(), &reports.into())
}

#[test]
fn who_is_given_up_is_shown_before_anything_is_done() {
    let two_and_three = Ok(vec![NodeId(2), NodeId(3)]);
    assert_eq!(
        lost([node(1, None), away(2), away(3), away(4)]),
        two_and_three,
        "4 has no seat"
    );
    assert_eq!(lost([node(1, Some(9_000)), quarantined(2), away(3)]), two_and_three);
    assert_eq!(lost([quarantined(1), quarantined(2), away(3)]), two_and_three);
}

#[test]
fn dur_5_nothing_is_recovered_from_a_node_while_the_others_decide_or_may() {
    let sentence = |reports| lost(reports).expect_err("refused");
    assert!(sentence([node(1, None), node(2, Some(20)), node(3, None)]).contains("has a majority"));
    assert!(sentence([quarantined(1), node(2, Some(20)), node(3, None)]).contains("has a majority"));
    for own in [node(1, None), quarantined(1)] {
        assert!(sentence([own, node(2, None), away(3)]).contains("stop the process of node 2"));
    }
    assert!(sentence([away(1), away(2), away(3)]).contains("no answer"));
    let why = sentence([node(1, None), refusing(2), refusing(3)]);
    assert!(
        why.contains("certificate has expired") && why.contains("stop the process of node 2"),
        "{why}"
    );
}
