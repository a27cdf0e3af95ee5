//! `halo admin repair status` and `halo admin verify`: show whether all data is fully replicated. The first reads the repair
//! log, and the second counts the copies.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;
use indicatif::{ProgressBar, ProgressStyle};
use serde::{Deserialize, Serialize};

use crate::api::model::Buckets;
use crate::api::ring_model::{RepairStatus, VerifyCall, VerifyPage, VerifyPlace, VerifyProblem};

/// Versions asked for at once.
const PAGE: usize = 200;
/// How long one page may take. It has one version at least, of which every copy may have to be read: an image has up to
/// 1 TiB.
const VERSION_MAX: Duration = Duration::from_secs(12 * 3600);
/// Problems named in the result; all are counted.
const NAMED_MAX: usize = 10_000;
/// Devices named in one line.
const NAMED_DEVICES_MAX: usize = 20;

/// What to verify.
#[derive(Args, Debug)]
pub(super) struct VerifyArgs {
    /// Bucket to verify. Defaults to all buckets.
    bucket: Option<String>,
    /// Read and verify every copy instead of trusting the devices' indexes.
    #[arg(long)]
    read: bool,
    /// Maximum number of versions to check per second.
    #[arg(long, default_value_t = 2000)]
    rate: u32,
    /// Save progress to this file, and resume from it on the next run.
    #[arg(long)]
    resume: Option<PathBuf>,
}

/// The sum of a verification, as `--json` shows it and `--resume` keeps it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Verified {
    /// True when nothing is amiss.
    pub(super) whole: bool,
    versions: u64,
    chunks: u64,
    copies: u64,
    /// Objects of which a chunk has no copy at all.
    lost: u64,
    /// Objects of which a chunk has too few copies.
    short: u64,
    /// Objects that a silent device may or may not have.
    unknown: u64,
    problems: Vec<VerifyProblem>,
    /// Buckets that are done.
    done: Vec<String>,
    /// Where the bucket at hand goes on.
    next: Option<VerifyPlace>,
}

pub(super) fn show_status(status: &RepairStatus) {
    let verdict = match status.healed {
        Some(true) => "healed: nothing is under-replicated".to_owned(),
        Some(false) if !status.unproven_devices.is_empty() => {
            let devices = status
                .unproven_devices
                .iter()
                .take(NAMED_DEVICES_MAX)
                .map(u32::to_string);
            let devices = devices.collect::<Vec<_>>().join(", ");
            let word = if status.unproven_devices.len() == 1 {
                "device"
            } else {
                "devices"
            };
            format!("not healed: unreachable, offline, or not yet checked for missing copies: {word} {devices}")
        }
        Some(false) => "not healed".to_owned(),
        None => "unknown: a shard is unavailable".to_owned(),
    };
    let number = |count: Option<u64>| count.map_or("unknown".to_owned(), |count| count.to_string());
    terminal::line(format!(
        "{verdict} (counted at {}, from the shards' log)",
        terminal::date(status.taken_ms)
    ));
    terminal::line(format!(
        "{} chunks under-replicated, {} lost, {} partitions pending{}",
        number(status.short_chunks),
        number(status.lost_chunks),
        number(status.open_partitions),
        status
            .oldest_open_ms
            .map(|since| format!(", the oldest since {}", terminal::date(since)))
            .unwrap_or_default()
    ));
    if !status.jobs.is_empty() {
        let mut jobs = terminal::table(&["device", "for", "pending partitions", "since"]);
        for job in &status.jobs {
            jobs.add_row([
                job.device.to_string(),
                job.kind.clone(),
                job.partitions.to_string(),
                terminal::date(job.since_ms),
            ]);
        }
        terminal::line(jobs.to_string());
    }
    let mut work = terminal::table(&["node", "work", "state", "last error"]);
    for line in &status.work {
        work.add_row([
            line.node.to_string(),
            line.name.clone(),
            line.state.clone(),
            line.last_error.clone().unwrap_or_default(),
        ]);
    }
    terminal::line(work.to_string());
    if !status.scrubs.is_empty() {
        let mut scrubs = terminal::table(&["scrub of", "this pass", "damaged", "last full pass", "read", "damaged"]);
        for scrub in &status.scrubs {
            scrubs.add_row([
                format!("device {}", scrub.device),
                format!("{} %", scrub.percent),
                scrub.damaged.to_string(),
                scrub.last_ended_ms.map_or("none yet".to_owned(), terminal::date),
                scrub.last_bytes.map_or_else(String::new, terminal::bytes),
                scrub.last_damaged.map_or_else(String::new, |count| count.to_string()),
            ]);
        }
        terminal::line(scrubs.to_string());
    }
    for line in &status.work {
        if let Some(asks) = &line.asks {
            terminal::line(format!("node {}, {}: {asks}", line.node, line.name));
        }
    }
}

