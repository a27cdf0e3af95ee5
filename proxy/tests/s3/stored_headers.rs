//! Headers that are only stored come back byte for byte.

use crate::kit::{Call, Edge, LATIN_1, Reply, on_the_wire};

fn has(reply: &Reply, name: &str, value: &str) -> bool {
    let line = on_the_wire(&format!("{name}: {value}\r\n"));
    let mut windows = reply.head.windows(line.len());
    windows.any(|seen| {
        seen[..name.len()].eq_ignore_ascii_case(name.as_bytes()) && seen[name.len()..] == line[name.len()..]
    })
}

#[tokio::test]
async fn standard_headers_are_not_parsed() {
    let edge = Edge::with_bucket().await;
    let latin = format!("attachment; filename=\"{LATIN_1}bersicht.pdf\"");
    let names = [
        "cache-control",
        "content-disposition",
        "content-encoding",
        "content-language",
        "content-type",
        "expires",
    ];
    for value in [
        "attachment; filename=\"Übersicht\u{a0}1.pdf\"",
        &latin,
        "multipart/form-data; boundary=b",
        "0",
    ] {
        let with = |call: Call| names.iter().fold(call, |call, name| call.header(name, value));
        with(Call::put("/bkt/put")).send(&edge).await.ok();
        let copy = Call::put("/bkt/copy").header("x-amz-copy-source", "bkt/put");
        with(copy)
            .header("x-amz-metadata-directive", "REPLACE")
            .send(&edge)
            .await
            .ok();
        let begun = with(Call::post("/bkt/parts"))
            .query("uploads", "")
            .send(&edge)
            .await
            .ok();
        let of_upload = |call: Call| call.query("uploadId", &begun.element("UploadId"));
        let part = of_upload(Call::put("/bkt/parts"))
            .query("partNumber", "1")
            .send(&edge)
            .await
            .ok();
        let part = format!(
            "<Part><PartNumber>1</PartNumber><ETag>{}</ETag></Part>",
            part.header("etag")
        );
        let complete = format!("<CompleteMultipartUpload>{part}</CompleteMultipartUpload>");
        of_upload(Call::post("/bkt/parts"))
            .body(complete)
            .send(&edge)
            .await
            .ok();
        for path in ["/bkt/put", "/bkt/copy", "/bkt/parts"] {
            let reply = Call::get(path).send(&edge).await.ok();
            assert!(
                names.iter().all(|name| has(&reply, name, value)),
                "{path}: {:?}",
                reply.headers
            );
        }
    }
}

#[tokio::test]
async fn user_metadata_comes_back_as_given_and_utf8_as_aws_encodes_it() {
    let edge = Edge::with_bucket().await;
    let round_trip = async |value: &str| {
        Call::put("/bkt/k").header("x-amz-meta-a", value).send(&edge).await.ok();
        Call::head("/bkt/k").send(&edge).await.ok()
    };
    for value in [
        "",
        "=?broken?=",
        "=?iso-8859-1?q?=DC?=",
        "=?utf-8?q?a?= and =?utf-8?q?b?=",
        "=?UTF-8?B?w5w=?=",
        "=?UTF-8?B?YQ==?=",
        "=?UTF-8?B?DQo=?=",
        &LATIN_1.to_string(),
        &format!("=?UTF-8?Q?{}?=", "=C3=BC".repeat(900)),
    ] {
        assert!(has(&round_trip(value).await, "x-amz-meta-a", value), "{value}");
    }
    assert_eq!(round_trip("Ü").await.header("x-amz-meta-a"), "=?UTF-8?B?w5w=?=");
    // The encoded form is longer than the limit, and must still be accepted by a copy from cluster to cluster.
    let encoded = round_trip(&"Ü".repeat(1000)).await.header("x-amz-meta-a").to_owned();
    assert!(encoded.len() > 2048 && has(&round_trip(&encoded).await, "x-amz-meta-a", &encoded));
}

#[tokio::test]
async fn a_304_has_the_caching_headers() {
    let edge = Edge::with_bucket().await;
    let put = Call::put("/bkt/k").header("cache-control", "max-age=60");
    put.header("expires", "0")
        .header("content-language", "de")
        .send(&edge)
        .await
        .ok();
    for method in ["GET", "HEAD"] {
        let call = Call::new(method, "/bkt/k").header("if-none-match", "*");
        let reply = call.clone().send(&edge).await.is("304");
        let headers = ["cache-control", "expires", "content-language"].map(|name| reply.header(name));
        assert_eq!(headers, ["max-age=60", "0", ""]);
        let reply = call.query("response-cache-control", "no-cache").send(&edge).await;
        assert_eq!(reply.header("cache-control"), "no-cache");
    }
    let refused = Call::new("PATCH", "/bkt/k")
        .send(&edge)
        .await
        .is("405 MethodNotAllowed");
    assert!(refused.header("allow").contains("GET"));
}
