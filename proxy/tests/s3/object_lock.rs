//! Object lock over S3: headers, documents and AWS's error codes (LOCK-1).

use crate::forms::{self, Form};
use crate::kit::{Call, Edge, Setup};
use crate::lifecycle::{DAILY, put_rules, rule, xml};
use crate::signatures::version_2;

const MODE: &str = "x-amz-object-lock-mode";
const UNTIL: &str = "x-amz-object-lock-retain-until-date";
const HOLD: &str = "x-amz-object-lock-legal-hold";
const BYPASS: &str = "x-amz-bypass-governance-retention";
const FUTURE: &str = "2200-01-01T00:00:00.000Z";
const PAST: &str = "2020-01-01T00:00:00Z";
const DEFAULT: &str = "<Mode>COMPLIANCE</Mode><Days>1</Days>";

fn create() -> Call {
    Call::put("/bkt").header("x-amz-bucket-object-lock-enabled", "true")
}

async fn locked() -> Edge {
    let mut setup = Setup::default();
    setup.options.sigv2 = true;
    let edge = Edge::start_with(setup).await;
    create().send(&edge).await.ok();
    edge
}

fn configure(default: &str) -> Call {
    let content = xml("ObjectLockEnabled", "Enabled") + &xml("Rule/DefaultRetention", default);
    Call::put("/bkt")
        .query("object-lock", "")
        .document(xml("ObjectLockConfiguration", &content))
}

fn configuration() -> Call {
    Call::get("/bkt").query("object-lock", "")
}

fn retain(mode: &str, until: &str) -> Call {
    let content = xml("Mode", mode) + &xml("RetainUntilDate", until);
    Call::put("/bkt/k")
        .query("retention", "")
        .document(xml("Retention", &content))
}

fn hold(status: &str) -> Call {
    Call::put("/bkt/k")
        .query("legal-hold", "")
        .document(xml("LegalHold/Status", status))
}

fn put(mode: &str, until: &str) -> Call {
    Call::put("/bkt/k").header(MODE, mode).header(UNTIL, until)
}

