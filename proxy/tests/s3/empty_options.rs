//! An empty option selects the default, and an empty guard, such as a condition or checksum, never lets a write succeed.

use crate::kit::{Call, Edge};
use crate::sign::Signature;

#[tokio::test]
async fn an_empty_option_is_the_same_as_none() {
    let edge = Edge::with_bucket().await;
    for name in [
        "x-amz-acl",
        "x-amz-security-token",
        "x-amz-storage-class",
        "x-amz-server-side-encryption",
        "x-amz-server-side-encryption-aws-kms-key-id",
        "x-amz-grant-read",
        "x-amz-object-lock-mode",
        "x-amz-website-redirect-location",
        "x-amz-request-payer",
        "x-amz-sdk-checksum-algorithm",
        "x-amz-tagging",
    ] {
        Call::put("/bkt").header(name, "").send(&edge).await.ok();
        Call::put("/bkt/k").header(name, "").body(name).send(&edge).await.ok();
        let url = Call::get("/bkt/k").signed(Signature::Presigned { expires: 60, at: None });
        assert_eq!(url.query(name, "").send(&edge).await.ok().text(), name);
    }
    let list = Call::get("/bkt")
        .query("list-type", "2")
        .query("max-keys", "")
        .query("encoding-type", "");
    let listed = list.query("fetch-owner", "True").send(&edge).await.ok();
    assert_eq!(
        (listed.element("MaxKeys"), listed.element("ID")),
        ("1000".into(), "main".into())
    );
}

#[tokio::test]
async fn sec_1_an_empty_guard_changes_nothing() {
    let edge = Edge::with_bucket().await;
    Call::put("/bkt/k").body("kept").send(&edge).await.ok();
    Call::put("/bkt/source").body("changed").send(&edge).await.ok();
    let put = || Call::put("/bkt/k").body("changed");
    let copy = || Call::put("/bkt/k").header("x-amz-copy-source", "bkt/source");
    for call in [
        put().header("x-amz-copy-source", ""),
        put().header("if-match", ""),
        put().header("if-match", "\"Ü\""),
        put().header("if-none-match", ""),
        put().header("content-md5", ""),
        put().header("x-amz-checksum-crc32", ""),
        put().header("x-amz-expected-bucket-owner", ""),
        put().header("x-amz-write-offset-bytes", ""),
        put()
            .header("x-amz-server-side-encryption-customer-algorithm", "AES256")
            .header("x-amz-server-side-encryption-customer-key", ""),
        copy().header("x-amz-copy-source-if-match", ""),
        copy().header("x-amz-copy-source-if-none-match", ""),
        Call::delete("/bkt/k").header("if-match", ""),
        Call::delete("/bkt/k").query("versionId", ""),
        Call::delete("/bkt/k").query("uploadId", ""),
    ] {
        let asked = format!("{:?} {:?}", call.headers, call.query);
        assert!(call.send(&edge).await.status >= 400, "{asked}");
        assert_eq!(Call::get("/bkt/k").send(&edge).await.text(), "kept", "{asked}");
    }
}
