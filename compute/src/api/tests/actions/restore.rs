//! Tests of servers whose rows, attachments or volume blocks were rolled back.

use std::collections::BTreeMap;

use bytes::Bytes;
use compute_protocol::{ANSWER_PATH, Observed, REPORT_PATH, Reboots, Wanted, lease, plan};
use store::{RecordChange, RecordCondition};

use super::*;
use crate::Confirmed;
use crate::testing::audit;

type Bucket = (&'static str, &'static str);
const SERVERS: Bucket = (":compute", "machines");
const VOLUMES: Bucket = (":volume", "volumes");

struct Backup(Bucket, BTreeMap<Vec<u8>, Bytes>);

impl Cloud {
    async fn back_up(&self, (project, name): Bucket) -> Backup {
        let (store, cx) = (&self.world.cluster.store, self.world.cluster.request_of(project));
        let bucket = store.service_bucket(&cx, project, name).await.unwrap();
        let (records, more) = store.bucket_records(&cx, &bucket, b"", None, 1000).await.unwrap();
        assert!(!more);
        let records = records.into_iter().map(|(name, record)| (name, record.value));
        Backup((project, name), records.collect())
    }

    /// Registers all keys again, as `halo up` does for its host. That confirms nothing about VMs.
    async fn register_keys(&self) {
        let inventory = self.world.compute.inventory().await.unwrap();
        for (host, _) in inventory.hosts.values() {
            self.world.compute.add_host(&host.name, &host.key_sha256).await.unwrap();
        }
    }

    async fn restore(&self, backup: &Backup) {
        self.roll_back(backup).await;
        self.register_keys().await;
    }

    async fn roll_back(&self, backup: &Backup) {
        let ((project, name), records) = (backup.0, &backup.1);
        let Backup(_, mut lost) = self.back_up((project, name)).await;
        lost.retain(|name, _| !records.contains_key(name));
        let expect = RecordCondition::Any;
        let removals = lost.into_keys().map(|name| RecordChange::Remove { name, expect });
        let puts = records.clone().into_iter();
        let changes = removals.chain(puts.map(|(name, value)| RecordChange::Put { name, expect, value }));
        let (cluster, cx) = (&self.world.cluster, self.world.cluster.request_of(project));
        let bucket = cluster.store.service_bucket(&cx, project, name).await.unwrap();
        let changed = cluster.store.change_records(&cx, &bucket, changes.collect(), None);
        changed.await.unwrap();
        cluster.mark_restored(project, name).await;
    }

    async fn restore_blocks(&self, volume: Uuid) {
        let disk = self.cinder().volume(volume).await.unwrap().unwrap().disk;
        let bucket = format!("disks-{}", disk.family % 16);
        self.world.cluster.mark_restored(store::VOLUME_PROJECT, &bucket).await;
        self.register_keys().await;
    }

    /// The host says what it has of the VM, and gets all its assignments again.
    async fn survey(&mut self, host: usize, id: Uuid, has: Option<(u64, Power)>) {
        let observed = has.map(|(generation, power)| Observed {
            id,
            generation,
            power,
            reboots: Reboots::default(),
        });
        self.hosts[host].observed = Vec::from_iter(observed);
        self.hosts[host].machines.clear();
        self.hosts[host].revision = 0;
        self.poll(host).await;
    }

    async fn may_start(&mut self, host: usize, id: Uuid) -> bool {
        let machine = self.desired(host, id).await;
        self.hosts[host].report(&machine, Event::Starting).await.accepted
    }

    async fn sweep_restored(&self) {
        self.world.compute.sweep_restored(&mut Vec::new()).await.unwrap();
    }

