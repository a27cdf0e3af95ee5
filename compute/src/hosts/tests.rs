//! Tests with hosts that are unreachable, duplicated, slow or faulty.

use std::collections::BTreeSet;
use std::time::Duration;

use compute_protocol::bounds::MACHINES_MAX;
use compute_protocol::{Event, Wanted};
use serde_json::json;
use store::RecordCondition;
use tokio::time::Instant;
use uuid::Uuid;

use crate::entry::Entry;
use crate::rows::names;
use crate::servers::Relocation;
use crate::state::VmState;
use crate::testing::{Agent, World, audit, order};
use crate::{ComputeOptions, Quota};

async fn host(world: &World, name: &str, machines: u64) -> Agent {
    let mut host = world.host(name, machines).await;
    let held = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
    assert!(held.is_err(), "there is nothing for it yet");
    host
}

fn failed() -> Event {
    Event::Failed {
        reason: "no image".into(),
        again: true,
    }
}

async fn make(world: &World, count: usize) {
    let made = world
        .ask("p-member", "POST", "/servers", Some(order("vm", (count, count))))
        .await;
    assert!(made.status.is_success(), "{made:?}");
}

#[tokio::test(start_paused = true)]
async fn a_poll_is_answered_when_there_is_news() {
    let world = World::new(ComputeOptions::default());
    let mut host = host(&world, "h", 9).await;
    let began = Instant::now();
    host.poll().await;
    assert_eq!(began.elapsed().as_secs(), 25, "without news it is held");
    let began = Instant::now();
    let (state, ()) = tokio::join!(host.poll(), make(&world, 1));
    assert_eq!((state.machines.len(), began.elapsed()), (1, Duration::ZERO));
    assert_eq!(state.networks.len(), 1);
    assert!(state.networks[0].cidr.contains(state.machines[0].ports[0].address));
    // What was told is not told again, but to an agent that asks for everything.
    let nothing = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
    assert!(nothing.is_err());
    host.revision = 0;
    assert_eq!(host.poll().await.machines.len(), 1);
}

/// All machines of one request have one revision, and a message may be full in the middle of them.
#[tokio::test(start_paused = true)]
async fn an_agent_that_begins_anew_hears_of_every_machine() {
    let quota = Quota {
        instances: 10_000,
        cores: 10_000,
        ram_mib: 10_000_000,
        ..Quota::default()
    };
    let world = World::new(ComputeOptions {
        quota,
        ..ComputeOptions::default()
    });
    // The default quota of ports follows this limit.
    world.identity.limit("compute", "servers", None, 10_000).await;
    let mut host = world.host("h", 10_000).await;
    (host.room.vcpus, host.room.disk_gib) = (10_000, 10_000);
    let _held = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
    make(&world, 50).await;
    for _ in 0..MACHINES_MAX / 100 {
        make(&world, 100).await;
    }
    while host.poll().await.more {}
    assert_eq!(host.machines.len(), MACHINES_MAX + 50);
}

#[tokio::test(start_paused = true)]
async fn after_a_restore_of_the_records_an_agent_hears_of_every_machine() {
    let world = World::new(ComputeOptions::default());
    let mut host = host(&world, "h", 9).await;
    make(&world, 1).await;
    // It has heard more than the records know of.
    host.revision = u64::MAX;
    let began = Instant::now();
    let state = host.poll().await;
    assert_eq!((state.revision, state.more, began.elapsed()), (0, true, Duration::ZERO));
    assert_eq!(host.poll().await.machines.len(), 1);
}

