//! Tests against an in-memory cluster.

use std::sync::Arc;

use iam::entity::Kind;
use identity::Directory;
use metadata::model::{BucketConfig, Versioning};
use serde_json::{Value, json};
use store::lifecycle_rules::Rules;
use store::testing::{Cluster, Shape};

use super::*;

struct World {
    cluster: Cluster,
    parts: Arc<AdminParts>,
}

impl World {
    async fn new() -> Self {
        let (cluster, mut parts) = (Cluster::new(Shape::default()), crate::api::tests::parts());
        parts.store = cluster.store.clone();
        parts.clock = Arc::new(cluster.clock.clone());
        parts.rng = Arc::new(clock::SeededRng::new(2));
        let directory = Directory::new(parts.store.clone(), parts.clock.clone(), parts.rng.clone(), &[7; 32]);
        for name in ["default", "other"] {
            directory.create_project(name, Some(name.into())).await.unwrap();
        }
        parts.directory = Arc::new(directory);
        parts.iam = Arc::new(iam::Iam::new(parts.directory.clone()));
        let parts = Arc::new(parts);
        Self { cluster, parts }
    }

    async fn send(&self, mut declarations: Value, dry_run: bool) -> Result<Applied, String> {
        declarations["version"] = 1.into();
        let request = serde_json::from_value(json!({ "declarations": declarations, "dry_run": dry_run })).unwrap();
        let response = apply(State(self.parts.clone()), Document(request)).await;
        response.map(|applied| applied.0).map_err(|error| error.to_string())
    }

    /// Also checks that a dry run foretells the changes, and that a second run has none.
    async fn apply(&self, declarations: Value) -> Applied {
        let planned = self.send(declarations.clone(), true).await.unwrap();
        let applied = self.send(declarations.clone(), false).await.unwrap();
        assert_eq!(planned.changes, applied.changes);
        assert_eq!(self.send(declarations, false).await.unwrap().changes, [""; 0]);
        applied
    }

    async fn config(&self, name: &str) -> Option<BucketConfig> {
        let (store, cx) = (&self.parts.store, self.cluster.request_of("default"));
        let bucket = store.bucket(&cx, name).await.ok()?;
        Some(store.bucket_state(&cx, &bucket).await.unwrap().0)
    }

    async fn user(&self, name: &str) -> iam::entity::Stored {
        let entities = self.parts.iam.entities("default");
        entities.find(Kind::User, name).await.unwrap().unwrap()
    }

    async fn secret_of(&self, access_key: &str) -> Option<String> {
        let found = iam::Iam::new(self.parts.directory.clone()).credential(access_key).await;
        found.unwrap().map(|credential| credential.secret.to_string())
    }
}

fn policy(name: &str, action: &str) -> Value {
    json!({ "name": name, "document": { "Statement": { "Effect": "Allow", "Action": action, "Resource": "*" } } })
}

#[tokio::test]
async fn lock_1_a_default_retention_only_gets_stronger() {
    let world = World::new().await;
    let with = |lock: Value| json!({ "buckets": [{ "name": "new" }, { "name": "locked", "lock": lock }] });
    world
        .apply(json!({ "buckets": [{ "name": "locked", "lock": { "mode": "COMPLIANCE", "days": 30 } }] }))
        .await;
    for weaker in [
        json!({}),
        json!({ "mode": "COMPLIANCE", "days": 29 }),
        json!({ "mode": "GOVERNANCE", "days": 99 }),
    ] {
        assert!(
            world
                .send(with(weaker), false)
                .await
                .unwrap_err()
                .contains("COMPLIANCE for 30 days")
        );
        assert!(world.config("new").await.is_none());
    }
    let suspended = world
        .send(json!({ "buckets": [{ "name": "locked", "versioning": false }] }), false)
        .await;
    assert!(suspended.unwrap_err().contains("needs versioning"));
    assert_eq!(world.apply(with(Value::Null)).await.changes, ["bucket new: create"]);
    assert_eq!(
        world
            .apply(with(json!({ "mode": "COMPLIANCE", "days": 31 })))
            .await
            .changes
            .len(),
        1
    );
    assert_eq!(world.config("locked").await.unwrap().versioning, Versioning::Enabled);
}

#[tokio::test]
async fn a_rule_that_is_no_longer_declared_stops_deleting_and_others_stay() {
    let world = World::new().await;
    let with = |rules: Value| json!({ "buckets": [{ "name": "logs", "lifecycle": rules }] });
    world.apply(with(json!([{ "expire_days": 1 }]))).await;
    let mut rules = Rules::of(&world.config("logs").await.unwrap()).unwrap();
    rules.rules[0].id = "by hand".into();
    let (store, cx) = (&world.parts.store, world.cluster.request_of("default"));
    let bucket = store.bucket(&cx, "logs").await.unwrap();
    store.set_lifecycle(&cx, &bucket, Some(&rules)).await.unwrap();
    world.apply(with(json!([{ "prefix": "a/", "expire_days": 2 }]))).await;
    assert_eq!(Rules::of(&world.config("logs").await.unwrap()).unwrap().rules.len(), 2);
    world.apply(with(json!([]))).await;
    assert_eq!(Rules::of(&world.config("logs").await.unwrap()), Some(rules));
}

