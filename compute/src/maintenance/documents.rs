//! The documents of the admin API.

use serde::{Deserialize, Serialize};
use ts_rs::TS;
use uuid::Uuid;

use crate::rows::Server;

/// Which servers on volumes restart elsewhere after their host's loss.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(rename_all = "snake_case")]
pub enum RestartMode {
    /// None.
    #[default]
    Off,
    /// Those with the property `HA_Enabled=True`.
    Property,
    /// All.
    All,
}

/// `POST /v1/compute/ha`. What is left out stays.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, TS)]
#[serde(deny_unknown_fields)]
pub struct RestartChange {
    /// Which servers.
    pub mode: Option<RestartMode>,
    /// From 10 to 600.
    pub lease_seconds: Option<u32>,
}

/// `GET /v1/compute/ha`
#[derive(Clone, Debug, Default, Serialize, Deserialize, TS)]
pub struct RestartStatus {
    /// Which servers.
    pub mode: RestartMode,
    /// How long their network works without the cluster.
    pub lease_seconds: u32,
    /// The servers whose hosts have confirmed the lease.
    pub protected: u32,
    /// The hosts that are lost.
    pub lost: Vec<String>,
    /// Silent hosts that are not treated as lost, because there are too many.
    pub undecided: Vec<String>,
    /// Hosts whose protected servers would not all fit elsewhere.
    pub not_absorbed: Vec<String>,
    /// The servers that are still on lost hosts.
    pub stranded: Vec<ServerMove>,
}

/// What happens to a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
#[serde(rename_all = "snake_case")]
pub enum MoveState {
    /// It will move.
    Planned,
    /// Another action on it must end first.
    Busy,
    /// It is migrating.
    Moving,
    /// It cannot move.
    Stays,
}

/// One server of a drain, a balancing plan or a lost host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, TS)]
pub struct ServerMove {
    /// Its id.
    #[ts(as = "String")]
    pub server: Uuid,
    /// Its name.
    pub name: String,
    /// Its host.
    pub source: String,
    /// Its next host.
    pub destination: Option<String>,
    /// Whether it keeps running.
    pub live: bool,
    /// What happens to it.
    pub state: MoveState,
    /// How much of it is copied.
    pub percent: Option<u8>,
    /// Why it waits or stays.
    pub reason: Option<String>,
}

impl ServerMove {
    pub(super) fn planned(server: &Server, destination: Option<String>, live: bool) -> Self {
        let source = server.placement.as_ref().map(|at| at.host.clone()).unwrap_or_default();
        Self {
            server: server.id,
            name: server.name.clone(),
            source,
            destination,
            live,
            state: MoveState::Planned,
            percent: None,
            reason: None,
        }
    }

    pub(super) fn held(server: &Server, state: MoveState, reason: String) -> Self {
        Self {
            state,
            reason: Some(reason),
            ..Self::planned(server, None, false)
        }
    }
}

/// `POST /v1/compute/hosts/NAME/drain`
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, TS)]
#[serde(default, deny_unknown_fields)]
pub struct DrainRequest {
    /// Change nothing.
    pub dry_run: bool,
    /// Shut down and restart the running servers that cannot move live.
    pub allow_restart: bool,
}

/// `GET /v1/compute/hosts/NAME/drain`
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct DrainStatus {
    /// The host.
    pub host: String,
    /// Whether the drain is in progress.
    pub draining: bool,
    /// How many servers the host had at its start.
    pub total: u32,
    /// Those that it still has.
    pub servers: Vec<ServerMove>,
    /// Likewise its load balancers and gateways.
    pub hosted: Vec<HostedPort>,
}

/// A load balancer, or a router's gateway.
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct HostedPort {
    /// `loadbalancer/ID` or `router/ID`.
    pub resource: String,
    /// No other host can take it.
    pub stays: bool,
}

/// `POST /v1/compute/balance`
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, TS)]
#[serde(default, deny_unknown_fields)]
pub struct BalanceRequest {
    /// Carry out the plan.
    pub apply: bool,
    /// How many moves the service may make by itself, up to 60; 0 turns that off.
    pub moves_per_hour: Option<u32>,
}

/// `GET /v1/compute/balance`
#[derive(Clone, Debug, Serialize, Deserialize, TS)]
pub struct BalanceStatus {
    /// How many moves the service may make by itself.
    pub moves_per_hour: u32,
    /// Whether `moves` are being carried out. Otherwise they are a proposal.
    pub applying: bool,
    /// In order.
    pub moves: Vec<ServerMove>,
    /// The moves of the last plan that failed.
    pub failed: Vec<ServerMove>,
}
