//! Keeps clients out after a restore or a recovery, and pauses the tasks that follow their settings, until the operator admits them.

use client::ClusterClient;
use http_server::{Gate, GateState, HeaderCase};
use node::work::admitted_clients::{self, Admitted};
use serde_json::json;
use tokio::sync::watch;

/// Where the compute and image ports serve VM hosts, whose keys have their own confirmation.
pub(super) const HOST_PATHS: &[&str] = &["/agent/v1/", "/export/v1/", "/hosts/images/"];

/// Which clients this process serves.
#[derive(Clone, Default)]
pub(super) struct ClientGate {
    /// Unknown while the system shard is unavailable.
    state: watch::Sender<GateState>,
    passes_in_outage: Option<fn(&str) -> bool>,
}

impl ClientGate {
    /// Keeps the state current until the future is dropped.
    pub(super) async fn follow(self, client: ClusterClient) {
        admitted_clients::follow(client, Box::new(move |admitted| self.set(admitted))).await;
    }

    fn set(&self, admitted: Option<Admitted>) {
        let state = match admitted {
            None => GateState::Unknown,
            Some(Admitted::All) => GateState::Open,
            Some(Admitted::Only(addresses)) => GateState::Only(addresses),
        };
        self.state
            .send_if_modified(|known| std::mem::replace(known, state.clone()) != state);
    }

    /// The same gate, except that these paths are served while the system shard is unavailable.
    pub(super) fn passing_in_outages(&self, paths: fn(&str) -> bool) -> Self {
        Self {
            state: self.state.clone(),
            passes_in_outage: Some(paths),
        }
    }

    pub(super) fn of_listener(&self, api: HeaderCase, open_paths: &'static [&'static str]) -> Gate {
        let refusal: fn(&str) -> _ = match api {
            HeaderCase::Aws => |sentence| {
                let body = format!("<Error><Code>ServiceUnavailable</Code><Message>{sentence}</Message></Error>");
                ("application/xml", body)
            },
            HeaderCase::Swift => |sentence| ("text/plain; charset=utf-8", sentence.to_owned()),
            HeaderCase::OpenStack => |sentence| {
                let error = json!({ "code": 503, "title": "Service Unavailable", "message": sentence });
                ("application/json", json!({ "error": error }).to_string())
            },
        };
        Gate {
            state: self.state.subscribe(),
            open_paths,
            passes_in_outage: self.passes_in_outage.unwrap_or(|_| false),
            refusal,
        }
    }

    /// Runs a task only while all clients are served: a restore also brings back removed rules, and drops later locks.
    pub(super) async fn while_open<F: Future<Output = ()>>(self, task: impl Fn() -> F) {
        let mut state = self.state.subscribe();
        while state.wait_for(|state| *state == GateState::Open).await.is_ok() {
            let closed = async { drop(state.wait_for(|state| *state != GateState::Open).await) };
            tokio::select! {
                () = task() => return,
                () = closed => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn lock_1_a_task_runs_only_while_all_clients_are_served() {
        let (gate, runs) = (ClientGate::default(), Arc::new(()));
        let mut task = Box::pin(gate.clone().while_open(|| {
            let running = runs.clone();
            std::future::pending::<()>().map(move |()| drop(running))
        }));
        let closed = || GateState::Only([].into());
        for state in [GateState::Unknown, closed(), GateState::Open, closed(), GateState::Open] {
            gate.state.send_replace(state.clone());
            assert!(futures::poll!(&mut task).is_pending());
            assert_eq!(Arc::strong_count(&runs) == 2, state == GateState::Open, "{state:?}");
        }
    }
}
