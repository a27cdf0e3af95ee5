//! Attributes, metadata, tags, the lock and the password.

use serde_json::{Value, json};

use super::life::world;
use crate::testing::{Agent, IMAGE, World, audit, order};

async fn running() -> (World, Agent, String) {
    let (world, mut host) = world().await;
    let id = world
        .ask("p-member", "POST", "/servers", Some(order("vm", (1, 1))))
        .await
        .server();
    host.step().await;
    (world, host, format!("/servers/{id}"))
}

/// Each line is `STATUS METHOD PATH [BODY]`, with the path below `base`.
pub(super) async fn expect(world: &World, token: &str, base: &str, lines: &str) {
    for line in lines.trim().lines().map(str::trim) {
        let words: Vec<_> = line.splitn(4, ' ').collect();
        let path = format!("{base}{}", words[2].trim_end_matches('/'));
        let body = words.get(3).map(|body| serde_json::from_str(body).unwrap());
        let reply = world.ask(token, words[1], &path, body).await;
        assert_eq!(reply.status.as_str(), words[0], "{line}: {}", reply.body);
    }
}

async fn fields(world: &World, path: &str, names: &str) -> Value {
    let shown = world.get("p-reader", path).await.body;
    names.split(' ').map(|name| shown["server"][name].clone()).collect()
}

#[tokio::test(start_paused = true)]
async fn changes_are_shown_and_reach_the_guest() {
    let (world, mut host, path) = running().await;
    let lines = r#"
        200 PUT / {"server": {"name": "web", "description": "d", "accessIPv4": "192.0.2.1"}}
        200 PUT / {"server": {"hostname": "www", "description": null, "accessIPv6": "2001:DB8::1"}}
        400 PUT / {"server": {"name": "other", "accessIPv4": "::1"}}
        400 PUT / {"server": {"name": ""}}
        400 PUT / {"server": {"flavorRef": "2"}}
        400 PUT / {"name": "other"}
        204 DELETE /os-server-password
        200 POST /metadata {"metadata": {"old": "0"}}
        200 PUT /metadata {"metadata": {"a": "1", "b": "2"}}
        200 POST /metadata {"metadata": {"c": "3"}}
        200 PUT /metadata/a {"meta": {"a": "4"}}
        400 PUT /metadata/a {"meta": {"z": "5"}}
        400 POST /metadata {"metadata": {"z": 5}}
        204 DELETE /metadata/b
        404 DELETE /metadata/b
        201 PUT /tags/old
        204 DELETE /tags
        404 GET /tags/old
        200 PUT /tags {"tags": ["x", "y", "x"]}
        201 PUT /tags/%C3%A4
        204 PUT /tags/x
        400 PUT /tags/a,b
        204 DELETE /tags/y
        404 DELETE /tags/y"#;
    expect(&world, "p-member", &path, lines).await;
    let metadata = json!({ "a": "4", "c": "3" });
    assert_eq!(
        fields(&world, &path, "name description accessIPv4 accessIPv6 metadata tags").await,
        json!(["web", null, "192.0.2.1", "2001:db8::1", metadata, ["x", "ä"]])
    );
    host.step().await;
    let guest = host.machines.values().next().unwrap();
    assert_eq!(
        json!([guest.name, guest.hostname, guest.metadata]),
        json!(["web", "www", metadata])
    );
    let network = world.compute.network.current().await.unwrap();
    assert_eq!(network.ports_of(guest.id)[0].binding().unwrap().hostname, "www");
    audit(&world).await;
}

#[tokio::test(start_paused = true)]
async fn metadata_and_tags_have_limits_and_need_a_stable_state() {
    let (world, _host, path) = running().await;
    world.identity.limit("compute", "server_metadata_items", None, 3).await;
    let metadata = format!("{path}/metadata");
    let add = |n: u32| {
        world.ask(
            "p-member",
            "POST",
            &metadata,
            Some(json!({ "metadata": { n.to_string(): "" } })),
        )
    };
    world.cluster.metadata.set_delay(std::time::Duration::from_millis(1));
    let replies = futures::future::join_all((0..10).map(add)).await;
    assert_eq!(replies.iter().filter(|reply| reply.status == 403).count(), 7);
    assert_eq!(audit(&world).await[0].metadata.len(), 3);
    let tags = json!({ "tags": (0..50).map(|n| n.to_string()).collect::<Value>() });
    expect(
        &world,
        "p-member",
        &path,
        &format!("200 PUT /tags {tags}\n400 PUT /tags/x\n204 PUT /tags/7"),
    )
    .await;
    let id = world
        .ask("p-member", "POST", "/servers", Some(order("new", (1, 1))))
        .await
        .server();
    let lines = r#"
        409 PUT /tags/x
        409 PUT /metadata {"metadata": {}}
        200 PUT / {"server": {"name": "building"}}"#;
    expect(&world, "p-member", &format!("/servers/{id}"), lines).await;
}

