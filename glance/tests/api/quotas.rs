//! Quotas: identity's limits for the service `image`.

use futures::future::join_all;
use futures::stream;
use serde_json::json;

use super::*;

impl Service {
    async fn limit(&self, resource: &str, most: i64) {
        self.identity.limit("image", resource, None, most).await;
    }

    /// What the owner's project has of all that is limited, and may have.
    async fn usage(&self, resource: &str) -> (u64, i64) {
        let usage = self.get(&self.callers.owner, "/v2/info/usage").await.json();
        let one = &usage["usage"][resource];
        let [usage, limit] = ["usage", "limit"].map(|name| one[name].as_i64().expect("a number"));
        (usage.unsigned_abs(), limit)
    }
}

#[tokio::test(start_paused = true)]
async fn without_limits_everything_is_counted_and_nothing_refused() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let made = service.make(&owner, "a", json!({})).await;
    service.upload(&made, &[], Body::from(vec![0; 3 << 20])).await;
    let made = service.make(&owner, "b", json!({})).await;
    let staged = service
        .send(service.staging(&made, &[], Body::from(vec![0; 2 << 20])))
        .await;
    assert_eq!(staged.status, StatusCode::NO_CONTENT, "{:?}", staged.bytes);
    for (resource, usage) in [
        ("image_count_total", 2),
        ("image_size_total", 5),
        ("image_stage_total", 2),
        ("image_count_uploading", 1),
    ] {
        assert_eq!(service.usage(resource).await, (usage, -1), "{resource}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_project_has_no_more_images_than_its_limit() {
    let service = Service::start();
    service.limit("image_count_total", 3).await;
    let owner = service.callers.owner.clone();
    let image = json!({ "name": "one of many" });
    let made = join_all((0..10).map(|_| service.ask(&owner, "POST", "/v2/images", Some(image.clone())))).await;
    let refused: Vec<_> = made
        .iter()
        .filter(|answer| answer.status != StatusCode::CREATED)
        .collect();
    assert_eq!(refused.len(), 7);
    for answer in refused {
        assert_eq!(answer.status, StatusCode::PAYLOAD_TOO_LARGE);
        let message = answer.json()["message"].as_str().expect("text").to_owned();
        assert!(message.contains("image_count_total is 3"), "{message}");
    }
    assert_eq!(service.usage("image_count_total").await, (3, 3));

    // Nobody gives images to a project that is full.
    let theirs = json!({ "name": "x", "owner": "another" });
    let theirs = service.ask(ADMIN, "POST", "/v2/images", Some(theirs)).await.id();
    let request = Request::patch(format!("/v2/images/{theirs}")).header("x-auth-token", ADMIN);
    let request = request.header("content-type", "application/openstack-images-v2.1-json-patch");
    let patch = json!([{ "op": "replace", "path": "/owner", "value": openstack::testing::PROJECT }]);
    let given = service
        .send(request.body(Body::from(patch.to_string())).expect("a request"))
        .await;
    assert_eq!(given.status, StatusCode::PAYLOAD_TOO_LARGE, "{:?}", given.bytes);
}

/// 50 uploads of 100 KiB at once, where 10 have room: told by their length, and in chunks without one.
#[tokio::test(start_paused = true)]
async fn uploads_at_once_do_not_overrun_the_limit() {
    const BYTES: usize = 100 << 10;
    for told in [true, false] {
        let service = Service::start();
        service.limit("image_size_total", 1).await;
        let owner = service.callers.owner.clone();
        let mut made = Vec::new();
        for _ in 0..50 {
            made.push(service.make(&owner, "x", json!({})).await);
        }
        let length = BYTES.to_string();
        let headers = [("content-length", length.as_str())];
        let headers = if told { &headers[..] } else { &[] };
        let uploads = made.iter().map(|id| {
            let pieces: Vec<_> = vec![0; BYTES]
                .chunks(16 << 10)
                .map(|piece| Ok(Bytes::copy_from_slice(piece)))
                .collect();
            service.upload(id, headers, chunked(stream::iter(pieces)))
        });
        let answers = join_all(uploads).await;
        let done = answers
            .iter()
            .filter(|answer| answer.status == StatusCode::NO_CONTENT)
            .count();
        let refused = answers
            .iter()
            .filter(|answer| answer.status == StatusCode::PAYLOAD_TOO_LARGE);
        assert_eq!(done + refused.count(), 50);
        if told {
            assert_eq!(done, 10);
        }
        assert!((1..=10).contains(&done), "{done} were done");
        let images = service.get(&owner, "/v2/images?status=queued").await.json();
        assert_eq!(
            images["images"].as_array().map(Vec::len),
            Some(50 - done),
            "the others are queued"
        );
        assert_eq!(service.usage("image_count_uploading").await, (0, -1));

        // What a failed upload held is free again.
        let rest = (1 << 20) - done * BYTES;
        let last = service.make(&owner, "last", json!({})).await;
        for (size, status) in [
            (rest + 1, StatusCode::PAYLOAD_TOO_LARGE),
            (rest, StatusCode::NO_CONTENT),
        ] {
            let answer = service
                .upload(&last, &[], chunked(stream::iter([Ok(vec![0; size].into())])))
                .await;
            assert_eq!(answer.status, status, "{size}: {:?}", answer.bytes);
        }
        assert_eq!(service.usage("image_size_total").await, (1, 1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_body_in_tiny_pieces_takes_few_entries() {
    let service = Service::start();
    service.limit("image_size_total", 1).await;
    let made = service.make(&service.callers.owner, "x", json!({})).await;
    let before = service.cluster.metadata.commands().len();
    let pieces = (0..5000).map(|_| Ok(Bytes::from_static(&[0])));
    let answer = service.upload(&made, &[], chunked(stream::iter(pieces))).await;
    assert_eq!(answer.status, StatusCode::NO_CONTENT, "{:?}", answer.bytes);
    let entries = service.cluster.metadata.commands().len() - before;
    assert!(entries < 200, "{entries}");
}

#[tokio::test(start_paused = true)]
async fn staged_data_has_limits_of_its_own_until_it_is_imported() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    service.limit("image_stage_total", 1).await;
    service.limit("image_count_uploading", 2).await;
    let (a, b, c) = (
        service.make(&owner, "a", json!({})).await,
        service.make(&owner, "b", json!({})).await,
        service.make(&owner, "c", json!({})).await,
    );
    let stage = async |id: &str, size: usize| {
        let staged = service.send(service.staging(id, &[], Body::from(vec![0; size]))).await;
        (staged.status, String::from_utf8_lossy(&staged.bytes).into_owned())
    };
    assert_eq!(stage(&a, 1 << 20).await.0, StatusCode::NO_CONTENT);
    let (status, told) = stage(&b, 1).await;
    assert!(
        status == StatusCode::PAYLOAD_TOO_LARGE && told.contains("image_stage_total"),
        "{told}"
    );
    assert_eq!(stage(&b, 0).await.0, StatusCode::NO_CONTENT);
    let (status, told) = stage(&c, 0).await;
    assert!(
        status == StatusCode::PAYLOAD_TOO_LARGE && told.contains("image_count_uploading"),
        "{told}"
    );

    let method = json!({ "method": { "name": "glance-direct" } });
    let imported = service
        .ask(&owner, "POST", &format!("/v2/images/{a}/import"), Some(method))
        .await;
    assert_eq!(imported.status, StatusCode::ACCEPTED, "{:?}", imported.bytes);
    assert_eq!(service.usage("image_stage_total").await, (0, 1));
    assert_eq!(stage(&c, 5).await.0, StatusCode::NO_CONTENT);
    let deleted = service.ask(&owner, "DELETE", &format!("/v2/images/{c}"), None).await;
    assert_eq!(deleted.status, StatusCode::NO_CONTENT);
    assert_eq!(service.usage("image_count_uploading").await, (1, 2));
}
