//! Tests that properties written by one user are never acted on with another user's permissions.

use volume::NewSnapshot;

use super::*;
use crate::image::MAPPINGS_PROPERTY;
use crate::testing::IMAGE;

#[tokio::test(start_paused = true)]
async fn sec_1_an_image_names_only_snapshots_of_the_servers_project() {
    let cloud = Cloud::new(Quota::default(), 16).await;
    let (volume, snapshot) = (cloud.new_volume("p").await, Uuid::from_u128(1));
    let created = cloud.cinder().create_snapshot(snapshot, volume, NewSnapshot::default());
    created.await.unwrap();
    for (caller, source, id, accepted) in [
        (ADMIN, "snapshot", snapshot, false),
        (USER, "image", IMAGE, false),
        (USER, "volume", volume, false),
        (USER, "snapshot", snapshot, true),
    ] {
        let mappings = json!([{
            "source_type": source, "uuid": id, "destination_type": "volume", "volume_size": 1, "boot_index": 0,
        }]);
        cloud.world.images.active.lock().entry(IMAGE).and_modify(|image| {
            image.bytes = 0;
            image.properties = [(MAPPINGS_PROPERTY.into(), mappings.to_string())].into();
        });
        let reply = cloud
            .world
            .ask(caller, "POST", "/servers", Some(order("vm", (1, 1))))
            .await;
        assert_eq!(
            (
                reply.status.is_success(),
                reply.body.to_string().contains(MAPPINGS_PROPERTY)
            ),
            (accepted, !accepted),
            "{caller}, {source}: {reply:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_root_volume_cannot_name_a_rescue_image_that_its_project_does_not_see() {
    let (cloud, id, _) = Cloud::with_root_volume().await;
    cloud.world.images.active.lock().entry(IMAGE).and_modify(|image| {
        image.properties.insert("admins only".into(), String::new());
    });
    cloud
        .assert_refused(id, json!({ "rescue": {} }), 400, "rescue_image_ref")
        .await;
    let chosen = json!({ "rescue": { "rescue_image_ref": IMAGE } });
    assert_eq!(cloud.act(ADMIN, id, chosen).await.status, 200);
}
