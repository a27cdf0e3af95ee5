//! Staging data, then importing it.

use serde_json::json;

use super::*;

const METHOD: &str = "glance-direct";

#[tokio::test(start_paused = true)]
async fn what_openstack_image_create_import_sends_works() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    let tiny = json!({ "name": "tiny", "disk_format": "raw", "container_format": "bare" });
    let made = service.ask(&owner, "POST", "/v2/images", Some(tiny)).await;
    assert_eq!(
        made.header("openstack-image-import-methods"),
        "glance-direct,web-download"
    );
    let methods = service.get(&owner, "/v2/info/import").await.json();
    assert_eq!(methods["import-methods"]["value"], json!([METHOD, "web-download"]));
    let made = made.id();
    let path = format!("/v2/images/{made}");

    let headers = [("x-openstack-image-size", "5"), ("accept", "application/json")];
    let staged = service
        .send(service.staging(&made, &headers, Body::from("hello")))
        .await;
    assert_eq!(staged.status, StatusCode::NO_CONTENT, "{:?}", staged.bytes);
    let image = service.get(&owner, &path).await.json();
    assert_eq!((&image["status"], &image["size"]), (&json!("uploading"), &json!(5)));
    assert!(image["checksum"].is_null() && image.get("stores").is_none(), "{image}");
    let file = format!("{path}/file");
    assert_eq!(service.get(&owner, &file).await.status, StatusCode::NO_CONTENT);
    let other = service.upload(&made, &[], Body::from("other")).await;
    assert_eq!(other.status, StatusCode::CONFLICT);

    // As openstacksdk writes it.
    let import = json!({ "method": { "name": METHOD }, "all_stores_must_succeed": false, "all_stores": false });
    let imported = service
        .ask(&owner, "POST", &format!("{path}/import"), Some(import.clone()))
        .await;
    assert_eq!((imported.status, imported.bytes.len()), (StatusCode::ACCEPTED, 0));
    let image = service.get(&owner, &path).await.json();
    assert_eq!((&image["status"], &image["stores"]), (&json!("active"), &json!("halo")));
    assert_eq!(service.get(&owner, &file).await.bytes, "hello");
    let again = service
        .ask(&owner, "POST", &format!("{path}/import"), Some(import))
        .await;
    assert_eq!(again.status, StatusCode::CONFLICT);

    let tasks = service.get(&owner, &format!("{path}/tasks")).await.json();
    let task = &tasks["tasks"][0];
    assert_eq!((&task["status"], &task["image_id"]), (&json!("success"), &json!(made)));
    assert_eq!(task["request_id"], imported.header("x-openstack-request-id"));
    let elsewhere = service.get(&stranger, &format!("{path}/tasks")).await;
    assert_eq!(elsewhere.status, StatusCode::NOT_FOUND);
}

#[tokio::test(start_paused = true)]
async fn an_import_that_cannot_be_is_refused_with_its_reason() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "tiny", json!({})).await;
    let path = format!("/v2/images/{made}/import");
    let direct = json!({ "method": { "name": METHOD } });
    let with = |name: &str, value: Value| {
        let mut body = direct.clone();
        body[name] = value;
        body
    };
    for (body, status, told) in [
        (json!({}), 400, "method"),
        (json!({ "method": {} }), 400, "name"),
        (json!({ "method": { "name": "copy-image" } }), 400, "copy-image"),
        (
            json!({ "method": { "name": "glance-download" } }),
            400,
            "glance-download",
        ),
        (with("all_stores", json!("yes")), 400, "all_stores"),
        (with("stores", json!("halo")), 400, "stores"),
        (with("stores", json!(["halo", "fast"])), 409, "fast"),
        (direct.clone(), 409, "stage"),
    ] {
        let refused = service.ask(&owner, "POST", &path, Some(body.clone())).await;
        assert_eq!(refused.status.as_u16(), status, "{body}: {:?}", refused.bytes);
        let message = refused.json()["message"].as_str().expect("text").to_owned();
        assert!(message.contains(told), "{message}");
    }
    assert_eq!(service.status(&made).await, "queued");
}

#[tokio::test(start_paused = true)]
async fn whatever_can_be_refused_is_refused_by_the_staging() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "tiny", json!({})).await;
    for (headers, body, status) in [
        (vec![("x-openstack-image-size", "6")], Body::from("hello"), 400),
        (vec![("content-type", "text/plain")], Body::from("hello"), 415),
        (vec![], Body::from(qcow2()), 415),
    ] {
        let refused = service.send(service.staging(&made, &headers, body)).await;
        assert_eq!(refused.status.as_u16(), status, "{headers:?}: {:?}", refused.bytes);
        assert_eq!(service.status(&made).await, "queued", "{headers:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn staged_data_goes_with_its_image() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "tiny", json!({})).await;
    service.send(service.staging(&made, &[], Body::from("hello"))).await;
    let path = format!("/v2/images/{made}");
    let deactivated = service
        .ask(&owner, "POST", &format!("{path}/actions/deactivate"), None)
        .await;
    assert_eq!(
        deactivated.status,
        StatusCode::FORBIDDEN,
        "there is nothing to read yet"
    );
    assert_eq!(
        service.ask(&owner, "DELETE", &path, None).await.status,
        StatusCode::NO_CONTENT
    );
    assert_eq!(service.get(&owner, &path).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test(start_paused = true)]
async fn administrators_see_all_tasks() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    let mut made = Vec::new();
    for name in ["a", "b", "c"] {
        made.push(service.import(&owner, name).await.1);
    }
    made.reverse();
    let ids = |page: &Value| -> Vec<String> {
        let tasks = page["tasks"].as_array().expect("a list").iter();
        tasks
            .map(|task| task["id"].as_str().expect("an id").to_owned())
            .collect()
    };
    let page = service.get(ADMIN, "/v2/tasks?limit=2&type=import").await.json();
    assert_eq!(ids(&page), made[..2], "newest first");
    let rest = service
        .get(ADMIN, page["next"].as_str().expect("there is one more"))
        .await
        .json();
    assert_eq!(ids(&rest), made[2..]);
    assert!(rest.get("next").is_none(), "{rest}");
    let failed = service.get(ADMIN, "/v2/tasks?status=failure").await.json();
    assert!(ids(&failed).is_empty());
    // What `glance task-list` asks for.
    let listed = service.get(ADMIN, "/v2/tasks?sort_dir=desc&sort_key=status").await;
    assert_eq!(ids(&listed.json()), made);
    let sorted = service.get(ADMIN, "/v2/tasks?sort_key=type").await;
    assert_eq!(sorted.status, StatusCode::BAD_REQUEST);

    let one = format!("/v2/tasks/{}", made[0]);
    assert_eq!(
        service.get(ADMIN, &one).await.json()["input"]["import_req"]["method"]["name"],
        METHOD
    );
    for token in [&owner, &stranger] {
        for path in ["/v2/tasks", &one] {
            assert_eq!(service.get(token, path).await.status, StatusCode::FORBIDDEN, "{path}");
        }
    }
    for (token, method, path, status) in [
        (ADMIN, "POST", "/v2/tasks", StatusCode::BAD_REQUEST),
        (&owner, "POST", "/v2/tasks", StatusCode::FORBIDDEN),
        (ADMIN, "DELETE", &one, StatusCode::METHOD_NOT_ALLOWED),
    ] {
        let refused = service.ask(token, method, path, Some(json!({}))).await;
        assert_eq!(refused.status, status, "{method}");
    }
}
