//! One policy's ring builder, paired with its live ring.

use std::collections::BTreeSet;

use anyhow::Context;
use clock::{SystemClock, WallClock};
use halo_cli::terminal;
use ids::DeviceId;
use ring::{Builder, Device, Ring};

use super::RingSource;
use crate::api::policies::PolicyLine;
use crate::api::ring_model::{NewRing, RingApplied};

const MS_PER_HOUR: u64 = 3_600_000;
/// Hours for which partitions rest in a builder made from a ring.
const MIN_PART_HOURS: u32 = 1;

pub(super) struct RingBuilder {
    pub(super) policy: PolicyLine,
    pub(super) builder: Builder,
    pub(super) live: Ring,
    pub(super) moving: bool,
}

/// The operator's builder, unless the ring was changed without it, as the console does: it would undo that change. The moves of a
/// ring that was aborted or never applied are dropped, because another rebalance on top of them would be refused.
fn caught_up(kept: Option<Builder>, live: &Ring) -> anyhow::Result<Builder> {
    let Some(mut kept) = kept else {
        return Ok(Builder::from_ring(live, MIN_PART_HOURS));
    };
    let has_diverged = kept.version() == live.version() && kept.ring().is_ok_and(|ring| ring != *live);
    if kept.version() >= live.version() && !has_diverged {
        kept.restart_from(live);
        return Ok(kept);
    }
    let mut builder = Builder::from_ring(live, kept.min_part_hours());
    builder.set_overload(kept.overload())?;
    Ok(builder)
}

impl RingBuilder {
    pub(super) async fn open(source: &dyn RingSource, policy: PolicyLine) -> anyhow::Result<Self> {
        let file = source.live(&policy).await?;
        let live = file.parse()?;
        Ok(Self {
            builder: caught_up(source.builder(policy.id)?, &live)?,
            policy,
            live,
            moving: file.moving,
        })
    }

    /// Not random, so that a dry run and the change compute the same ring on any process.
    pub(super) fn seed(&self) -> u64 {
        self.live.version()
    }

    /// The option that names its policy where `halo ring` would mean another.
    pub(super) fn option(&self) -> String {
        if self.policy.default {
            return String::new();
        }
        format!(" --policy {}", self.policy.name)
    }

    /// Copies in as many zones as before come before equal shares; the check of space has the last word.
    pub(super) fn raise_overload(&mut self) -> anyhow::Result<()> {
        let wanted = self.builder.required_overload().max(self.builder.overload());
        Ok(self.builder.set_overload(wanted.min(ring::limits::MAX_OVERLOAD))?)
    }

    pub(super) async fn balance(&mut self, min_part_hours: Option<u32>) -> anyhow::Result<()> {
        self.raise_overload()?;
        let kept = self.builder.min_part_hours();
        self.builder.set_min_part_hours(min_part_hours.unwrap_or(kept));
        let (mut builder, seed) = (self.builder.clone(), self.seed());
        let balanced = tokio::task::spawn_blocking(move || builder.rebalance(now_hours(), seed).map(|_| builder));
        self.builder = balanced
            .await?
            .with_context(|| format!("policy {}", self.policy.name))?;
        self.builder.set_min_part_hours(kept);
        Ok(())
    }

    pub(super) async fn send(&self, source: &dyn RingSource, dry_run: bool) -> anyhow::Result<RingApplied> {
        let wanted = NewRing {
            ring: hex::encode(self.builder.ring()?.to_bytes()),
            min_part_hours: source.options().min_part_hours.unwrap_or(self.builder.min_part_hours()),
            accept_fewer_domains: source.options().accept_fewer_domains,
            dry_run,
        };
        let sent = source.apply(&self.policy, wanted).await;
        sent.with_context(|| format!("policy {}", self.policy.name))
    }

