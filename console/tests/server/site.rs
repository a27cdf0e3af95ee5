//! A cluster with two console processes, and a browser without a socket.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use axum::{Json, Router};
use bytes::Bytes;
use clock::SystemRng;
use halo_console::{Console, ConsoleOptions, ConsoleParts, Target, Targets};
use http::{Extensions, HeaderMap, HeaderValue};
use http_server::ConnectionInfo;
use identity::{HashCost, Identity, IdentityOptions};
use proxy::s3::S3Edge;
use proxy::swift::SwiftEdge;
use serde_json::{Value, json};
use store::testing::Cluster;
use tower::ServiceExt;

pub(crate) const PASSWORD: &str = "a password";
pub(crate) const HOUR_MS: u64 = 3_600_000;

pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    pub(crate) identity: Arc<Identity>,
    pub(crate) guest: Browser,
    pub(crate) admin: Browser,
    /// Keystone and Swift, as on their own ports.
    public: Router,
    second: Router,
}

/// Stands for an API: reports the request, with headers that must not reach a browser.
pub(crate) async fn echo(request: Request) -> Response {
    let (head, body) = request.into_parts();
    let headers: Value = head
        .headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.to_str().ok()))
        .collect();
    let bytes = to_bytes(body, usize::MAX).await.expect("a body").len();
    let unwanted = [
        ("set-cookie", "a=b"),
        ("x-subject-token", "t"),
        ("access-control-allow-origin", "*"),
    ];
    (
        unwanted,
        Json(json!({ "uri": head.uri.to_string(), "headers": headers, "bytes": bytes })),
    )
        .into_response()
}

fn keystone_api(identity: &Arc<Identity>) -> Router {
    let kit = openstack::Kit {
        tokens: identity.clone(),
        rng: Arc::new(SystemRng),
        public_url: None,
        https: false,
        running: Default::default(),
    };
    keystone::router(identity.clone(), kit)
}

