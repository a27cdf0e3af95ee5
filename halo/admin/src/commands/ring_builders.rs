//! The builders of policies' rings, brought up to the live rings, changed, balanced and applied.
//!
//! A builder is the cluster folder's, or `--builder FILE`. When there is none, or it is older than the live ring, one is
//! made from the live ring; the file is written anew afterwards, so that `halo ring FILE` goes on from there.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use clock::{Dice, SystemClock, SystemDice, WallClock};
use halo_cli::admin_client::AdminClient;
use halo_cli::secret::write_private;
use halo_cli::sigv4::{Slash, encode};
use halo_cli::terminal;
use halo_deploy::up::cluster::Cluster;
use ids::DeviceId;
use ring::{Builder, Device, Ring};

use crate::api::model::DoneLine;
use crate::api::nodes::LiveRingFile;
use crate::api::policies::{Policies, PolicyLine};
use crate::api::ring_model::{NewRing, RingApplied};

const MS_PER_HOUR: u64 = 3_600_000;
/// Hours for which partitions rest in a builder made from a ring.
const MIN_PART_HOURS: u32 = 1;
/// How long a ring in which nothing moves may take to settle.
const SETTLE_MAX: Duration = Duration::from_secs(120);
/// The pause between two looks at it.
const SETTLE_LOOK: Duration = Duration::from_millis(500);

/// How rings are made and applied.
#[derive(Args, Debug, Default)]
pub(super) struct How {
    /// Change only this storage policy's ring. By default, `add` changes the default policy's ring, and other commands
    /// change every ring that contains the device.
    #[arg(long, value_name = "NAME")]
    policy: Option<String>,
    /// Builder file. Defaults to the one in the cluster's folder.
    #[arg(long, value_name = "FILE")]
    builder: Option<PathBuf>,
    /// Do not move partitions that moved within this many hours. Defaults to the builder's setting.
    #[arg(long)]
    min_part_hours: Option<u32>,
    /// Allow copies to be spread over fewer failure domains than now.
    #[arg(long)]
    accept_fewer_domains: bool,
    /// Validate the change and report how much would move, without applying it.
    #[arg(long)]
    dry_run: bool,
}

impl How {
    pub(super) fn dry_run(&self) -> bool {
        self.dry_run
    }
}

/// The builders of the policies that one command concerns.
pub(super) struct RingBuilders<'a> {
    client: &'a AdminClient,
    how: &'a How,
    rings: Vec<RingBuilder>,
}

/// One policy's builder that follows its live ring, and where it is kept.
struct RingBuilder {
    policy: PolicyLine,
    /// Builder and ring file; none when the cluster has no folder here and none was given.
    files: Option<(PathBuf, PathBuf)>,
    builder: Builder,
    live: Ring,
    moving: bool,
}

