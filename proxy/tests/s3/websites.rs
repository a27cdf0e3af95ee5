//! Buckets as static websites.

use bytes::Bytes;
use http_body_util::Empty;
use hyper::service::Service;
use identity::registry::tables::PROJECTS;
use proxy::s3::WebsitePort;

use crate::acls::{block, expect, with_acls};
use crate::bucket_policy::alt;
use crate::kit::{Call, Edge};
use crate::large::copy;
use crate::sign::{Signature, encode};

const HOST: &str = "bkt.s3-website.localhost:9000";
const INDEX: &str = "<IndexDocument><Suffix>index.html</Suffix></IndexDocument>";
const REDIRECT: &str = "x-amz-website-redirect-location";

fn configure(content: &str) -> Call {
    let body = format!("<WebsiteConfiguration>{content}</WebsiteConfiguration>");
    Call::put("/bkt").query("website", "").body(body)
}

/// A configuration from conditions and redirects that are written as `Name=value Name=value`.
fn routing(rules: &[(&str, &str)]) -> String {
    let elements = |text: &str| -> String {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| format!("<{name}>{value}</{name}>")).collect()
    };
    let rules = rules.iter().map(|(condition, redirect)| {
        let (condition, redirect) = (elements(condition), elements(redirect));
        format!("<RoutingRule><Condition>{condition}</Condition><Redirect>{redirect}</Redirect></RoutingRule>")
    });
    format!("{INDEX}<RoutingRules>{}</RoutingRules>", rules.collect::<String>())
}

fn publish(key: &str) -> Call {
    let put = Call::put(&format!("/bkt/{}", encode(key, true))).header("x-amz-acl", "public-read");
    put.header("content-type", "text/plain").body(key)
}

fn visit(method: &'static str, path: &str) -> Call {
    Call::new(method, &encode(path, true))
        .host(HOST)
        .signed(Signature::Anonymous)
}

fn get(path: &str) -> Call {
    visit("GET", path)
}

async fn site(configuration: &str) -> Edge {
    let edge = with_acls("private").await;
    for key in ["index.html", "a b/index.html", "error.html"] {
        publish(key).send(&edge).await.ok();
    }
    Call::put("/bkt/private/index.html")
        .body("secret")
        .send(&edge)
        .await
        .ok();
    configure(configuration).send(&edge).await.ok();
    edge
}

/// Checks each response's status, and its location or else a part of its body.
async fn shows(edge: &Edge, cases: impl IntoIterator<Item = (Call, u16, &str)>) {
    for (call, status, text) in cases {
        let reply = call.clone().send(edge).await;
        assert_eq!(reply.status, status, "{call:?}: {}", reply.text());
        match reply.header("location") {
            "" => assert!(reply.text().contains(text), "{call:?}: {}", reply.text()),
            location => assert_eq!(location, text),
        }
    }
}

#[tokio::test]
async fn index_and_error_documents_are_served() {
    let edge = site(&format!("{INDEX}<ErrorDocument><Key>error.html</Key></ErrorDocument>")).await;
    let cases = [
        (get("/"), 200, "index.html"),
        (get("/a b/"), 200, "a b/index.html"),
        (get("/a b").query("q", "1"), 302, "/a%20b/?q=1"),
        (get("/").header("range", "bytes=0-4"), 206, "index"),
        (get("/").header("range", "bytes=99-"), 416, "InvalidRange"),
        (get("/").header("if-none-match", "*"), 304, ""),
        (get("/private"), 403, "error.html"),
        (get("/missing").header("range", "bytes=0-1"), 403, "error.html"),
        (
            Call::put("/bkt").query("acl", "").header("x-amz-acl", "public-read"),
            200,
            "",
        ),
        (get("/missing").header("if-none-match", "*"), 404, "error.html"),
    ];
    shows(&edge, cases).await;
    let head = visit("HEAD", "/missing").send(&edge).await.is("404");
    assert_eq!((head.header("content-type"), head.body.len()), ("text/plain", 0));
    Call::put("/bkt/error.html").body("secret").send(&edge).await.ok();
    let page = get("/<script>").send(&edge).await.text();
    assert!(page.contains("NoSuchKey") && !page.contains("<script>"), "{page}");
}

