//! `halo admin shard add`: raises the number of key shards, and waits until they take buckets.

use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::Args;
use halo_cli::admin_client::AdminClient;
use halo_cli::terminal;

use super::Shown;
use super::repair::progress_bar;
use super::responses::{needs_upgrade, unless_unavailable};
use crate::api::shard_count::{KeyShards, NewKeyShards};

const PATH: &str = "/v1/shards/count";
const POLL: Duration = Duration::from_millis(500);
const WAIT_MAX: Duration = Duration::from_secs(300);

#[derive(Args, Debug)]
#[command(after_help = "Example:\n  halo admin shard add --to 24")]
pub(super) struct AddArgs {
    /// The number of key shards afterwards, at most 256. About one for each storage node is best.
    #[arg(long, value_name = "COUNT")]
    to: u64,
    /// Return at once. The cluster continues, as it does if the command is interrupted.
    #[arg(long)]
    no_wait: bool,
}

pub(super) async fn add(client: &AdminClient, args: &AddArgs, shown: &Shown) -> anyhow::Result<()> {
    let mut state: KeyShards = needs_upgrade(client.post(PATH, &NewKeyShards { key_shards: args.to }).await)?;
    let (begun, bar) = (Instant::now(), progress_bar(state.key_shards, "shards"));
    while state.ready < args.to && !args.no_wait {
        bar.set_position(state.ready);
        ensure!(
            begun.elapsed() < WAIT_MAX,
            "the new shards take no buckets yet, and the cluster keeps trying: see `halo admin status`"
        );
        tokio::time::sleep(POLL).await;
        state = unless_unavailable(client.get(PATH).await)?.unwrap_or(state);
    }
    bar.finish_and_clear();
    let KeyShards { key_shards, ready } = state;
    shown.show(&state, || {
        terminal::line(format!("key shards: {key_shards}; {ready} of them take new buckets"))
    })
}
