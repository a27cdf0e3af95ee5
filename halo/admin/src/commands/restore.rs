//! `halo admin metadata restore`: builds one node's store from a backup, while no node runs.

use std::fs::File;
use std::io::BufReader;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, ensure};
use clap::Args;
use clock::{SystemClock, SystemRng, WallClock};
use halo_cli::terminal;
use halo_config::certificates::Certificates;
use halo_config::files::cluster_secret;
use halo_config::load::load;
use halo_config::{Config, StorageSection};
use ids::NodeId;
use node::shard::continuous::{ContinuousBackup, Until};
use node::shard::{Restored, ShardOptions, check_no_store, restore, restore_continuous};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use wire::{Credentials, Role};

use super::repair::progress_bar;
use crate::address_note::AddressNote;
use crate::api::model::DoneLine;
use crate::api::recovery::RECOVERY_WARNINGS;
use crate::rehearsal;

#[derive(Args, Clone, Debug)]
#[command(after_help = "Examples:
  halo admin metadata restore --config node.toml --from /var/lib/halo/backups
  halo admin metadata restore --config node.toml --from-destination --until 2027-01-05T09:30:00Z
  halo admin metadata restore --config node.toml --from backup.halo")]
pub(super) struct RestoreArgs {
    /// A backup file, or a folder with continuous backups. Several folders are combined. Required without --from-destination.
    #[arg(long, value_name = "PATH", required_unless_present = "from_destination")]
    from: Vec<PathBuf>,
    /// Read the continuous backup at the configuration's `metadata_backup_destination`.
    #[arg(long, conflicts_with = "from")]
    from_destination: bool,
    /// The configuration of the node.
    #[arg(long, value_name = "NODE.TOML")]
    config: PathBuf,
    /// Stop at this time, with its zone: 2027-01-05T09:30:00Z. Defaults to the newest time that all shards reach.
    #[arg(long, value_name = "TIME", value_parser = time_ms)]
    until: Option<u64>,
    /// Take each shard as far as its backup goes, although they may then not fit together.
    #[arg(long, conflicts_with = "until")]
    to_end: bool,
    /// Verify a continuous backup and say what it would restore. The cluster may be running.
    #[arg(long)]
    dry_run: bool,
}

fn time_ms(text: &str) -> Result<u64, &'static str> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok();
    let ms = time.and_then(|time| u64::try_from(time.unix_timestamp_nanos() / 1_000_000).ok());
    ms.ok_or("write it as 2027-01-05T09:30:00Z or 2027-01-05T10:30:00+01:00")
}

pub(super) async fn run(args: &RestoreArgs) -> anyhow::Result<DoneLine> {
    let config = Arc::new(load(&args.config, std::env::vars())?.config);
    let (restoring, shared) = (args.clone(), Arc::clone(&config));
    let mut done = tokio::task::spawn_blocking(move || restoring.restore(&shared)).await??;
    if let Some(section) = config.storage.as_ref().filter(|_| !args.dry_run) {
        let marked = args.mark_rehearsal(&config, section).await;
        let marked = marked.context("make sure that the cluster is stopped before you start this node");
        if let Err(warning) = marked.and_then(|()| rehearsal::check_may_start(&section.metadata_dir)) {
            done = format!("{done}\nwarning: {warning:#}");
        }
    }
    Ok(DoneLine { done })
}

impl RestoreArgs {
    /// Uses the addresses and credentials that the restored node would use.
    async fn mark_rehearsal(&self, config: &Config, section: &StorageSection) -> anyhow::Result<()> {
        let me = Credentials {
            cluster: config.cluster.id.parse().context("cluster.id")?,
            role: Role::Storage(NodeId(section.node)),
            secret: cluster_secret(&config.cluster)?,
            tls: Certificates::read(config, Arc::new(SystemClock))?.cluster(),
        };
        let book = config.cluster.address_book();
        let note = AddressNote::read(&AddressNote::path_beside(&self.config), me.cluster)?;
        for node in note.into_iter().flat_map(|note| note.nodes) {
            book.record(NodeId(node.id), node.address);
        }
        rehearsal::mark_if_running(&section.metadata_dir, me, book).await
    }

