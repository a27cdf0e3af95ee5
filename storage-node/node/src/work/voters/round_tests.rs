//! Tests of one round of voter moves between two pauses, against shards that check each call.

use std::cell::RefCell;

use wire::status::WorkLine;

use super::placement::tests::{drain, nodes, view};
use super::*;

type Event = fn(&mut View);

struct Fake {
    view: RefCell<View>,
    learners: RefCell<BTreeSet<(ShardId, NodeId)>>,
    /// Shards that accept no learner.
    stuck: BTreeSet<ShardId>,
    /// What happens during a copy, which then takes a minute.
    while_copying: Option<Event>,
}

impl Fake {
    /// Nodes 1 to 4, of which the first three vote in every shard and node 1 leads.
    fn new(shards: usize) -> Self {
        Self {
            view: RefCell::new(view(&[1, 2, 3, 4], &vec![&[1_u64, 2, 3][..]; shards])),
            learners: RefCell::default(),
            stuck: BTreeSet::new(),
            while_copying: None,
        }
    }

    /// Runs a round, and returns in how many shards node 4 then votes, and the round's status.
    async fn round(&self) -> (usize, WorkLine) {
        let board = WorkBoard::default();
        round(self, &board).await;
        let view = self.view.borrow();
        let moved = view.shards.iter().filter(|one| one.voters.contains(&NodeId(4)));
        (moved.count(), board.lines().remove(0))
    }
}

impl Cluster for Fake {
    async fn view(&self) -> Option<View> {
        Some(self.view.borrow().clone())
    }

    async fn call(&self, node: NodeId, call: AdminCall, _: Duration) -> Result<(), String> {
        if let (AdminCall::AddLearner { .. }, Some(event)) = (&call, self.while_copying) {
            tokio::time::sleep(Duration::from_secs(60)).await;
            event(&mut self.view.borrow_mut());
        }
        let view = &mut *self.view.borrow_mut();
        let (AdminCall::AddLearner { shard, .. }
        | AdminCall::HandOver { shard, .. }
        | AdminCall::ChangeVoters { shard, .. }) = call
        else {
            panic!("unexpected {call:?}");
        };
        let members = &mut view.shards[usize::try_from(shard.0).expect("small")];
        assert_eq!(members.leader, node);
        match call {
            AdminCall::AddLearner { .. } if self.stuck.contains(&shard) => return Err("no room".into()),
            AdminCall::AddLearner { node, .. } => drop(self.learners.borrow_mut().insert((shard, node))),
            AdminCall::HandOver { target, .. } => {
                assert!(view.up.contains(&target) && members.voters.contains(&target));
                members.leader = target;
            }
            AdminCall::ChangeVoters { voters, .. } => {
                let mut new = voters.difference(&members.voters);
                assert!(new.all(|node| self.learners.borrow().contains(&(shard, *node))));
                assert!(voters.contains(&node), "the leader left without a handover");
                members.voters = voters;
            }
            _ => {}
        }
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_drained_node_is_replaced_without_pauses_up_to_a_bound() {
    let mut fake = Fake::new(CHANGES_MAX + 5);
    drain(fake.view.get_mut(), 1);
    // It must not be given the lead.
    fake.view.get_mut().up.remove(&NodeId(2));
    assert_eq!(fake.round().await.0, CHANGES_MAX);
    assert_eq!(fake.round().await.0, CHANGES_MAX + 5);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_leaves_hands_over_to_a_slow_node_only_if_no_other_stays() {
    for (slow, successor) in [(&[2_u64][..], 3), (&[3], 2), (&[2, 3], 2)] {
        let mut fake = Fake::new(1);
        drain(fake.view.get_mut(), 1);
        fake.view.get_mut().slow = nodes(slow);
        assert_eq!(fake.round().await.0, 1);
        assert_eq!(fake.view.get_mut().shards[0].leader, NodeId(successor), "{slow:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn shards_that_lack_a_voter_are_filled_in_one_round() {
    let mut fake = Fake::new(9);
    *fake.view.get_mut() = view(&[1, 2, 1, 3], &[&[1_u64, 2][..]; 9]);
    fake.round().await;
    let view = fake.view.get_mut();
    assert!(view.shards.iter().all(|one| one.voters.len() == 3));
}

#[tokio::test(start_paused = true)]
async fn spread_and_balance_move_one_voter_a_round() {
    for zones in [[1, 2, 3, 4], [1, 1, 2, 3]] {
        let mut fake = Fake::new(9);
        *fake.view.get_mut() = view(&zones, &[&[1_u64, 2, 3][..]; 9]);
        assert_eq!((fake.round().await.0, fake.round().await.0), (1, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_shard_whose_change_fails_does_not_hold_up_the_others() {
    let mut fake = Fake::new(9);
    drain(fake.view.get_mut(), 3);
    fake.stuck.insert(ShardId(0));
    let (moved, line) = fake.round().await;
    assert_eq!((moved, line.last_error.as_deref()), (8, Some("shard 0: no room")));

    let mut fake = Fake::new(9);
    fake.stuck = (0..9).map(ShardId).collect();
    assert_eq!(fake.round().await.1.failed, FAILURES_MAX as u64);
}

#[tokio::test(start_paused = true)]
async fn dur_5_voters_are_not_changed_on_what_was_true_before_a_long_copy() {
    let events: [(Event, usize); 4] = [
        (|_| {}, 1),
        (|view| view.shards[0].voters = nodes(&[1, 3]), 0),
        (|view| view.up = nodes(&[1, 3, 4]), 0),
        (|view| view.up = nodes(&[1, 2, 3]), 0),
    ];
    for (event, moved) in events {
        let mut fake = Fake::new(1);
        drain(fake.view.get_mut(), 3);
        fake.while_copying = Some(event);
        assert_eq!(fake.round().await.0, moved);
    }
}

#[tokio::test(start_paused = true)]
async fn the_status_tells_of_voters_that_cannot_move() {
    let mut fake = Fake::new(2);
    drain(fake.view.get_mut(), 3);
    fake.view.get_mut().up.remove(&NodeId(4));
    assert!(
        fake.round()
            .await
            .1
            .state
            .starts_with("the voters of 2 shards cannot move")
    );
}
