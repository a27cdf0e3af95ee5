//! A project can neither see nor use the volumes of another.

use openstack::Route;
use openstack::testing::{Case, PROJECT, Walk, Who, Word, callers, unsaid_headers, unsaid_parameters};
use serde_json::json;

use super::World;
use crate::{Volume, Volumes};

const WORDS: &[&str] = &[
    "?project_id={owner}",
    "?all_tenants=1 + ?with_count=1 + ?is_public=None",
    "?marker={volume} + ?sort_key=id + ?sort_dir=desc",
    "?status=in-use + ?bootable=false + ?metadata=%7B%7D + ?glance_metadata=%7B%7D",
    "?attach_status=attached + ?instance_id=x + ?extra_specs=%7B%7D",
    // These only look like parameters and headers in the source.
    "?asc + ?desc + ?created_at + ?updated_at + ?display_ + ?instance + ?volume_image_metadata + etag: x + volume: x + host: x",
    "?true + ?t + ?yes + ?y + ?on + ?false + ?f + ?no + ?n + ?off + volumev3: x + accept: x + ?server",
    "?sort=id + ?offset=0 + ?limit=1 + ?vol_type_id=__DEFAULT__",
    "?force=1 + ?cascade=1 + ?usage=1 + ?skip_validation=0 + ?resource=volume + if-match: *",
];

async fn world() -> World {
    let world = World::new().await;
    world.add_location().await;
    let script = r#"
        202 owner POST /volumes {"volume": {"size": 1, "metadata": {"k": "secret"}}} -> $volumes -> $messages
        202 owner POST /snapshots {"snapshot": {"volume_id": "$volumes", "metadata": {"k": "secret"}}} -> $snapshots
        202 owner POST /backups {"backup": {"volume_id": "$volumes", "name": "secret"}} -> $backups"#;
    world.run(script).await;
    world.service.settle().await.unwrap();
    let script = r#"
        200 owner POST /backup-schedules {"backup_schedule": {"volume_id": "$volumes", "interval_minutes": 60, "keep": 1}} -> $backup-schedules
        200 admin POST /qos-specs {"qos_specs": {"name": "secret"}}
        200 admin POST /attachments {"attachment": {"volume_uuid": "$volumes", "connector": {"host": "h"}}} -> $attachments
        200 admin POST /types {"volume_type": {"name": "secret", "is_public": false}} -> $types
        202 owner POST /volumes {"volume": {"size": 1}} -> $offered
        202 owner POST /volume-transfers {"transfer": {"volume_id": "$offered"}} -> $volume-transfers -> $os-volume-transfer"#;
    world.run(script).await;
    let spec = world.service.qos_specs().await.unwrap().row[0].id;
    world.ids.lock().insert("$qos-specs".into(), spec.to_string());
    let fail = |volume: &mut Volume| {
        volume.error = Some("secret".into());
        Ok(())
    };
    world.service.edit(world.id("$volumes"), fail).await.unwrap();
    world
}

#[tokio::test(start_paused = true)]
async fn sec_1_every_endpoint_is_guarded() {
    let world = world().await;
    let volume = world.expand("$volumes");
    let walk = Walk {
        router: world.router.clone(),
        callers: callers().1,
        secrets: ["$volumes", "$snapshots", "$attachments", "$backups", "secret"]
            .map(|name| world.expand(name))
            .into(),
        case: &|route: &Route<Volumes>| {
            let path = route.path.replace("/{project_id}", "");
            let collection = path.split('/').nth(2).unwrap_or_default();
            let id = match collection {
                "os-quota-sets" => PROJECT.to_owned(),
                // Accepting is for strangers; `transfers` tests its key.
                _ if path.ends_with("/accept") => volume.clone(),
                _ => world.expand(&format!("${collection}")),
            };
            let document = match collection {
                _ if path.ends_with("/accept") => json!({ "accept": { "auth_key": "x" } }),
                _ if path.ends_with("/restore") => json!({ "restore": {} }),
                "os-volume-transfer" | "volume-transfers" => json!({ "transfer": { "volume_id": volume } }),
                "backups" if route.method == "PUT" => json!({ "backup": { "name": "x" } }),
                "backups" => json!({ "backup": { "volume_id": volume, "force": true } }),
                "server-backups" => json!({ "server_backup": { "server_id": world.id("$server") } }),
                "backup-schedules" => {
                    json!({ "backup_schedule": { "volume_id": volume, "interval_minutes": 1, "keep": 1 } })
                }
                "qos-specs" => json!({ "qos_specs": { "name": "x" } }),
                _ => json!({ "snapshot": { "volume_id": volume, "force": true } }),
            };
            Case::of(route, &[("{id}", &id), ("{project_id}", PROJECT), ("{key}", "k")])
                .header("openstack-api-version", "volume 3.59")
                .document(&document)
        },
    };
    walk.assert_guarded().await;
    let words = Word::table(WORDS, "", "", &[("{owner}", PROJECT), ("{volume}", &volume)]);
    for who in [Who::Nobody, Who::Stranger, Who::Reader] {
        walk.assert_no_word_opens(&words, who).await;
    }
    let unsaid = [
        unsaid_parameters(&["src/api"], &words),
        unsaid_headers(&["src/api"], &words),
    ]
    .concat();
    assert!(unsaid.is_empty(), "{unsaid:?}");
}

#[tokio::test(start_paused = true)]
async fn sec_1_no_body_gives_more_rights() {
    let script = r#"
        404 stranger POST /volumes {"volume": {"source_volid": "$volumes"}}
        404 stranger POST /volumes {"volume": {"snapshot_id": "$snapshots"}}
        400 stranger POST /volumes {"volume": {"size": 1, "project_id": "$project"}}
        404 stranger POST /snapshots {"snapshot": {"volume_id": "$volumes", "force": true}}
        404 stranger POST /volumes {"volume": {"backup_id": "$backups"}}
        404 stranger POST /backups {"backup": {"volume_id": "$volumes", "force": true}}
        404 stranger POST /server-backups {"server_backup": {"server_id": "$server"}}
        404 stranger POST /backup-schedules {"backup_schedule": {"volume_id": "$volumes", "interval_minutes": 1, "keep": 1}}
        404 stranger POST /backup-schedules {"backup_schedule": {"server_id": "$server", "interval_minutes": 1, "keep": 1}}
        202 stranger POST /volumes {"volume": {"size": 1}} -> $foreign
        404 stranger POST /backups {"backup": {"volume_id": "$foreign", "snapshot_id": "$snapshots"}}
        404 stranger POST /backups/$backups/restore {"restore": {"volume_id": "$foreign"}}
        404 owner POST /backups/$backups/restore {"restore": {"volume_id": "$foreign"}}
        400 admin POST /backups/$backups/restore {"restore": {"volume_id": "$foreign"}} -> another project
        403 owner POST /backups/$backups/action {"os-force_delete": {}}
        403 owner GET /backups/$backups/export_record
        403 owner POST /backups/import_record {}
        403 owner GET /qos-specs/$qos-specs/disassociate_all
        403 owner POST /attachments {"attachment": {"volume_uuid": "$volumes", "connector": {"host": "h"}}}
        403 owner PUT /attachments/$attachments {"attachment": {"connector": {"host": "h"}}}
        403 owner DELETE /attachments/$attachments
        403 owner POST /volumes/$volumes/action {"os-force_detach": {}}
        403 owner POST /volumes/$volumes/action {"os-force_delete": {}}
        403 owner DELETE /volumes/$volumes?force=1
        403 owner PUT /os-quota-sets/$project {"quota_set": {"volumes": -1}}"#;
    world().await.run(script).await;
}
