//! Random changes of voters, then the loss of random metadata stores, then a recovery that may be interrupted (DUR-5).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ids::{NodeId, ShardId};
use node::shard::RecoveryPlan;
use parking_lot::Mutex;
use wire::status::QUORUM_AGE_MAX_MS;

use super::{BOOT_MS, LOOK_MS, Outcome, SETTLE_MS, World};
use crate::backends::Death;
use crate::cluster::{KEY_SHARDS, NodeMachine};
use crate::ledger::{Ledger, Numbers, numbers};
use crate::net::{MachineId, PROXY};
use crate::plan::{Fault, Plan};
use crate::trace::Trace;

/// Draws of the lost nodes, in search of a loss that needs a recovery and allows one.
const DRAWS_MAX: usize = 20;

type Nodes = BTreeSet<MachineId>;
/// The writes that each shard must still have.
type Required = BTreeMap<ShardId, Numbers>;
/// Where a task leaves its result.
type Slot<T> = Arc<Mutex<Option<T>>>;

impl World {
    /// Runs the scenario on a new cluster of `nodes` nodes, with so many `voters` in each shard.
    pub(crate) fn run_recovery(seed: u64, nodes: u64, voters: usize, trace: Trace) -> Outcome {
        let mut plan = Plan::of(seed);
        (plan.nodes, plan.devices_per_node, plan.device_patience_s) = (nodes, 1, 0);
        plan.voters = voters;
        let mut world = Self::with_plan(seed, plan, trace);
        if let Err(what) = world.lose_and_recover() {
            world.broke(format!("recovery with {nodes} nodes: {what}"));
        }
        world.judge()
    }

    fn lose_and_recover(&mut self) -> Result<(), String> {
        self.boot();
        self.start_with_voters()?;
        let ledgers = self.on_proxy(BOOT_MS, |proxy| Ledger::create_all(proxy.held()));
        let ledgers = ledgers.ok_or("no buckets were created")?;
        let proxy = &self.proxies[&PROXY];
        for ledger in &ledgers {
            proxy.spawn(ledger.clone().write(proxy.held()));
        }
        for _ in 0..=u64::from(self.rng.chance(250)) {
            if !self.recovery_round(&ledgers)? {
                break;
            }
        }
        Ok(())
    }

    /// False if a shard has lost all its replicas, so that only a backup would help.
    fn recovery_round(&mut self, ledgers: &[Ledger]) -> Result<bool, String> {
        let last_change = self.change_members();
        let voters: BTreeMap<ShardId, Nodes> = self.shards().map(|shard| (shard, self.voters(shard))).collect();
        let lost = self.draw_lost(&voters);
        let survivors: Nodes = self.nodes.keys().copied().filter(|id| !lost.contains(id)).collect();
        self.trace.event(&format!("lose  {lost:?} of {voters:?}"));
        self.due.clear();
        self.net.mend();
        lost.iter().for_each(|node| self.die(*node, Death::PowerCut));
        let sent_before: Vec<u64> = ledgers.iter().map(|ledger| ledger.writes.lock().next).collect();
        let mut required = self.read_survivors(ledgers, &survivors, &voters)?;
        self.after_the_loss(&lost, &survivors);
        self.wait("the last change of voters", |_| last_change.lock().is_some())?;
        self.run_for(QUORUM_AGE_MAX_MS + 3_000);

        let via = NodeId(self.one_of(&survivors));
        let planned = self.on_proxy(SETTLE_MS, |proxy| proxy.held().plan_recovery(via));
        let planned = planned.ok_or("no plan came in time")??;
        self.trace.event(&format!("plan  {planned:?}"));
        let plan = match planned {
            Ok(plan) => plan,
            Err(shard) if required[&shard].is_empty() => return Ok(false),
            Err(shard) => return Err(format!("DUR-5: the surviving replica of shard {shard} was not found")),
        };
        if !plan.shards.is_empty() && !plan.given_up.contains_key(&via) {
            let given_up = plan.given_up.keys().copied().collect();
            if self.on_proxy(SETTLE_MS, |proxy| proxy.held().stops_for_returned(via, given_up)) != Some(true) {
                return Err("SEC-1: a recovery went on although a lost node had returned".to_owned());
            }
        }
        self.recover(&plan, &lost, &survivors)?;
        // The stores that were only away come back after writes that they lack.
        self.run_for(2_000);
        lost.iter().for_each(|node| self.start(*node));
        self.wait_until_whole()?;
        for (ledger, sent_before) in ledgers.iter().zip(sent_before) {
            let was_recovered = plan.shards.iter().any(|one| one.shard == ledger.shard);
            let required = required.remove(&ledger.shard).unwrap_or_default();
            self.check(ledger, required, if was_recovered { sent_before } else { 0 })?;
        }
        Ok(true)
    }

