//! Server-side encryption over S3, and what Swift sees of it.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use md5::{Digest, Md5};

use crate::forms::{Form, send};
use crate::kit::{Call, Edge, Reply, Setup};
use crate::large::{copy, with_large};
use crate::lifecycle::xml;
use crate::multipart::md5_base64;
use crate::sign::Signature;

const SSE: &str = "x-amz-server-side-encryption";

/// Headers, by what follows `server-side-encryption` in their names.
type Mode = Vec<(&'static str, String)>;

fn managed(name: &str) -> Mode {
    vec![("", name.into())]
}

fn kms(id: &str) -> Mode {
    vec![("", "aws:kms".into()), ("-aws-kms-key-id", id.into())]
}

fn customer(key: &[u8]) -> Mode {
    vec![
        ("-customer-algorithm", "AES256".into()),
        ("-customer-key", BASE64.encode(key)),
        ("-customer-key-md5", md5_base64(key)),
    ]
}

/// Each mode, and what a reader sends for it.
fn modes() -> [(Mode, Mode); 4] {
    [
        (vec![], vec![]),
        (managed("AES256"), vec![]),
        (kms("key-1"), vec![]),
        (customer(&[1; 32]), customer(&[1; 32])),
    ]
}

impl Call {
    fn sse(self, mode: &Mode) -> Self {
        mode.iter()
            .fold(self, |call, (name, value)| call.header(&format!("{SSE}{name}"), value))
    }

    fn source_sse(self, mode: &Mode) -> Self {
        mode.iter().fold(self, |call, (name, value)| {
            call.header(&format!("x-amz-copy-source-server-side-encryption{name}"), value)
        })
    }
}

impl Reply {
    #[track_caller]
    fn shows(self, mode: &Mode) -> Self {
        let reply = self.ok();
        let mut shown: Vec<_> = reply
            .headers
            .iter()
            .filter_map(|(name, value)| Some((name.strip_prefix(SSE)?, value.clone())))
            .collect();
        shown.sort();
        assert!(
            shown
                .iter()
                .eq(mode.iter().filter(|(name, _)| *name != "-customer-key")),
            "{shown:?} for {mode:?}"
        );
        reply
    }
}

fn setting(rule: &str) -> Call {
    Call::put("/bkt")
        .query("encryption", "")
        .document(xml("ServerSideEncryptionConfiguration/Rule", rule))
}

fn default(algorithm: &str, more: &str) -> String {
    xml(
        "ApplyServerSideEncryptionByDefault",
        &(xml("SSEAlgorithm", algorithm) + more),
    )
}

pub(crate) fn complete(path: &str, id: &str, etag: &str) -> Call {
    let part = xml("PartNumber", "1") + &xml("ETag", etag);
    Call::post(path)
        .query("uploadId", id)
        .body(xml("CompleteMultipartUpload/Part", &part))
}

#[tokio::test]
async fn every_mode_reads_back_at_every_border() {
    let edge = Edge::with_bucket().await;
    for (mode, key) in modes() {
        for size in [0, 1, 4080, 4096, 4097, 65_519, 65_520, 65_521, 131_041] {
            let body: Vec<u8> = (0..251).cycle().take(size).collect();
            let put = Call::put("/bkt/k")
                .sse(&mode)
                .document(&body)
                .send(&edge)
                .await
                .shows(&mode);
            assert_eq!(
                put.header("etag").contains(&hex::encode(Md5::digest(&body))),
                mode.len() < 2
            );
            let head = Call::head("/bkt/k").sse(&key).send(&edge).await.shows(&mode);
            assert_eq!(head.header("content-length"), size.to_string());
            let get = Call::get("/bkt/k").sse(&key);
            assert!(get.clone().send(&edge).await.shows(&mode).body == body, "{size}");
            if size > 3 {
                assert_eq!(get.header("range", "bytes=-3").send(&edge).await.body, body[size - 3..]);
            }
        }
    }
}

#[tokio::test]
async fn copies_and_parts_go_from_every_mode_to_every_other() {
    let (edge, body) = (Edge::with_bucket().await, "x".repeat(70_000));
    for (source, source_key) in modes() {
        for (mode, key) in modes() {
            Call::put("/bkt/k").sse(&source).body(&body).send(&edge).await.ok();
            let to = |path| copy(path, "bkt/k").source_sse(&source_key);
            to("/bkt/copy").sse(&mode).send(&edge).await.shows(&mode);
            let create = Call::post("/bkt/parts").query("uploads", "").sse(&mode);
            let id = create.send(&edge).await.shows(&mode).element("UploadId");
            let part = to("/bkt/parts").query("uploadId", &id).query("partNumber", "1");
            let etag = part.sse(&key).send(&edge).await.shows(&mode).element("ETag");
            let list = Call::get("/bkt/parts").query("uploadId", &id).send(&edge).await;
            assert_eq!(list.element("Size"), "70000");
            assert_eq!(list.elements("ChecksumCRC64NVME").is_empty(), !key.is_empty());
            let end = complete("/bkt/parts", &id, &etag).header("x-amz-mp-object-size", "70000");
            end.sse(&key).send(&edge).await.shows(&mode);
            let mut itself = to("/bkt/k").sse(&mode);
            if mode.is_empty() && source_key.is_empty() {
                itself.clone().send(&edge).await.is("400 InvalidRequest");
                itself = itself.header("x-amz-metadata-directive", "REPLACE");
            }
            itself.send(&edge).await.shows(&mode);
            for path in ["/bkt/copy", "/bkt/parts", "/bkt/k"] {
                assert!(Call::get(path).sse(&key).send(&edge).await.shows(&mode).text() == body);
            }
        }
    }
}

#[tokio::test]
async fn bad_headers_get_aws_error_codes_and_store_nothing() {
    let (edge, key) = (Edge::with_bucket().await, customer(&[1; 32]));
    let with = |mode: &[_], name, value: &str| [mode, &[(name, value.to_owned())]].concat();
    let context = |json: &str| with(&kms("key-1"), "-context", &BASE64.encode(json));
    let invalid = [
        customer(&[1; 31]),
        customer(&[1; 33]),
        key[..1].to_vec(),
        key[..2].to_vec(),
        key[1..].to_vec(),
        with(&key[..2], "-customer-key-md5", &md5_base64(b"other")),
        with(&key, "", "AES256"),
        managed("aes:kms"),
        kms("key-1")[1..].to_vec(),
        with(&kms("key-1")[1..], "", "AES256"),
        kms(&"k".repeat(2049)),
        context("[]"),
        context(&format!(r#"{{"a":"{}"}}"#, "b".repeat(2000))),
        with(&kms("key-1"), "-bucket-key-enabled", "yes"),
    ];
    for (mode, expected) in invalid.map(|mode| (mode, "400 InvalidArgument")).into_iter().chain([
        (
            with(&key[1..], "-customer-algorithm", "DES"),
            "400 InvalidEncryptionAlgorithmError",
        ),
        (kms("unknown"), "400 KMS.NotFoundException"),
        (managed("aws:kms:dsse"), "501 NotImplemented"),
        (with(&key, "-other", "x"), "501 NotImplemented"),
    ]) {
        for call in [Call::put("/bkt/k"), Call::post("/bkt/k").query("uploads", "")] {
            assert!(
                !call
                    .sse(&mode)
                    .send(&edge)
                    .await
                    .is(expected)
                    .text()
                    .contains(&key[1].1)
            );
        }
    }
    Call::get("/bkt/k").send(&edge).await.is("404 NoSuchKey");
    let good = context(r#"{"a":"b"}"#);
    Call::put("/bkt/k").sse(&good).send(&edge).await.shows(&good);
    Call::get("/bkt/k")
        .sse(&good)
        .send(&edge)
        .await
        .is("400 InvalidArgument");
    Call::get("/bkt/k").sse(&key).send(&edge).await.is("400 InvalidRequest");
}

#[tokio::test]
async fn every_use_of_a_customer_key_needs_that_key() {
    let (edge, key) = (Edge::with_bucket().await, customer(&[1; 32]));
    Call::put("/bkt/k").sse(&key).send(&edge).await.ok();
    let create = Call::post("/bkt/k")
        .query("uploads", "")
        .header("x-amz-checksum-algorithm", "SHA1");
    let id = create.sse(&key).send(&edge).await.element("UploadId");
    let part = Call::put("/bkt/k").query("uploadId", &id).query("partNumber", "1");
    let etag = part
        .clone()
        .sse(&key)
        .send(&edge)
        .await
        .shows(&key)
        .header("etag")
        .to_owned();
    for wrong in [vec![], customer(&[2; 32])] {
        for call in [
            Call::get("/bkt/k").sse(&wrong),
            Call::get("/bkt/k")
                .query("attributes", "")
                .header("x-amz-object-attributes", "Checksum")
                .sse(&wrong),
            Call::get("/bkt/k").query("uploadId", &id).sse(&wrong),
            copy("/bkt/copy", "bkt/k").source_sse(&wrong),
            part.clone().sse(&wrong),
            complete("/bkt/k", &id, &etag).sse(&wrong),
        ] {
            assert!(
                call.send(&edge)
                    .await
                    .is("400 InvalidRequest")
                    .text()
                    .contains("customer-provided")
            );
        }
        Call::head("/bkt/k").sse(&wrong).send(&edge).await.is("400");
    }
    part.sse(&managed("AES256")).send(&edge).await.is("400 InvalidArgument");
}

#[tokio::test]
async fn customer_keys_need_tls() {
    let (edge, key) = (Edge::start_with(Setup::default()).await, customer(&[1; 32]));
    Call::put("/bkt").send(&edge).await.ok();
    for call in [
        Call::put("/bkt/k").sse(&key),
        copy("/bkt/copy", "bkt/k").source_sse(&key),
    ] {
        let reply = call.unsigned("x-forwarded-proto", "https").send(&edge).await;
        assert!(reply.is("400 InvalidArgument").text().contains("secure connection"));
    }
    for (tls, status) in [(false, 400), (true, 204)] {
        let request = http::Request::post("/bkt")
            .header("host", "s3")
            .header("content-type", "multipart/form-data; boundary=b");
        let request = request.extension(http_server::ConnectionInfo {
            peer: edge.address,
            tls,
        });
        let request = request.body(http_body_util::Full::<bytes::Bytes>::from(form(&key).body()));
        assert_eq!(edge.edge.clone().serve(request.unwrap()).await.status(), status);
    }
}

fn form(mode: &Mode) -> Form {
    mode.iter().fold(Form::good(), |form, (name, value)| {
        form.field(&format!("{SSE}{name}"), value)
    })
}

#[tokio::test]
async fn forms_and_presigned_urls_carry_every_mode() {
    let edge = Edge::with_bucket().await;
    for (mode, key) in modes() {
        send(&edge, "/bkt", &form(&mode).body()).await.shows(&mode);
        let url = Call::get("/bkt/user/hello.txt").signed(Signature::Presigned { expires: 60, at: None });
        let url = key
            .iter()
            .fold(url, |url, (name, value)| url.query(&format!("{SSE}{name}"), value));
        assert_eq!(url.send(&edge).await.shows(&mode).text(), "hello");
    }
    let unmet = Form::good().allowing(&format!(r#"{{"{SSE}-customer-key":"hidden"}}"#));
    assert!(
        !send(&edge, "/bkt", &unmet.body())
            .await
            .is("403 AccessDenied")
            .text()
            .contains("hidden")
    );
}

#[tokio::test]
async fn a_default_reads_back_unchanged_and_binds_writes() {
    let edge = Edge::with_bucket().await;
    let (aes, id) = (default("AES256", ""), xml("KMSMasterKeyID", "key-2"));
    let blocked = |kind| xml("BlockedEncryptionTypes/EncryptionType", kind);
    let get = || Call::get("/bkt").query("encryption", "").send(&edge);
    for (rule, mode, with_key) in [
        (
            aes.clone() + &xml("BucketKeyEnabled", "false"),
            managed("AES256"),
            "200",
        ),
        (
            default("aws:kms", "") + &xml("BucketKeyEnabled", "true") + &blocked("NONE"),
            managed("aws:kms"),
            "200",
        ),
        (
            default("aws:kms", &id) + &xml("BucketKeyEnabled", "true") + &blocked("SSE-C"),
            kms("key-2"),
            "403 AccessDenied",
        ),
    ] {
        Call::put("/bkt/old").body("x").send(&edge).await.ok();
        setting(&rule).send(&edge).await.ok();
        assert_eq!(get().await.element("Rule"), rule);
        send(&edge, "/bkt", &Form::good().body()).await.shows(&mode);
        copy("/bkt/old", "bkt/old").send(&edge).await.shows(&mode);
        Call::put("/bkt/k")
            .sse(&customer(&[1; 32]))
            .send(&edge)
            .await
            .is(with_key);
    }
    Call::delete("/bkt").query("encryption", "").send(&edge).await.is("204");
    for (rule, expected) in [
        (String::new(), "400 MalformedXML"),
        (default("DES", ""), "400 MalformedXML"),
        (default("aws:kms", &xml("KMSMasterKeyId", "key-1")), "400 MalformedXML"),
        (format!("{aes}</Rule><Rule>{aes}"), "400 MalformedXML"),
        (aes + &blocked("SSE-S3"), "400 MalformedXML"),
        (default("AES256", &id), "400 InvalidArgument"),
        (default("aws:kms:dsse", ""), "501 NotImplemented"),
    ] {
        setting(&rule).send(&edge).await.is(expected);
    }
    get().await.is("404 ServerSideEncryptionConfigurationNotFoundError");
    Call::put("/bkt/k").send(&edge).await.shows(&vec![]);
}

#[tokio::test]
async fn links_and_large_objects_need_the_keys_of_their_data() {
    let both = with_large().await;
    let swift = |method, path: &str| Call::new(method, &format!("/v1/AUTH_main{path}"));
    both.swift(swift("PUT", "/docs/link").header("x-symlink-target", "segments/seg-1"))
        .await
        .ok();
    let key = customer(&[1; 32]);
    copy("/docs/static", "docs/static")
        .sse(&key)
        .send(&both.s3)
        .await
        .shows(&key);
    for (mode, status) in [(kms("key-1"), 200), (kms("write-only"), 503), (key.clone(), 400)] {
        Call::put("/segments/seg-1")
            .sse(&mode)
            .body("other ")
            .send(&both.s3)
            .await
            .ok();
        for path in ["/segments/seg-1", "/docs/link", "/docs/dynamic"] {
            for reply in [
                Call::get(path).send(&both.s3).await,
                both.swift(swift("GET", path)).await,
            ] {
                assert_eq!(
                    (reply.status, reply.text().starts_with("other ")),
                    (status, status == 200),
                    "{path}"
                );
            }
            assert_eq!(copy("/safe/k", path).send(&both.s3).await.status, status);
            let copied = both.swift(swift("COPY", path).header("destination", "safe/k")).await;
            assert_eq!(copied.status, status.max(201));
        }
        assert_eq!(Call::head("/docs/link").send(&both.s3).await.status == 200, mode != key);
    }
    for (path, text) in [("/docs/static", "hello world"), ("/docs/link", "other ")] {
        assert_eq!(Call::get(path).sse(&key).send(&both.s3).await.shows(&key).text(), text);
    }
}

#[tokio::test]
async fn a_conditional_delete_restores_an_archived_version_under_its_condition() {
    let both = with_large().await;
    both.container("bkt", &[("x-versions-location", "safe")]).await;
    let (edge, key) = (&both.s3, kms("key-1"));
    Call::put("/bkt/k").sse(&key).body("first").send(edge).await.ok();
    Call::put("/bkt/k").body("second").send(edge).await.ok();
    let before = edge.cluster.metadata.commands().len();
    let etag = format!("\"{}\"", hex::encode(Md5::digest("second")));
    Call::delete("/bkt/k").header("if-match", &etag).send(edge).await.ok();
    let commits = format!("{:?}", &edge.cluster.metadata.commands()[before..]);
    assert!(commits.contains(" condition: ETagIn("), "{commits}");
    assert_eq!(Call::get("/bkt/k").send(edge).await.shows(&key).text(), "first");
}

#[tokio::test]
async fn swift_and_its_archives_keep_objects_encrypted() {
    let both = with_large().await;
    both.container("bkt", &[("x-versions-location", "safe")]).await;
    let (edge, path) = (&both.s3, "/v1/AUTH_main/bkt/k");
    setting(&default("aws:kms", "")).send(edge).await.ok();
    let put = both.swift(Call::put(path).body("first")).await;
    assert_eq!(put.header("etag"), hex::encode(Md5::digest("first")));
    Call::put("/bkt/k")
        .sse(&kms("key-1"))
        .body("second")
        .send(edge)
        .await
        .ok();
    Call::delete("/bkt").query("encryption", "").send(edge).await.ok();
    both.swift(Call::delete(path)).await.ok();
    both.swift(Call::new("COPY", path).header("destination", "bkt/k"))
        .await
        .ok();
    assert_eq!(
        Call::get("/bkt/k").send(edge).await.shows(&managed("aws:kms")).text(),
        "first"
    );
    Call::put("/bkt/k").sse(&customer(&[1; 32])).send(edge).await.ok();
    Call::put("/bkt/k").send(edge).await.is("409 InvalidBucketState");
}

#[tokio::test]
async fn a_range_that_swift_copies_onto_its_object_stays_encrypted() {
    let (both, mode) = (with_large().await, managed("AES256"));
    Call::put("/docs/k").sse(&mode).body("secret").send(&both.s3).await.ok();
    let call = Call::new("COPY", "/v1/AUTH_main/docs/k").header("destination", "docs/k");
    both.swift(call.header("range", "bytes=0-2")).await.ok();
    assert_eq!(Call::get("/docs/k").send(&both.s3).await.shows(&mode).text(), "sec");
}

#[tokio::test]
async fn swift_cannot_turn_an_object_with_a_customer_key_into_a_manifest() {
    let (both, key) = (with_large().await, customer(&[1; 32]));
    Call::put("/docs/k").sse(&key).body("secret").send(&both.s3).await.ok();
    let call = Call::new("POST", "/v1/AUTH_main/docs/k").header("x-object-manifest", "segments/seg");
    assert_eq!(both.swift(call).await.status, 400);
    assert_eq!(Call::get("/docs/k").sse(&key).send(&both.s3).await.text(), "secret");
}
