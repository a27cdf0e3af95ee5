//! Updates to an image's metadata.

use serde_json::json;

use super::*;

const V21: &str = "application/openstack-images-v2.1-json-patch";
const V20: &str = "application/openstack-images-v2.0-json-patch";

impl Service {
    async fn patch(&self, token: &str, id: &str, kind: &str, body: Value) -> Answered {
        let request = Request::builder().method("PATCH").uri(format!("/v2/images/{id}"));
        let request = request
            .header("x-auth-token", token)
            .header("accept", "application/json")
            .header("content-type", kind);
        self.send(request.body(Body::from(body.to_string())).expect("a request"))
            .await
    }

    async fn names(&self, token: &str, query: &str) -> Vec<String> {
        let page = self.get(token, &format!("/v2/images{query}")).await.json();
        let images = page["images"].as_array().expect("a list").iter();
        images
            .map(|image| image["name"].as_str().expect("a name").to_owned())
            .collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_patch_is_done_whole_or_not_at_all() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "old", json!({ "tags": ["a"], "x": "y" })).await;
    let changes = json!([
        { "op": "add", "path": "/name", "value": "new" },
        { "op": "remove", "path": "/x" },
        { "op": "add", "path": "/tags", "value": ["a", "b"] },
        { "op": "add", "path": "/os_hidden", "value": true },
    ]);
    let changed = service.patch(&owner, &made, V21, changes).await;
    assert_eq!(changed.status, StatusCode::OK, "{:?}", changed.bytes);
    let image = service.get(&owner, &format!("/v2/images/{made}")).await.json();
    assert_eq!(changed.json(), image);
    assert_eq!((&image["name"], &image["tags"]), (&json!("new"), &json!(["a", "b"])));
    assert!(image.get("x").is_none());
    assert_eq!(service.names(&owner, "").await, [""; 0]);
    assert_eq!(service.names(&owner, "?name=new&os_hidden=true").await, ["new"]);
    assert_eq!(service.names(&owner, "?name=old&os_hidden=true").await, [""; 0]);

    let half = json!([{ "replace": "/name", "value": "half" }, { "replace": "/nothing", "value": "x" }]);
    let refused = service.patch(&owner, &made, V20, half).await;
    assert_eq!(refused.status, StatusCode::CONFLICT);
    let after = service.get(&owner, &format!("/v2/images/{made}")).await.json();
    assert_eq!(after, image);

    let other = service.patch(&owner, &made, "application/json", json!([])).await;
    assert_eq!(other.status, StatusCode::UNSUPPORTED_MEDIA_TYPE);
    assert_eq!(other.header("accept-patch"), format!("{V21}, {V20}"));
}

#[tokio::test(start_paused = true)]
async fn nobody_says_more_than_they_may() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "mine", json!({})).await;
    let replace = |field: &str, value: &str| json!([{ "op": "replace", "path": format!("/{field}"), "value": value }]);
    for (field, value) in [
        ("visibility", "public"),
        ("owner", "another-project"),
        ("status", "active"),
    ] {
        let refused = service.patch(&owner, &made, V21, replace(field, value)).await;
        assert_eq!(refused.status, StatusCode::FORBIDDEN, "{field}");
    }
    service.upload(&made, &[], Body::from("hello")).await;
    let format = service.patch(&owner, &made, V21, replace("disk_format", "qcow2")).await;
    assert_eq!(format.status, StatusCode::FORBIDDEN, "its bytes are raw");
    let same = service.patch(&owner, &made, V21, replace("disk_format", "raw")).await;
    assert_eq!(same.status, StatusCode::OK);

    let given = service
        .patch(ADMIN, &made, V21, replace("owner", "another-project"))
        .await;
    assert_eq!(given.json()["owner"], "another-project");
    let path = format!("/v2/images/{made}");
    assert_eq!(service.get(&owner, &path).await.status, StatusCode::NOT_FOUND);
    assert_eq!(service.names(ADMIN, "?owner=another-project").await, ["mine"]);
}

#[tokio::test(start_paused = true)]
async fn tags_come_and_go() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "tagged", json!({})).await;
    let path = format!("/v2/images/{made}");
    for (method, tag, status) in [
        ("PUT", "x%20y", 204),
        ("PUT", "b", 204),
        ("PUT", "b", 204),
        ("DELETE", "b", 204),
        ("DELETE", "b", 404),
    ] {
        let answer = service.ask(&owner, method, &format!("{path}/tags/{tag}"), None).await;
        assert_eq!(answer.status.as_u16(), status, "{method} {tag}: {:?}", answer.bytes);
    }
    let long = format!("{path}/tags/{}", "x".repeat(256));
    assert_eq!(
        service.ask(&owner, "PUT", &long, None).await.status,
        StatusCode::BAD_REQUEST
    );
    assert_eq!(service.get(&owner, &path).await.json()["tags"], json!(["x y"]));
}

#[tokio::test(start_paused = true)]
async fn a_deactivated_image_is_read_by_administrators_only() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "suspicious", json!({})).await;
    let path = format!("/v2/images/{made}");
    let turn = |action: &'static str| {
        let (service, owner, path) = (&service, &owner, &path);
        async move {
            service
                .ask(owner, "POST", &format!("{path}/actions/{action}"), None)
                .await
                .status
        }
    };
    assert_eq!(turn("deactivate").await, StatusCode::FORBIDDEN, "it has no data");
    service.upload(&made, &[], Body::from("hello")).await;
    for _ in 0..2 {
        assert_eq!(turn("deactivate").await, StatusCode::NO_CONTENT);
    }
    assert_eq!(service.status(&made).await, "deactivated");
    assert_eq!(service.names(&owner, "?status=deactivated").await, ["suspicious"]);
    let file = format!("{path}/file");
    let refused = service.get(&owner, &file).await;
    assert_eq!(refused.status, StatusCode::FORBIDDEN);
    assert!(
        refused.json()["message"]
            .as_str()
            .is_some_and(|text| text.contains("deactivated"))
    );
    assert_eq!(service.get(ADMIN, &file).await.bytes, "hello");
    assert_eq!(
        service.upload(&made, &[], Body::from("x")).await.status,
        StatusCode::CONFLICT
    );
    assert_eq!(turn("reactivate").await, StatusCode::NO_CONTENT);
    assert_eq!(service.get(&owner, &file).await.bytes, "hello");
}

#[tokio::test(start_paused = true)]
async fn only_an_administrator_unprotects_the_image_of_a_shelved_server() {
    let (service, id) = (Service::start(), "00000000-0000-4000-8000-000000000001");
    let fields = json!({ "id": id, "disk_format": "raw", "container_format": "bare", "protected": true });
    service
        .images
        .create_snapshot(openstack::testing::PROJECT, &fields, &[].into())
        .await
        .unwrap();
    for (token, status) in [(service.callers.owner.as_str(), 403), (ADMIN, 200)] {
        let unprotect = json!([{ "op": "replace", "path": "/protected", "value": false }]);
        assert_eq!(service.patch(token, id, V21, unprotect).await.status, status);
    }
}