impl<'a> RingBuilders<'a> {
    /// The policy that was named, else the default one, also while its ring changes: see [`Self::at_rest`].
    pub(super) async fn open_one(
        client: &'a AdminClient,
        data: Option<&Path>,
        how: &'a How,
    ) -> anyhow::Result<RingBuilders<'a>> {
        let policies = policies(client).await?;
        let meant = policies.into_iter().find(|policy| match &how.policy {
            Some(name) => policy.name.eq_ignore_ascii_case(name),
            None => policy.default,
        });
        let Some(policy) = meant else {
            let name = how.policy.as_deref().unwrap_or_default();
            bail!("there is no policy `{name}`: see `halo admin policy list`");
        };
        let rings = vec![RingBuilder::open(client, data, how, policy).await?];
        Ok(Self { client, how, rings })
    }

    /// Every policy whose builder or live ring has such a device; of those the one that was named.
    pub(super) async fn open_where(
        client: &'a AdminClient,
        data: Option<&Path>,
        how: &'a How,
        wanted: impl Fn(&Device) -> bool,
    ) -> anyhow::Result<RingBuilders<'a>> {
        let names = |ring: &RingBuilder| ring.builder.devices().chain(ring.live.devices()).any(&wanted);
        Self::open_if(client, data, how, names).await
    }

    /// The same, but only the policies in which such a device still has to be drained.
    pub(super) async fn open_undrained(
        client: &'a AdminClient,
        data: Option<&Path>,
        how: &'a How,
        leaves: impl Fn(&Device) -> bool,
    ) -> anyhow::Result<RingBuilders<'a>> {
        Self::open_if(client, data, how, |ring| {
            is_undrained(&ring.builder, &ring.live, ring.moving, &leaves)
        })
        .await
    }

    async fn open_if(
        client: &'a AdminClient,
        data: Option<&Path>,
        how: &'a How,
        wanted: impl Fn(&RingBuilder) -> bool,
    ) -> anyhow::Result<RingBuilders<'a>> {
        if how.policy.is_some() {
            let mut one = Self::open_one(client, data, how).await?;
            one.rings.retain(wanted);
            return one.at_rest();
        }
        let mut rings = Vec::new();
        for policy in policies(client).await? {
            let ring = RingBuilder::open(client, data, how, policy).await?;
            if wanted(&ring) {
                rings.push(ring);
            }
        }
        if rings.len() > 1 && how.builder.is_some() {
            bail!(
                "this affects {} rings, but --builder applies to one: select it with --policy",
                rings.len()
            );
        }
        Self { client, how, rings }.at_rest()
    }

    /// Refuses while a ring changes.
    pub(super) fn at_rest(self) -> anyhow::Result<Self> {
        match self.rings.iter().find(|ring| ring.moving) {
            Some(ring) if !self.how.dry_run => {
                let option = ring.option();
                bail!(
                    "a ring change is in progress: wait for it with `halo ring status --watch{option}`, or undo it \
                     with `halo ring abort{option}`"
                )
            }
            _ => Ok(self),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rings.is_empty()
    }

    pub(super) fn builders(&mut self) -> impl Iterator<Item = &mut Builder> {
        self.rings.iter_mut().map(|ring| &mut ring.builder)
    }

    /// The device as the first live ring that names it has it.
    pub(super) fn live_device(&self, device: DeviceId) -> Option<&Device> {
        self.rings.iter().find_map(|ring| ring.live.device(device))
    }

    /// Refuses when a builder has the device and the live ring has not.
    pub(super) fn check_applied(&self, device: DeviceId) -> anyhow::Result<()> {
        let waits = |ring: &&RingBuilder| {
            ring.builder.devices().any(|one| one.id == device) && ring.live.device(device).is_none()
        };
        if let Some((_, ring)) = self.rings.iter().find(waits).and_then(|ring| ring.files.as_ref()) {
            bail!(
                "the builder has device {device} already, and the ring it made is not applied yet: run \
                 `halo ring apply {}`, or pass --builder with a new file name to start from the live ring",
                ring.display()
            );
        }
        Ok(())
    }

    /// How many copies of partitions the live rings give to such devices.
    pub(super) fn copies_on(&self, wanted: impl Fn(&Device) -> bool) -> usize {
        let of_ring = |ring: &Ring| {
            let copies = ring.partition_ids().flat_map(|partition| ring.primaries(partition));
            copies.filter(|id| ring.device(**id).is_some_and(&wanted)).count()
        };
        self.rings.iter().map(|ring| of_ring(&ring.live)).sum()
    }

    /// Balances and applies, when all the rings can be applied, and keeps the builders.
    pub(super) async fn apply(&mut self, what: &str) -> anyhow::Result<DoneLine> {
        for ring in &mut self.rings {
            ring.balance(self.how.min_part_hours)?;
        }
        self.apply_balanced(what).await
    }

    /// Takes such devices out of the rings, also right after another change: only the copies that they had are made anew.
    pub(super) async fn forget(&mut self, gone: impl Fn(&Device) -> bool, what: &str) -> anyhow::Result<DoneLine> {
        for ring in &mut self.rings {
            let devices = ring.builder.devices().filter(|device| gone(device));
            for device in devices.map(|device| device.id).collect::<Vec<_>>() {
                ring.builder.remove(device)?;
            }
            ring.raise_overload()?;
            let refilled = ring.builder.refill(now_hours(), SystemDice.u64());
            refilled.with_context(|| format!("policy {}", ring.policy.name))?;
        }
        self.apply_balanced(what).await
    }

    async fn apply_balanced(&mut self, what: &str) -> anyhow::Result<DoneLine> {
        let mut checked = Vec::new();
        for ring in &self.rings {
            let applied = ring.send(self.client, self.how, true).await?;
            let waits = waiting(&ring.builder.ring()?);
            if applied.replicas_moved == 0 && waits > 0 {
                let (policy, hours) = (&ring.policy.name, ring.builder.min_part_hours());
                bail!(
                    "policy {policy}: {waits} partition replicas need to move, but none can yet because they moved \
                     less than {hours} hour(s) ago: wait, or pass --min-part-hours 0"
                );
            }
            checked.push(applied);
        }
        let mut applied = Vec::new();
        if !self.how.dry_run {
            for ring in &self.rings {
                applied.push(ring.send(self.client, self.how, false).await?);
                ring.keep()?;
            }
        }
        let lines = if self.how.dry_run { &checked } else { &applied };
        let mut parts = Vec::new();
        for (ring, line) in self.rings.iter().zip(lines) {
            parts.push(ring.told(line)?);
        }
        let parts = parts.join("; ");
        let done = if self.how.dry_run {
            format!("{what} would move {parts}; nothing has changed yet")
        } else {
            let options: Vec<String> = self
                .rings
                .iter()
                .map(|ring| format!("`halo ring status{}`", ring.option()))
                .collect();
            format!("{what}: {parts}; see {}", options.join(", "))
        };
        Ok(DoneLine { done })
    }

    /// Waits until one ring of each policy is live.
    pub(super) async fn settled(&self) -> anyhow::Result<()> {
        let settled = async {
            for ring in &self.rings {
                while live_ring(self.client, &ring.policy).await?.moving {
                    tokio::time::sleep(SETTLE_LOOK).await;
                }
            }
            anyhow::Ok(())
        };
        let waited = tokio::time::timeout(SETTLE_MAX, settled).await;
        waited.context("the ring has not settled yet; see `halo ring status`")?
    }
}

