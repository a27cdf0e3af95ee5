use std::sync::Arc;

use clock::{ManualClock, SeededRng};
use store::ShardId;
use store::testing::{Cluster, START_MS};

use super::Directory;
use crate::error::IdentityError;
use crate::model::Document;
use crate::row::{ACCESS_KEYS, PROJECTS};
use crate::source::KeySource;

fn directory(cluster: &Cluster, at_rest_key: [u8; 32]) -> Directory {
    let clock = Arc::new(ManualClock::at(START_MS));
    Directory::new(cluster.store.clone(), clock, Arc::new(SeededRng::new(3)), &at_rest_key)
}

#[tokio::test(start_paused = true)]
async fn a_key_is_made_found_listed_and_revoked() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    let project = directory.create_project("backups", None).await.expect("made");
    let issued = directory.create_key(&project.id, "restic").await.expect("made");
    assert_eq!((issued.access_key.len(), issued.secret.len()), (20, 40));
    let found = directory
        .lookup(&issued.access_key)
        .await
        .expect("answered")
        .expect("found");
    assert_eq!(
        (found.secret.as_str(), found.project.as_str()),
        (issued.secret.as_str(), project.id.as_str())
    );
    assert_eq!(found.display_name, "backups");
    let listed = directory.keys(Some(&project.id)).await.expect("listed");
    assert_eq!(listed.len(), 1);
    assert_eq!(
        (listed[0].access_key.as_str(), listed[0].description.as_str()),
        (issued.access_key.as_str(), "restic")
    );
    directory.revoke_key(&issued.access_key).await.expect("revoked");
    assert!(directory.lookup(&issued.access_key).await.expect("answered").is_none());
    assert!(matches!(
        directory.revoke_key(&issued.access_key).await,
        Err(IdentityError::NoSuchKey)
    ));
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_revoked_key_brought_again_has_its_new_secret() {
    let cluster = Cluster::default();
    let (here, there) = (directory(&cluster, [1; 32]), directory(&cluster, [1; 32]));
    let project = here.create_project("p", Some("p".into())).await.expect("made");
    here.import_key(&project.id, "", "mykey", "first-secret")
        .await
        .expect("made");
    assert_eq!(
        there
            .lookup("mykey")
            .await
            .expect("answered")
            .expect("found")
            .secret
            .as_str(),
        "first-secret"
    );
    here.revoke_key("mykey").await.expect("revoked");
    here.import_key(&project.id, "", "mykey", "second-secret")
        .await
        .expect("made");
    assert_eq!(
        there
            .lookup("mykey")
            .await
            .expect("answered")
            .expect("found")
            .secret
            .as_str(),
        "second-secret"
    );
}

/// A key that nobody has is asked about in the shard, in case it was made a moment ago.
#[tokio::test(start_paused = true)]
async fn mem_1_invented_keys_take_turns_at_the_shard() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    cluster.metadata.silence(ShardId::SYSTEM);
    let invented: Vec<String> = (0..200).map(|number| format!("HALO{number}")).collect();
    let found = futures::future::join_all(invented.iter().map(|key| directory.lookup(key))).await;
    let unanswered = found.iter().filter(|found| found.is_err()).count();
    assert!(unanswered <= 4, "{unanswered} were asked about at once");
    assert!(found.iter().flatten().all(Option::is_none));
}

#[tokio::test(start_paused = true)]
async fn sec_1_secrets_are_sealed_at_rest() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    directory.create_project("p", Some("p".into())).await.expect("made");
    directory
        .import_key("p", "", "mykey", "find-me-if-you-can")
        .await
        .expect("made");
    let record = cluster.store.record(&cluster.request(), "access-keys", "mykey").await;
    let value = record.expect("answered").expect("kept").value;
    assert!(!value.windows(8).any(|window| window == b"find-me-"));
    let other = self::directory(&cluster, [2; 32]);
    assert!(matches!(
        other.lookup("mykey").await,
        Err(IdentityError::Unreadable { .. })
    ));
}

