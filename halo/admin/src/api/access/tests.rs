//! Tests of the access endpoints against an in-memory cluster.

use std::sync::Arc;
use std::time::Duration;

use access_policy::{Ownership, PublicAccessBlock};
use axum::body::{Body, to_bytes};
use identity::Directory;
use serde_json::{Value, json};
use store::testing::{Cluster, Shape, body};
use store::{Bucket, Extensions, PutObject};
use tower::ServiceExt;

use super::*;
use crate::api::tests::{TOKEN, parts};

const PROJECT: &str = "111122223333";
const POLICY: &str = r#"{"Statement":[
    {"Sid":"Open","Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*",
     "Condition":{"StringEquals":{"s3:ExistingObjectTag/public":"yes"}}},
    {"Sid":"Tls","Effect":"Deny","Principal":"*","Action":"s3:*","Resource":"*",
     "Condition":{"Bool":{"aws:SecureTransport":false}}}]}"#;

struct World {
    cluster: Cluster,
    bucket: Bucket,
    api: axum::Router,
}

impl World {
    async fn new() -> Self {
        let (cluster, mut parts) = (Cluster::new(Shape::default()), parts());
        parts.store = cluster.store.clone();
        parts.clock = Arc::new(cluster.clock.clone());
        parts.rng = Arc::new(clock::SeededRng::new(2));
        parts.directory = Arc::new(Directory::new(
            parts.store.clone(),
            parts.clock.clone(),
            parts.rng.clone(),
            &[7; 32],
        ));
        parts
            .directory
            .create_project("app", Some(PROJECT.into()))
            .await
            .unwrap();
        parts.iam = Arc::new(iam::Iam::new(parts.directory.clone()));
        let (bucket, _) = parts
            .store
            .create_bucket(&cluster.request_of(PROJECT), "b", true)
            .await
            .unwrap();
        Self {
            cluster,
            bucket,
            api: crate::api::router(Arc::new(parts)),
        }
    }

    async fn set(&self, edit: fn(&mut AccessSettings)) {
        let edit = |settings: &mut AccessSettings| {
            edit(settings);
            Ok::<(), ()>(())
        };
        let (records, cx) = (
            AccessRecords::new(self.cluster.store.clone()),
            self.cluster.request_of(PROJECT),
        );
        records.change(&cx, &self.bucket, edit).await.unwrap().unwrap();
    }

    async fn put(&self, key: &str, put: PutObject) {
        let (store, cx) = (&self.cluster.store, self.cluster.request_of(PROJECT));
        store
            .put_object(&cx, &self.bucket, key.into(), put, body(b""))
            .await
            .unwrap();
    }

    async fn post(&self, path: &str, document: Value) -> Value {
        let request = http::Request::builder()
            .method(if document.is_null() { "GET" } else { "POST" })
            .uri(format!("/v1/{path}"))
            .header("authorization", format!("Bearer {TOKEN}"))
            .header("content-type", "application/json")
            .body(Body::from(document.to_string()));
        let response = self.api.clone().oneshot(request.unwrap()).await.unwrap();
        serde_json::from_slice(&to_bytes(response.into_body(), usize::MAX).await.unwrap()).unwrap()
    }

    async fn get(&self, path: &str) -> Value {
        self.post(path, Value::Null).await
    }

    async fn explain(&self, line: &str) -> Value {
        let words: Vec<_> = line.split(' ').collect();
        let context: Vec<_> = words[3..].iter().map(|pair| pair.split_once('=')).collect();
        let request = json!({"principal": words[0], "action": words[1], "resource": words[2], "context": context});
        self.post("access/explain", request).await
    }
}

