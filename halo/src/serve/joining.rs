//! The first start of a node that joins an existing cluster: where the node reads its token, and when the token is removed.
//!
//! ```text
//! --join TOKEN, HALO_JOIN_TOKEN    visible in the computer's process list
//! --join-file FILE                 a file, removed once the cluster has recorded the node
//! neither                          the file `join-token` next to the configuration, if it exists
//! ```
//! So a failed start can be retried unchanged. A token file may be left on a node that has run before, because its removal
//! failed or the operator copied it there again. Such a file does not prevent a start, even if restored metadata contains
//! neither the node nor the token.
//!
//! Knows: one node's token. Must not know: how tokens are stored (`halo_admin::join`).

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use client::{ClusterClient, PlaneError};
use clock::threads;
use halo_admin::join::{BadToken, JoinTokens};
use halo_admin::waiting;
use halo_cli::secret::{Secret, read_secret};
use halo_config::ClusterSection;
use ids::NodeId;
use node::NodeConfig;
use wire::{AddressBook, Role as WireRole};

use super::{ClockAndRng, ServerArgs, parts};

/// The name of the file that is read without being named.
const BESIDE: &str = "join-token";
/// The pause between two looks whether the node is on record.
const LOOK: Duration = Duration::from_secs(1);
/// How long nodes may take to say why they let nobody in.
const ANSWER_MAX: Duration = Duration::from_secs(5);

/// Where a token is.
pub(super) enum TokenSource {
    Given(Secret),
    /// A file that may be absent.
    Beside(PathBuf),
    /// A file that has to be there for a first start.
    Named(PathBuf),
}

/// What a node with a token may do.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Admission {
    /// It becomes a member of a cluster that does not know it.
    pub(super) is_new: bool,
    /// The file to be removed once it is one.
    pub(super) file: Option<PathBuf>,
}

impl TokenSource {
    pub(super) fn of(args: &ServerArgs) -> Self {
        match (&args.join, &args.join_file) {
            (Some(token), _) => Self::Given(Secret::new(token.clone())),
            (None, Some(file)) => Self::Named(file.clone()),
            (None, None) => Self::Beside(args.config.with_file_name(BESIDE)),
        }
    }

    /// The token and its file, if there is one to be used. A node that `has_run` here may be a member without it.
    fn read(self, has_run: bool) -> anyhow::Result<Option<(Secret, Option<PathBuf>)>> {
        let (file, is_named) = match self {
            Self::Given(token) => return Ok(Some((token, None))),
            Self::Named(file) => (file, true),
            Self::Beside(file) => (file, false),
        };
        if !file.exists() {
            ensure!(
                has_run || !is_named,
                "there is no join token in {}: run `halo admin node add` on an existing node and save the token in \
                 that file",
                file.display()
            );
            return Ok(None);
        }
        match read_secret(&file) {
            Ok(token) => Ok(Some((token, Some(file)))),
            Err(error) if has_run => {
                tracing::warn!(error = format!("{error:#}"), "this node starts without its join token");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// Takes the token, before anything of this node is known to the cluster. `others` are the nodes but this one, which may
/// have run here before.
///
/// # Errors
/// With a sentence that says what to do.
pub(super) async fn join(
    source: TokenSource,
    section: &ClusterSection,
    settings: &NodeConfig,
    has_run: bool,
    others: AddressBook,
    clock_and_rng: &ClockAndRng,
) -> anyhow::Result<Admission> {
    let node = settings.node;
    let Some((token, file)) = source.read(has_run)? else {
        return Ok(Admission::default());
    };
    let role = WireRole::Storage(node);
    let client = parts::remote_client(
        section,
        settings.cluster,
        role,
        settings.tls.clone(),
        others,
        clock_and_rng,
    )?;
    let is_back = has_run && file.is_some();
    match join_tokens(&client, clock_and_rng)
        .join(token.reveal(), node, is_back)
        .await
    {
        Ok(is_new) => {
            if is_new {
                tracing::info!(%node, "joining the cluster");
            }
            Ok(Admission { is_new, file })
        }
        Err(error) if is_back && error.is::<PlaneError>() => {
            tracing::warn!(%error, "the cluster has not yet confirmed that this node joined: continuing as a member");
            Ok(Admission { is_new: false, file })
        }
        Err(error) if is_back && error.is::<BadToken>() => {
            tracing::warn!(%error, "this node starts without its join token");
            Ok(Admission { is_new: false, file })
        }
        Err(error) if error.is::<PlaneError>() => Err(unanswered(&client, error).await),
        Err(error) => Err(error),
    }
}

/// Says who does not let this node in, and why.
async fn unanswered(client: &ClusterClient, error: anyhow::Error) -> anyhow::Error {
    let answers = client.node_answers(ANSWER_MAX).await;
    let absent = waiting::absent(&answers, |node| client.book().get(node));
    if absent.is_empty() {
        return error.context("this node cannot join: the cluster is reachable but cannot commit changes right now");
    }
    anyhow::anyhow!("this node cannot join: {}", absent.join("; "))
}

fn join_tokens(client: &ClusterClient, clock_and_rng: &ClockAndRng) -> JoinTokens {
    JoinTokens {
        metadata: client.planes().metadata,
        clock: clock_and_rng.clock.clone(),
        rng: clock_and_rng.rng.clone(),
    }
}

/// Removes the token's file as soon as the cluster has the node on record.
pub(super) async fn put_away(file: PathBuf, node: NodeId, client: ClusterClient, clock_and_rng: ClockAndRng) {
    let tokens = join_tokens(&client, &clock_and_rng);
    while !matches!(tokens.has_member(node).await, Ok(true)) {
        tokio::time::sleep(LOOK).await;
    }
    match remove(&file).await {
        Ok(()) => tracing::info!(%node, "joined the cluster and removed the join token file"),
        Err(error) => tracing::warn!(
            path = %file.display(),
            error = format!("{error:#}"),
            "cannot remove the join token file, which is no longer needed: remove it manually"
        ),
    }
}

async fn remove(file: &Path) -> anyhow::Result<()> {
    let file = file.to_owned();
    let removed = threads::blocking(move || std::fs::remove_file(file)).await;
    removed.context("the thread has exited")?.context("removing")
}
