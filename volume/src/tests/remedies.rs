//! Tests that the errors a new user is likely to hit first explain how to fix the problem.

use super::World;

#[tokio::test(start_paused = true)]
async fn refusals_name_a_remedy() {
    let script = r#"
        400 admin POST /types {"volume_type": {"name": "t", "extra_specs": {"storage_policy": "tape"}}} -> halo admin policy list
        202 owner POST /volumes {"volume": {"size": 1}} -> $v
        200 admin POST /attachments {"attachment": {"volume_uuid": "$v"}} -> $a
        400 owner POST /snapshots {"snapshot": {"volume_id": "$v"}} -> take a snapshot, but it is reserved. Try again
        200 admin PUT /attachments/$a {"attachment": {"connector": {"host": "h1"}}}
        204 admin POST /attachments/$a/action {"os-complete": null}
        400 owner POST /snapshots {"snapshot": {"volume_id": "$v"}} -> Use force
        400 owner POST /volumes/$v/action {"os-volume_upload_image": {"image_name": "i"}} -> Use force
        400 owner@3.41 POST /volumes/$v/action {"os-extend": {"new_size": 2}} -> Use API version 3.42
        400 owner POST /volumes/$v/action {"os-update_readonly_flag": {"readonly": true}} -> Detach it first"#;
    World::new().await.run(script).await;
}
