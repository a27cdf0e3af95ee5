//! An image's life cycle, from creation to deletion.

use std::time::Duration;

use futures::future::join_all;
use futures::{StreamExt, stream};
use glance::HashAlgo;
use serde_json::json;
use store::PolicyKind;

use super::*;

const MD5_OF_HELLO: &str = "5d41402abc4b2a76b9719d911017c592";
const SHA256_OF_HELLO: &str = "2cf24dba5fb0a30e26e83b2ac5b9e29e1b161e5c1fa7425e73043362938b9824";
const SHA512_OF_HELLO: &str = "9b71d224bd62f3785d96d46ad3ea3d73319bfbc2890caadae2dff72519673ca7\
                               2323c3d99ba5c11d7c7acc6e14b8c5da0c4663475c2e5c3adef46f73bcdec043";

#[tokio::test(start_paused = true)]
async fn what_the_openstack_client_sends_works() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let versions = service.get(&owner, "/").await;
    assert_eq!(versions.status, StatusCode::MULTIPLE_CHOICES);
    assert_eq!(
        versions.json()["versions"][0]["links"][0]["href"],
        "http://glance:9292/v2/"
    );
    let md5 = json!({ "owner_specified.openstack.md5": "", "owner_specified.openstack.object": "images/tiny" });
    let made = service.make(&owner, "tiny", md5).await;
    let path = format!("/v2/images/{made}");
    assert_eq!(
        service.get(&owner, &format!("{path}/file")).await.status,
        StatusCode::NO_CONTENT
    );

    let headers = [("content-length", "5"), ("x-openstack-image-size", "5"), ("accept", "")];
    let uploaded = service.upload(&made, &headers, Body::from("hello")).await;
    assert_eq!(uploaded.status, StatusCode::NO_CONTENT, "{:?}", uploaded.bytes);
    let image = service.get(&owner, &path).await.json();
    assert_eq!(
        (&image["status"], &image["size"], &image["virtual_size"]),
        (&json!("active"), &json!(5), &json!(5))
    );
    assert_eq!(
        (&image["checksum"], &image["os_hash_algo"]),
        (&json!(MD5_OF_HELLO), &json!("sha512"))
    );
    assert_eq!(image["os_hash_value"], SHA512_OF_HELLO);
    assert_eq!(image["owner_specified.openstack.md5"], "");

    let data = service.get(&owner, &format!("{path}/file")).await;
    assert_eq!((data.status, &data.bytes[..]), (StatusCode::OK, &b"hello"[..]));
    assert_eq!(data.header("content-type"), "application/octet-stream");
    assert_eq!(
        (data.header("content-length"), data.header("content-md5")),
        ("5", MD5_OF_HELLO)
    );
    assert_eq!(data.header("etag").trim_matches('"'), MD5_OF_HELLO);

    assert_eq!(
        service.ask(&owner, "DELETE", &path, None).await.status,
        StatusCode::NO_CONTENT
    );
    for path in [path.clone(), format!("{path}/file")] {
        assert_eq!(service.get(&owner, &path).await.status, StatusCode::NOT_FOUND);
    }
}

#[tokio::test(start_paused = true)]
async fn parts_of_an_image_are_read_one_at_a_time() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "tiny", json!({})).await;
    let read = async |range: &str| {
        let request = Request::builder().uri(format!("/v2/images/{made}/file"));
        let request = request.header("x-auth-token", &owner).header("range", range);
        service.send(request.body(Body::empty()).expect("a request")).await
    };
    assert_eq!(read("bytes=0-1").await.status, StatusCode::NO_CONTENT, "it has no data");
    service.upload(&made, &[], Body::from("hello")).await;
    let part = read("bytes=1-3").await;
    assert_eq!(
        (part.status, &part.bytes[..]),
        (StatusCode::PARTIAL_CONTENT, &b"ell"[..])
    );
    assert_eq!(
        (part.header("content-range"), part.header("content-length")),
        ("bytes 1-3/5", "3")
    );
    assert_eq!(
        (part.header("accept-ranges"), part.header("content-md5")),
        ("bytes", "")
    );
    assert_eq!(read("bytes=-2").await.bytes, "lo");
    let beyond = read("bytes=5-").await;
    assert_eq!(
        (beyond.status, beyond.header("content-range")),
        (StatusCode::RANGE_NOT_SATISFIABLE, "bytes */5")
    );
    assert_eq!(read("bytes=0-1,3-4").await.status, StatusCode::BAD_REQUEST);
}

