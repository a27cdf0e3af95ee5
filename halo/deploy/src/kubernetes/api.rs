//! The few requests that a pod sends to Kubernetes's API, with its service account.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD as BASE64, URL_SAFE_NO_PAD};
use halo_cli::secret::Secret;
use http::{Method, Request, StatusCode, header};
use http_client::{Server, Trust};
use serde_json::{Value, json};

use super::spec::Spec;
use super::state::State;
use super::variable;
use crate::cluster::hosts::with_port;

const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const RESPONSE_MAX: Duration = Duration::from_secs(10);
/// How far the API server's clock may be ahead.
const CLOCK_MARGIN_S: u64 = 300;
/// Above Kubernetes's limit for an object.
const BODY_BYTES_MAX: usize = 4 << 20;
/// Each conflict means that another pod has changed the Secret.
const ATTEMPTS_MAX: usize = 200;

pub(super) struct Kubernetes {
    server: Server,
    secret: String,
    /// Paths in the API.
    namespace: String,
    secrets: String,
    stateful_set: String,
}

#[derive(Debug, thiserror::Error)]
#[error("Kubernetes's API returned {status}: {message}")]
pub(super) struct Refused {
    pub(super) status: StatusCode,
    message: String,
}

/// The cluster's state, and the Secret that it was read from, if that exists.
pub(super) struct Saved {
    pub(super) state: State,
    secret: Option<Value>,
}

pub(super) struct StatefulSet {
    pub(super) replicas: usize,
    /// Every pod is ready, and has the newest values.
    pub(super) is_rolled_out: bool,
    /// Together with its pods.
    pub(super) is_deleted: bool,
}

impl Kubernetes {
    pub(super) fn of_pod(spec: &Spec) -> anyhow::Result<Self> {
        let (host, port) = (
            variable("KUBERNETES_SERVICE_HOST")?,
            variable("KUBERNETES_SERVICE_PORT")?,
        );
        let trust = Trust::load(Some(&Path::new(ACCOUNT).join("ca.crt")))?;
        let namespace = variable("POD_NAMESPACE")?;
        Ok(Self {
            server: Server::new(&with_port(&host, port.parse()?), Some(trust))?,
            secret: spec.secret.clone(),
            namespace: format!("/api/v1/namespaces/{namespace}"),
            secrets: format!("/api/v1/namespaces/{namespace}/secrets"),
            stateful_set: format!(
                "/apis/apps/v1/namespaces/{namespace}/statefulsets/{}",
                spec.stateful_set
            ),
        })
    }

    pub(super) async fn load(&self) -> anyhow::Result<Saved> {
        let secret = match self.get(&format!("{}/{}", self.secrets, self.secret)).await {
            Err(error) if status_of(&error) == Some(StatusCode::NOT_FOUND) => None,
            found => Some(found?),
        };
        let mut files = BTreeMap::new();
        for (name, text) in secret.iter().flat_map(|secret| secret["data"].as_object()).flatten() {
            files.insert(name.clone(), BASE64.decode(text.as_str().unwrap_or_default())?);
        }
        let state = match secret {
            Some(_) => State::read(files).with_context(|| format!("cannot use the Secret {}", self.secret))?,
            None => State::default(),
        };
        Ok(Saved { state, secret })
    }

    /// False if another pod has changed the Secret since it was loaded.
    pub(super) async fn save(&self, saved: Saved) -> anyhow::Result<bool> {
        let (method, path) = match saved.secret {
            Some(_) => (Method::PUT, format!("{}/{}", self.secrets, self.secret)),
            None => (Method::POST, self.secrets.clone()),
        };
        // It gets no labels, so that no tool takes it for a part of the release and deletes it.
        let new = || json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": self.secret } });
        let mut secret = saved.secret.unwrap_or_else(new);
        let files = saved.state.into_files()?.into_iter();
        secret["data"] = files.map(|(name, bytes)| (name, BASE64.encode(bytes))).collect();
        match self.send(method, &path, secret.to_string()).await {
            Err(error) if status_of(&error) == Some(StatusCode::CONFLICT) => Ok(false),
            sent => sent.map(|_| true),
        }
    }

