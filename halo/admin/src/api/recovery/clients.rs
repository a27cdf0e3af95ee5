//! Refuses clients before a recovery, and admits them after a restore or a recovery.

use std::net::IpAddr;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use client::ClusterClient;
use halo_cli::terminal;
use http::StatusCode;
use ids::ShardId;
use node::health::ProblemLine;
use node::shard::RecoveryPlan;
use node::work::admitted_clients::{self, Admitted};
use node::work::passes::{Passes, RestoreCheck};
use node::work::restore_check;
use serde::{Deserialize, Serialize};

use super::{ACCEPT_MAX, Answer, Parts};
use crate::api::cluster;
use crate::api::model::DoneLine;
use crate::api::refusal::{ApiError, Document};

const ADDRESSES_MAX: usize = 256;
/// A process notices within 10 s that the system shard is down, and ends its requests 10 s later. The rest is a margin.
pub const DRAIN: Duration = Duration::from_secs(30);

/// `POST /v1/metadata/admit`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Admit {
    /// The only addresses to serve.
    #[serde(default)]
    pub from: Vec<IpAddr>,
    /// Instead of `from`.
    #[serde(default)]
    pub all: bool,
}

pub(in crate::api) async fn admit(State(parts): Parts, Document(wanted): Document<Admit>) -> Answer {
    let (admitted, done) = match (wanted.all, wanted.from.len()) {
        (true, 0) => (Admitted::All, "all clients are served again"),
        (false, 1..=ADDRESSES_MAX) => (
            Admitted::Only(wanted.from.iter().map(IpAddr::to_canonical).collect()),
            "only the named addresses are served; when you are done, run `halo admin metadata admit --all`",
        ),
        _ => {
            let sentence = format!("give either `all`, or 1 to {ADDRESSES_MAX} addresses in `from`");
            return Err(ApiError::new(StatusCode::BAD_REQUEST, sentence));
        }
    };
    let client = cluster(&parts)?;
    restore_check::begin(client, ACCEPT_MAX).await?;
    let done = match admitted_clients::admit(client, admitted, ACCEPT_MAX).await? {
        true => done,
        false => "nothing was changed: all clients are served already",
    };
    Ok(Json(DoneLine { done: done.to_owned() }))
}

/// Returns when no request waits for the plan's shards any more. It would be served from their earlier state.
pub(super) async fn keep_out(client: &ClusterClient, plan: &RecoveryPlan) -> Result<(), ApiError> {
    // Without the system shard, the processes refuse clients by themselves.
    if plan.shards.iter().all(|one| one.shard != ShardId::SYSTEM) {
        let failed = |error| {
            let sentence = format!(
                "no shard was recovered, because the system shard did not store that clients are refused ({error}): \
                 fix what `halo admin status` reports about that shard, then run the command again"
            );
            ApiError::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
        };
        admitted_clients::refuse_all(client, ACCEPT_MAX).await.map_err(failed)?;
    }
    tokio::time::sleep(DRAIN).await;
    Ok(())
}

pub(in crate::api) fn problem(passes: &Passes) -> Option<ProblemLine> {
    let cause = match passes.restore {
        RestoreCheck::Running { backup_ms, .. } | RestoreCheck::Ended { backup_ms, .. } => format!(
            "the metadata went back in time: repeat the revocations and locks that \
             `halo admin audit --last 100000 --since {}` shows on each node, then run",
            terminal::date(backup_ms)
        ),
        RestoreCheck::None => "a recovery has begun: finish it, or if the lost nodes have returned, run".to_owned(),
    };
    passes.timeline_switch.refuses_clients.then(|| ProblemLine {
        kind: "clients_refused".to_owned(),
        sentence: format!(
            "clients are refused, and their rules and schedules are paused, because {cause} `halo admin metadata admit --all`"
        ),
    })
}