#[tokio::test(start_paused = true)]
async fn a_project_is_meant_by_its_id_or_by_a_name_of_its_own() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    let photos = directory.create_project("photos", None).await.expect("made");
    let meant = async |given: &str| directory.project_meant(given).await;
    assert_eq!(meant(&photos.id).await.expect("an id"), photos.id);
    assert_eq!(meant("photos").await.expect("a name"), photos.id);
    assert!(matches!(meant("nobody").await, Err(IdentityError::NoSuchProject)));

    // Another domain may have one of that name.
    let records = &directory.records;
    let row = records.get::<Document>(PROJECTS, &photos.id).await.expect("read");
    let row = row.expect("there").1;
    records.put(PROJECTS, ":images", &row).await.expect("put");
    assert_eq!(meant("photos").await.expect("a name"), photos.id);
    assert!(matches!(meant(":images").await, Err(IdentityError::NoSuchProject)));
    records.put(PROJECTS, "elsewhere", &row).await.expect("put");
    assert!(matches!(meant("photos").await, Err(IdentityError::Invalid(_))));
    directory
        .create_project("x", Some("photos".into()))
        .await
        .expect("made");
    assert_eq!(meant("photos").await.expect("an id"), "photos");
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_made_is_refused() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    assert!(matches!(
        directory.create_key("nobody", "").await,
        Err(IdentityError::NoSuchProject)
    ));
    assert!(matches!(
        directory.create_project("", None).await,
        Err(IdentityError::Invalid(_))
    ));
    assert!(matches!(
        directory.create_project("n", Some("a/b".into())).await,
        Err(IdentityError::Invalid(_))
    ));
    assert!(matches!(
        directory.create_project("images", Some(":images".into())).await,
        Err(IdentityError::Invalid(_))
    ));
    directory.create_project("p", Some("p".into())).await.expect("made");
    assert!(matches!(
        directory.create_project("p", Some("p".into())).await,
        Err(IdentityError::Taken)
    ));
    for (access_key, secret) in [
        ("ab", "long-enough"),
        ("a b c", "long-enough"),
        ("abc", "short"),
        ("a/b", "long-enough"),
    ] {
        assert!(matches!(
            directory.import_key("p", "", access_key, secret).await,
            Err(IdentityError::Invalid(_))
        ));
    }
    directory.import_key("p", "", "abc", "long-enough").await.expect("made");
    assert!(matches!(
        directory.import_key("p", "", "abc", "long-enough").await,
        Err(IdentityError::Taken)
    ));
    assert_eq!(directory.projects().await.expect("listed").len(), 1);
}

/// Whatever the records say: no key is made for a service's own project, and none opens it.
#[tokio::test(start_paused = true)]
async fn sec_1_no_key_acts_for_a_services_project() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    directory.create_project("p", Some("p".into())).await.expect("made");
    directory
        .import_key("p", "", "mykey", "long-enough")
        .await
        .expect("made");
    let records = &directory.records;
    let project = records
        .get::<Document>(PROJECTS, "p")
        .await
        .expect("read")
        .expect("there");
    records.put(PROJECTS, ":images", &project.1).await.expect("put");
    assert!(matches!(
        directory.create_key(":images", "").await,
        Err(IdentityError::NoSuchProject)
    ));
    assert!(directory.lookup("mykey").await.expect("answered").is_some());
    let (_, mut key) = records
        .get::<Document>(ACCESS_KEYS, "mykey")
        .await
        .expect("read")
        .expect("there");
    key.insert("project".into(), ":images".into());
    records.put(ACCESS_KEYS, "mykey", &key).await.expect("put");
    assert!(directory.lookup("mykey").await.expect("answered").is_none());
}

#[tokio::test(start_paused = true)]
async fn sec_1_a_repeated_revocation_waits_for_stale_copies() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    cluster.metadata.freeze_copy();
    let begun = tokio::time::Instant::now();
    assert!(matches!(
        directory.revoke_key("gone").await,
        Err(IdentityError::NoSuchKey)
    ));
    assert!(begun.elapsed().as_secs() >= 2);
}

#[tokio::test(start_paused = true)]
async fn sec_1_narrowing_a_key_needs_no_room_on_the_metadata_disks() {
    let cluster = Cluster::default();
    let directory = directory(&cluster, [1; 32]);
    let project = directory.create_project("p", None).await.expect("made");
    let issued = directory.create_key(&project.id, "").await.expect("made");
    let (records, key) = (directory.records(), &issued.access_key);
    let before = cluster.metadata.commands().len();
    let narrowed = crate::access_keys::narrow(records, key, crate::KeyScope::default());
    narrowed.await.expect("narrowed");
    for (_, command) in &cluster.metadata.commands()[before..] {
        assert_eq!(format!("{:?}", command.growth()), "Free");
    }
    let row = crate::access_keys::get(records, key).await.expect("answered");
    assert!(row.expect("found").scope.is_some());
}
