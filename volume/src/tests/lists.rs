//! Filters, sorting and paging.

use serde_json::json;

use super::World;

/// The names on all pages.
async fn names(world: &World, who: &str, query: &str) -> String {
    let (mut names, mut path) = (String::new(), format!("/volumes?{query}"));
    loop {
        let (status, page) = world.send(who, &format!("GET {path}")).await;
        assert_eq!(status, 200, "{path}: {page}");
        names.extend(
            page["volumes"]
                .as_array()
                .unwrap()
                .iter()
                .filter_map(|volume| volume["name"].as_str()),
        );
        match page["volumes_links"][0]["href"].as_str() {
            Some(next) => path = next.replace("http://h/v3", ""),
            None => return names,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn every_page_size_gives_the_same_list() {
    let world = World::new().await;
    for (who, name, size) in [
        ("owner", "b", 10),
        ("owner", "d", 2),
        ("stranger", "x", 1),
        ("owner", "a", 2),
        ("owner", "c", 9),
    ] {
        world.cluster.clock.advance_ms(1000);
        let body = json!({ "volume": { "name": name, "size": size, "metadata": { "k": format!("{size},") } } });
        world.run(&format!("202 {who} POST /volumes {body} -> ${name}")).await;
    }
    for (who, query, expected) in [
        ("owner", "all_tenants=1", "cadb"),
        ("owner", "offset=1", "adb"),
        ("owner", "sort=name:asc", "abcd"),
        ("owner", "sort=size:asc,display_name", "dacb"),
        ("owner", "sort_key=created_at&sort_dir=asc", "bdac"),
        ("owner", "size=2&status=available&bootable=False", "ad"),
        ("owner", "metadata=%7B'k':+'2,'%7D", "ad"),
        ("owner", "name~=B", "b"),
        ("admin", "all_tenants=False", ""),
        ("admin", "all_tenants=True", "caxdb"),
        ("admin", "all_tenants=1&project_id=$project", "cadb"),
    ] {
        for limit in [1, 3, 1000] {
            assert_eq!(
                names(&world, who, &format!("{query}&limit={limit}")).await,
                expected,
                "{query}, {limit}"
            );
        }
    }
    let script = r#"
        200 owner GET /volumes?with_count=true&limit=1&marker=$a -> "count":4
        200 owner GET /volumes/summary -> "total_size":23
        404 owner GET /volumes?marker=$x
        400 owner GET /volumes?colour=red
        400 owner GET /volumes?sort=name:up
        400 owner GET /volumes?metadata=%7B'k
        400 owner GET /volumes?offset=-1"#;
    world.run(script).await;
}

#[tokio::test(start_paused = true)]
async fn a_page_does_not_read_the_whole_project() {
    let world = World::new().await;
    world
        .run(r#"200 admin PUT /os-quota-sets/$project {"quota_set": {"volumes": -1}}"#)
        .await;
    for _ in 0..150 {
        world
            .run(r#"202 owner POST /volumes {"volume": {"size": 1, "name": "v"}}"#)
            .await;
    }
    let before = world.service.ledger.records_read();
    world.run("200 owner GET /volumes?limit=1").await;
    assert!(world.service.ledger.records_read() - before < 2 * 150);
    assert_eq!(names(&world, "owner", "limit=140").await.len(), 150);
}

#[tokio::test(start_paused = true)]
async fn the_inventory_lists_the_volumes_of_a_silent_shard_without_their_usage() {
    let world = World::new().await;
    for _ in 0..8 {
        world.run(r#"202 owner POST /volumes {"volume":{"size":1}}"#).await;
    }
    // A creation ends with a change of the volume's record.
    let (of_records, _) = world.cluster.metadata.commands().pop().unwrap();
    let other = [1, 2]
        .map(store::ShardId)
        .into_iter()
        .find(|shard| *shard != of_records);
    world.cluster.metadata.silence(other.unwrap());
    let volumes = world.service.inventory().await.unwrap();
    assert_eq!(volumes.iter().filter(|volume| !volume.damaged).count(), 8);
    for used in [None, Some(0)] {
        assert!(volumes.iter().any(|volume| volume.used_bytes == used), "{volumes:?}");
    }
}
