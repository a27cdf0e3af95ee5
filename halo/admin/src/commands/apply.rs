//! `halo admin apply`: sends a file of declarations.

use std::path::PathBuf;

use clap::Args;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;

use super::Shown;
use super::responses::needs_upgrade;
use crate::declarations::{self, Apply};

const EXAMPLES: &str = "Examples:
  halo admin apply storage.toml --dry-run
  halo admin apply storage.toml";

#[derive(Args, Debug)]
#[command(after_help = EXAMPLES)]
pub(super) struct ApplyArgs {
    /// TOML or JSON; see docs/declarations.md.
    file: PathBuf,
    /// List the changes without making them.
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(client: &AdminClient, args: &ApplyArgs, shown: &Shown) -> anyhow::Result<()> {
    let request = Apply {
        declarations: declarations::read(&args.file, &|name| std::env::var(name).ok())?,
        dry_run: args.dry_run,
    };
    let applied = needs_upgrade(request.send(client).await)?;
    shown.show(&applied, || {
        applied.changes.iter().for_each(terminal::line);
        applied.notes.iter().for_each(terminal::note);
        terminal::line(match (applied.changes.len(), args.dry_run) {
            (0, _) => "nothing to change".to_owned(),
            (count, true) => format!("dry run; changes to make: {count}"),
            (count, false) => format!("changes made: {count}"),
        });
    })
}
