use std::sync::Arc;

use clock::SeededRng;
use serde_json::json;
use store::testing::Cluster;

use super::*;
use crate::passwords::HashCost;
use crate::service::IdentityOptions;

const PASSWORD: &str = "the-admins-password";

fn identity(cluster: &Cluster) -> Identity {
    let options = IdentityOptions {
        hash_cost: HashCost::least(),
        ..IdentityOptions::default()
    };
    let (store, clock) = (cluster.store.clone(), Arc::new(cluster.clock.clone()));
    Identity::new(store, clock, Arc::new(SeededRng::new(5)), &[1; 32], options)
}

fn seed(access_key: Option<&str>) -> Seed {
    Seed {
        admin: "admin".into(),
        password: PASSWORD.into(),
        project: "default".into(),
        access_key: access_key.map(str::to_owned),
        secret_key: access_key.map(|_| "a-secret-of-a-test".to_owned()),
        region: "here".into(),
        former_catalogs: Vec::new(),
        salt: None,
        catalog: Vec::new(),
    }
}

/// The id of the project that a login to `default` leads to, by its name or as the administrator's own.
async fn log_in(identity: &Identity, by_name: bool) -> Option<String> {
    let user = json!({ "name": "admin", "domain": { "id": "default" }, "password": PASSWORD });
    let methods = json!({ "methods": ["password"], "password": { "user": user } });
    let mut request = json!({ "auth": { "identity": methods } });
    if by_name {
        request["auth"]["scope"] = json!({ "project": { "name": "default", "domain": { "id": "default" } } });
    }
    let issued = identity.log_in(&request, None).await.ok()?;
    issued.context.project().map(|project| project.id.clone())
}

/// `halo admin project create default` came first, as "no such project" tells people to do: the login got 401.
#[tokio::test(start_paused = true)]
async fn a_project_of_that_name_is_the_administrators() {
    let cluster = Cluster::default();
    let identity = identity(&cluster);
    let made = identity
        .directory()
        .create_project("default", None)
        .await
        .expect("made");
    for _ in 0..2 {
        identity
            .bootstrap(&seed(Some("HALOFIRST")))
            .await
            .expect("bootstrapped");
        for by_name in [true, false] {
            assert_eq!(log_in(&identity, by_name).await.as_ref(), Some(&made.id), "{by_name}");
        }
    }
    let keys = identity.directory().keys(Some(&made.id)).await.expect("listed");
    assert_eq!(keys.len(), 1, "{keys:?}");
}

#[tokio::test(start_paused = true)]
async fn rights_that_release_0_1_gave_to_no_project_follow_its_name() {
    let cluster = Cluster::default();
    let identity = identity(&cluster);
    let made = identity
        .directory()
        .create_project("default", None)
        .await
        .expect("made");
    identity.bootstrap(&seed(None)).await.expect("bootstrapped");
    // What that release left behind.
    let records = &identity.records;
    let admin = names::find(records, USERS, DEFAULT_DOMAIN, "admin")
        .await
        .expect("read")
        .expect("there");
    for (key, _) in records.list::<Mark>(ASSIGNMENTS, "").await.expect("listed") {
        if key.contains(&made.id) {
            let stray = key.replace(&made.id, "default");
            records.put(ASSIGNMENTS, &stray, &Mark {}).await.expect("put");
            records.remove(ASSIGNMENTS, &key).await.expect("removed");
        }
    }
    let (_, mut row) = records
        .get::<Document>(USERS, &admin)
        .await
        .expect("read")
        .expect("there");
    row.insert("default_project_id".into(), json!("default"));
    records.put(USERS, &admin, &row).await.expect("put");
    tokio::time::advance(crate::records::COMPUTED_MAX).await;
    assert_eq!(log_in(&identity, true).await, None);

    identity.bootstrap(&seed(None)).await.expect("healed");
    for by_name in [true, false] {
        assert_eq!(log_in(&identity, by_name).await.as_ref(), Some(&made.id), "{by_name}");
    }
    let assignments = records.list::<Mark>(ASSIGNMENTS, "").await.expect("listed");
    assert!(
        assignments.iter().all(|(key, _)| !key.contains("/p/default/")),
        "{assignments:?}"
    );
}