#[tokio::test(start_paused = true)]
async fn an_update_has_the_fields_of_its_version() {
    let (world, _host, path) = running().await;
    let put = async |version, server: Value| {
        world
            .ask_at(version, "admin-admin", "PUT", &path, Some(json!({ "server": server })))
            .await
    };
    let first = "OS-DCF:diskConfig accessIPv4 accessIPv6 addresses created flavor hostId id image links metadata name \
                 progress status tenant_id updated user_id";
    let later = format!("{first} description locked locked_reason server_groups tags trusted_image_certificates");
    for (version, names) in [(1, first), (74, &later)] {
        let shown = &put(version, json!({})).await.body["server"];
        let keys: std::collections::BTreeSet<_> = shown.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(keys, names.split(' ').collect());
        assert_eq!(shown["addresses"]["private"][0].as_object().unwrap().len(), 2);
    }
    assert_eq!(
        put(75, json!({})).await.body,
        world.ask_at(75, "admin-admin", "GET", &path, None).await.body
    );
    for (since, field) in [(19, "description"), (90, "hostname")] {
        assert_eq!(put(since - 1, json!({ field: "x" })).await.status, 400);
        assert_eq!(put(since, json!({ field: "x" })).await.status, 200);
    }
}

/// A new route that changes a server fails here until it checks the lock or is listed as exempt.
#[tokio::test(start_paused = true)]
async fn a_lock_blocks_every_route_that_changes_the_vm() {
    let (world, _host, path) = running().await;
    expect(&world, "p-member", &path, r#"202 POST /action {"lock": null}"#).await;
    let before = audit(&world).await;
    let mut requests = Vec::new();
    for route in crate::ROUTES.iter().filter(|route| route.method != "GET") {
        match (route.method, route.path.strip_prefix("/v2.1/servers/{server_id}")) {
            ("PUT", Some(""))
            | ("DELETE", Some("/os-server-password"))
            | (_, None | Some("/tags" | "/tags/{tag}" | "/remote-consoles" | "/action")) => {}
            // Only administrators steer migrations, and no lock stops them.
            (_, Some(rest)) if rest.starts_with("/migrations/") => {}
            (method, Some(rest)) => requests.push((method, rest.replace(['{', '}'], ""), json!({}))),
        }
    }
    let plain = "os-start os-stop pause unpause suspend resume forceDelete confirmResize revertResize rescue unrescue \
        shelve unshelve";
    let actions = plain.split(' ').map(|name| json!({ name: null })).chain([
        json!({ "reboot": { "type": "HARD" } }),
        json!({ "resize": { "flavorRef": "2" } }),
        json!({ "rebuild": { "imageRef": IMAGE } }),
    ]);
    requests.extend(actions.map(|body| ("POST", "/action".to_owned(), body)));
    for (method, rest, body) in requests {
        let reply = world
            .ask("p-admin", method, &format!("{path}{rest}"), Some(body.clone()))
            .await;
        let message = reply.body["conflictingRequest"]["message"].to_string();
        assert!(message.contains("is locked"), "{method} {rest} {body}: {reply:?}");
    }
    assert_eq!(audit(&world).await, before);
    expect(
        &world,
        "p-member",
        &path,
        "201 PUT /tags/x\n200 PUT / {\"server\": {\"name\": \"x\"}}",
    )
    .await;
    expect(&world, "admin-admin", &path, r#"202 POST /action {"os-stop": null}"#).await;
}

#[tokio::test(start_paused = true)]
async fn only_an_administrator_removes_an_administrators_lock() {
    let (world, _host, path) = running().await;
    for (token, status, action, expected) in [
        (
            "p-member",
            400,
            json!({ "lock": { "locked_reason": 5 } }),
            json!([false, null]),
        ),
        (
            "p-member",
            202,
            json!({ "lock": { "locked_reason": "mine" } }),
            json!([true, "mine"]),
        ),
        ("p-member", 202, json!({ "unlock": null }), json!([false, null])),
        (
            "admin-admin",
            202,
            json!({ "lock": { "locked_reason": "audit" } }),
            json!([true, "audit"]),
        ),
        ("p-admin", 202, json!({ "lock": null }), json!([true, "audit"])),
        ("p-admin", 403, json!({ "unlock": null }), json!([true, "audit"])),
        ("admin-admin", 202, json!({ "unlock": null }), json!([false, null])),
    ] {
        expect(&world, token, &path, &format!("{status} POST /action {action}")).await;
        assert_eq!(fields(&world, &path, "locked locked_reason").await, expected);
        let unlocked = world.get("p-reader", "/servers?locked=false").await.body;
        assert_eq!(unlocked["servers"][0].is_null(), expected[0]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_password_goes_to_the_guest_and_is_erased_with_the_server() {
    let (world, mut host) = world().await;
    let mut body = order("vm", (1, 1));
    body["server"]["adminPass"] = json!("s3cret");
    body["server"]["accessIPv4"] = json!("192.0.2.1");
    let created = world.ask("p-member", "POST", "/servers", Some(body)).await;
    assert!(!created.body.to_string().contains("s3cret"));
    host.step().await;
    assert_eq!(json!(host.machines.values().next().unwrap().admin_password), "s3cret");
    let path = format!("/servers/{}", created.server());
    let shown = world.get("admin-admin", &path).await.body.to_string();
    assert!(shown.contains("192.0.2.1") && !shown.contains("s3cret"));
    world.ask("p-member", "DELETE", &path, None).await;
    host.step().await;
    for (_, record) in world.compute.ledger.all(b"", 1000).await.unwrap() {
        assert!(!String::from_utf8_lossy(&record.value).contains("s3cret"));
    }
}
