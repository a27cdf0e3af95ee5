use clock::SeededRng;
use store::testing::Cluster;

use super::*;

fn start() -> (Cluster, Iam, Entities) {
    let cluster = Cluster::default();
    let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(SeededRng::new(1)));
    let iam = Iam::new(Arc::new(Directory::new(cluster.store.clone(), clock, rng, &[1; 32])));
    let table = iam.entities("p");
    (cluster, iam, table)
}

#[tokio::test(start_paused = true)]
async fn a_name_left_by_a_crash_becomes_free_and_one_in_use_does_not() {
    let (cluster, iam, table) = start();
    let create = || iam.create("p", iam.new_entity(Kind::User, "app"));
    table.take_name(&iam.new_entity(Kind::User, "App")).await.unwrap();
    assert!(table.find(Kind::User, "app").await.unwrap().is_none());
    assert!(matches!(create().await, Err(ChangeError::NameReserved)));
    cluster.clock.advance_ms(TAKEOVER_MS);
    create().await.unwrap();
    cluster.clock.advance_ms(TAKEOVER_MS);
    assert!(matches!(create().await, Err(ChangeError::NameTaken)));
}

#[tokio::test(start_paused = true)]
async fn a_change_based_on_an_old_read_fails_and_leaves_nothing() {
    let (_cluster, iam, table) = start();
    iam.create("p", iam.new_entity(Kind::User, "app")).await.unwrap();
    let mut old = table.find(Kind::User, "app").await.unwrap().unwrap();
    table.create_key(old.clone(), 0).await.unwrap();
    assert!(matches!(table.delete(old.clone()).await, Err(ChangeError::Conflict)));
    old.name = "renamed".into();
    assert!(matches!(table.save(old).await, Err(ChangeError::Conflict)));
    iam.create("p", iam.new_entity(Kind::User, "renamed")).await.unwrap();
    assert_eq!(table.find(Kind::User, "app").await.unwrap().unwrap().keys.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn mem_1_an_account_is_limited_in_count_and_size() {
    let (_cluster, iam, table) = start();
    let sized = |kind, number: usize, bytes| Entity {
        description: Some("x".repeat(bytes)),
        ..iam.new_entity(kind, &number.to_string())
    };
    for number in 0..100 {
        iam.create("p", sized(Kind::OidcProvider, number, 0)).await.unwrap();
    }
    let one_more = sized(Kind::OidcProvider, 100, 0);
    assert!(matches!(
        iam.create("p", one_more.clone()).await,
        Err(ChangeError::TooMany(_))
    ));
    iam.create("p2", one_more).await.unwrap();

    let large = |number| sized(Kind::Role, number, ENTITY_BYTES_MAX - 200);
    assert!(matches!(
        iam.create("p", sized(Kind::Role, 0, ENTITY_BYTES_MAX)).await,
        Err(ChangeError::TooLarge)
    ));
    for number in 0..64 {
        iam.create("p", large(number)).await.unwrap();
    }
    assert!(matches!(iam.create("p", large(64)).await, Err(ChangeError::TooLarge)));
    let mut first = table.find(Kind::Role, "0").await.unwrap().unwrap();
    first.description = None;
    table.save(first).await.unwrap();
    iam.create("p", large(64)).await.unwrap();
}
