//! Container sync among proxies whose clocks differ.

use super::*;

async fn change_record(edge: &Edge, change: impl FnOnce(&mut Value)) {
    let (key, mut row) = record(edge).await.expect("there is one");
    change(&mut row);
    let (store, cx) = (&edge.cluster.store, edge.cluster.request());
    let written = store.put_record(&cx, "swift-sync", &key, RecordCondition::Any, row.to_string().into());
    written.await.expect("written");
}

/// Noted by a proxy whose clock was ahead, and that is gone or has its time again.
#[tokio::test]
async fn nobody_waits_for_what_a_wrong_clock_noted() {
    let pair = Pair::new().await;
    pair.settle().await;
    let wrong = pair.a.cluster.clock.now_ms() + 48 * 3_600_000;
    for noted in ["retry_ms", "skip_until_ms"] {
        put(&format!("/c/{noted}")).body("x").send(&pair.a).await.is(201);
        let note = |row: &mut Value| (row["skip_to"], row[noted]) = (u64::MAX.into(), wrong.into());
        change_record(&pair.a, note).await;
        assert_eq!(once(&pair.a).await, 1, "{noted}");
    }
}

#[tokio::test]
async fn a_lease_holds_for_its_period_whatever_its_holder_took_for_the_time() {
    let pair = Pair::new().await;
    pair.settle().await;
    for until_ms in [1, u64::MAX] {
        put(&format!("/c/{until_ms}")).body("x").send(&pair.a).await.is(201);
        change_record(&pair.a, |row| row["lease_ms"] = until_ms.into()).await;
        assert_eq!(once(&pair.a).await, 0, "{until_ms}");
        put("/c").send(&pair.a).await.is(202);
        tokio::time::pause();
        tokio::time::advance(std::time::Duration::from_secs(30)).await;
        tokio::time::resume();
        assert_eq!(once(&pair.a).await, 1, "{until_ms}");
    }
}

/// The record is made before the container says where it is sent to.
#[tokio::test]
async fn a_clock_that_is_ahead_drops_no_new_record() {
    let pair = Pair::new().await;
    let stop = post("/c").header("x-remove-container-sync-to", "1");
    stop.send(&pair.a).await.is(204);
    for is_old in [false, true] {
        pair.a.ahead(48 * 3600).sync_once().await.expect("the cluster answers");
        assert_eq!(record(&pair.a).await.is_none(), is_old);
        pair.a.pass_seconds(3601);
    }
}
