//! Drains, balancing, and restarts after a host's loss.

use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::{Path, State};
use compute::maintenance::{BalanceRequest, BalanceStatus, DrainRequest, DrainStatus, RestartChange, RestartStatus};
use http::StatusCode;
use node::health::ProblemLine;

use super::handlers::{Answer, Parts};
use super::hosts::{HostParts, HostView, compute};
use super::refusal::{ApiError, Document};

/// The status of restarts reads every server, so it is kept for this many times as long as it took.
const KEPT_FACTOR: u32 = 50;

pub(super) async fn drain(
    State(parts): Parts,
    Path(name): Path<String>,
    Document(request): Document<DrainRequest>,
) -> Answer<DrainStatus> {
    Ok(Json(compute(&parts).await?.drain(&name, request).await?))
}

pub(super) async fn drain_status(State(parts): Parts, Path(name): Path<String>) -> Answer<DrainStatus> {
    Ok(Json(compute(&parts).await?.drain_status(&name).await?))
}

pub(super) async fn cancel_drain(State(parts): Parts, Path(name): Path<String>) -> Result<StatusCode, ApiError> {
    compute(&parts).await?.cancel_drain(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn balance(State(parts): Parts, Document(request): Document<BalanceRequest>) -> Answer<BalanceStatus> {
    Ok(Json(compute(&parts).await?.balance(request).await?))
}

pub(super) async fn balance_status(parts: Parts) -> Answer<BalanceStatus> {
    balance(parts, Document(BalanceRequest::default())).await
}

pub(super) async fn set_restart(parts: Parts, Document(change): Document<RestartChange>) -> Answer<RestartStatus> {
    compute(&parts).await?.set_restart(change).await?;
    restart_status(parts).await
}

pub(super) async fn restart_status(State(parts): Parts) -> Answer<RestartStatus> {
    Ok(Json(compute(&parts).await?.restart_status().await?))
}

impl HostParts {
    /// Problems and warnings for `halo admin status`.
    pub(super) async fn restart_problems(&self) -> (Vec<ProblemLine>, Vec<ProblemLine>) {
        let (begun, kept) = (Instant::now(), self.restarts.lock().clone());
        if let Some((_, status)) = kept.filter(|(until, _)| begun < *until) {
            return problems(&status);
        }
        let status = self.service.restart_status().await.unwrap_or_default();
        *self.restarts.lock() = Some((
            Instant::now() + (begun.elapsed() * KEPT_FACTOR).min(Duration::from_secs(60)),
            status.clone(),
        ));
        problems(&status)
    }
}

fn line(kind: &str, hosts: &[String], sentence: impl FnOnce(String) -> String) -> Option<ProblemLine> {
    (!hosts.is_empty()).then(|| ProblemLine {
        kind: kind.to_owned(),
        sentence: sentence(hosts.join(", ")),
    })
}

pub(crate) fn problems(status: &RestartStatus) -> (Vec<ProblemLine>, Vec<ProblemLine>) {
    let undecided = line("hosts_silent", &status.undecided, |hosts| {
        format!(
            "too many hosts are silent for their VMs to restart automatically: {hosts}; check the network, or confirm each loss with \
            `openstack compute service set --down HOST nova-compute`"
        )
    });
    let stranded = line("vms_stranded", &status.lost, |hosts| {
        format!(
            "lost hosts ({hosts}) have VMs that cannot restart elsewhere; `halo admin compute ha` lists them with the reasons"
        )
    });
    let not_absorbed = line("host_loss_not_absorbed", &status.not_absorbed, |hosts| {
        format!(
            "after the loss of one of these hosts, not all its protected VMs would fit elsewhere: {hosts}; add or enable a host"
        )
    });
    (
        undecided
            .into_iter()
            .chain(stranded.filter(|_| !status.stranded.is_empty()))
            .collect(),
        Vec::from_iter(not_absorbed),
    )
}

pub(super) fn old_agents(hosts: &[HostView]) -> Option<ProblemLine> {
    let is_old = |host: &&HostView| {
        host.capacity.is_some()
            && !host
                .features
                .iter()
                .any(|feature| feature == compute_protocol::migration::FEATURE)
    };
    line(
        "agents_outdated",
        &Vec::from_iter(hosts.iter().filter(is_old).map(|host| host.name.clone())),
        |hosts| {
            format!(
                "the VMs of these hosts can neither migrate live nor restart automatically: {hosts}; upgrade and restart their halo-agent"
            )
        },
    )
}