fn process(cluster: &Cluster, options: &IdentityOptions) -> ConsoleParts {
    let (store, clock, rng) = (
        cluster.store.clone(),
        Arc::new(cluster.clock.clone()),
        Arc::new(SystemRng),
    );
    let options = IdentityOptions {
        hash_cost: HashCost::least(),
        ..options.clone()
    };
    let identity = Arc::new(Identity::new(
        store.clone(),
        clock.clone(),
        rng.clone(),
        &[1; 32],
        options,
    ));
    let s3 = proxy::s3::S3Options {
        domains: vec!["s3.test".into()],
        ..Default::default()
    };
    let iam = Arc::new(iam::Iam::new(identity.directory()));
    let iam_api = Arc::new(iam_api::IamApi::new(iam.clone(), Default::default()));
    let echo = Some(Target::local(Router::new().fallback(echo)));
    ConsoleParts {
        cluster: "c1".into(),
        s3: S3Edge::new(store.clone(), iam.clone(), clock.clone(), rng.clone(), s3).with_query_api(iam_api),
        swift: SwiftEdge::new(
            store.clone(),
            identity.clone(),
            iam,
            clock.clone(),
            rng.clone(),
            Default::default(),
        ),
        region: "here".into(),
        website_domain: None,
        overview: Target::local(Router::new().fallback(async || r#"{"status": {"nodes": [1]}}"#)),
        targets: Targets {
            identity: Target::local(keystone_api(&identity)),
            admin: echo.clone(),
            image: echo.clone(),
            compute: None,
            network: None,
            volume: echo,
            load_balancer: None,
        },
        public_url: Some("http://public.test/".into()),
        ca: Arc::new(|| None),
        options: ConsoleOptions::default(),
        identity,
        store,
        clock,
        rng,
    }
}

impl Site {
    pub(crate) async fn start() -> Self {
        Self::with(IdentityOptions::default(), |_| ()).await
    }

    /// The first project has the bucket `photos`.
    pub(crate) async fn with(options: IdentityOptions, adjust: impl FnOnce(&mut ConsoleParts)) -> Self {
        let cluster = Cluster::default();
        let mut parts = process(&cluster, &options);
        adjust(&mut parts);
        let identity = parts.identity.clone();
        let swift = parts.swift.clone();
        let swift = axum::routing::any(move |request: Request| swift.serve(request));
        let public = keystone_api(&identity).route("/v1/{*path}", swift);
        let catalog = json!([{ "type": "s3", "name": "s3", "url": "http://s3.test" }]);
        let seed = json!({ "admin": "admin", "password": PASSWORD, "project": "default", "region": "here", "catalog": catalog });
        identity
            .bootstrap(&serde_json::from_value(seed).expect("a seed"))
            .await
            .expect("bootstrapped");
        cluster.clock.advance_ms(10);
        let guest = Browser {
            router: Console::new(parts).router(),
            headers: HeaderMap::new(),
            extensions: Extensions::new(),
        };
        let guest = guest
            .with("host", "halo.test:9777")
            .with("origin", "http://halo.test:9777")
            .at([192, 0, 2, 7], false);
        let admin = guest.log_in("admin").await;
        admin.send("PUT", "s3?bucket=photos", "").await.is(200);
        let second = Console::new(process(&cluster, &options)).router();
        Self {
            cluster,
            identity,
            guest,
            admin,
            public,
            second,
        }
    }

    /// The same browser, served by the other process.
    pub(crate) fn elsewhere(&self, browser: &Browser) -> Browser {
        Browser {
            router: self.second.clone(),
            ..browser.clone()
        }
    }

    /// The administrator as a client of the public ports.
    pub(crate) async fn client(&self) -> Browser {
        let token = string(&self.admin.get("admin/v1/overview").await.json()["headers"]["x-auth-token"]);
        Browser {
            router: self.public.clone(),
            ..self.guest.with("x-auth-token", &token)
        }
    }

    pub(crate) async fn keystone(&self, method: &str, path: &str, body: Value) -> Value {
        self.cluster.clock.advance_ms(10);
        let reply = self.admin.send(method, &format!("identity/v3/{path}"), body).await;
        assert!(reply.status < 300, "{reply:?}");
        reply.json()
    }

    pub(crate) async fn role(&self, method: &str, user: &str, role: &str, place: &str) {
        let roles = self.admin.get(&format!("identity/v3/roles?name={role}")).await.json();
        let path = format!("{place}/users/{user}/roles/{}", string(&roles["roles"][0]["id"]));
        self.keystone(method, &path, json!({})).await;
    }

    /// A new user with a role in the first project: the id, and a logged-in browser.
    pub(crate) async fn user(&self, name: &str, role: &str) -> (String, Browser) {
        let user = self
            .keystone(
                "POST",
                "users",
                json!({ "user": { "name": name, "password": PASSWORD } }),
            )
            .await;
        let id = string(&user["user"]["id"]);
        self.role("PUT", &id, role, "projects/default").await;
        (id, self.guest.log_in(name).await)
    }

    pub(crate) async fn update_user(&self, id: &str, fields: Value) {
        self.keystone("PATCH", &format!("users/{id}"), json!({ "user": fields }))
            .await;
    }
}

pub(crate) fn string(value: &Value) -> String {
    value.as_str().expect("a string").to_owned()
}

/// The query for an object in `photos`.
pub(crate) fn object(route: &str, key: &str) -> String {
    let key = percent_encoding::utf8_percent_encode(key, percent_encoding::NON_ALPHANUMERIC);
    format!("{route}?bucket=photos&key={key}")
}

#[derive(Clone)]
pub(crate) struct Browser {
    pub(crate) router: Router,
    pub(crate) headers: HeaderMap,
    pub(crate) extensions: Extensions,
}

impl Browser {
    /// An empty value removes the header.
    pub(crate) fn with(&self, name: &'static str, value: &str) -> Self {
        let mut changed = self.clone();
        match value {
            "" => changed.headers.remove(name),
            _ => changed
                .headers
                .insert(name, HeaderValue::from_bytes(value.as_bytes()).expect("a header")),
        };
        changed
    }

    pub(crate) fn at(&self, address: [u8; 4], tls: bool) -> Self {
        let mut changed = self.clone();
        changed.extensions.insert(ConnectionInfo {
            peer: (address, 1).into(),
            tls,
        });
        changed
    }

    pub(crate) fn cookie(&self) -> &str {
        self.headers["cookie"].to_str().expect("text")
    }

    pub(crate) fn keeping(&self, reply: &Reply) -> Self {
        self.with(
            "cookie",
            reply.header("set-cookie").split(';').next().expect("a cookie"),
        )
    }

    pub(crate) async fn try_login(&self, user: &str, password: &str) -> Reply {
        self.send("POST", "/api/session", json!({ "user": user, "password": password }))
            .await
    }

    pub(crate) async fn log_in(&self, user: &str) -> Self {
        self.keeping(&self.try_login(user, PASSWORD).await.is(200))
    }

    /// A relative path is in the first project.
    pub(crate) async fn stream(&self, method: &str, path: &str, body: String) -> Response {
        let base = if path.starts_with('/') { "" } else { "/api/p-default/" };
        let request = Request::builder()
            .method(method)
            .uri(format!("{base}{path}"))
            .header("content-length", body.len());
        let mut request = request.body(Body::from(body)).expect("a request");
        request.headers_mut().extend(self.headers.clone());
        *request.extensions_mut() = self.extensions.clone();
        self.router.clone().oneshot(request).await.expect("infallible")
    }

    pub(crate) async fn send(&self, method: &str, path: &str, body: impl ToString) -> Reply {
        let (head, body) = self.stream(method, path, body.to_string()).await.into_parts();
        Reply {
            request: format!("{method} {path}"),
            status: head.status.as_u16(),
            headers: head.headers,
            body: to_bytes(body, usize::MAX).await.expect("a whole body"),
        }
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        self.send("GET", path, "").await
    }

    pub(crate) async fn put(&self, key: &str, body: &str) -> Reply {
        self.send("PUT", &object("s3", key), body).await.is(200)
    }
}

#[derive(Debug)]
pub(crate) struct Reply {
    request: String,
    status: u16,
    headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Reply {
    #[track_caller]
    pub(crate) fn is(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{}: {:?}", self.request, self.body);
        self
    }

    #[track_caller]
    pub(crate) fn fails(self, status: u16, code: &str) -> Self {
        assert_eq!(self.json()["code"], code, "{self:?}");
        self.is(status)
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().expect("text"))
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    pub(crate) fn contains(&self, text: &str) -> bool {
        format!("{:?} {:?}", self.headers, self.body).contains(text)
    }
}