/// Sends requests in their order, and checks the status and code of each.
async fn expect(edge: &Edge, steps: impl IntoIterator<Item = (Call, &'static str)>) {
    for (step, (call, expected)) in steps.into_iter().enumerate() {
        let reply = call.send(edge).await;
        assert_eq!(reply.error(), expected, "step {step}: {}", reply.text());
    }
}

#[tokio::test]
async fn bad_locks_get_aws_error_codes_and_change_nothing() {
    let edge = locked().await;
    let period = |period: &str| configure(&format!("<Mode>GOVERNANCE</Mode>{period}"));
    let setting = |name, path, value| Call::put("/bkt").query(name, "").document(xml(path, value));
    let steps = [
        (put("COMPLIANCE", PAST), "400 InvalidArgument"),
        (put("COMPLIANCE", "10000-01-01T00:00:00Z"), "400 InvalidArgument"),
        (put("COMPLIANCE", "9999-12-31T23:59:59-01:00"), "400 InvalidArgument"),
        (put("compliance", FUTURE), "400 InvalidArgument"),
        (put("COMPLIANCE,GOVERNANCE", FUTURE), "400 InvalidArgument"),
        (Call::put("/bkt/k").header(MODE, "COMPLIANCE"), "400 InvalidArgument"),
        (Call::put("/bkt/k").header(UNTIL, FUTURE), "400 InvalidArgument"),
        (Call::put("/bkt/k").header(HOLD, "yes"), "400 InvalidArgument"),
        (hold("ON"), "404 NoSuchKey"),
        (period("<Days>0</Days>"), "400 InvalidRetentionPeriod"),
        (period("<Years>-1</Years>"), "400 InvalidRetentionPeriod"),
        (period("<Years>101</Years>"), "400 InvalidRetentionPeriod"),
        (period("<Days>1</Days><Years>1</Years>"), "400 MalformedXML"),
        (period("<Dayz>1</Dayz>"), "400 MalformedXML"),
        (period(DEFAULT), "400 MalformedXML"),
        (
            setting("object-lock", "ObjectLockConfiguration/ObjectLockEnabled", "Disabled"),
            "400 MalformedXML",
        ),
        (
            setting("versioning", "VersioningConfiguration/Status", "Suspended"),
            "409 InvalidBucketState",
        ),
        (Call::put("/bkt/k"), "200"),
        (retain("COMPLIANCE", PAST), "400 InvalidArgument"),
        (retain("COMPLIANCE", "10000-01-01T00:00:00Z"), "400 MalformedXML"),
        (retain("governance", FUTURE), "400 MalformedXML"),
        (hold("on"), "400 MalformedXML"),
        (
            Call::get("/bkt/k").query("retention", ""),
            "404 NoSuchObjectLockConfiguration",
        ),
        (
            Call::get("/bkt/k").query("legal-hold", ""),
            "404 NoSuchObjectLockConfiguration",
        ),
    ];
    expect(&edge, steps).await;
}

#[tokio::test]
async fn lock_1_only_governance_retention_is_bypassed() {
    const DENIED: &str = "403 AccessDenied";
    for (mode, shortened, deleted) in [("GOVERNANCE", "200", "204"), ("COMPLIANCE", DENIED, DENIED)] {
        let edge = locked().await;
        let written = put(mode, FUTURE).send(&edge).await.ok();
        let version = written.header("x-amz-version-id");
        let read = Call::get("/bkt/k").query("retention", "").send(&edge).await.ok();
        assert_eq!([read.element("Mode"), read.element("RetainUntilDate")], [mode, FUTURE]);
        let list = xml("Delete/Object", &(xml("Key", "k") + &xml("VersionId", version)));
        let many = Call::post("/bkt").query("delete", "").document(list);
        let delete = || Call::delete("/bkt/k").query("versionId", version);
        let steps = [
            (delete(), DENIED),
            (delete().header(BYPASS, "false"), DENIED),
            (many, "200 AccessDenied"),
            (retain(mode, "2201-01-01T00:00:00Z"), "200"),
            (retain(mode, FUTURE), DENIED),
            (retain(mode, FUTURE).header(BYPASS, "true"), shortened),
            (hold("ON"), "200"),
            (Call::delete("/bkt/k"), "204"),
            (delete().header(BYPASS, "true"), DENIED),
            (hold("OFF").query("versionId", version), "200"),
            (delete().header(BYPASS, "true"), deleted),
        ];
        expect(&edge, steps).await;
    }
}

#[tokio::test]
async fn lock_1_every_write_gets_the_requested_lock_or_the_default() {
    let edge = locked().await;
    configure(DEFAULT).send(&edge).await.ok();
    for own in [vec![], vec![(MODE, "GOVERNANCE"), (UNTIL, FUTURE), (HOLD, "ON")]] {
        let with = |call: Call| own.iter().fold(call, |call, (name, value)| call.header(name, value));
        with(Call::put("/bkt/put")).body("data").send(&edge).await.ok();
        let copy = Call::put("/bkt/copy").header("x-amz-copy-source", "/bkt/put");
        with(copy).send(&edge).await.ok();
        let begun = with(Call::post("/bkt/parts").query("uploads", "")).send(&edge).await;
        let id = begun.ok().element("UploadId");
        let upload = |method| Call::new(method, "/bkt/parts").query("uploadId", &id);
        let part = upload("PUT").query("partNumber", "1").body("data").send(&edge).await;
        let part = xml("PartNumber", "1") + &xml("ETag", part.ok().header("etag"));
        let list = xml("CompleteMultipartUpload/Part", &part);
        upload("POST").body(list).send(&edge).await.ok();
        let form = own
            .iter()
            .fold(Form::good(), |form, (name, value)| form.field(name, value));
        forms::send(&edge, "/bkt", &form.body()).await.ok();
        for path in ["/bkt/put", "/bkt/copy", "/bkt/parts", "/bkt/user/hello.txt"] {
            let head = Call::head(path).send(&edge).await.ok();
            assert_eq!(head.header(MODE) == "COMPLIANCE", own.is_empty(), "{path}");
            for (name, value) in &own {
                assert_eq!(head.header(name), *value, "{path}");
            }
        }
    }
}

#[tokio::test]
async fn lock_1_a_retried_creation_finishes_the_lock_and_keeps_the_default() {
    // A crash can leave the bucket in either state.
    for edge in [Edge::with_bucket().await, Edge::versioned().await] {
        let calls = [create(), put("COMPLIANCE", FUTURE), configure(DEFAULT), create()];
        expect(&edge, calls.map(|call| (call, "200"))).await;
        let read = configuration().send(&edge).await.ok();
        let values = ["ObjectLockEnabled", "Mode", "Days", "Years"].map(|name| read.element(name));
        assert_eq!(values, ["Enabled", "COMPLIANCE", "1", ""]);
    }
}

#[tokio::test]
async fn outside_us_east_1_a_creation_that_turns_the_lock_on_succeeds() {
    let mut setup = Setup::default();
    setup.options.region = "eu-west-1".into();
    let steps = [
        (Call::put("/bkt"), "200"),
        (create(), "200"),
        (configuration(), "200"),
        (create(), "409 BucketAlreadyOwnedByYou"),
    ];
    expect(&Edge::start_with(setup).await, steps).await;
}

#[tokio::test]
async fn a_bucket_without_object_lock_refuses_locks() {
    let steps = [
        (Call::put("/bkt/k"), "200"),
        (create(), "409 BucketAlreadyOwnedByYou"),
        (configure(DEFAULT), "409 InvalidBucketState"),
        (configuration(), "404 ObjectLockConfigurationNotFoundError"),
        (put("COMPLIANCE", FUTURE), "400 InvalidRequest"),
        (retain("COMPLIANCE", FUTURE), "400 InvalidRequest"),
        (hold("ON"), "400 InvalidRequest"),
        (Call::get("/bkt/k").query("retention", ""), "400 InvalidRequest"),
    ];
    expect(&Edge::with_bucket().await, steps).await;
}

#[tokio::test]
async fn before_the_upgrade_is_finished_no_shard_gets_a_lock_or_a_rule() {
    let edge = Edge::start().await;
    edge.cluster.metadata.reset(2);
    expect(&edge, [(Call::put("/bkt"), "200"), (Call::put("/bkt/k"), "200")]).await;
    let before = edge.cluster.metadata.commands().len();
    let new = Call {
        path: "/new".to_owned(),
        ..create()
    };
    // Each waits some seconds for the upgrade.
    let settings = [new, configure(DEFAULT), put_rules(&rule("r", DAILY))].map(|call| call.send(&edge));
    for reply in futures::future::join_all(settings).await {
        assert!(
            reply
                .is("501 NotImplemented")
                .text()
                .contains("halo admin upgrade finish")
        );
    }
    let upload = Call::post("/bkt/k").query("uploads", "").header(HOLD, "ON");
    let copy = put("COMPLIANCE", FUTURE).header("x-amz-copy-source", "/bkt/k");
    let copy = copy.header("x-amz-metadata-directive", "REPLACE");
    let locks = [put("COMPLIANCE", FUTURE), hold("ON"), upload, copy];
    expect(&edge, locks.map(|call| (call, "400 InvalidRequest"))).await;
    assert_eq!(edge.cluster.metadata.commands().len(), before);
}

#[tokio::test]
async fn lock_1_a_version_2_url_for_an_upload_does_not_change_locks() {
    let edge = locked().await;
    version_2("PUT", "/bkt/k", &[], &[]).send(&edge).await.ok();
    hold("ON").send(&edge).await.ok();
    for (name, call) in [("retention", retain("COMPLIANCE", FUTURE)), ("legal-hold", hold("OFF"))] {
        let appended = version_2("PUT", "/bkt/k", &[], &[(name, "")]).body(call.body);
        let reply = appended.send(&edge).await;
        assert!((400..500).contains(&reply.status), "{name}: {}", reply.error());
    }
    let head = Call::head("/bkt/k").send(&edge).await.ok();
    assert_eq!([head.header(MODE), head.header(HOLD)], ["", "ON"]);
}

#[tokio::test]
async fn a_lock_in_a_bucket_without_object_lock_is_refused_before_a_long_body() {
    let edge = Edge::with_bucket().await;
    let put = Call::put("/bkt/k").header("x-amz-object-lock-legal-hold", "ON");
    let put = put
        .header("content-length", "100000000")
        .unsigned("expect", "100-continue");
    put.send(&edge).await.is("400 InvalidRequest");
}
