//! The admin API of one process: health, metrics, status, keys, buckets, devices.
//!
//! All endpoints are listed in one table, [`routes`]. Their request and response types are in [`model`] and in the module of
//! each topic. The types that `halo up` also uses are in `halo_cli::admin_documents`.
//!
//! A request carries either the cluster's admin token (`Authorization: Bearer`) or an administrator's token (`X-Auth-Token`),
//! and the identity service's policy table authorizes it. The API listens on loopback only, because tokens are sent unencrypted
//! (SEC-1). Because it is local, health and metrics need no token. Any process can respond for the whole cluster. Errors have
//! the form `{"error": "a sentence"}`.
//!
//! Knows: the interfaces of the cluster's components. Must not know: their implementation.

pub mod access;
mod apply;
mod auditing;
mod authorize;
pub(crate) mod backup_locations;
pub(crate) mod billing;
mod cache;
mod certificates;
pub mod classes;
pub(crate) mod copies;
pub(crate) mod deliveries;
mod disks;
pub(crate) mod doctor_vm;
pub mod encryption;
pub(crate) mod endpoints;
mod evidence;
mod handlers;
mod health;
pub(crate) mod host_contacts;
pub mod hosts;
mod identity_admin;
pub(crate) mod import_users;
pub(crate) mod imports;
pub(crate) mod invitations;
pub(crate) mod leftovers;
pub mod lifecycle;
pub(crate) mod maintenance;
pub mod metadata_copies;
pub mod model;
pub mod nodes;
mod openstack_apis;
mod overview;
pub mod policies;
mod public_network;
pub mod quota;
pub mod recovery;
mod refusal;
mod repairs;
pub mod ring_model;
mod rings;
mod routes;
pub(crate) mod shard_count;
pub(crate) mod sso;
pub mod stopping;
#[cfg(test)]
pub(crate) mod tests;
#[cfg(test)]
mod typescript;
mod upgrade;
mod uploads;
pub mod volumes;

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use audit::AuditLog;
use client::ClusterClient;
use clock::{Rng, WallClock};
use halo_cli::secret::Secret;
use http::StatusCode;
use identity::token::TokenSource;
use identity::{Directory, Identity};
use ids::{ClusterId, DeviceId, NodeId};
use store::{Planes, Store};
use tokio::net::TcpListener;
use wire::WireError;
use wire::admin::AdminCall;
use wire::status::{NodeDetails, NodeStatus};

use self::certificates::ReloadCertificates;
use self::refusal::ApiError;
use crate::monitoring::Monitoring;
pub use routes::{ROUTES, Route, health_router, overview_router, router};

/// The largest request body; all of ours are small documents.
const BODY_BYTES_MAX: usize = 64 * 1024;
/// The largest request body with a ring in it, in hex.
const RING_BYTES_MAX: usize = 64 * 1024 * 1024;
/// How long requests in progress may take at the end.
const DRAIN_MAX: Duration = Duration::from_secs(5);

/// What the cluster's nodes can be asked for and told, as far as operators need it.
#[async_trait]
pub trait Operator: Send + Sync + 'static {
    /// What every node says of itself, or why it does not.
    async fn answers(&self) -> BTreeMap<NodeId, Result<NodeStatus, WireError>>;

    /// As [`Self::answers`], in sentences.
    async fn reports(&self) -> BTreeMap<NodeId, Result<NodeStatus, String>> {
        let answers = self.answers().await.into_iter();
        answers
            .map(|(node, said)| (node, said.map_err(|error| error.to_string())))
            .collect()
    }

    /// What the nodes know beside that. A node of an earlier release does not say, and is there with nothing; one that did
    /// not answer is absent.
    async fn details(&self) -> BTreeMap<NodeId, Option<NodeDetails>> {
        BTreeMap::new()
    }

    /// What the node in this process says of itself; nothing when there is none.
    async fn own_report(&self) -> Option<NodeStatus>;

    /// Has one node do something; answers with its sentence.
    async fn tell(&self, node: NodeId, call: &AdminCall, longest: Duration) -> Result<String, String>;

    /// The whole cluster, for what is asked of its shards; nothing in tests of single answers.
    fn cluster(&self) -> Option<&ClusterClient> {
        None
    }

    /// Has other devices stand in for one that failed, or takes it back.
    async fn device_failed(&self, device: DeviceId, failed: bool) -> Result<recovery::DeviceChanged, String>;

    /// Throws away a device's index and builds it anew from the segments; answers with a sentence.
    async fn rebuild_index(&self, device: DeviceId) -> Result<String, String>;

    /// Lets the collector remove more unreferenced blobs from a device than it would without asking (DUR-3).
    async fn approve_orphans(&self, device: DeviceId) -> Result<String, String>;
}

