//! A load balancer in a host's [plan](crate::plan), and what the host reports about it. Disabled parts are left out.
#![allow(missing_docs, reason = "the fields are those of the Load Balancer API")]

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::IpCidr;
use crate::plan::Route;

/// In [`Request::features`](crate::plan::Request::features): the host has HAProxy.
pub const FEATURE: &str = "haproxy";
/// Of one balancer. Further clients wait.
pub const CONNECTIONS_MAX: u32 = 10_000;

/// It is the `machine` of its port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balancer {
    pub id: Uuid,
    pub generation: u64,
    pub address: IpAddr,
    /// The subnets of its network.
    pub on_link: Vec<IpCidr>,
    pub routes: Vec<Route<IpAddr>>,
    pub listeners: Vec<Listener>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    pub id: Uuid,
    pub frontend: Frontend,
    pub backend: Option<Backend>,
    pub check: Option<Check>,
    pub members: BTreeMap<Uuid, Target>,
}

/// A listener's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frontend {
    pub protocol: Protocol,
    pub port: u16,
    pub connection_limit: Option<u32>,
    pub client_timeout_ms: u32,
    pub connect_timeout_ms: u32,
    pub member_timeout_ms: u32,
    pub headers: BTreeSet<Header>,
}

/// A pool's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backend {
    pub protocol: Protocol,
    pub algorithm: Algorithm,
    pub persistence: Option<Persistence>,
}

/// A member's settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub address: SocketAddr,
    pub weight: u16,
    pub backup: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monitor_address: Option<IpAddr>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub monitor_port: Option<u16>,
}

/// A health monitor's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    pub delay_s: u32,
    pub timeout_s: u32,
    pub rise: u32,
    pub fall: u32,
    pub http: Option<HttpCheck>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HttpCheck {
    pub method: String,
    pub path: String,
    pub is_1_1: bool,
    pub host: Option<String>,
    /// Ranges of status codes.
    pub expected: Vec<(u16, u16)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Protocol {
    Tcp,
    Http,
    /// TLS that passes through.
    Https,
    Proxy,
    ProxyV2,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Algorithm {
    RoundRobin,
    LeastConnections,
    SourceIp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Persistence {
    SourceIp,
    HttpCookie,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Header {
    #[serde(rename = "X-Forwarded-For")]
    For,
    #[serde(rename = "X-Forwarded-Port")]
    Port,
    #[serde(rename = "X-Forwarded-Proto")]
    Proto,
}

/// What became of one generation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub generation: u64,
    pub has_failed: bool,
    /// The members that fail their checks.
    pub down: BTreeSet<Uuid>,
    /// By listener, since the balancer came to this host.
    pub statistics: BTreeMap<Uuid, Statistics>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    pub active_connections: u64,
    pub total_connections: u64,
    pub bytes_in: u64,
    pub bytes_out: u64,
    pub request_errors: u64,
}

impl Statistics {
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            active_connections: self.active_connections.saturating_add(other.active_connections),
            total_connections: self.total_connections.saturating_add(other.total_connections),
            bytes_in: self.bytes_in.saturating_add(other.bytes_in),
            bytes_out: self.bytes_out.saturating_add(other.bytes_out),
            request_errors: self.request_errors.saturating_add(other.request_errors),
        }
    }
}
