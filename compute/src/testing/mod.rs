//! A complete in-memory service for tests: a cluster's records, an image service with fixed images, and simulated agents that
//! apply their desired state.

mod agent;
mod consistency;
mod images;
mod rows;

use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use clock::{Rng, SeededRng};
use http::{HeaderMap, Request, StatusCode};
use identity::token::{DomainRef, ProjectRef, Scope, StaticTokens, TokenContext, TokenSource};
use identity::{Identity, IdentityOptions};
use serde_json::{Value, json};
use store::testing::Cluster;
use tower::ServiceExt;

pub(crate) use agent::Agent;
pub(crate) use consistency::audit;
pub(crate) use images::{IMAGE, LARGE_IMAGE, MemoryImages, UEFI_IMAGE};
pub(crate) use rows::{mapping, running, server};

use crate::{Compute, ComputeOptions};

/// The service, and ways to ask it.
pub(crate) struct World {
    pub(crate) cluster: Cluster,
    pub(crate) identity: Arc<Identity>,
    pub(crate) compute: Arc<Compute>,
    pub(crate) images: Arc<MemoryImages>,
    pub(crate) router: Router,
    network: Router,
}

/// An answer.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Value,
}

impl Reply {
    /// The id of the server that it is about.
    pub(crate) fn server(&self) -> String {
        self.body["server"]["id"]
            .as_str()
            .unwrap_or_else(|| panic!("{self:?}"))
            .to_owned()
    }
}

/// Somebody with a role in a project. The tokens of tests are `PROJECT-ROLE`.
pub(crate) fn member(project: &str, role: &str) -> TokenContext {
    let domain = DomainRef {
        id: "default".into(),
        name: "Default".into(),
    };
    let scope = Scope::Project(ProjectRef {
        id: project.into(),
        name: project.into(),
        domain,
    });
    let roles = match role {
        "admin" => &["admin", "manager", "member", "reader"][..],
        "member" => &["member", "reader"],
        _ => &["reader"],
    };
    TokenContext {
        admin_project: project == "admin",
        ..TokenContext::vouched(&format!("{project}-{role}"), scope, roles)
    }
}

fn tokens() -> StaticTokens {
    let on_system = TokenContext::vouched("system-reader", Scope::System, &["reader"]);
    let mut tokens = StaticTokens::default().with("system-reader", on_system);
    for project in ["p", "q", "admin"] {
        for role in ["admin", "member", "reader"] {
            tokens = tokens.with(&format!("{project}-{role}"), member(project, role));
        }
    }
    tokens
}

impl World {
    pub(crate) fn new(options: ComputeOptions) -> Self {
        Self::with_tokens(options, Arc::new(tokens()))
    }

    pub(crate) fn with_tokens(options: ComputeOptions, tokens: Arc<dyn TokenSource>) -> Self {
        let cluster = Cluster::default();
        let rng: Arc<dyn Rng> = Arc::new(SeededRng::new(2));
        let clock = Arc::new(cluster.clock.clone());
        let store = cluster.store.clone();
        let identity = Identity::new(
            store.clone(),
            clock.clone(),
            rng.clone(),
            &[1; 32],
            IdentityOptions::default(),
        );
        let identity = Arc::new(identity);
        let other_rng = Arc::new(SeededRng::new(3));
        let glance = glance::Images::new(
            store.clone(),
            identity.clone(),
            clock.clone(),
            other_rng.clone(),
            Default::default(),
        );
        let glance = Arc::new(glance);
        let images = Arc::new(images::images(glance.clone()));
        let volumes = volume::Volumes::new(
            store.clone(),
            glance,
            identity.clone(),
            clock.clone(),
            other_rng.clone(),
        );
        let compute = Compute::new(store, images.clone(), identity.clone(), clock, rng.clone(), options);
        let compute = Arc::new(compute.with_volumes(Arc::new(volumes)));
        let kit = openstack::Kit {
            tokens,
            rng,
            public_url: Some("http://h:8774".into()),
            https: false,
            running: tokio_util::task::TaskTracker::new(),
        };
        let network = crate::network_router(&compute, kit.clone());
        let router = crate::router(compute.clone(), kit);
        Self {
            cluster,
            identity,
            compute,
            images,
            router,
            network,
        }
    }

    /// Asks as the owner of a token, in the newest version.
    pub(crate) async fn ask(&self, token: &str, method: &str, path: &str, body: Option<Value>) -> Reply {
        self.ask_at(96, token, method, path, body).await
    }

    pub(crate) async fn get(&self, token: &str, path: &str) -> Reply {
        self.ask(token, "GET", path, None).await
    }

    pub(crate) async fn ask_at(
        &self,
        version: u16,
        token: &str,
        method: &str,
        path: &str,
        body: Option<Value>,
    ) -> Reply {
        let request = Request::builder()
            .method(method)
            .uri(format!("/v2.1{path}"))
            .header("x-auth-token", token)
            .header("openstack-api-version", format!("compute 2.{version}"));
        let body = body.map_or_else(Body::empty, |body| Body::from(body.to_string()));
        self.send(request.body(body).expect("a request")).await
    }

    /// A request to the Network API.
    pub(crate) async fn neutron(&self, token: &str, method: &str, path: &str, body: Value) -> Reply {
        let request = Request::builder()
            .method(method)
            .uri(format!("/v2.0/{path}"))
            .header("x-auth-token", token);
        self.send(request.body(Body::from(body.to_string())).expect("a request"))
            .await
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> Reply {
        let is_network = request.uri().path().starts_with("/v2.0/");
        let router = if is_network { &self.network } else { &self.router };
        let response = router.clone().oneshot(request).await.expect("it answers");
        let (parts, body) = response.into_parts();
        let bytes = to_bytes(body, 64 << 20).await.expect("a body");
        Reply {
            status: parts.status,
            headers: parts.headers,
            body: serde_json::from_slice(&bytes).unwrap_or(Value::Null),
        }
    }
}

/// An order for machines, as `openstack server create` sends it.
pub(crate) fn order(name: &str, count: (usize, usize)) -> Value {
    json!({ "server": {
        "name": name, "imageRef": IMAGE, "flavorRef": "1", "networks": "auto",
        "min_count": count.0, "max_count": count.1,
        "block_device_mapping_v2": [{ "uuid": IMAGE, "boot_index": 0, "source_type": "image",
            "destination_type": "local", "delete_on_termination": true }],
    } })
}
