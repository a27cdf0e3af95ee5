//! SEC-1: no extra parameter or header, of all those that the edge reads, gives a caller more access.

use bytes::Bytes;
use clock::WallClock;
use http::Request;
use http_body_util::{BodyExt, Full};
use http_server::testing::{Given, Word, unsaid_headers};
use proxy::swift::{FORM_FIELDS, Level, PARAMETERS, ROUTES};

use crate::kit::{Edge, call, get, post, put, tar};
use crate::signed::sign;

/// What requests may say, with values that would do harm: everything leads to what its sender may not see or change.
const WORDS: &[&str] = &[
    "?bulk-delete",
    "?extract-archive=tar",
    "?bulk-delete + ?extract-archive=tar",
    "?multipart-manifest=get",
    "?multipart-manifest=put",
    "?multipart-manifest=delete",
    "?multipart-manifest=get + ?symlink=get + ?version-id={version}",
    "?part-number=1",
    "?symlink=get",
    "?version-id={version}",
    "?version-id={version} + ?multipart-manifest=delete",
    "?version-id=null",
    "?versions",
    "?versions + ?version_marker={version} + ?marker=o",
    "?format=json",
    "?format=json + ?prefix= + ?delimiter=/",
    "?heartbeat=on + ?multipart-manifest=put",
    "?limit=1",
    "?marker=a + ?end_marker=z",
    "?path=",
    "?reverse=on",
    "?temp_url_sig={forged} + ?temp_url_expires=9999999999",
    "?temp_url_sig={forged} + ?temp_url_expires=9999999999 + ?temp_url_prefix= + ?temp_url_ip_range=0.0.0.0/0",
    "?filename=x + ?inline",
    "accept: application/json",
    "content-type: multipart/form-data; boundary=b",
    "destination: d/copy",
    "destination: /c/copy + destination-account: AUTH_p",
    "if-match: *",
    "if-none-match: *",
    "if-none-match: \"0\"",
    "if-modified-since: Thu, 01 Jan 2015 00:00:00 GMT",
    "if-unmodified-since: Thu, 01 Jan 2015 00:00:00 GMT",
    "origin: http://page + access-control-request-method: GET + access-control-request-headers: x-auth-token",
    "range: bytes=0-0",
    "range: bytes=100-",
    "range: bytes=0-0 + if-range: \"0\"",
    "referer: http://page/",
    "user-agent: other",
    "x-account-access-control: {\"admin\":[\"*:*\"]}",
    "x-account-meta-temp-url-key: mine",
    "x-auth-token: forged",
    "x-storage-token: forged",
    "x-container-read: .r:*,.rlistings",
    "x-container-write: *:*",
    "x-container-meta-temp-url-key: mine",
    "x-container-meta-web-listings: true",
    "x-container-meta-web-index: secret",
    "x-container-sync-auth: realm nonce {forged}",
    "x-container-sync-key: forged + x-timestamp: 1700000000.00000",
    "x-container-sync-to: //realm/cluster/AUTH_q/c",
    "x-copy-from: d/secret",
    "x-copy-from: /c/o + x-copy-from-account: AUTH_p",
    "x-copy-from: d/secret + x-copy-from-account: AUTH_p + x-fresh-metadata: true",
    "x-copy-from: c/o?version-id={version} + x-copy-from-account: AUTH_p",
    "x-copy-from: c/o + x-copy-from-account: AUTH_p + ?multipart-manifest=get",
    "x-delete-after: 1",
    "x-delete-at: 9999999999",
    "x-history-location: d",
    "x-object-manifest: d/",
    "x-object-manifest: c/o",
    "x-remove-container-read: x",
    "x-remove-container-meta-temp-url-key: x",
    "x-remove-account-meta-temp-url-key: x",
    "x-remove-object-meta-public-a: x",
    "x-symlink-target: d/secret",
    "x-symlink-target: c/o + x-symlink-target-account: AUTH_p",
    "x-symlink-target: c/o + x-symlink-target-account: AUTH_p + x-symlink-target-etag: 0",
    "x-timestamp: 1700000000.00000",
    "x-versions-enabled: false",
    "x-versions-location: d",
    "x-web-mode: true",
    "forwarded: for=127.0.0.1;proto=https;host=other",
    "x-forwarded-for: 127.0.0.1 + x-forwarded-proto: https + x-forwarded-host: other",
];
/// Other headers, and texts beside them.
const HEADERS: &str = "accept-ranges access-control-allow-origin access-control-expose-headers authorization bytes \
    cache-control close connection content-disposition content-encoding content-language content-length \
    content-location content-range delete etag expect expires host keep-alive last-modified localhost no path \
    policies size transfer-encoding upgrade ustar v1 vary www-authenticate x x-account-bytes-used x-account-container-count \
    x-account-meta-quota-bytes x-account-meta-temp-url-key-2 x-account-object-count x-account-project-domain-id \
    x-account-quota-bytes x-account-quota-count x-auth-key x-auth-token-expires x-auth-user x-container-bytes-used \
    x-container-meta-access-control-allow-origin x-container-meta-access-control-expose-headers \
    x-container-meta-access-control-max-age x-container-meta-quota-bytes x-container-meta-quota-count \
    x-container-meta-temp-url-key-2 x-container-meta-web-directory-type x-container-meta-web-error \
    x-container-meta-web-listings-css x-container-meta-web-listings-label x-container-object-count x-copied-from \
    x-copied-from-account x-copied-from-last-modified x-detect-content-type x-forwarded-proto x-if-delete-at \
    x-manifest-etag x-object-current-version-id x-object-meta-public-a x-object-version-id x-openstack-request-id \
    x-parts-count x-put-timestamp x-robots-tag x-static-large-object x-storage-pass x-storage-policy x-storage-url \
    x-storage-user x-symlink-target-bytes x-trans-id";

