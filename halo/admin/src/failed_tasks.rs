//! Failing background tasks of every process in the cluster. Each process publishes its own in the
//! [shared cache](crate::shared_cache), so the status also covers processes without the storage role.
//!
//! ```text
//! {"process": "node 1", "restarting": [TASK], "stopped": [TASK]}
//! ```

use std::sync::Arc;
use std::time::Duration;

use client::ClusterClient;
use serde::{Deserialize, Serialize};
use tasks::{Report, State};

use crate::api::AdminParts;
use crate::shared_cache;

const PREFIX: &str = "tasks/1/";
const INTERVAL: Duration = Duration::from_secs(2);
/// How long the report of a process that has exited remains.
const KEEP: Duration = Duration::from_secs(30);

#[derive(Serialize, Deserialize)]
struct Failures {
    process: String,
    restarting: Vec<String>,
    stopped: Vec<String>,
}

impl Failures {
    fn new(process: &str, reports: &[Report]) -> Self {
        let in_state = |state| {
            let found = reports.iter().filter(|report| report.state == state);
            found.map(|report| report.task.clone()).collect()
        };
        Self {
            process: process.to_owned(),
            restarting: in_state(State::Restarting),
            stopped: in_state(State::Stopped),
        }
    }

    fn sentences(&self) -> Vec<String> {
        let process = &self.process;
        let stopped = named(&self.stopped).map(|tasks| {
            format!("{tasks} on {process} stopped after a panic: restart that process, and report the panic in its log as a bug")
        });
        let restarting = named(&self.restarting).map(|tasks| {
            format!(
                "{tasks} on {process} panicked: restarts are automatic, and this problem ends after {} minutes without a \
                 panic; report the panic in that process's log as a bug",
                tasks::RECOVERED_AFTER.as_secs() / 60
            )
        });
        stopped.into_iter().chain(restarting).collect()
    }

    async fn put(&self, client: &ClusterClient) {
        if let Ok(json) = serde_json::to_string(self) {
            shared_cache::put(client, &format!("{PREFIX}{}", self.process), json, KEEP).await;
        }
    }
}

fn named(tasks: &[String]) -> Option<String> {
    let quoted = tasks.iter().map(|task| format!("`{task}`"));
    (!tasks.is_empty()).then(|| node::health::named("the background task", "the background tasks", quoted))
}

/// Publishes this process's failing tasks for as long as it runs.
pub async fn publish(parts: Arc<AdminParts>) {
    if let Some(client) = parts.operator.cluster() {
        publish_as(client, &parts.process).await;
    }
}

async fn publish_as(client: &ClusterClient, process: &str) {
    // The first report replaces that of this process's previous run.
    let mut was_failing = true;
    loop {
        let failures = Failures::new(process, &tasks::reports());
        let is_failing = !failures.sentences().is_empty();
        if is_failing || was_failing {
            failures.put(client).await;
        }
        was_failing = is_failing;
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The sentences for the status. Those about `process`, which is this one, need no other node.
pub(crate) async fn sentences(client: Option<&ClusterClient>, process: &str) -> Vec<String> {
    let mut all: Vec<Failures> = match client {
        Some(client) => shared_cache::list(client, PREFIX).await,
        None => Vec::new(),
    };
    all.retain(|failures| failures.process != process);
    all.push(Failures::new(process, &tasks::reports()));
    all.iter().flat_map(Failures::sentences).collect()
}

#[cfg(test)]
mod tests {
    use clock::{SystemClock, SystemRng};
    use ids::{ClusterId, NodeId};
    use node::{NodeConfig, StorageNode};

    use super::*;

    #[test]
    fn the_status_names_the_process_its_tasks_and_the_fix() {
        let report = |task: &str, state| Report {
            task: task.to_owned(),
            panics: 1,
            state,
        };
        let mut reports = vec![report("scrub", State::Recovered)];
        assert_eq!(Failures::new("node 2", &reports).sentences(), [""; 0]);
        reports.extend(["a", "b"].map(|task| report(task, State::Restarting)));
        reports.push(report("Raft", State::Stopped));
        let said = Failures::new("node 2", &reports).sentences();
        assert!(said[0].starts_with("the background task `Raft` on node 2 stopped after a panic: restart that"));
        assert!(said[1].starts_with("the background tasks `a`, `b` on node 2 panicked"));
    }

    #[tokio::test]
    async fn a_loop_that_panics_in_one_process_is_in_the_status_of_another_until_it_restarts() {
        let folder = tempfile::tempdir().unwrap();
        let secret = wire::Secret::new(b"the secret of a test's own cluster").unwrap();
        let mut config = NodeConfig::new(ClusterId(1), NodeId(1), folder.path().join("metadata"), secret);
        (config.founders, config.shards.key_shards) = (Some([NodeId(1)].into()), 1);
        let node = StorageNode::start(config, Arc::new(SystemClock), Arc::new(SystemRng));
        let node = node.await.unwrap();
        let is_reported = async || {
            let said = sentences(Some(node.client()), "node 1").await;
            said.iter()
                .any(|one| one.contains("`lifecycle`") && one.contains("on proxy-a panicked"))
        };
        tokio::select! {
            () = tasks::supervise("lifecycle", || async { panic!("at every start") }) => panic!("it was given up"),
            () = publish_as(node.client(), "proxy-a") => panic!("the reports ended"),
            () = async { while !is_reported().await { tokio::time::sleep(INTERVAL / 20).await; } } => {}
            () = tokio::time::sleep(Duration::from_secs(60)) => panic!("the status does not report it"),
        }
        let own = sentences(None, "proxy-a").await;
        assert!(own.iter().any(|one| one.contains("`lifecycle`")), "{own:?}");
        Failures::new("proxy-a", &[]).put(node.client()).await;
        assert!(!is_reported().await);
        node.stop().await;
    }
}
