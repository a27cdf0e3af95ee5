//! What the owner of a damaged volume or snapshot sees.

use super::*;

const MARK: &str = r#"{"halo:damaged":"True"}"#;

impl World {
    async fn mark_damage(&self) {
        self.service.mark_damage(&mut Vec::new()).await.unwrap();
    }

    async fn damaged_names(&self) -> Vec<String> {
        let damaged = self.service.damaged().await.unwrap();
        damaged.into_iter().map(|item| item.name).collect()
    }

    /// The volumes `$v` and `$other`, and the snapshot `$s`, which shares the only written block with `$v`.
    async fn with_snapshot() -> Self {
        let world = Self::new().await;
        let create = r#"
            202 admin POST /volumes {"volume":{"size":1,"name":"v"}} -> $v
            202 admin POST /volumes {"volume":{"size":1}} -> $other"#;
        world.run(create).await;
        world.service.settle().await.unwrap();
        let data = block(1).repeat(8);
        world.open("$v").await.write(0, data.into()).await.unwrap();
        let snapshot = r#"202 admin POST /snapshots {"snapshot":{"volume_id":"$v","name":"s"}} -> $s"#;
        world.run(snapshot).await;
        world.service.settle().await.unwrap();
        world
    }
}

#[tokio::test(start_paused = true)]
async fn damage_is_shown_until_the_lost_blocks_are_overwritten_or_deleted() {
    let world = World::with_snapshot().await;
    let read = world.service.ledger.records_read();
    world.mark_damage().await;
    assert_eq!(
        world.service.ledger.records_read(),
        read,
        "no row is read without damage"
    );

    let (cluster, disk) = (&world.cluster, world.volume("$v").await.disk);
    let write = cluster.data.blobs(cluster.data.devices()[0]).await[0].id.write;
    let bucket = format!("disks-{}", disk.family % 16);
    cluster.mark_lost(store::VOLUME_PROJECT, &bucket, write).await;
    assert_eq!(world.damaged_names().await, ["v", "s"]);
    world.mark_damage().await;
    let script = format!(
        r#"200 admin GET /volumes/$v -> "metadata":{MARK} -> "status":"available"
           200 admin GET /snapshots/$s -> "metadata":{MARK}
           200 admin GET /snapshots/$s/metadata -> {MARK}
           200 admin GET /volumes/$other -> "metadata":{{}}
           200 admin GET /messages -> data is lost -> "resource_uuid":"$v"
           400 admin DELETE /messages/$v
           200 admin PUT /volumes/$v {{"volume":{{"metadata":{MARK}}}}}"#
    );
    world.run(&script).await;

    world.open("$v").await.zero(0, 8 * 4096).await.unwrap();
    world.mark_damage().await;
    let script = format!(
        r#"200 admin GET /volumes/$v -> "metadata":{{}}
           404 admin GET /messages/$v
           200 admin GET /snapshots/$s -> "metadata":{MARK}
           202 admin DELETE /snapshots/$s"#
    );
    world.run(&script).await;
    world.service.settle().await.unwrap();
    assert!(world.service.ledger.all(names::DAMAGED, 1).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_is_newer_than_the_restored_shard_of_its_disk_is_damaged() {
    let world = World::with_snapshot().await;
    let disk = world.service.snapshot(world.id("$s")).await.unwrap().unwrap().disk;
    world.service.disks.delete(disk).await.unwrap();
    let bucket = format!("disks-{}", disk.family % 16);
    world.cluster.mark_restored(store::VOLUME_PROJECT, &bucket).await;
    let mut examined = Vec::new();
    for _ in 0..2 {
        world.service.mark_damage(&mut examined).await.unwrap();
        world.run(&format!("200 admin GET /snapshots/$s -> {MARK}")).await;
    }
    assert_eq!(world.damaged_names().await, ["s"]);
}
