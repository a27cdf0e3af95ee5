//! Discovery: versions, schemas, and unsupported features.

use serde_json::json;

use super::*;

#[tokio::test(start_paused = true)]
async fn versions_are_those_that_glance_has() {
    let service = Service::start();
    let older = (0..=13).rev().map(|minor| json!([format!("v2.{minor}"), "SUPPORTED"]));
    let wanted: Vec<Value> = std::iter::once(json!(["v2.15", "CURRENT"])).chain(older).collect();
    for (path, status) in [("/", 300), ("/versions", 200)] {
        let answer = service.get(&service.callers.owner, path).await;
        assert_eq!(answer.status.as_u16(), status, "{path}");
        let document = answer.json();
        let versions = document["versions"].as_array().expect("a list").iter();
        let versions: Vec<Value> = versions.map(|one| json!([one["id"], one["status"]])).collect();
        assert_eq!(versions, wanted, "{path}");
    }
}

/// Nova takes whatever lacks the mark for a field of the API, and then boots no image with a kernel of its own.
#[tokio::test(start_paused = true)]
async fn common_properties_are_no_base_fields() {
    let service = Service::start();
    let schema = service.get(&service.callers.owner, "/v2/schemas/image").await.json();
    let fields = &schema["properties"];
    for name in ["kernel_id", "ramdisk_id", "architecture", "os_distro", "instance_uuid"] {
        assert_eq!(fields[name]["is_base"], false, "{name}");
    }
    for name in ["name", "disk_format", "min_disk"] {
        assert!(fields[name].is_object(), "{name}");
        assert!(fields[name].get("is_base").is_none(), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn what_is_left_out_is_not_found_and_neither_is_a_name() {
    let service = Service::start();
    let made = service.make(&service.callers.owner, "tiny", json!({})).await;
    for (method, path) in [
        ("GET", "/v2/images/tiny".to_owned()),
        ("GET", "/v2/cache".to_owned()),
        ("PUT", format!("/v2/cache/{made}")),
        ("GET", format!("/v2/images/{made}/locations")),
        ("POST", format!("/v2/images/{made}/locations")),
    ] {
        let answer = service.ask(ADMIN, method, &path, None).await;
        assert_eq!(answer.status, StatusCode::NOT_FOUND, "{method} {path}");
        assert!(answer.json()["message"].is_string(), "{method} {path}");
    }
}