/// So hosts read, and clients that are in a hurry.
#[tokio::test(start_paused = true)]
async fn ranges_that_are_read_at_once_are_the_whole_image() {
    const PART: usize = 300_000;
    let service = Service::over(Cluster::with_chunks_of(64 << 10));
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "large", json!({})).await;
    let data: Vec<u8> = (0..PART * 8 - 5)
        .map(|at| u8::try_from(at / 1000 % 251).expect("it is small"))
        .collect();
    let uploaded = service.upload(&made, &[], Body::from(data.clone())).await;
    assert_eq!(uploaded.status, StatusCode::NO_CONTENT, "{:?}", uploaded.bytes);
    let read = |range: String, if_range: &str| {
        let request = Request::builder().uri(format!("/v2/images/{made}/file"));
        let request = request.header("x-auth-token", &owner).header("range", range);
        let request = request.header("if-range", if_range).body(Body::empty());
        service.send(request.expect("a request"))
    };
    let image = service.get(&owner, &format!("/v2/images/{made}")).await.json();
    let etag = format!("\"{}\"", image["checksum"].as_str().expect("a digest"));
    let parts = (0..8).map(|number| read(format!("bytes={}-{}", number * PART, (number + 1) * PART - 1), &etag));
    let parts = join_all(parts).await;
    assert!(parts.iter().all(|part| part.status == StatusCode::PARTIAL_CONTENT));
    assert!(
        parts.iter().flat_map(|part| part.bytes.iter()).eq(&data),
        "other bytes came"
    );
    // Of what was another image the rest would not fit.
    let other = read("bytes=5-".to_owned(), "\"another\"").await;
    assert_eq!((other.status, other.bytes.len()), (StatusCode::OK, data.len()));
}

#[tokio::test(start_paused = true)]
async fn a_setting_makes_the_digest_a_shorter_one() {
    let settings = ImageSettings {
        os_hash_algo: HashAlgo::Sha256,
        ..ImageSettings::default()
    };
    let service = Service::with(Cluster::default(), settings);
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "tiny", json!({})).await;
    service.upload(&made, &[], Body::from("hello")).await;
    let image = service.get(&owner, &format!("/v2/images/{made}")).await.json();
    assert_eq!(image["os_hash_algo"], "sha256");
    assert_eq!(image["os_hash_value"], SHA256_OF_HELLO);
    assert_eq!(image["checksum"], MD5_OF_HELLO);
}

#[tokio::test(start_paused = true)]
async fn new_data_is_kept_as_the_storage_policy_says() {
    const CHUNK: u32 = 8 << 10;
    let cluster = Cluster::with_chunks_of(CHUNK);
    let settings = |policy: &str| ImageSettings {
        storage_policy: Some(policy.to_owned()),
        ..ImageSettings::default()
    };
    let service = Service::with(cluster, settings("pair"));
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "large", json!({})).await;
    let data = vec![7; 3 * CHUNK as usize];
    let refused = service.upload(&made, &[], Body::from(data.clone())).await;
    assert_eq!(refused.status, StatusCode::SERVICE_UNAVAILABLE, "there is none yet");
    assert_eq!(service.status(&made).await, "queued");
    service
        .cluster
        .data
        .add_policy("pair", PolicyKind::Replicated { copies: 2 });
    let uploaded = service.upload(&made, &[], Body::from(data.clone())).await;
    assert_eq!(uploaded.status, StatusCode::NO_CONTENT, "{:?}", uploaded.bytes);
    assert_eq!(service.cluster.data.copies().await, 6);
    assert_eq!(
        service.get(&owner, &format!("/v2/images/{made}/file")).await.bytes,
        data
    );
}

#[tokio::test(start_paused = true)]
async fn the_default_storage_policy_has_a_name_too() {
    let settings = ImageSettings {
        storage_policy: Some("policy-0".to_owned()),
        ..ImageSettings::default()
    };
    let service = Service::with(Cluster::with_chunks_of(8 << 10), settings);
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "large", json!({})).await;
    let uploaded = service.upload(&made, &[], Body::from(vec![7; 9000])).await;
    assert_eq!(uploaded.status, StatusCode::NO_CONTENT, "{:?}", uploaded.bytes);
}

