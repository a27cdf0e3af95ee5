//! `halo admin replication`, and the status of the queues of events.

use std::time::Duration;

use clap::{Args, Subcommand};
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;

use super::Shown;
use super::repair::progress_bar;
use super::responses::{needs_upgrade, unless_unavailable};
use crate::api::deliveries::{Deliveries, DeliveryLine, FailedVersions, OfReplication, Senders};
use crate::api::model::DoneLine;

pub(super) const POLL: Duration = Duration::from_millis(200);

#[derive(Args, Debug)]
pub(super) struct StatusArgs {
    /// Defaults to all buckets.
    bucket: Option<String>,
    /// Wait until the backlog is empty.
    #[arg(long)]
    wait: bool,
}

#[derive(Args, Debug)]
pub(super) struct Named {
    /// Bucket name.
    bucket: String,
    /// Project that owns the bucket, if the bucket's name is not global.
    #[arg(long)]
    project: Option<String>,
}

impl From<Named> for OfReplication {
    fn from(Named { bucket, project }: Named) -> Self {
        Self {
            bucket,
            project,
            ..Self::default()
        }
    }
}

#[derive(Subcommand, Debug)]
pub(super) enum ReplicationAction {
    /// Show each bucket's backlog and lag. Exits with 1 if a remote fails, or versions have failed.
    Status(StatusArgs),
    /// Let another cluster write replicas, with their version ids, dates and locks, into a bucket of this one.
    #[command(after_help = "Example:\n  halo admin replication allow backup --access-key east")]
    Allow {
        #[command(flatten)]
        bucket: Named,
        /// The key of this cluster that the other one uses. Without it, the allowed keys are listed.
        #[arg(long)]
        access_key: Option<String>,
    },
    /// Take that right away.
    Revoke {
        #[command(flatten)]
        bucket: Named,
        /// The key.
        #[arg(long)]
        access_key: String,
    },
    /// List the versions whose status is FAILED.
    Failed(Named),
    /// Queue the failed versions again.
    Retry(Named),
    /// Send every version that the rules match and the remotes lack, replicas included. This fills an empty remote.
    #[command(
        after_help = "Example:\n  halo admin replication fill backup && halo admin replication status backup --wait"
    )]
    Fill(Named),
}

pub(super) async fn run(client: &AdminClient, action: ReplicationAction, shown: &Shown) -> anyhow::Result<bool> {
    match action {
        ReplicationAction::Status(args) => return status(client, &args, true, shown).await,
        ReplicationAction::Allow { bucket, access_key } => {
            senders(
                client,
                OfReplication {
                    allow: access_key,
                    ..bucket.into()
                },
                shown,
            )
            .await?
        }
        ReplicationAction::Revoke { bucket, access_key } => {
            senders(
                client,
                OfReplication {
                    revoke: Some(access_key),
                    ..bucket.into()
                },
                shown,
            )
            .await?
        }
        ReplicationAction::Failed(bucket) => failed(client, bucket.into(), shown).await?,
        ReplicationAction::Retry(bucket) => resend(client, bucket.into(), shown).await?,
        ReplicationAction::Fill(bucket) => {
            resend(
                client,
                OfReplication {
                    all: true,
                    ..bucket.into()
                },
                shown,
            )
            .await?
        }
    }
    Ok(true)
}

async fn senders(client: &AdminClient, wanted: OfReplication, shown: &Shown) -> anyhow::Result<()> {
    let senders: Senders = client.post("/v1/replication/senders", &wanted).await?;
    let keys = senders
        .access_keys
        .iter()
        .cloned()
        .reduce(|all, key| format!("{all}, {key}"));
    shown.show(&senders, || {
        terminal::line(format!(
            "access keys that may write replicas: {}",
            keys.as_deref().unwrap_or("none")
        ))
    })
}

async fn resend(client: &AdminClient, wanted: OfReplication, shown: &Shown) -> anyhow::Result<()> {
    let done: DoneLine = client.post("/v1/replication/resend", &wanted).await?;
    shown.show(&done, || terminal::line(&done.done))
}

async fn failed(client: &AdminClient, mut wanted: OfReplication, shown: &Shown) -> anyhow::Result<()> {
    let mut all = FailedVersions::default();
    loop {
        let page: FailedVersions = client.post("/v1/replication/failed", &wanted).await?;
        all.versions.extend(page.versions);
        wanted.after = page.next;
        if wanted.after.is_none() {
            return shown.show(&all, || {
                all.versions
                    .iter()
                    .for_each(|(key, id)| terminal::line(format!("{id} {key:?}")))
            });
        }
    }
}

pub(super) async fn status(
    client: &AdminClient,
    args: &StatusArgs,
    of_replicas: bool,
    shown: &Shown,
) -> anyhow::Result<bool> {
    let select = |all: Deliveries| {
        let mut lines = if of_replicas { all.replication } else { all.events };
        lines.retain(|line| args.bucket.as_ref().is_none_or(|bucket| *bucket == line.bucket));
        lines
    };
    let mut lines = select(needs_upgrade(client.get("/v1/deliveries").await)?);
    anyhow::ensure!(
        args.bucket.is_none() || !lines.is_empty(),
        "the bucket has no such rules"
    );
    let (bar, mut said) = (progress_bar(0, "delivered"), None);
    while args.wait && lines.iter().any(|line| line.backlog > 0 || line.scanning) {
        let backlog = lines.iter().map(|line| line.backlog).sum();
        let most = bar.length().unwrap_or(0).max(backlog);
        bar.set_length(most);
        bar.set_position(most - backlog);
        if let Some(error) = lines
            .iter()
            .find_map(|line| line.error.clone())
            .filter(|error| said.as_ref() != Some(error))
        {
            bar.suspend(|| terminal::note(format!("waiting: {}", said.insert(error))));
        }
        tokio::time::sleep(POLL).await;
        lines = unless_unavailable(client.get("/v1/deliveries").await)?.map_or(lines, select);
    }
    bar.finish_and_clear();
    shown.show(&serde_json::json!({ "queues": lines }), || print(&lines, of_replicas))?;
    Ok(lines.iter().all(|line| line.error.is_none() && line.failed == 0))
}

fn print(lines: &[DeliveryLine], of_replicas: bool) {
    let mut table = terminal::table(&[
        "bucket",
        "destination",
        "backlog",
        "lag",
        if of_replicas { "failed" } else { "dropped" },
    ]);
    for line in lines {
        let backlog = format!("{}{}", line.backlog, if line.scanning { " and more" } else { "" });
        let lost = (line.failed + line.dropped).to_string();
        table.add_row([
            &line.bucket,
            &line.destination,
            &backlog,
            &format!("{} s", line.lag_s),
            &lost,
        ]);
    }
    terminal::line(table.to_string());
    for line in lines {
        for why in line.error.iter().chain(&line.failure) {
            terminal::line(format!("{} to {}: {why}", line.bucket, line.destination));
        }
    }
}
