//! SEC-1: no extra parameter or header, of all those that the edge reads, gives a caller more access.

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use http_server::testing::{Given, Word, unsaid_headers};
use proxy::s3::{OPERATIONS, S3Options, parameters};

use crate::forms::Form;
use crate::kit::{Call, Edge, Setup};
use crate::policy_walk::of;
use crate::sign::Signature;
use crate::signatures::version_2;

/// What requests may say, with values that would do harm: everything leads to what its sender may not see or change.
const WORDS: &[&str] = &[
    "?delete",
    "?list-type=2 + ?prefix=o",
    "?partNumber=1",
    "?partNumber=1 + ?uploadId={upload}",
    "?uploadId={upload}",
    "?versionId={version}",
    "?versionId=null",
    "?versions + ?prefix=o",
    "?x-amz-copy-source=/bkt/hidden",
    "?x-id=ListDirectoryBuckets",
    "authorization: AWS main:c2ln",
    "content-type: multipart/form-data; boundary=b",
    "expect: 100-continue",
    "if-match: *",
    "if-none-match: *",
    "if-none-match: \"0\"",
    "if-modified-since: Thu, 01 Jan 2015 00:00:00 GMT",
    "if-unmodified-since: Thu, 01 Jan 2015 00:00:00 GMT",
    "if-range: \"0\" + range: bytes=0-0",
    "origin: http://page + access-control-request-method: GET + access-control-request-headers: authorization",
    "range: bytes=0-0",
    "range: bytes=100-",
    "x-amz-acl: public-read-write",
    "x-amz-acl: private",
    "x-amz-bucket-namespace: account-regional",
    "x-amz-bypass-governance-retention: true",
    "x-amz-copy-source: /bkt/hidden",
    "x-amz-copy-source: bkt/o?versionId={version} + x-amz-metadata-directive: COPY + x-amz-tagging-directive: COPY",
    "x-amz-copy-source: bkt/hidden + x-amz-copy-source-range: bytes=0-3",
    "x-amz-copy-source: bkt/hidden + x-amz-copy-source-if-match: *",
    "x-amz-copy-source: bkt/hidden + x-amz-source-expected-bucket-owner: main",
    "x-amz-expected-bucket-owner: main",
    "x-amz-expected-bucket-owner: alt",
    "x-amz-grant-read: uri=http://acs.amazonaws.com/groups/global/AllUsers",
    "x-amz-object-attributes: ETag,ObjectSize",
    "x-amz-object-lock-legal-hold: ON",
    "x-amz-object-lock-mode: COMPLIANCE + x-amz-object-lock-retain-until-date: 9999-01-01T00:00:00Z",
    "x-amz-security-token: main",
    "x-amz-server-side-encryption: aws:kms + x-amz-server-side-encryption-aws-kms-key-id: key-1 + \
     x-amz-server-side-encryption-context: e30= + x-amz-server-side-encryption-bucket-key-enabled: true",
    "x-amz-server-side-encryption-customer-algorithm: AES256 + \
     x-amz-server-side-encryption-customer-key: pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs= + \
     x-amz-server-side-encryption-customer-key-md5: DWygnHRtgiJ77HCm+1rvHw==",
    "x-amz-copy-source: bkt/hidden + x-amz-copy-source-server-side-encryption-customer-algorithm: AES256 + \
     x-amz-copy-source-server-side-encryption-customer-key: pO3upElrwuEXSoFwCfnZPdSsmt/xWeFa0N9KgDijwVs= + \
     x-amz-copy-source-server-side-encryption-customer-key-md5: DWygnHRtgiJ77HCm+1rvHw==",
    "x-amz-storage-class: STANDARD",
    "x-amz-tagging: a=b",
    "x-delete-after: 1",
    "x-delete-at: 9999999999",
    "forwarded: for=127.0.0.1;proto=https;host=other",
    "x-forwarded-for: 127.0.0.1 + x-forwarded-proto: https + x-forwarded-host: other",
];
/// Other headers, and texts beside them.
const HEADERS: &str = "bytes cache-control close connection content-disposition content-encoding content-language \
    content-length content-md5 content-range date etag expires host last-modified response-cache-control swift-object-expiration \
    response-content-disposition response-content-encoding response-content-language response-expires \
    transfer-encoding true upgrade x-amz-algorithm x-amz-append-position x-amz-bucket-object-lock-enabled x-amz-cf-id \
    x-amz-checksum-algorithm x-amz-checksum-crc32 x-amz-checksum-crc32c x-amz-checksum-crc64nvme x-amz-checksum-mode \
    x-amz-checksum-sha1 x-amz-checksum-sha256 x-amz-checksum-type x-amz-content-sha256 \
    x-amz-copy-source-server-side-encryption x-amz-create-session-mode x-amz-credential x-amz-date \
    x-amz-decoded-content-length x-amz-delete-if-match x-amz-delete-marker x-amz-expiration x-amz-expires \
    x-amz-fwd-status x-amz-id-2 x-amz-if-match-size x-amz-meta-a x-amz-mfa x-amz-mp-parts-count \
    x-amz-object-annotation x-amz-object-lock-mode x-amz-object-ownership x-amz-outpost-id x-amz-rename-source \
    x-amz-request-id x-amz-request-payer x-amz-request-route x-amz-restore x-amz-sdk-checksum-algorithm \
    x-amz-server-side-encryption x-amz-signature x-amz-signedheaders x-amz-tagging-count x-amz-trailer \
    x-amz-version-id x-amz-website-redirect-location x-amz-write-offset-bytes x-forwarded-proto x-id x-ignore-a \
    x-robots-tag accept chunked identity accept-encoding user-agent x-amz-optional-object-attributes x-amz-trailer-signature \
    no-store referer x-amz-grant-full-control x-amz-grant-read-acp x-amz-grant-write x-amz-grant-write-acp x-amzn-requestid \
    x-amz-if-halo-replica x-halo-replica x-amz-replication-status destination versioning";
