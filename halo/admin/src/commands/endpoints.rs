//! `halo admin remote` and `halo admin target`.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::{Args, Subcommand};
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::Secret;
use halo_cli::terminal;
use http_client::sigv4::{Slash, encode};
use proxy::rules::endpoints::{Endpoint, EndpointKind};

use super::responses::needs_upgrade;
use super::{Shown, replication};
use crate::api::endpoints::{EndpointLine, EndpointLines, NewEndpoint};
use crate::api::model::DoneLine;

/// Longer than the cluster waits for another server.
pub(super) const REMOTE_MAX: Duration = Duration::from_secs(900);

#[derive(Args, Debug)]
pub(super) struct Server {
    /// The name by which rules and commands refer to it.
    name: String,
    /// Its address.
    #[arg(value_name = "URL")]
    address: String,
    /// A project whose buckets may name it in their rules; may be repeated.
    #[arg(long = "project", value_name = "PROJECT")]
    projects: Vec<String>,
    /// The CA of its certificate, as PEM. Defaults to the CAs of each proxy's system.
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Accept a URL without TLS that is not on loopback.
    #[arg(long)]
    allow_unencrypted: bool,
    /// Replace all settings of the existing one of this name. Its backlog stays.
    #[arg(long)]
    replace: bool,
}

#[derive(Subcommand, Debug)]
pub(super) enum RemoteAction {
    /// Add a remote.
    #[command(after_help = "Examples:
  halo admin remote add minio https://minio.example.org:9000 --access-key reader \\
    --secret-file minio.secret
  halo admin remote add west https://west.example.org:9000 --kind halo --access-key east \\
    --secret-file west.secret --project default")]
    Add {
        #[command(flatten)]
        server: Server,
        /// Replicas keep their version ids and dates only in another Halo cluster.
        #[arg(long, default_value = "s3", value_parser = ["s3", "halo"])]
        kind: String,
        /// An access key of the remote.
        #[arg(long)]
        access_key: String,
        /// A file with its secret key.
        #[arg(long, value_name = "FILE")]
        secret_file: PathBuf,
        /// The remote's region.
        #[arg(long, default_value = "us-east-1")]
        region: String,
    },
    /// List the remotes.
    List,
    /// Remove a remote that no rule, import or backup location uses.
    Remove {
        /// Its name.
        name: String,
    },
}

#[derive(Subcommand, Debug)]
pub(super) enum TargetAction {
    /// Add a webhook (https://) or an AMQP 0-9-1 broker (amqps://).
    #[command(after_help = "Examples:
  halo admin target add indexer https://indexer.example.org/events \\
    --secret-file token --project default
  halo admin target add jobs amqps://mq.example.org --user halo \\
    --secret-file password --routing-key uploads --project default")]
    Add {
        #[command(flatten)]
        server: Server,
        /// A file with the webhook's token, or with the password of the broker's user.
        #[arg(long, value_name = "FILE")]
        secret_file: Option<PathBuf>,
        /// The broker's user.
        #[arg(long)]
        user: Option<String>,
        /// An existing exchange. Without one, the routing key names a queue.
        #[arg(long)]
        exchange: Option<String>,
        /// The routing key of every event.
        #[arg(long)]
        routing_key: Option<String>,
        /// Drop a bucket's further events while so many wait. It applies to rules that are set from now on.
        #[arg(long, value_name = "EVENTS", default_value_t = Endpoint::QUEUE_LIMIT)]
        queue_limit: u64,
    },
    /// List the targets.
    List,
    /// Send a test event.
    Test {
        /// Its name.
        name: String,
    },
    /// Show each bucket's backlog of events. Exits with 1 if a target fails.
    Status(replication::StatusArgs),
    /// Remove a target that no rule uses.
    Remove {
        /// Its name.
        name: String,
    },
}

pub(super) fn path(name: &str) -> String {
    format!("/v1/endpoints/{}", encode(name, Slash::Encoded))
}

pub(super) async fn remote(client: &AdminClient, action: RemoteAction, shown: &Shown) -> anyhow::Result<()> {
    match action {
        RemoteAction::Add {
            server,
            kind,
            access_key,
            secret_file,
            region,
        } => {
            let kind = if kind == "halo" {
                EndpointKind::Halo
            } else {
                EndpointKind::S3
            };
            let endpoint = Endpoint {
                kind,
                user: access_key,
                region: Some(region),
                ..Endpoint::default()
            };
            add(client, server, endpoint, Some(secret_file), shown).await
        }
        RemoteAction::List => show(&list(client, true).await?, shown),
        RemoteAction::Remove { name } => remove(client, &name, true, shown).await,
    }
}

