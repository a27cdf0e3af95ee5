use ids::ClusterId;

use super::super::memory::MemoryStore;
use super::super::store_identity::StoreIdentity;
use super::super::synced_note::SyncedNote;
use super::*;

#[test]
fn a_clock_is_read_at_the_middle_of_the_round_trip() {
    assert_eq!(clock_by_now(1_050, 1_000, 1_100), Some(1_100));
    assert_eq!(clock_by_now(6_050, 1_000, 1_100), Some(6_100));
    assert_eq!(clock_by_now(50, 1_000, 1_100), Some(100));
}

#[test]
fn a_slow_answer_or_a_clock_that_was_set_back_says_nothing() {
    assert_eq!(clock_by_now(9_000, 1_000, 1_000 + CLOCK_ROUND_TRIP_MAX_MS + 1), None);
    assert_eq!(clock_by_now(9_000, 1_000, 900), None);
}

fn loaded() -> (Arc<dyn RowStore>, Writer, Peers) {
    let store: Arc<dyn RowStore> = Arc::new(MemoryStore::default());
    let identity = StoreIdentity {
        cluster: ClusterId(1),
        node: NodeId(9),
        incarnation: 1,
    };
    let writer = Writer::start(Arc::clone(&store), SyncedNote::nowhere(identity)).unwrap();
    let peers = Peers::load(&store, writer.clone()).unwrap();
    (store, writer, peers)
}

/// Else a node that was down while the lost joined again would throw their new stores out, all of them at once.
#[tokio::test]
async fn dur_5_a_new_store_is_not_taken_for_the_one_that_was_given_up() {
    const LOST: NodeId = NodeId(2);
    const OLD: u128 = 7;
    const NEW: u128 = 8;
    let (store, writer, peers) = loaded();
    peers.give_up(&BTreeMap::from([(LOST, Some(OLD))])).await.unwrap();
    for peers in [peers, Peers::load(&store, writer).unwrap()] {
        assert!(!peers.meet(LOST, NEW).await.unwrap(), "it must make itself known first");
        assert!(!peers.has_given_up(LOST, NEW));
        assert!(peers.has_given_up(LOST, OLD));
    }
}

/// Each of them may lie on a disk that is mounted again one day.
#[tokio::test]
async fn dur_5_every_store_that_was_replaced_stays_given_up() {
    const NODE: NodeId = NodeId(2);
    let (store, writer, peers) = loaded();
    assert!(peers.meet(NODE, 1).await.unwrap());
    for incarnation in 2..5 {
        peers.replace(NODE, incarnation).await.unwrap();
        // The answer was lost, and it is asked again.
        peers.replace(NODE, incarnation).await.unwrap();
    }
    for peers in [peers, Peers::load(&store, writer).unwrap()] {
        assert_eq!(peers.incarnation(NODE), Some(4));
        let given_up: Vec<u128> = (1..=4).filter(|store| peers.has_given_up(NODE, *store)).collect();
        assert_eq!(given_up, [1, 2, 3]);
    }
}
