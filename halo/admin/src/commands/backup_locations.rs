//! `halo admin backup-location`.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Subcommand};
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::Secret;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};
use volume::{Import, Imported};

use super::Shown;
use super::endpoints::REMOTE_MAX;
use super::repair::printable;
use super::responses::needs_upgrade;
use crate::api::backup_locations::{LocationLine, LocationLines, NewLocation};
use crate::api::model::DoneLine;

#[derive(Subcommand, Debug)]
pub(super) enum LocationAction {
    /// Test a bucket, and offer it to all projects for volume backups.
    #[command(after_help = "Examples:
  halo admin backup-location add local --bucket backups
  halo admin backup-location add offsite --remote minio --bucket backups \\
    --key-file backup.key --lock-days 30 --default")]
    Add(AddArgs),
    /// List the locations, and how many backups each has.
    List,
    /// Remove a location that has no backups. Its bucket is not changed.
    Remove {
        /// Its name.
        name: String,
    },
    /// Find the backups in a location's bucket, so that users can restore them. Exits with 1 if one cannot be imported.
    #[command(after_help = "Example:\n  halo admin backup-location import offsite --project default")]
    Import {
        /// The location's name.
        name: String,
        /// Name or id of the project that gets the backups. Defaults to the project that made each.
        #[arg(long)]
        project: Option<String>,
        /// Import only the backups that the project with this id made.
        #[arg(long, value_name = "ID")]
        from_project: Option<String>,
        /// Deleting an imported backup also deletes its objects. The cluster that made it must no longer use it.
        #[arg(long)]
        own: bool,
    },
}

#[derive(Args, Debug)]
pub(super) struct AddArgs {
    /// The name that users give as a backup's container.
    name: String,
    /// An existing bucket.
    #[arg(long)]
    bucket: String,
    /// The remote that has the bucket, added without --project. Defaults to this cluster.
    #[arg(long)]
    remote: Option<String>,
    /// A folder in the bucket.
    #[arg(long)]
    folder: Option<String>,
    /// Encrypt with the key in this file: 64 hexadecimal digits, as from `openssl rand -hex 32`.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Let nobody delete a backup for at least so many days. The bucket needs object lock.
    #[arg(long, value_name = "DAYS")]
    lock_days: Option<u32>,
    /// Only import and restore from it.
    #[arg(long)]
    read_only: bool,
    /// Use it for backups that name no container. Otherwise the first location is used.
    #[arg(long, conflicts_with = "read_only")]
    default: bool,
}

fn path(name: &str) -> String {
    format!("/v1/backup-locations/{}", encode(name, Slash::Encoded))
}

pub(super) async fn run(client: &AdminClient, action: LocationAction, shown: &Shown) -> anyhow::Result<bool> {
    let all: LocationLines = needs_upgrade(client.get("/v1/backup-locations").await)?;
    match action {
        LocationAction::Add(args) => add(client, args, shown).await?,
        LocationAction::List => shown.show(&all, || terminal::line(render(&all.locations)))?,
        LocationAction::Remove { name } => {
            client.delete(&path(&name)).await?;
            let done = DoneLine {
                done: format!("removed {name}"),
            };
            shown.show(&done, || terminal::line(&done.done))?;
        }
        LocationAction::Import {
            name,
            project,
            from_project,
            own,
        } => {
            let wanted = Import {
                project,
                from_project,
                own,
                after: None,
            };
            return import(client, &name, wanted, shown).await;
        }
    }
    Ok(true)
}

async fn add(client: &AdminClient, args: AddArgs, shown: &Shown) -> anyhow::Result<()> {
    let key = args.key_file.as_deref().map(Secret::read).transpose()?;
    let wanted = NewLocation {
        bucket: args.bucket,
        remote: args.remote,
        folder: args.folder.unwrap_or_default(),
        key: key.map(|key| key.reveal().to_owned()),
        lock_days: args.lock_days,
        read_only: args.read_only,
        default: args.default,
    };
    let added: LocationLine = client.post_within(&path(&args.name), &wanted, REMOTE_MAX).await?;
    shown.show(&added, || {
        terminal::line(format!("added {}{}", added.name, if added.default { " as the default" } else { "" }));
        terminal::line(match added.encrypted {
            true => "keep a copy of the key outside this cluster: it is never shown, and no backup can be restored without it",
            false => "its backups are not encrypted: whoever can read the bucket can read the volumes",
        });
        if let Some(project) = &added.project {
            terminal::line(format!(
                "members of project {project} can read and delete the bucket's objects, which hold the backups of all projects; \
                 the bucket is also lost with this cluster"
            ));
        }
    })
}

fn render(locations: &[LocationLine]) -> String {
    if locations.is_empty() {
        return "no backup locations; add one with: halo admin backup-location add NAME --bucket BUCKET".to_owned();
    }
    let mut table = terminal::table(&[
        "name",
        "remote",
        "bucket",
        "folder",
        "encrypted",
        "lock days",
        "use",
        "backups",
    ]);
    for line in locations {
        let usage = match (line.default, line.read_only) {
            (true, _) => "default",
            (_, true) => "read-only",
            _ => "by name",
        };
        table.add_row([
            line.name.as_str(),
            line.remote.as_deref().unwrap_or("-"),
            line.bucket.as_str(),
            line.folder.as_str(),
            if line.encrypted { "yes" } else { "no" },
            line.lock_days
                .map_or_else(|| "-".to_owned(), |days| days.to_string())
                .as_str(),
            usage,
            line.backups.to_string().as_str(),
        ]);
    }
    table.to_string()
}

async fn import(client: &AdminClient, name: &str, mut wanted: Import, shown: &Shown) -> anyhow::Result<bool> {
    let (path, mut all) = (format!("{}/import", path(name)), Imported::default());
    loop {
        let page = client.post_within::<Imported>(&path, &wanted, REMOTE_MAX).await;
        let page = page.with_context(|| {
            format!(
                "the import stopped after {} backups, and can be repeated",
                all.imported.len()
            )
        })?;
        all.imported.extend(page.imported);
        all.known += page.known;
        all.failed.extend(page.failed);
        if page.next.is_none() {
            break;
        }
        anyhow::ensure!(page.next > wanted.after, "the cluster repeats a page of the import");
        wanted.after = page.next;
    }
    let document = serde_json::json!({ "imported": all.imported, "known": all.known, "failed": all.failed });
    shown.show(&document, || {
        for (id, why) in &all.failed {
            terminal::line(format!("not imported: {id}: {}", printable(why.as_bytes())));
        }
        let (imported, failed) = (all.imported.len(), all.failed.len());
        terminal::line(format!(
            "backups: {imported} imported, {} already known, {failed} failed",
            all.known
        ));
    })?;
    Ok(all.failed.is_empty())
}