    /// Checks that a shard has the `required` writes, and all acknowledged ones from the number `safe_from` on.
    fn check(&mut self, ledger: &Ledger, mut required: Numbers, safe_from: u64) -> Result<(), String> {
        required.extend(ledger.writes.lock().acknowledged.range(safe_from..));
        let found = self.on_proxy(SETTLE_MS, |proxy| ledger.clone().read(proxy.held()));
        let (shard, found) = (ledger.shard, found.ok_or("a shard cannot be read")?);
        let gone: Vec<_> = required.difference(&found).collect();
        if !gone.is_empty() {
            return Err(format!("DUR-5: shard {shard} has lost the writes {gone:?}"));
        }
        let kept = |number: &u64| *number >= safe_from || found.contains(number);
        ledger.writes.lock().acknowledged.retain(kept);
        Ok(())
    }

    /// Changes voters while nodes restart or are cut off. The last change may still be under way.
    fn change_members(&mut self) -> Slot<()> {
        let mut change = Arc::new(Mutex::new(Some(())));
        for _ in 0..self.rng.within(2..7) {
            self.run_for(self.rng.within(500..4_000));
            let (node, ms) = (1 + self.rng.below(self.plan.nodes), self.rng.within(200..6_000));
            let fault = match self.rng.below(5) {
                0 => Some(Fault::Isolate(node, ms)),
                1 => Some(Fault::Die(node, Death::PowerCut, ms)),
                _ => None,
            };
            if let Some(fault) = fault {
                self.trace.event(&format!("fault {fault:?}"));
                self.strike(fault);
            }
            let shard = ShardId(self.rng.below(KEY_SHARDS + 1));
            let Some(leader) = self.led(shard).and_then(|line| line.leader) else {
                continue;
            };
            let shrinks = self.rng.chance(if self.plan.nodes == self.plan.voters as u64 {
                600
            } else {
                100
            });
            let voters = ids(&self.draw_nodes(self.plan.voters as u64 - u64::from(shrinks)));
            let (held, trace) = (self.proxies[&PROXY].held(), self.trace.clone());
            change = self.start_on(PROXY, async move {
                trace.event(&format!("order {}", held.change_voters(leader, shard, voters).await));
            });
        }
        let longest_ms = if self.rng.chance(300) { 150 } else { 6_000 };
        self.run_for(self.rng.below(longest_ms));
        change
    }

    /// Mostly nodes that take some shard's majority and leave each shard a voter.
    fn draw_lost(&self, voters: &BTreeMap<ShardId, Nodes>) -> Nodes {
        let draw = || self.draw_nodes(self.rng.within(1..self.plan.nodes));
        let is_recoverable = |lost: &Nodes| {
            let left = |voters: &Nodes| voters.difference(lost).count();
            voters.values().all(|all| left(all) > 0) && voters.values().any(|all| left(all) * 2 <= all.len())
        };
        let draws = if self.rng.chance(100) { 0 } else { DRAWS_MAX };
        (0..draws).map(|_| draw()).find(is_recoverable).unwrap_or_else(draw)
    }

    /// What the surviving voters hold at the loss, and what any survivor holds once all of them run.
    fn read_survivors(
        &mut self,
        ledgers: &[Ledger],
        survivors: &Nodes,
        voters: &BTreeMap<ShardId, Nodes>,
    ) -> Result<Required, String> {
        let mut required = Required::new();
        for ledger in ledgers {
            let current = survivors.intersection(&voters[&ledger.shard]).copied().collect();
            required.insert(ledger.shard, self.read_replicas(ledger, &current)?);
        }
        survivors.iter().for_each(|node| self.start(*node));
        self.wait_until_running(survivors)?;
        // A removal that began before the loss ends meanwhile.
        self.run_for(1_000);
        for ledger in ledgers {
            let held = self.read_replicas(ledger, survivors)?;
            required.entry(ledger.shard).or_default().extend(held);
        }
        Ok(required)
    }

    fn read_replicas(&mut self, ledger: &Ledger, nodes: &Nodes) -> Result<Numbers, String> {
        let mut held = Numbers::new();
        for node in nodes {
            let Some(shards) = self.nodes[node].shards() else {
                continue;
            };
            let (shard, listing) = (ledger.shard, ledger.listing());
            let read = self.start_on(*node, async move { shards.local_query(shard, listing).await });
            self.wait("a replica to be read", |_| read.lock().is_some())?;
            if let Some(Ok((listed, _))) = read.lock().take() {
                held.extend(numbers(listed));
            }
        }
        Ok(held)
    }

    /// Each lost store is destroyed or only away. A power cut may leave survivors with entries that are only in their logs.
    fn after_the_loss(&mut self, lost: &Nodes, survivors: &Nodes) {
        for node in lost {
            if self.rng.chance(650) {
                self.nodes[node].backends.lose_metadata();
                if self.rng.chance(600) {
                    self.start(*node);
                }
            }
        }
        for node in survivors {
            if self.rng.chance(300) {
                self.strike(Fault::Die(*node, Death::PowerCut, 200));
            }
        }
    }

