//! `halo admin node remove`: removes a node, and can wait until it is ready for removal.

use std::path::Path;
use std::time::Duration;

use anyhow::bail;
use halo_cli::admin_client::{AdminClient, AdminError};
use halo_cli::terminal;
use halo_deploy::up::cluster::Cluster;
use halo_deploy::up::shrink;
use ring::Device;
use tokio::time::Instant;

use super::ring_builders::{How, policies, policy_path};
use crate::api::model::{DoneLine, Status};
use crate::api::nodes::RemoveNode;
use crate::api::ring_model::RingStatus;
use crate::ring_change::RingBuilders;

/// The pause between two looks at what is waited for.
const LOOK: Duration = Duration::from_secs(1);
/// How long it may stay the same before nobody waits any more.
const STILL_MAX: Duration = Duration::from_secs(900);

/// Forgets a drained node; with `wait` as soon as that is possible.
pub(super) async fn remove(
    client: &AdminClient,
    data: Option<&Path>,
    node: u64,
    wait: bool,
    how: &How,
) -> anyhow::Result<DoneLine> {
    let client = &client.patient();
    let of_node = |device: &Device| device.node == node;
    if wait {
        wait_for_rings(client).await?;
    }
    let source = how.source(client, data);
    let mut rings = match RingBuilders::open_where(&source, of_node).await {
        Err(error) if change_under_way(client).await?.is_some() => {
            bail!("{error:#}; with --wait this command waits for the change")
        }
        opened => opened?,
    };
    let held = rings.copies_on(of_node);
    if held > 0 {
        bail!(
            "{held} partition replicas are assigned to node {node}: drain it first with `halo admin node drain \
             {node}`"
        );
    }
    if how.dry_run() {
        let done = format!("node {node} holds nothing and can be removed once its process is stopped");
        return Ok(DoneLine { done });
    }
    let path = format!("/v1/nodes/{node}/remove");
    let end = async || client.post(&path, &RemoveNode {}).await;
    let seats = async || if wait { seats_held(client, node).await } else { Ok(None) };
    let done = end_when_free(end, seats, &mut Patience::default()).await?;
    if !rings.is_empty() {
        rings
            .forget(of_node, "removing the node's devices from the rings")
            .await?;
        rings.settled().await?;
    }
    if let Some(data) = data {
        shrink::forget(&Cluster::find(data)?, node)?;
    }
    Ok(done)
}

/// Waits until no ring is being changed, and prints the progress.
pub(super) async fn wait_for_rings(client: &AdminClient) -> anyhow::Result<()> {
    let mut patience = Patience::default();
    while let Some(ring) = change_under_way(client).await? {
        patience.sees(ring.blobs_copied + ring.partitions_copied + ring.partitions_swept);
        if !patience.bears(told(&ring)).await {
            bail!("the ring change is stalled: see `halo ring status`");
        }
    }
    Ok(())
}

/// Asks for the end of a node, again as long as it has seats. They are looked at before, too: the last one may move between a refusal
/// and the look after it, which finds no reason to ask again.
async fn end_when_free(
    end: impl AsyncFn() -> Result<DoneLine, AdminError>,
    seats: impl AsyncFn() -> anyhow::Result<Option<String>>,
    patience: &mut Patience,
) -> anyhow::Result<DoneLine> {
    loop {
        let before = seats().await?;
        let refused = match end().await {
            Ok(done) => return Ok(done),
            Err(AdminError::Refused { status, .. })
                if status == 503 && patience.bears("waiting for the cluster to respond".into()).await =>
            {
                continue;
            }
            Err(refused) => refused,
        };
        let waits = match before.or(seats().await?) {
            Some(step) => patience.bears(step).await,
            None => false,
        };
        if !waits {
            return Err(refused.into());
        }
    }
}

/// A ring that is being changed; `None` when there is none.
async fn change_under_way(client: &AdminClient) -> anyhow::Result<Option<RingStatus>> {
    for policy in policies(client).await? {
        let ring: RingStatus = client.get(&policy_path("/v1/ring", &policy)).await?;
        if ring.phase != "settled" {
            return Ok(Some(ring));
        }
    }
    Ok(None)
}

fn told(ring: &RingStatus) -> String {
    let done = if ring.phase == "sweeping" {
        ring.partitions_swept
    } else {
        ring.partitions_copied
    };
    let percent = done * 100 / ring.partitions_total.max(1);
    let rests = if ring.paused { ", paused" } else { "" };
    format!("re-replicating the node's data: {}, {percent} %{rests}", ring.phase)
}

/// The seats that a silent node still has, which move by themselves; `None` when nothing is to be waited for.
async fn seats_held(client: &AdminClient, node: u64) -> anyhow::Result<Option<String>> {
    let status: Status = client.get("/v1/status").await?;
    if status.nodes.iter().any(|line| line.node == node && line.up) {
        return Ok(None);
    }
    let votes = |shard: &&crate::api::model::ShardLine| shard.members.iter().any(|member| member.node == node);
    let seats = status.shards.iter().filter(votes).count();
    Ok((seats > 0).then(|| format!("moving the node's voters to other nodes: {seats} left")))
}

/// Says what is waited for, whenever that changes.
#[derive(Default)]
struct Patience {
    last: Option<(String, Instant)>,
    done: u64,
}

impl Patience {
    /// Notes how much is done. That grows also while the same is said: one percent of a large node takes hours.
    fn sees(&mut self, done: u64) {
        if std::mem::replace(&mut self.done, done) != done
            && let Some((_, since)) = &mut self.last
        {
            *since = Instant::now();
        }
    }

    /// Waits a moment; false when the same was waited for too long.
    async fn bears(&mut self, step: String) -> bool {
        let since = match self.last.take() {
            Some((told, since)) if told == step => since,
            _ => {
                terminal::note(&step);
                Instant::now()
            }
        };
        self.last = Some((step, since));
        tokio::time::sleep(LOOK).await;
        since.elapsed() < STILL_MAX
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use http::StatusCode;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_percent_may_take_long_while_copies_are_made() {
        let (mut patience, step) = (Patience::default(), || "copying, 7 %".to_owned());
        for done in 0..2 * STILL_MAX.as_secs() {
            patience.sees(done);
            assert!(patience.bears(step()).await, "after {done} s");
        }
        let still = Instant::now();
        while patience.bears(step()).await {
            assert!(still.elapsed() <= STILL_MAX, "nothing is done any more");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_seat_may_move_right_after_a_refusal() {
        let held = Cell::new(1);
        let seats = async || Ok((held.get() > 0).then(|| format!("{} left", held.get())));
        let end = async || match held.replace(0) {
            0 => Ok(DoneLine {
                done: "removed".to_owned(),
            }),
            _ => Err(AdminError::Refused {
                status: StatusCode::CONFLICT,
                message: "it votes".to_owned(),
            }),
        };
        let done = end_when_free(end, seats, &mut Patience::default()).await;
        assert_eq!(done.expect("asked again").done, "removed");
    }
}
