//! The image service as its clients use it, over a cluster in memory.

mod changes;
mod discovery;
mod downloads;
mod fairness;
mod guarded;
mod imports;
mod life;
mod lists;
mod members;
mod metadefs;
mod quotas;
mod refusals;
mod servers;
mod snapshots;
mod socket;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use axum::Router;
use axum::body::{Body, Bytes};
use clock::{ManualClock, SeededRng};
use futures::Stream;
use glance::{ImageSettings, Images, ImagesOptions};
use http::{HeaderMap, Request, StatusCode};
use http_body_util::BodyExt;
use identity::token::{
    ROLE_ADMIN, ROLE_MANAGER, ROLE_MEMBER, ROLE_READER, StaticTokens, TokenContext, TokenError, TokenSource,
};
use identity::{Identity, IdentityOptions};
use openstack::testing::{Callers, callers, within};
use openstack::{Kit, Known};
use serde_json::{Value, json};
use store::testing::Cluster;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

use servers::Servers;

/// A token of an administrator of the cluster.
const ADMIN: &str = "admin";

/// Tokens that may end before what they began.
struct Tokens {
    known: StaticTokens,
    ended: Mutex<BTreeSet<String>>,
}

#[async_trait]
impl TokenSource for Tokens {
    async fn validate_token(&self, token: &str) -> Result<Arc<TokenContext>, TokenError> {
        if self.ended.lock().expect("no test panicked with it").contains(token) {
            return Err(TokenError::Invalid);
        }
        self.known.validate_token(token).await
    }

    async fn domain_of(&self, project: &str) -> Result<Option<String>, TokenError> {
        self.known.domain_of(project).await
    }
}

struct Service {
    router: Router,
    images: Arc<Images>,
    tokens: Arc<Tokens>,
    identity: Arc<Identity>,
    callers: Callers,
    clock: ManualClock,
    /// The internet, as far as images are imported from there.
    servers: Arc<Servers>,
    /// What goes on without a client.
    running: TaskTracker,
    cluster: Cluster,
}

struct Answered {
    status: StatusCode,
    headers: HeaderMap,
    bytes: Bytes,
    /// Whether the server is told that it is for no stranger.
    known: bool,
}

impl Answered {
    fn json(&self) -> Value {
        serde_json::from_slice(&self.bytes).unwrap_or_else(|_| panic!("no JSON: {:?}", self.bytes))
    }

    fn id(&self) -> String {
        assert_eq!(self.status, StatusCode::CREATED, "{:?}", self.bytes);
        self.json()["id"].as_str().expect("an id").to_owned()
    }

    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("text"))
    }
}

impl Service {
    fn start() -> Self {
        Self::over(Cluster::default())
    }

    fn over(cluster: Cluster) -> Self {
        Self::with(cluster, ImageSettings::default())
    }

    fn with(cluster: Cluster, settings: ImageSettings) -> Self {
        Self::by(cluster, ImagesOptions::of(settings).expect("good settings"))
    }

    fn by(cluster: Cluster, options: ImagesOptions) -> Self {
        let (clock, rng) = (cluster.clock.clone(), Arc::new(SeededRng::new(3)));
        let wall = Arc::new(clock.clone());
        let identity = Identity::new(
            cluster.store.clone(),
            wall.clone(),
            rng.clone(),
            &[1; 32],
            IdentityOptions::default(),
        );
        let identity = Arc::new(identity);
        let (servers, running) = (Arc::new(Servers::default()), TaskTracker::new());
        let images = Images::new(
            cluster.store.clone(),
            identity.clone(),
            wall,
            rng.clone(),
            ImagesOptions {
                network: servers.clone(),
                running: running.clone(),
                ..options
            },
        );
        let (tokens, callers) = callers();
        let roles = [ROLE_ADMIN, ROLE_MANAGER, ROLE_MEMBER, ROLE_READER];
        let admin = TokenContext {
            admin_project: true,
            ..TokenContext::vouched(ADMIN, within("administration"), &roles)
        };
        let tokens = Arc::new(Tokens {
            known: tokens.with(ADMIN, admin),
            ended: Mutex::default(),
        });
        let kit = Kit {
            tokens: tokens.clone(),
            rng,
            public_url: None,
            https: false,
            running: running.clone(),
        };
        let images = Arc::new(images);
        Self {
            router: openstack::router(images.clone(), kit),
            images,
            tokens,
            identity,
            callers,
            clock,
            servers,
            running,
            cluster,
        }
    }

