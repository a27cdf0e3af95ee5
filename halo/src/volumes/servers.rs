//! `back-up-server` and `restore-server`.

use anyhow::{Context, bail};
use clap::Args;
use http::Method;
use serde_json::{Value, json};

use super::output::{Output, progress};
use super::session::{BACKUPS, COMPUTE, FLAVORS, NETWORKS, SERVERS, Session, VOLUME, wait};
use super::{items, text};

#[derive(Args, Debug)]
pub struct BackUp {
    /// The server's name or id.
    server: String,
    /// Send only the blocks that have changed since the last backup.
    #[arg(long)]
    incremental: bool,
    /// The backup location, if not the default one.
    #[arg(long, value_name = "LOCATION")]
    container: Option<String>,
    /// A name for the backup.
    #[arg(long)]
    name: Option<String>,
    /// Wait until the backup is complete. Exits with 1 if it fails.
    #[arg(long)]
    wait: bool,
}

#[derive(Args, Debug)]
pub struct Restore {
    /// The backup's name or id.
    backup: String,
    /// The new server's name, instead of the original's.
    #[arg(long)]
    name: Option<String>,
    /// A flavor's name or id, instead of the original's.
    #[arg(long)]
    flavor: Option<String>,
    /// A network's name or id, instead of the original's; may be repeated.
    #[arg(long = "network", value_name = "NETWORK")]
    networks: Vec<String>,
    /// A security group's name or id, instead of the original's; may be repeated.
    #[arg(long = "security-group", value_name = "GROUP")]
    security_groups: Vec<String>,
    /// Wait until the server runs. Exits with 1 if the restore fails.
    #[arg(long)]
    wait: bool,
}

pub async fn back_up(args: BackUp, output: Output) -> anyhow::Result<()> {
    let mut session = Session::from_environment().await?;
    let server = session.id_of(SERVERS, &args.server).await?;
    let fields =
        json!({ "server_id": server, "incremental": args.incremental, "container": args.container, "name": args.name });
    let response = session.post(VOLUME, "/server-backups", "server_backup", fields).await?;
    let id = response["server_backup"]["id"]
        .as_str()
        .context("the response names no backup")?;
    let mut backups = items(&response["server_backup"]["backups"]).to_vec();
    if args.wait {
        wait_for_backups(&mut session, &mut backups).await?;
    }
    let state = if args.wait {
        "is complete"
    } else {
        "has started: see `openstack volume backup list`"
    };
    output.result(
        &json!({ "id": id, "backups": backups }),
        &format!("Backup {id} {state}."),
    );
    Ok(())
}

pub async fn wait_for_backups(session: &mut Session, backups: &mut [Value]) -> anyhow::Result<()> {
    let bar = progress(
        backups.len() as u64,
        "{bar:20} {pos}/{len} volumes, {elapsed}, {wide_msg}",
    );
    for backup in backups {
        let id = text(&backup["id"]).to_owned();
        let path = format!("/backups/{id}");
        let get = async || {
            session
                .call(Method::GET, VOLUME, &path, None)
                .await
                .map(|found| found["backup"].clone())
        };
        *backup = wait(&bar, &["creating"], get)
            .await
            .with_context(|| format!("stopped waiting for backup {id}"))?;
        require_status("backup", backup, &["available", "restoring"], &backup["fail_reason"])?;
        bar.inc(1);
    }
    Ok(())
}

fn require_status(kind: &str, resource: &Value, good: &[&str], reason: &Value) -> anyhow::Result<()> {
    let (id, status) = (text(&resource["id"]), text(&resource["status"]));
    match reason.as_str() {
        _ if good.contains(&status) => Ok(()),
        Some(reason) => bail!("{kind} {id} failed: {reason}"),
        None => bail!("{kind} {id} has the status {status}"),
    }
}

pub async fn restore(args: Restore, output: Output) -> anyhow::Result<()> {
    let mut session = Session::from_environment().await?;
    let backup = session.id_of(BACKUPS, &args.backup).await?;
    let mut networks = Vec::new();
    for network in &args.networks {
        let id = session.id_of(NETWORKS, network).await?;
        networks.push(json!({ "uuid": id }));
    }
    let groups = Vec::from_iter(args.security_groups.iter().map(|group| json!({ "name": group })));
    let mut fields = json!({ "backup_id": backup, "name": args.name, "networks": networks, "security_groups": groups });
    if let Some(flavor) = &args.flavor {
        fields["flavorRef"] = session.id_of(FLAVORS, flavor).await?.into();
    }
    let response = session.post(COMPUTE, "/os-server-restores", "restore", fields).await?;
    let id = response["server"]["id"]
        .as_str()
        .context("the response names no server")?;
    if args.wait {
        let (bar, path) = (
            progress(1, "{spinner} restoring, {elapsed}, {wide_msg}"),
            format!("/servers/{id}"),
        );
        let get = async || {
            session
                .call(Method::GET, COMPUTE, &path, None)
                .await
                .map(|found| found["server"].clone())
        };
        let server = wait(&bar, &["BUILD", "UNKNOWN"], get)
            .await
            .with_context(|| format!("stopped waiting for server {id}"))?;
        require_status("server", &server, &["ACTIVE"], &server["fault"]["message"])?;
    }
    let state = if args.wait {
        "is restored and running"
    } else {
        "is being restored: see `openstack server list`"
    };
    output.result(&json!({ "id": id }), &format!("Server {id} {state}."));
    Ok(())
}