    /// Changes the state. Nothing is saved if `change` fails or changes nothing.
    pub(super) async fn change(&self, change: impl Fn(&mut State) -> anyhow::Result<()>) -> anyhow::Result<State> {
        for _ in 0..ATTEMPTS_MAX {
            let mut saved = self.load().await?;
            let before = saved.state.clone();
            change(&mut saved.state)?;
            let after = saved.state.clone();
            if after == before || self.save(saved).await? {
                return Ok(after);
            }
        }
        anyhow::bail!("other pods keep changing the Secret {}", self.secret)
    }

    pub(super) async fn stateful_set(&self) -> anyhow::Result<StatefulSet> {
        let set = self.get(&self.stateful_set).await?;
        let (replicas, status) = (&set["spec"]["replicas"], &set["status"]);
        let mut finalizers = set["metadata"]["finalizers"].as_array().into_iter().flatten();
        Ok(StatefulSet {
            replicas: replicas
                .as_u64()
                .context("the StatefulSet has no replicas")?
                .try_into()?,
            is_rolled_out: status["observedGeneration"] == set["metadata"]["generation"]
                && ["replicas", "readyReplicas", "updatedReplicas"]
                    .iter()
                    .all(|count| status[count] == *replicas),
            is_deleted: !set["metadata"]["deletionTimestamp"].is_null()
                && finalizers.any(|name| name == "foregroundDeletion"),
        })
    }

    pub(super) async fn is_namespace_deleted(&self) -> bool {
        let found = self.get(&self.namespace).await;
        found.is_ok_and(|namespace| !namespace["metadata"]["deletionTimestamp"].is_null())
    }

    pub(super) async fn label_of_node(&self, node: &str, label: &str) -> anyhow::Result<String> {
        let found = self.get(&format!("/api/v1/nodes/{node}")).await?;
        let value = found["metadata"]["labels"][label].as_str().map(str::to_owned);
        value.with_context(|| {
            format!("the Kubernetes node {node} has no label {label}: add it, or unset cluster.zoneLabel")
        })
    }

    async fn get(&self, path: &str) -> anyhow::Result<Value> {
        self.send(Method::GET, path, String::new()).await
    }

    async fn send(&self, method: Method, path: &str, body: String) -> anyhow::Result<Value> {
        // The kubelet rotates it.
        let token = Secret::read(&Path::new(ACCOUNT).join("token"))?;
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(header::AUTHORIZATION, format!("Bearer {}", token.reveal()))
            .header(header::CONTENT_TYPE, "application/json")
            .body(body)?;
        let response = tokio::time::timeout(RESPONSE_MAX, self.server.fetch(request, BODY_BYTES_MAX)).await;
        let response = response.context("Kubernetes's API does not respond")??;
        let (status, document) = (response.status(), serde_json::from_slice::<Value>(response.body()));
        if status.is_success() {
            return Ok(document?);
        }
        let message = document.unwrap_or_default()["message"]
            .as_str()
            .unwrap_or_default()
            .to_owned();
        Err(Refused { status, message }.into())
    }
}

/// The kubelet does not renew the token of a pod that is terminating.
pub(super) fn is_token_valid(now_ms: u64) -> bool {
    let expiry_s = || {
        let token = Secret::read(&Path::new(ACCOUNT).join("token")).ok()?;
        let claims = URL_SAFE_NO_PAD.decode(token.reveal().split('.').nth(1)?).ok()?;
        serde_json::from_slice::<Value>(&claims).ok()?["exp"].as_u64()
    };
    expiry_s().is_some_and(|expiry_s| expiry_s > now_ms / 1000 + CLOCK_MARGIN_S)
}

pub(super) fn status_of(error: &anyhow::Error) -> Option<StatusCode> {
    error.downcast_ref::<Refused>().map(|refused| refused.status)
}
