//! The service over a cluster in memory.

mod api;
mod backups;
mod damage;
mod lists;
mod races;
mod remedies;
mod rights;
mod transfers;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::{Body, to_bytes};
use clock::SeededRng;
use glance::{Images, ImagesOptions};
use identity::registry::tables::{PROJECTS, SERVICES};
use identity::token::TokenContext;
use identity::{Identity, IdentityOptions};
use openstack::testing::{PROJECT, callers, within};
use parking_lot::Mutex;
use serde_json::{Value, json};
use store::testing::Cluster;
use tower::ServiceExt;
use uuid::Uuid;
use volume_disk::Disk;

use crate::quota::SERVICE;
use crate::{Volume, Volumes, names};

pub(crate) struct World {
    pub(crate) cluster: Cluster,
    pub(crate) service: Arc<Volumes>,
    router: axum::Router,
    guest: Arc<backups::Guest>,
    /// What `$name` stands for in requests.
    ids: Mutex<BTreeMap<String, String>>,
}

impl World {
    pub(crate) async fn new() -> Self {
        let cluster = Cluster::default();
        let (store, clock, rng) = (
            &cluster.store,
            Arc::new(cluster.clock.clone()),
            Arc::new(SeededRng::new(7)),
        );
        let identity = Arc::new(Identity::new(
            store.clone(),
            clock.clone(),
            rng.clone(),
            &[1; 32],
            IdentityOptions::default(),
        ));
        for (table, id) in [(PROJECTS, PROJECT), (SERVICES, SERVICE)] {
            identity.records().put(table, id, &json!({ "type": id })).await.unwrap();
        }
        let images = Images::new(
            store.clone(),
            identity.clone(),
            clock.clone(),
            rng.clone(),
            ImagesOptions::default(),
        );
        let service = Arc::new(Volumes::new(
            store.clone(),
            Arc::new(images),
            identity,
            clock,
            rng.clone(),
        ));
        let admin = TokenContext {
            admin_project: true,
            ..TokenContext::vouched("admin", within("admin"), &["admin", "member", "reader"])
        };
        let kit = openstack::Kit {
            tokens: Arc::new(callers().0.with("admin", admin)),
            rng,
            public_url: Some("http://h".into()),
            https: false,
            running: tokio_util::task::TaskTracker::new(),
        };
        Self {
            cluster,
            router: crate::router(service.clone(), kit),
            service,
            guest: Arc::default(),
            ids: Mutex::new(
                [
                    ("$project".into(), PROJECT.into()),
                    ("$server".into(), backups::SERVER.to_string()),
                ]
                .into(),
            ),
        }
    }

    fn expand(&self, text: &str) -> String {
        self.ids
            .lock()
            .iter()
            .rev()
            .fold(text.to_owned(), |text, (name, id)| text.replace(name, id))
    }

    pub(crate) fn id(&self, name: &str) -> Uuid {
        self.expand(name).parse().unwrap()
    }

    /// `who` is `TOKEN[@VERSION]`, and `request` is `METHOD PATH [BODY]`.
    async fn send(&self, who: &str, request: &str) -> (u16, Value) {
        let (token, version) = who.split_once('@').unwrap_or((who, "3.59"));
        let request = self.expand(request);
        let mut words = request.splitn(3, ' ');
        let request = http::Request::builder()
            .method(words.next().unwrap())
            .uri(format!("/v3{}", words.next().unwrap()))
            .header("x-auth-token", token)
            .header("openstack-api-version", format!("volume {version}"))
            .body(Body::from(words.next().unwrap_or_default().to_owned()));
        let response = self.router.clone().oneshot(request.unwrap()).await.unwrap();
        let status = response.status().as_u16();
        let bytes = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, serde_json::from_slice(&bytes).unwrap_or_default())
    }

    /// Each line is `STATUS WHO REQUEST`, then `-> $name` to keep the new id, or `-> TEXT` for each text the response must contain.
    pub(crate) async fn run(&self, script: &str) {
        for line in script.trim().lines().map(str::trim) {
            let mut parts = line.split(" -> ");
            let words: Vec<_> = parts.next().unwrap().splitn(3, ' ').collect();
            let (status, body) = self.send(words[1], words[2]).await;
            assert_eq!(status.to_string(), words[0], "{line}: {body}");
            for part in parts {
                if part.starts_with('$') {
                    let id = body.as_object().unwrap().values().next().unwrap()["id"]
                        .as_str()
                        .unwrap();
                    self.ids.lock().insert(part.to_owned(), id.to_owned());
                } else {
                    assert!(
                        body.to_string().contains(&self.expand(part)),
                        "{line}: no {part} in {body}"
                    );
                }
            }
        }
    }

    pub(crate) async fn volume(&self, name: &str) -> Volume {
        self.service.volume(self.id(name)).await.unwrap().unwrap()
    }

    pub(crate) async fn open(&self, name: &str) -> Disk {
        let (disks, id) = (&self.service.disks, self.volume(name).await.disk);
        disks.open(id, disks.info(id).await.unwrap().epoch).await.unwrap()
    }

    async fn assert_no_records(&self) {
        self.service.ledger.forget_holdings(u64::MAX).await.unwrap();
        let records = self.service.ledger.all(b"", 100).await.unwrap();
        let names = records.iter().filter(|(name, _)| name != names::TYPES);
        let names: Vec<_> = names.map(|(name, _)| String::from_utf8_lossy(name)).collect();
        assert!(names.is_empty(), "{names:?}");
    }
}

pub(crate) fn block(byte: u8) -> bytes::Bytes {
    vec![byte; 4096].into()
}
