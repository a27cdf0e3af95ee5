//! Container sync of objects whose ETag comes from another store.

use store::foreign_versions::{Foreign, Origin, Stamps};
use store::testing::{START_MS, body};
use store::{Condition, ETag, PutObject, Seq};

use super::*;

#[tokio::test]
async fn a_copy_of_an_imported_object_is_sent_although_its_etag_is_no_md5() {
    let pair = Pair::new().await;
    put("/old").send(&pair.a).await.is(201);
    let (store, cx) = (&pair.a.cluster.store, || pair.a.cluster.request());
    let bucket = store.bucket(&cx(), "old").await.unwrap();
    store.date_versions(&cx(), &bucket).await.unwrap();
    store.swap_import_run(&cx(), &bucket, None, Some(1)).await.unwrap();
    let version = Foreign {
        seq: Seq(1),
        null: true,
        id: None,
        modified_ms: START_MS,
        etag: Some(ETag { md5: [7; 16], parts: 0 }),
        origin: Origin::Import {
            run: 1,
            content: 0,
            details: 0,
        },
        stamps: Stamps::default(),
    };
    let import = PutObject {
        condition: Condition::Foreign(Box::new(version)),
        ..PutObject::plain()
    };
    Box::pin(store.put_object(&cx(), &bucket, b"o".to_vec(), import, body(b"data")))
        .await
        .unwrap();
    put("/c/copy")
        .header("x-copy-from", "old/o")
        .send(&pair.a)
        .await
        .is(201);
    assert_eq!(head("/c/copy").send(&pair.a).await.header("etag"), "07".repeat(16));
    pair.a.pass_seconds(1);
    pair.b.pass_seconds(1);
    pair.settle().await;
    assert_eq!(get("/c/copy").send(&pair.b).await.is(200).text(), "data");
}
