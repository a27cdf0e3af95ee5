//! Black-box tests of the API over a socket, against a cluster in which no node responds.

use std::ops::Range;

use blobs::{Blob, BlobHeader, BlobKey, BlobSlice};
use client::{BlobError, DataPlane, MetadataPlane, PlaneError};
use clock::{ManualClock, SeededRng};
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::connection::{Connection, Keep};
use halo_cli::payload::Payload;
use http::{Request, StatusCode};
use http_client::Server;
use identity::policy::Action;
use identity::token::{AuthMethod, DomainRef, ProjectRef, ROLE_ADMIN, ROLE_READER, Scope, StaticTokens, TokenContext};
use ids::{PolicyId, RequestId, ShardId};
use metadata::command::Command;
use metadata::query::{Answer, Query};
use metadata::reply::Reply;
use ring::Ring;
use store::StoreOptions;
use url::Url;

use super::model::{NewKey, Status};
use super::routes::ROUTES;
use super::*;

pub(super) const TOKEN: &str = "the right token";

/// A cluster in which nobody answers.
pub(crate) struct Silent;

#[async_trait]
impl MetadataPlane for Silent {
    async fn propose(&self, shard: ShardId, _: RequestId, _: Command, _: Duration) -> Result<Reply, PlaneError> {
        Err(PlaneError::Unavailable {
            shard,
            reason: "nobody answers".into(),
        })
    }

    async fn query(&self, shard: ShardId, _: Query, _: Duration) -> Result<Answer, PlaneError> {
        Err(PlaneError::Unavailable {
            shard,
            reason: "nobody answers".into(),
        })
    }

    fn query_system_copy(&self, _: &Query) -> Option<Answer> {
        None
    }

    fn key_shards(&self) -> u64 {
        2
    }

    async fn time_ms(&self, shard: ShardId) -> Result<u64, PlaneError> {
        Err(PlaneError::Unavailable {
            shard,
            reason: "nobody answers".into(),
        })
    }

    async fn settle_system_copies(&self) {}
}

#[async_trait]
impl DataPlane for Silent {
    fn ring(&self, _: PolicyId) -> Option<Arc<Ring>> {
        None
    }

    fn writable(&self, _: DeviceId) -> bool {
        false
    }

    fn local(&self, _: DeviceId) -> bool {
        false
    }

    async fn put_blob(&self, device: DeviceId, _: Blob, _: Duration) -> Result<(), BlobError> {
        Err(BlobError::Absent(device))
    }

    async fn read_blob(
        &self,
        device: DeviceId,
        _: BlobKey,
        _: Range<u32>,
        _: Duration,
    ) -> Result<BlobSlice, BlobError> {
        Err(BlobError::Absent(device))
    }

    async fn stat_blob(&self, device: DeviceId, _: BlobKey, _: Duration) -> Result<Option<BlobHeader>, BlobError> {
        Err(BlobError::Absent(device))
    }

    async fn remove_blobs(&self, device: DeviceId, _: Vec<BlobKey>, _: Duration) -> Result<(), BlobError> {
        Err(BlobError::Absent(device))
    }
}

#[async_trait]
impl Operator for Silent {
    async fn answers(&self) -> BTreeMap<NodeId, Result<NodeStatus, WireError>> {
        let (node, reason) = (NodeId(1), "nobody answers".to_owned());
        BTreeMap::from([(node, Err(WireError::NoAnswer { node, reason }))])
    }

    async fn own_report(&self) -> Option<NodeStatus> {
        None
    }

    async fn tell(&self, node: NodeId, _: &AdminCall, _: Duration) -> Result<String, String> {
        Err(format!("node {node} cannot be reached"))
    }

    async fn device_failed(&self, device: DeviceId, _: bool) -> Result<recovery::DeviceChanged, String> {
        Err(format!("device {device} is not in any ring"))
    }

    async fn rebuild_index(&self, device: DeviceId) -> Result<String, String> {
        Err(format!("device {device} is not in any ring"))
    }

    async fn approve_orphans(&self, device: DeviceId) -> Result<String, String> {
        Err(format!("device {device} is not in any ring"))
    }
}

#[async_trait]
impl Readiness for Silent {
    async fn missing(&self) -> Option<String> {
        Some("no ring is known yet".to_owned())
    }
}