impl RingBuilder {
    async fn open(client: &AdminClient, data: Option<&Path>, how: &How, policy: PolicyLine) -> anyhow::Result<Self> {
        let live = live_ring(client, &policy).await?;
        let ring = live.parse()?;
        let file = match (&how.builder, data) {
            (Some(file), _) => Some(file.clone()),
            (None, Some(data)) => Some(Cluster::find(data)?.folder.builder_of_policy(policy.id)),
            (None, None) => None,
        };
        let kept = match &file {
            Some(file) if file.exists() => {
                let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
                Some(Builder::from_bytes(&bytes).with_context(|| file.display().to_string())?)
            }
            _ => None,
        };
        let builder = kept.filter(|builder| builder.version() >= ring.version());
        Ok(Self {
            policy,
            files: file.map(|file| (file.clone(), file.with_extension("ring"))),
            builder: builder.unwrap_or_else(|| Builder::from_ring(&ring, MIN_PART_HOURS)),
            live: ring,
            moving: live.moving,
        })
    }

    /// The option that names its policy where `halo ring` would mean another.
    fn option(&self) -> String {
        if self.policy.default {
            return String::new();
        }
        format!(" --policy {}", self.policy.name)
    }

    /// Copies in as many zones as before come before equal shares; the check of space has the last word.
    fn raise_overload(&mut self) -> anyhow::Result<()> {
        let wanted = self.builder.required_overload().max(self.builder.overload());
        Ok(self.builder.set_overload(wanted.min(ring::limits::MAX_OVERLOAD))?)
    }

