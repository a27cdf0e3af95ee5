//! `halo admin shard` and `halo admin metadata`: commands to recover from the loss of metadata stores.

use std::io::IsTerminal;
use std::net::IpAddr;
use std::path::PathBuf;

use anyhow::{Context, bail};
use clap::Subcommand;
use clock::{SystemClock, WallClock};
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::write_private;
use halo_cli::terminal;
use node::RECOVERY_WITHIN;
use node::health::first_clause;
use node::shard::RecoveryPlan;
use serde::Serialize;

use super::{Shown, metadata_copies, restore, shard_count};
use crate::api::model::{Accepted, DoneLine};
use crate::api::recovery::clients::{Admit, DRAIN};
use crate::api::recovery::{BACKUP_MAX, BackUp, JoinToken, NewToken, RECOVERY_WARNINGS, Recover, Recovered};

#[derive(Subcommand, Debug)]
pub(super) enum ShardAction {
    /// Add key shards, so that more nodes lead one. New buckets go to those with the least data and load; existing ones stay. Shards cannot be
    /// removed.
    Add(shard_count::AddArgs),
    /// Recover each shard that has lost its majority from its newest surviving replica, or from a backup. Prints the plan
    /// first. The recovered metadata is then checked against the disks.
    Recover {
        /// Prefer this node among equally new replicas, and over the damaged stores of other nodes.
        #[arg(long, value_name = "NODE")]
        from: Option<u64>,
        /// Take the key shards that have no newer replica from this backup. The file or `continuous-…` folder must keep its
        /// name, and be on the computer of a running node that still has a metadata store.
        #[arg(long, value_name = "PATH")]
        backup: Option<PathBuf>,
        /// Take this key shard from the backup even if a replica is newer, unless it has a majority. May be repeated.
        #[arg(long, value_name = "SHARD", requires = "backup")]
        prefer_backup: Vec<u64>,
        /// Carry out the plan. Changes that only the lost stores held are gone for good.
        #[arg(long)]
        accept_data_loss: bool,
    },
}

/// Where a token was written.
#[derive(Serialize)]
struct TokenFile {
    token_file: PathBuf,
}

/// Makes a token and shows it, once; or writes it into a file.
pub(super) async fn join_token(
    client: &AdminClient,
    valid_hours: u64,
    file: Option<PathBuf>,
    shown: &Shown,
) -> anyhow::Result<()> {
    let wanted = NewToken {
        valid_s: valid_hours * 3600,
    };
    let made: JoinToken = client.post("/v1/nodes/tokens", &wanted).await?;
    // In a pipe it goes to a machine that was planned.
    let is_read = std::io::stdout().is_terminal();
    let note = || {
        if !is_read {
            return;
        }
        terminal::note(
            "Copy the cluster's secrets and the [cluster] section to the new computer. Give it an unused node id and \
             device numbers that are in no ring. Put the token into the file join-token next to its node.toml, start \
             the node, and add its disks with: halo admin device add NUMBER ...",
        );
    };
    let Some(token_file) = file else {
        return shown.show(&made, || {
            terminal::line(&made.token);
            note();
        });
    };
    write_private(&token_file, format!("{}\n", made.token).as_bytes())?;
    let said = format!("the token is in {}", token_file.display());
    shown.show(&TokenFile { token_file }, || {
        terminal::line(said);
        note();
    })
}

#[derive(Subcommand, Debug)]
pub(super) enum MetadataAction {
    /// Write the metadata of all shards to one file.
    Backup {
        /// Folder for the file, on the computer of the node that writes it. It is created if missing.
        #[arg(long, value_name = "FOLDER")]
        to: PathBuf,
        /// Node that writes the file. Defaults to the first one with a sound store.
        #[arg(long)]
        node: Option<u64>,
    },
    /// Restore the metadata from a backup, to its newest or a chosen time. First stop all nodes and empty their `metadata_dir`;
    /// the other nodes then join this one by themselves.
    Restore(restore::RestoreArgs),
    /// List the objects, volumes and snapshots whose data is gone. After a restore or a recovery, first waits until the metadata has been checked against the
    /// disks. Exits with 1 if there are any.
    Check {
        /// List what is known so far, and exit with 1 if the check has not ended.
        #[arg(long)]
        no_wait: bool,
    },
    /// Serve clients again after a restore or a recovery. First repeat the revocations and locks that it has undone.
    #[command(after_help = "Examples:
  halo admin metadata admit --from 192.0.2.7
  halo admin metadata admit --all")]
    Admit {
        /// Serve only this address, such as that of your own computer. May be repeated, and replaces earlier addresses.
        #[arg(long, value_name = "ADDRESS", required_unless_present = "all")]
        from: Vec<IpAddr>,
        /// Serve all clients, and resume lifecycle rules, replication, events, imports, container sync and backup schedules.
        #[arg(long, conflicts_with = "from")]
        all: bool,
    },
    /// Keep the restored or recovered metadata for good. The data of objects that were written after the backup or lost in the recovery
    /// is then deleted, reclaim resumes, and all clients are served.
    Accept,
    /// Show or set how many nodes keep each shard of the metadata. Three copies survive the loss of any one node, five of any
    /// two. The cluster keeps serving, and the command waits until every shard has that many voters.
    Copies(metadata_copies::CopiesArgs),
}

