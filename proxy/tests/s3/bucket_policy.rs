//! Bucket policies: setting them, and what they allow to other projects and anonymous callers.

use serde_json::{Value, json};

use crate::kit::{Call, Edge};
use crate::large::{copy, with_large};
use crate::sign::Signature;

pub(crate) const DENIED: &str = "403 AccessDenied";
pub(crate) const PRESIGNED: Signature = Signature::Presigned { expires: 600, at: None };

/// Allows actions, separated by spaces, to everyone.
pub(crate) fn allow(actions: &str, resource: &str) -> Value {
    let actions: Vec<_> = actions.split(' ').map(|action| format!("s3:{action}")).collect();
    json!({"Effect": "Allow", "Principal": "*", "Action": actions, "Resource": format!("arn:aws:s3:::{resource}")})
}

pub(crate) fn deny(actions: &str, resource: &str) -> Value {
    with(allow(actions, resource), "Effect", json!("Deny"))
}

pub(crate) fn with(mut statement: Value, element: &str, value: Value) -> Value {
    statement[element] = value;
    statement
}

fn put_policy(bucket: &str, statements: &[Value]) -> Call {
    let text = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    Call::put(&format!("/{bucket}")).query("policy", "").body(text)
}

pub(crate) async fn set_policy(edge: &Edge, bucket: &str, statements: &[Value]) {
    put_policy(bucket, statements)
        .by("root", "root-secret")
        .send(edge)
        .await
        .is("204");
}

pub(crate) fn alt(call: Call) -> Call {
    call.by("alt", "alt-secret")
}

fn anonymous(call: Call) -> Call {
    call.signed(Signature::Anonymous)
}

pub(crate) async fn with_objects() -> Edge {
    let edge = Edge::with_bucket().await;
    for path in ["/bkt/public/a", "/bkt/secret"] {
        Call::put(path).body("data").send(&edge).await.ok();
    }
    edge
}

#[tokio::test]
async fn a_bad_policy_leaves_the_old_one_which_goes_with_its_bucket() {
    let edge = Edge::with_bucket().await;
    let good = put_policy("bkt", &[allow("ListBucket", "bkt")]);
    good.clone().send(&edge).await.is("204");
    for (element, value) in [
        ("Conditions", json!({})),
        ("Sid", json!("a".repeat(21 << 10))),
        ("Resource", json!("arn:aws:s3:::other")),
        ("Principal", json!({"AWS": "arn:aws:iam::111122223333:user/nobody"})),
    ] {
        let bad = put_policy("bkt", &[with(allow("ListBucket", "bkt"), element, value)]);
        bad.send(&edge).await.is("400 MalformedPolicy");
    }
    for body in [&b""[..], b"{", b"\xff"] {
        assert_eq!(good.clone().body(body).send(&edge).await.status, 400, "{body:?}");
    }
    let get = || Call::get("/bkt").query("policy", "").send(&edge);
    assert_eq!(get().await.body, good.body);
    Call::delete("/bkt").send(&edge).await.ok();
    Call::put("/bkt").send(&edge).await.ok();
    get().await.is("404 NoSuchBucketPolicy");
    alt(Call::get("/bkt")).send(&edge).await.is(DENIED);
}

#[tokio::test]
async fn sec_1_a_missing_key_looks_forbidden_unless_the_caller_may_list() {
    let edge = with_objects().await;
    let read = allow("GetObject PutObjectTagging DeleteObjectTagging", "bkt/public/*");
    set_policy(&edge, "bkt", std::slice::from_ref(&read)).await;
    let get = |path| anonymous(Call::get(path)).send(&edge);
    let untag = || alt(Call::delete("/bkt/public/b").query("tagging", "")).send(&edge);
    assert_eq!(get("/bkt/public/a").await.text(), "data");
    let (forbidden, missing) = (
        get("/bkt/secret").await.is(DENIED),
        get("/bkt/public/b").await.is(DENIED),
    );
    assert_eq!(forbidden.element("Message"), missing.element("Message"));
    untag().await.is(DENIED);
    set_policy(&edge, "bkt", &[read, allow("ListBucket", "bkt")]).await;
    get("/bkt/public/b").await.is("404 NoSuchKey");
    untag().await.is("404 NoSuchKey");
    let as_page = Call::get("/bkt/public/a").query("response-content-type", "text/html");
    anonymous(as_page).send(&edge).await.is("400 InvalidRequest");
}

#[tokio::test]
async fn the_block_closes_a_public_policy_and_refuses_a_new_one() {
    let edge = with_objects().await;
    let is_public = async || {
        Call::get("/bkt")
            .query("policyStatus", "")
            .send(&edge)
            .await
            .element("IsPublic")
    };
    set_policy(&edge, "bkt", &[deny("GetObject", "bkt/*")]).await;
    assert_eq!(is_public().await, "false");
    let public = [allow("GetObject", "bkt/*")];
    set_policy(&edge, "bkt", &public).await;
    assert_eq!(is_public().await, "true");
    for (name, read, put) in [
        ("RestrictPublicBuckets", DENIED, "204"),
        ("BlockPublicPolicy", "200", DENIED),
    ] {
        let block = format!("<PublicAccessBlockConfiguration><{name}>true</{name}></PublicAccessBlockConfiguration>");
        Call::put("/bkt")
            .query("publicAccessBlock", "")
            .body(block)
            .send(&edge)
            .await
            .ok();
        for caller in [alt, anonymous] {
            caller(Call::get("/bkt/secret")).send(&edge).await.is(read);
        }
        put_policy("bkt", &public).send(&edge).await.is(put);
    }
}

