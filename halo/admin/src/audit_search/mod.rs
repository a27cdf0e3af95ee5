//! Searches the audit logs of all processes. Each has its own files, and only nodes accept connections from other processes,
//! so searches and their results pass through the [shared cache](crate::shared_cache).
//!
//! ```text
//! audit-search/1/ID           [ID, Filter]
//! audit-result/1/ID/PROCESS   { "process", "lines", "more", "gap" }
//! ```

pub(crate) mod files;
pub(crate) mod filter;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use client::ClusterClient;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::{Instant, sleep};

use self::filter::{Filter, position};
use crate::api::AdminParts;
use crate::{shared_cache, traffic};

const SEARCHES: &str = "audit-search/1/";
const RESULTS: &str = "audit-result/1/";
const LOOK_EVERY: Duration = Duration::from_secs(2);
const COLLECT_EVERY: Duration = Duration::from_millis(250);
const WAIT_MAX: Duration = Duration::from_secs(15);
/// Short, because the cache is small and the status needs it too.
const KEEP_RESULT: Duration = Duration::from_secs(5);
const SEARCHES_MAX: usize = 3;
const LINES_MAX: usize = 100;

/// What one process found, newest first.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Part {
    process: String,
    lines: Vec<Value>,
    /// Whether it stopped at a limit on matches.
    more: bool,
    gap: Option<String>,
}

/// `POST /v1/audit/search`
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Matches {
    /// Newest first.
    pub(crate) lines: Vec<Value>,
    /// Whether older lines match too.
    pub(crate) more: bool,
    /// A sentence for each log that was not searched completely.
    pub(crate) gaps: Vec<String>,
}

/// Searches this process's log on request, for as long as it runs.
pub fn respond((parts, log): (Arc<AdminParts>, PathBuf)) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let Some(client) = parts.operator.cluster() else { return };
        let (mut done, mut running) = (BTreeSet::new(), tokio::task::JoinSet::new());
        loop {
            sleep(LOOK_EVERY).await;
            let searches: Vec<(String, Filter)> = shared_cache::list(client, SEARCHES).await;
            done.retain(|known| searches.iter().any(|(id, _)| id == known));
            while running.try_join_next().is_some() {}
            for (id, filter) in searches {
                if running.len() < SEARCHES_MAX && done.insert(id.clone()) {
                    running.spawn(search_here(parts.clone(), client.clone(), log.clone(), (id, filter)));
                }
            }
        }
    })
}

async fn search_here(parts: Arc<AdminParts>, client: ClusterClient, log: PathBuf, (id, filter): (String, Filter)) {
    let Ok(mut part) = tokio::task::spawn_blocking(move || files::newest(&log, &filter)).await else {
        return;
    };
    part.process.clone_from(&parts.process);
    if !parts.audit.wants(audit::Importance::Important) {
        part.gap = Some("records nothing, because audit.level is \"off\"".into());
    }
    if let Ok(json) = serde_json::to_string(&part) {
        shared_cache::put(&client, &format!("{RESULTS}{id}/{}", part.process), json, KEEP_RESULT).await;
    }
}

pub(crate) async fn search(parts: &Arc<AdminParts>, client: &ClusterClient, filter: &Filter) -> Matches {
    let (id, until) = (format!("{:032x}", parts.rng.u128()), Instant::now() + WAIT_MAX);
    shared_cache::put(
        client,
        &format!("{SEARCHES}{id}"),
        serde_json::json!([id, filter]).to_string(),
        WAIT_MAX,
    )
    .await;
    let traffic::Traffic {
        mut counted,
        mut not_counted,
        ..
    } = traffic::gather(parts.clone()).await;
    counted.push(parts.process.clone());
    let mut found = Vec::<Part>::new();
    while !counted.is_empty() && Instant::now() < until {
        sleep(COLLECT_EVERY).await;
        for part in shared_cache::list::<Part>(client, &format!("{RESULTS}{id}/")).await {
            counted.retain(|name| *name != part.process);
            not_counted.retain(|name| *name != part.process);
            found.retain(|known| known.process != part.process);
            found.push(part);
        }
    }
    merge(
        found,
        counted.into_iter().chain(not_counted).collect(),
        filter.last.min(LINES_MAX),
    )
}

fn merge(parts: Vec<Part>, silent: BTreeSet<String>, most: usize) -> Matches {
    let mut gaps = Vec::from_iter(
        silent
            .iter()
            .map(|name| format!("{name} did not respond, so its log was not searched")),
    );
    gaps.extend(
        parts
            .iter()
            .filter_map(|part| Some(format!("{} {}", part.process, part.gap.as_ref()?))),
    );
    // Before this line some process has matches that it did not send.
    let cut = parts
        .iter()
        .filter(|part| part.more)
        .filter_map(|part| part.lines.last());
    let complete_from = cut.map(position).max();
    let mut lines = Vec::from_iter(parts.into_iter().flat_map(|part| part.lines));
    lines.retain(|line| Some(position(line)) >= complete_from);
    lines.sort_by_cached_key(|line| std::cmp::Reverse(position(line)));
    // Processes on one computer can share a log.
    lines.dedup();
    let more = complete_from.is_some() || lines.len() > most;
    lines.truncate(most);
    Matches { lines, more, gaps }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_has_no_duplicates_and_no_holes() {
        let part = |times: &str, more| Part {
            lines: times.chars().map(|time| serde_json::json!({ "time": time })).collect(),
            more,
            ..Part::default()
        };
        let found = merge(
            vec![part("86", true), part("86", true), part("972", false)],
            ["node 3".into()].into(),
            9,
        );
        assert_eq!(
            String::from_iter(found.lines.iter().map(|line| filter::text(line, "time"))),
            "9876"
        );
        assert!(found.more && found.gaps[0].starts_with("node 3 did not respond"));
    }
}