pub(super) async fn target(client: &AdminClient, action: TargetAction, shown: &Shown) -> anyhow::Result<bool> {
    match action {
        TargetAction::Add {
            server,
            secret_file,
            user,
            exchange,
            routing_key,
            queue_limit,
        } => {
            let endpoint = Endpoint {
                kind: if server.address.starts_with("amqp") {
                    EndpointKind::Amqp
                } else {
                    EndpointKind::Webhook
                },
                user: user.unwrap_or_default(),
                exchange: exchange.unwrap_or_default(),
                routing_key: routing_key.unwrap_or_default(),
                queue_limit: Some(queue_limit),
                ..Endpoint::default()
            };
            add(client, server, endpoint, secret_file, shown).await?;
        }
        TargetAction::List => show(&list(client, false).await?, shown)?,
        TargetAction::Test { name } => {
            let done: DoneLine = client
                .post_within(&format!("{}/test", path(&name)), &(), REMOTE_MAX)
                .await?;
            shown.show(&done, || terminal::line(&done.done))?;
        }
        TargetAction::Status(args) => return replication::status(client, &args, false, shown).await,
        TargetAction::Remove { name } => remove(client, &name, false, shown).await?,
    }
    Ok(true)
}

async fn add(
    client: &AdminClient,
    server: Server,
    endpoint: Endpoint,
    secret_file: Option<PathBuf>,
    shown: &Shown,
) -> anyhow::Result<()> {
    needs_upgrade(client.get::<EndpointLines>("/v1/endpoints").await)?;
    let read =
        |file: PathBuf| std::fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()));
    let endpoint = Endpoint {
        url: server.address,
        ca: server.ca_file.map(read).transpose()?,
        projects: server.projects.into_iter().collect(),
        secret: secret_file
            .map(|file| Secret::read(&file))
            .transpose()?
            .map(|secret| secret.reveal().to_owned()),
        ..endpoint
    };
    let wanted = NewEndpoint {
        endpoint,
        allow_unencrypted: server.allow_unencrypted,
        replace: server.replace,
    };
    let added: EndpointLine = client.post(&path(&server.name), &wanted).await?;
    shown.show(&added, || match added.projects.is_empty() {
        true if added.kind.is_remote() => terminal::line(format!(
            "added {} for imports or backups; for bucket rules instead, repeat with --project NAME --replace",
            added.name
        )),
        true => terminal::line(format!(
            "added {}; to use it in bucket rules, repeat with --project NAME --replace",
            added.name
        )),
        false => terminal::line(format!("added {}; rules name it as {}", added.name, added.arn)),
    })
}

async fn list(client: &AdminClient, remotes: bool) -> anyhow::Result<EndpointLines> {
    let mut all: EndpointLines = needs_upgrade(client.get("/v1/endpoints").await)?;
    all.endpoints.retain(|line| line.kind.is_remote() == remotes);
    Ok(all)
}

fn show(all: &EndpointLines, shown: &Shown) -> anyhow::Result<()> {
    shown.show(all, || {
        let mut table = terminal::table(&["name", "kind", "server", "ARN", "projects"]);
        for line in &all.endpoints {
            let projects = Vec::from_iter(line.projects.iter().cloned()).join(", ");
            table.add_row([
                &line.name,
                &format!("{:?}", line.kind).to_lowercase(),
                &line.server,
                &line.arn,
                &projects,
            ]);
        }
        terminal::line(table.to_string());
    })
}

async fn remove(client: &AdminClient, name: &str, is_remote: bool, shown: &Shown) -> anyhow::Result<()> {
    let exists = list(client, is_remote)
        .await?
        .endpoints
        .iter()
        .any(|line| line.name == name);
    anyhow::ensure!(
        exists,
        "there is no {} {name:?}",
        if is_remote { "remote" } else { "target" }
    );
    client.delete(&path(name)).await?;
    let done = DoneLine {
        done: format!("removed {name}"),
    };
    shown.show(&done, || terminal::line(&done.done))
}
