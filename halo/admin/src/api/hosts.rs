//! VM hosts. Every process lists them and their problems; changes need the role `compute`, whose processes the agents poll.

use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Path, State};
use compute::{Compute, Confirmed, HostError, HostInfo, Live};
use compute_protocol::join::{Token, URLS_MAX};
pub use halo_cli::admin_documents::{HostView, LiveFigures, NewHost, Resources};
use halo_config::{Config, Role};
use http::StatusCode;
use node::health::ProblemLine;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::handlers::{Answer, Parts};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};
use super::{AdminParts, host_contacts};

/// Leaves room for the rest of a token.
const CA_BYTES_MAX: usize = 32 * 1024;

/// The compute service, and how this process serves it.
pub struct HostParts {
    pub(super) service: Arc<Compute>,
    pub(super) config: Arc<Config>,
    /// With the time until which it is used.
    pub(super) restarts: parking_lot::Mutex<Option<(std::time::Instant, compute::maintenance::RestartStatus)>>,
}

impl HostParts {
    /// For a process with this configuration.
    #[must_use]
    pub fn new(service: Arc<Compute>, config: &Config) -> Self {
        Self {
            service,
            config: Arc::new(config.clone()),
            restarts: parking_lot::Mutex::default(),
        }
    }
}

/// `POST /v1/compute/tokens`
#[derive(Serialize, Deserialize)]
pub struct NewHostToken {
    /// The host's name.
    pub name: String,
    /// Whether the host may exist.
    #[serde(default)]
    pub replace: bool,
    /// The CAs that the host is to trust, as PEM, instead of those that this process knows.
    pub ca: Option<String>,
}

/// Its response.
#[derive(Serialize, Deserialize)]
pub struct HostToken {
    /// The host's name.
    pub host: String,
    /// The input of `halo-agent join`.
    pub token: String,
    /// When the token expires.
    pub expires_ms: u64,
    /// What to run on the host.
    pub command: String,
}

/// All hosts, by name.
pub(super) async fn list(State(parts): Parts) -> Answer<Vec<HostView>> {
    let Some(HostParts { service, config, .. }) = &parts.compute else {
        return Ok(Json(Vec::new()));
    };
    if config.has(Role::Compute) {
        service.refresh_hosts().await;
    }
    let mut hosts: Vec<_> = service.list_hosts().await?.into_iter().map(view).collect();
    let needs_report = !config.has(Role::Compute) && hosts.iter().any(|host| host.capacity.is_some());
    if needs_report && host_contacts::complete(&parts, &mut hosts).await.is_empty() {
        let sentence = "no compute process reports which hosts are up: check that one is running, and retry";
        return Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, sentence));
    }
    Ok(Json(hosts))
}

/// The hosts as this process sees them; none without the compute role, or while the records are unavailable.
pub(super) async fn own_view(parts: &AdminParts) -> Option<Vec<HostView>> {
    let compute = parts
        .compute
        .as_ref()
        .filter(|compute| compute.config.has(Role::Compute))?;
    Some(compute.service.list_hosts().await.ok()?.into_iter().map(view).collect())
}

/// Adds a host, or gives an existing one another key.
pub(super) async fn add(State(parts): Parts, Document(host): Document<NewHost>) -> Answer<DoneLine> {
    compute(&parts).await?.add_host(&host.name, &host.key_sha256).await?;
    Ok(Json(DoneLine {
        done: format!("{} may run VMs", host.name),
    }))
}

pub(super) async fn remove(State(parts): Parts, Path(name): Path<String>) -> Result<StatusCode, ApiError> {
    compute(&parts).await?.remove_host(&name).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn confirm_restore(State(parts): Parts) -> Answer<DoneLine> {
    let done = if compute(&parts).await?.confirm_restore(Confirmed::All).await? {
        "the hosts that are not forced down are trusted again, and all VMs can start once they have reported"
    } else {
        "nothing to confirm: the metadata of VMs was never restored"
    };
    Ok(Json(DoneLine { done: done.to_owned() }))
}

/// The part of accepting restored metadata that concerns VMs. Returns what to add to the response.
pub(super) async fn accept_restore(parts: &AdminParts) -> &'static str {
    match &parts.compute {
        Some(compute) if compute.service.confirm_restore(Confirmed::Stopped).await.is_err() => {
            "; stopped VMs cannot start yet, because their metadata is unavailable: run this command again"
        }
        Some(compute)
            if compute
                .service
                .awaited_hosts()
                .await
                .is_ok_and(|hosts| !hosts.is_empty()) =>
        {
            "; VMs still wait for their hosts or for `halo admin compute confirm-restore`: see `halo admin status`"
        }
        _ => "",
    }
}

