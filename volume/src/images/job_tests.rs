//! Copies as jobs of the volume service.

use std::collections::BTreeMap;
use std::time::Duration;

use openstack::testing::PROJECT;
use serde_json::json;
use store::testing::body;
use tokio::time::timeout;
use uuid::Uuid;

use crate::tests::World;

#[tokio::test(start_paused = true)]
async fn a_copy_stops_when_its_volume_is_deleted() {
    let (world, image, minute) = (World::new().await, Uuid::from_u128(1), Duration::from_secs(60));
    let copier = &world.service.images;
    let fields = json!({ "id": image, "disk_format": "raw", "container_format": "bare" });
    copier
        .images
        .create_snapshot(PROJECT, &fields, &BTreeMap::new())
        .await
        .unwrap();
    copier.images.write_data(image, 512, body(&[1; 512])).await.unwrap();
    let _busy = tokio::join!(copier.conversions.acquire(PROJECT), copier.conversions.acquire(PROJECT));

    let volume = json!({ "volume": { "size": 1, "imageRef": image } });
    world.run(&format!("202 owner POST /volumes {volume} -> $v")).await;
    let mut job = Box::pin(world.service.settle());
    assert!(timeout(minute, &mut job).await.is_err());
    world.run("202 admin DELETE /volumes/$v?force=1").await;
    timeout(minute, job).await.expect("the job has ended").unwrap();
    world.run("404 owner GET /volumes/$v").await;
}