    fn balance(&mut self, min_part_hours: Option<u32>) -> anyhow::Result<()> {
        self.raise_overload()?;
        let kept = self.builder.min_part_hours();
        self.builder.set_min_part_hours(min_part_hours.unwrap_or(kept));
        let balanced = self.builder.rebalance(now_hours(), SystemDice.u64());
        self.builder.set_min_part_hours(kept);
        balanced.with_context(|| format!("policy {}", self.policy.name))?;
        Ok(())
    }

    async fn send(&self, client: &AdminClient, how: &How, dry_run: bool) -> anyhow::Result<RingApplied> {
        let wanted = NewRing {
            ring: hex::encode(self.builder.ring()?.to_bytes()),
            min_part_hours: how.min_part_hours.unwrap_or(self.builder.min_part_hours()),
            accept_fewer_domains: how.accept_fewer_domains,
            dry_run,
        };
        let sent = client.post(&policy_path("/v1/ring/apply", &self.policy), &wanted).await;
        sent.with_context(|| format!("policy {}", self.policy.name))
    }

    fn keep(&self) -> anyhow::Result<()> {
        if let Some((builder, file)) = &self.files {
            write_private(builder, &self.builder.to_bytes())?;
            write_private(file, &self.builder.ring()?.to_bytes())?;
        }
        Ok(())
    }

    /// What applying its ring does, in words.
    fn told(&self, applied: &RingApplied) -> anyhow::Result<String> {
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

fn now_hours() -> u32 {
    u32::try_from(SystemClock.now_ms() / MS_PER_HOUR).unwrap_or(u32::MAX)
}

/// Policies that have a ring, the default one first.
pub(super) async fn policies(client: &AdminClient) -> anyhow::Result<Vec<PolicyLine>> {
    let all: Policies = client.get("/v1/policies").await?;
    let mut placed: Vec<PolicyLine> = all
        .policies
        .into_iter()
        .filter(|one| one.ring_version.is_some())
        .collect();
    placed.sort_by_key(|policy| !policy.default);
    Ok(placed)
}

/// The live rings of all policies.
pub(super) async fn live_rings(client: &AdminClient) -> anyhow::Result<Vec<Ring>> {
    let mut rings = Vec::new();
    for policy in policies(client).await? {
        rings.push(live_ring(client, &policy).await?.parse()?);
    }
    Ok(rings)
}

async fn live_ring(client: &AdminClient, policy: &PolicyLine) -> anyhow::Result<LiveRingFile> {
    Ok(client.get(&policy_path("/v1/ring/file", policy)).await?)
}

pub(super) fn policy_path(path: &str, policy: &PolicyLine) -> String {
    format!("{path}?policy={}", encode(&policy.name, Slash::Encoded))
}

/// Whether a drain has something left to do. A rebalance may leave copies on a device without weight; they are the next
/// one's, which cannot begin while the ring changes.
fn is_undrained(builder: &Builder, live: &Ring, moving: bool, leaves: impl Fn(&Device) -> bool) -> bool {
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
fn waiting(ring: &Ring) -> usize {
    let drained = |id: &&DeviceId| ring.device(**id).is_some_and(|device| device.weight == 0.0);
    let copies = ring
        .partition_ids()
        .flat_map(|partition| ring.primaries(partition).iter());
    copies.filter(drained).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_drain_is_repeated_until_the_device_holds_nothing() {
        let mut builder = Builder::new(4, 2, 1).expect("a builder");
        for node in 1..=3 {
            let device = Device {
                node,
                address: format!("10.0.0.{node}:7000"),
                name: "d0".into(),
                weight: 1.0,
                ..Device::default()
            };
            builder.add(device).expect("added");
        }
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
