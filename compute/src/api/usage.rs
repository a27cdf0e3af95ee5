//! The hours that VMs have existed within a period. Nothing is kept of a deleted VM, so it does not count.

use std::collections::BTreeMap;
use std::sync::Arc;

use openstack::form::parse_moment;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use super::show::moment_without_zone;
use super::version::STRICT;
use super::{Call, known_parameters, next_page};
use crate::rows::Server;
use crate::servers::Within;

/// VMs of the largest page.
const PAGE_MAX: usize = 1000;
const HOUR_MS: f64 = 3_600_000.0;

/// In milliseconds since the Unix epoch.
#[derive(Clone, Copy)]
struct Period {
    start: u64,
    stop: u64,
    now: u64,
}

impl Period {
    fn of(call: &Call) -> Result<Self, Refusal> {
        let now = call.service.ledger.now_ms();
        let moment = |name: &str| match call.filter(name) {
            None => Ok(now),
            Some(text) => parse_moment(&text.replace(' ', "T"))
                .ok_or_else(|| Refusal::invalid(name, "it is not a valid timestamp")),
        };
        let (start, stop) = (moment("start")?, moment("end")?);
        if start > stop {
            return Err(Refusal::invalid("start", "it is after the end"));
        }
        Ok(Self {
            start,
            stop: stop.min(now),
            now,
        })
    }

    /// A VM counts from its first start, also while it is stopped.
    fn hours(self, server: &Server) -> f64 {
        let since = server
            .launched_ms
            .map_or(self.stop, |launched| launched.max(self.start));
        self.stop.saturating_sub(since) as f64 / HOUR_MS
    }
}

/// The usage of each project in one page of VMs, and the link to the next page.
async fn page(call: &Call, within: Within<'_>, in_detail: bool) -> Result<(Vec<Value>, Option<Value>), Refusal> {
    known_parameters(call, STRICT, &["start", "end", "detailed", "limit", "marker"])?;
    let (period, page) = (Period::of(call)?, call.page(PAGE_MAX, PAGE_MAX)?);
    let found = call.service.list(&within, page.marker.as_deref(), page.limit).await?;
    let mut projects: BTreeMap<&str, Vec<&Server>> = BTreeMap::new();
    for server in &found.servers {
        if server.launched_ms.is_some_and(|launched| launched <= period.stop) {
            projects.entry(&server.project).or_default().push(server);
        }
    }
    let usages = projects
        .iter()
        .map(|(project, servers)| usage(project, servers, period, in_detail));
    Ok((
        usages.collect(),
        found.next.map(|last| next_page(call, &last.to_string())),
    ))
}

fn usage(project: &str, servers: &[&Server], period: Period, in_detail: bool) -> Value {
    let total = |size: fn(&Server) -> u64| -> f64 {
        servers
            .iter()
            .map(|server| period.hours(server) * size(server) as f64)
            .fold(0.0, |sum, hours| sum + hours)
    };
    let mut shown = json!({
        "tenant_id": project,
        "start": moment_without_zone(period.start),
        "stop": moment_without_zone(period.stop),
        "total_hours": total(|_| 1),
        "total_vcpus_usage": total(|server| server.flavor.vcpus.into()),
        "total_memory_mb_usage": total(|server| server.flavor.memory_mib),
        "total_local_gb_usage": total(|server| server.flavor.disk_gib),
    });
    if in_detail {
        shown["server_usages"] = servers.iter().map(|server| server_usage(server, period)).collect();
    }
    shown
}

fn server_usage(server: &Server, period: Period) -> Value {
    json!({
        "instance_id": server.id,
        "name": server.name,
        "tenant_id": server.project,
        "flavor": server.flavor.name,
        "vcpus": server.flavor.vcpus,
        "memory_mb": server.flavor.memory_mib,
        "local_gb": server.flavor.disk_gib,
        "state": server.state.name(),
        "hours": period.hours(server),
        "started_at": server.launched_ms.map(moment_without_zone),
        "ended_at": null,
        "uptime": server.launched_ms.map(|launched| period.now.saturating_sub(launched) / 1000),
    })
}

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let (usages, next) = page(&call, Within::Everybody, call.flag("detailed")).await?;
    let mut answer = json!({ "tenant_usages": usages });
    if let Some(next) = next {
        answer["tenant_usages_links"] = next;
    }
    Ok(Answer::ok(answer))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let project = super::limits::named_project(&call)?;
    let (mut usages, next) = page(&call, Within::Project(project), true).await?;
    // Nova's empty object for a project without VMs makes `openstack usage show` fail.
    let none = usage(project, &[], Period::of(&call)?, true);
    let mut answer = json!({ "tenant_usage": usages.pop().unwrap_or(none) });
    if let Some(next) = next {
        answer["tenant_usage_links"] = next;
    }
    Ok(Answer::ok(answer))
}