/// Whether a process serves.
#[async_trait]
pub trait Readiness: Send + Sync + 'static {
    /// Why it does not; nothing when it does.
    async fn missing(&self) -> Option<String>;

    /// What is worth knowing although it serves.
    fn remark(&self) -> Option<String> {
        None
    }
}

/// What the API is made of.
pub struct AdminParts {
    /// The cluster.
    pub cluster: ClusterId,
    /// This process, as the status names it.
    pub process: String,
    /// The bearer token.
    pub token: Secret,
    /// Shards, for their own numbers.
    pub planes: Planes,
    /// Buckets and objects.
    pub store: Store,
    /// Projects and keys.
    pub directory: Arc<Directory>,
    /// Users, tokens, roles.
    pub identity: Arc<Identity>,
    /// Accounts, IAM users and roles.
    pub iam: Arc<iam::Iam>,
    /// VM hosts; nothing in tests of other subjects.
    pub compute: Option<hosts::HostParts>,
    /// Volumes; likewise.
    pub volumes: Option<Arc<volumes::VolumeParts>>,
    /// Who judges tokens: identity.
    pub tokens: Arc<dyn TokenSource>,
    /// Nodes.
    pub operator: Arc<dyn Operator>,
    /// Whether this process serves.
    pub readiness: Arc<dyn Readiness>,
    /// This process's metrics.
    pub monitoring: Monitoring,
    /// This process's certificates.
    pub reload_certificates: ReloadCertificates,
    /// The settings of new buckets, if this process is a proxy.
    pub new_buckets: Option<proxy::rules::access::NewBuckets>,
    /// What became of this process's declarations.
    pub declarations: crate::declarations::Outcome,
    /// Where browsers reach this process's console.
    pub console_url: Option<String>,
    /// Where changes are recorded.
    pub audit: AuditLog,
    /// The time.
    pub clock: Arc<dyn WallClock>,
    /// Request ids.
    pub rng: Arc<dyn Rng>,
}

impl AdminParts {
    fn usage(&self) -> usage::Usage {
        usage::Usage::new(
            self.store.clone(),
            self.directory.clone(),
            self.clock.clone(),
            self.rng.clone(),
        )
    }

    fn transfer(&self) -> transfer::Transfer {
        transfer::Transfer::new(
            self.store.clone(),
            self.directory.clone(),
            self.clock.clone(),
            self.rng.clone(),
        )
    }
}

/// The client of all nodes.
fn cluster(parts: &AdminParts) -> Result<&ClusterClient, ApiError> {
    let none = || ApiError::new(StatusCode::SERVICE_UNAVAILABLE, "this process cannot reach the cluster");
    parts.operator.cluster().ok_or_else(none)
}

/// Serves on `listener` until `shutdown` ends.
///
/// # Errors
/// When the listener fails.
pub async fn serve(
    listener: TcpListener,
    parts: Arc<AdminParts>,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> std::io::Result<()> {
    let (told, tell) = tokio::sync::oneshot::channel::<()>();
    let ending = async move {
        shutdown.await;
        drop(told);
    };
    let service = routes::router(parts).into_make_service_with_connect_info::<SocketAddr>();
    let serving = axum::serve(listener, service).with_graceful_shutdown(ending);
    tokio::select! {
        ended = serving => ended,
        // A client that keeps its connection open must not keep the process.
        () = async { let _ = tell.await; tokio::time::sleep(DRAIN_MAX).await } => Ok(()),
    }
}

/// Binds the address; its errors name it.
///
/// # Errors
/// With the address in the sentence.
pub async fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let named = |error: std::io::Error| std::io::Error::new(error.kind(), format!("admin API on {address}: {error}"));
    TcpListener::bind(address).await.map_err(named)
}