/// What an operator took away stays away, however often the cluster is started.
#[tokio::test(start_paused = true)]
async fn a_role_that_was_taken_does_not_come_back() {
    let cluster = Cluster::default();
    let identity = identity(&cluster);
    identity
        .directory()
        .create_project("default", None)
        .await
        .expect("made");
    identity.bootstrap(&seed(None)).await.expect("bootstrapped");
    let records = &identity.records;
    for (key, _) in records.list::<Mark>(ASSIGNMENTS, "").await.expect("listed") {
        records.remove(ASSIGNMENTS, &key).await.expect("removed");
    }
    identity.bootstrap(&seed(None)).await.expect("again");
    assert!(records.list::<Mark>(ASSIGNMENTS, "").await.expect("listed").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_bootstrap_that_was_cut_goes_on() {
    let whole = Cluster::default();
    identity(&whole)
        .bootstrap(&seed(Some("HALOFIRST")))
        .await
        .expect("bootstrapped");
    let steps = whole.metadata.commands().len();
    for cut in (0..steps).step_by(3) {
        let cluster = Cluster::default();
        let identity = identity(&cluster);
        let reached = async {
            while cluster.metadata.commands().len() < cut {
                tokio::task::yield_now().await;
            }
        };
        let wanted = seed(Some("HALOFIRST"));
        tokio::select! {
            biased;
            () = reached => {}
            made = identity.bootstrap(&wanted) => panic!("it was to be cut after {cut} of {steps}: {made:?}"),
        }
        identity.bootstrap(&wanted).await.expect("goes on");
        assert_eq!(
            log_in(&identity, true).await.as_deref(),
            Some("default"),
            "cut after {cut}"
        );
        assert_eq!(identity.directory().keys(None).await.expect("listed").len(), 1);
    }
}

fn service(url: &str) -> CatalogEntry {
    CatalogEntry {
        kind: "s3".into(),
        name: "s3".into(),
        url: url.into(),
    }
}

/// The administrator was deleted and the first key revoked; then the cluster got a new service, or a new address.
#[tokio::test(start_paused = true)]
async fn what_was_taken_away_does_not_come_back_with_another_catalog() {
    let mut first = seed(Some("HALOFIRST"));
    first.catalog.push(service("http://a"));
    let mut grown = first.clone();
    grown.catalog.push(service("http://b"));
    let mut moved = first.clone();
    moved.catalog[0].url = "http://c".into();
    for (later, is_of_release_0_1) in [(&grown, true), (&grown, false), (&moved, false)] {
        let identity = identity(&Cluster::default());
        identity.bootstrap(&first).await.expect("bootstrapped");
        if is_of_release_0_1 {
            let mark = mark_of(&with_catalog(&first, &[]));
            identity.records.remove(SEEDS, &mark).await.expect("it noted none");
        }
        identity.directory().revoke_key("HALOFIRST").await.expect("revoked");
        for (key, _) in identity.records.list::<Mark>(ASSIGNMENTS, "").await.expect("listed") {
            identity.records.remove(ASSIGNMENTS, &key).await.expect("removed");
        }
        identity.bootstrap(later).await.expect("again");
        assert!(identity.directory().keys(None).await.expect("listed").is_empty());
        let rights = identity.records.list::<Mark>(ASSIGNMENTS, "").await;
        assert!(rights.expect("listed").is_empty(), "{is_of_release_0_1}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_service_does_not_bring_back_deleted_endpoints() {
    let cluster = Cluster::default();
    let identity = identity(&cluster);
    let catalog = ["compute", "network"].map(|kind| CatalogEntry {
        kind: kind.into(),
        name: kind.into(),
        url: "http://h".into(),
    });
    let [old, new] = catalog.each_ref().map(|entry| endpoint_id(entry, "public"));
    identity
        .bootstrap(&with_catalog(&seed(None), &catalog[..1]))
        .await
        .unwrap();
    identity.records.remove(ENDPOINTS, &old).await.unwrap();
    identity.bootstrap(&with_catalog(&seed(None), &catalog)).await.unwrap();
    let exists = async |id: &str| identity.records.get::<Document>(ENDPOINTS, id).await.unwrap().is_some();
    assert!(exists(&new).await && !exists(&old).await);
}
