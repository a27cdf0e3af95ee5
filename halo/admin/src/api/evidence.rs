//! What the status is made of: what nodes and shards say, and what else this process knows.

use std::time::Duration;

use client::ClusterClient;
use halo_cli::terminal;
use identity::Identity;
use node::health::{self, Answers};
use node::shard::{RESTORED_KEY, RESTORED_TABLE};

use super::AdminParts;

/// How long the system shard may take to say something.
const ANSWER_MAX: Duration = Duration::from_secs(3);

/// All answers.
pub(super) async fn gather(parts: &AdminParts) -> Answers {
    let operator = &parts.operator;
    let (answers, directories, restored_ms) = tokio::join!(
        health::ask(
            parts.planes.metadata.as_ref(),
            operator.cluster(),
            operator.reports(),
            operator.details(),
            parts.clock.as_ref(),
        ),
        directories(&parts.identity),
        restored_ms(operator.cluster()),
    );
    Answers {
        cluster: parts.cluster.to_string(),
        directories,
        restored: restored_ms.map(terminal::date),
        ..answers
    }
}

/// When the backup was taken that an operator has yet to accept.
async fn restored_ms(cluster: Option<&ClusterClient>) -> Option<u64> {
    let record = cluster?.record(RESTORED_TABLE, RESTORED_KEY, ANSWER_MAX).await;
    str::from_utf8(&record.ok()??.value).ok()?.parse().ok()
}

/// What is wrong with directories. When the system shard does not say, that is a problem of its own.
async fn directories(identity: &Identity) -> Vec<String> {
    let asked = tokio::time::timeout(ANSWER_MAX, identity.directory_problems()).await;
    asked.ok().and_then(Result::ok).unwrap_or_default()
}
