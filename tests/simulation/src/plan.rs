//! The plan of one seed: the shape of its cluster, the kinds of faults that are enabled, and the next fault.

use crate::backends::Death;
use crate::limits::{Limits, Slow};
use crate::net::{MachineId, PROXY, Weather};
use crate::rng::SimRng;

/// The shape of a cluster and the kinds of faults it meets; each seed leaves some out, so that the others get room.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) nodes: u64,
    /// Of each shard, when the first fault begins.
    pub(crate) voters: usize,
    pub(crate) devices_per_node: u64,
    pub(crate) proxies: u64,
    pub(crate) clients_per_proxy: u64,
    pub(crate) keys: usize,
    pub(crate) rounds: u64,
    pub(crate) round_ms: u64,
    pub(crate) limits: Limits,
    pub(crate) slow: Slow,
    /// Whether the nodes make scheduled backups.
    pub(crate) backups: bool,
    /// Between two faults.
    pub(crate) pause_ms: u64,
    /// Whether an operator changes the ring meanwhile.
    pub(crate) operator: bool,
    /// How long a device may be out before others stand in for it; zero: for ever.
    pub(crate) device_patience_s: u64,
    kinds: Vec<Kind>,
    /// The one node whose disks rot and vanish: losing synced bytes on two would be more than three copies promise to bear.
    pub(crate) rotting: MachineId,
    /// Whether a node loses its metadata, once at most.
    pub(crate) loses_metadata: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Kill,
    PowerCut,
    PowerCutAll,
    Freeze,
    Cut,
    Isolate,
    Weather,
    Clock,
    Disk,
    Rows,
    Rot,
    KillProxy,
    LoseDisk,
    SlowSyncs,
}

const KINDS: [Kind; 14] = [
    Kind::Kill,
    Kind::PowerCut,
    Kind::PowerCutAll,
    Kind::Freeze,
    Kind::Cut,
    Kind::Isolate,
    Kind::Weather,
    Kind::Clock,
    Kind::Disk,
    Kind::Rows,
    Kind::Rot,
    Kind::KillProxy,
    Kind::LoseDisk,
    Kind::SlowSyncs,
];

/// The slowest syncs, in milliseconds.
const SYNC_MS_MAX: u64 = 1_000;

/// Something that goes wrong, and for how long.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    Die(MachineId, Death, u64),
    DieAll(Death, u64),
    /// As [`Fault::Die`], and the metadata store is gone (DUR-5).
    LoseMetadata(MachineId, u64),
    Freeze(MachineId, u64),
    /// One way.
    Cut(MachineId, MachineId, u64),
    Isolate(MachineId, u64),
    Weather(Weather, u64),
    Clock(MachineId, i64),
    /// The node's device with this number.
    Disk(MachineId, u64, BadDisk, u64),
    RowSyncs(MachineId),
    Rot(MachineId, u64),
    /// The node dies and comes back with an empty device of this number.
    LoseDisk(MachineId, u64, u64),
    /// Every sync on every node takes up to so many milliseconds longer.
    SlowSyncs(u64, u64),
}

/// How a disk fails.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BadDisk {
    Writes,
    Syncs,
    Reads,
    Full,
}

impl Plan {
    pub(crate) fn of(seed: u64) -> Self {
        let rng = SimRng::new(seed, "plan");
        let kinds: Vec<Kind> = KINDS.into_iter().filter(|_| rng.chance(450)).collect();
        let operator = rng.chance(600);
        // With three nodes a ring can only be moved between the devices of each.
        let nodes = if rng.chance(if operator { 700 } else { 300 }) {
            4
        } else {
            3
        };
        let slow = match rng.below(10) {
            0 => Slow::Syncs(rng.within(100..SYNC_MS_MAX + 1)),
            1..4 => Slow::Links(rng.within(80..160)),
            _ => Slow::Nothing,
        };
        Self {
            nodes,
            voters: node::shard::VOTERS_MIN,
            devices_per_node: if operator { 2 } else { 1 + rng.below(2) },
            proxies: 2,
            clients_per_proxy: 2 + rng.below(2),
            keys: 3 + rng.below(6) as usize,
            rounds: 2,
            round_ms: rng.within(8_000..14_000),
            limits: Limits::of(seed, slow),
            slow,
            backups: false,
            pause_ms: rng.within(300..2_500),
            kinds: if kinds.is_empty() { vec![Kind::PowerCut] } else { kinds },
            rotting: 1 + rng.below(nodes),
            loses_metadata: rng.chance(250),
            operator,
            device_patience_s: if rng.chance(400) { rng.within(2..6) } else { 0 },
        }
    }

    /// Whether disks rot: then a device of [`Self::rotting`] may be past help.
    pub(crate) fn rots(&self) -> bool {
        self.kinds.contains(&Kind::Rot)
    }

    /// The next fault.
    pub(crate) fn fault(&mut self, rng: &SimRng) -> Fault {
        let node = 1 + rng.below(self.nodes);
        let length = rng.within(200..6_000);
        if self.loses_metadata && rng.chance(100) {
            self.loses_metadata = false;
            return Fault::LoseMetadata(1 + rng.below(3), length);
        }
        let kind = *rng.pick(&self.kinds).expect("a plan knows some fault");
        let any = |rng: &SimRng| match rng.below(self.nodes + self.proxies) {
            n if n < self.nodes => n + 1,
            n => PROXY + n - self.nodes,
        };
        match kind {
            Kind::Kill => Fault::Die(node, Death::Kill, length),
            Kind::PowerCut => Fault::Die(node, Death::PowerCut, length),
            Kind::PowerCutAll => Fault::DieAll(Death::PowerCut, length),
            Kind::Freeze => Fault::Freeze(any(rng), length),
            Kind::Cut => Fault::Cut(any(rng), any(rng), length),
            Kind::Isolate => Fault::Isolate(any(rng), length),
            Kind::Weather => Fault::Weather(
                Weather {
                    delay_ms: (1, rng.within(3..60)),
                    slow_permille: rng.below(200),
                    slow_ms: rng.within(50..2_500),
                    loss_permille: rng.below(150),
                    twice_permille: rng.below(300),
                },
                length,
            ),
            Kind::Clock => Fault::Clock(any(rng), rng.within(0..24_000).cast_signed() - 12_000),
            Kind::Disk => {
                let bad = [BadDisk::Writes, BadDisk::Syncs, BadDisk::Reads, BadDisk::Full];
                let bad = *rng.pick(&bad).expect("four kinds");
                Fault::Disk(node, rng.below(self.devices_per_node), bad, length)
            }
            Kind::Rows => Fault::RowSyncs(node),
            Kind::Rot => Fault::Rot(self.rotting, rng.below(self.devices_per_node)),
            Kind::LoseDisk => Fault::LoseDisk(self.rotting, rng.below(self.devices_per_node), length),
            Kind::SlowSyncs => Fault::SlowSyncs(rng.within(50..SYNC_MS_MAX + 1), length),
            Kind::KillProxy => Fault::Die(PROXY + rng.below(self.proxies), Death::Kill, length),
        }
    }
}
