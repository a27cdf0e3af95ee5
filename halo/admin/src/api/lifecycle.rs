//! Endpoints that show what lifecycle rules would expire, and that accept the clock that those rules and object locks use.

use axum::Json;
use axum::extract::State;
use halo_cli::terminal;
use http::StatusCode;
use metadata::lifecycle::{Cursor, Expired, Rules, Target};
use node::health::{self, ProblemLine};
use serde::{Deserialize, Serialize};

use super::evidence;
use super::handlers::{Answer, Parts, context, named_bucket, version_text};
use super::model::DoneLine;
use super::refusal::{ApiError, Document};

/// `POST /v1/lifecycle/dry-run`
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DryRun {
    /// The bucket.
    pub bucket: String,
    /// Its owner, when its name is not global.
    pub project: Option<String>,
    /// How far to look ahead.
    #[serde(default)]
    pub in_days: u16,
    /// The `next` of the previous page.
    pub after: Option<Cursor>,
}

/// One page of a dry run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DryRunPage {
    /// Whether the bucket had rules at the first page.
    pub has_rules: bool,
    /// It may be empty although more pages follow.
    pub expired: Vec<ExpiredLine>,
    /// Opaque; null after the last page.
    pub next: Option<Cursor>,
}

/// Something that a rule would expire or move.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExpiredLine {
    /// The key, with bytes that are not UTF-8 replaced.
    pub key: String,
    /// `current`, `noncurrent`, `delete_marker` or `upload`.
    pub kind: String,
    /// The version id or upload id.
    pub version: String,
    /// In bytes; 0 for markers and uploads.
    pub size: u64,
    /// The id of the rule.
    pub rule: String,
    /// The storage class that it would move to; null if it would be deleted.
    pub moves_to: Option<String>,
}

/// `POST /v1/clock/accept`
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct AcceptClock {
    /// Accept although a clock is wrong.
    #[serde(default)]
    pub force: bool,
}

pub(super) async fn dry_run(State(parts): Parts, Document(wanted): Document<DryRun>) -> Answer<DryRunPage> {
    let bucket = named_bucket(&parts, &wanted.bucket, wanted.project.as_deref()).await?;
    let (store, info) = (&parts.store, &bucket.info);
    let cx = context(&parts, &info.project);
    let (config, _) = store.bucket_state(&cx, &bucket).await?;
    let has_rules = wanted.after.is_some() || Rules::of(&config).is_some();
    let at_ms = parts.clock.now_ms() + u64::from(wanted.in_days) * store.options().lifecycle_day_ms;
    let cursor = wanted.after.unwrap_or_default();
    let page = store.expired_page(&cx, info.shard, info.id, cursor, at_ms).await?;
    let mut lines = Vec::new();
    for expired in page.expired {
        let mut line = line(expired.clone());
        // An imported version's id does not follow from its place.
        if let Target::Current(seq) | Target::Noncurrent { seq, .. } | Target::LoneMarker(seq) = expired.target
            && config.documents.contains_key(store::foreign_versions::DATED_DOCUMENT)
        {
            let list = store::ListVersions {
                after: Some(expired.key),
                after_version: Some(store::Seq(seq.0 + 1)),
                limit: 1,
                ..Default::default()
            };
            let found = store.list_versions(&cx, &bucket, list).await?.entries.pop();
            if let Some((_, found)) = found.filter(|(_, found)| found.seq() == seq) {
                line.version = found.into_row().version_id();
            }
        }
        lines.push(line);
    }
    Ok(Json(DryRunPage {
        has_rules,
        expired: lines,
        next: page.next,
    }))
}

fn line(expired: Expired) -> ExpiredLine {
    let (kind, version) = match expired.target {
        Target::Current(seq) => ("current", version_text(seq, expired.null)),
        Target::Noncurrent { seq, .. } => ("noncurrent", version_text(seq, expired.null)),
        Target::LoneMarker(seq) => ("delete_marker", version_text(seq, expired.null)),
        Target::Upload(id) => ("upload", id.to_string()),
    };
    ExpiredLine {
        key: String::from_utf8_lossy(&expired.key).into_owned(),
        kind: kind.to_owned(),
        version,
        size: expired.size,
        rule: expired.rule,
        moves_to: expired.moves_to.map(|tier| tier.class.name().to_owned()),
    }
}

pub(super) async fn accept_clock(State(parts): Parts, Document(wanted): Document<AcceptClock>) -> Answer<DoneLine> {
    if !wanted.force {
        check_clocks(&health::status(&evidence::gather(&parts).await).problems)?;
    }
    let time = terminal::date(parts.clock.now_ms());
    parts.store.accept_clock(&context(&parts, "")).await?;
    parts.usage().accept_clock().await?;
    Ok(Json(DoneLine {
        done: format!("accepted {time} as the current time: retention and lifecycle rules follow the clocks"),
    }))
}

fn check_clocks(problems: &[ProblemLine]) -> Result<(), ApiError> {
    let Some(wrong) = problems.iter().find(|problem| problem.kind == "clock_off") else {
        return Ok(());
    };
    let sentence = format!("{}; or add --force to accept the time anyway", wrong.sentence);
    Err(ApiError::new(StatusCode::CONFLICT, sentence))
}

#[cfg(test)]
mod tests {
    use ids::Seq;

    use super::*;

    #[test]
    fn only_a_wrong_clock_prevents_the_acceptance() {
        let problems = ["clock_jump", "node_away", "clock_off"].map(|kind| ProblemLine {
            kind: kind.to_owned(),
            sentence: String::new(),
        });
        assert!(check_clocks(&problems[..2]).is_ok());
        assert!(check_clocks(&problems).is_err());
    }

    #[test]
    fn versions_have_the_ids_that_clients_see() {
        for (null, version) in [(false, "00000000000000ff"), (true, "null")] {
            let expired = Expired {
                key: b"k".to_vec(),
                target: Target::Noncurrent {
                    seq: Seq(255),
                    newer: Seq(256),
                },
                null,
                size: 1,
                rule: "r".to_owned(),
                moves_to: None,
            };
            assert_eq!(line(expired).version, version);
        }
    }
}