#[tokio::test]
async fn a_user_loses_the_rights_that_are_no_longer_declared() {
    let world = World::new().await;
    let user =
        json!({ "name": "app", "secret_key": "12345678", "buckets": { "a-*": "read" }, "policies": ["one", "two"] });
    world
        .apply(json!({ "policies": [policy("one", "s3:*"), policy("two", "s3:*")], "users": [user] }))
        .await;
    let mut user = world.user("app").await;
    assert_eq!((user.attached.len(), user.inline.len()), (2, 1));
    world.apply(json!({ "policies": [policy("deny", "s3:*")] })).await;
    let by_hand = world.parts.iam.entities("default").find(Kind::Policy, "deny").await;
    let by_hand = by_hand.unwrap().unwrap().id.clone();
    user.attached.push(by_hand.clone());
    world.parts.iam.entities("default").save(user).await.unwrap();

    let user = json!({ "name": "app", "secret_key": "12345678" });
    let applied = world
        .apply(json!({ "policies": [policy("deny", "s3:*")], "users": [user] }))
        .await;
    assert!(applied.notes[0].contains("not declared, and keeps them"));
    let user = world.user("app").await;
    assert_eq!((&user.attached, user.inline.len()), (&vec![by_hand], 0));
}

#[tokio::test]
async fn a_policy_can_change_more_often_than_it_has_versions() {
    let world = World::new().await;
    for action in ["Get*", "Put*", "List*", "Delete*", "Abort*", "Create*"] {
        world
            .apply(json!({ "policies": [policy("one", &format!("s3:{action}"))] }))
            .await;
    }
    let found = world.parts.iam.entities("default").find(Kind::Policy, "one").await;
    let versions = found.unwrap().unwrap().versions.clone();
    assert!(versions.all.len() == 5 && versions.all[&versions.default].document.contains("Create*"));
}

#[tokio::test]
async fn a_key_gets_its_new_secret_but_stays_inactive() {
    let world = World::new().await;
    let with = |key, secret| json!({ "users": [{ "name": "app", "access_key": key, "secret_key": secret }] });
    for secret in ["first-secret", "second-secret"] {
        world.apply(with("one", secret)).await;
        assert_eq!(world.secret_of("one").await.as_deref(), Some(secret));
    }
    assert!(world.apply(with("two", "third-secret")).await.notes[0].contains("one is not declared"));
    assert!(
        world
            .send(with("three", "third-secret"), false)
            .await
            .unwrap_err()
            .contains("2 other access keys")
    );
    let revoked = crate::api::handlers::revoke_key(State(world.parts.clone()), axum::extract::Path("two".to_owned()));
    assert!(revoked.await.is_ok());
    assert!(world.apply(with("two", "fourth-secret")).await.notes[0].contains("deactivated"));
    assert_eq!(world.secret_of("two").await, None);
}

#[tokio::test]
async fn sec_1_nothing_of_another_project_is_taken_over_and_bad_input_changes_nothing() {
    let world = World::new().await;
    let user = |name, key| json!({ "name": name, "access_key": key, "secret_key": "12345678" });
    world
        .apply(json!({ "project": "other", "buckets": [{ "name": "theirs" }], "users": [user("app", "taken")] }))
        .await;
    let directory = &world.parts.directory;
    directory
        .import_key("other", "", "plain", "their-secret")
        .await
        .unwrap();
    assert!(
        directory
            .import_key("default", "", "taken", "my-own-secret")
            .await
            .is_err()
    );
    for (key, entries, error) in [
        ("buckets", json!([{ "name": "theirs" }]), "belongs to another project"),
        ("buckets", json!([{ "name": "a\"\nb" }]), "no valid bucket name"),
        (
            "buckets",
            json!([{ "name": "one", "lifecycle": [{ "expire_days": 0 }] }]),
            "at least 1",
        ),
        (
            "buckets",
            json!([{ "name": "one" }, { "name": "one" }]),
            "declared twice",
        ),
        ("policies", json!([{ "name": "p", "document": "{" }]), "policy \"p\""),
        ("users", json!([user("app", "taken")]), "in use"),
        ("users", json!([user("app", "plain")]), "in use"),
        ("users", json!([user("one", "same"), user("two", "same")]), "two users"),
        (
            "users",
            json!([{ "name": "app", "secret_key": 12_345_678 }]),
            "put it in quotes",
        ),
        (
            "users",
            json!([{ "name": "app", "secret_key_file": "/etc/passwd" }]),
            "no file",
        ),
        (
            "users",
            json!([{ "name": "app", "secret_key": "12345678", "policies": ["p"] }]),
            "not declared",
        ),
        (
            "users",
            json!([{ "name": "app", "secret_key": "12345678", "buckets": { "*-logs": "read" } }]),
            "no bucket name",
        ),
        ("project", json!("absent"), "no project"),
    ] {
        let mut declarations = json!({ "buckets": [{ "name": "first" }] });
        declarations[key] = entries;
        let said = world.send(declarations, false).await.unwrap_err();
        assert!(said.contains(error) && !said.contains("12345678"), "{said}");
        assert!(world.config("first").await.is_none());
    }
}