#[tokio::test(start_paused = true)]
async fn explain_names_the_deciding_statement_and_missing_keys() {
    let world = World::new().await;
    world.set(|settings| settings.policy = Some(POLICY.into())).await;
    let tags = vec![("public".into(), "yes".into())];
    world
        .put(
            "k",
            PutObject {
                tags,
                ..PutObject::plain()
            },
        )
        .await;
    let allowed = world.explain("anonymous s3:GetObject b/k").await;
    assert_eq!(allowed["statement"]["Sid"], "Open", "{allowed}");
    assert_eq!(allowed["missing_context"], json!(["aws:SecureTransport"]));
    for (line, expected) in [
        ("anonymous s3:GetObject arn:aws:s3:::b/other", "no_resource_allow"),
        ("anonymous s3:CreateBucket new", "no_resource_allow"),
        (
            "111122223333 s3:ListBucket b aws:SecureTransport=false",
            "denied by statement 2",
        ),
        ("111122223333 iam:ListUsers *", "account's root"),
        (
            "111122223333 sts:AssumeRole arn:aws:iam::111122223333:role/r",
            "no such role",
        ),
        ("nobody s3:GetObject b/k", "no such principal"),
        ("anonymous s3:GetObjects b/k", "unknown action"),
        ("anonymous s3:GetObject b", "BUCKET/KEY"),
        ("anonymous s3:GetObject c/k", "no such bucket"),
        ("anonymous s3:GetObject b/k ip=1", "unsupported condition key"),
    ] {
        let response = world.explain(line).await.to_string();
        assert!(response.contains(expected), "{line}: {response}");
    }
}

#[tokio::test(start_paused = true)]
async fn public_grants_are_listed_and_the_status_names_closed_containers() {
    let world = World::new().await;
    assert_eq!(world.get("access/public").await, json!({"buckets": [], "next": null}));
    world.set(|settings| settings.policy = Some(POLICY.into())).await;
    let (cx, acl) = (
        world.cluster.request_of(PROJECT),
        r#"{"x-container-read":".r:*,.rlistings"}"#,
    );
    world
        .cluster
        .store
        .set_document(&cx, &world.bucket, "swift", Some(acl.into()))
        .await
        .unwrap();
    for (blocked, closed) in [(false, json!([])), (true, json!([{"project": PROJECT, "bucket": "b"}]))] {
        let page = world.get("access/public").await;
        let grant = |index: usize| {
            json!(["via", "read", "list", "write", "blocked"].map(|field| &page["buckets"][0]["grants"][index][field]))
        };
        assert_eq!(grant(0), json!(["policy", true, false, false, blocked]));
        assert_eq!(grant(1), json!(["swift", true, true, false, blocked]));
        assert_eq!(world.get("status").await["closed_containers"]["containers"], closed);
        world
            .set(|settings| settings.block = Some(PublicAccessBlock::ALL))
            .await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn unreadable_settings_are_listed_and_do_not_stop_the_scan_for_the_status() {
    let world = World::new().await;
    world.set(|settings| settings.policy = Some("?".into())).await;
    let page = world.get("access/public").await;
    assert!(page["buckets"][0]["error"].to_string().contains("cannot be read"));
    assert_eq!(world.get("status").await["closed_containers"]["count"], 0);
}

#[tokio::test(start_paused = true)]
async fn a_public_object_is_found_behind_a_page_of_private_ones() {
    let world = World::new().await;
    world
        .set(|settings| settings.ownership = Some(Ownership::ObjectWriter))
        .await;
    for number in 0..1000 {
        world.put(&number.to_string(), PutObject::plain()).await;
    }
    let public_read = b"\x01\x01a\x01\x01\x00".as_slice();
    let extensions = Extensions::default().with_access(Some(public_read.into()));
    world
        .put(
            "z",
            PutObject {
                extensions,
                ..PutObject::plain()
            },
        )
        .await;
    assert_eq!(world.get("access/public").await["buckets"][0]["object_acls"], true);
    let page = |after| world.post("access/public-objects", json!({"bucket": "b", "after": after}));
    let first = page(Value::Null).await;
    assert_eq!(first["objects"], json!([]));
    let expected = json!({"objects": [{"key": "z", "version": "null", "permissions": ["READ"]}], "next": null});
    assert_eq!(page(first["next"].clone()).await, expected);
    assert_eq!(world.explain("anonymous s3:GetObject b/z").await["allowed"], true);
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_policy_is_reported_and_can_be_removed() {
    let world = World::new().await;
    world.set(|settings| settings.policy = Some("{".into())).await;
    assert!(world.get("access/public").await["buckets"][0]["error"].is_string());
    let remove = || world.post("access/remove-policy", json!({"bucket": "b"}));
    assert_eq!(remove().await, json!({"removed": "{"}));
    assert_eq!(remove().await, json!({"error": "the bucket has no policy"}));
    assert_eq!(world.explain("111122223333 s3:ListBucket b").await["allowed"], true);
}
