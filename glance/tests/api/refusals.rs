//! Refused requests return a status and a message, and leave nothing behind.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::{StreamExt, stream};
use serde_json::json;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_body_that_is_not_what_was_promised_leaves_the_image_queued() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "tiny", json!({})).await;
    let broken = || {
        let pieces = [
            Ok(Bytes::from_static(b"he")),
            Err(std::io::Error::other("the client hung up")),
        ];
        chunked(stream::iter(pieces))
    };
    let stalling = chunked(stream::iter([Ok(Bytes::from_static(b"he"))]).chain(stream::pending()));
    let huge = (2_u64 << 40).to_string();
    for (headers, body, status) in [
        (
            vec![("content-length", "5"), ("x-openstack-image-size", "6")],
            Body::from("hello"),
            400,
        ),
        (
            vec![("x-openstack-image-size", "6")],
            chunked(stream::iter([Ok(Bytes::from_static(b"hello"))])),
            400,
        ),
        (
            vec![("x-openstack-image-size", "4")],
            chunked(stream::iter([Ok(Bytes::from_static(b"hello"))])),
            400,
        ),
        (vec![("x-openstack-image-size", "many")], Body::from("hello"), 400),
        (vec![("x-image-meta-store", "fast")], Body::from("hello"), 400),
        (vec![], broken(), 400),
        (vec![], stalling, 400),
        (
            vec![("x-openstack-image-size", huge.as_str())],
            Body::from("hello"),
            413,
        ),
        (vec![], Body::from(qcow2()), 415),
    ] {
        let answer = service.upload(&made, &headers, body).await;
        assert_eq!(answer.status.as_u16(), status, "{headers:?}: {:?}", answer.bytes);
        assert!(
            answer.json()["message"].as_str().is_some_and(|text| !text.is_empty()),
            "{headers:?}"
        );
        assert_eq!(service.status(&made).await, "queued", "{headers:?}");
    }
    let usage = service.get(&owner, "/v2/info/usage").await.json();
    for resource in ["image_size_total", "image_stage_total", "image_count_uploading"] {
        assert_eq!(usage["usage"][resource]["usage"], 0, "{resource}");
    }
    // What was stored of a refused body is removed soon after.
    let removed = async {
        while service.cluster.data.copies().await > 0 {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(600), removed)
        .await
        .expect("nothing is left");
    let other = [("content-type", "application/json")];
    assert_eq!(
        service.upload(&made, &other, Body::from("{}")).await.status,
        StatusCode::UNSUPPORTED_MEDIA_TYPE
    );
    assert_eq!(
        service.upload(&made, &[], Body::from("hello")).await.status,
        StatusCode::NO_CONTENT
    );
    assert_eq!(
        service.upload(&made, &[], Body::from("again")).await.status,
        StatusCode::CONFLICT
    );
}

/// 300 MB that are declared raw and begin as qcow2: the sentence is there long before the last byte, and the rest is read,
/// so that a client that only sends gets to read it.
#[tokio::test(start_paused = true)]
async fn a_wrong_format_is_told_while_the_body_still_comes() {
    const PIECE: usize = 1 << 20;
    const PIECES: usize = 300;
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "huge", json!({})).await;
    let sent = Arc::new(AtomicUsize::new(0));
    let (counted, first) = (sent.clone(), Bytes::from(qcow2()));
    let rest = Bytes::from(vec![0; PIECE]);
    let pieces = stream::iter(0..PIECES).map(move |number| {
        counted.fetch_add(1, Ordering::Relaxed);
        Ok(if number == 0 { first.clone() } else { rest.clone() })
    });
    let request = service.uploading(&made, &[("accept", "*/*")], chunked(pieces));
    let answer = service.router.clone().oneshot(request).await.expect("infallible");
    assert_eq!(answer.status(), StatusCode::UNSUPPORTED_MEDIA_TYPE);
    assert!(sent.load(Ordering::Relaxed) < 100, "it was refused after {sent:?} MiB");
    let text = answer.into_body().collect().await.expect("a body").to_bytes();
    let text = String::from_utf8(text.to_vec()).expect("text");
    assert!(text.contains("this is qcow2: use --disk-format qcow2"), "{text}");
    assert_eq!(
        sent.load(Ordering::Relaxed),
        PIECES,
        "the client could not send its last byte"
    );
    assert_eq!(service.status(&made).await, "queued");
}

