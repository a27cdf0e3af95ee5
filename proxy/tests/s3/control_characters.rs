//! KEY-1: a control character in a user's text comes back as a reference, and never causes an internal error.

use crate::kit::{Call, Edge};

const PATH: &str = "/bkt/a%01b";
const SHOWN: &str = "a&#1;b";

#[tokio::test]
async fn key_1_an_object_with_such_a_key_is_uploaded_in_parts_listed_and_deleted() {
    let edge = Edge::versioned().await;
    let created = Call::post(PATH).query("uploads", "").send(&edge).await.ok();
    assert_eq!(created.element("Key"), SHOWN);
    let id = created.element("UploadId");
    let part = Call::put(PATH).query("uploadId", &id).query("partNumber", "1");
    let part = part.body("x").send(&edge).await.ok();
    for listing in [
        Call::get(PATH).query("uploadId", &id),
        Call::get("/bkt").query("uploads", ""),
    ] {
        assert_eq!(listing.send(&edge).await.ok().element("Key"), SHOWN);
    }
    let part = format!(
        "<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>",
        part.header("etag")
    );
    let complete = Call::post(PATH).query("uploadId", &id);
    let complete = complete.body(format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>"));
    let completed = complete.send(&edge).await.ok();
    assert_eq!(completed.element("Key"), SHOWN);
    assert_ne!(completed.header("x-amz-version-id"), "");
    for (name, value) in [("list-type", "1"), ("list-type", "2"), ("versions", "")] {
        let listing = Call::get("/bkt").query(name, value).query("prefix", "a\x01b");
        let listed = listing.send(&edge).await.ok();
        assert_eq!([listed.element("Prefix"), listed.element("Key")], [SHOWN; 2]);
    }
    let delete = format!("<Delete><Object><Key>{SHOWN}</Key></Object></Delete>");
    let deleted = Call::post("/bkt").query("delete", "").document(delete);
    assert_eq!(deleted.send(&edge).await.ok().element("Key"), SHOWN);
}

#[tokio::test]
async fn a_configuration_with_one_is_returned() {
    let edge = Edge::with_bucket().await;
    let expiry = "<Status>Enabled</Status><Expiration><Days>1</Days></Expiration>";
    let methods = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>";
    let index = "<IndexDocument><Suffix>i</Suffix></IndexDocument>";
    for (name, root, content) in [
        (
            "lifecycle",
            "LifecycleConfiguration",
            format!("<Rule><Filter><Prefix>{SHOWN}</Prefix></Filter>{expiry}</Rule>"),
        ),
        (
            "cors",
            "CORSConfiguration",
            format!("<CORSRule><ID>{SHOWN}</ID>{methods}</CORSRule>"),
        ),
        (
            "website",
            "WebsiteConfiguration",
            format!("{index}<ErrorDocument><Key>{SHOWN}</Key></ErrorDocument>"),
        ),
    ] {
        let put = Call::put("/bkt")
            .query(name, "")
            .document(format!("<{root}>{content}</{root}>"));
        put.send(&edge).await.ok();
        let got = Call::get("/bkt").query(name, "").send(&edge).await.ok().text();
        assert!(got.contains(SHOWN), "{got}");
    }
}

#[tokio::test]
async fn no_parameter_with_one_causes_an_internal_error() {
    let edge = Edge::with_bucket().await;
    Call::put("/bkt/o").body("x").send(&edge).await.ok();
    let id = Call::post("/bkt/o")
        .query("uploads", "")
        .send(&edge)
        .await
        .element("UploadId");
    for call in [
        Call::get("/"),
        Call::get("/bkt"),
        Call::get("/bkt").query("list-type", "2"),
        Call::get("/bkt").query("versions", ""),
        Call::get("/bkt").query("uploads", ""),
        Call::get("/bkt/o"),
        Call::head("/bkt/o"),
        Call::get("/bkt/o").query("uploadId", &id),
    ] {
        for name in proxy::s3::parameters() {
            let reply = call.clone().query(name, "\x01").send(&edge).await;
            assert_ne!(reply.status, 500, "{name}: {}", reply.text());
        }
    }
}

#[tokio::test]
async fn an_error_that_repeats_one_keeps_its_code() {
    let edge = Edge::with_bucket().await;
    let rule = format!("<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>{SHOWN}</AllowedMethod></CORSRule>");
    let put = Call::put("/bkt").query("cors", "");
    let put = put.document(format!("<CORSConfiguration>{rule}</CORSConfiguration>"));
    let refused = put.send(&edge).await.is("400 InvalidRequest");
    assert!(refused.element("Message").contains("a\u{fffd}b"), "{}", refused.text());
}