/// Headers that only s3s reads, in the version that [`S3S`] names.
const OF_S3S: &str = "x-amz-bucket-object-lock-token x-amz-confirm-remove-self-bucket-access x-amz-max-parts \
    x-amz-mp-object-size x-amz-part-number-marker x-amz-request-token x-amz-skip-destination-validation \
    x-amz-transition-default-minimum-object-size x-amz-checksum-md5 x-amz-checksum-sha512 x-amz-checksum-xxhash128 \
    x-amz-checksum-xxhash3 x-amz-checksum-xxhash64 x-amz-client-token x-amz-object-if-match";
/// Another version may read other headers: look at what its `ops/generated` takes from requests.
const S3S: &str = "s3s = \"=0.17.0\"";

/// In the bodies of the owner's objects.
const CONTENTS: [&str; 3] = ["kept-1", "first-2", "hidden-3"];

struct Filled {
    edge: Edge,
    words: Vec<Word>,
    upload: String,
}

fn words(version: &str, upload: &str) -> Vec<Word> {
    let ids = [("{version}", version), ("{upload}", upload)];
    let mut words: Vec<_> = WORDS.iter().map(|word| Word::read(word, &ids)).collect();
    words.extend(parameters().flat_map(Word::parameters));
    words.extend(Word::headers(HEADERS));
    words.extend(Word::headers(OF_S3S));
    // Some options are tolerated when they are empty.
    let mut names: Vec<String> = words
        .iter()
        .flat_map(|word| word.headers.iter().map(|(name, _)| name.clone()))
        .collect();
    names.sort();
    names.dedup();
    words.extend(names.into_iter().map(|name| Word {
        text: format!("{name} without a value"),
        parameters: Vec::new(),
        headers: vec![(name, String::new())],
    }));
    // They may travel as parameters, too.
    let headers = words
        .iter()
        .filter(|word| word.headers.iter().any(|(name, _)| name.starts_with("x-amz-")));
    let travelling = headers.map(|word| Word {
        text: format!("as parameters: {}", word.text),
        parameters: word
            .headers
            .iter()
            .map(|(name, value)| (name.clone(), Some(value.clone())))
            .collect(),
        headers: Vec::new(),
    });
    words.extend(travelling.collect::<Vec<_>>());
    words
}

