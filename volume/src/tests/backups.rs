//! Backups, restores and schedules, with a bucket in memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::BoxFuture;
use openstack::Refusal;
use openstack::testing::PROJECT;
use parking_lot::Mutex;
use uuid::Uuid;
use volume_backup::testing::MemoryBucket;
use volume_backup::{Address, Error};

use super::{World, block};
use crate::{Backup, Consistency, Import, Location, ServerDescription, Servers};

pub(super) const SERVER: Uuid = Uuid::from_u128(77);
const DAY_MINUTES: u64 = 24 * 60;

#[derive(Default)]
pub(super) struct Guest {
    volumes: Mutex<Vec<Uuid>>,
    thaws_early: AtomicBool,
}

impl Servers for Guest {
    fn describe(&self, server: Uuid) -> BoxFuture<'_, Result<Option<ServerDescription>, Refusal>> {
        let found = ServerDescription {
            project: PROJECT.into(),
            name: "db".into(),
            volumes: self.volumes.lock().clone(),
            settings: 1.into(),
            obstacle: None,
        };
        Box::pin(async move { Ok((server == SERVER).then_some(found)) })
    }

    fn quiesced<'a>(
        &'a self,
        _: Uuid,
        capture: BoxFuture<'a, Result<(), Refusal>>,
    ) -> BoxFuture<'a, Result<Consistency, Refusal>> {
        Box::pin(async move {
            capture.await?;
            match self.thaws_early.load(Ordering::Relaxed) {
                true => Err(Refusal::Conflict("thawed".into())),
                false => Ok(Consistency::Frozen),
            }
        })
    }
}

fn location(name: &str, key: &str, lock_days: Option<u32>) -> Location {
    let address = Address::Remote {
        remote: "r".into(),
        bucket: "b".into(),
    };
    Location {
        name: name.into(),
        address,
        folder: name.into(),
        key: Some(key.repeat(64)),
        lock_days,
        read_only: false,
    }
}

impl World {
    pub(super) async fn add_location(&self) -> MemoryBucket {
        let bucket = MemoryBucket::default();
        self.service.set_connector(Arc::new(bucket.clone()));
        self.service.set_servers(Arc::<Guest>::downgrade(&self.guest));
        self.service
            .add_backup_location(location("far", "a", None), false)
            .await
            .unwrap();
        bucket
    }

    async fn run_with_jobs(&self, script: &str) {
        for line in script.trim().lines() {
            self.run(line).await;
            self.service.settle().await.unwrap();
            self.service.settle().await.unwrap();
        }
    }

    /// Writes to the start of each of the first mebibytes.
    async fn fill(&self, volume: &str, bytes: &[u8]) {
        let disk = self.open(volume).await;
        for (at, byte) in (0..).zip(bytes) {
            disk.write(at << 20, block(*byte)).await.unwrap();
        }
    }

    async fn assert_data(&self, volume: &str, bytes: &[u8]) {
        let disk = self.open(volume).await;
        for (at, byte) in (0..).zip(bytes) {
            assert!(disk.read(at << 20, 4096).await.unwrap() == block(*byte), "MiB {at}");
        }
    }

    async fn pass_minutes(&self, minutes: u64) {
        self.cluster.clock.advance_ms(minutes * 60_000);
        for _ in 0..2 {
            self.service.run_schedules().await.unwrap();
            self.service.settle().await.unwrap();
        }
    }

    async fn backups(&self) -> Vec<Backup> {
        self.service
            .first_rows(&crate::names::project_index(PROJECT, "backup"), 100)
            .await
            .unwrap()
    }
}

