//! The stored form of a balancer and its parts.
#![allow(missing_docs, reason = "the fields are those of the Load Balancer API")]

use std::collections::{BTreeMap, BTreeSet};

use compute_protocol::balancer::{Backend, Check, Frontend, Header, Target};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::rows::{Base, FixedIp, Progress};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Balancer {
    pub base: Base,
    pub up: bool,
    pub provider: String,
    pub port: Uuid,
    pub network: Uuid,
    pub address: FixedIp,
    /// Of the balancer and all its parts.
    pub progress: Progress,
    /// None until a host has tried to run it.
    pub has_failed: Option<bool>,
    /// The members that fail their checks.
    pub down: BTreeSet<Uuid>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    pub base: Base,
    pub balancer: Uuid,
    pub up: bool,
    pub pool: Option<Uuid>,
    pub settings: Frontend,
    // Clients compare the next two with what they sent.
    pub allowed: Vec<String>,
    pub headers: BTreeMap<Header, String>,
    /// As in Octavia, it has no effect without rules that inspect a connection.
    pub inspect_timeout_ms: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberPool {
    pub base: Base,
    pub balancer: Uuid,
    pub up: bool,
    pub settings: Backend,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub base: Base,
    pub balancer: Uuid,
    pub pool: Uuid,
    pub up: bool,
    pub subnet: Option<Uuid>,
    pub settings: Target,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Monitor {
    pub base: Base,
    pub balancer: Uuid,
    pub pool: Uuid,
    pub up: bool,
    pub settings: Check,
    // Clients compare the next two with what they sent.
    pub expected_codes: Option<String>,
    pub http_version: Option<String>,
}