#[tokio::test]
async fn a_missing_page_is_404_where_everyone_may_read() {
    let edge = site(&format!("{INDEX}<ErrorDocument><Key>error.html</Key></ErrorDocument>")).await;
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/open/*"}}"#;
    let cases = [
        (Call::put("/bkt").query("policy", "").body(policy), 204, ""),
        (get("/open/absent.html"), 404, "error.html"),
        (get("/closed/absent.html"), 403, "error.html"),
        (get("/bkt/open/absent.html").host("localhost"), 403, "AccessDenied"),
    ];
    shows(&edge, cases).await;
}

#[tokio::test]
async fn sec_1_a_website_serves_only_anonymous_reads_of_objects() {
    let edge = site(INDEX).await;
    let cases = [
        (Call::get("/private/").host(HOST), 403, "AccessDenied"),
        (Call::put("/k").host(HOST), 405, "MethodNotAllowed"),
        (visit("POST", "/"), 405, "MethodNotAllowed"),
        (get("/index.html").query("acl", ""), 200, "index.html"),
        (get("/index.html?x-id"), 403, "AccessDenied"),
        (get("/").host("other.s3-website.localhost"), 404, "NoSuchBucket"),
        (
            get("/").host("bkt/a%20b.s3-website.localhost"),
            400,
            "InvalidBucketName",
        ),
        (block("IgnorePublicAcls"), 200, ""),
        (get("/"), 403, "AccessDenied"),
        (Call::delete("/bkt").query("website", ""), 204, ""),
        (get("/"), 404, "NoSuchWebsiteConfiguration"),
    ];
    shows(&edge, cases).await;
}

#[tokio::test]
async fn policy_conditions_and_cors_rules_apply_to_visits() {
    let edge = site(INDEX).await;
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::bkt/*",
        "Condition":{"StringEquals":{"aws:Referer":"here"},"IpAddress":{"aws:SourceIp":"127.0.0.1"}}}}"#;
    let cors = "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>";
    Call::put("/bkt")
        .query("policy", "")
        .body(policy)
        .send(&edge)
        .await
        .ok();
    Call::put("/bkt").query("cors", "").body(cors).send(&edge).await.ok();
    let preflight = visit("OPTIONS", "/").header("access-control-request-method", "GET");
    for call in [get("/private/").header("referer", "here"), preflight] {
        let reply = call.header("origin", "http://example.org").send(&edge).await.ok();
        assert_eq!(reply.header("access-control-allow-origin"), "*");
    }
    shows(&edge, [(get("/private/"), 403, "AccessDenied")]).await;
}

#[tokio::test]
async fn the_website_port_takes_any_host_as_the_bucket() {
    let edge = site(INDEX).await;
    for (host, path, status) in [
        (HOST, "/", 200),
        ("BKT:80", "/", 200),
        ("localhost", "/bkt/index.html", 404),
    ] {
        let request = http::Request::get(path)
            .header("host", host)
            .body(Empty::<Bytes>::new());
        let response = WebsitePort(edge.edge.clone()).call(request.unwrap()).await.unwrap();
        assert_eq!(response.status(), status, "{host}");
    }
}

#[tokio::test]
async fn routing_rules_redirect_one_step_at_a_time() {
    let configuration = routing(&[
        ("KeyPrefixEquals=docs/a", "ReplaceKeyWith=ü.html HttpRedirectCode=307"),
        ("KeyPrefixEquals=docs/", "ReplaceKeyPrefixWith="),
        ("KeyPrefixEquals=loop", "ReplaceKeyPrefixWith=looploop"),
        ("KeyPrefixEquals=tls", "Protocol=https"),
        (
            "HttpErrorCodeReturnedEquals=403",
            "HostName=example.org ReplaceKeyPrefixWith=#!/",
        ),
    ]);
    let edge = site(&configuration).await;
    let all =
        "<RedirectAllRequestsTo><HostName>example.org</HostName><Protocol>https</Protocol></RedirectAllRequestsTo>";
    let cases = [
        (Call::get("/bkt").query("website", ""), 200, configuration.as_str()),
        (get("/"), 200, "index.html"),
        (get("/docs/abc"), 307, "/%C3%BC.html"),
        (get("/docs/b?\r\n").query("q", "1"), 301, "/b%3F%0D%0A?q=1"),
        (get("/docs//example.org"), 301, "/example.org"),
        (get("/docs/\\example.org"), 301, "/%5Cexample.org"),
        (get("/loop"), 301, "/looploop"),
        (get(&format!("/{}", "loop".repeat(257))), 400, "KeyTooLong"),
        (get("/tls"), 301, "https://bkt.s3-website.localhost:9000/tls"),
        (get("/app"), 301, "http://example.org/#!/app"),
        (configure(all), 200, ""),
        (Call::get("/bkt").query("website", ""), 200, all),
        (get("/a b/"), 301, "https://example.org/a%20b/"),
    ];
    shows(&edge, cases).await;
}

#[tokio::test]
async fn an_object_redirects_only_on_the_website_and_copies_do_not() {
    let edge = site(INDEX).await;
    let copy = |from| publish("copy").body("").header("x-amz-copy-source", from);
    let cases = [
        (publish("old").header(REDIRECT, "new"), 400, "InvalidRedirectLocation"),
        (publish("old").header(REDIRECT, "/old"), 200, ""),
        (get("/old"), 301, "/old"),
        (get("/old").header("if-none-match", "*"), 301, "/old"),
        (Call::get("/bkt/old"), 200, "old"),
        (copy("/bkt/old"), 200, ""),
        (get("/copy"), 200, "old"),
        (copy("/bkt/copy").header(REDIRECT, "https://example.org/"), 200, ""),
        (get("/copy"), 301, "https://example.org/"),
        (Call::put("/bkt/old").header(REDIRECT, "/secret"), 200, ""),
        (get("/old"), 403, "AccessDenied"),
    ];
    shows(&edge, cases).await;
    let head = Call::head("/bkt/copy").send(&edge).await.ok();
    assert_eq!(
        [head.header(REDIRECT), head.header("content-type")],
        ["https://example.org/", "text/plain"]
    );
}

#[tokio::test]
async fn invalid_configurations_are_refused() {
    let edge = Edge::with_bucket().await;
    let redirect = |redirect| routing(&[("KeyPrefixEquals=a", redirect)]);
    let requests = [
        redirect(""),
        redirect("Protocol=ftp"),
        redirect("HostName=a\nb"),
        redirect("HttpRedirectCode=200"),
        redirect("ReplaceKeyWith=a ReplaceKeyPrefixWith=b"),
        routing(&[("", "Protocol=https")]),
        routing(&[("HttpErrorCodeReturnedEquals=200", "Protocol=https")]),
        routing(&[("KeyPrefixEquals=a", "Protocol=https"); 51]),
    ];
    expect(&edge, requests.map(|text| (configure(&text), "400 InvalidRequest"))).await;
    let arguments = [
        String::new(),
        INDEX.replace("index.", "a/index."),
        format!("{INDEX}<ErrorDocument><Key/></ErrorDocument>"),
        format!("{INDEX}<RedirectAllRequestsTo><HostName>a</HostName></RedirectAllRequestsTo>"),
    ];
    expect(&edge, arguments.map(|text| (configure(&text), "400 InvalidArgument"))).await;
    configure(&format!("{INDEX}<Listings/>"))
        .send(&edge)
        .await
        .is("400 MalformedXML");
}

#[test]
fn a_website_domain_must_not_cover_the_api() {
    let is_valid = |domain: &str| {
        let options = proxy::s3::S3Options {
            domains: vec!["s3.example".into()],
            website_domains: vec![domain.into()],
            ..Default::default()
        };
        options.check_website_domains().is_ok()
    };
    assert!(["web.example", "3.example"].into_iter().all(is_valid));
    assert!(
        !["S3.example", "example", "", "*.web", "web:80"]
            .into_iter()
            .any(is_valid)
    );
}

#[tokio::test]
async fn sec_1_a_disabled_owners_bucket_is_closed_to_others() {
    let edge = site(&routing(&[("KeyPrefixEquals=old", "ReplaceKeyWith=new")])).await;
    let (records, read) = (edge.iam.records(), Call::get("/bkt/index.html"));
    alt(Call::put("/mine")).send(&edge).await.ok();
    for enabled in [false, true] {
        let project = serde_json::json!({"name": "main", "domain_id": "default", "enabled": enabled});
        records.put(PROJECTS, "main", &project).await.unwrap();
        records.settle().await;
        for (call, status) in [
            (get("/"), 200),
            (get("/old"), 301),
            (read.clone().signed(Signature::Anonymous), 200),
            (alt(read.clone()), 200),
            (alt(copy("/mine/o", "bkt/index.html")), 200),
        ] {
            let reply = call.clone().send(&edge).await;
            assert_eq!(reply.status, if enabled { status } else { 403 }, "{call:?}");
        }
    }
}

#[tokio::test]
async fn the_owner_pays_for_what_it_allows_and_for_its_error_document() {
    let edge = site(&format!("{INDEX}<ErrorDocument><Key>error.html</Key></ErrorDocument>")).await;
    let secret = || Call::get("/bkt/private/index.html");
    for (call, paid) in [
        (get("/index.html"), Some([1, 10])),
        (get("/private/"), Some([1, 10])),
        (alt(Call::get("/bkt/index.html")), Some([1, 10])),
        (secret(), Some([1, 6])),
        (alt(secret()), None),
        (alt(secret().query("versionId", "junk")), None),
        (secret().query("versionId", "junk").signed(Signature::Anonymous), None),
    ] {
        edge.edge.meter().take();
        call.clone().send(&edge).await;
        let found = edge
            .edge
            .meter()
            .take()
            .into_iter()
            .find(|(project, _)| project == "main");
        assert_eq!(found.map(|(_, counts)| counts), paid, "{call:?}");
    }
}