/// `$v` has the data 1, 2, 3 and the backup `$full`.
async fn backed_up() -> (World, MemoryBucket) {
    let world = World::new().await;
    let bucket = world.add_location().await;
    world
        .run(r#"202 owner POST /volumes {"volume": {"size": 2, "metadata": {"k": "kept"}}} -> $v"#)
        .await;
    world.fill("$v", &[1, 2, 3]).await;
    let script = r#"
        400 owner POST /backups {"backup": {"volume_id": "$v", "incremental": true}} -> No backups available
        400 owner POST /backups {"backup": {"volume_id": "$v", "container": "fra"}} -> location: far
        202 owner POST /backups {"backup": {"volume_id": "$v"}} -> $full
        400 owner DELETE /volumes/$v -> being backed up
        400 owner DELETE /backups/$full -> creating
        400 owner POST /backups/$full/restore {"restore": {}} -> creating"#;
    world.run(script).await;
    world.service.settle().await.unwrap();
    (world, bucket)
}

#[tokio::test(start_paused = true)]
async fn an_incremental_has_only_the_changes_and_outlives_its_parent_and_volume() {
    let (world, bucket) = backed_up().await;
    let family = world.volume("$v").await.disk;
    world.fill("$v", &[0, 5]).await;
    world
        .run(r#"202 owner POST /backups {"backup": {"volume_id": "$v", "incremental": true}} -> $next"#)
        .await;
    world.fill("$v", &[9; 4]).await;
    *bucket.fault.lock() = Some((2, Error::Unavailable("cut".into())));
    world.run_with_jobs("202 owner DELETE /backups/$full").await;
    *bucket.fault.lock() = None;
    let script = r#"
        200 owner GET /backups/$next -> creating
        200 owner GET /backups/$next -> available -> "is_incremental":true -> "halo:bytes":"4182"
        404 owner GET /backups/$full
        202 owner POST /backups/$next/restore {"restore": {"volume_id": "$v"}}"#;
    world.run_with_jobs(script).await;
    world.assert_data("$v", &[0, 5, 3, 0]).await;
    let script = r#"
        202 owner DELETE /volumes/$v
        202 owner POST /volumes {"volume": {"backup_id": "$next"}} -> $new
        200 owner GET /volumes/$new -> available -> kept -> "backup_id":"$next""#;
    world.run_with_jobs(script).await;
    assert!(world.service.disks.is_alone(family).await.unwrap());
    world.assert_data("$new", &[0, 5, 3, 0]).await;
    world.run_with_jobs("202 owner DELETE /backups/$next").await;
    assert_eq!(bucket.objects.lock().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_failed_restore_changes_no_data_and_the_next_backup_is_full() {
    let (world, bucket) = backed_up().await;
    world.fill("$v", &[7]).await;
    bucket
        .objects
        .lock()
        .retain(|_, versions| versions[&0].as_ref().unwrap().len() < 4096);
    let script = r#"
        202 owner POST /volumes {"volume": {"size": 1}} -> $small
        400 owner POST /backups/$full/restore {"restore": {"volume_id": "$small"}} -> too small
        202 stranger POST /volumes {"volume": {"size": 2}} -> $foreign
        404 owner POST /backups/$full/restore {"restore": {"volume_id": "$foreign"}}
        400 admin POST /backups/$full/restore {"restore": {"volume_id": "$foreign"}}
        400 admin POST /volumes {"volume": {"backup_id": "$full"}} -> Log in
        404 stranger POST /volumes {"volume": {"backup_id": "$full"}}
        202 owner POST /volumes {"volume": {"backup_id": "$full"}} -> $new
        200 owner GET /volumes/$new -> "status":"error"
        202 owner POST /backups/$full/restore {"restore": {"volume_id": "$v"}}
        200 owner GET /volumes/$v -> error_restoring
        200 owner GET /messages/$v -> is missing
        202 admin POST /volumes/$v/action {"os-reset_status": {"status": "available"}}
        202 owner POST /backups {"backup": {"volume_id": "$v", "incremental": true}} -> $next
        200 owner GET /backups/$next -> available -> "is_incremental":false
        200 owner GET /backups/$full -> "status":"error"
        202 admin@3.64 POST /backups/$full/action {"os-force_delete": {}}"#;
    world.run_with_jobs(script).await;
    world.assert_data("$v", &[7, 2, 3]).await;
}

#[tokio::test(start_paused = true)]
async fn another_cluster_restores_from_the_bucket_and_deletes_objects_only_as_their_owner() {
    let ((old, bucket), world) = (backed_up().await, World::new().await);
    let (service, id) = (&world.service, old.id("$full"));
    service.set_connector(Arc::new(bucket.clone()));
    assert!(
        service
            .add_backup_location(location("far", "b", None), false)
            .await
            .is_err()
    );
    service
        .add_backup_location(location("far", "a", None), false)
        .await
        .unwrap();
    for (own, objects) in [(false, 4), (true, 1)] {
        assert_eq!(
            service
                .import_backups(
                    "far",
                    &Import {
                        own,
                        ..Import::default()
                    }
                )
                .await
                .unwrap()
                .imported,
            [id]
        );
        world
            .run(&format!(
                r#"202 owner POST /volumes {{"volume": {{"backup_id": "{id}"}}}} -> $new"#
            ))
            .await;
        world
            .run_with_jobs(&format!(
                "400 owner DELETE /backups/{id} -> restoring\n202 owner DELETE /backups/{id}"
            ))
            .await;
        world.assert_data("$new", &[1, 2, 3]).await;
        assert_eq!(bucket.objects.lock().len(), objects);
    }
}

#[tokio::test(start_paused = true)]
async fn an_incremental_relies_only_on_objects_that_are_locked_long_enough() {
    let (world, _) = backed_up().await;
    world
        .service
        .add_backup_location(location("locked", "a", Some(30)), true)
        .await
        .unwrap();
    for (days, is_incremental) in [(0, false), (6, true), (2, false)] {
        world.pass_minutes(days * DAY_MINUTES).await;
        let script = r#"
            202 owner POST /backups {"backup": {"volume_id": "$v", "incremental": true}} -> $b
            400 owner DELETE /backups/$b -> is locked until"#;
        world.run_with_jobs(script).await;
        assert_eq!(
            world
                .service
                .get::<Backup>(world.id("$b"))
                .await
                .unwrap()
                .row
                .is_incremental(),
            is_incremental
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_schedule_keeps_its_newest_complete_runs_while_later_ones_fail() {
    let (world, bucket) = backed_up().await;
    let script = r#"
        202 owner POST /volumes {"volume": {"size": 1}} -> $log
        413 owner POST /backup-schedules {"backup_schedule": {"volume_id": "$v", "interval_minutes": 60, "keep": 10}} -> 11 backups
        400 owner POST /backup-schedules {"backup_schedule": {"server_id": "$server", "interval_minutes": 60, "keep": 0}}
        200 owner POST /backup-schedules {"backup_schedule": {"server_id": "$server", "interval_minutes": 60, "keep": 2}}"#;
    world.run(script).await;
    *world.guest.volumes.lock() = vec![world.id("$v"), world.id("$log")];
    for (minutes, count) in [(1, 3), (0, 3), (60, 5), (60, 5)] {
        world.pass_minutes(minutes).await;
        assert_eq!(world.backups().await.len(), count);
    }
    let kept = Vec::from_iter(world.backups().await.iter().map(|backup| backup.id));
    assert!(world.service.overdue_backups().await.unwrap().is_empty());
    *bucket.fault.lock() = Some((0, Error::Refused("full".into())));
    for reason in ["full", "thawed"] {
        world.pass_minutes(60).await;
        world
            .run(&format!("200 owner GET /backup-schedules/$server -> {reason}"))
            .await;
        assert_eq!(
            Vec::from_iter(world.backups().await.iter().map(|backup| backup.id)),
            kept
        );
        *bucket.fault.lock() = None;
        world.guest.thaws_early.fetch_xor(true, Ordering::Relaxed);
    }
    assert_eq!(world.service.overdue_backups().await.unwrap().len(), 1);
    world.pass_minutes(10).await;
    world.run("200 owner GET /backup-schedules -> active").await;
}