#[tokio::test(start_paused = true)]
async fn there_is_one_store() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let tiny = json!({ "name": "tiny", "disk_format": "raw", "container_format": "bare" });
    let made = service.ask(&owner, "POST", "/v2/images", Some(tiny)).await;
    assert_eq!(made.header("openstack-image-store-ids"), "halo");
    let made = made.id();
    let path = format!("/v2/images/{made}");
    assert!(service.get(&owner, &path).await.json().get("stores").is_none());
    let there = service
        .upload(&made, &[("x-image-meta-store", "halo")], Body::from("hello"))
        .await;
    assert_eq!(there.status, StatusCode::NO_CONTENT, "{:?}", there.bytes);
    assert_eq!(service.get(&owner, &path).await.json()["stores"], "halo");
    assert_eq!(
        service.get(&owner, "/v2/info/stores").await.json()["stores"][0]["id"],
        "halo"
    );
    let details = "/v2/info/stores/detail";
    assert_eq!(service.get(&owner, details).await.status, StatusCode::FORBIDDEN);
    assert_eq!(service.get(ADMIN, details).await.json()["stores"][0]["type"], "halo");
    let removed = service
        .ask(&owner, "DELETE", &format!("/v2/stores/halo/{made}"), None)
        .await;
    assert_eq!(removed.status, StatusCode::FORBIDDEN);
}

#[tokio::test(start_paused = true)]
async fn data_comes_in_chunks_or_not_at_all() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let large = vec![7_u8; 300_000];
    let pieces: Vec<_> = large
        .chunks(10_000)
        .map(|piece| Ok(Bytes::copy_from_slice(piece)))
        .collect();
    let made = service.make(&owner, "piped", json!({})).await;
    let piped = service.upload(&made, &[], chunked(stream::iter(pieces))).await;
    assert_eq!(piped.status, StatusCode::NO_CONTENT, "{:?}", piped.bytes);
    assert_eq!(
        service.get(&owner, &format!("/v2/images/{made}/file")).await.bytes,
        large
    );

    let made = service.make(&owner, "for a volume", json!({})).await;
    let empty = service.upload(&made, &[("content-length", "0")], Body::empty()).await;
    assert_eq!(empty.status, StatusCode::NO_CONTENT, "{:?}", empty.bytes);
    let image = service.get(&owner, &format!("/v2/images/{made}")).await.json();
    assert_eq!((&image["status"], &image["size"]), (&json!("active"), &json!(0)));
}

#[tokio::test(start_paused = true)]
async fn a_qcow2_tells_the_size_of_its_disk() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "disk", json!({ "disk_format": "qcow2" })).await;
    let uploaded = service.upload(&made, &[], Body::from(qcow2())).await;
    assert_eq!(uploaded.status, StatusCode::NO_CONTENT, "{:?}", uploaded.bytes);
    let image = service.get(&owner, &format!("/v2/images/{made}")).await.json();
    assert_eq!(image["virtual_size"], json!(1_u64 << 30));
}

#[tokio::test(start_paused = true)]
async fn a_packed_disk_is_held_to_no_format_and_names_no_other_file() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let mut with_backing_file = qcow2();
    with_backing_file[8..16].copy_from_slice(&512_u64.to_be_bytes());
    with_backing_file[16..20].copy_from_slice(&4_u32.to_be_bytes());
    for container in ["ovf", "ova", "docker", "compressed"] {
        let formats = json!({ "disk_format": "qcow2", "container_format": container });
        let made = service.make(&owner, container, formats).await;
        let refused = service.upload(&made, &[], Body::from(with_backing_file.clone())).await;
        assert_eq!(refused.status, StatusCode::UNSUPPORTED_MEDIA_TYPE, "{container}");
        let uploaded = service.upload(&made, &[], Body::from("an archive")).await;
        assert_eq!(uploaded.status, StatusCode::NO_CONTENT, "{:?}", uploaded.bytes);
        let image = service.get(&owner, &format!("/v2/images/{made}")).await.json();
        assert_eq!((&image["size"], &image["virtual_size"]), (&json!(10), &json!(null)));
    }
}