/// Looks at everything and counts.
pub(super) async fn verify(client: &AdminClient, args: &VerifyArgs) -> anyhow::Result<Verified> {
    let buckets: Buckets = client.get("/v1/buckets").await?;
    let wanted: Vec<_> = buckets
        .buckets
        .into_iter()
        .filter(|bucket| args.bucket.as_ref().is_none_or(|name| *name == bucket.name))
        .collect();
    if let (true, Some(name)) = (wanted.is_empty(), &args.bucket) {
        anyhow::bail!("there is no bucket {name}");
    }
    let mut verified = args.resume.as_deref().map_or_else(|| Ok(Verified::default()), load)?;
    let total = wanted.iter().filter_map(|bucket| bucket.objects).sum();
    let bar = progress_bar(total, "versions");
    bar.set_position(verified.versions);
    for bucket in wanted {
        if verified.done.contains(&bucket.name) {
            continue;
        }
        loop {
            let begun = Instant::now();
            let call = VerifyCall {
                bucket: bucket.name.clone(),
                project: Some(bucket.project.clone()),
                after: verified.next.take(),
                limit: PAGE.min(args.rate.max(1) as usize),
                read: args.read,
            };
            let page: VerifyPage = client.post_within("/v1/verify", &call, VERSION_MAX).await?;
            let versions = page.versions;
            let more = page.next.is_some();
            verified.add(page);
            if !more {
                verified.done.push(bucket.name.clone());
            }
            if let Some(path) = &args.resume {
                save(path, &verified)?;
            }
            bar.set_position(verified.versions);
            if !more {
                break;
            }
            let pace = Duration::from_secs_f64(versions as f64 / f64::from(args.rate.max(1)));
            tokio::time::sleep(pace.saturating_sub(begun.elapsed())).await;
        }
    }
    bar.finish_and_clear();
    verified.whole = verified.lost + verified.short + verified.unknown == 0;
    Ok(verified)
}

pub(super) fn show(verified: &Verified) {
    terminal::line(format!(
        "{} versions, {} chunks, {} good copies: {}",
        verified.versions,
        verified.chunks,
        verified.copies,
        if verified.whole {
            "no problems found"
        } else {
            "verification failed"
        }
    ));
    if verified.whole {
        return;
    }
    terminal::line(format!(
        "{} objects have a lost chunk, {} are under-replicated, {} could not be checked because a device is \
         unreachable",
        verified.lost, verified.short, verified.unknown
    ));
    if verified.unknown > 0 {
        terminal::line("`halo admin status` lists the devices that are out of service.");
    }
    let mut table = terminal::table(&["bucket", "key", "version", "state", "chunks"]);
    for problem in &verified.problems {
        table.add_row([
            printable(problem.bucket.as_bytes()),
            printable(problem.key.as_bytes()),
            problem.version.clone(),
            problem.kind.clone(),
            problem.chunks.to_string(),
        ]);
    }
    terminal::line(table.to_string());
}