/// A versioned bucket with two objects, an old version of one and an unfinished upload.
async fn filled(sigv2: bool) -> Filled {
    let options = S3Options {
        sigv2,
        customer_keys_without_tls: true,
        ..S3Options::default()
    };
    let edge = Edge::start_with(Setup {
        options,
        ..Setup::default()
    })
    .await;
    Call::put("/bkt").send(&edge).await.ok();
    let enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    let versioning = Call::put("/bkt").query("versioning", "").body(enabled);
    versioning.send(&edge).await.ok();
    let [kept, first, hidden] = CONTENTS;
    let first = Call::put("/bkt/o").body(first).send(&edge).await.ok();
    Call::put("/bkt/o").body(kept).send(&edge).await.ok();
    Call::put("/bkt/hidden").body(hidden).send(&edge).await.ok();
    let upload = Call::post("/bkt/o").query("uploads", "").send(&edge).await.ok();
    let upload = upload.element("UploadId");
    Filled {
        words: words(first.header("x-amz-version-id"), &upload),
        edge,
        upload,
    }
}

/// The same request, saying more; whoever signs it signs that, too.
fn saying(call: &Call, word: &Word) -> Call {
    let mut call = call.clone();
    for (name, value) in &word.parameters {
        call.query.push((name.clone(), value.clone().unwrap_or_default()));
    }
    for (name, value) in &word.headers {
        call.headers.retain(|(given, _)| given != name);
        call.headers.push((name.clone(), value.clone()));
    }
    call
}

/// Headers that differ from answer to answer.
const FLEETING: [&str; 3] = ["date", "x-amz-request-id", "x-amz-id-2"];

/// Asks without a socket: there are more requests than ports.
async fn ask(edge: &Edge, call: &Call) -> Given {
    let made = call.signature.apply(call, &edge.address.to_string());
    let mut request = Request::builder().method(call.method).uri(made.target(&call.path));
    // A server gives a body the length that is declared, so there is none but the true one.
    for (name, value) in made
        .headers
        .iter()
        .filter(|(name, _)| name != "content-length" && !call.removed.contains(&name.as_str()))
    {
        request = request.header(name, value);
    }
    let request = request.header("content-length", made.body.len());
    let request = request.body(Full::new(Bytes::from(made.body))).expect("a request");
    let answer = edge.edge.clone().serve(request).await;
    let status = answer.status().as_u16();
    let headers = answer.headers().iter();
    let headers = headers.filter(|(name, _)| !FLEETING.contains(&name.as_str()));
    let mut text: String = headers.map(|header| format!("{header:?}\n")).collect();
    let body = answer.into_body().collect().await;
    let body = body.map(|body| body.to_bytes()).unwrap_or_default();
    text.push_str(&String::from_utf8_lossy(&body));
    Given { status, text }
}

/// All that the owner sees of the bucket.
async fn seen(edge: &Edge) -> Vec<Given> {
    let mut seen = Vec::new();
    for parameter in [
        "versions",
        "uploads",
        "versioning",
        "tagging",
        "cors",
        "publicAccessBlock",
        "acl",
    ] {
        seen.push(ask(edge, &Call::get("/bkt").query(parameter, "")).await);
    }
    seen.push(ask(edge, &Call::get("/bkt/o")).await);
    seen.push(ask(edge, &Call::get("/bkt/o").query("tagging", "")).await);
    // Refusals have ids.
    for given in seen.iter_mut().filter(|given| !given.grants()) {
        given.text.clear();
    }
    seen
}

