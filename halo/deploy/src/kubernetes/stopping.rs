//! Delays the stop of a pod until the other nodes can do without it. Pods take turns, since two may ask at the same moment.

use std::time::{Duration, Instant};

use anyhow::Context;
use clock::{SystemClock, WallClock};
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::admin_documents::MayStop;
use halo_cli::{sentence, terminal};
use halo_config::load::load;
use http::StatusCode;

use super::api::{is_token_valid, status_of};
use super::node_files::{self, CONFIG};
use super::{Log, Pod, is_running};

/// An operator creates this file to end the wait. The kubelet does not shorten a grace period that has begun.
const STOP_NOW: &str = "stop-now";
const ADVICE: &str = "If another pod is broken, delete that one: it starts with the newest values";
const PAUSE: Duration = Duration::from_secs(1);
/// A node that was allowed to stop has stopped after this time, so `may-stop` knows of it.
const TURN: Duration = Duration::from_secs(60);

/// Returns once the node may stop. The pod's grace period limits the wait.
pub(super) async fn wait(pod: &Pod, admin: &AdminClient) -> anyhow::Result<()> {
    let config = load(&node_files::path(CONFIG), std::env::vars())?.config;
    let node = config.storage.context("the pod has no node")?.node;
    let (mut log, mut turn) = (Log::default(), Turns::default());
    while !node_files::path(STOP_NOW).exists() && !is_cluster_stopping(pod).await {
        match against_stopping(pod, admin, node, &mut turn).await {
            Some(why) => log.say(format!("node {node} must keep running: {why}. {ADVICE}")),
            None => break,
        }
        tokio::time::sleep(PAUSE).await;
    }
    terminal::note(format!("node {node} stops"));
    Ok(())
}

/// An uninstall also deletes the service account and the nodes' Service. The deletion of a namespace waits for its pods first.
async fn is_cluster_stopping(pod: &Pod) -> bool {
    let is_stopping = match pod.kubernetes.stateful_set().await {
        Ok(set) => set.replicas == 0 || set.is_deleted,
        Err(error) => {
            is_account_deleted(status_of(&error), is_token_valid(SystemClock.now_ms()))
                && tokio::net::lookup_host((pod.spec.domain.as_str(), 0)).await.is_err()
        }
    };
    is_stopping || pod.kubernetes.is_namespace_deleted().await
}

/// A 403 may be a changed role, and a 404 a StatefulSet that was deleted without its pods.
fn is_account_deleted(status: Option<StatusCode>, is_token_valid: bool) -> bool {
    status == Some(StatusCode::UNAUTHORIZED) && is_token_valid
}

/// The other pod that has the turn, and since when this pod has seen that. No other pod's clock is needed.
#[derive(Default)]
struct Turns(Option<(String, Instant)>);

impl Turns {
    fn must_wait_for(&mut self, other: Option<String>, now: Instant) -> Option<&str> {
        self.0.take_if(|(seen, _)| Some(&*seen) != other.as_ref());
        let (other, since) = self.0.get_or_insert((other?, now));
        (now - *since < TURN).then_some(other.as_str())
    }
}

async fn against_stopping(pod: &Pod, admin: &AdminClient, node: u64, turn: &mut Turns) -> Option<String> {
    // Read before the question, so that saving it fails if another pod has got its turn since.
    let saved = pod.kubernetes.load().await;
    match admin.get::<MayStop>(&format!("/v1/nodes/{node}/may-stop")).await {
        Ok(response) if response.may_stop => {}
        Ok(response) => return Some(response.reasons.join("; ")),
        Err(AdminError::NotReachable { .. }) if !is_running(admin).await => return None,
        // The cluster does not know the node, or has removed it.
        Err(AdminError::Refused { status, .. }) if [StatusCode::NOT_FOUND, StatusCode::CONFLICT].contains(&status) => {
            return None;
        }
        Err(error) => return Some(error.to_string()),
    }
    let mut saved = match saved.and_then(|saved| saved.state.planned().map(drop).map(|()| saved)) {
        Ok(saved) => saved,
        Err(error) => return Some(sentence(&error)),
    };
    let other = saved.state.stopping.replace(pod.name.clone());
    if let Some(other) = turn.must_wait_for(other.filter(|other| *other != pod.name), Instant::now()) {
        return Some(format!("{other} is stopping"));
    }
    match pod.kubernetes.save(saved).await {
        Ok(true) => None,
        Ok(false) => Some("another pod may be stopping".to_owned()),
        Err(error) => Some(sentence(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expired_token_or_a_failing_api_is_no_uninstall() {
        assert!(is_account_deleted(Some(StatusCode::UNAUTHORIZED), true));
        assert!(!is_account_deleted(Some(StatusCode::UNAUTHORIZED), false) && !is_account_deleted(None, true));
        for status in [
            StatusCode::SERVICE_UNAVAILABLE,
            StatusCode::FORBIDDEN,
            StatusCode::NOT_FOUND,
        ] {
            assert!(!is_account_deleted(Some(status), true));
        }
    }

    #[test]
    fn each_other_pod_gets_a_whole_turn() {
        let (mut turns, begun, pod) = (Turns::default(), Instant::now(), |name: &str| Some(name.to_owned()));
        assert_eq!(turns.must_wait_for(pod("a"), begun), Some("a"));
        assert_eq!(turns.must_wait_for(pod("b"), begun + TURN), Some("b"));
        assert_eq!(turns.must_wait_for(pod("b"), begun + 2 * TURN), None);
        assert_eq!(turns.must_wait_for(None, begun), None);
    }
}
