//! The API over a cluster in memory. It has no hosts: `tests/machines` has the cases that need one.

mod networks;
mod queries;
mod rights;
mod tags;
mod volumes;

use std::collections::BTreeMap;
use std::sync::Arc;

use access_policy::{AccountNumber, IdentityKind, Policy, PolicyKind};
use clock::SeededRng;
use compute::{CatalogUnavailable, Compute, ImageCatalog, ImageFacts, ImageTicket, SnapshotImage};
use iam::query::{QueryApi, Request, Response};
use iam::{Iam, Principal};
use identity::token::{AuthMethod, TokenContext};
use identity::{Identity, IdentityOptions};
use openstack::testing::within;
use openstack::{Local, LocalRequest, Refusal, Service};
use parking_lot::Mutex;
use serde_json::{Value, json};
use store::testing::Cluster;
use uuid::Uuid;

use crate::{Ec2, Services};

/// Says of every image that it boots.
struct AnyImage;

#[async_trait::async_trait]
impl ImageCatalog for AnyImage {
    async fn show(&self, id: Uuid, _: &TokenContext) -> Result<Option<ImageFacts>, CatalogUnavailable> {
        Ok(Some(ImageFacts {
            id,
            active: true,
            disk_format: "raw".into(),
            container_format: "bare".into(),
            bytes: 4096,
            virtual_bytes: None,
            digest: "0".repeat(128),
            min_disk_gib: 0,
            min_memory_mib: 0,
            properties: BTreeMap::new(),
        }))
    }

    fn ticket(&self, _: Uuid, _: &str) -> ImageTicket {
        unreachable!("there is no host")
    }

    async fn create_snapshot(&self, _: &SnapshotImage) -> Result<(), Refusal> {
        unreachable!("EC2 creates no images")
    }

    async fn activate_empty(&self, _: Uuid) -> Result<(), Refusal> {
        unreachable!("EC2 creates no images")
    }

    async fn settle_snapshot(&self, _: Uuid) -> Result<(), Refusal> {
        unreachable!("EC2 creates no images")
    }

    fn upload_ticket(&self, _: Uuid, _: &str) -> ImageTicket {
        unreachable!("there is no host")
    }

    async fn send(
        &self,
        _: std::sync::Arc<TokenContext>,
        _: &str,
        _: openstack::LocalRequest<'_>,
    ) -> Result<serde_json::Value, openstack::Refusal> {
        Err(openstack::Refusal::NotFound("These images have no API.".into()))
    }

    fn url(&self) -> &str {
        ""
    }
}

fn principal(project: &str, kind: IdentityKind) -> Principal {
    let account = AccountNumber::new(project.as_bytes()[0].into()).unwrap();
    Principal {
        identity: access_policy::Identity {
            account_id: project.into(),
            account_number: Some(account),
            kind,
            ..Default::default()
        },
        project: project.into(),
        display_name: project.into(),
        account,
        token: None,
        session: None,
    }
}

fn root(project: &str) -> Principal {
    principal(project, IdentityKind::Root)
}

/// An IAM user of the project `p`.
fn user(statements: Value) -> Principal {
    let mut user = principal("p", IdentityKind::User);
    let text = json!({ "Version": "2012-10-17", "Statement": statements }).to_string();
    user.identity
        .policies
        .push(Arc::new(Policy::parse(&text, PolicyKind::Identity).unwrap()));
    user
}

fn allow(action: &str, resource: &str) -> Value {
    json!({ "Effect": "Allow", "Action": action, "Resource": resource })
}

/// A Keystone user's key.
fn keystone(project: &str, roles: &[&str]) -> Principal {
    let token = TokenContext {
        methods: vec![AuthMethod::Ec2credential],
        admin_project: roles.contains(&"admin"),
        ..TokenContext::vouched("ann", within(project), roles)
    };
    Principal {
        token: Some(Arc::new(token)),
        ..principal(project, IdentityKind::Member)
    }
}

/// A request of an OpenStack API, by an administrator in a project.
async fn openstack<S: Service>(service: &Arc<S>, project: &str, route: &str, body: Value) -> Uuid {
    let local = Local {
        service: service.clone(),
        caller: keystone(project, &["admin", "member", "reader"]).token.unwrap(),
        request_id: "id".into(),
        headers: &[],
    };
    let request = LocalRequest {
        route,
        body,
        ..LocalRequest::default()
    };
    let response = local.send(request).await.unwrap();
    let inner = response.as_object().unwrap().values().next().unwrap();
    response["id"]
        .as_str()
        .or(inner["id"].as_str())
        .unwrap()
        .parse()
        .unwrap()
}

fn texts<'a>(body: &'a str, element: &str) -> Vec<&'a str> {
    let starts = body.split(&format!("<{element}>")).skip(1).collect::<Vec<_>>();
    starts.into_iter().map(|rest| rest.split('<').next().unwrap()).collect()
}

struct World {
    ec2: Ec2,
    cluster: Cluster,
    /// What `$name` stands for in requests.
    names: Mutex<BTreeMap<String, String>>,
}