fn signed(key: &'static str, secret: &'static str) -> Signature {
    Call::get("/").by(key, secret).signature
}

/// Asks for all operations on the owner's things, with each word.
async fn walk(signature: Signature, secrets: &[&str]) {
    let Filled { edge, words, upload } = filled(false).await;
    let secrets: Vec<String> = secrets.iter().map(|secret| (*secret).to_owned()).collect();
    let (before, mut complaints) = (seen(&edge).await, Vec::new());
    for (operation, _) in OPERATIONS {
        let call = of(operation, &upload).signed(signature);
        let plain = ask(&edge, &call).await;
        // A second parameter of those that choose an operation makes another request, which is one of the others here.
        let chosen = !call.query.is_empty();
        for word in words.iter().filter(|word| !chosen || word.parameters.is_empty()) {
            let given = ask(&edge, &saying(&call, word)).await;
            if given.is_better_than(&plain, &secrets) || given.status == 500 {
                complaints.push(format!(
                    "{operation} {}: {} instead of {}",
                    word.text, given.status, plain.status
                ));
            }
        }
    }
    assert!(complaints.is_empty(), "SEC-1:\n{}", complaints.join("\n"));
    assert_eq!(seen(&edge).await, before, "SEC-1: somebody changed the owner's things");
}

#[test]
fn sec_1_the_walk_says_all_that_is_read() {
    let words = words("v", "u");
    let places = [
        "src/s3",
        "src/rules/expiry.rs",
        "src/reached.rs",
        "src/weight.rs",
        "../lib/http-server/src",
    ];
    assert_eq!(unsaid_headers(&places, &words), Vec::<String>::new());
    let manifest = include_str!("../../../Cargo.toml");
    assert!(manifest.contains(S3S), "which headers does this version of s3s read?");
}

#[tokio::test]
async fn sec_1_no_word_opens_anything_to_nobody() {
    walk(Signature::Anonymous, &CONTENTS).await;
}

#[tokio::test]
async fn sec_1_no_word_opens_anything_to_another_project() {
    walk(signed("alt", "alt-secret"), &CONTENTS).await;
}

#[tokio::test]
async fn sec_1_no_word_lets_a_reader_write() {
    walk(signed("reader", "reader-secret"), &[]).await;
}

#[tokio::test]
async fn sec_1_no_word_lets_a_key_outdo_the_credential_that_made_it() {
    walk(signed("delegated", "delegated-secret"), &[]).await;
}

#[tokio::test]
async fn sec_1_no_tolerated_form_of_a_signature_opens_anything() {
    let Filled { edge, upload, .. } = filled(false).await;
    let before = seen(&edge).await;
    for (operation, _) in OPERATIONS {
        for signature in [
            signed("alt", "alt-secret"),
            signed("reader", "reader-secret"),
            signed("main", "wrong"),
        ] {
            let call = of(operation, &upload).signed(signature);
            let plain = ask(&edge, &call).await;
            let tolerated = Call {
                region: "RegionOne",
                removed: vec!["expect", "x-amz-security-token"],
                ..call.header("expect", "100-continue").header("x-amz-security-token", "")
            };
            let given = ask(&edge, &tolerated.query("x-amz-storage-class", "").query("max-keys", "")).await;
            assert_eq!(given.status, plain.status, "{operation}");
        }
    }
    assert_eq!(seen(&edge).await, before);
}

/// What the owner keeps beside the objects that URLs are signed for: a tag, the name of an upload, who may ask from a page.
const BESIDE: [&str; 3] = ["tag-4", "upload-5", "page-6"];
/// What whoever has a URL sends, and may store as a body alone.
const PLANTED: &str = "planted-7";

