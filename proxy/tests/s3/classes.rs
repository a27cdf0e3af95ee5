//! Storage classes over S3, their lifecycle rules, and Swift's usage by policy.

use store::{ClassSetting, PolicyKind, StorageClass};

use crate::encryption::complete;
use crate::forms::{Form, send};
use crate::kit::Call;
use crate::large::copy;
use crate::lifecycle::{DAILY, put_rules, rule, xml};
use crate::ways::Both;

const CLASS: &str = "x-amz-storage-class";

/// STANDARD_IA and GLACIER have two copies.
async fn with_classes() -> Both {
    let both = Both::start().await;
    let cluster = &both.s3.cluster;
    cluster.data.add_policy("pair", PolicyKind::Replicated { copies: 2 });
    let policy = cluster.store.policies().id_of("pair").expect("the policy exists");
    for class in [StorageClass::StandardIa, StorageClass::Glacier] {
        let setting = Some(ClassSetting {
            policy,
            transition_bytes_min: 0,
        });
        cluster
            .store
            .set_class(&cluster.request(), class, setting)
            .await
            .expect("the cluster is new");
    }
    both.container("bkt", &[]).await;
    both
}

#[tokio::test]
async fn every_write_takes_a_class_and_every_read_shows_it() {
    let both = with_classes().await;
    let (edge, body) = (&both.s3, "x".repeat(20_000));
    let cold = |call: Call| call.header(CLASS, "STANDARD_IA").send(edge);
    let listed = async |call: Call| call.send(edge).await.ok().elements("StorageClass");
    cold(Call::put("/bkt/k").body(&body)).await.ok();
    assert_eq!(edge.copies().await, 2);
    copy("/bkt/copy", "bkt/k").send(edge).await.ok();
    assert_eq!(Call::head("/bkt/copy").send(edge).await.header(CLASS), "");
    let account = both.swift(Call::head("/v1/AUTH_main")).await;
    let used = |name| account.header(&format!("x-account{name}-bytes-used"));
    assert_eq!(
        ["", "-storage-policy-pair", "-storage-policy-policy-0"].map(used),
        ["40010", "20000", "20010"],
        "the account starts with 10 bytes"
    );
    cold(copy("/bkt/copy", "bkt/copy")).await.ok();
    // A repeat changes nothing, and is legal because it names a class.
    cold(copy("/bkt/copy", "bkt/copy")).await.ok();
    send(edge, "/bkt", &Form::good().field(CLASS, "STANDARD_IA").body())
        .await
        .ok();
    let id = cold(Call::post("/bkt/parts").query("uploads", ""))
        .await
        .element("UploadId");
    for call in [
        Call::get("/bkt").query("uploads", ""),
        Call::get("/bkt/parts").query("uploadId", &id),
        Call::get("/bkt/k")
            .query("attributes", "")
            .header("x-amz-object-attributes", "StorageClass"),
    ] {
        assert_eq!(listed(call).await, ["STANDARD_IA"]);
    }
    let part = Call::put("/bkt/parts")
        .query("uploadId", &id)
        .query("partNumber", "1")
        .body(&body)
        .send(edge)
        .await;
    complete("/bkt/parts", &id, part.header("etag")).send(edge).await.ok();
    for (name, value) in [("prefix", ""), ("list-type", "2"), ("versions", "")] {
        assert_eq!(listed(Call::get("/bkt").query(name, value)).await, ["STANDARD_IA"; 4]);
    }
    let read = Call::get("/bkt/parts").send(edge).await;
    assert_eq!((read.header(CLASS), read.text()), ("STANDARD_IA", body));
    for name in ["ONEZONE_IA", "EXPRESS_ONEZONE", "standard_ia"] {
        let refused = Call::put("/bkt/k")
            .header(CLASS, name)
            .send(edge)
            .await
            .is("400 InvalidStorageClass");
        assert!(refused.text().contains("STANDARD, STANDARD_IA, GLACIER"));
    }
}

#[tokio::test]
async fn nothing_needs_a_restore() {
    let both = with_classes().await;
    for (class, expected) in [("STANDARD_IA", "403 InvalidObjectState"), ("GLACIER", "200")] {
        Call::put("/bkt/k")
            .header(CLASS, class)
            .body("x")
            .send(&both.s3)
            .await
            .ok();
        let read = Call::get("/bkt/k").send(&both.s3).await.ok();
        assert_eq!(read.header("x-amz-restore").contains("false"), class == "GLACIER");
        let restore = Call::post("/bkt/k")
            .query("restore", "")
            .body(xml("RestoreRequest/Days", "1"));
        restore.send(&both.s3).await.is(expected);
    }
}

#[tokio::test]
async fn transitions_are_validated_and_read_back_unchanged() {
    let both = with_classes().await;
    let step = |name, when: String, class| xml(name, &(when + &xml("StorageClass", class)));
    let after = |days, class| step("Transition", xml("Days", days), class);
    let dated = step("Transition", xml("Date", "2200-01-01T00:00:00.000Z"), "GLACIER");
    let noncurrent = step(
        "NoncurrentVersionTransition",
        xml("NoncurrentDays", "2") + &xml("NewerNoncurrentVersions", "3"),
        "GLACIER",
    );
    let rules = rule("a", &(after("9", "GLACIER") + &after("0", "STANDARD_IA") + &noncurrent)) + &rule("b", &dated);
    put_rules(&rules).send(&both.s3).await.ok();
    for (actions, expected) in [
        (after("1", "DEEP_ARCHIVE"), "400 InvalidStorageClass"),
        (after("1", "STANDARD"), "400 MalformedXML"),
        (after("", "GLACIER"), "400 MalformedXML"),
        (after("-1", "GLACIER"), "400 InvalidArgument"),
        (after("1", "GLACIER") + DAILY, "400 InvalidArgument"),
        (
            after("1", "GLACIER") + &after("2", "STANDARD_IA"),
            "400 InvalidArgument",
        ),
        (after("1", "GLACIER") + &after("2", "GLACIER"), "400 InvalidRequest"),
        (dated + DAILY, "400 InvalidRequest"),
        (
            noncurrent + &xml("NoncurrentVersionExpiration/NoncurrentDays", "2"),
            "400 InvalidArgument",
        ),
    ] {
        put_rules(&rule("r", &actions)).send(&both.s3).await.is(expected);
    }
    let read = Call::get("/bkt").query("lifecycle", "").send(&both.s3).await.text();
    assert!(read.contains(&rules), "{read}");
    let as_mc_sends = rule("r", &step("Transition", String::new(), "GLACIER"));
    put_rules(&as_mc_sends).send(&both.s3).await.ok();
    let read = Call::get("/bkt").query("lifecycle", "").send(&both.s3).await.text();
    assert!(read.contains(&after("0", "GLACIER")), "{read}");
}
