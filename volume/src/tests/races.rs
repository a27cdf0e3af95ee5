//! Tests of concurrent requests, and of processes that crash between two steps.

use std::time::Duration;

use futures::future::join_all;
use identity::token::TokenContext;
use openstack::Refusal;
use openstack::testing::{PROJECT, within};
use tokio::time::{sleep, timeout};
use uuid::Uuid;
use volume_disk::DiskError;

use super::{World, block};
use crate::{AttachStatus, Deletion, NewSnapshot, NewVolume, Source, State, Volume, names};

/// How long a shard takes to respond, in simulated time.
const STEP: Duration = Duration::from_millis(10);
const NEW: Uuid = Uuid::from_u128(1);
const SERVER: Uuid = Uuid::from_u128(2);

async fn world_with_volume() -> (World, Uuid) {
    let world = World::new().await;
    world
        .run(r#"202 owner POST /volumes {"volume": {"size": 1}} -> $v"#)
        .await;
    world.open("$v").await.write(0, block(1)).await.unwrap();
    world.cluster.metadata.set_delay(STEP);
    world.ids.lock().insert("$new".into(), NEW.to_string());
    let id = world.id("$v");
    (world, id)
}

async fn prepare_clone(world: &World, source: Uuid) -> Volume {
    let caller = TokenContext::vouched("owner", within(PROJECT), &["member", "reader"]);
    let new = NewVolume {
        source: Source::Volume(source),
        ..NewVolume::default()
    };
    world.service.prepare_volume(&caller, NEW, new).await.unwrap()
}

/// Runs a request up to its `commits`-th entry; whether it ended before. Dropping it then is the death of its process.
async fn run_until<T>(world: &World, commits: usize, request: impl Future<Output = Result<T, Refusal>>) -> bool {
    let last = world.cluster.metadata.commands().len() + commits;
    let mut request = Box::pin(request);
    while world.cluster.metadata.commands().len() < last {
        if let Ok(result) = timeout(STEP / 4, &mut request).await {
            result.unwrap();
            return true;
        }
    }
    false
}

async fn let_another_process_take_over(world: &World) {
    let jobs = tokio::spawn(world.service.clone().run_jobs());
    sleep(Duration::from_secs(40)).await;
    jobs.abort();
    assert_eq!(world.service.ledger.all(names::JOBS, 1).await.unwrap(), []);
}

#[tokio::test(start_paused = true)]
async fn of_20_requests_at_once_only_the_allowed_number_succeeds() {
    let (world, _) = world_with_volume().await;
    world
        .run(r#"200 admin PUT /os-quota-sets/$project {"quota_set": {"volumes": 4}}"#)
        .await;
    for (who, request, allowed, refusal) in [
        ("owner", r#"POST /volumes {"volume": {"size": 1}}"#, 3, 413),
        (
            "owner",
            r#"POST /volumes/$v/action {"os-extend": {"new_size": 2}}"#,
            1,
            400,
        ),
        (
            "admin",
            r#"POST /attachments {"attachment": {"volume_uuid": "$v"}}"#,
            1,
            400,
        ),
    ] {
        let responses = join_all((0..20).map(|_| world.send(who, request))).await;
        let refused: Vec<_> = responses
            .iter()
            .map(|(status, _)| *status)
            .filter(|status| *status >= 300)
            .collect();
        assert_eq!(refused, vec![refusal; 20 - allowed], "{request}");
    }
    world
        .run(r#"200 owner GET /limits -> "totalVolumesUsed":4 -> "totalGigabytesUsed":5"#)
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_request_that_dies_after_any_entry_is_finished() {
    for commits in 1.. {
        let (world, id) = world_with_volume().await;
        let service = &world.service;
        run_until(&world, commits, service.extend_volume(id, 2, false)).await;
        let_another_process_take_over(&world).await;
        assert_eq!(world.open("$v").await.size(), 2 << 30);

        let (clone, snapshot) = (prepare_clone(&world, id).await, Uuid::from_u128(3));
        run_until(&world, commits, service.create_volume(&clone)).await;
        run_until(
            &world,
            commits,
            service.create_snapshot(snapshot, id, NewSnapshot::default()),
        )
        .await;
        let disks = [
            world.volume("$v").await.disk,
            service.snapshot(snapshot).await.unwrap().unwrap().disk,
        ];
        let ended = run_until(
            &world,
            commits,
            service.delete_volume(
                id,
                Deletion {
                    cascade: true,
                    force: false,
                },
            ),
        )
        .await;
        let_another_process_take_over(&world).await;
        for disk in disks {
            assert_eq!(service.disks.info(disk).await.err(), Some(DiskError::NotFound));
        }
        service.create_volume(&clone).await.unwrap();
        assert_eq!(world.open("$new").await.read(0, 4096).await.unwrap(), block(1));
        world.run("202 owner DELETE /volumes/$new").await;
        world.assert_no_records().await;
        if ended {
            return assert!(commits > 4);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_is_neither_extended_nor_removed_while_it_is_copied() {
    let (world, id) = world_with_volume().await;
    let service = &world.service;
    run_until(&world, 1, service.create_snapshot(SERVER, id, NewSnapshot::default())).await;
    world
        .run(r#"400 owner POST /volumes/$v/action {"os-extend": {"new_size": 2}} -> while a snapshot"#)
        .await;
    run_until(&world, 1, service.create_volume(&prepare_clone(&world, id).await)).await;
    world
        .run("202 owner DELETE /volumes/$v?cascade=1\n200 owner GET /volumes/$v -> deleting")
        .await;
    let_another_process_take_over(&world).await;
    world.run("404 owner GET /volumes/$v").await;
    assert_eq!(world.open("$new").await.read(0, 4096).await.unwrap(), block(1));
}

#[tokio::test(start_paused = true)]
async fn a_job_that_runs_after_the_deletion_leaves_no_disk() {
    let (world, id) = world_with_volume().await;
    let (service, clone) = (&world.service, prepare_clone(&world, id).await);
    for steps in 0..8 {
        let mut creation = Box::pin(service.create_volume(&clone));
        run_until(&world, 1, &mut creation).await;
        let ended = timeout(STEP * steps, &mut creation).await.is_ok();
        let disk = world.volume("$new").await.disk;
        world.run("202 admin DELETE /volumes/$new?force=1").await;
        if !ended {
            creation.await.unwrap();
        }
        assert_eq!(
            service.disks.info(disk).await.err(),
            Some(DiskError::NotFound),
            "{steps}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_former_host_cannot_write() {
    let (world, id) = world_with_volume().await;
    let service = &world.service;
    service.reserve(id, NEW, SERVER, None).await.unwrap();
    service.connect(id, NEW, "first", 1).await.unwrap();
    let first = world.open("$v").await;
    run_until(&world, 1, service.connect(id, NEW, "second", 2)).await;
    service.connect(id, NEW, "second", 2).await.unwrap();
    assert_eq!(first.write(0, block(2)).await, Err(DiskError::Fenced));

    let second = world.open("$v").await;
    let late = service.connect(id, NEW, "first", 1).await.unwrap();
    assert_eq!(late.attachment.unwrap().host.unwrap(), "second");
    service.release(id, Uuid::max()).await.unwrap();
    world.run("409 admin DELETE /attachments/$new").await;
    second.write(0, block(3)).await.unwrap();

    run_until(&world, 1, service.release(id, NEW)).await;
    let_another_process_take_over(&world).await;
    assert_eq!(second.write(0, block(4)).await, Err(DiskError::Fenced));
    assert_eq!(world.volume("$v").await.state, State::Ready);
}

#[tokio::test(start_paused = true)]
async fn growth_is_reported_until_the_latest_size_is_acknowledged() {
    let (world, id) = world_with_volume().await;
    let service = &world.service;
    service.reserve(id, NEW, SERVER, None).await.unwrap();
    service
        .describe_attachment(id, NEW, AttachStatus::Attached, None)
        .await
        .unwrap();
    for size_gib in [2, 3] {
        service.extend_volume(id, size_gib, true).await.unwrap();
    }
    for size_gib in [2, 3] {
        assert_eq!(service.resized().await.unwrap(), [(id, SERVER)]);
        service.acknowledge_resize(id, size_gib).await.unwrap();
    }
    assert_eq!(service.resized().await.unwrap(), []);
}

const RETYPE: &str =
    r#"owner POST /volumes/$v/action {"os-retype": {"new_type": "pair", "migration_policy": "on-demand"}}"#;

async fn add_type(world: &World) -> store::PolicyId {
    let policy = world
        .cluster
        .data
        .add_policy("two", store::PolicyKind::Replicated { copies: 2 });
    let script =
        r#"200 admin POST /types {"volume_type": {"name": "pair", "extra_specs": {"storage_policy": "two"}}} -> $t"#;
    world.run(script).await;
    policy
}

#[tokio::test(start_paused = true)]
async fn a_volume_changes_hosts_and_is_deleted_while_it_moves_to_another_policy() {
    let (world, id) = world_with_volume().await;
    let (service, policy) = (&world.service, add_type(&world).await);
    let script = r#"
        202 owner POST /snapshots {"snapshot": {"volume_id": "$v"}} -> $s
        400 owner POST /volumes/$v/action {"os-retype": {"new_type": "pair"}} -> must be on-demand
        202 RETYPE
        400 owner POST /volumes {"volume": {"snapshot_id": "$s"}} -> retyping
        400 admin DELETE /types/$t"#;
    world.run(&script.replace("RETYPE", RETYPE)).await;
    service.settle().await.unwrap();
    service.reserve(id, NEW, SERVER, None).await.unwrap();
    service.connect(id, NEW, "first", 1).await.unwrap();
    service.connect(id, NEW, "second", 2).await.unwrap();
    service.release(id, NEW).await.unwrap();
    world.run("200 owner GET /volumes/$v -> retyping -> __DEFAULT__").await;
    service.disks.settle().await.unwrap();
    service.settle().await.unwrap();
    world.run("200 owner GET /volumes/$v -> available -> pair").await;
    assert_eq!(
        service.disks.info(world.volume("$v").await.disk).await.unwrap().policy,
        policy
    );
    let back = RETYPE.replace("pair", "__DEFAULT__");
    world
        .run(&format!(
            "202 {back}\n202 {RETYPE}\n202 owner DELETE /volumes/$v?cascade=1"
        ))
        .await;
    world.assert_no_records().await;
}

#[tokio::test(start_paused = true)]
async fn a_clone_keeps_its_policy_even_if_its_disk_is_created_after_a_retype_began() {
    let (world, id) = world_with_volume().await;
    let (service, policy) = (&world.service, add_type(&world).await);
    run_until(&world, 1, service.create_volume(&prepare_clone(&world, id).await)).await;
    world.run(&format!("202 {RETYPE}")).await;
    let_another_process_take_over(&world).await;
    world
        .run(&format!(
            "200 owner GET /messages/$v -> keeps its type\n400 {RETYPE} -> shares its data"
        ))
        .await;
    assert_ne!(
        service
            .disks
            .info(world.volume("$new").await.disk)
            .await
            .unwrap()
            .policy,
        policy
    );
}
