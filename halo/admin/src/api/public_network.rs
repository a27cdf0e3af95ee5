//! Creates the external network of `halo up`, which has the admin token but perhaps no valid password any more.
//!
//! The requests go through the Network API inside this process, so they are checked like an administrator's.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::{Json, Router};
use halo_cli::admin_documents::{NewPublicNetwork, PublicSubnet};
use http::{Method, Request, StatusCode};
use identity::token::{ROLE_ADMIN, ROLE_MEMBER, ROLE_READER, Scope, StaticTokens, TokenContext};
use serde_json::{Value, json};
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};
use super::{AdminParts, hosts};

const NAME: &str = "public";
/// The user, and also the token: the router has no listener.
const OPERATOR: &str = "operator";
const RESPONSE_BYTES_MAX: usize = 16 << 20;

/// Creates what is missing of the network and its subnet.
pub(super) async fn ensure(State(parts): Parts, Document(wanted): Document<NewPublicNetwork>) -> Answer<PublicSubnet> {
    let api = NetworkApi::of(&parts).await?;
    let listed = api.get("networks?router:external=true").await?;
    let external = listed["networks"].as_array().map_or(&[][..], Vec::as_slice);
    let is_ours = |network: &&Value| network["provider:physical_network"] == wanted.physical_network;
    let network = match external.iter().find(is_ours) {
        Some(network) => network.clone(),
        None if external.is_empty() && wanted.cidr.is_some() => {
            let network = json!({
                "name": NAME,
                "project_id": parts.directory.project_meant(&wanted.project).await?,
                "router:external": true,
                "is_default": true,
                "provider:network_type": "flat",
                "provider:physical_network": wanted.physical_network,
            });
            api.create("network", network).await?
        }
        None => return Ok(Json(PublicSubnet::default())),
    };
    let subnet = match (network["subnets"][0].as_str(), wanted.cidr) {
        (Some(id), _) => api.get(&format!("subnets/{id}")).await?["subnet"].take(),
        (None, Some(cidr)) => {
            let subnet = json!({
                "name": NAME,
                "project_id": network["project_id"],
                "network_id": network["id"],
                "ip_version": 4,
                "cidr": cidr,
                "enable_dhcp": false,
            });
            api.create("subnet", subnet).await?
        }
        (None, None) => return Ok(Json(PublicSubnet::default())),
    };
    serde_json::from_value(subnet).map(Json).map_err(internal)
}

struct NetworkApi(Router);

impl NetworkApi {
    async fn of(parts: &AdminParts) -> Result<Self, ApiError> {
        let operator = TokenContext::vouched(OPERATOR, Scope::System, &[ROLE_ADMIN, ROLE_MEMBER, ROLE_READER]);
        let kit = openstack::Kit {
            tokens: Arc::new(StaticTokens::default().with(OPERATOR, operator)),
            rng: parts.rng.clone(),
            public_url: Some("http://localhost".to_owned()),
            https: false,
            running: TaskTracker::new(),
        };
        Ok(Self(compute::network_router(hosts::compute(parts).await?, kit)))
    }

    async fn get(&self, path: &str) -> Result<Value, ApiError> {
        self.send(Method::GET, path, Body::empty()).await
    }

    async fn create(&self, kind: &str, fields: Value) -> Result<Value, ApiError> {
        let body = json!({ kind: fields }).to_string();
        Ok(self.send(Method::POST, &format!("{kind}s"), body.into()).await?[kind].take())
    }

    async fn send(&self, method: Method, path: &str, body: Body) -> Result<Value, ApiError> {
        let request = Request::builder()
            .method(method)
            .uri(format!("/v2.0/{path}"))
            .header("x-auth-token", OPERATOR)
            .header("content-type", "application/json");
        let Ok(response) = self.0.clone().oneshot(request.body(body).map_err(internal)?).await;
        let status = response.status();
        let body = to_bytes(response.into_body(), RESPONSE_BYTES_MAX).await;
        let body: Value = serde_json::from_slice(&body.map_err(internal)?).map_err(internal)?;
        if status.is_success() {
            return Ok(body);
        }
        let message = body["NeutronError"]["message"].as_str();
        Err(ApiError::new(status, message.unwrap_or(status.as_str())))
    }
}

fn internal(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string())
}
