//! Endpoints that show and raise the number of key shards.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use client::ClusterClient;
use http::StatusCode;
use node::key_shards::{self, Refusal};
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use super::cluster;
use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};

const RESPONSE_MAX: Duration = Duration::from_secs(5);

/// `GET /v1/shards/count`
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyShards {
    /// How many there are, besides the system shard.
    pub key_shards: u64,
    /// How many of them take buckets.
    pub ready: u64,
}

/// `POST /v1/shards/count`
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
#[serde(deny_unknown_fields)]
pub struct NewKeyShards {
    /// How many there are to be.
    pub key_shards: u64,
}

pub(super) async fn show(State(parts): Parts) -> Answer<KeyShards> {
    count(cluster(&parts)?).await
}

pub(super) async fn set(State(parts): Parts, Document(new): Document<NewKeyShards>) -> Answer<KeyShards> {
    let client = cluster(&parts)?;
    let added = key_shards::add(client, new.key_shards, parts.clock.now_ms()).await;
    added.map_err(|refusal| match refusal {
        Refusal::Record(error) => error.into(),
        Refusal::TooMany | Refusal::Fewer(_) => ApiError::new(StatusCode::BAD_REQUEST, refusal.to_string()),
        _ => ApiError::new(StatusCode::CONFLICT, refusal.to_string()),
    })?;
    count(client).await
}

async fn count(client: &ClusterClient) -> Answer<KeyShards> {
    let (layout, _) = client.read_layout(RESPONSE_MAX).await?;
    Ok(Json(KeyShards {
        key_shards: layout.shards.count,
        ready: layout.ready(),
    }))
}