    /// Has one operator recover, or two at once; a source or the coordinator may die in the middle.
    fn recover(&mut self, plan: &RecoveryPlan, lost: &Nodes, survivors: &Nodes) -> Result<(), String> {
        let operators = PROXY..=PROXY + self.rng.below(2);
        let start = |proxy| {
            let (held, via) = (self.proxies[&proxy].held(), NodeId(self.one_of(survivors)));
            self.start_on(proxy, held.recover(via, ids(lost)))
        };
        let results: Vec<_> = operators.map(start).collect();
        let have_ended = || results.iter().all(|result| result.lock().is_some());
        if !plan.shards.is_empty() && self.rng.chance(600) {
            let source = self.one_of(&plan.shards.iter().map(|one| one.source.0).collect());
            self.wait("a source to stop its shards", |world| {
                let status = world.nodes[&source].shards_status();
                have_ended() || status.is_some_and(|status| status.quarantine.is_some())
            })?;
            self.run_for(self.rng.below(60));
            let coordinator = self.nodes.iter().find(|(_, node)| node.is_up()).map(|(id, _)| *id);
            let victim = coordinator.filter(|_| self.rng.chance(400)).unwrap_or(source);
            let fault = Fault::Die(victim, Death::PowerCut, self.rng.within(200..3_000));
            self.trace.event(&format!("fault {fault:?} in the recovery"));
            self.strike(fault);
        }
        self.wait("the recovery", |_| have_ended())?;
        let mut recovered = BTreeSet::new();
        for result in results.iter().filter_map(|result| result.lock().take()) {
            self.trace.event(&format!("done  {result:?}"));
            if let Some(shard) = result?.into_iter().find(|shard| !recovered.insert(*shard)) {
                return Err(format!("shard {shard} was recovered twice"));
            }
        }
        Ok(())
    }

    fn wait_until_whole(&mut self) -> Result<(), String> {
        let bound_ms = self.with_slow_syncs(SETTLE_MS);
        let until = self.now_ms + bound_ms;
        while let Some(flaw) = self.flaw() {
            if self.now_ms >= until {
                return Err(format!("HEAL-1: not whole {bound_ms} ms after the recovery: {flaw}"));
            }
            self.run_for(LOOK_MS);
            if self.is_broken() {
                return Err(flaw);
            }
        }
        Ok(())
    }

    /// A node that is no member, a shard with too few voters, or a replica that should have been removed.
    fn flaw(&self) -> Option<String> {
        let ails = |(id, node): (&MachineId, &NodeMachine)| Some(format!("node {id}: {}", node.ails(false)?));
        let shard_flaw = |shard| {
            let Some(led) = self.led(shard).filter(|led| led.voters.len() >= self.plan.voters) else {
                return Some(format!("shard {shard} lacks a leader or voters: {:?}", self.led(shard)));
            };
            let is_member = |node| led.voters.contains(&node) || led.learners.contains(&node);
            let mut replicas = self.replicas(shard);
            let left = replicas.find(|(node, line)| line.last_index.is_some() && !is_member(*node));
            left.map(|(node, _)| format!("node {node} keeps its replica of shard {shard}"))
        };
        self.nodes
            .iter()
            .find_map(ails)
            .or_else(|| self.shards().find_map(shard_flaw))
    }

    /// By the running replica with the longest log.
    fn voters(&self, shard: ShardId) -> Nodes {
        let newest = self.replicas(shard).max_by_key(|(_, line)| line.last_index);
        let voters = newest.into_iter().flat_map(|(_, line)| line.voters);
        voters.map(|node| node.0).collect()
    }

    fn draw_nodes(&self, count: u64) -> Nodes {
        let mut nodes: Nodes = self.nodes.keys().copied().collect();
        while nodes.len() as u64 > count {
            nodes.remove(&self.one_of(&nodes));
        }
        nodes
    }

    fn one_of(&self, nodes: &Nodes) -> MachineId {
        let nodes: Vec<_> = nodes.iter().copied().collect();
        *self.rng.pick(&nodes).expect("some node")
    }

    fn start_on<T: Send + 'static>(&self, id: MachineId, work: impl Future<Output = T> + Send + 'static) -> Slot<T> {
        let slot = Slot::default();
        let filled = Arc::clone(&slot);
        let task = async move {
            let result = work.await;
            *filled.lock() = Some(result);
        };
        match self.nodes.get(&id) {
            Some(node) => node.spawn(task),
            None => self.proxies[&id].spawn(task),
        }
        slot
    }

    fn wait_until_running(&mut self, nodes: &Nodes) -> Result<(), String> {
        self.wait("the survivors to start", |world| {
            nodes.iter().all(|node| world.nodes[node].shards().is_some())
        })
    }

    fn wait(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> Result<(), String> {
        let until = self.now_ms + SETTLE_MS;
        while !holds(self) {
            if self.now_ms >= until {
                return Err(format!("waited {SETTLE_MS} ms for {what}"));
            }
            self.step();
        }
        Ok(())
    }
}

fn ids(nodes: &Nodes) -> BTreeSet<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}
