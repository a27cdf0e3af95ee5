//! `halo admin import`. A bucket that is refused does not keep the command from the others.

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::terminal;
use indicatif::ProgressBar;
use serde::Serialize;
use serde::de::DeserializeOwned;
use transfer::import::{Import, ImportPlan, ImportProblem, ImportState, NewImport};

use super::endpoints::{self, REMOTE_MAX};
use super::replication::POLL;
use super::responses::{needs_upgrade, unless_unavailable};
use super::{Shown, import_users};
use crate::api::endpoints::RemoteBuckets;
use crate::api::imports::{ImportProblems, Imports, OfImport, PlanImport, StartImport};
use crate::api::model::DoneLine;

#[derive(Args, Debug)]
pub(super) struct Sources {
    /// The name from `halo admin remote add`.
    remote: String,
    /// Buckets of the remote. Defaults to all.
    buckets: Vec<String>,
    /// Another name for the bucket here, if only one is given.
    #[arg(long, value_name = "BUCKET")]
    to: Option<String>,
    /// The project that gets the buckets. Defaults to that of their earlier passes, or else to default.
    #[arg(long)]
    project: Option<String>,
}

#[derive(Args, Debug)]
pub(super) struct Buckets {
    /// Buckets of this cluster. Defaults to all that have an unfinished import.
    buckets: Vec<String>,
}

#[derive(Subcommand, Debug)]
pub(super) enum ImportAction {
    /// Show the sizes, the metadata space needed, and what cannot be kept. It changes nothing, and exits with 1 if something
    /// cannot be brought.
    #[command(after_help = "Example:\n  halo admin import plan minio photos")]
    Plan {
        #[command(flatten)]
        sources: Sources,
        /// Go by the listings alone, without a request for each version.
        #[arg(long)]
        quick: bool,
    },
    /// Start a pass, which brings what has changed in the source, deletions too. It resumes an unfinished pass.
    #[command(
        after_help = "Examples:\n  halo admin import start minio --wait\n  halo admin import start minio photos --rate 50"
    )]
    Start {
        #[command(flatten)]
        sources: Sources,
        /// Read at most so many MB a second from each bucket; 0 removes the limit. It also changes a running pass.
        #[arg(long, value_name = "MB")]
        rate: Option<u32>,
        /// Read every version's tags, metadata and lock again. Only MinIO's listings show their changes.
        #[arg(long)]
        details: bool,
        /// Wait for the end of the pass, and exit with 1 if something could not be brought.
        #[arg(long)]
        wait: bool,
    },
    /// Show the latest pass of each import. Exits with 1 if one has an error or problems.
    Status {
        #[command(flatten)]
        buckets: Buckets,
        /// Wait for the end of the passes.
        #[arg(long)]
        wait: bool,
    },
    /// Stop the running pass.
    Pause(Buckets),
    /// Compare both sides, and list every difference. Exits with 1 if there is one.
    #[command(after_help = "Example:\n  halo admin import verify photos --bytes")]
    Verify {
        #[command(flatten)]
        buckets: Buckets,
        /// Also read all data on both sides, and compare it byte by byte.
        #[arg(long)]
        bytes: bool,
    },
    /// End the import for good. Lifecycle rules apply from then on.
    Finish {
        #[command(flatten)]
        buckets: Buckets,
        /// Finish although the latest pass did not find both sides equal.
        #[arg(long)]
        force: bool,
    },
    /// Import MinIO's users, groups, policies and service accounts, with their keys.
    Users(import_users::UsersArgs),
}

/// By bucket.
#[derive(Serialize)]
struct Results<T> {
    buckets: BTreeMap<String, T>,
    refused: BTreeMap<String, String>,
}

impl<T> Results<T> {
    fn new() -> Self {
        Self {
            buckets: BTreeMap::new(),
            refused: BTreeMap::new(),
        }
    }

    fn add(&mut self, bucket: String, result: Result<T, AdminError>) {
        match result {
            Ok(value) => drop(self.buckets.insert(bucket, value)),
            Err(error) => {
                terminal::note(format!("{}: {error}", bucket.escape_debug()));
                self.refused.insert(bucket, error.to_string());
            }
        }
    }
}

#[derive(Serialize)]
struct Status {
    #[serde(flatten)]
    import: Import,
    problems: Vec<ImportProblem>,
}

