//! `halo admin shard` and `halo admin metadata`: commands to recover from the loss of metadata stores.

use std::fs::File;
use std::io::{BufReader, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Subcommand;
use clock::{SystemClock, SystemRng, WallClock};
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::write_private;
use halo_cli::terminal;
use halo_config::load::load;
use ids::{ClusterId, NodeId};
use node::RECOVERY_WITHIN;
use node::health::first_clause;
use node::shard::{RecoveryPlan, ShardOptions, restore};
use serde::Serialize;

use super::{Shown, metadata_copies};
use crate::address_note::AddressNote;
use crate::api::model::{Accepted, DoneLine};
use crate::api::recovery::{BACKUP_MAX, BackUp, JoinToken, NewToken, RECOVERY_WARNINGS, Recover, Recovered};

const LOCKS_GO_BACK: &str = RECOVERY_WARNINGS[0];

#[derive(Subcommand, Debug)]
pub(super) enum ShardAction {
    /// Recover each shard that has lost its majority from its newest surviving replica, or from a backup. Prints the plan
    /// first. The recovered metadata is then checked against the disks.
    Recover {
        /// Prefer this node among equally new replicas, and over the damaged stores of other nodes.
        #[arg(long, value_name = "NODE")]
        from: Option<u64>,
        /// Take the key shards that have no newer replica from this backup. The file must keep its name, and be on the
        /// computer of a running node that still has a metadata store.
        #[arg(long, value_name = "FILE")]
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
    /// Make one node's metadata store from a backup, after all of them were lost. The node must not run; the other nodes
    /// join it again by themselves when their stores are empty.
    Restore {
        /// The backup.
        #[arg(long, value_name = "FILE")]
        from: PathBuf,
        /// The configuration of the node.
        #[arg(long, value_name = "NODE.TOML")]
        config: PathBuf,
    },
    /// List the objects, volumes and snapshots whose data is gone. After a restore or a recovery, first waits until the metadata has been checked against the
    /// disks. Exits with 1 if there are any.
    Check {
        /// List what is known so far, and exit with 1 if the check has not ended.
        #[arg(long)]
        no_wait: bool,
    },
    /// Keep the restored or recovered metadata for good. The data of objects that were written after the backup or lost in the recovery
    /// is then deleted, and reclaim resumes.
    Accept,
    /// Show or set how many nodes keep each shard of the metadata. Three copies survive the loss of any one node, five of any
    /// two. The cluster keeps serving, and the command waits until every shard has that many voters.
    Copies(metadata_copies::CopiesArgs),
}

pub(super) async fn shard(client: &AdminClient, action: ShardAction, shown: &Shown) -> anyhow::Result<()> {
    let ShardAction::Recover {
        from,
        backup,
        prefer_backup,
        accept_data_loss,
    } = action;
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
        MetadataAction::Accept => {
            let accepted: Accepted = client.post("/v1/metadata/accept", &serde_json::json!({})).await?;
            return shown.show(&accepted, || terminal::line(&accepted.done)).map(|()| true);
        }
        MetadataAction::Restore { from, config } => restored(&from, &config)?,
    };
    shown.show(&done, || terminal::line(&done.done)).map(|()| true)
}

/// Restores without the cluster: nobody runs.
pub(super) fn restored(from: &Path, config: &Path) -> anyhow::Result<DoneLine> {
    let addresses = AddressNote::path_beside(config);
    let config = load(config, std::env::vars())?.config;
    let section = config.storage.context("the configuration has no section [storage]")?;
    let cluster: ClusterId = config.cluster.id.parse().context("cluster.id")?;
    let mut options = ShardOptions::new(cluster, NodeId(section.node), section.metadata_dir.to_path_buf());
    options.key_shards = config.cluster.key_shards;
    let file = File::open(from).with_context(|| format!("cannot open {}", from.display()))?;
    // A node that joined later may be in neither the backup nor the configuration, and its store would overrule this one.
    let note = AddressNote::read(&addresses, cluster)
        .with_context(|| format!("cannot read {} (delete it if it is damaged)", addresses.display()))?;
    let mut nodes: Vec<NodeId> = config.cluster.nodes.iter().map(|node| NodeId(node.id)).collect();
    nodes.extend(note.iter().flat_map(|note| &note.nodes).map(|node| NodeId(node.id)));
    let restored = restore(&options, &nodes, &mut BufReader::new(file), &SystemRng)
        .with_context(|| format!("{} was not restored", from.display()))?;
    Ok(DoneLine {
        done: format!(
            "node {} has the metadata of {} shards as of {}; start the cluster, run `halo admin metadata check` to \
             list the objects whose data is gone, then run `halo admin metadata accept`\nwarning: {LOCKS_GO_BACK}",
            section.node,
            restored.shards,
            terminal::date(restored.taken_ms)
        ),
    })
}
