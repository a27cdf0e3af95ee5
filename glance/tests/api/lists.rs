//! Listings: visibility, pagination, and the queries that clients send.

use serde_json::json;

use super::*;

async fn names(service: &Service, token: &str, query: &str) -> Vec<String> {
    let answer = service.get(token, &format!("/v2/images{query}")).await;
    assert_eq!(answer.status, StatusCode::OK, "{query}: {:?}", answer.bytes);
    let images = answer.json()["images"].as_array().expect("a list").clone();
    images
        .iter()
        .map(|image| image["name"].as_str().expect("a name").to_owned())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn everybody_sees_what_they_may() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    service
        .make(&owner, "private", json!({ "visibility": "private" }))
        .await;
    service.make(&owner, "shared", json!({})).await;
    service
        .make(&owner, "community", json!({ "visibility": "community" }))
        .await;
    service.make(&owner, "hidden", json!({ "os_hidden": true })).await;
    service.make(ADMIN, "public", json!({ "visibility": "public" })).await;
    let public = json!({ "name": "x", "visibility": "public" });
    let refused = service.ask(&owner, "POST", "/v2/images", Some(public)).await;
    assert_eq!(refused.status, StatusCode::FORBIDDEN);

    let own = ["public", "community", "shared", "private"];
    assert_eq!(names(&service, &owner, "").await, own);
    assert_eq!(names(&service, &stranger, "").await, ["public"]);
    assert_eq!(names(&service, &stranger, "?visibility=community").await, ["community"]);
    assert_eq!(names(&service, &stranger, "?visibility=private").await, [""; 0]);
    assert_eq!(names(&service, ADMIN, "").await, ["public", "shared", "private"]);
    assert_eq!(names(&service, &owner, "?os_hidden=True").await, ["hidden"]);
    assert_eq!(names(&service, &stranger, "?os_hidden=True").await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn images_are_found_by_what_is_said_of_them() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let a = service
        .make(&owner, "a", json!({ "tags": ["x", "y"], "os_distro": "debian" }))
        .await;
    let b = service
        .make(&owner, "b", json!({ "tags": ["x"], "protected": true }))
        .await;
    service.make(&owner, "b", json!({ "min_disk": 5 })).await;
    service.upload(&a, &[], Body::from("hello")).await;
    for (query, found) in [
        ("?name=a".to_owned(), &["a"][..]),
        ("?name=b".to_owned(), &["b", "b"]),
        ("?name=c".to_owned(), &[]),
        ("?name=in:a,c".to_owned(), &["a"]),
        (format!("?id=in:{a},{b}"), &["b", "a"]),
        (format!("?id=in:{a},{b},{a}&limit=1"), &["b"]),
        (format!("?id={a}&name=b"), &[]),
        ("?status=active".to_owned(), &["a"]),
        ("?status=in:queued,saving".to_owned(), &["b", "b"]),
        ("?tag=x".to_owned(), &["b", "a"]),
        ("?tag=x&tag=y".to_owned(), &["a"]),
        ("?protected=True".to_owned(), &["b"]),
        ("?os_distro=debian".to_owned(), &["a"]),
        ("?min_disk=5".to_owned(), &["b"]),
        ("?size_min=5".to_owned(), &["a"]),
        ("?size_min=6".to_owned(), &[]),
        ("?size_max=5".to_owned(), &["a"]),
        ("?size_max=4".to_owned(), &[]),
        ("?disk_format=in:iso,raw".to_owned(), &["b", "b", "a"]),
        ("?container_format=in:aki,ari".to_owned(), &[]),
        (format!("?owner={}", openstack::testing::PROJECT), &["b", "b", "a"]),
        ("?owner=somebody".to_owned(), &[]),
        (
            "?sort_key=created_at&sort_dir=desc&member_status=all".to_owned(),
            &["b", "b", "a"],
        ),
        ("?sort=name:asc,id:asc".to_owned(), &["a", "b", "b"]),
        ("?sort_key=size&sort_dir=desc".to_owned(), &["a", "b", "b"]),
        ("?sort_key=name&sort_dir=desc&tag=x".to_owned(), &["b", "a"]),
        ("?created_at=gt:2020-01-01T00:00:00Z".to_owned(), &["b", "b", "a"]),
        ("?updated_at=lt:2020-01-01T00:00:00Z".to_owned(), &[]),
    ] {
        assert_eq!(names(&service, &owner, &query).await, found, "{query}");
    }
    for (query, status) in [
        ("changes-since=2020-01-01", 400),
        ("os_hidden=maybe", 400),
        ("visibility=x", 400),
        ("limit=-1", 400),
        ("size_min=x", 400),
        ("marker=nobody", 400),
        ("sort=colour", 400),
        ("sort_key=name&sort_dir=up", 400),
        ("created_at=gt:yesterday", 400),
    ] {
        let answer = service.get(&owner, &format!("/v2/images?{query}")).await;
        assert_eq!(answer.status.as_u16(), status, "{query}");
    }
}

#[tokio::test(start_paused = true)]
async fn pages_lead_to_the_next_one_until_there_is_none() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    for number in 0..7 {
        let visibility = ["private", "shared"][number % 2];
        service
            .make(&owner, &number.to_string(), json!({ "visibility": visibility }))
            .await;
        service
            .make(ADMIN, &format!("public {number}"), json!({ "visibility": "public" }))
            .await;
    }
    let asked = |token: &str, order: &str, limit| (token.to_owned(), order.to_owned(), limit);
    let usual = [1, 3, 7, 13, 14, 15].map(|limit| asked(&owner, "", limit));
    let sorted = [1, 3, 14].map(|limit| asked(&owner, "&sort=name:asc", limit));
    // An administrator's walk reads all images there are.
    let of_everybody = [1, 3, 14].map(|limit| asked(ADMIN, "&sort_key=name", limit));
    for (token, order, limit) in usual.into_iter().chain(sorted).chain(of_everybody) {
        let all = names(&service, &token, &format!("?{order}")).await;
        assert_eq!(all.len(), 14);
        let first = format!("/v2/images?limit={limit}&os_hidden=false{order}");
        let (mut next, mut seen) = (first.clone(), Vec::new());
        loop {
            let page = service.get(&token, &next).await.json();
            let images = page["images"].as_array().expect("a list").clone();
            assert!(!images.is_empty(), "a page with a way to it is empty");
            seen.extend(
                images
                    .iter()
                    .map(|image| image["name"].as_str().expect("a name").to_owned()),
            );
            assert_eq!(page["first"], first);
            match page["next"].as_str() {
                Some(link) => link.clone_into(&mut next),
                None => break,
            }
        }
        assert_eq!(seen, all, "{limit} a page{order}");
    }
    assert!(names(&service, &owner, "?limit=0").await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_page_has_a_hundred_images_unless_asked_and_a_thousand_at_most() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    for _ in 0..1001 {
        service.make(&owner, "x", json!({})).await;
    }
    for (query, count) in [("", 100), ("?limit=101", 101), ("?limit=5000", 1000)] {
        assert_eq!(names(&service, &owner, query).await.len(), count, "{query}");
    }
}

/// A thousand images with all that may be said of them would be 60 MB, several times over, for each request.
#[tokio::test(start_paused = true)]
async fn large_images_make_short_pages() {
    const IMAGES: usize = 40;
    let service = Service::start();
    let owner = service.callers.owner.clone();
    let large = json!({ "story": "x".repeat(60_000) });
    for number in 0..IMAGES {
        service.make(&owner, &number.to_string(), large.clone()).await;
    }
    for order in ["", "&sort=name:asc"] {
        let (mut next, mut seen) = (Some(format!("/v2/images?limit=1000{order}")), 0);
        while let Some(path) = next {
            let page = service.get(&owner, &path).await;
            assert!(page.bytes.len() < 2 << 20, "a page has {} bytes", page.bytes.len());
            let page = page.json();
            seen += page["images"].as_array().map_or(0, Vec::len);
            next = page["next"].as_str().map(str::to_owned);
        }
        assert_eq!(seen, IMAGES);
    }
}
