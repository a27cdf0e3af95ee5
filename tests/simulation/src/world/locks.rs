//! Days pass, clocks jump and leaders crash while a client works on objects that are locked, expire or change storage class
//! (LOCK-1).

use clock::WallClock;
use store::DAY_MS;

use super::{BOOT_MS, Outcome, SETTLE_MS, World};
use crate::backends::Death;
use crate::limits::Slow;
use crate::locked_bucket::LockedBucket;
use crate::net::PROXY;
use crate::plan::{Fault, Plan};
use crate::trace::Trace;

const ROUNDS: usize = 10;
/// The time that really passes between two rounds. It is too short to count as an outage.
const ROUND_MS: u64 = DAY_MS * 5 / 6;
/// The time that nodes get to measure each other's clocks.
const NOTICE_MS: u64 = 1_000;
/// A current version, the noncurrent one and its marker take a pass each; the others allow for interrupted passes.
const LAST_PASSES_MAX: usize = 10;

impl World {
    /// Runs the scenario on a new cluster.
    pub(crate) fn run_locks(seed: u64, trace: Trace) -> Outcome {
        let mut plan = Plan::of(seed);
        (plan.nodes, plan.proxies, plan.devices_per_node, plan.device_patience_s) = (3, 1, 1, 0);
        // Its many commands are sent one after the other, which takes too long with slow syncs.
        plan.slow = Slow::Nothing;
        let mut world = Self::with_plan(seed, plan, trace);
        if let Err(what) = world.lock_and_age() {
            world.broke(format!("LOCK-1: {what}"));
        }
        world.judge()
    }

    fn lock_and_age(&mut self) -> Result<(), &'static str> {
        self.boot();
        let client = self.client(&self.proxies[&PROXY], "locks".to_owned());
        let client = client.ok_or("the proxy is down")?;
        let created = self.on_proxy(BOOT_MS, |proxy| LockedBucket::create(client, proxy.held()));
        let mut bucket = created.ok_or("the bucket was not created")?;
        let (shard, mut passed_ms, mut furthest_ms) = (bucket.shard(), 0, 0);
        for round in 0..ROUNDS {
            // Shards believe a step of less than a day, so wrong clocks go further than that beyond shard time.
            let is_wrong = round == ROUNDS / 2 || (round > 0 && self.rng.chance(150));
            passed_ms += if is_wrong { 0 } else { ROUND_MS };
            let shown_ms = if is_wrong { furthest_ms + 4 * DAY_MS } else { passed_ms };
            furthest_ms = shown_ms.max(furthest_ms);
            let true_ms = self.set_clocks(shown_ms) - shown_ms + passed_ms;
            if self.rng.chance(400)
                && let Some(leader) = self.led(shard).and_then(|line| line.leader)
            {
                let fault = Fault::Die(leader.0, Death::PowerCut, self.rng.within(200..1_500));
                self.schedule(self.rng.below(400), super::Due::Strike(fault));
            }
            let accepts = !is_wrong && self.rng.chance(600);
            let worked = self.on_proxy(SETTLE_MS, |_| bucket.round(true_ms, accepts));
            bucket = worked.ok_or("versions cannot be listed or read")?;
        }
        for _ in 0..LAST_PASSES_MAX {
            furthest_ms += 10 * DAY_MS;
            let true_ms = self.set_clocks(furthest_ms);
            let is_empty;
            (bucket, is_empty) = self
                .on_proxy(SETTLE_MS, |_| bucket.release(true_ms))
                .ok_or("a pass did not end")?;
            if is_empty {
                let reclaimed = self.on_proxy(SETTLE_MS, |proxy| bucket.reclaimed(proxy.held()));
                return reclaimed.ok_or("the bytes of expired versions are left over");
            }
        }
        Err("expired versions or uploads are left over")
    }

    /// Sets all clocks, and returns what they show.
    fn set_clocks(&mut self, offset_ms: u64) -> u64 {
        self.trace.event(&format!("clock +{offset_ms}"));
        for machine in self.nodes.keys().chain(self.proxies.keys()) {
            self.set_clock(*machine, offset_ms.cast_signed());
        }
        self.run_for(NOTICE_MS);
        self.proxies[&PROXY].clock.now_ms()
    }
}