    /// A server with a local disk that was evacuated from `a` to `b` after the backup, which is restored.
    async fn with_lost_evacuation() -> (Self, Uuid, Backup) {
        let (mut cloud, id) = Self::with_server().await;
        cloud.add_host("b", 16).await;
        let backup = cloud.back_up(SERVERS).await;
        cloud.force_down("a", true).await;
        cloud.run(id, "evacuate .").await;
        assert_eq!(cloud.hosts[1].running[&id], 2);
        cloud.restore(&backup).await;
        (cloud, id, backup)
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_gets_a_new_ticket_only_after_it_has_powered_the_vm_off() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    let mut tickets = Vec::new();
    for (before, after) in [("", "ACTIVE"), ("", "ACTIVE"), ("suspend .", "SHUTOFF")] {
        cloud.run(id, before).await;
        let old = cloud.desired(0, id).await;
        tickets.push(old.volumes[0].ticket.clone());
        cloud.restore_blocks(volume).await;
        cloud.world.compute.sync_volumes(id).await.unwrap();
        cloud.survey(0, id, Some((old.generation, Power::Paused))).await;
        cloud.sweep_restored().await;
        assert!(!cloud.hosts[0].report(&old, Event::Evacuated).await.accepted);
        let machine = cloud.desired(0, id).await;
        assert_eq!((machine.wanted, machine.volumes.len()), (Wanted::Evacuated, 0));
        assert!(!cloud.may_start(0, id).await);
        assert!(cloud.show(id).await["fault"].to_string().contains("restored"));

        cloud.assert_on(id, volume, "a", after).await;
        assert!(!tickets.contains(&cloud.desired(0, id).await.volumes[0].ticket));
        assert!(cloud.last_action(id).await["message"].to_string().contains("restored"));
        let row = cloud.row(id).await;
        cloud.sweep_restored().await;
        assert_eq!(cloud.row(id).await, row);
    }
}

#[tokio::test(start_paused = true)]
async fn a_vm_that_moved_after_the_backup_stays_on_its_new_host_in_any_order_of_polls() {
    for order in [[0, 1], [1, 0]] {
        let (mut cloud, id, backup) = Cloud::with_lost_evacuation().await;
        for _ in 0..2 {
            cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
            let has = [(1, Power::Stopped), (2, Power::Running)];
            cloud.survey(order[0], id, Some(has[order[0]])).await;
            assert_eq!(cloud.world.compute.awaited_hosts().await.unwrap().last().unwrap(), "b");
            cloud.survey(order[1], id, Some(has[order[1]])).await;
            cloud.poll(1).await;
            assert!(
                cloud.world.compute.awaited_hosts().await.unwrap().is_empty(),
                "{order:?}"
            );
            assert_eq!(cloud.desired(0, id).await.wanted, Wanted::Evacuated);
            assert!(!cloud.may_start(0, id).await && cloud.may_start(1, id).await);
            cloud.settle().await;
            let (row, shown) = (cloud.row(id).await, cloud.show(id).await);
            assert!(row.is_on("b") && row.copies == ["a"], "{row:?}");
            assert_eq!((&shown["status"], &shown["fault"]), (&json!("ACTIVE"), &Value::Null));
            audit(&cloud.world).await;
            cloud.restore(&backup).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_vm_starts_until_a_silent_host_is_forced_down_and_its_copy_then_loses() {
    let (mut cloud, id, _) = Cloud::with_lost_evacuation().await;
    cloud.force_down("b", true).await;
    // A declaration that is in the backup does not count.
    cloud.restore(&cloud.back_up(SERVERS).await).await;
    cloud.survey(0, id, Some((1, Power::Stopped))).await;
    assert!(!cloud.may_start(0, id).await);
    let fault = &cloud.world.get(ADMIN, &format!("/servers/{id}")).await.body["server"]["fault"];
    assert!(fault["details"].to_string().contains("Waiting for b."), "{fault}");

    cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
    assert!(!cloud.may_start(0, id).await);
    cloud.force_down("b", true).await;
    assert!(cloud.may_start(0, id).await);
    cloud.survey(1, id, Some((2, Power::Running))).await;
    assert_eq!(cloud.desired(1, id).await.wanted, Wanted::Evacuated);
    assert!(cloud.row(id).await.is_on("a"));
    audit(&cloud.world).await;
    assert!(cloud.world.compute.remove_copy("b", id).await.unwrap());
    assert!(cloud.desired(1, id).await.generation >= 2, "the host would ignore it");
}

#[tokio::test(start_paused = true)]
async fn a_vm_that_may_have_moved_to_a_host_which_joined_after_the_backup_starts_only_after_a_confirmation() {
    let (mut cloud, id) = Cloud::with_server().await;
    assert!(!cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap());
    // The confirmation of one restore does not count for the next.
    for (has, too_little, enough) in [
        (None, Confirmed::Stopped, Confirmed::All),
        (Some((1, Power::Stopped)), Confirmed::Nothing, Confirmed::Stopped),
    ] {
        cloud.restore(&cloud.back_up(SERVERS).await).await;
        cloud.survey(0, id, has).await;
        assert!(cloud.world.compute.awaited_hosts().await.unwrap().is_empty());
        assert!(cloud.world.compute.confirm_restore(too_little).await.unwrap());
        assert!(!cloud.may_start(0, id).await);
        assert_eq!(cloud.world.compute.waiting_vms().await.unwrap(), [id]);
        let fault = &cloud.world.get(ADMIN, &format!("/servers/{id}")).await.body["server"]["fault"];
        assert!(fault["details"].to_string().contains("confirm-restore"), "{fault}");
        let new = cloud.create().await;
        assert!(cloud.may_start(0, new).await, "it was created after the restore");

        assert!(cloud.world.compute.confirm_restore(enough).await.unwrap());
        assert!(cloud.world.compute.waiting_vms().await.unwrap().is_empty());
        assert!(cloud.may_start(0, id).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_hard_reboot_works_although_the_host_has_done_more_than_the_row_knows() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.restore(&cloud.back_up(SERVERS).await).await;
    cloud.hosts[0].observed = vec![Observed {
        id,
        generation: 1,
        power: Power::Running,
        reboots: Reboots { soft: 0, hard: 5 },
    }];
    assert_eq!(
        cloud.hosts[0].poll().await.revision,
        0,
        "the host must ask for everything"
    );
    cloud.run(id, "hard").await;
    assert_eq!(cloud.desired(0, id).await.reboots.hard, 6);
}

#[tokio::test(start_paused = true)]
async fn a_volume_follows_its_server_when_only_one_service_has_lost_a_migration() {
    for (bucket, host, status) in [(SERVERS, "a", "ACTIVE"), (VOLUMES, "b", "VERIFY_RESIZE")] {
        let (mut cloud, id, volume) = Cloud::with_root_volume().await;
        cloud.add_host("b", 16).await;
        let backup = cloud.back_up(bucket).await;
        cloud.run(id, "migrate").await;
        cloud.assert_on(id, volume, "b", "VERIFY_RESIZE").await;
        cloud.restore(&backup).await;
        cloud.survey(0, id, None).await;
        cloud.survey(1, id, None).await;
        cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
        cloud.sweep_restored().await;
        assert!(cloud.row(id).await.awaits_power_off());
        cloud.assert_on(id, volume, host, status).await;
    }
}

#[tokio::test(start_paused = true)]
async fn attachments_that_the_volume_service_has_lost_or_regained_follow_the_servers() {
    let (mut cloud, id) = Cloud::with_server().await;
    let (detached, attached) = (cloud.new_volume("p").await, cloud.new_volume("p").await);
    cloud.attach(id, json!({ "volumeId": detached })).await;
    cloud.converge().await;
    let backup = cloud.back_up(VOLUMES).await;
    cloud.detach(id, detached).await;
    cloud.attach(id, json!({ "volumeId": attached })).await;
    cloud.converge().await;
    cloud.restore(&backup).await;
    cloud.survey(0, id, None).await;
    cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
    cloud.sweep_restored().await;
    cloud.assert_on(id, attached, "a", "ACTIVE").await;
    assert_eq!(cloud.status(detached).await, "available");
}

#[tokio::test(start_paused = true)]
async fn failed_starts_on_the_old_host_do_not_outrank_the_vm_that_runs() {
    let (mut cloud, id, _) = Cloud::with_lost_evacuation().await;
    cloud.survey(0, id, None).await;
    for _ in 0..3 {
        let (machine, reason) = (cloud.desired(0, id).await, "the disk is missing".into());
        let failed = Event::Failed { reason, again: true };
        assert!(cloud.hosts[0].report(&machine, failed).await.accepted);
    }
    cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
    cloud.survey(1, id, Some((2, Power::Running))).await;
    assert_eq!(cloud.desired(1, id).await.wanted, Wanted::Running);
    cloud.settle().await;
    assert_eq!(cloud.show(id).await["status"], "ACTIVE");
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_host_cannot_claim_a_vm_that_runs_elsewhere_or_after_it_has_joined_the_restored_cluster() {
    for (claimant, on_a, generation) in [
        (1, Power::Running, 99),
        (2, Power::Stopped, 99),
        (1, Power::Stopped, u64::MAX),
    ] {
        let (mut cloud, id, _) = Cloud::with_lost_evacuation().await;
        cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
        cloud.hosts.push(cloud.world.host("c", 16).await);
        cloud.survey(0, id, Some((1, on_a))).await;
        assert_eq!(
            cloud.world.compute.awaited_hosts().await.unwrap(),
            ["b"],
            "c has never polled"
        );
        cloud.survey(claimant, id, Some((generation, Power::Stopped))).await;
        let row = cloud.row(id).await;
        assert!(row.is_on("a") && row.placement.unwrap().generation <= 100);
        let told = cloud.hosts[claimant].machines.get(&id);
        assert!(told.is_none_or(|machine| machine.wanted == Wanted::Evacuated));
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_that_was_unshelved_after_the_backup_keeps_its_vm() {
    for is_offloaded in [false, true] {
        let (mut cloud, id, _) = Cloud::with_root_volume().await;
        cloud.run(id, "shelve .").await;
        cloud.sweep().await;
        if is_offloaded {
            cloud.converge().await;
        }
        let backup = cloud.back_up(SERVERS).await;
        cloud.run(id, ". unshelve").await;
        cloud.converge().await;
        cloud.restore(&backup).await;
        cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
        cloud
            .survey(0, id, Some((cloud.hosts[0].running[&id], Power::Running)))
            .await;
        assert_ne!(cloud.desired(0, id).await.wanted, Wanted::Deleted);
        cloud.converge().await;
        assert!(cloud.row(id).await.is_on("a") && cloud.hosts[0].running.contains_key(&id));
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_host_cannot_claim_a_shelved_server_after_the_survey() {
    let (mut cloud, id, _) = Cloud::with_root_volume().await;
    cloud.run(id, "shelve").await;
    cloud.pass(10, &[0]).await;
    cloud.add_host("b", 16).await;
    cloud.restore(&cloud.back_up(SERVERS).await).await;
    cloud.force_down("b", true).await;
    cloud.survey(0, id, None).await;
    assert!(cloud.world.compute.awaited_hosts().await.unwrap().is_empty());
    cloud.survey(1, id, Some((99, Power::Running))).await;
    let (row, told) = (cloud.row(id).await, cloud.desired(1, id).await);
    assert!(row.is_offloaded() && row.copies == ["b"], "{row:?}");
    assert_eq!((told.wanted, told.volumes.len()), (Wanted::Evacuated, 0));
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_host_that_was_removed_after_the_backup_cannot_claim_a_stopped_or_shelved_server() {
    for is_shelved in [false, true] {
        let (mut cloud, id, _) = Cloud::with_root_volume().await;
        if is_shelved {
            cloud.run(id, "shelve").await;
            cloud.pass(10, &[0]).await;
        }
        cloud.add_host("b", 16).await;
        // This host stays silent, which keeps the survey open.
        cloud.add_host("c", 16).await;
        // The restored rows are the same whether or not `b` was removed in the lost changes.
        cloud.restore(&cloud.back_up(SERVERS).await).await;
        cloud.world.compute.confirm_restore(Confirmed::Stopped).await.unwrap();
        cloud.survey(0, id, (!is_shelved).then_some((1, Power::Stopped))).await;
        cloud.survey(1, id, Some((99, Power::Running))).await;
        assert!(!cloud.row(id).await.is_on("b") && cloud.hosts[1].machines.is_empty());
        assert_eq!(cloud.world.compute.waiting_vms().await.unwrap(), [id]);

        cloud.force_down("b", true).await;
        cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
        cloud.survey(1, id, Some((99, Power::Running))).await;
        assert!(!cloud.row(id).await.is_on("b"));
        assert_eq!(cloud.world.compute.awaited_hosts().await.unwrap(), ["c"]);
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_restored_key_gets_nothing_until_the_restore_is_confirmed() {
    let (mut cloud, id) = Cloud::with_server().await;
    let compute = cloud.world.compute.clone();
    // The confirmation of one restore does not count for the next.
    for _ in 0..2 {
        cloud.roll_back(&cloud.back_up(SERVERS).await).await;
        compute.confirm_restore(Confirmed::Stopped).await.unwrap();
        cloud.survey(0, id, Some((1, Power::Running))).await;
        assert!(cloud.hosts[0].machines.is_empty());
        for path in [REPORT_PATH, ANSWER_PATH, plan::PATH, lease::PATH] {
            assert_eq!(cloud.hosts[0].send::<()>(path, &()).await.unwrap_err(), 503, "{path}");
        }
        assert_eq!(compute.awaited_hosts().await.unwrap(), ["a"]);

        compute.confirm_restore(Confirmed::All).await.unwrap();
        assert_eq!(cloud.desired(0, id).await.wanted, Wanted::Running);
        assert!(compute.awaited_hosts().await.unwrap().is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_confirmation_leaves_out_a_host_that_is_forced_down() {
    let (mut cloud, id, backup) = Cloud::with_lost_evacuation().await;
    let compute = cloud.world.compute.clone();
    cloud.roll_back(&backup).await;
    cloud.survey(0, id, Some((1, Power::Running))).await;
    cloud.force_down("a", true).await;
    for _ in 0..2 {
        compute.confirm_restore(Confirmed::All).await.unwrap();
        cloud.poll(0).await;
        assert!(cloud.hosts[0].machines.is_empty());
    }
    cloud.survey(1, id, Some((2, Power::Running))).await;
    assert!(cloud.row(id).await.is_on("b"), "what a reports does not count");
    assert_eq!(cloud.desired(0, id).await.wanted, Wanted::Evacuated);

    cloud.force_down("a", false).await;
    assert_eq!(compute.awaited_hosts().await.unwrap(), ["a"]);
    compute.confirm_restore(Confirmed::All).await.unwrap();
    assert!(compute.awaited_hosts().await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_host_that_was_left_out_stays_out_after_the_next_restore() {
    let (mut cloud, id) = Cloud::with_server().await;
    let compute = cloud.world.compute.clone();
    cloud.roll_back(&cloud.back_up(SERVERS).await).await;
    cloud.force_down("a", true).await;
    compute.confirm_restore(Confirmed::All).await.unwrap();

    cloud.roll_back(&cloud.back_up(SERVERS).await).await;
    compute.confirm_restore(Confirmed::All).await.unwrap();
    cloud.survey(0, id, Some((1, Power::Running))).await;
    assert!(cloud.hosts[0].machines.is_empty());

    cloud.force_down("a", false).await;
    compute.confirm_restore(Confirmed::All).await.unwrap();
    assert_eq!(cloud.desired(0, id).await.wanted, Wanted::Running);
}

#[tokio::test(start_paused = true)]
async fn a_vm_that_returned_to_a_host_with_its_old_copy_runs_while_the_claim_waits() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.add_host("b", 16).await;
    cloud.force_down("a", true).await;
    cloud.run(id, "evacuate .").await;
    cloud.restore(&cloud.back_up(SERVERS).await).await;
    cloud.survey(1, id, None).await;
    cloud.survey(0, id, Some((9, Power::Running))).await;
    assert!(cloud.hosts[0].machines.is_empty());
    cloud.force_down("a", true).await;
    assert_eq!(cloud.desired(0, id).await.wanted, Wanted::Evacuated);
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_revoked_host_cannot_keep_an_unshelved_server_from_its_host() {
    let (mut cloud, id, _) = Cloud::with_root_volume().await;
    cloud.run(id, "shelve").await;
    cloud.pass(10, &[0]).await;
    cloud.add_host("b", 16).await;
    cloud.roll_back(&cloud.back_up(SERVERS).await).await;
    cloud.force_down("b", true).await;
    cloud.survey(1, id, Some((99, Power::Running))).await;
    cloud.world.compute.confirm_restore(Confirmed::All).await.unwrap();
    cloud.survey(0, id, Some((50, Power::Running))).await;
    assert!(cloud.row(id).await.is_on("a"));
    assert_eq!(cloud.desired(1, id).await.wanted, Wanted::Evacuated);
}