/// A wake-up comes from the process that made the change; another one finds out by itself.
#[tokio::test(start_paused = true)]
async fn a_change_through_another_process_costs_seconds() {
    let world = World::new(ComputeOptions::default());
    let mut host = host(&world, "h", 9).await;
    make(&world, 1).await;
    host.step().await;
    let machine = host.machines.values().next().expect("it has one").clone();
    let elsewhere = crate::Compute::new(
        world.cluster.store.clone(),
        world.compute.images.clone(),
        world.identity.clone(),
        std::sync::Arc::new(world.cluster.clock.clone()),
        std::sync::Arc::new(clock::SeededRng::new(9)),
        ComputeOptions::default(),
    );
    let origin = crate::servers::Origin {
        user: "u".into(),
        project: "p".into(),
        request: "req-1".into(),
        began_ms: 1,
        overrides_lock: false,
    };
    // The agent has read all there was.
    let _held = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
    let began = Instant::now();
    let stopping = elsewhere.wish(machine.id, crate::desired_state::Action::Stop, &origin);
    let polling = host.poll();
    tokio::pin!(polling);
    let early = tokio::time::timeout(Duration::from_millis(1), &mut polling).await;
    assert!(early.is_err());
    stopping.await.expect("it is written");
    assert_eq!(polling.await.machines[0].wanted, Wanted::Stopped);
    assert!(began.elapsed() <= Duration::from_secs(6), "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn a_silent_host_gets_no_new_machines_and_loses_those_it_never_started() {
    let world = World::new(ComputeOptions::default());
    let mut one = host(&world, "h1", 4).await;
    make(&world, 2).await;
    // One of them is started, the other one is not.
    let told = one.poll().await.machines;
    assert!(one.make(&told[0]).await);
    assert!(
        one.poll().await.machines[0].keeps_disk,
        "it hears that the machine has run"
    );
    tokio::time::advance(Duration::from_secs(60)).await;
    let mut two = host(&world, "h2", 4).await;
    world.compute.sweep().await.expect("it is swept");
    let on = |servers: &[crate::rows::Server], host: &str| -> Vec<Uuid> {
        servers
            .iter()
            .filter(|server| server.is_on(host))
            .map(|server| server.id)
            .collect()
    };
    let servers = audit(&world).await;
    assert_eq!(on(&servers, "h1"), [told[0].id], "it may run there");
    assert_eq!(on(&servers, "h2"), [told[1].id]);
    make(&world, 1).await;
    assert_eq!(
        on(&audit(&world).await, "h2").len(),
        2,
        "new machines go where somebody answers"
    );
    two.step().await;
    // The first host is back: it may not start what has moved, and clears it away.
    assert!(!one.report(&told[1], Event::Starting).await.accepted);
    let back = one.poll().await.machines;
    assert_eq!(
        (back.len(), back[0].id, back[0].wanted),
        (1, told[1].id, Wanted::Deleted)
    );
    assert!(one.make(&back[0]).await);
    assert_eq!(
        world
            .compute
            .ledger
            .all(b"here/h1/", 9)
            .await
            .expect("they are read")
            .len(),
        1
    );
    audit(&world).await;
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_nobody_can_start_says_why() {
    let world = World::new(ComputeOptions::default());
    let mut only = host(&world, "h", 4).await;
    make(&world, 1).await;
    tokio::time::advance(Duration::from_secs(60)).await;
    world.compute.sweep().await.expect("it is swept");
    assert_eq!(
        audit(&world).await[0].state,
        VmState::Building,
        "its host may come back"
    );
    tokio::time::advance(Duration::from_secs(60)).await;
    world.compute.sweep().await.expect("it is swept");
    let lost = audit(&world).await.remove(0);
    assert_eq!(lost.state, VmState::Error);
    // Which host that was is for operators alone.
    let told = lost.fault.map(|fault| fault.message);
    assert_eq!(
        told.as_deref(),
        Some("The VM's host is unreachable, and no other host can take it.")
    );
    // What its user was told has failed does not start by itself.
    let told = only.poll().await.machines;
    assert!(!only.report(&told[0], Event::Starting).await.accepted);
    let path = format!("/servers/{}/action", lost.id);
    world
        .ask("p-member", "POST", &path, Some(json!({ "reboot": { "type": "HARD" } })))
        .await;
    only.step().await;
    assert_eq!(audit(&world).await[0].state, VmState::Active);
}

#[tokio::test(start_paused = true)]
async fn a_failed_try_goes_elsewhere_unless_it_was_started() {
    let world = World::new(ComputeOptions::default());
    let mut one = host(&world, "h1", 4).await;
    make(&world, 1).await;
    let mut two = host(&world, "h2", 1).await;
    let told = one.poll().await.machines.remove(0);
    assert!(one.report(&told, failed()).await.accepted);
    let told = two.poll().await.machines.remove(0);
    assert_eq!(told.generation, 2);
    assert!(two.report(&told, Event::Starting).await.accepted);
    assert!(two.report(&told, failed()).await.accepted);
    let told = two.poll().await.machines.remove(0);
    assert_eq!(
        (told.generation, told.wanted),
        (3, Wanted::Running),
        "it may have run there"
    );
    assert!(two.report(&told, failed()).await.accepted);
    let given_up = audit(&world).await.remove(0);
    assert_eq!(given_up.fault.map(|fault| fault.message).as_deref(), Some("no image"));
}

#[tokio::test(start_paused = true)]
async fn two_broken_hosts_take_no_machine_down() {
    let world = World::new(ComputeOptions::default());
    let sound = host(&world, "h1", 4).await;
    make(&world, 1).await;
    // Both are emptier, and fail at whatever comes.
    let mut broken = [host(&world, "h2", 4).await, host(&world, "h3", 4).await];
    make(&world, 1).await;
    for turn in 0..4 {
        let host = &mut broken[turn % 2];
        let news = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
        for told in news.map(|state| state.machines).unwrap_or_default() {
            let event = match told.wanted {
                Wanted::Running => failed(),
                _ => Event::Deleted,
            };
            assert!(host.report(&told, event).await.accepted);
        }
    }
    make(&world, 1).await;
    let servers = audit(&world).await;
    assert_eq!(servers.len(), 3);
    for server in servers {
        assert!(server.is_on(&sound.name) && server.fault.is_none(), "{server:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn orders_that_come_together_go_to_different_hosts() {
    let world = World::new(ComputeOptions::default());
    for name in ["h1", "h2", "h3", "h4", "h5"] {
        host(&world, name, 4).await;
    }
    let mut chosen = BTreeSet::new();
    for _ in 0..20 {
        // None sees what the others take.
        let server = crate::testing::server("vm");
        chosen.insert(
            world
                .compute
                .relocate(&server, Relocation::Retry)
                .await
                .unwrap()
                .unwrap()
                .host,
        );
    }
    assert!(chosen.len() > 3, "{chosen:?}");
}

#[tokio::test(start_paused = true)]
async fn a_hard_reboot_takes_a_machine_off_a_dead_host() {
    let world = World::new(ComputeOptions::default());
    host(&world, "h1", 4).await;
    make(&world, 1).await;
    tokio::time::advance(Duration::from_secs(120)).await;
    world.compute.sweep().await.expect("it is swept");
    let lost = audit(&world).await.remove(0);
    assert_eq!(lost.state, VmState::Error);
    let mut other = host(&world, "h2", 4).await;
    world.compute.sweep().await.expect("it is swept");
    assert!(audit(&world).await[0].is_on("h1"), "its user was told that it failed");
    let path = format!("/servers/{}/action", lost.id);
    world
        .ask("p-member", "POST", &path, Some(json!({ "reboot": { "type": "HARD" } })))
        .await;
    world.compute.sweep().await.expect("it is swept");
    other.step().await;
    let found = audit(&world).await.remove(0);
    assert_eq!((found.state, found.is_on("h2")), (VmState::Active, true));
}

/// A dead host may have hundreds, and they are looked for every few seconds.
#[tokio::test(start_paused = true)]
async fn machines_that_have_run_on_a_silent_host_are_not_read() {
    let world = World::new(ComputeOptions::default());
    let mut host = host(&world, "h", 4).await;
    make(&world, 1).await;
    host.step().await;
    let id = *host.running.keys().next().expect("it runs");
    // Reading it would fail.
    let mut entry = Entry::default();
    entry.put_bytes(names::server(id), RecordCondition::Any, "2".into());
    world.compute.commit(entry).await.expect("it is written");
    tokio::time::advance(Duration::from_secs(60)).await;
    world.compute.sweep().await.expect("it is swept");
}

#[tokio::test(start_paused = true)]
async fn of_two_agents_with_one_key_only_the_last_starts_machines() {
    let world = World::new(ComputeOptions::default());
    let mut host = host(&world, "h", 4).await;
    make(&world, 1).await;
    let told = host.poll().await.machines.remove(0);
    let first = std::mem::replace(&mut host.id, Uuid::from_u128(99));
    host.revision = 0;
    host.poll().await;
    let second = std::mem::replace(&mut host.id, first);
    assert!(!host.report(&told, Event::Starting).await.accepted);
    host.id = second;
    assert!(host.report(&told, Event::Starting).await.accepted);
}

#[tokio::test(start_paused = true)]
async fn operators_see_which_machines_nobody_knows() {
    let world = World::new(ComputeOptions::default());
    let (mut one, _two) = (host(&world, "h1", 4).await, host(&world, "h2", 4).await);
    let stranger = Uuid::from_u128(7);
    for unknown in [vec![stranger], Vec::new()] {
        one.unknown.clone_from(&unknown);
        let held = tokio::time::timeout(Duration::from_secs(1), one.poll()).await;
        assert!(held.is_err(), "nobody tells it what to do with them");
        let hosts = world.compute.list_hosts().await.expect("they are read");
        let told: Vec<_> = hosts.into_iter().map(|host| (host.name, host.unknown)).collect();
        assert_eq!(told, [("h1".to_owned(), unknown), ("h2".to_owned(), Vec::new())]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_says_nothing_about_anothers_machines() {
    let world = World::new(ComputeOptions::default());
    let mut one = host(&world, "h1", 4).await;
    make(&world, 1).await;
    let two = host(&world, "h2", 4).await;
    let told = one.poll().await.machines.remove(0);
    let before = audit(&world).await;
    for event in [Event::Starting, Event::Running, Event::Deleted] {
        two.report(&told, event).await;
    }
    assert_eq!(audit(&world).await, before);
}