#[tokio::test]
async fn what_others_write_belongs_to_the_owner_and_uses_its_quota() {
    let edge = Edge::with_bucket().await;
    edge.limit_project(r#"{"x-account-quota-bytes":"10"}"#).await;
    set_policy(&edge, "bkt", &[allow("*", "bkt*")]).await;
    for caller in [alt, anonymous] {
        caller(Call::put("/bkt/o").body("1")).send(&edge).await.ok();
        caller(Call::put("/bkt/big").body([0; 11]))
            .send(&edge)
            .await
            .is("403 QuotaExceeded");
        assert_eq!(caller(Call::get("/bkt")).send(&edge).await.elements("ID"), ["main"]);
    }
    let number = edge.iam.account_of("main").await.expect("a number").to_string();
    for (owner, result) in [("main", "200"), (&number, "200"), ("alt", DENIED)] {
        alt(Call::get("/bkt/o").header("x-amz-expected-bucket-owner", owner))
            .send(&edge)
            .await
            .is(result);
    }
}

#[tokio::test]
async fn sec_1_each_key_of_a_batch_and_both_sides_of_a_copy_are_authorized() {
    let edge = with_objects().await;
    set_policy(
        &edge,
        "bkt",
        &[allow("GetObject PutObject DeleteObject", "bkt/public/*")],
    )
    .await;
    alt(Call::put("/mine")).send(&edge).await.ok();
    for (to, from, result) in [
        ("/mine/o", "bkt/public/a", "200"),
        ("/bkt/public/b", "mine/o", "200"),
        ("/bkt/public/b", "bkt/secret", DENIED),
        ("/bkt/secret", "mine/o", DENIED),
        ("/mine/o", "bkt/public/a?versionId=null", DENIED),
    ] {
        alt(copy(to, from)).send(&edge).await.is(result);
    }
    let keys = "<Delete><Object><Key>secret</Key></Object><Object><Key>public/a</Key></Object>\
                <Object><Key>public/b</Key><VersionId>null</VersionId></Object></Delete>";
    let reply = alt(Call::post("/bkt").query("delete", "").document(keys))
        .send(&edge)
        .await
        .ok();
    assert_eq!(reply.elements("Code"), ["AccessDenied"; 2]);
    assert_eq!(
        Call::get("/bkt").send(&edge).await.elements("Key"),
        ["public/b", "secret"]
    );
}

#[tokio::test]
async fn sec_1_segments_and_link_targets_need_their_own_permission() {
    let edge = &with_large().await.s3;
    alt(Call::put("/mine")).send(edge).await.ok();
    let expect = async |results: [&str; 3]| {
        for (path, result) in ["/docs/static", "/docs/link", "/docs/dynamic"].into_iter().zip(results) {
            for call in [anonymous(Call::get(path)), alt(copy("/mine/o", path))] {
                call.send(edge).await.is(result);
            }
        }
    };
    set_policy(edge, "docs", &[allow("GetObject", "docs/*")]).await;
    expect([DENIED; 3]).await;
    set_policy(edge, "segments", &[allow("GetObject", "segments/seg-1")]).await;
    assert!(!alt(Call::get("/docs/static")).send(edge).await.text().contains("world"));
    set_policy(edge, "segments", &[allow("GetObject", "segments/*")]).await;
    expect(["200", "200", DENIED]).await;
    set_policy(edge, "segments", &[allow("GetObject ListBucket", "segments*")]).await;
    set_policy(
        edge,
        "docs",
        &[allow("GetObject", "docs/*"), deny("GetObject", "docs/static")],
    )
    .await;
    expect([DENIED, DENIED, "200"]).await;
}

#[tokio::test]
async fn sec_1_a_presigned_url_reaches_only_what_its_signer_may_read() {
    let edge = &with_large().await.s3;
    for (denied, result) in [("segments/other", "200"), ("segments/seg-*", DENIED)] {
        set_policy(edge, "segments", &[deny("GetObject", denied)]).await;
        for path in ["/docs/static", "/docs/dynamic", "/docs/link"] {
            for call in [Call::get(path), copy("/safe/copy", path)] {
                call.signed(PRESIGNED).send(edge).await.is(result);
            }
        }
    }
}

#[tokio::test]
async fn sec_1_unreadable_settings_refuse_everyone_and_only_in_their_bucket() {
    let edge = with_objects().await;
    set_policy(&edge, "bkt", &[allow("*", "bkt*")]).await;
    let read = Call::get("/bkt/secret");
    anonymous(read.clone()).send(&edge).await.ok();
    let (store, cx) = (&edge.cluster.store, edge.cluster.request_of("main"));
    let bucket = store.bucket(&cx, "bkt").await.unwrap();
    let set = store.set_bucket_access(&cx, &bucket, store::RecordCondition::Any, Some("?".into()));
    set.await.unwrap();
    for path in ["/other", "/other/o"] {
        Call::put(path).send(&edge).await.ok();
    }
    for call in [
        anonymous(read.clone()),
        read.by("root", "root-secret"),
        Call::get("/bkt"),
        Call::delete("/bkt/secret"),
        copy("/other/o", "bkt/secret"),
    ] {
        call.send(&edge).await.is("500 InternalError");
    }
}

#[tokio::test]
async fn a_repeated_creation_obeys_a_deny_of_tagging() {
    let edge = Edge::with_bucket().await;
    set_policy(&edge, "bkt", &[deny("PutBucketTagging", "bkt")]).await;
    let tags = "<Tags><Tag><Key>team</Key><Value>a</Value></Tag></Tags>";
    let tagged = Call::put("/bkt").body(format!("<CreateBucketConfiguration>{tags}</CreateBucketConfiguration>"));
    tagged.send(&edge).await.is(DENIED);
    Call::put("/bkt").send(&edge).await.ok();
}