/// Tokens of an administrator, of somebody who reads the whole system, and of an admin and a reader of some project.
fn tokens() -> StaticTokens {
    let domain = || DomainRef {
        id: "default".into(),
        name: "Default".into(),
    };
    let project = || {
        Scope::Project(ProjectRef {
            id: "p".into(),
            name: "p".into(),
            domain: domain(),
        })
    };
    let who = TokenContext::vouched;
    StaticTokens::default()
        .with("admin", who("admin", Scope::System, &[ROLE_ADMIN, ROLE_READER]))
        .with("system-reader", who("rita", Scope::System, &[ROLE_READER]))
        .with(
            "domain-admin",
            who("dora", Scope::Domain(domain()), &[ROLE_ADMIN, ROLE_READER]),
        )
        .with("other-project", who("otto", project(), &[ROLE_ADMIN, ROLE_READER]))
        .with("reader", who("rob", project(), &[ROLE_READER]))
        .with("delegated-admin", {
            let mut context = who("admin", Scope::System, &[ROLE_ADMIN, ROLE_READER]);
            context.methods.push(AuthMethod::Ec2credential);
            context
        })
}

pub(super) fn parts() -> AdminParts {
    let planes = Planes {
        metadata: Arc::new(Silent),
        data: Arc::new(Silent),
    };
    let clock: Arc<dyn WallClock> = Arc::new(ManualClock::at(5));
    let rng: Arc<dyn Rng> = Arc::new(SeededRng::new(1));
    let cluster = ClusterId(1);
    let store = Store::new(planes.clone(), clock.clone(), rng.clone(), StoreOptions::new(cluster));
    AdminParts {
        cluster,
        process: "node 1".into(),
        token: Secret::new(TOKEN.into()),
        planes,
        directory: Arc::new(Directory::new(store.clone(), clock.clone(), rng.clone(), &[7; 32])),
        identity: Arc::new(identity::Identity::new(
            store.clone(),
            clock.clone(),
            rng.clone(),
            &[7; 32],
            identity::IdentityOptions::default(),
        )),
        iam: Arc::new(iam::Iam::for_tests(store.clone())),
        store,
        compute: None,
        volumes: None,
        tokens: Arc::new(tokens()),
        operator: Arc::new(Silent),
        readiness: Arc::new(Silent),
        monitoring: crate::monitoring::tests::silent(),
        reload_certificates: Arc::new(|| Err("the certificate stays what it was".to_owned())),
        new_buckets: Some(proxy::rules::access::NewBuckets::default()),
        declarations: crate::declarations::Outcome::default(),
        console_url: None,
        audit: AuditLog::default(),
        clock,
        rng,
    }
}

async fn start() -> SocketAddr {
    let listener = bind("127.0.0.1:0".parse().expect("an address"))
        .await
        .expect("a free port");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(serve(listener, Arc::new(parts()), std::future::pending()));
    address
}

fn client(address: SocketAddr, token: &str) -> AdminClient {
    let url = Url::parse(&format!("http://{address}")).expect("a URL");
    AdminClient::new(vec![url], Secret::new(token.into()))
}

async fn get(address: SocketAddr, path: &str) -> (StatusCode, String) {
    send(address, "GET", path, None).await
}

async fn send(address: SocketAddr, method: &str, path: &str, header: Option<(&str, &str)>) -> (StatusCode, String) {
    let authority = address.to_string();
    let target = Server::new(&authority, None).unwrap();
    let mut request = Request::builder().method(method).uri(path).header("host", authority);
    if let Some((name, value)) = header {
        request = request.header(name, value);
    }
    let request = request.body(Payload::empty()).expect("valid");
    let answer = Connection::to(target)
        .send(request, Keep::Everything)
        .await
        .expect("answered");
    (answer.status, String::from_utf8(answer.body).expect("text"))
}

fn refused<T: std::fmt::Debug>(result: Result<T, AdminError>) -> (StatusCode, String) {
    match result {
        Err(AdminError::Refused { status, message }) => (status, message),
        other => panic!("expected a refusal, got {other:?}"),
    }
}

#[tokio::test]
async fn health_readiness_and_metrics_need_no_token() {
    let address = start().await;
    assert_eq!(get(address, "/healthz").await, (StatusCode::OK, "ok\n".into()));
    assert_eq!(
        get(address, "/readyz").await,
        (StatusCode::SERVICE_UNAVAILABLE, "no ring is known yet\n".into())
    );
    let (status, text) = get(address, "/metrics").await;
    assert_eq!(status, StatusCode::OK);
    assert!(text.contains("process_resident_memory_bytes"), "{text}");
}