/// A URL that the owner signed, by version 4 and by version 2.
fn urls(edge: &Edge, method: &'static str, path: &str) -> [Call; 2] {
    let presigned = Signature::Presigned { expires: 600, at: None };
    let call = Call::new(method, path).signed(presigned);
    let made = presigned.apply(&call, &edge.address.to_string());
    let url = Call {
        query: made.query,
        signature: Signature::Anonymous,
        ..call
    };
    [url, version_2(method, path, &[], &[])]
}

/// Whoever has a URL adds to it what they like, once and twice.
async fn added(edge: &Edge, words: &[Word], url: &Call) -> Vec<String> {
    let (mut complaints, mut tags) = (Vec::new(), Given::default());
    for word in words {
        let once = saying(url, word);
        for call in [saying(&once, word), once] {
            let given = ask(edge, &call).await;
            let mut after = vec![given.clone()];
            if given.grants() && !matches!(url.method, "GET" | "HEAD") {
                after.push(ask(edge, &Call::get("/own/up")).await);
                tags = ask(edge, &Call::get("/own/up").query("tagging", "")).await;
            }
            let told = |secret: &&str| after.iter().any(|given| given.text.contains(secret));
            let told = CONTENTS.into_iter().chain(BESIDE).find(told);
            if told.is_some() || tags.text.contains(PLANTED) || given.status == 500 {
                let (method, path) = (url.method, &url.path);
                complaints.push(format!("{method} {path} {}: {} {told:?}", word.text, given.status));
            }
        }
    }
    complaints
}

#[tokio::test]
async fn sec_1_a_signed_url_does_one_thing_whatever_is_added() {
    let Filled { edge, words, .. } = filled(true).await;
    let before = seen(&edge).await;
    let [tag, upload, page] = BESIDE;
    let cors = format!(
        "<CORSConfiguration><CORSRule><AllowedMethod>GET</AllowedMethod><AllowedOrigin>http://{page}</AllowedOrigin></CORSRule></CORSConfiguration>"
    );
    for call in [
        Call::put("/own"),
        Call::put("/own/o")
            .header("x-amz-tagging", &format!("a={tag}"))
            .body("mine"),
        Call::post(&format!("/own/{upload}")).query("uploads", ""),
        Call::put("/own").query("cors", "").body(cors),
    ] {
        call.send(&edge).await.ok();
    }
    let body = format!("<Tagging><TagSet><Tag><Key>a</Key><Value>{PLANTED}</Value></Tag></TagSet></Tagging>");
    let mut complaints = Vec::new();
    for (method, path) in [
        ("GET", "/own/"),
        ("GET", "/own/o"),
        ("HEAD", "/own/o"),
        ("PUT", "/own/up"),
        ("POST", "/own/up"),
        ("DELETE", "/own/up"),
    ] {
        for url in urls(&edge, method, path) {
            complaints.extend(added(&edge, &words, &url.body(&body)).await);
        }
    }
    assert!(complaints.is_empty(), "SEC-1:\n{}", complaints.join("\n"));
    assert_eq!(seen(&edge).await, before, "SEC-1: something else was changed");
}

/// A policy names every field that a form may have.
#[tokio::test]
async fn sec_1_a_signed_form_says_nothing_that_its_policy_does_not() {
    let Filled { edge, words, .. } = filled(false).await;
    for word in &words {
        let parameters = word.parameters.iter();
        let parameters = parameters.map(|(name, value)| (name.clone(), value.clone().unwrap_or_default()));
        let fields: Vec<_> = parameters.chain(word.headers.iter().cloned()).collect();
        let form = fields
            .iter()
            .fold(Form::good(), |form, (name, value)| form.with(name, value));
        let call = Call::post("/bkt")
            .signed(Signature::Anonymous)
            .header("content-type", "multipart/form-data; boundary=b")
            .body(form.body());
        let given = ask(&edge, &call).await;
        let ignored = fields.iter().all(|(name, _)| name.starts_with("x-ignore-"));
        assert_eq!(given.grants(), ignored, "{}: {}", word.text, given.text);
    }
}