pub(super) async fn run(client: &AdminClient, action: ImportAction, shown: &Shown) -> anyhow::Result<bool> {
    let Imports { imports } = needs_upgrade(client.get("/v1/imports").await)?;
    let named = |Buckets { buckets }| {
        if buckets.is_empty() {
            imports.iter().map(|import| import.bucket.clone()).collect()
        } else {
            buckets
        }
    };
    let (results, wait) = match action {
        ImportAction::Users(args) => return import_users::run(client, &args, shown).await,
        ImportAction::Plan { sources, quick } => {
            return plan(client, sources.resolve(client, &imports).await?, quick, shown).await;
        }
        ImportAction::Start {
            sources,
            rate,
            details,
            wait,
        } => {
            let (mut results, bytes_per_s) = (Results::new(), rate.map(|rate| u64::from(rate) * 1_000_000));
            for import in sources.resolve(client, &imports).await? {
                let wanted = StartImport {
                    import,
                    bytes_per_s,
                    details,
                };
                results.add(
                    wanted.import.bucket.clone(),
                    client.post_within("/v1/imports/start", &wanted, REMOTE_MAX).await,
                );
            }
            (results, wait)
        }
        ImportAction::Status { buckets, wait } => {
            let mut results = Results::new();
            for bucket in named(buckets) {
                let found = imports.iter().find(|import| import.bucket == bucket).cloned();
                let found = found.ok_or_else(|| anyhow::anyhow!("the bucket {bucket:?} has no unfinished import"))?;
                results.add(bucket, Ok(found));
            }
            (results, wait)
        }
        ImportAction::Pause(buckets) => (each(client, "pause", named(buckets), OfImport::default()).await?, false),
        ImportAction::Verify { buckets, bytes: data } => (
            each(
                client,
                "verify",
                named(buckets),
                OfImport {
                    data,
                    ..OfImport::default()
                },
            )
            .await?,
            true,
        ),
        ImportAction::Finish { buckets, force } => {
            let results: Results<DoneLine> = each(
                client,
                "finish",
                named(buckets),
                OfImport {
                    force,
                    ..OfImport::default()
                },
            )
            .await?;
            shown.show(&results, || {
                results.buckets.values().for_each(|line| terminal::line(&line.done))
            })?;
            return Ok(results.refused.is_empty());
        }
    };
    report(client, results, wait, shown).await
}

impl Sources {
    async fn resolve(mut self, client: &AdminClient, imports: &[Import]) -> anyhow::Result<Vec<NewImport>> {
        anyhow::ensure!(
            self.to.is_none() || self.buckets.len() == 1,
            "--to needs exactly one bucket"
        );
        if self.buckets.is_empty() {
            let path = format!("{}/buckets", endpoints::path(&self.remote));
            self.buckets = client
                .post_within::<RemoteBuckets>(&path, &(), REMOTE_MAX)
                .await?
                .buckets;
        }
        let wanted = |source: &String| {
            let earlier = imports
                .iter()
                .find(|import| (&import.remote, &import.source) == (&self.remote, source));
            let project = self.project.as_ref().or(earlier.map(|import| &import.project));
            NewImport {
                remote: self.remote.clone(),
                source: source.clone(),
                bucket: self
                    .to
                    .as_ref()
                    .or(earlier.map(|import| &import.bucket))
                    .unwrap_or(source)
                    .clone(),
                project: project
                    .map_or(crate::declarations::FIRST_PROJECT, String::as_str)
                    .to_owned(),
            }
        };
        Ok(self.buckets.iter().map(wanted).collect())
    }
}

async fn each<T: DeserializeOwned>(
    client: &AdminClient,
    verb: &str,
    buckets: Vec<String>,
    mut wanted: OfImport,
) -> anyhow::Result<Results<T>> {
    anyhow::ensure!(!buckets.is_empty(), "no import is unfinished");
    let mut results = Results::new();
    for bucket in buckets {
        wanted.bucket.clone_from(&bucket);
        results.add(bucket, client.post(&format!("/v1/imports/{verb}"), &wanted).await);
    }
    Ok(results)
}

async fn plan(client: &AdminClient, imports: Vec<NewImport>, quick: bool, shown: &Shown) -> anyhow::Result<bool> {
    let (mut results, bar) = (Results::new(), ProgressBar::new_spinner());
    for import in imports {
        results.add(
            import.bucket.clone(),
            plan_bucket(
                client,
                PlanImport {
                    import,
                    after: None,
                    quick,
                },
                &bar,
            )
            .await,
        );
    }
    bar.finish_and_clear();
    shown.show(&results, || {
        let mut table = terminal::table(&[
            "bucket",
            "versions",
            "delete markers",
            "size",
            "metadata space",
            "problems",
        ]);
        for (bucket, plan) in &results.buckets {
            let [size, metadata] = [plan.bytes, plan.metadata_bytes].map(terminal::bytes);
            table.add_row([
                bucket.clone(),
                plan.versions.to_string(),
                plan.markers.to_string(),
                size,
                metadata,
                plan.problems.len().to_string(),
            ]);
            print_findings(bucket, &plan.notes, &plan.problems);
        }
        terminal::line(table.to_string());
    })?;
    Ok(results.refused.is_empty() && results.buckets.values().all(|plan| plan.problems.is_empty()))
}