pub(super) async fn shard(client: &AdminClient, action: ShardAction, shown: &Shown) -> anyhow::Result<()> {
    let (from, backup, prefer_backup, accept_data_loss) = match action {
        ShardAction::Add(args) => return shard_count::add(client, &args, shown).await,
        ShardAction::Recover {
            from,
            backup,
            prefer_backup,
            accept_data_loss,
        } => (from, backup, prefer_backup, accept_data_loss),
    };
    let backup = backup.map(std::path::absolute).transpose().context("--backup")?;
    let mut wanted = Recover {
        node: from,
        give_up: None,
        prefer_backup,
        backup: backup.map(|file| file.display().to_string()),
        accept_data_loss,
    };
    let plan: RecoveryPlan = client
        .post_within("/v1/shards/recovery-plan", &wanted, RECOVERY_WITHIN)
        .await?;
    let described = describe(&plan, SystemClock.now_ms());
    let warn = || terminal::note(format!("warning: {}", RECOVERY_WARNINGS.join("\nwarning: ")));
    if !accept_data_loss {
        shown.show(&plan, || terminal::line(&described))?;
        warn();
        bail!("nothing was changed: bring the lost nodes back if you can, or else add --accept-data-loss");
    }
    terminal::note(described);
    warn();
    terminal::note(format!("waiting {} s for requests in progress to end", DRAIN.as_secs()));
    wanted.give_up = Some(plan.given_up.into_keys().collect());
    let done: Recovered = client
        .post_within("/v1/shards/recover", &wanted, RECOVERY_WITHIN)
        .await?;
    shown.show(&done, || terminal::line(&done.done))
}

fn describe(plan: &RecoveryPlan, now_ms: u64) -> String {
    let mut table = terminal::table(&["shard", "source", "as of", "age", "loss"]);
    for one in &plan.shards {
        let age = super::tables::age(now_ms.saturating_sub(one.as_of_ms) / 1000);
        let loss = if one.backup.is_some() {
            "every change since the backup"
        } else if one.outdated {
            "later changes ARE lost: the shard continued without this replica"
        } else {
            "later changes, if there were any"
        };
        let backup = if one.backup.is_some() { "backup on " } else { "" };
        let source = format!(
            "{backup}node {}{}",
            one.source,
            if one.damaged { " (damaged)" } else { "" }
        );
        table.add_row([
            one.shard.to_string(),
            source,
            terminal::date(one.as_of_ms),
            age,
            loss.to_owned(),
        ]);
    }
    let given_up = plan.given_up.iter();
    let given_up =
        given_up.map(|(node, why)| format!("\nthe store of node {node} is abandoned: {}", first_clause(why)));
    let advice = plan.advice.iter().map(|sentence| format!("\n{sentence}"));
    table.to_string() + &given_up.chain(advice).collect::<String>()
}

/// False when objects are lost.
pub(super) async fn metadata(client: &AdminClient, action: MetadataAction, shown: &Shown) -> anyhow::Result<bool> {
    let done: DoneLine = match action {
        MetadataAction::Backup { to, node } => {
            let folder = std::path::absolute(&to).context("--to")?.display().to_string();
            client
                .post_within("/v1/metadata/backup", &BackUp { folder, node }, BACKUP_MAX)
                .await?
        }
        MetadataAction::Check { no_wait } => return super::check::run(client, !no_wait, shown).await,
        MetadataAction::Copies(args) => return metadata_copies::run(client, &args, shown).await.map(|()| true),
        MetadataAction::Admit { from, all } => client.post("/v1/metadata/admit", &Admit { from, all }).await?,
        MetadataAction::Accept => {
            let accepted: Accepted = client.post("/v1/metadata/accept", &serde_json::json!({})).await?;
            return shown.show(&accepted, || terminal::line(&accepted.done)).map(|()| true);
        }
        MetadataAction::Restore(args) => restore::run(&args).await?,
    };
    shown.show(&done, || terminal::line(&done.done)).map(|()| true)
}
