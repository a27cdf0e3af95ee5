//! Tests of sequential API requests.

use store::PolicyKind;

use super::{World, block};

#[tokio::test(start_paused = true)]
async fn reads_and_refused_requests_store_nothing() {
    let world = World::new().await;
    let script = r#"
        200 owner GET /$project/volumes/detail -> "volumes":[]
        200 owner GET /types/default -> __DEFAULT__
        200 owner GET /limits -> "maxTotalVolumes":10 -> "maxTotalBackups":10
        403 owner GET /other/volumes
        404 owner GET /volumes/a-name -> itemNotFound
        406 owner@3.60 GET /volumes
        404 owner@3.26 GET /attachments -> 3.27
        400 owner POST /volumes {"volume": {}}
        400 owner POST /volumes {"volume": {"size": 0}}
        400 owner POST /volumes {"volume": {"size": -1}}
        400 owner POST /volumes {"volume": {"size": 1.5}}
        400 owner POST /volumes {"volume": {"size": 18446744073709551615}}
        413 owner POST /volumes {"volume": {"size": 1001}} -> VolumeSizeExceedsAvailableQuota
        400 owner POST /volumes {"volume": {"size": 1, "multiattach": true}} -> not supported
        400 owner POST /volumes {"volume": {"size": 1, "backup_id": "b"}}
        400 owner POST /volumes {"volume": {"size": 1}, "OS-SCH-HNT:scheduler_hints": {"same_host": "a"}}
        400 owner POST /volumes {"volume": {"size": 1, "metadata": {"": "a"}}}
        400 owner POST /volumes {"volume": {"size": 1, "imageRef": "00000000-0000-0000-0000-000000000009"}}
        404 owner POST /volumes {"volume": {"size": 1, "volume_type": "gold"}}
        200 owner GET /types/default/encryption -> {}
        200 owner GET /backups/detail?limit=1 -> {"backups":[]}
        200 owner GET /$project/os-volume-transfer -> {"transfers":[]}
        200 owner GET /groups/detail -> {"groups":[]}
        400 owner POST /backups {}
        200 owner GET /backup-schedules -> {"backup_schedules":[]}
        200 owner GET /backup-locations -> {"backup_locations":[]}
        400 owner POST /$project/os-volume-transfer {}
        200 admin GET /qos-specs -> {"qos_specs":[]}
        400 admin POST /qos-specs {"qos_specs": {}}
        400 admin POST /qos-specs {"qos_specs": {"name": "q", "maxIOPS": "100"}} -> not enforced
        501 admin POST /types/default/encryption {}"#;
    world.run(script).await;
    assert_eq!(world.service.inventory().await.unwrap(), []);
    assert_eq!(world.service.resized().await.unwrap(), []);
    assert!(!world.service.is_used().await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn labels_and_flags_change() {
    let script = r#"
        202 owner POST /volumes {"volume": {"size": "1", "name": "a", "metadata": {"k": "1"}, "group_id": null}} -> $v -> creating
        200 owner PUT /volumes/$v {"volume": {"display_description": "d"}} -> "name":"a" -> "description":"d" -> available
        200 owner PUT /volumes/$v {"volume": {"name": null}} -> "name":null -> "description":"d"
        400 owner PUT /volumes/$v {"volume": {"size": 2}}
        200 owner POST /volumes/$v/metadata {"metadata": {"l": "2"}} -> {"k":"1","l":"2"}
        200 owner PUT /volumes/$v/metadata {"metadata": {"m": "3"}} -> {"m":"3"}
        400 owner PUT /volumes/$v/metadata/m {"meta": {"n": "4"}}
        200 owner PUT /volumes/$v/metadata/m {"meta": {"m": "4"}}
        200 owner GET /volumes/$v/metadata/m -> {"m":"4"}
        200 owner DELETE /volumes/$v/metadata/m
        404 owner DELETE /volumes/$v/metadata/m
        200 owner POST /volumes/$v/action {"os-set_bootable": {"bootable": "True"}}
        202 owner POST /volumes/$v/action {"os-update_readonly_flag": {"readonly": true}}
        200 owner POST /volumes/$v/action {"os-set_image_metadata": {"metadata": {"os": "x"}}}
        200 owner GET /volumes/$v -> "readonly":"True"
        202 owner POST /volumes {"volume": {"source_volid": "$v"}} -> "bootable":"true" -> "metadata":{} -> $clone
        200 owner GET /volumes/$clone -> "os":"x"
        404 owner POST /volumes/$v/action {"os-retype": {"new_type": "x"}}
        400 owner POST /volumes/$v/action {}"#;
    World::new().await.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn children_keep_their_data_when_parents_are_deleted() {
    let world = World::new().await;
    world
        .run(r#"202 owner POST /volumes {"volume": {"size": 2}} -> $v"#)
        .await;
    let disk = world.open("$v").await;
    disk.write(0, block(1)).await.unwrap();
    world
        .run(r#"202 owner POST /snapshots {"snapshot": {"volume_id": "$v"}} -> $s"#)
        .await;
    disk.write(0, block(2)).await.unwrap();
    let script = r#"
        400 owner POST /volumes/$v/action {"os-extend": {"new_size": 2}}
        202 owner POST /volumes/$v/action {"os-extend": {"new_size": 3}}
        400 owner POST /volumes {"volume": {"source_volid": "$v", "size": 2}}
        400 owner POST /volumes {"volume": {"source_volid": "$v", "snapshot_id": "$s"}}
        202 owner POST /volumes {"volume": {"snapshot_id": "$s"}} -> $old -> "size":2
        202 owner POST /volumes {"volume": {"source_volid": "$v"}} -> $new -> "size":3
        200 owner GET /limits -> "totalGigabytesUsed":10 -> "totalSnapshotsUsed":1
        400 owner DELETE /volumes/$v -> has snapshots
        202 owner DELETE /volumes/$v?cascade=true
        404 owner GET /snapshots/$s"#;
    world.run(script).await;
    world.service.disks.settle().await.unwrap();
    for (name, byte) in [("$old", 1), ("$new", 2)] {
        assert_eq!(world.open(name).await.read(0, 4096).await.unwrap(), block(byte));
        assert_eq!(world.service.inventory().await.unwrap()[0].used_bytes, Some(4096));
        world.run(&format!("202 owner DELETE /volumes/{name}")).await;
    }
    world.assert_no_records().await;
}

#[tokio::test(start_paused = true)]
async fn an_attached_volume_is_protected() {
    let script = r#"
        202 owner POST /volumes {"volume": {"size": 1}} -> $v
        200 admin POST /attachments {"attachment": {"volume_uuid": "$v"}} -> $a -> reserved
        400 admin POST /attachments/$a/action {"os-complete": null}
        200 admin PUT /attachments/$a {"attachment": {"connector": {"host": "h1"}}} -> ticket
        204 admin POST /attachments/$a/action {"os-complete": null}
        200 admin GET /volumes/$v -> "host_name":"h1"
        200 owner GET /volumes/$v -> "host_name":null -> in-use
        200 owner GET /attachments/detail?volume_id=$v -> "connection_info":{}
        400 owner DELETE /volumes/$v -> Detach it first
        400 admin DELETE /volumes/$v?force=true
        400 owner POST /volumes/$v/action {"os-update_readonly_flag": {"readonly": true}}
        400 owner POST /volumes/$v/action {"os-volume_upload_image": {"image_name": "i"}} -> without force
        400 owner POST /snapshots {"snapshot": {"volume_id": "$v"}} -> without force
        202 owner POST /snapshots {"snapshot": {"volume_id": "$v", "force": true}}
        400 owner@3.41 POST /volumes/$v/action {"os-extend": {"new_size": 2}} -> 3.42
        202 owner@3.42 POST /volumes/$v/action {"os-extend": {"new_size": 2}}
        202 admin POST /volumes/$v/action {"os-force_detach": {}}
        404 owner GET /attachments/$a
        200 owner GET /volumes/$v -> available -> "size":2"#;
    World::new().await.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn quotas_limit_growth_but_not_deletion() {
    let script = r#"
        400 admin PUT /os-quota-sets/$project {"quota_set": {"volumes_gold": 1}}
        200 admin PUT /os-quota-sets/$project {"quota_set": {"gigabytes": 5, "snapshots": 1, "per_volume_gigabytes": 4}}
        413 owner POST /volumes {"volume": {"size": 5}} -> VolumeSizeExceedsLimit
        202 owner POST /volumes {"volume": {"size": 2}} -> $v
        202 owner POST /snapshots {"snapshot": {"volume_id": "$v"}} -> $s
        413 owner POST /snapshots {"snapshot": {"volume_id": "$v"}} -> SnapshotLimitExceeded
        413 owner POST /volumes/$v/action {"os-extend": {"new_size": 4}} -> requested 2, but 4 of 5
        202 owner POST /volumes/$v/action {"os-extend": {"new_size": 3}}
        200 admin PUT /os-quota-sets/$project {"quota_set": {"gigabytes": 0}}
        202 owner DELETE /snapshots/$s
        200 owner GET /os-quota-sets/$project?usage=True -> "in_use":3
        200 admin PUT /os-quota-class-sets/default {"quota_class_set": {"gigabytes": 77}}
        200 admin DELETE /os-quota-sets/$project
        200 owner GET /os-quota-sets/$project -> "gigabytes":77"#;
    World::new().await.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn a_type_chooses_the_storage_policy() {
    let world = World::new().await;
    let policy = world
        .cluster
        .data
        .add_policy("ssd", PolicyKind::Replicated { copies: 2 });
    let script = r#"
        200 admin POST /types {"volume_type": {"name": "fast", "os-volume-type-access:is_public": false}} -> $t
        409 admin POST /types {"volume_type": {"name": "fast"}}
        400 admin POST /types/$t/extra_specs {"extra_specs": {"storage_policy": "tape"}}
        400 admin POST /types/$t/extra_specs {"extra_specs": {"multiattach": "<is> True"}}
        200 admin POST /types/$t/extra_specs {"extra_specs": {"storage_policy": "ssd"}}
        404 owner GET /types/$t
        200 owner GET /types?is_public=None&name=fast -> []
        404 owner POST /volumes {"volume": {"size": 1, "volume_type": "fast"}}
        202 admin POST /types/$t/action {"addProjectAccess": {"project": "$project"}}
        202 owner POST /volumes {"volume": {"size": 1, "volume_type": "fast"}} -> $v
        400 owner POST /volumes {"volume": {"source_volid": "$v", "volume_type": "__DEFAULT__"}}
        400 admin DELETE /types/$t -> in use
        400 admin DELETE /types/$t/extra_specs/storage_policy -> in use
        400 admin DELETE /types/default
        200 admin PUT /types/$t {"volume_type": {"name": "quick"}}
        200 owner GET /volumes/$v -> quick"#;
    world.run(script).await;
    let disk = world.volume("$v").await.disk;
    assert_eq!(world.service.disks.info(disk).await.unwrap().policy, policy);
    world
        .run("202 owner DELETE /volumes/$v\n202 admin DELETE /types/$t")
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_creation_says_why() {
    let world = World::new().await;
    world
        .run(r#"202 owner POST /volumes {"volume": {"size": 1}} -> $v"#)
        .await;
    world.service.disks.delete(world.volume("$v").await.disk).await.unwrap();
    assert!(world.service.inventory().await.unwrap()[0].damaged);
    let script = r#"
        202 owner POST /volumes {"volume": {"source_volid": "$v"}} -> $clone
        200 owner GET /volumes/$clone -> "status":"error"
        200 owner GET /messages?resource_uuid=$clone -> the disk does not exist
        204 owner DELETE /messages/$clone
        404 owner GET /messages/$clone
        202 owner DELETE /volumes/$v
        202 owner DELETE /volumes/$clone"#;
    world.run(script).await;
    world.assert_no_records().await;
}

#[tokio::test(start_paused = true)]
async fn qos_specs_have_only_enforced_limits_and_a_type_has_one_spec() {
    let world = World::new().await;
    let script = r#"
        200 admin POST /types {"volume_type": {"name": "slow"}} -> $t
        400 admin POST /types/$t/extra_specs {"extra_specs": {"total_iops_sec": "100"}} -> volume qos create
        200 admin POST /qos-specs {"qos_specs": {"name": "a", "read_iops_sec": 20}} -> "specs":{"read_iops_sec":"20"}
        409 admin POST /qos-specs {"qos_specs": {"name": "a"}}
        200 admin POST /qos-specs {"qos_specs": {"name": "b", "consumer": "both"}} -> "specs":{}"#;
    world.run(script).await;
    for spec in world.service.qos_specs().await.unwrap().row {
        world.ids.lock().insert(format!("${}", spec.name), spec.id.to_string());
    }
    let script = r#"
        400 admin PUT /qos-specs/$a {"qos_specs": {"consumer": "guest"}}
        400 admin PUT /qos-specs/$a {"qos_specs": {"total_iops_sec_max": "100"}} -> not enforced
        400 admin PUT /qos-specs/$a {"qos_specs": {"total_iops_sec": "-1"}} -> whole number
        400 admin PUT /qos-specs/$a {"qos_specs": {"total_bytes_sec": "100"}} -> at least 1048576
        400 admin PUT /qos-specs/$a {"qos_specs": {"total_iops_sec_per_gb_min": "100"}} -> it needs
        200 admin PUT /qos-specs/$a {"qos_specs": {"tier": "2"}} -> {"qos_specs":{"tier":"2"}}
        404 admin PUT /qos-specs/$a/delete_keys {"keys": ["tier", "other"]}
        202 admin PUT /qos-specs/$a/delete_keys {"keys": ["read_iops_sec"]}
        200 admin GET /qos-specs?name=a -> "specs":{"tier":"2"}
        404 admin GET /qos-specs/$a/associate?vol_type_id=$b
        202 admin GET /qos-specs/$a/associate?vol_type_id=$t
        400 admin GET /qos-specs/$b/associate?vol_type_id=$t -> another QoS spec
        200 admin GET /qos-specs/$a/associations -> slow
        200 admin GET /types/$t -> "qos_specs_id":"$a"
        202 admin GET /qos-specs/$a/disassociate?vol_type_id=$t
        202 admin GET /qos-specs/$b/associate?vol_type_id=$t
        202 admin GET /qos-specs/$b/disassociate_all
        202 admin GET /qos-specs/$a/associate?vol_type_id=$t
        400 admin DELETE /qos-specs/$a?force=False -> in use
        202 admin DELETE /types/$t
        202 admin DELETE /qos-specs/$a
        404 admin GET /qos-specs/$a"#;
    world.run(script).await;
}