pub(super) async fn token(State(parts): Parts, Document(wanted): Document<NewHostToken>) -> Answer<HostToken> {
    let HostParts { service, config, .. } = serving(&parts).await?;
    let mut urls = service.agent_urls().await?;
    urls.truncate(URLS_MAX);
    if urls.is_empty() {
        let sentence = "no compute process has an https address for agents; set compute.agent_url on each one";
        return Err(ApiError::new(StatusCode::CONFLICT, sentence));
    }
    let ca = match wanted.ca {
        Some(ca) => Some(ca),
        None => own_ca(config.clone()).await?,
    };
    if ca.as_ref().is_some_and(|ca| ca.len() > CA_BYTES_MAX) {
        let sentence = "the CA certificates exceed 32 KiB; give only the issuing root with --ca-file";
        return Err(ApiError::new(StatusCode::BAD_REQUEST, sentence));
    }
    let invitation = service.invite_host(&wanted.name, wanted.replace).await?;
    let token = Token {
        cluster: parts.cluster.to_string(),
        host: wanted.name.clone(),
        compute: urls,
        ca,
        secret: invitation.secret,
    }
    .encode();
    Ok(Json(HostToken {
        host: wanted.name,
        // echo is built into the shell, so the token appears in no process list.
        command: format!("echo {token} | sudo halo-agent join"),
        token,
        expires_ms: invitation.expires_ms,
    }))
}

async fn own_ca(config: Arc<Config>) -> Result<Option<String>, ApiError> {
    let read = tokio::task::spawn_blocking(move || config.agent_ca()).await;
    read.unwrap_or_else(|error| Err(error.into()))
        .map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, halo_cli::sentence(&error)))
}

/// What `halo admin status` says about hosts: problems, and warnings. It names an unavailable shard by itself.
pub(super) async fn problems(parts: &AdminParts) -> (Vec<ProblemLine>, Vec<ProblemLine>) {
    let Some(compute) = &parts.compute else {
        return Default::default();
    };
    let service = &compute.service;
    let (hosts, awaited, vms) = tokio::join!(service.list_hosts(), service.awaited_hosts(), service.waiting_vms());
    let (hosts, awaited) = (hosts.unwrap_or_default(), awaited.unwrap_or_default());
    let mut hosts: Vec<_> = hosts.into_iter().map(view).collect();
    let settled = host_contacts::complete(parts, &mut hosts)
        .await
        .iter()
        .any(|report| report.settled);
    let warnings = hosts.iter().filter_map(down).filter(|_| settled);
    let problems = hosts.iter().filter_map(problem).chain(starts_wait(&awaited));
    let problems = problems.chain(vms_unconfirmed(&vms.unwrap_or_default()));
    let (losses, risks) = compute.restart_problems().await;
    let trusted = match hosts.is_empty() {
        true => Vec::new(),
        false => service.networking().trusted_hosts().await.unwrap_or_default(),
    };
    (
        problems.chain(losses).collect(),
        warnings
            .chain(risks)
            .chain(trusted_as_proxies(&trusted))
            .chain(super::maintenance::old_agents(&hosts))
            .collect(),
    )
}

fn trusted_as_proxies(hosts: &[(String, Ipv4Addr)]) -> Option<ProblemLine> {
    let ((host, address), others) = hosts.split_first()?;
    let others = (!others.is_empty()).then(|| format!(" and {} more", others.len()));
    Some(ProblemLine {
        kind: "host_is_trusted_proxy".to_owned(),
        sentence: format!(
            "`trusted_proxies` includes the VM host {host} ({address}){}, whose VMs therefore reach the APIs only through a \
             reverse proxy: list only the proxies' own addresses (docs/reverse-proxy.md#with-vm-hosts)",
            others.unwrap_or_default()
        ),
    })
}

fn vms_unconfirmed(vms: &[Uuid]) -> Option<ProblemLine> {
    let vms: Vec<_> = vms.iter().map(Uuid::to_string).collect();
    (!vms.is_empty()).then(|| ProblemLine {
        kind: "vms_unconfirmed".to_owned(),
        sentence: format!(
            "VMs that have moved or were not running at the restore are waiting, among them {}: run `halo-agent stop` on every \
             host that joined after the backup, remove or force down every host that was removed after it, then run \
             `halo admin compute confirm-restore`",
            vms.join(", ")
        ),
    })
}

fn starts_wait(hosts: &[String]) -> Option<ProblemLine> {
    (!hosts.is_empty()).then(|| ProblemLine {
        kind: "hosts_awaited".to_owned(),
        sentence: format!(
            "VMs wait until these hosts are confirmed and have reported after the restore: {}; for each one that is powered off, or \
             whose key was revoked after the backup, run `openstack compute service set --down HOST nova-compute`; start the \
             others' halo-agent, run `halo-agent stop` on hosts that joined after the backup, then run \
             `halo admin compute confirm-restore`",
            hosts.join(", ")
        ),
    })
}

