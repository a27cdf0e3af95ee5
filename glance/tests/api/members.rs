//! Images that are shared with individual projects.

use openstack::testing::ELSEWHERE;
use serde_json::json;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_project_accepts_what_was_shared_with_it() {
    let service = Service::start();
    let Callers { owner, stranger, .. } = service.callers.clone();
    let made = service.make(&owner, "gift", json!({})).await;
    service.upload(&made, &[], Body::from("hello")).await;
    let (path, guest) = (format!("/v2/images/{made}"), json!({ "member": ELSEWHERE }));
    let (members, its) = (format!("{path}/members"), format!("{path}/members/{ELSEWHERE}"));
    let say = |token: &str, status: &str| {
        let (token, body) = (token.to_owned(), json!({ "status": status }));
        let (service, its) = (&service, &its);
        async move { service.ask(&token, "PUT", its, Some(body)).await.status }
    };
    assert_eq!(service.get(&stranger, &path).await.status, StatusCode::NOT_FOUND);
    assert_eq!(
        say(&stranger, "accepted").await,
        StatusCode::NOT_FOUND,
        "nobody shared it"
    );

    let added = service.ask(&owner, "POST", &members, Some(guest.clone())).await;
    assert_eq!(added.status, StatusCode::OK, "{:?}", added.bytes);
    assert_eq!(
        (&added.json()["member_id"], &added.json()["status"]),
        (&json!(ELSEWHERE), &json!("pending"))
    );
    let again = service.ask(&owner, "POST", &members, Some(guest)).await;
    assert_eq!(again.status, StatusCode::CONFLICT);
    assert_eq!(
        service.get(&stranger, &members).await.json()["members"][0]["member_id"],
        ELSEWHERE
    );
    assert_eq!(
        service.get(&stranger, &path).await.status,
        StatusCode::OK,
        "it may be looked at"
    );

    let listed = async |query: &str| {
        let page = service.get(&stranger, &format!("/v2/images{query}")).await.json();
        page["images"].as_array().expect("a list").len()
    };
    assert_eq!((listed("").await, listed("?member_status=pending").await), (0, 1));
    assert_eq!(
        say(&owner, "accepted").await,
        StatusCode::FORBIDDEN,
        "only the project says it"
    );
    assert_eq!(say(&stranger, "perhaps").await, StatusCode::BAD_REQUEST);
    assert_eq!(say(&stranger, "accepted").await, StatusCode::OK);
    for (query, count) in [
        ("", 1),
        ("?name=gift", 1),
        ("?visibility=shared", 1),
        ("?visibility=private", 0),
        ("?sort=name", 1),
        ("?member_status=pending", 0),
        ("?member_status=all", 1),
        ("?owner=somebody", 0),
    ] {
        assert_eq!(listed(query).await, count, "{query}");
    }
    assert_eq!(service.get(&stranger, &format!("{path}/file")).await.bytes, "hello");
    assert_eq!(say(&stranger, "rejected").await, StatusCode::OK);
    assert_eq!((listed("").await, listed("?member_status=rejected").await), (0, 1));

    let theirs = service.ask(&stranger, "DELETE", &its, None).await;
    assert_eq!(theirs.status, StatusCode::FORBIDDEN);
    for status in [StatusCode::NO_CONTENT, StatusCode::NOT_FOUND] {
        assert_eq!(service.ask(&owner, "DELETE", &its, None).await.status, status);
    }
    assert_eq!(service.get(&stranger, &path).await.status, StatusCode::NOT_FOUND);
    assert_eq!(listed("?member_status=all").await, 0);
}

#[tokio::test(start_paused = true)]
async fn only_shared_images_have_members() {
    let service = Service::start();
    let owner = service.callers.owner.clone();
    for visibility in ["private", "community"] {
        let made = service.make(&owner, "x", json!({ "visibility": visibility })).await;
        let members = format!("/v2/images/{made}/members");
        let guest = json!({ "member": ELSEWHERE });
        assert_eq!(
            service.ask(&owner, "POST", &members, Some(guest)).await.status,
            StatusCode::FORBIDDEN
        );
        assert_eq!(service.get(&owner, &members).await.status, StatusCode::FORBIDDEN);
    }
    let made = service.make(&owner, "x", json!({})).await;
    let members = format!("/v2/images/{made}/members");
    for wrong in [json!({}), json!({ "member": "" }), json!({ "member": 5 }), json!([])] {
        let refused = service.ask(&owner, "POST", &members, Some(wrong.clone())).await;
        assert_eq!(refused.status, StatusCode::BAD_REQUEST, "{wrong}");
    }
    for number in 0..=128 {
        let guest = json!({ "member": format!("project-{number}") });
        let added = service.ask(&owner, "POST", &members, Some(guest)).await;
        assert_eq!(added.status.as_u16(), if number < 128 { 200 } else { 413 }, "{number}");
    }
    let deleted = service.ask(&owner, "DELETE", &format!("/v2/images/{made}"), None).await;
    assert_eq!(deleted.status, StatusCode::NO_CONTENT);
}
