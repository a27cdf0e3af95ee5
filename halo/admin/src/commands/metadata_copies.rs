//! `halo admin metadata copies`: shows or sets the number of voters, and follows the change.

use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::Args;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;

use super::Shown;
use super::repair::progress_bar;
use super::responses::{needs_upgrade, unless_unavailable};
use crate::api::metadata_copies::{MetadataCopies, NewCopies};
use crate::api::model::FullStatus;

const PATH: &str = "/v1/metadata/copies";
const POLL: Duration = Duration::from_secs(1);
/// How long one shard may take. A new voter receives all of its rows.
const SHARD_MAX: Duration = Duration::from_secs(3600);

#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  halo admin metadata copies\n  halo admin metadata copies 5")]
pub(super) struct CopiesArgs {
    /// 3 or 5. Without it, the command only shows the setting.
    copies: Option<usize>,
    /// Return at once. The change continues in the cluster, as it does if the command is interrupted.
    #[arg(long, requires = "copies")]
    no_wait: bool,
    /// Change the setting although a drain or an earlier change is not finished.
    #[arg(long, requires = "copies")]
    force: bool,
}

pub(super) async fn run(client: &AdminClient, args: &CopiesArgs, shown: &Shown) -> anyhow::Result<()> {
    let force = args.force;
    let state = match args.copies {
        Some(copies) => client.post(PATH, &NewCopies { copies, force }).await,
        None => client.get(PATH).await,
    };
    let mut state: MetadataCopies = needs_upgrade(state)?;
    if args.copies.is_some() && !args.no_wait {
        state = follow(client, state).await?;
    }
    let status: FullStatus = client.get("/v1/status").await?;
    shown.show(&state, || {
        let (done, shards) = (state.shards_done, state.shards);
        terminal::line(format!(
            "metadata copies: {}; {done} of {shards} shards have that many voters",
            state.copies
        ));
        if state.eligible_nodes < state.copies {
            terminal::line(format!("nodes that can be voters: {}", state.eligible_nodes));
        }
        if let Some(survives) = status.survives {
            terminal::line(format!("the cluster now survives {}", survives.sentence));
        }
    })
}

async fn follow(client: &AdminClient, mut state: MetadataCopies) -> anyhow::Result<MetadataCopies> {
    let (copies, mut progressed) = (state.copies, Instant::now());
    let bar = progress_bar(state.shards as u64, "shards");
    while state.shards_done < state.shards && state.eligible_nodes >= copies {
        bar.set_position(state.shards_done as u64);
        ensure!(
            progressed.elapsed() < SHARD_MAX,
            "no shard was finished for an hour, and the change continues: see `halo admin status`"
        );
        tokio::time::sleep(POLL).await;
        let Some(now) = unless_unavailable::<MetadataCopies>(client.get(PATH).await)? else {
            continue;
        };
        ensure!(
            now.copies == copies,
            "somebody else has changed the setting to {}",
            now.copies
        );
        if now.shards_done > state.shards_done {
            progressed = Instant::now();
        }
        state = now;
    }
    bar.finish_and_clear();
    // Clusters of one or two nodes have fewer than the default.
    ensure!(
        state.shards_done == state.shards || copies == node::shard::VOTERS_MIN,
        "only {} nodes can vote, so the metadata cannot have {copies} copies: add a node",
        state.eligible_nodes
    );
    Ok(state)
}