impl Verified {
    fn add(&mut self, page: VerifyPage) {
        self.versions += page.versions;
        self.chunks += page.chunks;
        self.copies += page.copies;
        for problem in page.problems {
            match problem.kind.as_str() {
                "lost" => self.lost += 1,
                "short" => self.short += 1,
                _ => self.unknown += 1,
            }
            // What is lost is named before what only lacks a copy.
            if self.problems.len() < NAMED_MAX {
                self.problems.push(problem);
            } else if problem.kind == "lost"
                && let Some(other) = self.problems.iter_mut().find(|other| other.kind != "lost")
            {
                *other = problem;
            }
        }
        self.next = page.next;
    }
}

pub(super) fn progress_bar(total: u64, unit: &'static str) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} {msg}, {per_sec}, {eta} left");
    let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(total).with_style(style).with_message(unit)
}

/// A name that a client chose, safe for a terminal: backslashes, unprintable characters and invalid bytes are escaped.
pub(super) fn printable(name: &[u8]) -> String {
    let pieces = name.utf8_chunks().map(|piece| {
        let text = piece.valid().escape_debug().to_string();
        let text = text.replace("\\'", "'").replace("\\\"", "\"");
        format!("{text}{}", piece.invalid().escape_ascii())
    });
    pieces.collect()
}

fn load(path: &Path) -> anyhow::Result<Verified> {
    match std::fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).with_context(|| {
            format!(
                "{} is not a verification state file: remove it to start over",
                path.display()
            )
        }),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Verified::default()),
        Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Written beside and put in place in one step, so that a crash leaves the old state or the new one.
fn save(path: &Path, verified: &Verified) -> anyhow::Result<()> {
    let beside = path.with_extension("new");
    std::fs::write(&beside, serde_json::to_vec(verified)?)
        .and_then(|()| std::fs::rename(&beside, path))
        .with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heal_1_what_is_lost_is_named_first_and_everything_is_counted() {
        let problem = |kind: &str, key: usize| VerifyProblem {
            bucket: "b".into(),
            key: key.to_string(),
            version: "null".into(),
            kind: kind.into(),
            chunks: 1,
        };
        let mut verified = Verified::default();
        verified.add(VerifyPage {
            problems: (0..NAMED_MAX).map(|key| problem("short", key)).collect(),
            ..VerifyPage::default()
        });
        verified.add(VerifyPage {
            problems: vec![problem("lost", 77), problem("short", 78), problem("unknown", 79)],
            ..VerifyPage::default()
        });
        assert_eq!(
            (verified.lost, verified.short, verified.unknown),
            (1, NAMED_MAX as u64 + 1, 1)
        );
        assert_eq!(verified.problems.len(), NAMED_MAX);
        assert_eq!(
            verified
                .problems
                .iter()
                .filter(|problem| problem.kind == "lost")
                .count(),
            1
        );
    }

    #[test]
    fn a_key_cannot_control_the_terminal() {
        assert_eq!(printable("日本/it's \"é\"".as_bytes()), "日本/it's \"é\"");
        assert_eq!(
            printable("\x1b[2J\n\t\u{9b}\u{202e}".as_bytes()),
            r"\u{1b}[2J\n\t\u{9b}\u{202e}"
        );
        assert_eq!(printable(b"a\xff\\'b"), r"a\xff\\'b");
    }

    #[test]
    fn a_verification_goes_on_where_it_was() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state.json");
        assert_eq!(load(&path).unwrap().versions, 0);
        let verified = Verified {
            versions: 9,
            next: Some(VerifyPlace {
                key: "00".into(),
                version: 3,
            }),
            ..Verified::default()
        };
        save(&path, &verified).unwrap();
        let again = load(&path).unwrap();
        assert_eq!((again.versions, again.next), (9, verified.next));
        std::fs::write(&path, b"?").unwrap();
        assert!(load(&path).is_err());
    }
}
