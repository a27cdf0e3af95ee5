//! Metadata definitions: authorization, pagination, and what remains of a deleted namespace.

use futures::future::join_all;
use openstack::testing::PROJECT;
use serde_json::json;

use super::*;

const NAMESPACES: &str = "/v2/metadefs/namespaces";

impl Service {
    /// A namespace with one tag.
    pub(crate) async fn define(&self, name: &str, more: Value) {
        let mut given = json!({ "namespace": name, "tags": [{ "name": "a" }] });
        for (field, value) in more.as_object().expect("an object") {
            given[field] = value.clone();
        }
        let made = self.ask(ADMIN, "POST", NAMESPACES, Some(given)).await;
        assert_eq!(made.status, StatusCode::CREATED, "{:?}", made.bytes);
    }

    async fn namespaces(&self, token: &str, query: &str) -> Vec<String> {
        let listed = self.get(token, &format!("{NAMESPACES}{query}")).await;
        assert_eq!(listed.status, StatusCode::OK, "{query}: {:?}", listed.bytes);
        names(&listed.json()["namespaces"], "namespace")
    }
}

fn names(listed: &Value, key: &str) -> Vec<String> {
    let listed = listed.as_array().expect("a list");
    listed
        .iter()
        .map(|one| one[key].as_str().expect("a name").to_owned())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn everybody_reads_and_administrators_write() {
    let service = Service::start();
    let Callers {
        owner,
        reader,
        stranger,
        ..
    } = service.callers.clone();
    let public = json!({ "visibility": "public", "resource_type_associations": [{ "name": "OS::Glance::Image" }] });
    service.define("public", public).await;
    service.define("private", json!({ "owner": PROJECT })).await;
    let private = format!("{NAMESPACES}/private");
    for (token, all, status) in [
        (ADMIN, &["private", "public"][..], 200),
        (&owner, &["private", "public"], 200),
        (&reader, &["private", "public"], 200),
        (&stranger, &["public"], 404),
    ] {
        assert_eq!(service.namespaces(token, "").await, all, "{token}");
        assert_eq!(service.get(token, &private).await.status.as_u16(), status, "{token}");
        assert_eq!(
            service.get(token, &format!("{private}/tags")).await.status.as_u16(),
            status,
            "{token}"
        );
        let types = service.get(token, "/v2/metadefs/resource_types").await.json();
        assert_eq!(names(&types["resource_types"], "name"), ["OS::Glance::Image"]);
    }
    for token in [&owner, &reader, &stranger] {
        for (method, path) in [
            ("POST", NAMESPACES.to_owned()),
            ("PUT", private.clone()),
            ("DELETE", private.clone()),
            ("POST", format!("{private}/tags/b")),
            ("DELETE", format!("{private}/tags")),
        ] {
            let refused = service
                .ask(token, method, &path, Some(json!({ "namespace": "x" })))
                .await;
            assert_eq!(refused.status, StatusCode::FORBIDDEN, "{token} {method} {path}");
        }
    }
}

/// Each kind by the same steps: made, shown, listed, renamed, deleted.
#[tokio::test(start_paused = true)]
async fn every_kind_has_the_same_life() {
    let service = Service::start();
    service.define("n", json!({})).await;
    for (kind, listed, given) in [
        ("objects", "objects", json!({ "name": "a/b", "description": "x" })),
        (
            "properties",
            "properties",
            json!({ "name": "a/b", "title": "A", "type": "string", "default": 5 }),
        ),
        (
            "resource_types",
            "resource_type_associations",
            json!({ "name": "a/b", "prefix": "x:" }),
        ),
    ] {
        let path = format!("{NAMESPACES}/n/{kind}");
        let made = service.ask(ADMIN, "POST", &path, Some(given.clone())).await;
        assert_eq!(made.status, StatusCode::CREATED, "{kind}: {:?}", made.bytes);
        for (field, value) in given.as_object().expect("an object") {
            assert_eq!(&made.json()[field], value, "{kind}");
        }
        let again = service.ask(ADMIN, "POST", &path, Some(given)).await;
        assert_eq!(again.status, StatusCode::CONFLICT, "{kind}");
        assert_eq!(service.get(ADMIN, &format!("{path}/a%2Fb")).await.json(), made.json());
        let all = service.get(ADMIN, &path).await.json();
        let first = if kind == "properties" {
            &all[listed]["a/b"]
        } else {
            &all[listed][0]
        };
        assert!(first.is_object(), "{all}");
        assert_eq!(
            service.get(ADMIN, &format!("{NAMESPACES}/n")).await.json()[listed],
            all[listed]
        );
        let renamed = service
            .ask(ADMIN, "PUT", &format!("{path}/a%2Fb"), Some(json!({ "name": "c" })))
            .await;
        assert_eq!(renamed.json()["name"], "c", "{kind}: {:?}", renamed.bytes);
        for status in [StatusCode::NO_CONTENT, StatusCode::NOT_FOUND] {
            assert_eq!(
                service.ask(ADMIN, "DELETE", &format!("{path}/c"), None).await.status,
                status
            );
        }
    }
    for path in ["/n/colours", "/n/colours/a", "/gone", "/gone/tags", "/n/tags/gone"] {
        assert_eq!(
            service.get(ADMIN, &format!("{NAMESPACES}{path}")).await.status,
            StatusCode::NOT_FOUND,
            "{path}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn tags_come_one_by_one_and_together() {
    let service = Service::start();
    service.define("n", json!({})).await;
    let path = format!("{NAMESPACES}/n/tags");
    let added = service.ask(ADMIN, "POST", &format!("{path}/b"), None).await;
    assert_eq!(
        (added.status, &added.json()["name"]),
        (StatusCode::CREATED, &json!("b"))
    );
    let several = async |append: &'static str, tags: &[&str]| {
        let tags: Vec<Value> = tags.iter().map(|name| json!({ "name": name })).collect();
        let request = Request::post(&path)
            .header("x-auth-token", ADMIN)
            .header("x-openstack-append", append);
        let request = request
            .body(Body::from(json!({ "tags": tags }).to_string()))
            .expect("a request");
        let status = service.send(request).await.status.as_u16();
        let mut now = names(&service.get(ADMIN, &path).await.json()["tags"], "name");
        now.sort_unstable();
        (status, now.concat())
    };
    assert_eq!(several("True", &["c"]).await, (201, "abc".into()));
    assert_eq!(several("True", &["d", "c"]).await, (409, "abc".into()));
    assert_eq!(several("False", &["x", "x"]).await, (409, "abc".into()));
    assert_eq!(several("False", &["x", "a"]).await, (201, "ax".into()));
}

#[tokio::test(start_paused = true)]
async fn namespaces_come_in_pages() {
    let service = Service::start();
    for number in 0..7 {
        let visibility = ["private", "public"][number % 2];
        service
            .define(&format!("n {number}"), json!({ "visibility": visibility }))
            .await;
    }
    assert_eq!(service.namespaces(ADMIN, "").await[0], "n 6", "the newest comes first");
    assert_eq!(
        service.namespaces(ADMIN, "?sort_key=namespace&sort_dir=asc").await[0],
        "n 0"
    );
    assert_eq!(
        service.namespaces(ADMIN, "?visibility=public").await,
        ["n 5", "n 3", "n 1"]
    );
    assert!(
        service
            .namespaces(ADMIN, "?resource_types=OS::Glance::Image")
            .await
            .is_empty()
    );
    for limit in 1..=8 {
        let (mut next, mut seen) = (Some(format!("{NAMESPACES}?limit={limit}")), Vec::new());
        while let Some(path) = next {
            let page = service.get(ADMIN, &path).await.json();
            let found = names(&page["namespaces"], "namespace");
            assert!(!found.is_empty(), "a page with a way to it is empty");
            seen.extend(found);
            next = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!(seen, service.namespaces(ADMIN, "").await, "{limit} a page");
    }
    for (query, status) in [
        ("marker=gone", 404),
        ("visibility=shared", 400),
        ("sort_key=owner", 400),
        ("colour=red", 400),
    ] {
        let refused = service.get(ADMIN, &format!("{NAMESPACES}?{query}")).await;
        assert_eq!(refused.status.as_u16(), status, "{query}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_namespace_goes_and_moves_with_all_that_is_in_it() {
    let service = Service::start();
    service.define("old", json!({ "protected": true })).await;
    service.define("other", json!({})).await;
    let rename = async |to: &str| {
        let path = format!("{NAMESPACES}/old");
        service
            .ask(ADMIN, "PUT", &path, Some(json!({ "namespace": to })))
            .await
            .status
            .as_u16()
    };
    assert_eq!(rename("other").await, 409);
    assert_eq!(rename("new").await, 200);
    assert_eq!(rename("newer").await, 404);
    let path = format!("{NAMESPACES}/new");
    assert_eq!(
        service.get(ADMIN, &format!("{path}/tags/a")).await.status,
        StatusCode::OK
    );
    assert_eq!(
        service.ask(ADMIN, "DELETE", &path, None).await.status,
        StatusCode::FORBIDDEN
    );
    service
        .ask(ADMIN, "PUT", &path, Some(json!({ "protected": false })))
        .await;
    for status in [StatusCode::NO_CONTENT, StatusCode::NOT_FOUND] {
        assert_eq!(service.ask(ADMIN, "DELETE", &path, None).await.status, status);
    }
    let made = service
        .ask(ADMIN, "POST", NAMESPACES, Some(json!({ "namespace": "new" })))
        .await;
    assert!(
        made.json().get("tags").is_none(),
        "a new one has something of the old one: {:?}",
        made.bytes
    );
}

#[tokio::test(start_paused = true)]
async fn changes_at_the_same_time_are_all_done() {
    let service = Service::start();
    service.define("n", json!({})).await;
    let tags: Vec<String> = (0..8).map(|number| format!("{NAMESPACES}/n/tags/{number}")).collect();
    let added = join_all(tags.iter().map(|path| service.ask(ADMIN, "POST", path, None))).await;
    assert!(added.iter().all(|added| added.status == StatusCode::CREATED));
    let all = service.get(ADMIN, &format!("{NAMESPACES}/n/tags")).await.json();
    assert_eq!(all["tags"].as_array().map(Vec::len), Some(9));
}

#[tokio::test(start_paused = true)]
async fn what_is_too_much_leaves_nothing() {
    let service = Service::start();
    let large = json!({ "name": "a", "title": "x".repeat(30_000), "type": "string" });
    let fill = async |name: &str| {
        service.define(name, json!({})).await;
        let mut statuses = Vec::new();
        for number in 0..3 {
            let mut property = large.clone();
            property["name"] = json!(number.to_string());
            let path = format!("{NAMESPACES}/{name}/properties");
            statuses.push(service.ask(ADMIN, "POST", &path, Some(property)).await.status.as_u16());
        }
        statuses
    };
    assert_eq!(fill("first").await, [201, 201, 413], "one namespace has a bound");
    let mut filled = 1;
    while fill(&filled.to_string()).await == [201, 201, 413] {
        filled += 1;
        assert!(filled < 80, "all together have none");
    }
    let path = format!("{NAMESPACES}/first");
    assert_eq!(
        service.ask(ADMIN, "DELETE", &path, None).await.status,
        StatusCode::NO_CONTENT
    );
    assert_eq!(fill("again").await, [201, 201, 413], "there is room again");
    for (given, status) in [
        (json!({ "namespace": "x", "self": "/v2" }), 403),
        (json!({ "namespace": "x", "colour": "red" }), 400),
        (
            json!({ "namespace": "x", "tags": [{ "name": "a" }, { "name": "a" }] }),
            409,
        ),
        (json!({ "namespace": "x", "properties": { "p": {} } }), 400),
    ] {
        let refused = service.ask(ADMIN, "POST", NAMESPACES, Some(given.clone())).await;
        assert_eq!(refused.status.as_u16(), status, "{given}");
    }
    assert_eq!(
        service.get(ADMIN, &format!("{NAMESPACES}/x")).await.status,
        StatusCode::NOT_FOUND
    );
}
