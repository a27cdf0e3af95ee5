//! Tests of disks that are missing at startup, on every node at once. A moved folder simulates an unmounted disk.

use std::fs;
use std::path::PathBuf;

use clock::SystemRng;
use ids::{NodeId, ShardId};
use node::backups::backup_state;
use node::shard::{Newcomer, RESTORED_KEY, RESTORED_TABLE, ShardOptions, restore};
use wire::admin::AdminCall;

use super::node_kit::{CHUNK, CLUSTER, Cluster, DEADLINE, quick, until};

const DISKS: [&str; 2] = ["metadata", "d0"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dur_5_nodes_whose_disks_are_all_missing_found_nothing_and_have_everything_when_they_are_back() {
    let mut cluster = Cluster::start(quick()).await;
    let before = cluster.store(2 * u64::from(CHUNK)).await;
    cluster.put("before", before.clone()).await;
    until("every node has noted that it is in use", async || {
        (0..3).all(|number| cluster.data_dir(number).join("node.member").exists())
    })
    .await;
    for number in 0..3 {
        cluster.stop(number).await;
        for disk in DISKS {
            let folder = cluster.data_dir(number).join(disk);
            fs::rename(&folder, folder.with_extension("disk")).unwrap();
            fs::create_dir(&folder).unwrap();
        }
    }

    for number in 0..3 {
        cluster.restart(number).await;
    }
    for number in 0..3 {
        let node = cluster.node(number);
        assert!(node.status().shards.quarantine.is_some(), "node {number} takes part");
        assert_eq!(node.shards().leader(ShardId::SYSTEM), None);
        assert!(node.devices().all().is_empty(), "node {number} has made a device");
    }

    for number in 0..3 {
        for disk in DISKS {
            let folder = cluster.data_dir(number).join(disk);
            // Fails when something was made there.
            fs::rename(folder.with_extension("disk"), &folder).unwrap();
        }
    }
    until("every copy is there again", async || {
        cluster.whole_copies(&before.stream).await == 3
    })
    .await;
    let after = cluster.store(u64::from(CHUNK)).await;
    cluster.put("after", after.clone()).await;
    assert_eq!(cluster.whole_copies(&after.stream).await, 3);
    cluster.end().await;
}

/// The status kept advising a recovery until the node's next turn, which never comes here because the clock stands still.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_backup_error_of_a_quarantined_node_ends_with_its_quarantine() {
    let mut cluster = Cluster::start(quick()).await;
    let home = cluster.data_dir(2);
    until("the node has noted that it is in use", async || {
        home.join("node.member").exists()
    })
    .await;
    cluster.stop(2).await;
    let folder = home.join("metadata");
    fs::rename(&folder, folder.with_extension("disk")).unwrap();
    fs::create_dir(&folder).unwrap();
    fs::create_dir(home.join("scheduled")).unwrap();
    cluster.restart(2).await;
    until("its backup has failed", async || {
        let state = backup_state(&cluster.client, 0).await;
        state.is_some_and(|state| state.errors.contains_key(&3))
    })
    .await;

    fs::rename(folder.with_extension("disk"), &folder).unwrap();
    until("the error is gone", async || {
        let state = backup_state(&cluster.client, 0).await;
        state.is_some_and(|state| state.errors.is_empty())
    })
    .await;
    cluster.end().await;
}

/// It may be newer than the backup, and was removed without a word from the operator.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metadata_that_turns_up_after_a_restore_stays_until_the_restore_is_accepted() {
    let mut cluster = Cluster::start(quick()).await;
    let folders: Vec<PathBuf> = (0..3).map(|number| cluster.data_dir(number).join("metadata")).collect();
    let backup = cluster
        .node(0)
        .shards()
        .backup(&cluster.data_dir(0), &[])
        .await
        .unwrap();
    for number in 0..3 {
        cluster.stop(number).await;
    }
    fs::rename(&folders[0], folders[0].with_extension("lost")).unwrap();
    let mut options = ShardOptions::new(CLUSTER, NodeId(1), folders[0].clone());
    options.key_shards = 2;
    restore(&options, &[], &mut fs::File::open(&backup.file).unwrap(), 0, &SystemRng).unwrap();
    for number in 0..3 {
        cluster.restart(number).await;
    }
    until("the others are members again", async || {
        let mut others = [1, 2].iter().map(|number| cluster.node(*number).shards());
        others.all(|shards| shards.newcomer() == Newcomer::Admitted)
    })
    .await;
    let aside = |number: usize| {
        let names = fs::read_dir(&folders[number])
            .unwrap()
            .map(|entry| entry.unwrap().file_name());
        names
            .filter(|name| name.to_string_lossy().starts_with("damaged-"))
            .count()
    };
    assert_eq!([aside(1), aside(2)], [1, 1]);
    let accepted = cluster.client.delete_record(RESTORED_TABLE, RESTORED_KEY, DEADLINE);
    accepted.await.unwrap();
    until("what they had is removed", async || aside(1) + aside(2) == 0).await;
    cluster.end().await;
}

/// The cluster was "healthy" and "healed" until a client read what was gone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn heal_1_what_was_lost_with_disks_that_came_back_empty_is_known_before_they_count_as_compared() {
    let mut cluster = Cluster::start(quick()).await;
    let gone = cluster.store(3 * u64::from(CHUNK)).await;
    cluster.put("gone", gone).await;
    for number in 0..3 {
        cluster.stop(number).await;
        let folder = cluster.data_dir(number).join("d0");
        fs::remove_dir_all(&folder).unwrap();
        fs::create_dir(&folder).unwrap();
    }
    for number in 0..3 {
        cluster.restart(number).await;
    }
    for number in 0..3 {
        let (device, node) = (Cluster::device(number), NodeId(number as u64 + 1));
        let order = AdminCall::OpenDevice { device };
        until("the empty disk is taken for a new one", async || {
            let told = cluster.client.admin(node, &order, DEADLINE).await;
            told.is_ok() && cluster.node(number).devices().contains(device)
        })
        .await;
    }
    until("all devices count as compared", async || {
        let details = cluster.client.node_details(DEADLINE).await;
        let mut devices = details.values().flatten().flat_map(|details| &details.devices);
        details.len() == 3 && devices.all(|device| device.compared_ms.is_some())
    })
    .await;
    assert_eq!(cluster.summary().await.short_chunks, 3);
    until("repair has asked everybody", async || {
        cluster.summary().await.lost_chunks == 3
    })
    .await;
    cluster.end().await;
}
