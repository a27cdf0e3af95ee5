//! `halo cluster init`: waits until a new cluster responds, then creates its first administrator, S3 key and catalog.
//!
//! The plan generated all of these values, so the command is safe to repeat, to run on two computers at once, and to rerun
//! after an interruption.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use clap::Args;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::listener::NodePort;
use halo_cli::secret::Secret;
use halo_cli::terminal;
use halo_config::load::load;
use halo_config::{Config, NodeAddress, is_loopback_url};
use serde_json::json;
use tokio::net::TcpStream;

use super::first_admin::FirstAdmin;
use crate::founding::{Credentials, DOMAIN, aws_lines};
use crate::up::start::{ask_ready, tell};

/// How long the other machines may take to be started.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// The pause between two questions.
const PAUSE: Duration = Duration::from_secs(1);
/// How long a node may take to open its port.
const CONNECT_MAX: Duration = Duration::from_secs(1);

/// Create a new cluster's administrator, first S3 key and service catalog. Run it as root on one of the nodes. Running
/// it again only adds new services to the catalog.
#[derive(Args, Debug)]
#[command(after_help = "Example:\n  ssh root@10.0.0.1 halo cluster init")]
pub struct InitArgs {
    /// This node's configuration, as written by `halo cluster plan`. `first-admin.json` must be in the same folder.
    #[arg(long, value_name = "FILE", default_value = "/etc/halo/node.toml")]
    config: PathBuf,
    /// Print one JSON object.
    #[arg(long)]
    json: bool,
}

/// Runs `halo cluster init`.
///
/// # Errors
/// With a sentence for people; the command may be repeated.
pub async fn run(args: &InitArgs) -> anyhow::Result<()> {
    let config = load(&args.config, std::env::vars())?.config;
    let folder = args.config.parent().unwrap_or(Path::new(""));
    let first = FirstAdmin::read(&folder.join("first-admin.json"))?;
    let token = Secret::read(&config.admin.token_file)?;
    let ends = Instant::now() + WAIT_MAX;
    wait_ready(&config, ends).await?;
    let port = NodePort::of(config.admin.listen, &args.config, &config.admin.token_file)?;
    let client = AdminClient::of_nodes([port], token);
    begin(&client, &first, ends).await?;
    show(&first, folder, args.json)
}

/// Tells identity what it begins with. A busy machine may take longer than an answer may: what is done by then stays.
async fn begin(client: &AdminClient, first: &FirstAdmin, ends: Instant) -> anyhow::Result<()> {
    let seed = [("/v1/identity/bootstrap", json!(first.seed))];
    loop {
        match tell(client, &seed, ends).await {
            Err(error @ AdminError::NotReachable { .. }) if Instant::now() < ends => {
                terminal::note(format!("retrying: {error}"));
                tokio::time::sleep(PAUSE).await;
            }
            told => return Ok(told?),
        }
    }
}

async fn wait_ready(config: &Config, ends: Instant) -> anyhow::Result<()> {
    let mut said = String::new();
    loop {
        let (ready, silent) = tokio::join!(ask_ready(config.admin.listen), silent(config));
        let Err(lacks) = ready else { return Ok(()) };
        let waits = match silent.as_str() {
            "" => format!("waiting for the cluster: {lacks}"),
            silent => format!("waiting for {silent}: no response yet"),
        };
        if Instant::now() > ends {
            bail!("the cluster is not ready after {} s: {waits}", WAIT_MAX.as_secs());
        }
        if waits != said {
            terminal::note(&waits);
            said = waits;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Who has not opened a port yet, in words.
async fn silent(config: &Config) -> String {
    if !answers(&config.admin.listen.to_string()).await {
        return "halo on this computer (check it with `systemctl status halo`)".to_owned();
    }
    let nodes = &config.cluster.nodes;
    let looks = nodes
        .iter()
        .map(|node| async move { (node, answers(&node.wire).await) });
    let looks = futures::future::join_all(looks).await;
    let silent = looks.into_iter().filter(|(_, answers)| !answers);
    let silent: Vec<String> = silent
        .map(|(NodeAddress { id, wire, .. }, _)| format!("node {id} at {wire}"))
        .collect();
    silent.join(", ")
}

/// Whether somebody listens there.
async fn answers(address: &str) -> bool {
    let connected = tokio::time::timeout(CONNECT_MAX, TcpStream::connect(address)).await;
    matches!(connected, Ok(Ok(_)))
}

/// The lines for clients.
fn show(first: &FirstAdmin, folder: &Path, as_json: bool) -> anyhow::Result<()> {
    let FirstAdmin { cluster, seed, .. } = first;
    let credentials = Credentials {
        project: seed.project.clone(),
        access_key: seed.access_key.clone().unwrap_or_default(),
        secret_key: seed.secret_key.clone().unwrap_or_default(),
        admin_password: seed.password.clone(),
        salt: None,
    };
    let url = |kind: &str| {
        let entry = seed.catalog.iter().find(|entry| entry.kind == kind);
        entry.map_or("", |entry| entry.url.as_str())
    };
    let ca = first.ca_file.as_ref().map(|ca| std::path::absolute(folder.join(ca)));
    let ca = ca.transpose().context("cannot find the CA's certificate")?;
    if as_json {
        let value = json!({
            "s3": {
                "endpoint": url("s3"),
                "region": seed.region,
                "access_key": credentials.access_key,
                "secret_key": credentials.secret_key,
                "ca_file": ca,
            },
            "ec2": first.ec2_url.as_ref().map(|url| json!({ "endpoint": url })),
            "console": first.console_url.as_ref().map(|url| json!({ "url": url })),
            "keystone": {
                "auth_url": url("identity"),
                "user": seed.admin,
                "password": seed.password,
                "project": seed.project,
                "domain": DOMAIN,
            },
        });
        return Ok(terminal::json(&value)?);
    }
    terminal::line(format!(
        "The cluster {cluster} is ready. Its administrator is {}.\n\n# S3, on this computer\n{}aws s3 mb \
         s3://first\naws s3 ls",
        seed.admin,
        aws_lines(
            url("s3"),
            first.ec2_url.as_deref(),
            &seed.region,
            &credentials,
            ca.as_deref()
        )
    ));
    if let Some(url) = &first.console_url {
        terminal::line(format!(
            "\n# Web console: {url}\n# Log in as {}, with the OS_PASSWORD in clients/openrc of the plan's folder",
            seed.admin
        ));
        if url.starts_with("http:") && is_loopback_url(url) {
            terminal::note(
                "Without TLS the console listens on each proxy's loopback only; to open it anyway, set \
                 allow_http = true under [settings.console] in hosts.toml.",
            );
        }
    }
    terminal::note(
        "\nThese are the administrator's credentials, as are `awsrc` and `openrc` in the plan's folder clients/. Give \
         every other client clients/ca.crt and a key for its own project:\n  halo admin project create web\n  halo \
         admin key create --project web --storage-only",
    );
    Ok(())
}
