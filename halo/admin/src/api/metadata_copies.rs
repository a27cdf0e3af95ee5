//! Endpoints that show and set how many voters every shard has.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use http::StatusCode;
use node::health::{self, Answers, Placement};
use node::metadata_copies::{self, Copies, Facts, Refusal};
use node::shard::{RESTORED_KEY, RESTORED_TABLE};
use serde::{Deserialize, Serialize};
use ts_rs::TS;

use super::handlers::{Answer, Parts};
use super::refusal::{ApiError, Document};
use super::{cluster, evidence};

const RESPONSE_MAX: Duration = Duration::from_secs(5);

/// `GET /v1/metadata/copies`
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MetadataCopies {
    /// How many voters every shard should have.
    pub copies: usize,
    /// How many shards there are.
    pub shards: usize,
    /// How many of them have that number.
    pub shards_done: usize,
    /// How many nodes can vote.
    pub eligible_nodes: usize,
}

/// `POST /v1/metadata/copies`
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
#[serde(deny_unknown_fields)]
pub struct NewCopies {
    /// 3 or 5.
    pub copies: usize,
    /// Do not wait for a drain or an earlier change.
    #[serde(default)]
    pub force: bool,
}

pub(super) async fn show(State(parts): Parts) -> Answer<MetadataCopies> {
    cluster(&parts)?;
    let answers = evidence::gather(&parts).await;
    Ok(Json(progress(&answers, known(&answers)?)))
}

pub(super) async fn set(State(parts): Parts, Document(new): Document<NewCopies>) -> Answer<MetadataCopies> {
    let client = cluster(&parts)?;
    // First, so that one of two concurrent changes fails.
    let (wanted, unchanged) = metadata_copies::read(client, RESPONSE_MAX).await?;
    let is_upgraded = node::work::apply_version::is_upgraded(client).await?;
    let restored = client.record(RESTORED_TABLE, RESTORED_KEY, RESPONSE_MAX).await?;
    let answers = evidence::gather(&parts).await;
    let copies = Copies {
        wanted,
        ..known(&answers)?
    };
    let before = progress(&answers, copies);
    let drains = |disk: &Placement| disk.weight == 0.0 && disk.partitions + disk.partitions_before > 0;
    let facts = Facts {
        copies,
        is_changing: before.shards_done < before.shards,
        is_upgraded,
        is_restoring: restored.is_some(),
        is_draining: answers.placement.iter().any(drains),
    };
    facts.check(new.copies, new.force).map_err(|refusal| {
        let status = match refusal {
            Refusal::Number(_) => StatusCode::BAD_REQUEST,
            _ => StatusCode::CONFLICT,
        };
        ApiError::new(status, refusal.to_string())
    })?;
    if new.copies != wanted {
        metadata_copies::write(client, new.copies, unchanged, RESPONSE_MAX).await?;
    }
    let wanted = new.copies;
    Ok(Json(progress(&answers, Copies { wanted, ..copies })))
}

fn known(answers: &Answers) -> Result<Copies, ApiError> {
    let why = "the system shard did not respond, or there is no ring yet: see `halo admin status`";
    answers
        .copies
        .ok_or_else(|| ApiError::new(StatusCode::SERVICE_UNAVAILABLE, why))
}

fn progress(answers: &Answers, copies: Copies) -> MetadataCopies {
    let shards = health::status(answers).shards;
    let done = shards.iter().filter(|shard| shard.members.len() == copies.wanted);
    MetadataCopies {
        copies: copies.wanted,
        shards: shards.len(),
        shards_done: done.count(),
        eligible_nodes: copies.eligible_nodes,
    }
}
