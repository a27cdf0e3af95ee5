//! STS over two accounts in memory.

mod issuer;
mod sessions;
mod web;

use std::sync::Arc;

use access_policy::{Action, Controls, Resource, authorize};
use clock::SystemRng;
use iam::query::{QueryApi, Request, Response};
use iam::session::SessionError;
use iam::{Iam, Principal};
use identity::Directory;
use serde_json::{Value, json};
use store::testing::{Cluster, Shape};

use crate::{IamApi, Sts};

const OWN: &str = "111111111111";
const OTHER: &str = "222222222222";
const ROLE: &str = "arn:aws:iam::111111111111:role/jobs/job";

struct World {
    cluster: Cluster,
    iam: Arc<Iam>,
    api: IamApi,
    root: Caller,
}

#[derive(Default)]
struct Caller {
    principal: Option<Arc<Principal>>,
    access_key: Option<String>,
}

impl World {
    /// Each account has a plain key, named by its number.
    async fn new(sts: Sts) -> Self {
        let cluster = Cluster::new(Shape::default());
        let directory = Directory::new(
            cluster.store.clone(),
            Arc::new(cluster.clock.clone()),
            Arc::new(SystemRng),
            &[1; 32],
        );
        for account in [OWN, OTHER] {
            directory.create_project(account, Some(account.into())).await.unwrap();
            directory
                .import_key(account, "", account, "first-secret")
                .await
                .unwrap();
        }
        let iam = Arc::new(Iam::new(Arc::new(directory)));
        let root = Caller {
            principal: iam.find_principal(&format!("arn:aws:iam::{OWN}:root")).await.unwrap(),
            access_key: None,
        };
        Self {
            cluster,
            api: IamApi::new(iam.clone(), sts),
            iam,
            root,
        }
    }

    async fn key(&self, access_key: &str) -> Caller {
        Caller {
            principal: Some(
                self.iam
                    .credential(access_key)
                    .await
                    .unwrap()
                    .unwrap()
                    .principal
                    .clone(),
            ),
            access_key: Some(access_key.into()),
        }
    }

    async fn session(&self, issued: &Response) -> Result<Caller, SessionError> {
        let access_key = element(issued, "AccessKeyId");
        let credential = self.iam.session(access_key, element(issued, "SessionToken")).await?;
        assert_eq!(*credential.secret, element(issued, "SecretAccessKey"));
        Ok(Caller {
            principal: Some(credential.principal.clone()),
            access_key: Some(access_key.into()),
        })
    }

    /// `text` is `ACTION&NAME=VALUE...`, not encoded.
    async fn call(&self, caller: &Caller, text: &str) -> Response {
        let pairs = text.split('&').filter(|pair| !pair.is_empty());
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or(("Action", pair)));
        let request = Request {
            principal: caller.principal.clone(),
            access_key: caller.access_key.as_deref(),
            parameters: pairs.map(|(name, value)| (name.into(), value.into())).collect(),
            request_id: "1",
            host: "",
            context: &(),
        };
        self.api.handle(request).await
    }

    async fn admin(&self, text: &str) -> Response {
        let response = self.call(&self.root, text).await;
        assert_eq!(response.status, 200, "{text}: {}", response.body);
        response
    }

    async fn create_role(&self, mut trust: Value) {
        trust["Effect"] = "Allow".into();
        let trust = json!({"Version": "2012-10-17", "Statement": trust});
        self.admin(&format!(
            "CreateRole&RoleName=job&Path=/jobs/&MaxSessionDuration=7200&AssumeRolePolicyDocument={trust}"
        ))
        .await;
    }
}

impl Caller {
    fn may(&self, action: &str) -> bool {
        let principal = self.principal.as_ref().unwrap();
        let request = access_policy::Request {
            requester: principal.requester(),
            action: Action::Other(action),
            resource: Resource::Arn(ROLE),
            context: &(),
        };
        authorize(&request, &Controls::owned_by(principal.identity.account())).is_allowed()
    }
}

fn element<'a>(response: &'a Response, name: &str) -> &'a str {
    let (_, rest) = response.body.split_once(&format!("<{name}>")).expect(&response.body);
    rest.split_once(&format!("</{name}>")).unwrap().0
}
