//! An operator switches between three and five voters, and adds shards, during faults and ring changes. Afterwards every shard
//! must have the number that was set, and survive the loss of any minority.

use std::collections::BTreeSet;

use client::{DataPlane, MetadataPlane};
use ids::PolicyId;
use metadata::command::RecordCondition;
use node::key_shards::{self, Refusal};
use node::metadata_copies::{self, CHOICES};
use node::shard::VOTERS_MIN;
use node::work::apply_version;

use super::{Due, LOOK_MS, Outcome, SETTLE_MS, World};
use crate::backends::Death;
use crate::cluster::{DEADLINE, Held};
use crate::net::PROXY;
use crate::plan::Plan;
use crate::trace::Trace;

/// Voters are looked at every ten seconds, so a shorter pause would mostly undo changes before they begin.
const ORDER_PAUSE_MS: u64 = 12_000;
const ROUND_MS: u64 = 25_000;
const KEY_SHARDS_ADDED_UP_TO: u64 = 6;

impl World {
    /// Runs the scenario on a new cluster of `nodes` nodes.
    pub(crate) fn run_voters(seed: u64, nodes: u64, trace: Trace) -> Outcome {
        let mut plan = Plan::of(seed);
        (plan.nodes, plan.round_ms) = (nodes, ROUND_MS);
        plan.voters = CHOICES[usize::from(seed.is_multiple_of(3))];
        let mut world = Self::with_plan(seed, plan, trace);
        if let Err(what) = world.switch_voters() {
            world.broke(format!("changes of voters with {nodes} nodes: {what}"));
        }
        world.judge()
    }

    fn switch_voters(&mut self) -> Result<(), String> {
        self.boot();
        self.start_with_voters()?;
        self.start_round();
        self.order_copies();
        self.run_for(ROUND_MS);
        self.quiet();
        if self.is_broken() {
            return Ok(());
        }
        self.add_shards()?;
        for copies in CHOICES {
            self.set_copies(copies)?;
        }
        self.lose_minority()
    }

    /// Gives a new cluster the plan's number of voters.
    pub(super) fn start_with_voters(&mut self) -> Result<(), String> {
        match self.plan.voters {
            VOTERS_MIN => Ok(()),
            voters => self.set_copies(voters),
        }
    }

    /// Asks once for the other number, without the checks of the admin API, and for one more shard.
    pub(super) fn order_copies(&mut self) {
        if let Some(machine) = self.proxies.values().find(|machine| machine.store().is_some()) {
            let (Held { client, .. }, trace) = (machine.held(), self.trace.clone());
            machine.spawn(async move {
                if let Ok((now, unchanged)) = metadata_copies::read(&client, DEADLINE).await {
                    let other = CHOICES[usize::from(now == VOTERS_MIN)];
                    let done = metadata_copies::write(&client, other, unchanged, DEADLINE).await;
                    trace.event(&format!("order {other} copies: {done:?}"));
                }
                let count = KEY_SHARDS_ADDED_UP_TO.min(client.key_shards() + 1);
                let done = key_shards::add(&client, count, 0).await;
                trace.event(&format!("order {count} key shards: {done:?}"));
            });
        }
        self.schedule(ORDER_PAUSE_MS / 2 + self.rng.below(ORDER_PAUSE_MS), Due::NextCopies);
    }

    /// Adds the remaining shards, and waits until they take buckets.
    fn add_shards(&mut self) -> Result<(), String> {
        let has_lost_store = self.nodes.values().any(|node| node.backends.has_lost_metadata());
        let added = self.on_proxy(self.with_slow_syncs(SETTLE_MS), move |proxy| {
            let Held { client, .. } = proxy.held();
            async move {
                while client.layout().ready() < KEY_SHARDS_ADDED_UP_TO {
                    // Refused while earlier ones are being added.
                    let refusal = key_shards::add(&client, KEY_SHARDS_ADDED_UP_TO, 0).await.err();
                    // A new cluster that loses its founder's store in the first seconds counts as upgraded.
                    if has_lost_store && refusal == Some(Refusal::Upgrade) {
                        drop(apply_version::finish(&client).await);
                    }
                    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
                }
            }
        });
        let layout = || self.proxies[&PROXY].held().client.layout();
        added.ok_or_else(|| format!("the shards were not added in time: {:?}", layout()))
    }

    /// Sets the number, and waits until every shard has it as far as there are nodes.
    fn set_copies(&mut self, copies: usize) -> Result<(), String> {
        let set = self.on_proxy(SETTLE_MS, |proxy| {
            let Held { client, .. } = proxy.held();
            async move {
                while metadata_copies::write(&client, copies, RecordCondition::Any, DEADLINE)
                    .await
                    .is_err()
                {
                    tokio::time::sleep(DEADLINE).await;
                }
            }
        });
        set.ok_or("the number of copies was not set in time")?;
        let rings = self.proxies[&PROXY].held().client.rings(PolicyId::default());
        let rings = rings.ok_or("the proxy knows no ring")?;
        let weighted = rings.current.ring.devices().filter(|device| device.weight > 0.0);
        let allowed = BTreeSet::from_iter(weighted.map(|device| device.node))
            .len()
            .min(copies)..=copies;
        let until = self.now_ms + self.with_slow_syncs(SETTLE_MS);
        loop {
            let is_done = |shard| self.led(shard).is_some_and(|led| allowed.contains(&led.voters.len()));
            let Some(shard) = self.shards().find(|shard| !is_done(*shard)) else {
                return self.replicas_catch_up();
            };
            if self.now_ms >= until || self.is_broken() {
                return Err(format!(
                    "shard {shard} has not got {copies} voters: {:?}",
                    self.led(shard)
                ));
            }
            self.run_for(LOOK_MS);
        }
    }

    /// Cuts the power of as many nodes as every shard should survive. Each must commit an entry afterwards.
    fn lose_minority(&mut self) -> Result<(), String> {
        self.run_for(self.with_slow_syncs(0) / 10 + 1_000);
        let voters = self
            .shards()
            .filter_map(|shard| Some(self.led(shard)?.voters.len()))
            .min();
        let first = self.rng.below(self.plan.nodes);
        for offset in 0..(voters.unwrap_or(1) as u64 - 1) / 2 {
            self.die(1 + (first + offset) % self.plan.nodes, Death::PowerCut);
        }
        let committed = self.on_proxy(SETTLE_MS, |proxy| proxy.held().commit_in_every_shard());
        committed.ok_or_else(|| "DUR-1: a shard has stopped with the loss of a minority".to_owned())
    }
}