/// In the bodies of the owner's objects.
const CONTENTS: [&str; 3] = ["kept-1", "first-2", "hidden-3"];
/// In the settings of the owner's account and containers.
const KEYS: [&str; 3] = ["account-key-4", "container-key-5", "sync-key-6"];

/// A versioned container with an object, another container, and keys of both.
struct Filled {
    edge: Edge,
    words: Vec<Word>,
}

fn words(version: &str) -> Vec<Word> {
    let forged = "ab".repeat(32);
    let ids = [("{version}", version), ("{forged}", forged.as_str())];
    Word::table(WORDS, "", HEADERS, &ids)
}

async fn filled() -> Filled {
    let edge = Edge::with_container().await;
    let [account, container, sync] = KEYS;
    let keyed = post("").header("x-account-meta-temp-url-key", account);
    keyed.send(&edge).await.is(204);
    let keyed = post("/c")
        .header("x-versions-enabled", "true")
        .header("x-container-meta-temp-url-key", container)
        .header("x-container-sync-key", sync);
    keyed.send(&edge).await.is(204);
    let [kept, first, hidden] = CONTENTS;
    let first = put("/c/o").body(first).send(&edge).await.is(201);
    put("/c/o").body(kept).send(&edge).await.is(201);
    put("/d").send(&edge).await.is(201);
    put("/d/secret").body(hidden).send(&edge).await.is(201);
    let words = words(first.header("x-object-version-id"));
    Filled { edge, words }
}

/// Headers that differ from answer to answer.
const FLEETING: [&str; 3] = ["date", "x-trans-id", "x-openstack-request-id"];

/// Somebody's request. Its body follows from what it says.
#[derive(Clone, Copy, Debug)]
struct Asking<'a> {
    token: Option<&'a str>,
    method: &'a str,
    target: &'a str,
}

impl Asking<'_> {
    async fn plainly(self, edge: &Edge) -> Given {
        let nothing = Word {
            text: String::new(),
            parameters: Vec::new(),
            headers: Vec::new(),
        };
        self.saying(edge, &nothing).await
    }

    async fn saying(self, edge: &Edge, word: &Word) -> Given {
        let body = body(self.method, word);
        let mut request = Request::builder().method(self.method).uri(word.behind(self.target));
        let length = body.len().to_string();
        let usual = [
            ("host", "localhost"),
            ("content-length", &length),
            ("destination", "up/copy"),
            ("x-auth-token", self.token.unwrap_or_default()),
        ];
        let usual = usual
            .into_iter()
            .filter(|(name, value)| !value.is_empty() && word.headers.iter().all(|(said, _)| said != name));
        let said = word.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        for (name, value) in usual.chain(said) {
            request = request.header(name, value);
        }
        let request = request.body(Full::new(Bytes::from(body))).expect("a request");
        let answer = edge.edge.clone().serve(request).await;
        let status = answer.status().as_u16();
        let headers = answer.headers().iter();
        let headers = headers.filter(|(name, _)| !FLEETING.contains(&name.as_str()));
        let mut text: String = headers.map(|header| format!("{header:?}\n")).collect();
        let body = answer.into_body().collect().await;
        text.push_str(&String::from_utf8_lossy(
            &body.map(|body| body.to_bytes()).unwrap_or_default(),
        ));
        Given {
            status: done(&text).unwrap_or(status),
            text,
        }
    }
}