    fn restore(&self, config: &Config) -> anyhow::Result<String> {
        let section = config.storage.as_ref();
        let section = section.context("the configuration has no section [storage]")?;
        let cluster = config.cluster.id.parse().context("cluster.id")?;
        let mut options = ShardOptions::new(cluster, NodeId(section.node), section.metadata_dir.to_path_buf());
        options.key_shards = config.cluster.key_shards;
        if self.from_destination || self.from.iter().all(|path| path.is_dir()) {
            options.secret = Some(cluster_secret(&config.cluster)?);
            return self.continuous(config, section, &options);
        }
        let from = self.from.iter().find(|path| !path.is_dir()).context("--from")?;
        let file = File::open(from).with_context(|| format!("cannot open {}", from.display()))?;
        ensure!(
            self.from.len() == 1 && self.until.is_none() && !self.to_end && !self.dry_run,
            "{} is a file, which restores the one time at which it was made: a second --from, --until, --to-end and \
             --dry-run need folders with continuous backups",
            from.display()
        );
        let nodes = self.members(config, &options)?;
        let restored = restore(
            &options,
            &nodes,
            &mut BufReader::new(file),
            SystemClock.now_ms(),
            &SystemRng,
        )
        .with_context(|| format!("{} was not restored", from.display()))?;
        Ok(next_steps(section, restored))
    }

    fn continuous(&self, config: &Config, section: &StorageSection, options: &ShardOptions) -> anyhow::Result<String> {
        let destination = match &section.metadata_backup_destination {
            _ if !self.from_destination => ContinuousBackup::in_folders(&self.from, options),
            Some(second) => second.destination(Arc::new(SystemClock))?,
            None => anyhow::bail!("the configuration has no section [storage.metadata_backup_destination]"),
        };
        if !self.dry_run {
            check_no_store(options)?;
        }
        let until = match self.until {
            Some(time_ms) => Until::Time(time_ms),
            None if self.to_end => Until::End,
            None => Until::Newest,
        };
        let bar = progress_bar(0, "MiB");
        let progress = |read: u64, total: u64| {
            bar.set_length(total >> 20);
            bar.set_position(read >> 20);
        };
        let backup = ContinuousBackup::open(destination, options, until, &progress);
        let backup = backup.context("the continuous backup cannot be restored")?;
        let mut warnings = backup.warnings.clone();
        if let Some(time_ms) = self.until {
            let age_s = SystemClock.now_ms().saturating_sub(time_ms) / 1000;
            warnings.extend(reclaimed(age_s, section));
        }
        let done = match self.dry_run {
            true => format!(
                "the backup is sound, and would restore {} shards as of {}",
                backup.shards(),
                terminal::date(backup.time_ms())
            ),
            false => {
                let restored = restore_continuous(
                    options,
                    &self.members(config, options)?,
                    backup,
                    SystemClock.now_ms(),
                    &SystemRng,
                );
                next_steps(section, restored.context("the continuous backup was not restored")?)
            }
        };
        bar.finish_and_clear();
        Ok(warnings
            .iter()
            .fold(done, |text, warning| format!("{text}\nwarning: {warning}")))
    }

    /// A node that joined later may be in neither the backup nor the configuration, and its store must be abandoned too.
    fn members(&self, config: &Config, options: &ShardOptions) -> anyhow::Result<Vec<NodeId>> {
        let addresses = AddressNote::path_beside(&self.config);
        let note = AddressNote::read(&addresses, options.cluster)
            .with_context(|| format!("cannot read {} (delete it if it is damaged)", addresses.display()))?;
        let mut nodes: Vec<NodeId> = config.cluster.nodes.iter().map(|node| NodeId(node.id)).collect();
        nodes.extend(note.iter().flat_map(|note| &note.nodes).map(|node| NodeId(node.id)));
        Ok(nodes)
    }
}

/// The data that may be gone for a time `age_s` ago.
fn reclaimed(age_s: u64, section: &StorageSection) -> Option<String> {
    let what = match age_s {
        _ if age_s > section.work.reclaim_delay_s => "`reclaim_delay_s`, so objects and volumes",
        _ if Some(age_s) > section.volume_reclaim_delay_s => "`volume_reclaim_delay_s`, so any volumes",
        _ => return None,
    };
    Some(format!(
        "that time is longer ago than {what} that changed since may have lost their data; the check lists them, and you can \
         restore again before you accept"
    ))
}

fn next_steps(section: &StorageSection, restored: Restored) -> String {
    format!(
        "node {} has the metadata of {} shards as of {}; start the cluster, run `halo admin metadata check` to list the \
         objects whose data is gone, then run `halo admin metadata accept`\nwarning: {}",
        section.node,
        restored.shards,
        terminal::date(restored.taken_ms),
        RECOVERY_WARNINGS[0]
    )
}
