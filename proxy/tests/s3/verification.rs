//! Signatures for any region and behind reverse proxies, and what a refusal shows.

use crate::kit::{Call, Edge};
use crate::sign::{Payload, Signature};

const URL: Signature = Signature::Presigned { expires: 60, at: None };

fn without(name: &'static str, value: &str, call: Call) -> Call {
    Call {
        removed: vec![name],
        ..call.header(name, value)
    }
}

#[tokio::test]
async fn a_signature_may_name_any_region() {
    let edge = Edge::with_bucket().await;
    for region in ["RegionOne", "US", "my_site.1", ""] {
        for signature in [Signature::default(), Signature::payload(Payload::Chunked(3)), URL] {
            let call = Call::put("/bkt/k").body("hello").signed(signature);
            Call { region, ..call }.send(&edge).await.ok();
        }
    }
}

#[tokio::test]
async fn a_header_that_a_proxy_removed_is_verified_with_its_only_value() {
    let edge = Edge::with_bucket().await;
    for signature in [Signature::default(), URL] {
        let put = || Call::put("/bkt/k").signed(signature);
        for call in [
            without("content-length", "0", put()),
            without("content-length", "0", Call::delete("/bkt/k").signed(signature)),
            without("expect", "100-continue", put().body("x")),
            without("expect", "100-Continue", put().body("x")),
            without("accept-encoding", "identity", put()),
            without("x-amz-acl", "", put()),
            without("transfer-encoding", "chunked", put().body("x")).unsigned("content-length", "1"),
        ] {
            call.send(&edge).await.ok();
        }
    }
}

#[tokio::test]
async fn sec_1_no_other_signed_header_may_be_removed() {
    let edge = Edge::with_bucket().await;
    let put = || Call::put("/bkt/k").signed(URL);
    let chunked = || {
        put()
            .unsigned("transfer-encoding", "chunked")
            .body("1\r\nx\r\n0\r\n\r\n")
    };
    for call in [
        without("content-length", "0", chunked()),
        without("content-length", "5", put()),
        without("if-match", "", put()),
        without("if-none-match", "*", put()),
        without("x-amz-copy-source", "", put()),
        without("x-amz-acl", "private", put()),
        without("content-md5", "", put()),
    ] {
        call.send(&edge).await.is("403 SignatureDoesNotMatch");
    }
    Call::get("/bkt/k").send(&edge).await.is("404 NoSuchKey");
}

/// Both spellings have one signature, so they must name one thing.
#[tokio::test]
async fn sec_1_a_request_means_the_same_however_it_is_spelled() {
    let edge = Edge::with_bucket().await;
    Call::put("/bkt/a").body("hidden").send(&edge).await.ok();
    Call::put("/bkt/a%2Cb").body("offered").send(&edge).await.ok();
    let respelled = async |call: Call, from: &str, to: &str| {
        let text = String::from_utf8(call.signed(URL).bytes(&edge)).unwrap();
        edge.raw(text.replacen(from, to, 1).as_bytes()).await
    };
    let copy = Call::put("/bkt/k").header("x-amz-copy-source", "bkt/a,b");
    respelled(copy, "bkt/a,b", "bkt/a\r\nx-amz-copy-source: b").await.ok();
    assert_eq!(Call::get("/bkt/k").send(&edge).await.text(), "offered");
    respelled(Call::put("/bkt/k").body("no XML"), "/bkt/k", "/bkt%2Fk")
        .await
        .ok();
    assert_eq!(Call::get("/bkt/k").send(&edge).await.text(), "no XML");
}

/// Some SDKs sign a no-break space as whitespace. Added to `Host`, it once turned a key into a bucket's name.
#[tokio::test]
async fn sec_1_a_no_break_space_is_ignored_only_in_free_text() {
    let edge = Edge::with_bucket().await;
    let host = edge.address.to_string();
    for (name, value, status) in [
        ("host", host.as_str(), 400),
        ("x-amz-content-sha256", "UNSIGNED-PAYLOAD", 400),
        ("content-type", "image/png", 403),
        ("if-unmodified-since", "Thu, 01 Jan 2015 00:00:00 GMT", 403),
        ("x-amz-tagging", "a=b", 403),
        ("x-amz-meta-a", "b", 200),
        ("content-disposition", "inline", 200),
    ] {
        let put = Call::put("/bkt/k").signed(URL);
        let put = if name == "host" { put } else { put.header(name, value) };
        let (text, line) = (String::from_utf8(put.bytes(&edge)).unwrap(), format!("{name}: {value}"));
        let changed = text.replacen(&line, &format!("{line}\u{a0}"), 1);
        assert_eq!(edge.raw(changed.as_bytes()).await.status, status, "{name}");
    }
}

#[tokio::test]
async fn a_wrong_signature_shows_the_canonical_request_without_secrets() {
    let edge = Edge::with_bucket().await;
    let call = Call::get("/bkt/a%20b")
        .host("127.0.0.1:9000")
        .query("X-Amz-Security-Token", "hidden-1")
        .header("x-amz-security-token", "hidden-2")
        .header("x-amz-server-side-encryption-customer-key", "hidden-3")
        .header("cookie", "hidden-4")
        .header("x-amz-meta-a", "<b>");
    let refused = call
        .by("main", "wrong")
        .send(&edge)
        .await
        .is("403 SignatureDoesNotMatch");
    let canonical = refused.element("CanonicalRequest");
    assert!(
        canonical.starts_with("GET\n/bkt/a%20b\nX-Amz-Security-Token=***\ncookie:***\nhost:127.0.0.1:9000\n"),
        "{canonical}"
    );
    assert!(canonical.contains("\nx-amz-meta-a:&lt;b&gt;\n"), "{canonical}");
    assert!(refused.element("StringToSign").starts_with("AWS4-HMAC-SHA256\n"));
    assert_eq!(refused.element("AWSAccessKeyId"), "main");
    assert!(!refused.text().contains("hidden") && !refused.text().contains("main-secret"));
}