    async fn send(&self, request: Request<Body>) -> Answered {
        self.clock.advance_ms(1);
        let answer = self.router.clone().oneshot(request).await.expect("infallible");
        let (parts, body) = answer.into_parts();
        Answered {
            status: parts.status,
            headers: parts.headers,
            known: parts.extensions.get::<Known>().is_some(),
            bytes: body.collect().await.expect("a body").to_bytes(),
        }
    }

    async fn ask(&self, token: &str, method: &str, path: &str, body: Option<Value>) -> Answered {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "glance:9292");
        let request = request
            .header("x-auth-token", token)
            .header("accept", "application/json");
        let body = body.map_or_else(Body::empty, |body| Body::from(body.to_string()));
        self.send(request.body(body).expect("a request")).await
    }

    async fn get(&self, token: &str, path: &str) -> Answered {
        self.ask(token, "GET", path, None).await
    }

    /// A queued raw image of the caller's.
    async fn make(&self, token: &str, name: &str, more: Value) -> String {
        let mut image = json!({ "name": name, "disk_format": "raw", "container_format": "bare" });
        for (name, value) in more.as_object().expect("an object") {
            image[name] = value.clone();
        }
        self.ask(token, "POST", "/v2/images", Some(image)).await.id()
    }

    /// An image of the caller's that was staged and imported, and its task.
    async fn import(&self, token: &str, name: &str) -> (String, String) {
        let made = self.make(token, name, json!({})).await;
        let staged = self.send(self.staging(&made, &[], Body::from("hello"))).await;
        assert_eq!(staged.status, StatusCode::NO_CONTENT, "{:?}", staged.bytes);
        let method = json!({ "method": { "name": "glance-direct" } });
        let path = format!("/v2/images/{made}");
        let imported = self.ask(token, "POST", &format!("{path}/import"), Some(method)).await;
        assert_eq!(imported.status, StatusCode::ACCEPTED, "{:?}", imported.bytes);
        let tasks = self.get(token, &format!("{path}/tasks")).await.json();
        let task = tasks["tasks"][0]["id"].as_str().expect("a task").to_owned();
        (made, task)
    }

    async fn upload(&self, id: &str, headers: &[(&'static str, &str)], body: Body) -> Answered {
        self.send(self.uploading(id, headers, body)).await
    }

    fn uploading(&self, id: &str, headers: &[(&'static str, &str)], body: Body) -> Request<Body> {
        let mut request = Request::new(body);
        *request.method_mut() = http::Method::PUT;
        *request.uri_mut() = format!("/v2/images/{id}/file").parse().expect("a path");
        let usual = [
            ("x-auth-token", self.callers.owner.as_str()),
            ("content-type", "application/octet-stream"),
        ];
        // A header given by the test takes the place of the usual one.
        for (name, value) in usual.iter().chain(headers) {
            let value = http::HeaderValue::from_str(value).expect("a header");
            request.headers_mut().insert(*name, value);
        }
        request
    }

    fn staging(&self, id: &str, headers: &[(&'static str, &str)], body: Body) -> Request<Body> {
        let mut request = self.uploading(id, headers, body);
        *request.uri_mut() = format!("/v2/images/{id}/stage").parse().expect("a path");
        request
    }

    async fn status(&self, id: &str) -> String {
        let image = self.get(&self.callers.owner, &format!("/v2/images/{id}")).await.json();
        image["status"].as_str().expect("a status").to_owned()
    }
}

/// A body that comes in pieces, without a length.
fn chunked(pieces: impl Stream<Item = Result<Bytes, std::io::Error>> + Send + 'static) -> Body {
    Body::from_stream(pieces)
}

/// The first bytes of a qcow2 image of 1 GiB without anything in it, version 3.
fn qcow2() -> Vec<u8> {
    let mut head = vec![0; 65_536 * 4];
    head[..4].copy_from_slice(b"QFI\xfb");
    head[4..8].copy_from_slice(&3_u32.to_be_bytes());
    head[20..24].copy_from_slice(&16_u32.to_be_bytes());
    head[24..32].copy_from_slice(&(1_u64 << 30).to_be_bytes());
    head[36..40].copy_from_slice(&2_u32.to_be_bytes());
    head[40..48].copy_from_slice(&(3_u64 << 16).to_be_bytes());
    head[48..56].copy_from_slice(&(1_u64 << 16).to_be_bytes());
    head[56..60].copy_from_slice(&1_u32.to_be_bytes());
    head[96..100].copy_from_slice(&4_u32.to_be_bytes());
    head[100..104].copy_from_slice(&104_u32.to_be_bytes());
    head
}
