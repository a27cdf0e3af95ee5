//! `halo admin shard` and `halo admin metadata`: what an operator does when metadata stores are lost.

use std::fs::File;
use std::io::{BufReader, IsTerminal};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Subcommand;
use clock::SystemDice;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::secret::write_private;
use halo_cli::terminal;
use halo_config::load::load;
use http::StatusCode;
use ids::{ClusterId, NodeId};
use node::shard::{ShardOptions, restore};
use serde::Serialize;

use super::Shown;
use crate::api::model::DoneLine;
use crate::api::recovery::{BACKUP_MAX, BackUp, JoinToken, NewToken, RECOVER_MAX, Recover};

#[derive(Subcommand, Debug)]
pub(super) enum ShardAction {
    /// After a majority of the metadata stores was lost for good: go on with what one node has.
    Recover {
        /// The node whose metadata is newest.
        #[arg(long, value_name = "NODE")]
        from: u64,
        /// What only the lost stores held is gone for good.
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
            "Copy the cluster's secrets and the [cluster] section to the new machine, give it a node id of its own and \
             device numbers that no ring names, put the token into the file join-token beside its node.toml, start it, and \
             give its disks data with: halo admin device add NUMBER ...",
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
    /// Write the metadata of all shards, as of one moment, into a file.
    Backup {
        /// Folder for the file, on the machine of the node that writes it; made when it is absent.
        #[arg(long, value_name = "FOLDER")]
        to: PathBuf,
        /// Which node writes it; any without it.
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
    /// After a restore: the metadata is whole and newest, and blobs it does not know may be collected again.
    Accept,
}

pub(super) async fn shard(client: &AdminClient, action: ShardAction, shown: &Shown) -> anyhow::Result<()> {
    let ShardAction::Recover { from, accept_data_loss } = action;
    let loss = what_is_lost(client, from).await?;
    if !accept_data_loss {
        bail!("{loss}: bring the other nodes back if you can, or else add --accept-data-loss");
    }
    terminal::note(loss);
    let wanted = Recover {
        node: from,
        accept_data_loss,
    };
    let done: DoneLine = client.post_within("/v1/shards/recover", &wanted, RECOVER_MAX).await?;
    shown.show(&done, || terminal::line(&done.done))
}

/// What a recovery would give up. Asked without the operator's word, the cluster does nothing but say so.
async fn what_is_lost(client: &AdminClient, from: u64) -> anyhow::Result<String> {
    let asked = Recover {
        node: from,
        accept_data_loss: false,
    };
    match client.post::<DoneLine>("/v1/shards/recover", &asked).await {
        Err(AdminError::Refused {
            status: StatusCode::BAD_REQUEST,
            message,
        }) => Ok(message),
        Err(error) => Err(error.into()),
        Ok(done) => Ok(done.done),
    }
}

pub(super) async fn metadata(client: &AdminClient, action: MetadataAction, shown: &Shown) -> anyhow::Result<()> {
    let done: DoneLine = match action {
        MetadataAction::Backup { to, node } => {
            let folder = std::path::absolute(&to).context("--to")?.display().to_string();
            client
                .post_within("/v1/metadata/backup", &BackUp { folder, node }, BACKUP_MAX)
                .await?
        }
        MetadataAction::Accept => client.post("/v1/metadata/accept", &serde_json::json!({})).await?,
        MetadataAction::Restore { from, config } => restored(&from, &config)?,
    };
    shown.show(&done, || terminal::line(&done.done))
}

/// Restores without the cluster: nobody runs.
pub(super) fn restored(from: &Path, config: &Path) -> anyhow::Result<DoneLine> {
    let config = load(config, std::env::vars())?.config;
    let section = config.storage.context("the configuration has no section [storage]")?;
    let cluster: ClusterId = config.cluster.id.parse().context("cluster.id")?;
    let mut options = ShardOptions::new(cluster, NodeId(section.node), section.metadata_dir.to_path_buf());
    options.key_shards = config.cluster.key_shards;
    let file = File::open(from).with_context(|| format!("cannot open {}", from.display()))?;
    let restored = restore(&options, &mut BufReader::new(file), &SystemDice)?;
    Ok(DoneLine {
        done: format!(
            "node {} has the metadata of {} shards as of {}; start the cluster, and when everything is there, run \
             `halo admin metadata accept`",
            section.node,
            restored.shards,
            terminal::date(restored.taken_ms)
        ),
    })
}