async fn plan_bucket(
    client: &AdminClient,
    mut wanted: PlanImport,
    bar: &ProgressBar,
) -> Result<ImportPlan, AdminError> {
    let mut all = ImportPlan::default();
    loop {
        let page: ImportPlan = client.post_within("/v1/imports/plan", &wanted, REMOTE_MAX).await?;
        all.versions += page.versions;
        all.markers += page.markers;
        all.bytes = all.bytes.saturating_add(page.bytes);
        all.metadata_bytes += page.metadata_bytes;
        all.problems.extend(page.problems);
        all.notes.extend(page.notes);
        bar.set_message(format!(
            "{}: {} versions, {}",
            wanted.import.bucket,
            all.versions,
            terminal::bytes(all.bytes)
        ));
        wanted.after = page.next;
        if wanted.after.is_none() {
            return Ok(all);
        }
    }
}

async fn wait_for_passes(client: &AdminClient, imports: &mut BTreeMap<String, Import>) -> anyhow::Result<()> {
    let bar = ProgressBar::new_spinner();
    while imports.values().any(|import| import.state == ImportState::Running) {
        tokio::time::sleep(POLL).await;
        let Some(Imports { imports: now }) = unless_unavailable(client.get("/v1/imports").await)? else {
            continue;
        };
        for (bucket, import) in imports.iter_mut() {
            let found = now
                .iter()
                .find(|found| found.bucket == *bucket)
                .ok_or_else(|| anyhow::anyhow!("the import of {bucket} was finished meanwhile"))?;
            if let Some(error) = found
                .error
                .as_ref()
                .filter(|_| found.error != import.error && found.state == ImportState::Running)
            {
                bar.suspend(|| terminal::note(format!("{bucket}: trying again: {error}")));
            }
            import.clone_from(found);
        }
        let sum = |of: fn(&Import) -> u64| imports.values().map(of).sum::<u64>();
        let (versions, bytes) = (
            sum(|import| import.progress.versions),
            terminal::bytes(sum(|import| import.progress.bytes)),
        );
        bar.set_message(format!(
            "{versions} versions, {bytes} read; buckets left: {}",
            sum(|import| (import.state == ImportState::Running).into())
        ));
        bar.tick();
    }
    bar.finish_and_clear();
    Ok(())
}

async fn report(client: &AdminClient, mut imports: Results<Import>, wait: bool, shown: &Shown) -> anyhow::Result<bool> {
    if wait {
        wait_for_passes(client, &mut imports.buckets).await?;
    }
    let is_fine = |import: &Import| {
        import.error.is_none() && import.progress.problems == 0 && (!wait || import.state == ImportState::Idle)
    };
    let are_fine = imports.refused.is_empty() && imports.buckets.values().all(is_fine);
    let mut results = Results {
        refused: imports.refused,
        ..Results::new()
    };
    for (bucket, import) in imports.buckets {
        let (mut wanted, mut problems, mut more) = (
            OfImport {
                bucket,
                ..OfImport::default()
            },
            Vec::new(),
            import.progress.problems > 0,
        );
        while more {
            let page: ImportProblems = client.post("/v1/imports/problems", &wanted).await?;
            problems.extend(page.problems);
            (more, wanted.after) = (page.next.is_some(), page.next);
        }
        results.add(wanted.bucket, Ok(Status { import, problems }));
    }
    shown.show(&results, || print(&results))?;
    Ok(are_fine)
}

fn print(results: &Results<Status>) {
    let mut table = terminal::table(&[
        "bucket",
        "state",
        "read",
        "versions",
        "copied",
        "updated",
        "removed",
        "postponed",
        "problems",
    ]);
    for (bucket, Status { import, problems }) in &results.buckets {
        let state = match (import.state, import.pass.is_verify()) {
            (ImportState::Paused, _) => "paused",
            (ImportState::Running, false) => "copying",
            (ImportState::Running, true) => "comparing",
            (ImportState::Idle, false) => "copied",
            (ImportState::Idle, true) => "compared",
        };
        let done = import.progress;
        let counts = [
            done.versions,
            done.copied,
            done.updated,
            done.removed,
            done.postponed,
            done.problems,
        ]
        .map(|count| count.to_string());
        table.add_row(
            [bucket.clone(), state.to_owned(), terminal::bytes(done.bytes)]
                .into_iter()
                .chain(counts),
        );
        print_findings(bucket, import.notes.iter().chain(&import.error), problems);
    }
    terminal::line(table.to_string());
}

fn print_findings<'a>(bucket: &str, notes: impl IntoIterator<Item = &'a String>, problems: &[ImportProblem]) {
    notes
        .into_iter()
        .for_each(|note| terminal::line(format!("{bucket}: {note}")));
    for ImportProblem { key, version, reason } in problems {
        let what = if key.is_empty() {
            "setting".to_owned()
        } else {
            format!("{key:?}, version")
        };
        terminal::line(format!("{bucket}: {what} {}: {reason}", version.escape_debug()));
    }
}