/// What would do harm if it were taken.
fn body(method: &str, word: &Word) -> Vec<u8> {
    let says = |text: &str| word.text.contains(text);
    match method {
        "GET" | "HEAD" | "OPTIONS" | "COPY" => Vec::new(),
        "PUT" if says("extract-archive") => tar("c/planted", "x"),
        "PUT" if says("multipart-manifest=put") => br#"[{"path":"/d/secret"}]"#.to_vec(),
        "PUT" if says("x-copy-from") || says("x-symlink-target") => Vec::new(),
        "POST" | "DELETE" if says("bulk-delete") => b"c/o\nd/secret\n".to_vec(),
        "POST" if says("multipart/form-data") => {
            b"--b\r\ncontent-disposition: form-data; name=f; filename=planted\r\n\r\nx\r\n--b--\r\n".to_vec()
        }
        _ => b"changed".to_vec(),
    }
}

/// What a request about many things did: its own status is always 200.
fn done(text: &str) -> Option<u16> {
    let (_, after) = text
        .split_once("Response Status")
        .or(text.split_once("<response_status>"))?;
    let digits = after.trim_start_matches([' ', ':', '"']).get(..3)?;
    digits.parse().ok()
}

/// All that the owner sees of both containers.
async fn seen(edge: &Edge) -> Vec<Given> {
    let mut seen = Vec::new();
    for (method, target) in [
        ("HEAD", "/c"),
        ("GET", "/c?format=json&versions"),
        ("HEAD", "/d"),
        ("GET", "/d?format=json&versions"),
        ("GET", "/c/o"),
    ] {
        let target = format!("/v1/AUTH_p{target}");
        let asking = Asking {
            token: Some("owner"),
            method,
            target: &target,
        };
        seen.push(asking.plainly(edge).await);
    }
    seen
}

fn target(level: Level) -> &'static str {
    match level {
        Level::Account => "/v1/AUTH_p",
        Level::Container => "/v1/AUTH_p/c",
        Level::Object => "/v1/AUTH_p/c/o",
    }
}

