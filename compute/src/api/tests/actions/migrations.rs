//! Live migration, drains, balancing, shelving and lost hosts.

use compute_protocol::migration::{FEATURE, Role, Stage};
use compute_protocol::{Wanted, lease};

use super::*;
use crate::maintenance::{BalanceRequest, DrainRequest, MoveState, RestartChange, RestartMode};
use crate::testing::audit;

pub(super) fn live(host: Option<&str>) -> Value {
    json!({ "os-migrateLive": { "host": host, "block_migration": "auto" } })
}

impl Cloud {
    /// Adds hosts, and gives all an agent of this release.
    pub(super) async fn grow(&mut self, hosts: &[(&str, u64)]) {
        for (name, capacity) in hosts {
            self.add_host(name, *capacity).await;
        }
        for host in 0..self.hosts.len() {
            self.hosts[host].features.push(FEATURE.into());
            self.poll(host).await;
        }
        let compute = self.world.compute.clone();
        self.tasks.spawn(async move { compute.maintain_hosts().await });
    }

    pub(super) async fn protect(&self, mode: RestartMode) {
        self.world
            .compute
            .set_restart(RestartChange {
                mode: Some(mode),
                lease_seconds: Some(60),
            })
            .await
            .unwrap();
    }

    pub(super) async fn gets_lease(&self, host: usize) -> bool {
        self.hosts[host]
            .send::<lease::Response>(lease::PATH, &lease::Request { seconds: 60 })
            .await
            .unwrap()
            .granted
    }

    /// Lets time pass while these hosts work.
    pub(super) async fn pass(&mut self, seconds: u64, hosts: &[usize]) {
        for _ in 0..seconds / 2 {
            tokio::time::sleep(Duration::from_secs(2)).await;
            for &host in hosts {
                self.poll(host).await;
                self.gets_lease(host).await;
                for machine in self.hosts[host].machines.clone().values() {
                    self.hosts[host].make(machine).await;
                }
            }
            self.sweep().await;
        }
    }

    async fn tell(&mut self, host: usize, server: Uuid, stage: Stage) {
        let machine = self.desired(host, server).await;
        let id = machine.migration.unwrap().id;
        assert!(
            self.hosts[host]
                .report(&machine, Event::Migration { id, stage })
                .await
                .accepted
        );
    }

