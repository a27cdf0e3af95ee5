//! Who may request which action, and in which state.

use compute_protocol::StopCause;

use super::*;
use crate::testing::audit;

/// How a new server gets into a state, its status there, and what it allows besides a state reset and deletion.
const STATES: [(&str, &str, &str); 26] = [
    ("", "BUILD", ""),
    ("error", "ERROR", "stop hard evacuate"),
    (
        ".",
        "ACTIVE",
        "stop soft hard pause suspend snapshot rebuild resize rescue evacuate",
    ),
    (". stop", "ACTIVE", "evacuate"),
    (
        ". stop .",
        "SHUTOFF",
        "start hard snapshot rebuild resize rescue evacuate",
    ),
    (". stop . start", "SHUTOFF", "evacuate"),
    (
        ". stop . active",
        "ACTIVE",
        "stop soft hard snapshot rebuild resize rescue evacuate",
    ),
    (". soft", "REBOOT", "hard evacuate"),
    (". hard", "HARD_REBOOT", "hard evacuate"),
    (". pause", "ACTIVE", "hard evacuate"),
    (". pause .", "PAUSED", "hard unpause snapshot"),
    (". pause . unpause", "PAUSED", "hard"),
    (". suspend", "ACTIVE", "hard evacuate"),
    (". suspend .", "SUSPENDED", "hard resume snapshot"),
    (". suspend . resume", "SUSPENDED", "hard"),
    (". snapshot", "ACTIVE", "evacuate"),
    (". error .", "ERROR", "stop hard rebuild rescue evacuate"),
    (". error rebuild", "REBUILD", "evacuate"),
    (". resize", "RESIZE", "evacuate"),
    (". resize . .", "VERIFY_RESIZE", "confirm revert"),
    (". resize . error", "ERROR", "stop hard confirm revert evacuate"),
    (". resize . confirm", "VERIFY_RESIZE", ""),
    (". resize . revert", "REVERT_RESIZE", ""),
    (". rescue . .", "RESCUE", "unrescue"),
    (". rescue . unrescue", "RESCUE", ""),
    (". forceDelete", "ACTIVE", ""),
];

#[tokio::test(start_paused = true)]
async fn every_action_in_every_state_is_accepted_or_changes_nothing() {
    for (script, status, allowed) in STATES {
        let allowed = format!("{allowed} error active forceDelete");
        let prepare = async || {
            let mut cloud = Cloud::new(Quota::default(), 16).await;
            let id = cloud.create().await;
            cloud.run(id, script).await;
            (cloud, id)
        };
        let (unchanged, id) = prepare().await;
        assert_eq!(unchanged.show(id).await["status"], status, "{script}");
        for action in ACTIONS.split(' ') {
            if !allowed.split(' ').any(|allowed| allowed == action) {
                unchanged.assert_refused(id, body(action), 409, "Cannot '").await;
                continue;
            }
            let (mut cloud, id) = prepare().await;
            if action == "evacuate" {
                cloud.add_host("b", 16).await;
                cloud.force_down("a", true).await;
            }
            cloud.run(id, &format!("{action} .")).await;
            let servers = audit(&cloud.world).await;
            assert!(servers.iter().all(|server| server.task.is_none()), "{script} {action}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn actions_end_in_novas_status_and_power_state() {
    for (script, status, power) in [
        ("pause . snapshot .", "PAUSED", 3),
        ("pause . unpause .", "ACTIVE", 1),
        ("suspend . snapshot .", "SUSPENDED", 7),
        ("suspend . resume .", "ACTIVE", 1),
        ("suspend . hard .", "ACTIVE", 1),
        ("stop . rebuild .", "SHUTOFF", 4),
        ("stop . resize . confirm .", "SHUTOFF", 4),
        ("stop . resize . revert .", "SHUTOFF", 4),
        ("stop . rescue . unrescue .", "ACTIVE", 1),
        ("stop . error stop", "SHUTOFF", 4),
        ("stop . error rebuild .", "ACTIVE", 1),
        ("resize error .", "VERIFY_RESIZE", 1),
    ] {
        let (mut cloud, id) = Cloud::with_server().await;
        cloud.run(id, script).await;
        let shown = cloud.show(id).await;
        let seen = json!([
            shown["status"],
            shown["OS-EXT-STS:power_state"],
            shown["OS-EXT-STS:task_state"]
        ]);
        assert_eq!(seen, json!([status, power, null]), "{script}");
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_locks_and_projects_guard_every_action() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.run(id, "lock").await;
    let before = cloud.row(id).await;
    for action in ACTIONS.split(' ') {
        assert_eq!(cloud.act("q-member", id, body(action)).await.status, 404, "{action}");
        assert_eq!(cloud.act("p-reader", id, body(action)).await.status, 403, "{action}");
        let words = match action {
            "snapshot" => continue,
            "evacuate" | "error" | "active" => "Only administrators",
            _ => "is locked",
        };
        let reply = cloud.act(USER, id, body(action)).await;
        assert!(reply.body.to_string().contains(words), "{action}: {reply:?}");
    }
    assert_eq!(cloud.row(id).await, before);
    assert_eq!(cloud.act(USER, id, body("snapshot")).await.status, 202);
    cloud.run(id, ". pause . forceDelete .").await;
    assert_eq!(audit(&cloud.world).await, []);
}

#[tokio::test(start_paused = true)]
async fn a_failed_suspend_leaves_it_running_and_a_host_reboot_ends_a_pause() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.run(id, "suspend").await;
    cloud.fail_operation(id, Power::Running).await;
    assert_eq!(cloud.last_action(id).await["message"], "the disk is full");
    cloud.run(id, "pause .").await;
    let machine = cloud.desired(0, id).await;
    cloud.hosts[0]
        .report(
            &machine,
            Event::Stopped {
                cause: StopCause::Crashed,
            },
        )
        .await;
    assert_eq!(cloud.show(id).await["status"], "SHUTOFF");
}

#[tokio::test(start_paused = true)]
async fn new_actions_wait_for_the_upgrade_of_cluster_and_agent() {
    let world = World::new(ComputeOptions::default());
    world.cluster.metadata.reset(2);
    let mut cloud = Cloud {
        tasks: Default::default(),
        world,
        hosts: Vec::new(),
    };
    cloud.add_host("a", 16).await;
    let id = cloud.create().await;
    cloud.run(id, ". stop . start . hard .").await;
    let format = async |cloud: &Cloud| {
        cloud
            .world
            .compute
            .ledger
            .record(&crate::rows::names::server(id))
            .await
            .unwrap()
            .unwrap()
            .value[0]
    };
    assert_eq!(format(&cloud).await, b'1');
    let feature = cloud.hosts[0].features.pop().unwrap();
    for words in ["upgrade finish", "too old"] {
        cloud.poll(0).await;
        for action in ["pause", "suspend", "snapshot", "rebuild", "resize", "rescue"] {
            cloud.assert_refused(id, body(action), 409, words).await;
        }
        cloud.world.cluster.metadata.raise(3);
    }
    cloud.hosts[0].features.push(feature);
    cloud.run(id, ". resize").await;
    assert_eq!(format(&cloud).await, b'2', "release 0.2 cannot drop the reservation");
}
