//! Derives Octavia's statuses from what the host has reported.

use compute_protocol::balancer::Report;
use serde::Serialize;
use serde_json::Value;
use uuid::Uuid;

use super::rows::{Balancer, Listener, Member, MemberPool, Monitor};
use crate::resources::{Caller, Operations};
use crate::rows::Port;
use crate::state::State;

/// `operating_status`. A parent has the last one of its children's.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub(super) enum Health {
    Offline,
    Draining,
    NoMonitor,
    Online,
    Degraded,
    Error,
}

impl State {
    pub(super) fn part_status(&self, balancer: Uuid) -> Option<&'static str> {
        self.get(balancer).map(Balancer::provisioning_status)
    }

    fn serving(&self, balancer: Uuid) -> Option<&Balancer> {
        let has_host = |port: &Port| port.current_host().is_some();
        self.get::<Balancer>(balancer).filter(|balancer| {
            balancer.up && balancer.has_failed.is_some() && self.get(balancer.port).is_some_and(has_host)
        })
    }

    /// A pool's monitor, if it is enabled.
    pub(super) fn monitor(&self, pool: Uuid) -> Option<&Monitor> {
        self.using::<Monitor>(pool).find(|monitor| monitor.up)
    }

    fn is_served(&self, pool: Uuid) -> bool {
        self.get::<MemberPool>(pool)
            .is_some_and(|pool| pool.up && self.serving(pool.balancer).is_some())
            && self.using::<Listener>(pool).any(|listener| listener.up)
    }
}

impl Balancer {
    pub(crate) fn provisioning_status(&self) -> &'static str {
        match (self.progress.applied, self.has_failed) {
            (_, None) => "PENDING_CREATE",
            (false, _) => "PENDING_UPDATE",
            (true, Some(true)) => "ERROR",
            (true, Some(false)) => "ACTIVE",
        }
    }

    /// None unless the report has news.
    pub(crate) fn reported(&self, state: &State, report: &Report) -> Option<Self> {
        let is_own = |id: &Uuid| {
            state
                .get::<Member>(*id)
                .is_some_and(|member| member.balancer == self.base.id)
        };
        let mut after = Self {
            has_failed: Some(report.has_failed),
            down: report.down.iter().copied().filter(is_own).collect(),
            ..self.clone()
        };
        after.progress.applied = true;
        (report.generation == self.progress.generation && after != *self).then_some(after)
    }

    pub(super) fn health(&self, state: &State) -> Health {
        match state.serving(self.base.id) {
            None => Health::Offline,
            Some(_) if self.has_failed == Some(true) => Health::Error,
            Some(_) if self.down.is_empty() => Health::Online,
            Some(_) => state
                .using::<MemberPool>(self.base.id)
                .map(|pool| pool.health(state))
                .fold(Health::Online, Ord::max),
        }
    }

    /// Its document with those of its parts. `monitor` is the name of a pool's monitor there.
    pub(super) fn tree(&self, state: &State, caller: Caller<'_>, monitor: &str) -> Value {
        let pool = |pool: &MemberPool| {
            let mut document = pool.show(state, caller);
            document["members"] = state
                .using::<Member>(pool.base.id)
                .map(|member| member.show(state, caller))
                .collect();
            if let Some(found) = state.using::<Monitor>(pool.base.id).next() {
                document[monitor] = found.show(state, caller);
            }
            document
        };
        let listener = |listener: &Listener| {
            let mut document = listener.show(state, caller);
            document["pools"] = listener
                .pool
                .and_then(|id| state.get(id))
                .map(pool)
                .into_iter()
                .collect();
            document
        };
        let mut document = self.show(state, caller);
        document["listeners"] = state.using(self.base.id).map(listener).collect();
        document["pools"] = state.using(self.base.id).map(pool).collect();
        document
    }
}

impl Listener {
    pub(super) fn health(&self, state: &State) -> Health {
        if self.up && state.serving(self.balancer).is_some() {
            Health::Online
        } else {
            Health::Offline
        }
    }
}

impl Monitor {
    pub(super) fn health(&self, state: &State) -> Health {
        if self.up && state.is_served(self.pool) {
            Health::Online
        } else {
            Health::Offline
        }
    }
}

impl MemberPool {
    pub(super) fn health(&self, state: &State) -> Health {
        let Some(balancer) = state.serving(self.balancer).filter(|_| state.is_served(self.base.id)) else {
            return Health::Offline;
        };
        let has = |is_down| {
            state
                .using::<Member>(self.base.id)
                .any(|member| member.up && balancer.down.contains(&member.base.id) == is_down)
        };
        match (has(true), has(false)) {
            (false, _) => Health::Online,
            (true, true) => Health::Degraded,
            (true, false) => Health::Error,
        }
    }
}

impl Member {
    pub(super) fn health(&self, state: &State) -> Health {
        match state
            .serving(self.balancer)
            .filter(|_| self.up && state.is_served(self.pool))
        {
            None => Health::Offline,
            Some(balancer) if balancer.down.contains(&self.base.id) => Health::Error,
            _ if self.settings.weight == 0 => Health::Draining,
            _ if state.monitor(self.pool).is_none() => Health::NoMonitor,
            _ => Health::Online,
        }
    }
}
