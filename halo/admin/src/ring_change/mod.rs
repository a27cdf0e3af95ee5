//! Turns an operator's request into new rings: syncs each policy's builder with its live ring, changes and rebalances it,
//! validates all rings, then applies them. The admin API and `halo admin` both run this code, each with its own [`RingSource`].

mod builder;
pub mod model;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use async_trait::async_trait;
use ids::DeviceId;
use ring::{Builder, Device, Ring};
use sha2::{Digest, Sha256};

use self::builder::{RingBuilder, is_undrained, now_hours, waiting};
use self::model::{ChangeOptions, ChangePlan, RingPlan};
use crate::api::nodes::{LiveRingFile, Nodes};
use crate::api::policies::PolicyLine;
use crate::api::ring_model::{NewRing, RingApplied};

/// How long a ring in which nothing moves may take to settle.
const SETTLE_MAX: Duration = Duration::from_secs(120);
/// The pause between two looks at it.
const SETTLE_LOOK: Duration = Duration::from_millis(500);

/// The cluster's rings, and the operator's builders.
#[async_trait]
pub(crate) trait RingSource: Sync {
    fn options(&self) -> &ChangeOptions;

    /// Policies that have a ring, the default one first.
    async fn policies(&self) -> anyhow::Result<Vec<PolicyLine>>;

    async fn nodes(&self) -> anyhow::Result<Nodes>;

    async fn live(&self, policy: &PolicyLine) -> anyhow::Result<LiveRingFile>;

    async fn apply(&self, policy: &PolicyLine, ring: NewRing) -> anyhow::Result<RingApplied>;

    fn builder(&self, policy: u16) -> anyhow::Result<Option<Builder>>;

    /// Saves the builder of a ring that was applied.
    fn keep(&self, policy: u16, builder: &Builder) -> anyhow::Result<()>;

    /// The ring file next to the builder file.
    fn ring_file(&self, _: &PolicyLine) -> Option<PathBuf> {
        None
    }
}

/// Drains a disk in every ring that has it. A repeat succeeds.
pub(crate) async fn drain_device(source: &dyn RingSource, device: DeviceId) -> anyhow::Result<ChangePlan> {
    let this = |one: &Device| one.id == device;
    let who = format!("device {device}");
    let mut rings = RingBuilders::open_undrained(source, this).await?;
    if !rings.is_empty() {
        return rings.drain(this, &who).await;
    }
    let mut is_known = source
        .nodes()
        .await?
        .nodes
        .iter()
        .any(|node| node.devices.contains(&device.0));
    for policy in source.policies().await? {
        is_known = is_known || source.live(&policy).await?.parse()?.device(device).is_some();
    }
    if !is_known {
        bail!("no ring and no node has device {device}: `halo admin status` lists the devices");
    }
    Ok(ChangePlan {
        done: drained_already(&who),
        ..ChangePlan::default()
    })
}

pub(crate) fn drained_already(who: &str) -> String {
    format!("{who} has no weight left to drain; `halo ring status` shows whether its copies are still moving")
}

/// The builders of the policies that one command concerns.
pub(crate) struct RingBuilders<'a> {
    source: &'a dyn RingSource,
    rings: Vec<RingBuilder>,
}

impl<'a> RingBuilders<'a> {
    /// The policy that was named, else the default one, also while its ring changes: see [`Self::at_rest`].
    pub(crate) async fn open_one(source: &'a dyn RingSource) -> anyhow::Result<RingBuilders<'a>> {
        let policies = source.policies().await?;
        let meant = policies.into_iter().find(|policy| match &source.options().policy {
            Some(name) => policy.name.eq_ignore_ascii_case(name),
            None => policy.default,
        });
        let Some(policy) = meant else {
            let name = source.options().policy.as_deref().unwrap_or_default();
            bail!("there is no policy `{name}`: see `halo admin policy list`");
        };
        let rings = vec![RingBuilder::open(source, policy).await?];
        Ok(Self { source, rings })
    }

    /// Every policy whose builder or live ring has such a device; of those the one that was named.
    pub(crate) async fn open_where(
        source: &'a dyn RingSource,
        wanted: impl Fn(&Device) -> bool,
    ) -> anyhow::Result<RingBuilders<'a>> {
        let names = |ring: &RingBuilder| ring.builder.devices().chain(ring.live.devices()).any(&wanted);
        Self::open_if(source, names).await
    }

