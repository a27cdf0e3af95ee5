//! The service over a cluster in memory, through its HTTP API.

mod balancers;
mod hosts;
mod leftovers;
mod lists;
mod processes;
mod reservations;
mod resources;
mod rights;
mod routing;

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use clock::SeededRng;
use identity::token::TokenContext;
use identity::{Identity, IdentityOptions};
use ledger::Ledger;
use openstack::testing::{callers, within};
use serde_json::{Value, json};
use store::testing::Cluster;
use tower::ServiceExt;

use crate::Networking;

/// One process, and a token for it.
#[derive(Clone)]
struct Client {
    service: Arc<Networking>,
    router: axum::Router,
    octavia: axum::Router,
    token: String,
}

impl Client {
    fn new(cluster: &Cluster, seed: u64) -> Self {
        let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(SeededRng::new(seed)));
        let identity = Identity::new(
            cluster.store.clone(),
            clock.clone(),
            rng.clone(),
            &[1; 32],
            IdentityOptions::default(),
        );
        let ledger = Ledger::new(cluster.store.clone(), clock, rng.clone(), crate::shared::BUCKET);
        let service = Arc::new(Networking::new(Arc::new(ledger), Arc::new(identity)));
        let admin = TokenContext {
            admin_project: true,
            ..TokenContext::vouched("admin", within("admin"), &["admin", "member", "reader"])
        };
        let (tokens, callers) = callers();
        let kit = openstack::Kit {
            tokens: Arc::new(tokens.with("admin", admin)),
            rng,
            public_url: Some("http://h".into()),
            https: false,
            running: tokio_util::task::TaskTracker::new(),
        };
        Self {
            octavia: openstack::router(Arc::new(crate::Balancing::new(service.clone())), kit.clone()),
            router: openstack::router(service.clone(), kit),
            service,
            token: callers.owner,
        }
    }

    fn fresh() -> Self {
        Self::new(&Cluster::default(), 11)
    }

    fn admin(&self) -> Self {
        Self {
            token: "admin".into(),
            ..self.clone()
        }
    }

    fn stranger(&self) -> Self {
        Self {
            token: callers().1.stranger,
            ..self.clone()
        }
    }

    /// `line` is a method, a path below `/v2.0/`, and perhaps the value of `If-Match`.
    async fn send(&self, line: &str, body: Value) -> (u16, Value) {
        let words: Vec<_> = line.split(' ').collect();
        let mut request = http::Request::builder()
            .method(words[0])
            .uri(format!("/v2.0/{}", words[1]));
        for (name, value) in ["x-auth-token", "if-match"]
            .into_iter()
            .zip([&self.token.as_str()].into_iter().chain(&words[2..]))
        {
            request = request.header(name, *value);
        }
        let router = if words[1].starts_with("lbaas/") {
            &self.octavia
        } else {
            &self.router
        };
        let response = router
            .clone()
            .oneshot(request.body(Body::from(body.to_string())).unwrap())
            .await
            .unwrap();
        let status = response.status().as_u16();
        let bytes = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, serde_json::from_slice(&bytes).unwrap_or_default())
    }

    async fn ok(&self, line: &str, body: Value) -> Value {
        let (status, body) = self.send(line, body).await;
        assert!(status < 300, "{line}: {status} {body}");
        body
    }

    async fn get(&self, path: &str) -> Value {
        self.ok(&format!("GET {path}"), json!({})).await
    }

    async fn make(&self, kind: &str, body: Value) -> String {
        let made = self
            .ok(&format!("POST {}s", kind.replace('_', "-")), json!({ kind: body }))
            .await;
        made[kind]["id"].as_str().unwrap().to_owned()
    }

    /// Sends the requests of a table. A row is `STATUS TYPE METHOD PATH [BODY]`, with `-` as the type of a success, and `$name`
    /// for an id. `$name` as the type names the id in the response. A refused request must change nothing.
    async fn run(&self, ids: &mut Ids, table: &str) {
        for row in table.lines().map(str::trim).filter(|row| !row.is_empty()) {
            let row = ids
                .iter()
                .rev()
                .fold(row.to_owned(), |row, (name, id)| row.replace(name, id));
            let words: Vec<_> = row.splitn(5, ' ').collect();
            let mut body = words
                .get(4)
                .map_or(json!({}), |text| serde_json::from_str(text).expect(text));
            let kind = words[3]
                .split('/')
                .next()
                .unwrap()
                .trim_end_matches('s')
                .replace('-', "_");
            if words[3].matches('/').count() < 2 {
                body = json!({ if body.is_array() { format!("{kind}s") } else { kind.clone() }: body });
            }
            let before = self.service.current().await.unwrap().id;
            let (status, body) = self.send(&words[2..4].join(" "), body).await;
            assert_eq!(status.to_string(), words[0], "{row}: {body}");
            if words[1].starts_with('$') {
                let id = body[&kind]["id"].as_str().or(body["port_id"].as_str());
                ids.insert(words[1].to_owned(), id.unwrap().to_owned());
            } else if words[1] != "-" {
                assert_eq!(body["NeutronError"]["type"], words[1], "{row}: {body}");
                assert_eq!(self.service.current().await.unwrap().id, before, "{row}");
            }
        }
    }

    /// One resource of each kind, all connected.
    async fn topology(&self) -> Ids {
        let mut ids = Ids::new();
        let public = r#"
            201 $public POST networks {"router:external": true, "provider:network_type": "flat", "provider:physical_network": "lan"}
            201 $outside POST subnets {"network_id": "$public", "cidr": "192.0.2.0/24", "enable_dhcp": false}"#;
        self.admin().run(&mut ids, public).await;
        let own = r#"
            201 $net POST networks {"name": "secret", "tags": ["t"]}
            201 $subnet POST subnets {"network_id": "$net", "cidr": "10.0.0.0/24", "ip_version": 4}
            201 $router POST routers {"external_gateway_info": {"network_id": "$public"}}
            200 $interface PUT routers/$router/add_router_interface {"subnet_id": "$subnet"}
            201 $group POST security-groups {"name": "web"}
            201 $rule POST security-group-rules {"security_group_id": "$group", "direction": "ingress", "protocol": "TCP", "port_range_min": "22", "port_range_max": 22}
            201 $port POST ports {"network_id": "$net", "fixed_ips": [{"ip_address": "10.0.0.5"}], "security_groups": ["$group"]}
            201 $ip POST floatingips {"floating_network_id": "$public", "port_id": "$port"}"#;
        self.run(&mut ids, own).await;
        ids
    }
}

type Ids = std::collections::BTreeMap<String, String>;
