//! `halo volume`: what the `openstack` client cannot do with backups.
//!
//! Knows: the OpenStack APIs as a client, and image files. Must not know: how a cluster stores volumes.

mod folder;
mod image;
mod offline;
mod output;
mod schedules;
mod servers;
mod session;
#[cfg(test)]
mod tests;

use anyhow::anyhow;
use clap::{Args, Subcommand};

use self::output::{Output, printable};

/// Back up and restore servers, schedule backups, and read backups without a cluster.
#[derive(Args, Debug)]
#[command(after_help = "\
back-up-server, restore-server and schedule log in with the variables of an openrc file:
  OS_AUTH_URL, and optionally OS_CACERT, OS_INTERFACE and OS_REGION_NAME
  OS_USERNAME, OS_PASSWORD, OS_PROJECT_NAME, OS_USER_DOMAIN_NAME, OS_PROJECT_DOMAIN_NAME
  or OS_APPLICATION_CREDENTIAL_ID and OS_APPLICATION_CREDENTIAL_SECRET
backups, verify and export read a bucket with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY.
To back up or restore one volume, use `openstack volume backup`.")]
pub struct VolumeArgs {
    /// Print the result as JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand, Debug)]
enum Action {
    /// Back up a server's settings, and all its volumes at one instant.
    #[command(after_help = "Example:\n  halo volume back-up-server db --incremental --name before-upgrade --wait")]
    BackUpServer(servers::BackUp),
    /// Create a new server and its volumes from a server's backup.
    #[command(after_help = "Example:\n  halo volume restore-server before-upgrade --name db2 --network private --wait")]
    RestoreServer(servers::Restore),
    /// Back up servers and volumes regularly.
    #[command(subcommand)]
    Schedule(schedules::Action),
    /// List the backups in a bucket or folder. Exits with 1 if one cannot be read.
    #[command(after_help = "Examples:
  halo volume backups s3://backups/east --endpoint https://minio.example.org:9000
  halo volume backups /mnt/copy/east --key-file backup.key")]
    Backups(offline::Source),
    /// Read all data of one volume's backup, and verify its checksums.
    #[command(after_help = "Example:\n  halo volume verify s3://backups/east \"$BACKUP_ID\" --key-file backup.key")]
    Verify(offline::Selection),
    /// Write one volume's backup to a disk image.
    #[command(after_help = "Example:\n  halo volume export s3://backups/east \"$BACKUP_ID\" db.qcow2 --format qcow2")]
    Export(offline::Export),
}

/// Runs `halo volume`.
pub async fn run(args: VolumeArgs) -> anyhow::Result<()> {
    let output = Output { json: args.json };
    let result = match args.action {
        Action::BackUpServer(args) => servers::back_up(args, output).await,
        Action::RestoreServer(args) => servers::restore(args, output).await,
        Action::Schedule(action) => schedules::run(action, output).await,
        Action::Backups(source) => offline::list(&source, output).await,
        Action::Verify(selection) => offline::verify(&selection, output).await,
        Action::Export(args) => offline::export(&args, output).await,
    };
    result.map_err(|error| anyhow!(printable(&halo_cli::sentence(&error))))
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Empty unless `value` is a string.
fn text(value: &serde_json::Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Empty unless `value` is an array.
fn items(value: &serde_json::Value) -> &[serde_json::Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