#[tokio::test]
async fn other_machines_reach_health_and_metrics_and_nothing_else() {
    let listener = bind("127.0.0.1:0".parse().expect("an address"))
        .await
        .expect("a free port");
    let address = listener.local_addr().expect("bound");
    let router = health_router(Arc::new(parts()));
    tokio::spawn(axum::serve(listener, router).into_future());
    assert_eq!(get(address, "/healthz").await, (StatusCode::OK, "ok\n".into()));
    assert_eq!(get(address, "/readyz").await.0, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(get(address, "/metrics").await.0, StatusCode::OK);
    let token = format!("Bearer {TOKEN}");
    let others = ROUTES.iter().filter(|route| route.action != Action::ClusterOpen);
    for path in others.map(|route| route.path).chain(["/", "/metrics/x"]) {
        let answer = send(address, "GET", path, Some(("authorization", &token))).await;
        assert_eq!(answer.0, StatusCode::NOT_FOUND, "{path}");
    }
}

#[tokio::test]
async fn sec_1_nothing_else_opens_without_the_token() {
    let address = start().await;
    for path in [
        "/v1/status",
        "/v1/keys",
        "/v1/projects",
        "/v1/buckets",
        "/v1/no-such-thing",
        "/",
    ] {
        assert_eq!(get(address, path).await.0, StatusCode::UNAUTHORIZED, "{path}");
    }
    for wrong in ["", "the right toke", "the right tokens", "the wrong token"] {
        let asked = client(address, wrong).get::<Status>("/v1/status").await;
        assert_eq!(refused(asked).0, StatusCode::UNAUTHORIZED, "{wrong:?}");
    }
}

#[test]
fn the_docs_list_every_endpoint_with_its_right() {
    let page = include_str!("../../../../docs/admin-api.md");
    for route in ROUTES {
        let (method, right) = (route.method.to_uppercase(), route.action.name());
        let row = format!("\n| `{method} {}` | `{right}` |", route.path);
        assert!(
            page.contains(&row),
            "docs/admin-api.md lacks a row that begins with{row}"
        );
    }
}

/// What endpoints read of a request's address.
const PARAMETERS: [&str; 5] = [
    "",
    "?fresh=true&after=1",
    "?bucket=b&project=p",
    "?policy=default",
    "?policy=1&token=admin",
];

/// Every endpoint against those who may not use it: nobody, somebody of a project, somebody who only reads; and nobody gets more
/// by a parameter.
#[tokio::test]
async fn sec_1_every_endpoint_asks_the_policy() {
    let address = start().await;
    for (route, said) in ROUTES.iter().flat_map(|route| PARAMETERS.map(|said| (route, said))) {
        let filled = |part: &str| {
            if part.starts_with('{') {
                "1".to_owned()
            } else {
                part.to_owned()
            }
        };
        let path = route.path.split('/').map(filled).collect::<Vec<_>>().join("/") + said;
        let method = route.method.to_uppercase();
        let ask = async |header: &str, value: &str| {
            let status = send(address, &method, &path, Some((header, value))).await.0;
            let verdict = match status {
                StatusCode::UNAUTHORIZED => "who?",
                StatusCode::FORBIDDEN => "no",
                _ => "yes",
            };
            format!("{method} {path} {value}: {verdict}")
        };
        let is = |value: &str, verdict: &str| format!("{method} {path} {value}: {verdict}");
        let open = route.action == Action::ClusterOpen;
        let reads = matches!(route.action, Action::ClusterRead | Action::ClusterReadUsage);
        let otherwise = |verdict| if open { "yes" } else { verdict };
        assert!(
            reads || open || method != "GET",
            "{path} is asked for with GET and changes something"
        );
        for (header, forged) in [
            ("x-nothing", ""),
            ("authorization", "Bearer wrong"),
            ("x-auth-token", "forged"),
        ] {
            assert_eq!(ask(header, forged).await, is(forged, otherwise("who?")));
        }
        for nobody in ["other-project", "reader", "domain-admin"] {
            assert_eq!(ask("x-auth-token", nobody).await, is(nobody, otherwise("no")));
        }
        let by_reading = if reads { "yes" } else { "no" };
        assert_eq!(
            ask("x-auth-token", "system-reader").await,
            is("system-reader", otherwise(by_reading))
        );
        assert_eq!(ask("x-auth-token", "admin").await, is("admin", "yes"));
        let by_delegation = if route.action.is_in_person() { "no" } else { "yes" };
        assert_eq!(
            ask("x-auth-token", "delegated-admin").await,
            is("delegated-admin", by_delegation)
        );
        let operator = format!("Bearer {TOKEN}");
        assert_eq!(ask("authorization", &operator).await, is(&operator, "yes"));
    }
}

#[tokio::test]
async fn sec_1_a_member_reads_the_usage_of_its_project_only() {
    let address = start().await;
    for (path, status) in [
        ("/p", 503),
        ("/p/hours", 503),
        ("", 403),
        ("/q", 403),
        ("/q?project=p", 403),
        ("/p%2F..%2Fq", 403),
    ] {
        let response = send(
            address,
            "GET",
            &format!("/v1/usage/2027-01{path}"),
            Some(("x-auth-token", "reader")),
        )
        .await;
        assert_eq!(response.0, status, "{path}");
    }
}

#[tokio::test]
async fn heal_1_a_silent_cluster_is_not_called_healthy() {
    let address = start().await;
    let status: Status = client(address, TOKEN).get("/v1/status").await.expect("answered");
    assert!(!status.healthy);
    assert_eq!(status.short_chunks, None);
    assert_eq!(status.shards.len(), 3, "the system shard and two key shards");
    let problem = status.nodes[0].problem.as_deref().unwrap_or_default();
    assert!(problem.contains("nobody answers"), "{problem}");
}

#[tokio::test]
async fn heal_1_a_silent_cluster_is_not_said_to_have_lost_nothing() {
    let client = client(start().await, TOKEN);
    let state = client.get::<serde_json::Value>("/v1/metadata/check").await;
    assert_eq!(refused(state).0, StatusCode::SERVICE_UNAVAILABLE);
    for (key, status) in [("00", StatusCode::SERVICE_UNAVAILABLE), ("?", StatusCode::BAD_REQUEST)] {
        let call = serde_json::json!({ "bucket_id": 1, "after": { "key": key, "id": "1" } });
        let page = client.post::<serde_json::Value>("/v1/metadata/lost", &call).await;
        assert_eq!(refused(page).0, status);
    }
}

#[tokio::test]
async fn refusals_are_sentences() {
    let address = start().await;
    let client = client(address, TOKEN);
    let half = NewKey {
        scope: None,
        project: "p".into(),
        description: String::new(),
        access_key: Some("A".into()),
        secret_key: None,
        root: false,
        expires_ms: None,
    };
    let (status, sentence) = refused(client.post::<serde_json::Value>("/v1/keys", &half).await);
    assert_eq!(
        (status, sentence.as_str()),
        (
            StatusCode::BAD_REQUEST,
            "give both access_key and secret_key, or neither"
        )
    );

    // Projects of services are not there, though the cluster was not even asked.
    let for_a_service = NewKey {
        project: ":images".into(),
        access_key: None,
        ..half
    };
    let (status, sentence) = refused(client.post::<serde_json::Value>("/v1/keys", &for_a_service).await);
    assert_eq!((status, sentence.as_str()), (StatusCode::NOT_FOUND, "no such project"));
    let named = serde_json::json!({ "name": "images", "id": ":images" });
    let (status, sentence) = refused(client.post::<serde_json::Value>("/v1/projects", &named).await);
    assert_eq!(status, StatusCode::BAD_REQUEST, "{sentence}");

    let (status, sentence) = refused(
        client
            .post::<serde_json::Value>("/v1/keys", &serde_json::json!({}))
            .await,
    );
    assert!(
        status.is_client_error() && sentence.contains("project"),
        "{status} {sentence}"
    );

    let none = serde_json::json!({});
    let (status, sentence) = refused(
        client
            .post::<serde_json::Value>("/v1/devices/nine/rebuild-index", &none)
            .await,
    );
    assert_eq!(
        (status, sentence.as_str()),
        (StatusCode::BAD_REQUEST, "nine is not a device number")
    );

    let (status, sentence) = refused(
        client
            .post::<serde_json::Value>("/v1/devices/9/rebuild-index", &none)
            .await,
    );
    assert_eq!(
        (status, sentence.as_str()),
        (StatusCode::CONFLICT, "device 9 is not in any ring")
    );

    let reloaded = client.post::<serde_json::Value>("/v1/certificates/reload", &none);
    assert_eq!(
        refused(reloaded.await),
        (StatusCode::CONFLICT, "the certificate stays what it was".to_owned())
    );

    assert_eq!(
        refused(client.get::<Status>("/v1/no-such-thing").await).0,
        StatusCode::NOT_FOUND
    );
    assert_eq!(
        refused(client.get::<Status>("/v1/buckets").await).0,
        StatusCode::SERVICE_UNAVAILABLE
    );
}

#[tokio::test]
async fn a_second_endpoint_is_asked_when_the_first_is_gone() {
    let gone = {
        let listener = bind("127.0.0.1:0".parse().expect("an address"))
            .await
            .expect("a free port");
        listener.local_addr().expect("bound")
    };
    let urls = [gone, start().await].map(|address| Url::parse(&format!("http://{address}")).expect("a URL"));
    let client = AdminClient::new(urls.to_vec(), Secret::new(TOKEN.into()));
    client
        .get::<Status>("/v1/status")
        .await
        .expect("answered by the second");
}
