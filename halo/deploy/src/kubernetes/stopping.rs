//! Delays the stop of a pod until the other nodes can do without it. Pods take turns, since two may ask at the same moment.

use std::time::{Duration, Instant};

use anyhow::Context;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::{sentence, terminal};
use halo_config::load::load;
use http::StatusCode;
use serde::Deserialize;

use super::api::status_of;
use super::node_files::{self, CONFIG};
use super::{Log, Pod};

const PAUSE: Duration = Duration::from_secs(1);
/// A node that was allowed to stop has stopped after this time, so `may-stop` knows of it.
const TURN: Duration = Duration::from_secs(60);

#[derive(Deserialize)]
struct MayStop {
    may_stop: bool,
    reasons: Vec<String>,
}

/// Returns once the node may stop. The pod's grace period limits the wait.
pub(super) async fn wait(pod: &Pod, admin: &AdminClient) -> anyhow::Result<()> {
    let config = load(&node_files::path(CONFIG), std::env::vars())?.config;
    let node = config.storage.context("the pod has no node")?.node;
    let (mut log, mut turn) = (Log::default(), None);
    while !is_cluster_stopping(pod).await {
        match against_stopping(pod, admin, node, &mut turn).await {
            Some(why) => log.say(format!("node {node} must keep running: {why}")),
            None => break,
        }
        tokio::time::sleep(PAUSE).await;
    }
    terminal::note(format!("node {node} stops"));
    Ok(())
}

/// An uninstall also deletes the service account and its role.
async fn is_cluster_stopping(pod: &Pod) -> bool {
    let gone = [StatusCode::NOT_FOUND, StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN];
    match pod.kubernetes.stateful_set().await {
        Ok(set) => set.replicas == 0 || set.is_deleted,
        Err(error) => status_of(&error).is_some_and(|status| gone.contains(&status)),
    }
}

/// `turn` is the pod whose turn it is, and since when this pod has seen that.
async fn against_stopping(
    pod: &Pod,
    admin: &AdminClient,
    node: u64,
    turn: &mut Option<(String, Instant)>,
) -> Option<String> {
    // Read before the question, so that saving it fails if another pod has got its turn since.
    let saved = pod
        .kubernetes
        .load()
        .await
        .ok()
        .filter(|saved| saved.state.plan.is_some());
    match admin.get::<MayStop>(&format!("/v1/nodes/{node}/may-stop")).await {
        Ok(response) if response.may_stop => {}
        Ok(response) => return Some(response.reasons.join("; ")),
        Err(AdminError::NotReachable { .. }) if !is_listening(admin).await => return None,
        // The cluster does not know the node, or has removed it.
        Err(AdminError::Refused { status, .. }) if [StatusCode::NOT_FOUND, StatusCode::CONFLICT].contains(&status) => {
            return None;
        }
        Err(error) => return Some(error.to_string()),
    }
    // Without Kubernetes's API, no upgrade or eviction stops another pod.
    let mut saved = saved?;
    let other = saved.state.stopping.replace(pod.name.clone());
    turn.take_if(|(seen, _)| Some(&*seen) != other.as_ref());
    if let Some(other) = other.filter(|other| *other != pod.name) {
        let (other, since) = turn.get_or_insert((other, Instant::now()));
        if since.elapsed() < TURN {
            return Some(format!("{other} is stopping"));
        }
    }
    match pod.kubernetes.save(saved).await {
        Ok(true) => None,
        Ok(false) => Some("another pod may be stopping".to_owned()),
        Err(error) => Some(sentence(&error)),
    }
}

/// `may-stop` can time out on a node that runs.
async fn is_listening(admin: &AdminClient) -> bool {
    admin.get::<serde_json::Value>("/v1/declarations").await.is_ok()
}
