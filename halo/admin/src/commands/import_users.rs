//! `halo admin import users`: sends MinIO's export of its users.

use std::fs::File;
use std::io::Read;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;

use super::Shown;
use super::responses::needs_upgrade;
use crate::api::import_users::{ImportUsers, Report, ZIP_BYTES_MAX};

/// Thousands of users take several writes each.
const IMPORT_MAX: Duration = Duration::from_secs(1800);
const EXAMPLES: &str = "Examples:
  halo admin import users minio-iam-info.zip --dry-run
  halo admin import users minio-iam-info.zip --project apps --root-user minioadmin";

#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct UsersArgs {
    /// The zip file of `mc admin cluster iam export`; see docs/minio-users.md.
    export: PathBuf,
    /// Project that gets the users: an id, or a name if it is unique.
    #[arg(long, default_value = "default")]
    project: String,
    /// The name of MinIO's root user. Without it, that user's service accounts are not imported.
    #[arg(long, value_name = "NAME")]
    root_user: Option<String>,
    /// List the changes without making them.
    #[arg(long)]
    dry_run: bool,
}

/// False if something could not be imported.
pub(super) async fn run(client: &AdminClient, args: &UsersArgs, shown: &Shown) -> anyhow::Result<bool> {
    let (path, mut zip) = (args.export.display(), Vec::new());
    File::open(&args.export)
        .and_then(|file| file.take(ZIP_BYTES_MAX as u64 + 1).read_to_end(&mut zip))
        .with_context(|| format!("cannot read {path}"))?;
    anyhow::ensure!(
        zip.len() <= ZIP_BYTES_MAX,
        "{path} is larger than {} MiB",
        ZIP_BYTES_MAX >> 20
    );
    let request = ImportUsers {
        project: args.project.clone(),
        export: STANDARD.encode(zip),
        root_user: args.root_user.clone(),
        dry_run: args.dry_run,
    };
    let report: Report = needs_upgrade(client.post_within("/v1/imports/users", &request, IMPORT_MAX).await)?;
    shown.show(&report, || {
        report.changes.iter().for_each(terminal::line);
        report.notes.iter().for_each(terminal::note);
        for problem in &report.problems {
            terminal::line(format!("problem: {problem}"));
        }
        let changes = if args.dry_run {
            "dry run; changes to make"
        } else {
            "changes made"
        };
        terminal::line(format!(
            "{changes}: {}; problems: {}",
            report.changes.len(),
            report.problems.len()
        ));
    })?;
    Ok(report.problems.is_empty())
}
