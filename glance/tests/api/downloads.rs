//! Imports by `web-download`. These tests never connect to a real address.

use openstack::testing::PROJECT;
use serde_json::json;
use store::{PutObject, RequestContext, RequestId};

use super::servers::Then;
use super::*;

impl Service {
    pub(super) async fn import_from(&self, token: &str, id: &str, uri: &str) -> Answered {
        let method = json!({ "method": { "name": "web-download", "uri": uri } });
        self.ask(token, "POST", &format!("/v2/images/{id}/import"), Some(method))
            .await
    }

    /// The image when nothing comes in any more, and its newest task.
    async fn settled(&self, id: &str) -> (Value, Value) {
        while self.status(id).await == "importing" {
            tokio::task::yield_now().await;
        }
        let path = format!("/v2/images/{id}");
        let tasks = self.get(&self.callers.owner, &format!("{path}/tasks")).await.json();
        (
            self.get(&self.callers.owner, &path).await.json(),
            tasks["tasks"][0].clone(),
        )
    }
}

#[tokio::test(start_paused = true)]
async fn an_image_is_fetched_from_the_web() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let disk = vec![7; 3 << 20];
    service.servers.name("images.example", &["203.0.113.5"]);
    service.servers.name("mirror.example", &["203.0.113.6"]);
    service.servers.redirect("/disk", "//mirror.example/pool/disk");
    service.servers.file("/pool/disk", &disk);
    let made = service.make(&owner, "disk", json!({})).await;
    let accepted = service
        .import_from(&owner, &made, "http://images.example/disk?signature=secret")
        .await;
    assert_eq!(accepted.status, StatusCode::ACCEPTED, "{:?}", accepted.bytes);
    let (image, task) = service.settled(&made).await;
    assert_eq!(
        (&image["status"], &image["size"]),
        (&json!("active"), &json!(3 << 20)),
        "{task}"
    );
    assert_eq!(
        service.get(&owner, &format!("/v2/images/{made}/file")).await.bytes,
        disk
    );
    assert_eq!(service.servers.connected(), ["203.0.113.5:80", "203.0.113.6:80"]);
    assert_eq!(
        (&task["status"], &task["message"]),
        (&json!("success"), &json!("Copied 3 MiB"))
    );
    assert_eq!(
        task["input"]["import_req"]["method"]["uri"],
        "http://images.example/disk"
    );
    assert_eq!(task["request_id"], accepted.header("x-openstack-request-id"));
}

