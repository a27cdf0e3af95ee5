//! The IAM API over a cluster in memory.

mod entities;
mod permissions;

use std::sync::Arc;

use access_policy::{Controls, Resource, S3Action, authorize};
use clock::SeededRng;
use iam::query::{QueryApi, Request, Response};
use iam::{Iam, Principal};
use identity::Directory;
use identity::registry::Owner;
use serde_json::{Value, json};
use store::testing::Cluster;

use crate::{IamApi, Sts};

const ACCOUNT: &str = "111122223333";
const OWN: &str = "arn:aws:iam::111122223333";
const AWS: &str = "arn:aws:iam::aws:policy";

struct World {
    api: IamApi,
    /// Another process than the API's.
    iam: Iam,
    root: String,
    _cluster: Cluster,
}

impl World {
    async fn start() -> Self {
        let cluster = Cluster::default();
        let process = |seed| {
            let (clock, rng) = (Arc::new(cluster.clock.clone()), Arc::new(SeededRng::new(seed)));
            Iam::new(Arc::new(Directory::new(cluster.store.clone(), clock, rng, &[1; 32])))
        };
        let mut world = Self {
            api: IamApi::new(Arc::new(process(1)), Sts::default()),
            iam: process(2),
            root: String::new(),
            _cluster: cluster,
        };
        world.root = world.account(ACCOUNT).await;
        world
    }

    /// Creates a project, and returns a root key.
    async fn account(&self, id: &str) -> String {
        let directory = self.iam.directory();
        directory.create_project(id, Some(id.into())).await.unwrap();
        let owner = Owner {
            is_root: true,
            ..Owner::default()
        };
        directory.create_key_of(id, "", owner).await.unwrap().access_key
    }

    async fn principal(&self, key: &str) -> Option<Arc<Principal>> {
        Some(self.iam.credential(key).await.unwrap()?.principal.clone())
    }

    /// `line` is an action and its parameters, separated by spaces.
    async fn send_as(&self, principal: Option<Arc<Principal>>, key: &str, line: &str) -> Response {
        let pairs = line
            .split(' ')
            .map(|word| word.split_once('=').unwrap_or(("Action", word)));
        let parameters = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        self.api
            .handle(Request {
                principal,
                access_key: Some(key),
                parameters,
                request_id: "id",
                host: "",
                context: &(),
            })
            .await
    }

    async fn send(&self, key: &str, line: &str) -> Response {
        self.send_as(self.principal(key).await, key, line).await
    }

    /// Sends each line, and expects success or the error code after ` -> `. Returns the last body.
    async fn run_as(&self, key: &str, script: &str) -> String {
        let mut body = String::new();
        for line in script.lines().map(str::trim) {
            let (line, error) = line
                .split_once(" -> ")
                .map_or((line, None), |(line, code)| (line, Some(code)));
            let response = self.send(key, line).await;
            assert_eq!(response.error, error, "{line:.300}: {}", response.body);
            body = response.body;
        }
        body
    }

    async fn run(&self, script: &str) -> String {
        self.run_as(&self.root, script).await
    }

    /// Creates a user, and returns a key.
    async fn user(&self, name: &str) -> String {
        let body = self
            .run(&format!("CreateUser UserName={name}\nCreateAccessKey UserName={name}"))
            .await;
        texts(&body, "AccessKeyId")[0].to_owned()
    }

    /// Whether a key may read and write an object of its account: `rw`, `r-`, `-w`, `--` or `invalid`.
    async fn access(&self, key: &str) -> String {
        self.principal(key)
            .await
            .map_or("invalid".into(), |principal| access(&principal))
    }
}

fn access(principal: &Principal) -> String {
    let letters = [(S3Action::GetObject, 'r'), (S3Action::PutObject, 'w')].map(|(action, letter)| {
        let request = access_policy::Request {
            requester: principal.requester(),
            action: action.into(),
            resource: Resource::Object { bucket: "b", key: "k" },
            context: &(),
        };
        let allowed = authorize(&request, &Controls::owned_by(principal.identity.account())).is_allowed();
        if allowed { letter } else { '-' }
    });
    letters.iter().collect()
}

fn texts<'a>(body: &'a str, element: &str) -> Vec<&'a str> {
    body.split(&format!("<{element}>"))
        .skip(1)
        .filter_map(|rest| rest.split('<').next())
        .collect()
}

fn document(statements: Value) -> String {
    json!({ "Version": "2012-10-17", "Statement": statements }).to_string()
}

fn policy(effect: &str, action: &str) -> String {
    document(json!({ "Effect": effect, "Action": action, "Resource": "*" }))
}

fn trusting(principal: &str) -> String {
    document(json!({ "Effect": "Allow", "Action": "sts:AssumeRole", "Principal": { "AWS": principal } }))
}