#[tokio::test(start_paused = true)]
async fn an_upload_outlives_its_token() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "slow", json!({})).await;
    let tokens = service.tokens.clone();
    let pieces = stream::iter(0..20).then(move |number| {
        let (tokens, owner) = (tokens.clone(), owner.clone());
        async move {
            if number == 5 {
                tokens.ended.lock().expect("whole").insert(owner);
            }
            tokio::time::sleep(Duration::from_secs(20)).await;
            Ok(Bytes::from(vec![7; 2000]))
        }
    });
    let uploaded = service.upload(&made, &[], chunked(pieces)).await;
    assert_eq!(uploaded.status, StatusCode::NO_CONTENT, "{:?}", uploaded.bytes);
    let image = service.get(ADMIN, &format!("/v2/images/{made}")).await.json();
    assert_eq!((&image["status"], &image["size"]), (&json!("active"), &json!(40_000)));
    let again = service.upload(&made, &[], Body::from("x")).await;
    assert_eq!(again.status, StatusCode::UNAUTHORIZED, "{:?}", again.bytes);
}

#[tokio::test(start_paused = true)]
async fn an_image_deleted_during_its_upload_leaves_nothing() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "short-lived", json!({})).await;
    let (sender, receiver) = tokio::sync::mpsc::channel::<Result<Bytes, std::io::Error>>(1);
    let pieces = stream::unfold(receiver, |mut receiver| async move {
        Some((receiver.recv().await?, receiver))
    });
    let upload = service.uploading(&made, &[], chunked(pieces));
    let uploading = tokio::spawn({
        let router = service.router.clone();
        async move { router.oneshot(upload).await.expect("infallible").status() }
    });
    sender.send(Ok(Bytes::from_static(b"first"))).await.expect("it is read");
    while service.status(&made).await != "saving" {
        tokio::task::yield_now().await;
    }
    let second = service.upload(&made, &[], Body::from("second")).await;
    assert_eq!(second.status, StatusCode::CONFLICT);
    let path = format!("/v2/images/{made}");
    assert_eq!(
        service.ask(&owner, "DELETE", &path, None).await.status,
        StatusCode::NO_CONTENT
    );
    drop(sender);
    assert_eq!(uploading.await.expect("it answers"), StatusCode::GONE);
    assert_eq!(service.get(&owner, &path).await.status, StatusCode::NOT_FOUND);
}

#[tokio::test(start_paused = true)]
async fn sec_1_nobody_gets_the_id_of_a_deleted_image() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    let made = service.make(ADMIN, "debian", json!({ "visibility": "public" })).await;
    let deleted = service.ask(ADMIN, "DELETE", &format!("/v2/images/{made}"), None).await;
    assert_eq!(deleted.status, StatusCode::NO_CONTENT);
    // Whoever still names it must not start what somebody else put there.
    for token in [stranger.as_str(), &owner, ADMIN] {
        let image = json!({ "id": made, "name": "debian", "visibility": "community" });
        let again = service.ask(token, "POST", "/v2/images", Some(image)).await;
        assert_eq!(again.status, StatusCode::CONFLICT, "{token}: {:?}", again.bytes);
    }
}

#[tokio::test(start_paused = true)]
async fn a_host_reads_an_image_by_its_ticket() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let (made, other) = (
        service.make(&owner, "a", json!({})).await,
        service.make(&owner, "b", json!({})).await,
    );
    for id in [&made, &other] {
        service.upload(id, &[], Body::from("hello")).await;
    }
    let now = clock::WallClock::now_ms(&service.clock);
    let ticket = service.identity.image_tickets().make("host-1", &made, now);
    let read = |id: &str, ticket: &str| {
        let request = Request::builder()
            .uri(format!("/hosts/images/{id}"))
            .header("x-image-ticket", ticket);
        service.send(request.body(Body::empty()).expect("a request"))
    };
    let answer = read(&made, &ticket).await;
    assert_eq!((answer.bytes, answer.known), ("hello".into(), true));
    assert_eq!(read(&other, &ticket).await.status, StatusCode::UNAUTHORIZED);
    assert_eq!(read(&made, "").await.status, StatusCode::UNAUTHORIZED);
    service.clock.advance_ms(identity::ticket::TICKET_MS);
    assert_eq!(read(&made, &ticket).await.status, StatusCode::UNAUTHORIZED);
}
