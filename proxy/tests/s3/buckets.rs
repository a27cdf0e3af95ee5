//! Buckets.

use crate::kit::{Call, Edge};

#[tokio::test]
async fn a_bucket_lives_and_dies() {
    let edge = Edge::start().await;
    let made = Call::put("/first-bucket").send(&edge).await.ok();
    assert_eq!(made.header("location"), "/first-bucket");
    assert_eq!(
        Call::head("/first-bucket")
            .send(&edge)
            .await
            .ok()
            .header("x-amz-bucket-region"),
        "us-east-1"
    );
    let location = Call::get("/first-bucket").query("location", "").send(&edge).await.ok();
    assert!(location.text().contains("<LocationConstraint"), "{}", location.text());
    Call::put("/first-bucket/k").body("x").send(&edge).await.ok();
    Call::put("/first-bucket").send(&edge).await.ok();
    assert_eq!(
        Call::get("/first-bucket/k").send(&edge).await.ok().text(),
        "x",
        "nothing was reset"
    );
    Call::put("/first-bucket")
        .by("alt", "alt-secret")
        .send(&edge)
        .await
        .is("409 BucketAlreadyExists");
    Call::delete("/first-bucket").send(&edge).await.is("409 BucketNotEmpty");
    Call::delete("/first-bucket/k").send(&edge).await.ok();
    assert_eq!(Call::delete("/first-bucket").send(&edge).await.status, 204);
    Call::get("/first-bucket").send(&edge).await.is("404 NoSuchBucket");
    Call::delete("/first-bucket").send(&edge).await.is("404 NoSuchBucket");
    assert_eq!(Call::head("/first-bucket").send(&edge).await.status, 404);
}

#[tokio::test]
async fn an_unfinished_upload_keeps_no_bucket_alive() {
    let edge = Edge::with_bucket().await;
    Call::post("/bkt/k").query("uploads", "").send(&edge).await.ok();
    assert_eq!(Call::delete("/bkt").send(&edge).await.status, 204);
}

#[tokio::test]
async fn forbidden_names_are_refused() {
    let edge = Edge::start().await;
    let long = "a".repeat(64);
    for name in [
        "ab",
        &long,
        "Upper",
        "under_score",
        "-dash",
        "dash-",
        "a..b",
        "192.168.5.4",
        "xn--a",
        "a.-b",
        "a-.b",
        "x-s3alias",
        "x--ol-s3",
        "sthree-x",
        ".dot",
        "dot.",
        "sp%20ace",
        "amzn-s3-demo-x",
    ] {
        Call::put(&format!("/{name}"))
            .send(&edge)
            .await
            .is("400 InvalidBucketName");
    }
    Call::put("/abc").send(&edge).await.ok();
    Call::put(&format!("/{}", "a".repeat(63))).send(&edge).await.ok();
}

#[tokio::test]
async fn a_location_constraint_may_name_any_region() {
    let edge = Edge::start().await;
    let with = |region: &str| {
        format!(
            "<CreateBucketConfiguration><LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"
        )
    };
    Call::put("/here").body(with("us-east-1")).send(&edge).await.ok();
    Call::put("/there").body(with("eu-west-1")).send(&edge).await.ok();
    // `EU` is AWS's old name of `eu-west-1`.
    Call::put("/old").body(with("EU")).send(&edge).await.ok();
    Call::put("/nowhere")
        .body(with("no region"))
        .send(&edge)
        .await
        .is("400 InvalidLocationConstraint");
    let nonsense = Call::put("/there").body("<Nonsense/>").send(&edge).await;
    assert_eq!(nonsense.is("400 MalformedXML").element("Resource"), "");
}