    /// The same, but only the policies in which such a device still has to be drained.
    pub(crate) async fn open_undrained(
        source: &'a dyn RingSource,
        leaves: impl Fn(&Device) -> bool,
    ) -> anyhow::Result<RingBuilders<'a>> {
        Self::open_if(source, |ring| {
            is_undrained(&ring.builder, &ring.live, ring.moving, &leaves)
        })
        .await
    }

    async fn open_if(
        source: &'a dyn RingSource,
        wanted: impl Fn(&RingBuilder) -> bool,
    ) -> anyhow::Result<RingBuilders<'a>> {
        if source.options().policy.is_some() {
            let mut one = Self::open_one(source).await?;
            one.rings.retain(wanted);
            return one.at_rest();
        }
        let mut rings = Vec::new();
        for policy in source.policies().await? {
            let ring = RingBuilder::open(source, policy).await?;
            if wanted(&ring) {
                rings.push(ring);
            }
        }
        if rings.len() > 1 && source.options().single_ring {
            bail!(
                "this affects {} rings, but --builder applies to one: select it with --policy",
                rings.len()
            );
        }
        Self { source, rings }.at_rest()
    }

    /// Refuses while a ring changes.
    pub(crate) fn at_rest(self) -> anyhow::Result<Self> {
        match self.rings.iter().find(|ring| ring.moving) {
            Some(ring) if !self.source.options().dry_run => {
                let option = ring.option();
                bail!(
                    "a ring change is in progress: wait for it with `halo ring status --watch{option}`, which also shows \
                     whether it is paused or blocked; `halo ring abort{option}` undoes an applied ring"
                )
            }
            _ => Ok(self),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rings.is_empty()
    }

    pub(crate) fn builders(&mut self) -> impl Iterator<Item = &mut Builder> {
        self.rings.iter_mut().map(|ring| &mut ring.builder)
    }

    /// The device as the first live ring that names it has it.
    pub(crate) fn live_device(&self, device: DeviceId) -> Option<&Device> {
        self.rings.iter().find_map(|ring| ring.live.device(device))
    }

    /// Refuses when a builder has the device and the live ring has not.
    pub(crate) fn check_applied(&self, device: DeviceId) -> anyhow::Result<()> {
        let waits = |ring: &&RingBuilder| {
            ring.builder.devices().any(|one| one.id == device) && ring.live.device(device).is_none()
        };
        if let Some(ring) = self
            .rings
            .iter()
            .find(waits)
            .and_then(|ring| self.source.ring_file(&ring.policy))
        {
            bail!(
                "the builder has device {device} already, and the ring it made is not applied yet: run \
                 `halo ring apply {}`, or pass --builder with a new file name to start from the live ring",
                ring.display()
            );
        }
        Ok(())
    }

    /// How many copies of partitions the live rings give to such devices.
    pub(crate) fn copies_on(&self, wanted: impl Fn(&Device) -> bool) -> usize {
        let of_ring = |ring: &Ring| {
            let copies = ring.partition_ids().flat_map(|partition| ring.primaries(partition));
            copies.filter(|id| ring.device(**id).is_some_and(&wanted)).count()
        };
        self.rings.iter().map(|ring| of_ring(&ring.live)).sum()
    }

    /// Sets the weight of such devices to 0.
    pub(crate) async fn drain(&mut self, leaves: impl Fn(&Device) -> bool, who: &str) -> anyhow::Result<ChangePlan> {
        for builder in self.builders() {
            let leaving: Vec<DeviceId> = builder.devices().filter(|one| leaves(one)).map(|one| one.id).collect();
            for device in leaving {
                builder.set_weight(device, 0.0)?;
            }
        }
        self.apply(&format!("draining {who}")).await
    }

    /// Balances and applies, when all the rings can be applied, and keeps the builders.
    pub(crate) async fn apply(&mut self, what: &str) -> anyhow::Result<ChangePlan> {
        for ring in &mut self.rings {
            ring.balance(self.source.options().min_part_hours).await?;
        }
        self.apply_balanced(what).await
    }

    /// Takes such devices out of the rings, also right after another change: only the copies that they had are made anew.
    pub(crate) async fn forget(&mut self, gone: impl Fn(&Device) -> bool, what: &str) -> anyhow::Result<ChangePlan> {
        for ring in &mut self.rings {
            let devices = ring.builder.devices().filter(|device| gone(device));
            for device in devices.map(|device| device.id).collect::<Vec<_>>() {
                ring.builder.remove(device)?;
            }
            ring.raise_overload()?;
            let refilled = ring.builder.refill(now_hours(), ring.seed());
            refilled.with_context(|| format!("policy {}", ring.policy.name))?;
        }
        self.apply_balanced(what).await
    }

    async fn apply_balanced(&mut self, what: &str) -> anyhow::Result<ChangePlan> {
        let (mut checked, mut plans, mut basis) = (Vec::new(), Vec::new(), Sha256::new());
        for ring in &self.rings {
            let applied = ring.send(self.source, true).await?;
            let waits = waiting(&ring.builder.ring()?);
            if applied.replicas_moved == 0 && waits > 0 {
                let (policy, hours) = (&ring.policy.name, ring.builder.min_part_hours());
                // The console's drain dialog replaces the flag with its own override.
                bail!(
                    "policy {policy}: {waits} partition replicas need to move, but none can yet because they moved \
                     less than {hours} hour(s) ago: wait, or pass --min-part-hours 0"
                );
            }
            basis.update(ring.live.to_bytes());
            basis.update(ring.builder.ring()?.to_bytes());
            plans.push(RingPlan {
                policy: ring.policy.name.clone(),
                replicas_moved: applied.replicas_moved,
                bytes_moved_estimate: applied.bytes_moved_estimate,
                replicas_waiting: waits,
            });
            checked.push(applied);
        }
        let plan = ChangePlan::new(basis, plans);
        plan.confirm(self.source.options().plan.as_deref())?;
        let mut applied = Vec::new();
        if !self.source.options().dry_run {
            for ring in &self.rings {
                applied.push(ring.send(self.source, false).await?);
                self.source.keep(ring.policy.id, &ring.builder)?;
            }
        }
        let lines = if self.source.options().dry_run {
            &checked
        } else {
            &applied
        };
        let mut parts = Vec::new();
        for (ring, line) in self.rings.iter().zip(lines) {
            parts.push(ring.told(line)?);
        }
        let parts = parts.join("; ");
        let done = if self.source.options().dry_run {
            format!("{what} would move {parts}; nothing has changed yet")
        } else {
            let options: Vec<String> = self
                .rings
                .iter()
                .map(|ring| format!("`halo ring status{}`", ring.option()))
                .collect();
            format!("{what}: {parts}; see {}", options.join(", "))
        };
        Ok(ChangePlan { done, ..plan })
    }

    /// Waits until one ring of each policy is live.
    pub(crate) async fn settled(&self) -> anyhow::Result<()> {
        let settled = async {
            for ring in &self.rings {
                while self.source.live(&ring.policy).await?.moving {
                    tokio::time::sleep(SETTLE_LOOK).await;
                }
            }
            anyhow::Ok(())
        };
        let waited = tokio::time::timeout(SETTLE_MAX, settled).await;
        waited.context("the ring has not settled yet; see `halo ring status`")?
    }
}