    /// What applying its ring does, in words.
    pub(super) fn told(&self, applied: &RingApplied) -> anyhow::Result<String> {
        let RingApplied {
            replicas_moved,
            bytes_moved_estimate,
            version,
            ..
        } = applied;
        let bytes = terminal::bytes(*bytes_moved_estimate);
        let policy = if self.policy.default {
            String::new()
        } else {
            format!(" of policy {}", self.policy.name)
        };
        let mut told = format!("{replicas_moved} partition replicas{policy}, about {bytes}");
        if applied.begun {
            told += &format!(", move to ring version {version}");
        }
        match waiting(&self.builder.ring()?) {
            0 => {}
            left => {
                told +=
                    &format!(" ({left} more wait for the next step: run the command again when this step has settled)")
            }
        }
        Ok(told)
    }
}

pub(super) fn now_hours() -> u32 {
    u32::try_from(SystemClock.now_ms() / MS_PER_HOUR).unwrap_or(u32::MAX)
}

/// Whether a drain has something left to do. A rebalance may leave copies on a device without weight; they are the next
/// one's, which cannot begin while the ring changes.
pub(super) fn is_undrained(builder: &Builder, live: &Ring, moving: bool, leaves: impl Fn(&Device) -> bool) -> bool {
    let mut named = builder.devices().chain(live.devices());
    if named.any(|device| leaves(device) && device.weight > 0.0) {
        return true;
    }
    let leaving = live.devices().filter(|device| leaves(device));
    let leaving: BTreeSet<DeviceId> = leaving.map(|device| device.id).collect();
    let mut copies = live.partition_ids().flat_map(|partition| live.primaries(partition));
    !moving && copies.any(|device| leaving.contains(device))
}

/// Copies that a ring still gives to drained devices: a rebalance moves one copy of a partition at a time.
pub(super) fn waiting(ring: &Ring) -> usize {
    let drained = |id: &&DeviceId| ring.device(**id).is_some_and(|device| device.weight == 0.0);
    let copies = ring
        .partition_ids()
        .flat_map(|partition| ring.primaries(partition).iter());
    copies.filter(drained).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add_nodes(builder: &mut Builder, nodes: std::ops::RangeInclusive<u64>) {
        for node in nodes {
            let device = Device {
                node,
                address: format!("10.0.0.{node}:7000"),
                name: "d0".into(),
                weight: 1.0,
                ..Device::default()
            };
            builder.add(device).expect("added");
        }
    }

    #[test]
    fn a_change_after_an_aborted_one_moves_one_replica_of_a_partition() {
        let mut builder = Builder::new(8, 3, 0).unwrap();
        add_nodes(&mut builder, 1..=5);
        builder.rebalance(1, 1).unwrap();
        let live = builder.ring().unwrap();
        add_nodes(&mut builder, 6..=6);
        builder.rebalance(2, 1).unwrap();
        let mut builder = caught_up(Some(builder), &live).unwrap();
        builder.set_weight(DeviceId(1), 0.0).unwrap();
        builder.rebalance(3, 1).unwrap();
        let next = builder.ring().unwrap();
        let change = ring::change::Change::between(&live, &next).unwrap();
        assert_eq!(ring::change::check_pace(&change, None, 3, 0, |_| false), Ok(()));
        assert_eq!((waiting(&next), next.version(), next.devices().count()), (0, 3, 6));
    }

    #[test]
    fn a_drain_is_repeated_until_the_device_holds_nothing() {
        let mut builder = Builder::new(4, 2, 1).expect("a builder");
        add_nodes(&mut builder, 1..=3);
        let undrained =
            |builder: &Builder, live: &Ring, moving| is_undrained(builder, live, moving, |one| one.node == 3);
        let rebalanced = |builder: &mut Builder, hour| {
            builder.rebalance(hour, 1).expect("balanced");
            builder.ring().expect("a ring")
        };
        let first = rebalanced(&mut builder, 10);
        assert!(undrained(&builder, &first, true));
        builder.set_weight(DeviceId(2), 0.0).expect("known");
        builder.refill(10, 1).expect("nothing moves");
        let resting = builder.ring().expect("a ring");
        assert!(
            undrained(&builder, &resting, false),
            "its partitions could not move yet"
        );
        assert!(!undrained(&builder, &resting, true));
        let empty = rebalanced(&mut builder, 12);
        assert!(!undrained(&builder, &empty, false));
        assert!(
            undrained(&builder, &first, false),
            "the builder is ahead of the live ring"
        );
    }
}