impl World {
    /// With an external network, and a private image `$ami` of the project `p`.
    async fn new() -> Self {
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
        let images = Arc::new(glance::Images::new(
            store.clone(),
            identity.clone(),
            clock.clone(),
            rng.clone(),
            Default::default(),
        ));
        let volumes = Arc::new(volume::Volumes::new(
            store.clone(),
            images.clone(),
            identity.clone(),
            clock.clone(),
            rng.clone(),
        ));
        let compute = Compute::new(
            store.clone(),
            Arc::new(AnyImage),
            identity.clone(),
            clock.clone(),
            rng.clone(),
            Default::default(),
        );
        let compute = Arc::new(compute.with_volumes(volumes.clone()));

        let public = json!({ "name": "public", "router:external": true, "provider:network_type": "flat", "provider:physical_network": "lan" });
        let public = openstack(
            compute.networking(),
            "admin",
            "POST /v2.0/networks",
            json!({ "network": public }),
        )
        .await;
        let subnet = json!({ "subnet": { "network_id": public, "cidr": "192.0.2.0/24", "ip_version": 4, "enable_dhcp": false } });
        openstack(compute.networking(), "admin", "POST /v2.0/subnets", subnet).await;
        let image =
            json!({ "name": "tiny", "disk_format": "raw", "container_format": "bare", "visibility": "private" });
        let image = openstack(&images, "p", "POST /v2/images", image).await;
        let data = futures::stream::iter([Ok(vec![0; 4096].into())]);
        images.write_data(image, 4096, Box::pin(data)).await.unwrap();

        let ec2 = Ec2::new(Services {
            iam: Arc::new(Iam::new(identity.directory())),
            region: "r".into(),
            public_url: None,
            compute,
            volumes,
            images,
            clock,
            rng,
        });
        let world = Self {
            ec2,
            cluster,
            names: Mutex::default(),
        };
        world.name("$ami", "ami", image);
        world
    }

    fn name(&self, name: &str, prefix: &str, id: Uuid) {
        self.names
            .lock()
            .insert(name.into(), format!("{prefix}-{}", id.simple()));
    }

    fn uuid(&self, name: &str) -> Uuid {
        self.expand(name).split_once('-').unwrap().1.parse().unwrap()
    }

    fn expand(&self, text: &str) -> String {
        self.names
            .lock()
            .iter()
            .rev()
            .fold(text.to_owned(), |text, (name, id)| text.replace(name, id))
    }

    /// Adds `$vm`, which has failed for lack of a host, `$vpc`, `$subnet`, and the free port `$eni`.
    async fn with_server(self) -> Self {
        self.run("DescribeSubnets -> $subnet=subnetId -> $vpc=vpcId").await;
        let compute = &self.ec2.services.compute;
        let server = json!({ "server": { "name": "vm", "imageRef": self.uuid("$ami"), "flavorRef": "1" } });
        self.name("$vm", "i", openstack(compute, "p", "POST /v2.1/servers", server).await);
        let port = json!({ "port": { "network_id": self.uuid("$vpc") } });
        self.name(
            "$eni",
            "eni",
            openstack(compute.networking(), "p", "POST /v2.0/ports", port).await,
        );
        self
    }

    /// `line` is an action and its parameters, separated by spaces.
    async fn send(&self, who: &Principal, line: &str) -> Response {
        let line = self.expand(line);
        let pairs = line
            .split_whitespace()
            .map(|word| word.split_once('=').unwrap_or(("Action", word)));
        let request = Request {
            principal: Some(Arc::new(who.clone())),
            access_key: Some("key"),
            parameters: pairs.map(|(name, value)| (name.into(), value.into())).collect(),
            host: "h:8788",
            request_id: "id",
            context: &(),
        };
        self.ec2.handle(request).await
    }

    /// Each line is a request that must succeed. After ` -> ` follow: the error code that it must get instead;
    /// `$name=element` to keep a value; or `element=a,b` for all the values of an element, in any order.
    async fn run_as(&self, who: &Principal, script: &str) {
        for line in script.trim().lines().map(str::trim) {
            let mut parts = line.split(" -> ");
            let response = self.send(who, parts.next().unwrap()).await;
            let (checks, code): (Vec<_>, Vec<_>) = parts.partition(|part| part.contains('='));
            assert_eq!(response.error, code.first().copied(), "{line:.300}: {}", response.body);
            for (name, value) in checks.iter().filter_map(|check| check.split_once('=')) {
                if name.starts_with('$') {
                    self.names
                        .lock()
                        .insert(name.into(), texts(&response.body, value)[0].into());
                    continue;
                }
                let value = self.expand(value);
                let mut sides = [texts(&response.body, name), value.split_terminator(',').collect()];
                sides.iter_mut().for_each(|side| side.sort_unstable());
                assert_eq!(sides[0], sides[1], "{line}: {}", response.body);
            }
        }
    }

    async fn run(&self, script: &str) {
        self.run_as(&root("p"), script).await;
    }
}
