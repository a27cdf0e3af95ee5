//! Tests of the message queue. The clock is paused, so durations are exact.

use broker::{Delivery, Event};
use compute_protocol::Answer;
use compute_protocol::bounds::QUESTIONS_MAX;
use futures::poll;
use tokio::time::Instant;

use super::*;
use crate::ComputeOptions;
use crate::testing::{Agent, World};

const LOG: QuestionKind = QuestionKind::Console { lines: None };
const LOSS_MAX: Duration = Duration::from_secs(5);

/// A host that uses a broker which loses every message.
async fn with_broker() -> (World, Agent) {
    let world = World::new(ComputeOptions::default());
    let rabbitmq = world
        .compute
        .queue
        .rabbitmq
        .get_or_init(|| RabbitMq::new(Uuid::nil()).0);
    rabbitmq.handle(Event::Connected(true));
    let mut agent = world.host("a", 1).await;
    agent.features.push(broker::FEATURE.into());
    agent.poll().await;
    (world, agent)
}

#[tokio::test(start_paused = true)]
async fn a_call_falls_back_to_the_long_poll() {
    let (world, agent) = with_broker().await;
    tokio::spawn(agent.run());
    let duration = async |ask| {
        let began = Instant::now();
        world.compute.call("a", Uuid::nil(), ask).await.unwrap();
        began.elapsed()
    };
    assert!((FALL_BACK_AFTER..LOSS_MAX).contains(&duration(LOG).await));
    assert_eq!(duration(QuestionKind::Vnc { session: None }).await, Duration::ZERO);
    world.compute.queue.connected().unwrap().handle(Event::Connected(false));
    assert_eq!(duration(LOG).await, Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn sec_1_only_the_first_reply_of_the_called_host_counts() {
    let (world, _agent) = with_broker().await;
    let rabbitmq = world.compute.queue.connected().unwrap();
    let mut call = Box::pin(world.compute.call("a", Uuid::nil(), LOG));
    assert!(poll!(&mut call).is_pending());
    let question = rabbitmq.calls.waiting("a")[0].id;
    for (user, text) in [
        ("halo-host-b", "forged"),
        ("a", "forged"),
        ("halo-host-a", "first"),
        ("halo-host-a", "second"),
    ] {
        let reply = Reply::Console { text: text.into() };
        let body = serde_json::to_vec(&Answer { question, reply }).unwrap();
        rabbitmq.handle(Event::Delivery(Delivery {
            user: user.into(),
            body,
        }));
    }
    assert_eq!(call.await.unwrap(), Reply::Console { text: "first".into() });
}

#[tokio::test(start_paused = true)]
async fn calls_are_bounded_in_number_and_time() {
    let world = World::new(ComputeOptions::default());
    let status = async || {
        world
            .compute
            .call("a", Uuid::nil(), LOG)
            .await
            .unwrap_err()
            .status()
            .as_u16()
    };
    let statuses = futures::future::join_all((0..=QUESTIONS_MAX).map(|_| status())).await;
    assert_eq!(statuses, [&[409; QUESTIONS_MAX][..], &[503]].concat());
    assert_eq!(world.compute.queue.polls.calls.waiting("a"), []);
    assert_eq!(status().await, 409);
}

/// How long a held poll lasts after `send`.
async fn delay(agent: &mut Agent, send: impl Future) -> Duration {
    let mut held = Box::pin(agent.poll());
    assert!(timeout(Duration::from_millis(100), &mut held).await.is_err());
    send.await;
    let sent = Instant::now();
    held.await;
    sent.elapsed()
}

#[tokio::test(start_paused = true)]
async fn casts_and_fanouts_end_a_poll_and_a_lost_cast_costs_seconds() {
    let (world, mut agent) = with_broker().await;
    let (own, cluster) = (&world.compute.ledger, &world.cluster);
    let other = Ledger::new(
        cluster.store.clone(),
        Arc::new(cluster.clock.clone()),
        own.rng.clone(),
        network::shared::BUCKET,
    );
    let change = async |ledger: &Ledger| {
        let mut changes = ledger::Changes::default();
        changes.touch(network::shared::news("a"));
        ledger.commit(changes).await.unwrap();
    };
    assert_eq!(delay(&mut agent, change(own)).await, Duration::ZERO);
    assert!(delay(&mut agent, change(&other)).await < LOSS_MAX);
    assert_eq!(
        delay(&mut agent, async { world.compute.queue.fanout() }).await,
        Duration::ZERO
    );
    assert!(delay(&mut agent, async { world.compute.queue.cast("b", 99) }).await > LOSS_MAX);
}
