//! `halo kubernetes`: what a pod of the Helm chart's cluster runs besides `halo server`. `docs/design/kubernetes.md` has the design.
//!
//! ```text
//! prepare   init container   gets the node's id from the cluster's Secret, checks the claims, and writes /etc/halo
//! sidecar   container        sets the cluster up, adds disks, removes drained nodes, renews the certificate, delays the stop
//! ```
//! Only the chart calls these commands, so they may change together with it.
//!
//! Knows: the pod's folders, and Kubernetes's API. Must not know: how a node stores data.

mod api;
mod claims;
mod node_files;
mod prepare;
mod sidecar;
mod spec;
mod state;
#[cfg(test)]
mod state_tests;
mod stopping;

use anyhow::Context;
use clap::Subcommand;
use halo_cli::admin_client::AdminClient;
use halo_cli::admin_documents::DeclarationsStatus;
use halo_cli::terminal;

use self::api::Kubernetes;
use self::spec::Spec;
use crate::up::signals::EndSignals;

/// The commands of the Helm chart's pods.
#[derive(Subcommand, Clone, Copy, Debug)]
pub enum Task {
    /// Write this pod's configuration.
    Prepare,
    /// Keep this pod's node in step with its StatefulSet.
    Sidecar,
}

/// The pod in which this process runs.
struct Pod {
    name: String,
    spec: Spec,
    kubernetes: Kubernetes,
}

/// Runs `halo kubernetes`.
///
/// # Errors
/// With a sentence for the pod's log.
pub fn run(task: Task) -> anyhow::Result<()> {
    halo_cli::small_runtime()?.block_on(execute(task))
}

async fn execute(task: Task) -> anyhow::Result<()> {
    let mut signals = EndSignals::listen()?;
    let spec = Spec::read()?;
    let pod = Pod {
        name: variable("POD_NAME")?,
        kubernetes: Kubernetes::of_pod(&spec)?,
        spec,
    };
    match task {
        Task::Prepare => tokio::select! {
            prepared = prepare::run(&pod) => prepared,
            () = signals.any() => anyhow::bail!("the pod was stopped"),
        },
        Task::Sidecar => sidecar::run(&pod, &mut signals).await,
    }
}

fn variable(name: &str) -> anyhow::Result<String> {
    std::env::var(name).with_context(|| format!("{name} is not set: this command is for the pods of the Helm chart"))
}

/// Whether this pod's node responds. The endpoint needs no other node.
async fn is_running(admin: &AdminClient) -> bool {
    admin.get::<DeclarationsStatus>("/v1/declarations").await.is_ok()
}

/// Logs a sentence unless it repeats the last one.
#[derive(Default)]
struct Log(String);

impl Log {
    fn say(&mut self, sentence: String) {
        if sentence != self.0 && !sentence.is_empty() {
            terminal::note(&sentence);
        }
        self.0 = sentence;
    }
}
