//! Tests that counters, host capacity and addresses stay correct when VMs are created and deleted in any order and concurrently.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use compute_protocol::{Event, Wanted};
use http::StatusCode;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::json;

use crate::state::VmState;
use crate::testing::{Agent, World, audit, order};
use crate::{ComputeOptions, Quota};

fn options(instances: u64) -> ComputeOptions {
    let quota = Quota {
        instances,
        cores: 10_000,
        ram_mib: 10_000_000,
        ..Quota::default()
    };
    ComputeOptions {
        quota,
        ..ComputeOptions::default()
    }
}

/// The first poll tells what a host has room for; it is held, since there is nothing to do.
async fn introduce(host: &mut Agent) {
    let _held = tokio::time::timeout(Duration::from_millis(100), host.poll()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn fifty_at_once_into_room_for_seven() {
    let world = Arc::new(World::new(options(1000)));
    let (mut three, mut four) = (world.host("h3", 3).await, world.host("h4", 4).await);
    introduce(&mut three).await;
    introduce(&mut four).await;
    let orders = (0..50).map(|n| {
        let world = world.clone();
        tokio::spawn(async move {
            let name = format!("vm-{n}");
            world
                .ask("p-member", "POST", "/servers", Some(order(&name, (1, 1))))
                .await
                .status
        })
    });
    for answer in orders.collect::<Vec<_>>() {
        assert_eq!(answer.await.expect("it ends"), StatusCode::ACCEPTED);
    }
    let servers = audit(&world).await;
    let in_state = |state| servers.iter().filter(|server| server.state == state).count();
    assert_eq!((in_state(VmState::Building), in_state(VmState::Error)), (7, 43));
    let why = |fault: &crate::rows::Fault| fault.message.starts_with("No valid host was found.");
    let lost = servers.iter().filter(|server| server.placement.is_none());
    assert!(lost.clone().all(|server| server.fault.as_ref().is_some_and(why)));
    assert_eq!(lost.count(), 43);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn fifty_at_once_into_a_quota_of_seven() {
    let world = Arc::new(World::new(options(7)));
    let mut host = world.host("h", 100).await;
    introduce(&mut host).await;
    let orders = (0..50).map(|n| {
        let world = world.clone();
        tokio::spawn(async move {
            let name = format!("vm-{n}");
            world
                .ask("p-member", "POST", "/servers", Some(order(&name, (1, 1))))
                .await
                .status
        })
    });
    let mut answers = BTreeMap::new();
    for answer in orders.collect::<Vec<_>>() {
        *answers.entry(answer.await.expect("it ends").as_u16()).or_insert(0) += 1;
    }
    assert_eq!(answers, [(202, 7), (403, 43)].into());
    assert_eq!(audit(&world).await.len(), 7);
}

/// What can happen next.
#[derive(Clone, Copy, Debug)]
enum Step {
    Create {
        project: bool,
        least: usize,
        more: usize,
    },
    Delete(usize),
    Act(usize, u8),
    /// A host hears what it should have, and does it.
    Host(bool),
    /// A host cannot start the next machine.
    Fail(bool, bool),
    /// Nobody is heard of for a while, but for one host.
    Silence(bool),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (any::<bool>(), 1..4_usize, 0..3_usize)
            .prop_map(|(project, least, more)| Step::Create { project, least, more }),
        3 => (0..20_usize).prop_map(Step::Delete),
        2 => (0..20_usize, 0..4_u8).prop_map(|(which, what)| Step::Act(which, what)),
        4 => any::<bool>().prop_map(Step::Host),
        1 => (any::<bool>(), any::<bool>()).prop_map(|(host, again)| Step::Fail(host, again)),
        1 => any::<bool>().prop_map(Step::Silence),
    ]
}

async fn news(host: &mut Agent) -> Vec<compute_protocol::Machine> {
    let polled = tokio::time::timeout(Duration::from_secs(1), host.poll()).await;
    polled.map(|state| state.machines).unwrap_or_default()
}

async fn take(world: &World, hosts: &mut [Agent; 2], step: Step) {
    let servers = audit(world).await;
    let token = |project: &str| format!("{project}-member");
    let nth = |which: usize| servers.get(which % servers.len().max(1));
    match step {
        Step::Create { project, least, more } => {
            let token = token(if project { "p" } else { "q" });
            let order = order("vm", (least, least + more));
            let status = world.ask(&token, "POST", "/servers", Some(order)).await.status;
            assert!(
                [StatusCode::ACCEPTED, StatusCode::FORBIDDEN].contains(&status),
                "{status}"
            );
        }
        Step::Delete(which) => {
            if let Some(server) = nth(which) {
                let path = format!("/servers/{}", server.id);
                let status = world.ask(&token(&server.project), "DELETE", &path, None).await.status;
                assert_eq!(status, StatusCode::NO_CONTENT);
            }
        }
        Step::Act(which, what) => {
            if let Some(server) = nth(which) {
                let action = [
                    json!({ "os-start": null }),
                    json!({ "os-stop": null }),
                    json!({ "reboot": { "type": "SOFT" } }),
                    json!({ "reboot": { "type": "HARD" } }),
                ];
                let path = format!("/servers/{}/action", server.id);
                let action = action[usize::from(what)].clone();
                let status = world
                    .ask(&token(&server.project), "POST", &path, Some(action))
                    .await
                    .status;
                assert!(
                    [StatusCode::ACCEPTED, StatusCode::CONFLICT].contains(&status),
                    "{status}"
                );
            }
        }
        Step::Host(which) => {
            let host = &mut hosts[usize::from(which)];
            for machine in news(host).await {
                host.make(&machine).await;
            }
        }
        Step::Fail(which, again) => {
            let host = &mut hosts[usize::from(which)];
            for (at, machine) in news(host).await.into_iter().enumerate() {
                if at == 0 && machine.wanted == Wanted::Running {
                    let reason = "the disk is full".to_owned();
                    host.report(&machine, Event::Failed { reason, again }).await;
                } else {
                    host.make(&machine).await;
                }
            }
        }
        Step::Silence(which) => {
            tokio::time::advance(Duration::from_secs(60)).await;
            let host = &mut hosts[usize::from(which)];
            for machine in news(host).await {
                host.make(&machine).await;
            }
            world.compute.sweep().await.expect("it is swept");
        }
    }
    audit(world).await;
    never_twice(hosts);
}

/// A machine runs on one host at most.
fn never_twice(hosts: &[Agent; 2]) {
    let [one, two] = hosts;
    let both = one.running.keys().find(|id| two.running.contains_key(*id));
    assert_eq!(both, None, "it runs twice");
}

async fn play(steps: Vec<Step>) {
    let world = World::new(options(8));
    let mut hosts = [world.host("h1", 5).await, world.host("h2", 3).await];
    for host in &mut hosts {
        introduce(host).await;
    }
    for step in steps {
        take(&world, &mut hosts, step).await;
    }
    // Delete everything, and let the hosts finish: nothing is left but the projects' own networks.
    for server in audit(&world).await {
        take_away(&world, &server).await;
    }
    for _ in 0..3 {
        for host in &mut hosts {
            host.revision = 0;
            for machine in news(host).await {
                host.make(&machine).await;
            }
        }
    }
    assert_eq!(audit(&world).await, []);
    assert!(hosts.iter().all(|host| host.running.is_empty()));
    let here = world.compute.ledger.all(b"here/", 10).await.expect("they are read");
    assert_eq!(here, []);
}

async fn take_away(world: &World, server: &crate::rows::Server) {
    let path = format!("/servers/{}", server.id);
    let status = world
        .ask(&format!("{}-member", server.project), "DELETE", &path, None)
        .await
        .status;
    assert_eq!(status, StatusCode::NO_CONTENT);
}

#[test]
fn whatever_happens_all_counts_are_right() {
    let config = Config {
        cases: 24,
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(7),
        ..Config::default()
    };
    let steps = proptest::collection::vec(step(), 1..40);
    let played = TestRunner::new(config).run(&steps, |steps| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build();
        runtime.expect("a runtime").block_on(play(steps));
        Ok(())
    });
    played.expect("it holds");
}