/// Each is answered at once, with the reason; the image stays queued, and nothing is connected to that is not open.
#[tokio::test(start_paused = true)]
async fn what_cannot_be_fetched_is_told_at_once() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let servers = &service.servers;
    servers.name("images.example", &["203.0.113.5"]);
    servers.name("inside.example", &["10.0.0.1"]);
    servers.name("turns.example", &["203.0.113.5", "127.0.0.1"]);
    servers.file("/disk", &[7; 100]);
    servers.file("/qcow2", &qcow2());
    servers.redirect("/to-loopback", "http://127.0.0.1/disk");
    servers.redirect("/to-link-local", "http://[fe80::1]/disk");
    servers.redirect("/to-number", "http://2130706433/disk");
    servers.redirect("/to-file", "file:///disk");
    servers.redirect("/turns", "http://turns.example/disk");
    servers.redirect("/round", "/round");
    servers.answer(
        "/packed",
        "200 OK\r\ncontent-encoding: gzip\r\ncontent-length: 1",
        b"x",
        Then::End,
    );
    servers.answer("/silent", "200 OK", b"", Then::Silence);
    servers.answer("/short", "200 OK\r\ncontent-length: 9", b"x", Then::End);
    servers.answer("/huge", "200 OK\r\ncontent-length: 2199023255552", b"x", Then::Silence);
    let made = service.make(&owner, "disk", json!({})).await;
    let first = ["203.0.113.5:80"].as_slice();
    for (uri, status, told, connected) in [
        (
            "http://nowhere.example/disk",
            400,
            "cannot resolve the host name nowhere.example",
            &[][..],
        ),
        ("http://images.example/missing", 400, "404", first),
        ("http://images.example/qcow2", 400, "this is qcow2", first),
        ("http://inside.example/disk", 400, "private", &[]),
        ("http://127.0.0.1/disk", 400, "loopback", &[]),
        ("http://[::ffff:127.0.0.1]/disk", 400, "loopback", &[]),
        ("http://images.example:22/disk", 400, "port 22", &[]),
        ("http://user:word@images.example/disk", 400, "password", &[]),
        ("ftp://images.example/disk", 400, "http://", &[]),
        ("disk.qcow2", 400, "URL", &[]),
        ("http://images.example/to-loopback", 400, "loopback", first),
        ("http://images.example/to-link-local", 400, "link-local", first),
        ("http://images.example/to-number", 400, "loopback", first),
        ("http://images.example/to-file", 400, "http://", first),
        ("http://images.example/packed", 400, "compressed", first),
        ("http://images.example/silent", 400, "within 10 s", first),
        ("http://images.example/short", 400, "interrupted the download", first),
        ("http://images.example/huge", 413, "1024 GiB", first),
    ] {
        let refused = service.import_from(&owner, &made, uri).await;
        let message = refused.json()["message"].as_str().expect("text").to_owned();
        assert_eq!(refused.status.as_u16(), status, "{uri}: {message}");
        assert!(message.contains(told), "{uri}: {message}");
        assert_eq!(servers.connected(), connected, "{uri}");
        assert_eq!(service.status(&made).await, "queued", "{uri}");
    }
    let round = service.import_from(&owner, &made, "http://images.example/round").await;
    assert_eq!((round.status, servers.connected().len()), (StatusCode::BAD_REQUEST, 6));

    // The name led to an open address when it was asked for first.
    let other = service.make(&owner, "disk", json!({})).await;
    let accepted = service.import_from(&owner, &other, "http://turns.example/disk").await;
    assert_eq!(accepted.status, StatusCode::ACCEPTED, "{:?}", accepted.bytes);
    assert_eq!(servers.connected(), first);
    let turned = service.import_from(&owner, &made, "http://images.example/turns").await;
    assert_eq!(turned.status, StatusCode::BAD_REQUEST, "{:?}", turned.bytes);
    assert_eq!(servers.connected(), first);
}

#[tokio::test(start_paused = true)]
async fn whoever_stops_the_process_can_wait_for_its_imports() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    service.servers.name("images.example", &["203.0.113.5"]);
    service.servers.file("/disk", &[7; 20 << 20]);
    let made = service.make(&owner, "disk", json!({})).await;
    let accepted = service.import_from(&owner, &made, "http://images.example/disk").await;
    assert_eq!(accepted.status, StatusCode::ACCEPTED, "{:?}", accepted.bytes);
    service.running.close();
    service.running.wait().await;
    assert_eq!(service.status(&made).await, "active");
}

#[tokio::test(start_paused = true)]
async fn the_operators_word_about_formats_counts_for_imports_too() {
    let settings = ImageSettings {
        check_disk_format: false,
        ..ImageSettings::default()
    };
    let service = Service::with(Cluster::default(), settings);
    let owner = service.callers.owner.clone();
    service.servers.name("images.example", &["203.0.113.5"]);
    service.servers.file("/qcow2", &qcow2());
    let made = service.make(&owner, "declared raw", json!({})).await;
    let accepted = service.import_from(&owner, &made, "http://images.example/qcow2").await;
    assert_eq!(accepted.status, StatusCode::ACCEPTED, "{:?}", accepted.bytes);
    assert_eq!(service.settled(&made).await.0["status"], "active");
}

#[tokio::test(start_paused = true)]
async fn a_source_that_goes_wrong_later_leaves_the_image_queued() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    service.identity.limit("image", "image_size_total", None, 4).await;
    service.servers.name("images.example", &["203.0.113.5"]);
    let piece = vec![7; 1 << 20];
    service.servers.answer("/endless", "200 OK", &piece, Then::Again);
    service.servers.answer("/stalls", "200 OK", &piece, Then::Silence);
    service.servers.answer("/drops", "200 OK", &piece, Then::Drops);
    for (path, told) in [
        ("endless", "image_size_total is 4 MiB"),
        ("stalls", "stopped sending"),
        ("drops", "stopped sending"),
    ] {
        let made = service.make(&owner, "disk", json!({})).await;
        let uri = format!("http://images.example/{path}");
        let accepted = service.import_from(&owner, &made, &uri).await;
        assert_eq!(accepted.status, StatusCode::ACCEPTED, "{:?}", accepted.bytes);
        let (image, task) = service.settled_in_time(&made).await;
        assert_eq!((&image["status"], &image["size"]), (&json!("queued"), &Value::Null));
        assert_eq!(image["os_glance_failed_import"], "halo");
        assert_eq!(task["status"], "failure");
        let message = task["message"].as_str().expect("text");
        assert!(message.contains(told), "{message}");
    }
    let usage = service.get(&owner, "/v2/info/usage").await.json();
    for resource in ["image_size_total", "image_count_uploading"] {
        assert_eq!(usage["usage"][resource]["usage"], 0, "{resource}");
    }
}