/// A host whose agent has never polled is still being installed.
fn down(host: &HostView) -> Option<ProblemLine> {
    (host.capacity.is_some() && !host.alive).then(|| ProblemLine {
        kind: "host_down".to_owned(),
        sentence: format!(
            "host {0} is down: check the computer and its halo-agent; if it is permanently gone, evacuate or delete its VMs and run \
             `halo admin compute remove {0}`",
            host.name
        ),
    })
}

/// What is wrong with a host's networks, and what to do.
pub(crate) fn problem(host: &HostView) -> Option<ProblemLine> {
    let name = &host.name;
    let (kind, sentence) = if host.capacity.is_some() && !host.enforces_networks {
        (
            "host_cannot_enforce_networks",
            format!(
                "host {name} cannot enforce security groups: upgrade and restart its halo-agent, and run `halo doctor` there if \
                 this remains"
            ),
        )
    } else {
        let error = host.network_error.as_ref()?.replace(char::is_control, " ");
        (
            "host_network_error",
            format!("host {name} cannot apply its networks: {error}; see its agent's log, and run `halo doctor` there"),
        )
    };
    let kind = kind.to_owned();
    Some(ProblemLine { kind, sentence })
}

fn view(host: HostInfo) -> HostView {
    let resources = |[vcpus, memory_mib, disk_gib]: [u64; 3]| Resources {
        vcpus,
        memory_mib,
        disk_gib,
    };
    let network = host
        .network
        .map(|network| (network.tunnel_address, network.physical_networks, network.error));
    let (tunnel_address, physical_networks, network_error) = network.unwrap_or_default();
    HostView {
        name: host.name,
        alive: host.alive,
        unknown: host.unknown,
        features: host.features,
        capacity: host
            .room
            .map(|room| resources([room.vcpus.into(), room.memory_mib, room.disk_gib])),
        used: resources(host.used),
        enforces_networks: host.enforces_networks,
        tunnel_address,
        physical_networks,
        network_error,
        zone: host.zone,
        disabled: host.disabled,
        disabled_reason: host.disabled_reason,
        forced_down: host.forced_down,
        draining: host.draining,
        lost: host.lost,
        live: host.live.map(figures),
    }
}

fn figures(Live { at, statistics, vms }: Live) -> LiveFigures {
    LiveFigures {
        agent_version: statistics.agent_version.replace(char::is_control, " "),
        age_seconds: at.elapsed().as_secs(),
        cpus: statistics.cpus,
        cpus_in_use: f64::from(statistics.millicpus_in_use) / 1000.0,
        memory_mib: statistics.memory_mib,
        memory_in_use_mib: statistics.memory_in_use_mib,
        disk_gib: statistics.disk_mib as f64 / 1024.0,
        disk_in_use_gib: statistics.disk_in_use_mib as f64 / 1024.0,
        vms: vms
            .into_iter()
            .map(|(state, count)| (state.to_owned(), count))
            .collect(),
    }
}

pub(super) async fn compute(parts: &AdminParts) -> Result<&Arc<Compute>, ApiError> {
    Ok(&serving(parts).await?.service)
}

async fn serving(parts: &AdminParts) -> Result<&HostParts, ApiError> {
    let urls = match &parts.compute {
        Some(compute) if compute.config.has(Role::Compute) => return Ok(compute),
        Some(compute) => compute.service.agent_urls().await.unwrap_or_default(),
        None => Vec::new(),
    };
    let example = urls.first().map(|url| format!(", such as the one that serves {url}"));
    let example = example.unwrap_or_default();
    let sentence = format!("this process does not have the compute role; run the command on a node that does{example}");
    Err(ApiError::new(StatusCode::NOT_FOUND, sentence))
}

impl From<HostError> for ApiError {
    fn from(error: HostError) -> Self {
        let status = match &error {
            HostError::BadName | HostError::BadHash | HostError::BadToken => StatusCode::BAD_REQUEST,
            HostError::NotFound(_) => StatusCode::NOT_FOUND,
            HostError::Exists(_) | HostError::HasVms(_) | HostError::HasPorts(_) => StatusCode::CONFLICT,
            HostError::Unavailable(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_names_silent_and_old_agents_and_network_errors() {
        let mut host = HostView::default();
        assert_eq!(problem(&host), None, "its agent has not polled yet");
        assert_eq!(down(&host), None);
        host.capacity = Some(Resources::default());
        assert_eq!(down(&host).unwrap().kind, "host_down");
        host.alive = true;
        assert_eq!(down(&host), None);
        assert_eq!(problem(&host).unwrap().kind, "host_cannot_enforce_networks");
        host.enforces_networks = true;
        assert_eq!(problem(&host), None);
        host.network_error = Some("no\u{1b}bridge".into());
        assert!(problem(&host).unwrap().sentence.contains("no bridge"));
    }
}