#[tokio::test(start_paused = true)]
async fn what_was_declared_is_checked_unless_the_operator_says_otherwise() {
    let settings = glance::ImageSettings {
        check_disk_format: false,
        ..glance::ImageSettings::default()
    };
    let mut with_backing_file = qcow2();
    with_backing_file[8..16].copy_from_slice(&512_u64.to_be_bytes());
    with_backing_file[16..20].copy_from_slice(&4_u32.to_be_bytes());
    let service = Service::with(Cluster::default(), settings);
    let owner = service.callers.owner.clone();
    for (bytes, status) in [
        (qcow2(), StatusCode::NO_CONTENT),
        (with_backing_file, StatusCode::UNSUPPORTED_MEDIA_TYPE),
    ] {
        let made = service.make(&owner, "declared raw", json!({})).await;
        assert_eq!(service.upload(&made, &[], Body::from(bytes)).await.status, status);
    }
}

#[tokio::test(start_paused = true)]
async fn protected_images_and_taken_ids_stay() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "kept", json!({ "protected": true })).await;
    let path = format!("/v2/images/{made}");
    assert_eq!(
        service.ask(&owner, "DELETE", &path, None).await.status,
        StatusCode::FORBIDDEN
    );
    let again = service
        .ask(&owner, "POST", "/v2/images", Some(json!({ "id": made })))
        .await;
    assert_eq!(again.status, StatusCode::CONFLICT);
    assert_eq!(service.get(&owner, &path).await.json()["name"], "kept");
    let bare = service
        .ask(&owner, "POST", "/v2/images", Some(json!({ "name": "no format" })))
        .await
        .id();
    assert_eq!(
        service.upload(&bare, &[], Body::from("hello")).await.status,
        StatusCode::BAD_REQUEST
    );
}

#[tokio::test(start_paused = true)]
async fn what_would_be_taken_for_something_else_is_refused() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let signature = json!({
        "img_signature": "c2lnbmVk", "img_signature_certificate_uuid": "0123abcd-0123-4567-89ab-0123456789ab",
        "img_signature_hash_method": "SHA-256", "img_signature_key_type": "RSA-PSS",
    });
    let signed = service.make(&owner, "signed", signature).await;
    let refused = service.upload(&signed, &[], Body::from("hello")).await;
    assert_eq!(refused.status, StatusCode::BAD_REQUEST);
    let told = refused.json()["message"].as_str().expect("text").to_owned();
    assert!(told.contains("not verified"), "{told}");
    assert_eq!(service.status(&signed).await, "queued");

    let long = json!({ "name": "x", "story": "x".repeat(64 << 10) });
    let refused = service.ask(&owner, "POST", "/v2/images", Some(long)).await;
    assert_eq!(refused.status, StatusCode::PAYLOAD_TOO_LARGE);
}

#[tokio::test(start_paused = true)]
async fn a_body_without_a_length_ends_at_the_size_of_the_largest_image() {
    let options = ImagesOptions {
        image_bytes_max: 100_000,
        ..ImagesOptions::of(ImageSettings::default()).expect("good settings")
    };
    let service = Service::by(Cluster::new(store::testing::Shape::default()), options);
    let made = service.make(&service.callers.owner, "disk", json!({})).await;
    for (bytes, answer, status) in [
        (100_001, StatusCode::PAYLOAD_TOO_LARGE, "queued"),
        (100_000, StatusCode::NO_CONTENT, "active"),
    ] {
        let body = chunked(stream::iter([Ok(Bytes::from(vec![1; bytes]))]));
        assert_eq!(service.upload(&made, &[], body).await.status, answer);
        assert_eq!(service.status(&made).await, status);
    }
}

/// The `openstack` client does not look at the answer to an import.
#[tokio::test(start_paused = true)]
async fn a_refused_import_leaves_its_reason_in_a_task() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    service.servers.name("images.example", &["203.0.113.5"]);
    for uri in [
        "http://images.example/missing?signature=hush",
        "http://user:hush@images.example/disk",
        "s3://none/disk",
        "disk.qcow2",
    ] {
        let made = service.make(&owner, "disk", json!({})).await;
        let path = format!("/v2/images/{made}");
        let refused = service.import_from(&owner, &made, uri).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{uri}");
        let image = service.get(&owner, &path).await.json();
        assert_eq!(image["status"], "queued", "{uri}");
        assert_eq!(image["os_glance_failed_import"], "halo", "{uri}");
        let tasks = service.get(&owner, &format!("{path}/tasks")).await.json();
        assert_eq!(tasks["tasks"][0]["status"], "failure", "{uri}");
        assert_eq!(tasks["tasks"][0]["message"], refused.json()["message"], "{uri}");
        assert!(!tasks.to_string().contains("hush"), "{tasks}");

        // An image with data is not marked by an import that comes too late.
        service.upload(&made, &[], Body::from("hello")).await;
        service.import_from(&owner, &made, uri).await;
        let image = service.get(&owner, &path).await.json();
        assert_eq!(image["status"], "active", "{uri}");
        assert!(image.get("os_glance_failed_import").is_none(), "{image}");
        assert_eq!(service.get(&owner, &format!("{path}/tasks")).await.json(), tasks);
    }
}