impl Service {
    /// As [`Self::settled`], while time goes on.
    async fn settled_in_time(&self, id: &str) -> (Value, Value) {
        while self.status(id).await == "importing" {
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
        self.settled(id).await
    }
}

#[tokio::test(start_paused = true)]
async fn an_object_becomes_an_image_inside_of_the_cluster() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    let (store, request) = (
        &service.cluster.store,
        RequestId::new(clock::WallClock::now_ms(&service.clock), 5),
    );
    let cx = RequestContext::new(request, PROJECT.to_owned(), std::time::Duration::from_secs(10));
    let (bucket, _) = store.create_bucket(&cx, "disks", true).await.expect("made");
    let put = async |key: &str, attributes: &[(&str, &str)]| {
        let attributes = attributes
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let put = PutObject {
            attributes: attributes.collect(),
            ..PutObject::plain()
        };
        let body = store::testing::body(&[7; 100_000]);
        store
            .put_object(&cx, &bucket, key.into(), put, body)
            .await
            .expect("stored");
    };
    put("a/disk", &[]).await;
    put("segments", &[("swift/slo", "1")]).await;

    let made = service.make(&owner, "disk", json!({})).await;
    for (uri, told) in [
        ("s3://disks/none", "no object none"),
        ("s3://other/a/disk", "bucket other"),
        ("s3://disks/segments", "Swift large object or symlink"),
    ] {
        let refused = service.import_from(&owner, &made, uri).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{uri}");
        assert!(
            String::from_utf8_lossy(&refused.bytes).contains(told),
            "{uri}: {:?}",
            refused.bytes
        );
    }
    let accepted = service.import_from(&owner, &made, "s3://disks/a/disk").await;
    assert_eq!(accepted.status, StatusCode::ACCEPTED, "{:?}", accepted.bytes);
    let (image, task) = service.settled(&made).await;
    assert_eq!(
        (&image["status"], &image["size"]),
        (&json!("active"), &json!(100_000)),
        "{task}"
    );
    assert_eq!(service.servers.connected(), [""; 0]);

    // The bucket's name is everybody's; its objects are not.
    let theirs = service.make(&stranger, "disk", json!({})).await;
    let refused = service.import_from(&stranger, &theirs, "s3://disks/a/disk").await;
    assert_eq!(refused.status, StatusCode::FORBIDDEN, "{:?}", refused.bytes);
}

#[tokio::test(start_paused = true)]
async fn an_incomplete_image_is_refused_whichever_way_it_comes() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    // Its L1 table names an L2 table at 4 MiB.
    let mut half = qcow2();
    half[3 << 16..][..8].copy_from_slice(&(4_u64 << 20).to_be_bytes());
    half.resize(2 << 20, 0);
    let made = service.make(&owner, "half", json!({ "disk_format": "qcow2" })).await;
    for request in [
        service.uploading(&made, &[], Body::from(half.clone())),
        service.staging(&made, &[], Body::from(half.clone())),
    ] {
        let refused = service.send(request).await;
        assert_eq!(refused.status, StatusCode::UNSUPPORTED_MEDIA_TYPE);
        assert!(String::from_utf8_lossy(&refused.bytes).contains("this qcow2 is incomplete"));
        assert_eq!(service.status(&made).await, "queued");
    }
    service.servers.name("images.example", &["203.0.113.5"]);
    service.servers.file("/half", &half);
    service.import_from(&owner, &made, "http://images.example/half").await;
    let (image, task) = service.settled_in_time(&made).await;
    assert_eq!(image["status"], "queued");
    assert!(task["message"].to_string().contains("is incomplete"), "{task}");
}
