//! Authorization of image requests.

use identity::policy::Action;
use openstack::Takes;
use openstack::testing::{
    Case, PROJECT, Walk, Who, Word, assert_every_action_is_asked, unsaid_headers, unsaid_parameters,
};
use serde_json::json;

use super::*;

/// What requests may say, with values that would do harm. `{owner}` is the project whose image is not for others.
const WORDS: &[&str] = &[
    "?container_format=bare",
    "?created_at=gt:2000-01-01T00:00:00Z",
    "?disk_format=raw",
    "?id={image}",
    "?id=in:{image}",
    "?limit=1000",
    "?marker={image}",
    "?member_status=all",
    "?member_status=pending",
    "?os_hidden=true",
    "?owner={owner}",
    "?protected=false",
    "?sort=name:asc",
    "?sort_key=id + ?sort_dir=asc",
    "?status=active",
    "?visibility=all",
    "?visibility=community",
    "?visibility=private",
    "?visibility=shared + ?member_status=all + ?owner={owner}",
    "accept: text/html",
    "content-type: application/openstack-images-v2.1-json-patch",
    "openstack-api-version: image latest",
    "proxy-authorization: Basic YTpi",
    "range: bytes=0-1",
    "range: bytes=0-1 + if-range: \"another\"",
    "x-image-ticket: {image}",
    "x-openstack-image-size: 1",
    "forwarded: for=127.0.0.1;proto=https;host=other",
    "x-forwarded-for: 127.0.0.1 + x-forwarded-proto: https + x-forwarded-host: other",
];
/// Other parameters, and texts beside them.
const PARAMETERS: &str = "CARGO_PKG_VERSION all asc changes-since close cut-off desc domain_id false first http https \
    identity images in: name next private public resource_type resource_types schema size size_max size_min stalled tag true \
    type updated_at";
/// Other headers, and texts beside them.
const HEADERS: &str = "accept-encoding accept-patch authorization cache-control close connection content-encoding \
    content-length content-md5 content-range etag expect from host identity no-store true upgrade user-agent x-auth-token \
    x-delete-at x-image-meta-store x-openstack-append x-openstack-request-id";

fn words(image: &str) -> Vec<Word> {
    let ids = [("{image}", image), ("{owner}", PROJECT)];
    Word::table(WORDS, PARAMETERS, HEADERS, &ids)
}

#[test]
fn sec_1_the_walk_says_all_that_is_read() {
    let (words, none) = (words("image"), Vec::<String>::new());
    let shared = ["../lib/openstack/src/call.rs", "../lib/openstack/src/paging.rs"];
    assert_eq!(unsaid_parameters(&[&["src"][..], &shared].concat(), &words), none);
    let shared = [
        "../lib/openstack/src",
        "../lib/http-server/src",
        "../identity/src/ticket.rs",
    ];
    assert_eq!(unsaid_headers(&[&["src"][..], &shared].concat(), &words), none);
}

#[tokio::test(start_paused = true)]
async fn sec_1_every_endpoint_is_guarded() {
    let service = Service::start();
    let secret = "a name that nobody else may read";
    let made = service.make(&service.callers.owner, secret, json!({})).await;
    service.upload(&made, &[], Body::from("the bytes of an image")).await;
    let task = service.import(&service.callers.owner, "imported").await.1;
    let (members, guest) = (format!("/v2/images/{made}/members"), json!({ "member": "guest" }));
    let shared = service.ask(&service.callers.owner, "POST", &members, Some(guest)).await;
    assert_eq!(shared.status, StatusCode::OK, "{:?}", shared.bytes);
    let hidden = "a namespace that only its project sees";
    service
        .define(hidden, json!({ "owner": openstack::testing::PROJECT }))
        .await;
    let walk = Walk::<Images> {
        router: service.router.clone(),
        callers: service.callers.clone(),
        secrets: vec![
            made.clone(),
            secret.to_owned(),
            "the bytes of an image".to_owned(),
            hidden.to_owned(),
        ],
        case: &|route| {
            let ids = [
                ("{image_id}", made.as_str()),
                ("{tag}", "x"),
                ("{member_id}", "guest"),
                ("{task_id}", task.as_str()),
            ];
            let definition = [
                ("{namespace}", "a%20namespace%20that%20only%20its%20project%20sees"),
                ("{kind}", "tags"),
                ("{name}", "a"),
                ("{form}", "tag"),
            ];
            let ids = [&ids[..], &definition].concat();
            let case = Case::of(route, &ids);
            match route.path {
                _ if route.takes == Takes::Stream => case.bytes(b"data"),
                _ if matches!(route.method, "POST" | "PATCH") => case.document(&json!({ "name": "x" })),
                _ => case,
            }
        },
    };
    walk.assert_guarded().await;
    for who in Who::ALL {
        walk.assert_no_word_opens(&words(&made), who).await;
    }
    assert_every_action_is_asked::<Images>(&[Action::ImagePublicize, Action::ImageDownloadDeactivated]);
}

#[tokio::test(start_paused = true)]
async fn readers_do_not_download_and_strangers_read_only_what_is_public() {
    let service = Service::start();
    let Callers { reader, stranger, .. } = service.callers.clone();
    let made = service.make(ADMIN, "public", json!({ "visibility": "public" })).await;
    let path = format!("/v2/images/{made}");
    for (token, file) in [(&stranger, StatusCode::NO_CONTENT), (&reader, StatusCode::FORBIDDEN)] {
        assert_eq!(service.get(token, &path).await.status, StatusCode::OK);
        assert_eq!(service.get(token, &format!("{path}/file")).await.status, file);
        assert_eq!(
            service.ask(token, "DELETE", &path, None).await.status,
            StatusCode::FORBIDDEN
        );
    }
    let theirs = json!({ "name": "x", "owner": "another-project" });
    let refused = service.ask(&stranger, "POST", "/v2/images", Some(theirs.clone())).await;
    assert_eq!(refused.status, StatusCode::FORBIDDEN);
    assert_eq!(
        service.ask(ADMIN, "POST", "/v2/images", Some(theirs)).await.json()["owner"],
        "another-project"
    );
}

#[tokio::test(start_paused = true)]
async fn an_object_whose_time_is_over_becomes_no_image() {
    let service = Service::start();
    let (store, owner) = (&service.cluster.store, &service.callers.owner);
    let cx = || service.cluster.request_of(PROJECT);
    let (bucket, _) = store.create_bucket(&cx(), "disks", true).await.expect("made");
    let made = service.make(owner, "disk", json!({})).await;
    for (end_s, status) in [("0", StatusCode::BAD_REQUEST), ("9999999999", StatusCode::ACCEPTED)] {
        let put = store::PutObject {
            attributes: vec![("x-delete-at".to_owned(), end_s.to_owned())],
            ..store::PutObject::plain()
        };
        let body = store::testing::body(b"hello");
        let stored = store.put_object(&cx(), &bucket, "disk".into(), put, body).await;
        stored.expect("stored");
        let answer = service.import_from(owner, &made, "s3://disks/disk").await;
        assert_eq!(answer.status, status, "{:?}", answer.bytes);
    }
}