#[tokio::test]
async fn buckets_are_listed_in_pages() {
    let edge = Edge::start().await;
    for name in ["b-one", "b-two", "c-one"] {
        Call::put(&format!("/{name}")).send(&edge).await.ok();
    }
    Call::put("/not-mine").by("alt", "alt-secret").send(&edge).await.ok();
    let all = Call::get("/").send(&edge).await.ok();
    assert_eq!(all.elements("Name"), ["b-one", "b-two", "c-one"]);
    assert_eq!(all.element("ID"), "main");
    assert_eq!(
        Call::get("/")
            .query("prefix", "b-")
            .send(&edge)
            .await
            .ok()
            .elements("Name"),
        ["b-one", "b-two"]
    );
    let first = Call::get("/").query("max-buckets", "2").send(&edge).await.ok();
    assert_eq!(first.elements("Name"), ["b-one", "b-two"]);
    let token = first.element("ContinuationToken");
    let rest = Call::get("/")
        .query("max-buckets", "2")
        .query("continuation-token", &token)
        .send(&edge)
        .await
        .ok();
    assert_eq!(
        (rest.elements("Name"), rest.element("ContinuationToken").as_str()),
        (vec!["c-one".to_owned()], "")
    );
    Call::get("/")
        .query("max-buckets", "0")
        .send(&edge)
        .await
        .is("400 InvalidArgument");
    Call::get("/")
        .query("continuation-token", "?")
        .send(&edge)
        .await
        .is("400 InvalidArgument");
}

/// Clients open every bucket that they are shown, and end at the first one that they cannot.
#[tokio::test]
async fn containers_that_s3_cannot_open_are_not_listed() {
    let edge = Edge::start().await;
    let cx = edge.cluster.request_of("main");
    for name in [
        "a_segments",
        "b-one",
        "b_segments",
        "c-two",
        "d_1",
        "d_2",
        "e-three",
        "Zoë",
    ] {
        edge.cluster.store.create_bucket(&cx, name, false).await.expect("made");
    }
    let shown = ["b-one", "c-two", "e-three"];
    assert_eq!(Call::get("/").send(&edge).await.ok().elements("Name"), shown);
    let (mut found, mut token) = (Vec::new(), None::<String>);
    loop {
        let call = Call::get("/").query("max-buckets", "1");
        let call = token
            .iter()
            .fold(call, |call, token| call.query("continuation-token", token));
        let page = call.send(&edge).await.ok();
        found.extend(page.elements("Name"));
        assert!(page.elements("Name").len() <= 1 && found.len() <= shown.len());
        token = Some(page.element("ContinuationToken")).filter(|token| !token.is_empty());
        if token.is_none() {
            break;
        }
    }
    assert_eq!(found, shown);
}

/// What a service keeps has no name here, not even for who owns everything else.
#[tokio::test]
async fn sec_1_buckets_of_services_are_not_there() {
    let edge = Edge::with_bucket().await;
    let cx = edge.cluster.request_of(":images");
    for (name, global) in [("own", false), ("shown", true)] {
        edge.cluster.store.create_bucket(&cx, name, global).await.expect("made");
        let path = format!("/{name}");
        for call in [Call::get(&path), Call::delete(&path), Call::put(&format!("{path}/k"))] {
            call.send(&edge).await.is("404 NoSuchBucket");
        }
        let copy = Call::put("/bkt/copy").header("x-amz-copy-source", &format!("{name}/k"));
        copy.send(&edge).await.is("404 NoSuchBucket");
    }
    // A key of such a project, if there were one, would open nothing.
    for call in [Call::get("/"), Call::get("/own"), Call::put("/new")] {
        let refused = call.by("service", "service-secret").send(&edge).await;
        refused.is("403 AccessDenied");
    }
}

#[tokio::test]
async fn con_3_a_bucket_is_created_only_in_the_global_namespace() {
    let edge = Edge::start().await;
    let create = |namespace| Call::put("/bkt").header("x-amz-bucket-namespace", namespace);
    create("account-regional").send(&edge).await.is("501 NotImplemented");
    create("global").send(&edge).await.ok();
}
