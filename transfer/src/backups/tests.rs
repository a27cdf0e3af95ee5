//! Both buckets: against a cluster in memory, and against a server with scripted responses.

use clock::{ManualClock, SeededRng};
use identity::Directory;
use store::testing::{Cluster, START_MS};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

use super::*;

fn refused<T>(why: &str) -> Result<T, BackupError> {
    Err(BackupError::Refused(why.to_owned()))
}

async fn local(cluster: &Cluster, project: &str) -> Arc<dyn Bucket> {
    cluster
        .store
        .create_bucket(&cluster.request(), "b", true)
        .await
        .unwrap();
    let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(SeededRng::new(2)));
    let directory = Directory::new(cluster.store.clone(), clock.clone(), rng.clone(), &[7; 32]);
    let transfer = Transfer::new(cluster.store.clone(), Arc::new(directory), clock, rng);
    let (project, bucket) = (project.to_owned(), "b".to_owned());
    transfer.connect(&Address::Local { project, bucket }).await.unwrap()
}

#[tokio::test]
async fn a_local_bucket_checks_its_owner_and_keeps_locked_versions() {
    let cluster = Cluster::default();
    assert_eq!(local(&cluster, "q").await.get("k", None, 3).await, refused(NO_BUCKET));
    let (bucket, lock) = (local(&cluster, "p").await, Some(START_MS + 60_000));
    assert_eq!(
        bucket.put("k", "old".into(), lock).await,
        refused("the bucket does not have object lock")
    );
    assert_eq!(bucket.get("k", None, 3).await, Ok(None));
    let stored = cluster.store.bucket(&cluster.request(), "b").await.unwrap();
    cluster.store.enable_lock(&cluster.request(), &stored).await.unwrap();
    bucket.put("k", "old".into(), lock).await.unwrap();
    bucket.put("k", "newer".into(), None).await.unwrap();
    let all = bucket.list("k", None).await.unwrap().versions;
    assert_eq!(bucket.get("k", None, 3).await, Err(BackupError::Damaged("k".into())));
    assert_eq!(
        bucket.get("k", all[1].version.as_deref(), 3).await,
        Ok(Some("old".into()))
    );
    bucket.delete(&all[0]).await.unwrap();
    assert_eq!(
        bucket.delete(&all[1]).await,
        refused("the version is protected by object lock")
    );
    assert_eq!(bucket.list("k", None).await.unwrap().versions, all[1..]);
}

#[tokio::test]
async fn a_local_listing_continues_after_a_page() {
    let bucket = local(&Cluster::default(), "p").await;
    for number in 0..=PAGE {
        bucket.put(&format!("{number:04}"), "x".into(), None).await.unwrap();
    }
    let first = bucket.list("", None).await.unwrap();
    let second = bucket.list("", first.next.as_deref()).await.unwrap();
    assert_eq!(
        (first.versions.len(), second.versions.len(), second.next),
        (PAGE, 1, None)
    );
}

fn endpoint(url: &str) -> Endpoint {
    Endpoint {
        url: url.into(),
        user: "key".into(),
        secret: Some("secret".into()),
        ..Endpoint::default()
    }
}

/// Each step has a text that the request must contain, and the response's status and body.
async fn scripted(steps: Vec<(&'static str, u16, &'static str)>) -> Arc<dyn Bucket> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for (wanted, status, body) in steps {
            let (mut socket, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while socket.read_line(&mut head).await.unwrap() > 2 {}
            assert!(head.contains(wanted), "{head}");
            let response = format!(
                "HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            socket.write_all(response.as_bytes()).await.unwrap();
        }
    });
    remote_bucket(&endpoint(&url), "b", Arc::new(ManualClock::at(START_MS))).unwrap()
}

#[tokio::test]
async fn only_a_store_without_versions_is_listed_by_objects_and_a_repeated_page_is_refused() {
    let page = "<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>\
                <Contents><Key>k</Key></Contents></ListBucketResult>";
    let steps = vec![
        ("versions", 501, ""),
        ("list-type=2", 200, page),
        ("continuation-token=t", 200, page),
        ("versions", 403, ""),
    ];
    let bucket = scripted(steps).await;
    let first = bucket.list("", None).await.unwrap();
    assert!(first.versions[0].key == "k" && first.versions[0].version.is_none());
    for next in [first.next.as_deref(), None] {
        assert!(matches!(bucket.list("", next).await, Err(BackupError::Refused(_))));
    }
}

#[tokio::test]
async fn a_missing_bucket_is_no_missing_object_and_an_ignored_lock_is_refused() {
    let steps = vec![
        ("GET /b/k ", 404, "<Error><Code>NoSuchKey</Code></Error>"),
        ("GET /b/k ", 404, "<Error><Code>NoSuchBucket</Code></Error>"),
        ("versionId=v", 200, "long"),
        ("1B2M2Y8AsgTpgAmY7PhCfg==", 200, ""),
        ("COMPLIANCE", 200, ""),
    ];
    let bucket = scripted(steps).await;
    assert_eq!(bucket.get("k", None, 3).await, Ok(None));
    assert_eq!(
        bucket.get("k", None, 3).await,
        refused("the remote returned 404 NoSuchBucket")
    );
    assert_eq!(
        bucket.get("k", Some("v"), 3).await,
        Err(BackupError::Damaged("k".into()))
    );
    bucket.put("k", Bytes::new(), None).await.unwrap();
    assert_eq!(
        bucket.put("k", Bytes::new(), Some(START_MS)).await,
        refused("the bucket does not have object lock")
    );
}

#[test]
fn a_full_store_is_not_retried_and_tenants_see_no_details() {
    let response = |status: u16, code: &str| Error::Refused(status.try_into().unwrap(), code.into(), "private".into());
    for (error, is_retried) in [
        (response(507, "XMinioStorageFull"), false),
        (response(503, "QuotaExceeded"), false),
        (response(403, "AccessDenied"), false),
        (response(400, "RequestTimeout"), true),
        (response(503, "private"), true),
        (Error::later("private"), true),
        (Error::invalid("private"), false),
        (Error::Store(StoreError::Unavailable("private".into())), true),
    ] {
        let shown = for_tenant(error);
        assert_eq!(matches!(shown, BackupError::Unavailable(_)), is_retried, "{shown}");
        assert!(!shown.to_string().contains("private"), "{shown}");
    }
}

#[test]
fn a_remote_whose_key_projects_may_use_takes_no_backups() {
    let mut offered = endpoint("https://a");
    offered.projects.insert("p".into());
    let own = Endpoint {
        user: "other".into(),
        ..endpoint("https://a")
    };
    let all = BTreeMap::from([
        ("offered".to_owned(), offered),
        ("alias".to_owned(), endpoint("https://b")),
        ("own".to_owned(), own),
    ]);
    for name in ["offered", "alias", "absent", "own"] {
        assert_eq!(backup_remote(&all, name).is_ok(), name == "own", "{name}");
    }
}
