//! Migration and evacuation of servers with volumes.

use compute_protocol::Wanted;

use super::*;

impl Cloud {
    /// Asserts the server's status, and that only `host` has the VM and may open the volume.
    pub(super) async fn assert_on(&mut self, id: Uuid, volume: Uuid, host: &str, status: &str) {
        self.converge().await;
        self.settle().await;
        let having = self.hosts.iter().filter(|agent| agent.machines.contains_key(&id));
        assert_eq!(having.map(|agent| &agent.name).collect::<Vec<_>>(), [host]);
        assert_eq!(
            (self.writer(volume).await.as_str(), self.status(volume).await),
            (host, "in-use")
        );
        assert_eq!(
            (&self.show(id).await["status"], self.row(id).await.task),
            (&json!(status), None)
        );
    }

    pub(super) async fn writer(&self, volume: Uuid) -> String {
        let volume = self.cinder().volume(volume).await.unwrap().unwrap();
        volume.attachment.unwrap().host.unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn a_migration_waits_for_the_shutdown_and_can_be_reverted() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    cloud
        .assert_refused(id, body("migrate"), 400, "needs another host")
        .await;
    cloud.add_host("b", 16).await;
    assert_eq!(cloud.act(USER, id, body("migrate")).await.status, 403);
    cloud.run(id, "migrate").await;
    cloud.sweep().await;
    assert_eq!(
        (cloud.desired(0, id).await.wanted, cloud.writer(volume).await.as_str()),
        (Wanted::Stopped, "a")
    );
    cloud.assert_on(id, volume, "b", "VERIFY_RESIZE").await;
    cloud.run(id, "revert").await;
    cloud.assert_on(id, volume, "a", "ACTIVE").await;
    cloud.run(id, "stop . migrate").await;
    cloud.converge().await;
    cloud.run(id, "confirm").await;
    cloud.assert_on(id, volume, "b", "SHUTOFF").await;
    assert_eq!(
        cloud.migrations("migration_type=migration").await,
        json!(["confirmed", "reverted"])
    );
}

#[tokio::test(start_paused = true)]
async fn a_migration_that_loses_its_destination_restarts_the_server() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    cloud.add_host("b", 16).await;
    cloud.run(id, "migrate").await;
    cloud.force_down("b", true).await;
    cloud.assert_on(id, volume, "a", "ACTIVE").await;
    assert!(cloud.hosts[0].running.contains_key(&id));
    assert_eq!(cloud.migrations("").await, json!(["error"]));
}

#[tokio::test(start_paused = true)]
async fn an_evacuated_server_returns_to_a_host_only_after_its_old_vm_is_gone() {
    let (mut cloud, id, volume) = Cloud::with_root_volume().await;
    cloud.add_host("b", 16).await;
    cloud.force_down("a", true).await;
    cloud.assert_refused(id, body("migrate"), 409, "host is down").await;
    cloud.run(id, "evacuate").await;
    assert_eq!(cloud.writer(volume).await, "b");
    let machine = cloud.desired(1, id).await;
    cloud.hosts[1].make(&machine).await;
    cloud.force_down("a", false).await;
    cloud.assert_refused(id, body("migrate"), 400, "No valid host").await;
    cloud.assert_on(id, volume, "b", "ACTIVE").await;
    cloud.run(id, "migrate").await;
    cloud.assert_on(id, volume, "a", "VERIFY_RESIZE").await;
}

#[tokio::test(start_paused = true)]
async fn a_server_with_a_local_disk_keeps_its_copy_and_takes_its_volumes() {
    let (mut cloud, id) = Cloud::with_server().await;
    cloud.add_host("b", 16).await;
    let (taken, freed) = (cloud.new_volume("p").await, cloud.new_volume("p").await);
    for volume in [taken, freed] {
        cloud.attach(id, json!({ "volumeId": volume })).await;
    }
    cloud.converge().await;
    cloud.assert_refused(id, body("migrate"), 409, "too old").await;
    cloud.force_down("a", true).await;
    cloud.detach(id, freed).await;
    cloud.sweep().await;
    assert_eq!(cloud.status(freed).await, "available");
    cloud.run(id, "evacuate").await;
    cloud.converge().await;
    assert_eq!(cloud.writer(taken).await, "b");
    assert_eq!(cloud.row(id).await.copies, ["a"]);
}