    async fn counts(&self) -> Vec<usize> {
        let servers = audit(&self.world).await;
        self.hosts
            .iter()
            .map(|host| servers.iter().filter(|server| server.is_on(&host.name)).count())
            .collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_moves_after_both_reports_and_the_source_keeps_its_files_until_it_has_arrived() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    cloud.grow(&[("b", 1), ("c", 0)]).await;
    assert_eq!(cloud.act(ADMIN, id, live(None)).await.status, 202);
    assert_eq!(cloud.show(id).await["status"], "MIGRATING");
    assert_eq!(cloud.world.compute.list_hosts().await.unwrap()[1].used[1], 512);
    for refused in [live(None), body("snapshot"), body("hard"), body("shelve")] {
        cloud.assert_refused(id, refused, 409, "migrating").await;
    }
    assert_eq!(
        cloud
            .attach(id, json!({ "volumeId": cloud.new_volume("p").await }))
            .await
            .status,
        409
    );
    let (compute, migration) = (cloud.world.compute.clone(), cloud.row(id).await.operation.unwrap().id);
    for (host, role) in [("a", Some(Role::Source)), ("b", Some(Role::Destination)), ("c", None)] {
        assert_eq!(compute.tunnel_role(host, id, migration).await.unwrap(), role);
        assert_eq!(compute.tunnel_role(host, id, id).await.unwrap(), None);
    }
    assert!(
        !compute
            .report_migration("c", id, migration, &Stage::Sent)
            .await
            .unwrap()
    );
    assert!(
        !compute
            .report_migration("b", id, migration, &Stage::Sent)
            .await
            .unwrap()
    );
    cloud.tell(0, id, Stage::Sent).await;
    for (token, status) in [(USER, 403), (ADMIN, 400)] {
        assert_eq!(
            cloud
                .world
                .ask(token, "DELETE", &format!("/servers/{id}/migrations/{migration}"), None)
                .await
                .status,
            status
        );
    }
    assert!(cloud.row(id).await.is_on("a"));
    cloud.tell(1, id, Stage::Received).await;
    assert_eq!(
        cloud.desired(1, id).await.migration.unwrap().role,
        Role::Destination,
        "the source is not fenced yet"
    );
    assert_eq!(compute.tunnel_role("b", id, migration).await.unwrap(), None);
    cloud.sweep().await;
    assert_ne!(cloud.desired(0, id).await.wanted, Wanted::Deleted);
    cloud.assert_on(id, volume, "b", "ACTIVE").await;
    assert_eq!(
        cloud.migrations("migration_type=live-migration").await,
        json!(["completed"])
    );
}

#[tokio::test(start_paused = true)]
async fn unsuitable_destinations_and_states_are_refused() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.assert_refused(id, live(None), 409, "host a is too old").await;
    cloud.hosts[0].features.push("cpu=kvm/one".into());
    cloud.grow(&[("full", 0), ("other", 4), ("disabled", 4)]).await;
    cloud.hosts[1].features.push("cpu=kvm/one".into());
    cloud.poll(1).await;
    cloud.add_host("old", 4).await;
    cloud
        .world
        .compute
        .update_host("disabled", |host| host.disabled = true)
        .await
        .unwrap();
    for (host, status, words) in [
        ("x", 400, "not be found"),
        ("a", 400, "already on"),
        ("full", 400, "memory"),
        ("other", 400, "same CPU"),
        ("disabled", 400, "has disabled"),
        ("old", 409, "too old"),
    ] {
        cloud.assert_refused(id, live(Some(host)), status, words).await;
    }
    cloud
        .assert_refused(
            id,
            json!({ "os-migrateLive": { "host": null, "block_migration": false } }),
            400,
            "local disks",
        )
        .await;
    assert_eq!(cloud.act(USER, id, live(None)).await.status, 403);
    for (script, state) in [
        ("suspend .", "suspended"),
        ("resume . rescue .", "rescued"),
        ("unrescue . stop .", "stopped"),
    ] {
        cloud.run(id, script).await;
        cloud.assert_refused(id, live(None), 409, state).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_drain_moves_two_at_a_time_and_stops_no_server_unless_allowed() {
    let (mut cloud, suspended) = Cloud::with_server().await;
    let stopped = cloud.create().await;
    for _ in 0..3 {
        cloud.create().await;
    }
    cloud.run(suspended, ". suspend .").await;
    cloud.run(stopped, "stop .").await;
    cloud.hosts[0].features.push("cpu=kvm/one".into());
    cloud.grow(&[("b", 8)]).await;
    let compute = cloud.world.compute.clone();
    compute.drain("a", DrainRequest::default()).await.unwrap();
    cloud.pass(16, &[0, 1]).await;
    let status = compute.drain_status("a").await.unwrap();
    assert!(!status.draining && status.servers.iter().all(|one| one.state == MoveState::Stays));
    assert_eq!(
        (cloud.counts().await, cloud.row(stopped).await.shown_status()),
        (vec![4, 1], "SHUTOFF")
    );

    let request = DrainRequest {
        allow_restart: true,
        dry_run: false,
    };
    compute.drain("a", request).await.unwrap();
    cloud.pass(10, &[]).await;
    compute.cancel_drain("a").await.unwrap();
    cloud.pass(20, &[0, 1]).await;
    assert_eq!(cloud.counts().await, [2, 3]);
    compute.drain("a", request).await.unwrap();
    cloud.pass(16, &[0, 1]).await;
    assert_eq!((cloud.counts().await, cloud.hosts[1].running.len()), (vec![1, 4], 3));
}

#[tokio::test(start_paused = true)]
async fn balancing_makes_the_fewest_moves_at_its_rate_and_none_back() {
    let (mut cloud, _) = Cloud::with_server().await;
    for _ in 0..6 {
        cloud.create().await;
    }
    cloud.settle().await;
    cloud.grow(&[("b", 16)]).await;
    let compute = cloud.world.compute.clone();
    let balance = async |apply, moves_per_hour| {
        compute
            .balance(BalanceRequest { apply, moves_per_hour })
            .await
            .unwrap()
            .moves
            .len()
    };
    assert_eq!(balance(false, Some(60)).await, 3);
    cloud.pass(100, &[0, 1]).await;
    assert_eq!(cloud.counts().await, [6, 1]);
    assert_eq!(balance(true, Some(0)).await, 2);
    cloud.pass(20, &[0, 1]).await;
    assert_eq!(cloud.counts().await, [4, 3]);
    cloud.hosts[1].room.memory_mib = 3 * 512;
    cloud.poll(1).await;
    cloud.world.cluster.clock.advance_ms(2 * 86_400_000);
    assert_eq!(balance(false, None).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_shelved_server_frees_its_host_unless_its_snapshot_is_missing() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    let local = cloud.create().await;
    cloud.run(local, ". shelve").await;
    cloud.run(id, "shelve").await;
    cloud.grow(&[("b", 4)]).await;
    cloud.pass(10, &[0, 1]).await;
    assert_eq!(
        (cloud.counts().await, cloud.row(local).await.shown_status()),
        (vec![1, 0], "ERROR")
    );
    assert!(cloud.row(id).await.holding().unwrap().amounts.is_empty());
    cloud.assert_refused(id, body("start"), 409, "Unshelve it").await;
    assert_eq!(
        cloud.act(USER, id, json!({ "unshelve": { "host": "a" } })).await.status,
        403
    );
    let data = cloud.new_volume("p").await;
    cloud.attach(id, json!({ "volumeId": data })).await;
    cloud.sweep().await;
    assert_eq!(cloud.status(data).await, "in-use");
    cloud.detach(id, data).await;
    cloud.sweep().await;
    assert_eq!(cloud.status(data).await, "available");
    cloud.run(id, "unshelve").await;
    cloud.assert_on(id, volume, "b", "ACTIVE").await;
}

#[tokio::test(start_paused = true)]
async fn a_protected_server_restarts_after_the_lease_as_soon_as_it_fits() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    cloud.create().await;
    cloud.grow(&[("b", 0)]).await;
    cloud.protect(RestartMode::All).await;
    cloud.pass(70, &[0, 1]).await;
    let (compute, idle) = (
        cloud.world.compute.clone(),
        cloud.world.compute.ledger.all(b"", 1000).await.unwrap(),
    );
    assert_eq!(compute.restart_status().await.unwrap().not_absorbed, ["a"]);
    cloud.pass(70, &[0, 1]).await;
    assert_eq!(compute.ledger.all(b"", 1000).await.unwrap(), idle);
    cloud.pass(60, &[1]).await;
    assert!(compute.restart_status().await.unwrap().lost.is_empty());
    cloud.pass(20, &[1]).await;
    assert_eq!(compute.restart_status().await.unwrap().stranded.len(), 2);
    assert!(cloud.show(id).await["fault"].to_string().contains("512 MiB"));
    cloud.hosts[1].room.memory_mib = 4096;
    cloud.pass(10, &[1]).await;
    assert_eq!((cloud.counts().await, cloud.gets_lease(0).await), (vec![1, 1], false));
    cloud.assert_on(id, volume, "b", "ACTIVE").await;
    assert!(cloud.gets_lease(0).await);
}

#[tokio::test(start_paused = true)]
async fn nothing_restarts_without_the_hosts_confirmation_or_while_too_many_are_silent() {
    let (mut cloud, id, _) = Cloud::with_root_volume().await;
    cloud.grow(&[("b", 4), ("c", 4)]).await;
    cloud.protect(RestartMode::Property).await;
    cloud.pass(10, &[0, 1, 2]).await;
    let property = json!({ "metadata": { "HA_Enabled": "True" } });
    cloud
        .world
        .ask(USER, "PUT", &format!("/servers/{id}/metadata"), Some(property))
        .await;
    cloud.pass(120, &[1, 2]).await;
    assert_eq!(cloud.counts().await, [1, 0, 0]);
    cloud.pass(10, &[0, 1, 2]).await;
    cloud.pass(120, &[2]).await;
    assert_eq!(
        cloud.world.compute.restart_status().await.unwrap().undecided,
        ["a", "b"]
    );
    assert_eq!(cloud.counts().await, [1, 0, 0]);
    cloud.force_down("a", true).await;
    cloud.pass(10, &[2]).await;
    assert_eq!(cloud.counts().await, [0, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_complete_copy_of_local_disks_outlives_its_dead_source() {
    for evacuates_first in [false, true] {
        let (mut cloud, id) = Cloud::with_server().await;
        cloud.grow(&[("b", 16), ("c", 1)]).await;
        cloud.act(ADMIN, id, live(Some("b"))).await;
        cloud.tell(1, id, Stage::Received).await;
        cloud.force_down("a", true).await;
        if !evacuates_first {
            cloud.sweep().await;
            assert_eq!(cloud.row(id).await.task, None);
        }
        cloud.run(id, "evacuate").await;
        assert_eq!(cloud.desired(1, id).await.wanted, Wanted::Evacuated);
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_gets_its_lease_back_only_without_the_vms_that_were_evacuated() {
    let (mut cloud, id, _) = Cloud::with_root_volume().await;
    cloud.grow(&[("b", 4)]).await;
    cloud.force_down("a", true).await;
    cloud.run(id, "evacuate").await;
    cloud.pass(4, &[1]).await;
    cloud.run(id, "shelve").await;
    cloud.pass(8, &[1]).await;
    cloud.force_down("a", false).await;
    assert!(cloud.row(id).await.is_offloaded() && !cloud.gets_lease(0).await);
    cloud.converge().await;
    assert!(cloud.gets_lease(0).await);
}

#[tokio::test(start_paused = true)]
async fn a_drain_avoids_a_failed_destination_and_the_empty_host_is_never_lost() {
    let (mut cloud, id, _) = Cloud::with_root_volume().await;
    cloud.grow(&[("b", 4), ("c", 4)]).await;
    cloud.protect(RestartMode::All).await;
    cloud.world.compute.drain("a", DrainRequest::default()).await.unwrap();
    cloud.pass(6, &[]).await;
    let status = cloud.world.compute.drain_status("a").await.unwrap();
    assert!(
        status.servers[0].state == MoveState::Moving && status.servers[0].live,
        "{status:?}"
    );
    let failed = if cloud.row(id).await.destination() == Some("b") {
        1
    } else {
        2
    };
    cloud.tell(0, id, Stage::Failed { reason: "full".into() }).await;
    cloud.pass(12, &[0, 1, 2]).await;
    assert_eq!(cloud.counts().await[3 - failed], 1);
    cloud.pass(100, &[failed]).await;
    assert_eq!(cloud.counts().await[failed], 1);
}

#[tokio::test(start_paused = true)]
async fn a_host_cannot_cause_an_automatic_move_by_what_it_reports() {
    let (mut cloud, _) = Cloud::with_server().await;
    cloud.create().await;
    cloud.settle().await;
    cloud.grow(&[("b", 64)]).await;
    cloud.hosts[0].room = cloud.hosts[1].room;
    cloud.poll(0).await;
    let compute = cloud.world.compute.clone();
    let plan = async |moves_per_hour| {
        compute
            .balance(BalanceRequest {
                apply: false,
                moves_per_hour,
            })
            .await
            .unwrap()
            .moves
    };
    assert!(plan(Some(60)).await.is_empty());
    cloud.hosts[0].room.memory_mib = 1024;
    cloud.pass(100, &[0, 1]).await;
    assert_eq!(cloud.counts().await, [2, 0]);
    assert!(!plan(None).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_host_keeps_the_disk_of_a_shelved_server_for_a_week() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.run(id, "shelve").await;
    let image = cloud.row(id).await.shelf.unwrap().snapshot.unwrap();
    let compute = cloud.world.compute.clone();
    compute.images.activate_empty(image).await.unwrap();
    cloud.pass(10, &[0]).await;
    let row = cloud.row(id).await;
    assert!(row.is_offloaded());
    let earlier = row.shelf.unwrap().generation - 1;
    assert!(!compute.drop_copy("a", id, earlier).await.unwrap());
    for (days, is_active, wanted) in [
        (6, true, Wanted::Evacuated),
        (1, false, Wanted::Evacuated),
        (0, true, Wanted::Deleted),
    ] {
        cloud.world.images.active.lock().get_mut(&image).unwrap().active = is_active;
        cloud.world.cluster.clock.advance_ms(days * 86_400_000);
        compute.expire_shelved_copies().await.unwrap();
        assert_eq!(cloud.desired(0, id).await.wanted, wanted);
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_is_unshelved_from_its_image_if_the_copy_has_lost_its_disk() {
    const GONE: &str = "the VM's disk is missing from its host and will not be recreated";
    async fn falls_back(cloud: &mut Cloud, id: Uuid, reason: &str) -> bool {
        let (machine, reason) = (cloud.desired(0, id).await, reason.into());
        let failed = Event::Failed { reason, again: true };
        assert!(cloud.hosts[0].report(&machine, failed).await.accepted);
        cloud.desired(0, id).await.operation.is_some()
    }
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.run(id, "shelve").await;
    let image = cloud.row(id).await.shelf.unwrap().snapshot.unwrap();
    cloud.world.compute.images.activate_empty(image).await.unwrap();
    cloud.pass(10, &[0]).await;
    cloud.run(id, "unshelve").await;
    assert!(!falls_back(&mut cloud, id, "libvirt is down").await);
    assert!(falls_back(&mut cloud, id, GONE).await);
    cloud.fail_operation(id, Power::Stopped).await;
    cloud.run(id, "hard").await;
    assert!(falls_back(&mut cloud, id, GONE).await);
    assert_eq!(cloud.row(id).await.root_image().id, image);
    cloud.settle().await;
    assert_eq!(cloud.show(id).await["status"], "ACTIVE");
    assert!(!falls_back(&mut cloud, id, GONE).await);
}