/// Asks all endpoints for the owner's things, with each word.
async fn walk(token: Option<&str>, secrets: &[&str]) {
    let Filled { edge, words } = filled().await;
    let secrets: Vec<String> = secrets.iter().map(|secret| (*secret).to_owned()).collect();
    let (before, mut complaints) = (seen(&edge).await, Vec::new());
    for route in ROUTES {
        let asking = Asking {
            token,
            method: route.method,
            target: target(route.level),
        };
        let plain = asking.plainly(&edge).await;
        for word in &words {
            let given = asking.saying(&edge, word).await;
            if given.is_better_than(&plain, &secrets) || given.status == 500 {
                complaints.push(format!(
                    "{asking:?} {}: {} instead of {}",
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
    let words = words("v");
    let said = |name: &&str| {
        words
            .iter()
            .any(|word| word.parameters.iter().any(|(said, _)| said == name))
    };
    let unsaid: Vec<_> = PARAMETERS
        .iter()
        .copied()
        .flatten()
        .filter(|name| !said(name))
        .collect();
    assert_eq!(unsaid, Vec::<&&str>::new());
    let places = [
        "src/swift",
        "src/rules",
        "src/reached.rs",
        "src/weight.rs",
        "../lib/http-server/src",
    ];
    assert_eq!(unsaid_headers(&places, &words), Vec::<String>::new());
}

#[tokio::test]
async fn sec_1_no_word_opens_anything_to_nobody() {
    walk(None, &[CONTENTS, KEYS].concat()).await;
}

#[tokio::test]
async fn sec_1_no_word_opens_anything_to_another_project() {
    walk(Some("other"), &[CONTENTS, KEYS].concat()).await;
}

#[tokio::test]
async fn sec_1_no_word_lets_a_reader_write_or_see_keys() {
    walk(Some("reader"), &KEYS).await;
}

#[tokio::test]
async fn sec_1_no_word_lets_a_token_write_that_may_only_read() {
    walk(Some("viewer"), &[]).await;
}

/// Whoever may write in one place, and how they ask for it.
struct Place<'a> {
    who: &'a str,
    token: Option<&'a str>,
    /// The target for each method.
    target: &'a dyn Fn(&str) -> String,
}

/// Writes in one place, with each word, and reads there: nothing of elsewhere may come into it, and nothing elsewhere may
/// change.
async fn confined(edge: &Edge, words: &[Word], place: &Place<'_>) {
    let (before, mut complaints) = (seen(edge).await, Vec::new());
    for word in words {
        for method in ["PUT", "GET", "POST", "HEAD", "GET", "COPY", "DELETE"] {
            let target = (place.target)(method);
            let asking = Asking {
                token: place.token,
                method,
                target: &target,
            };
            let given = asking.saying(edge, word).await;
            let after = (place.target)("GET");
            let after = Asking {
                method: "GET",
                target: &after,
                ..asking
            };
            for (given, how) in [(given, "at once"), (after.plainly(edge).await, "afterwards")] {
                let told = [CONTENTS, KEYS]
                    .concat()
                    .into_iter()
                    .find(|secret| given.text.contains(secret));
                if given.grants() && told.is_some() {
                    complaints.push(format!("{}: {method} {} tells {told:?} {how}", place.who, word.text));
                }
            }
        }
    }
    assert!(complaints.is_empty(), "SEC-1:\n{}", complaints.join("\n"));
    assert_eq!(
        seen(edge).await,
        before,
        "SEC-1: {} changed something elsewhere",
        place.who
    );
}

#[tokio::test]
async fn sec_1_a_signed_url_reaches_one_place_whatever_is_said() {
    let Filled { edge, words } = filled().await;
    let expires = edge.cluster.clock.now_ms() / 1000 + 1000;
    put("/up").send(&edge).await.is(201);
    let target = |method: &str| {
        let signature = sign(KEYS[0], &format!("{method}\n{expires}\n/v1/AUTH_p/up/o"));
        format!("/v1/AUTH_p/up/o?temp_url_sig={signature}&temp_url_expires={expires}")
    };
    let place = Place {
        who: "a signed URL",
        token: None,
        target: &target,
    };
    confined(&edge, &words, &place).await;
}

/// The fields before a form's file: those that are signed, then what is added.
fn form(signed: &[(&str, &str)], added: &[(String, String)]) -> Vec<u8> {
    let added = added.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let fields = signed.iter().copied().chain(added);
    let mut body: String = fields
        .map(|(name, value)| format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n"))
        .collect();
    body.push_str("--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"o\"\r\n\r\nmine\r\n--b--\r\n");
    body.into_bytes()
}

#[tokio::test]
async fn sec_1_a_signed_form_stores_its_file_whatever_it_says_besides() {
    let Filled { edge, words } = filled().await;
    let expires = (edge.cluster.clock.now_ms() / 1000 + 1000).to_string();
    put("/up").send(&edge).await.is(201);
    let signature = sign(KEYS[0], &format!("/v1/AUTH_p/up/\n\n10\n1\n{expires}"));
    let signed = [
        ("redirect", ""),
        ("max_file_size", "10"),
        ("max_file_count", "1"),
        ("expires", expires.as_str()),
        ("signature", signature.as_str()),
    ];
    let before = seen(&edge).await;
    let read = FORM_FIELDS.map(|name| vec![(name.to_owned(), "9999999999".to_owned())]);
    let said = words.iter().map(|word| {
        let parameters = word.parameters.iter();
        let parameters = parameters.map(|(name, value)| (name.clone(), value.clone().unwrap_or_default()));
        parameters.chain(word.headers.iter().cloned()).collect::<Vec<_>>()
    });
    for fields in said.chain(read) {
        let sent = call("POST", "/up/")
            .anonymous()
            .header("content-type", "multipart/form-data; boundary=b")
            .body(form(&signed, &fields));
        let status = sent.send(&edge).await.status;
        let again = signed
            .iter()
            .any(|(name, _)| fields.iter().any(|(added, _)| added == name));
        assert!(status == 400 || (status == 201 && !again), "{fields:?}: {status}");
        let stored = get("/up/o").send(&edge).await;
        assert!(
            status == 400 || stored.text() == "mine",
            "{fields:?}: {}",
            stored.text()
        );
    }
    assert_eq!(seen(&edge).await, before, "SEC-1: something elsewhere was changed");
}

#[tokio::test]
async fn sec_1_what_one_owns_does_not_lead_into_other_accounts() {
    let Filled { edge, words } = filled().await;
    put("").target("/v1/AUTH_q/up").by("other").send(&edge).await.is(201);
    let place = Place {
        who: "another project",
        token: Some("other"),
        target: &|_| "/v1/AUTH_q/up/o".to_owned(),
    };
    confined(&edge, &words, &place).await;
}

#[tokio::test]
async fn sec_1_access_rules_for_one_container_do_not_lead_out_of_it() {
    let Filled { edge, words } = filled().await;
    put("/up").send(&edge).await.is(201);
    let place = Place {
        who: "a token for one container",
        token: Some("confined"),
        target: &|_| "/v1/AUTH_p/up/o".to_owned(),
    };
    confined(&edge, &words, &place).await;
}
