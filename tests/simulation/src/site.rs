//! Environment faults seen on real clusters: unmounted disks, a permanently unreadable spot on a disk, clocks that are hours
//! off, one full file system under all of a node's data, a hanging metadata disk.
//!
//! These faults have their own RNG stream and schedule, separate from the plan's, so they do not affect a seed's other faults.

use crate::net::MachineId;
use crate::plan::Plan;
use crate::rng::SimRng;

/// What kinds there are; a seed's choice among those before does not change when one is added at the end.
const KINDS: [Kind; 8] = [
    Kind::OneUnmounted,
    Kind::AllUnmounted,
    Kind::Hung,
    Kind::BadPlace,
    Kind::Clocks,
    Kind::Full,
    Kind::AllFull,
    Kind::NewMachine,
];
/// How many thousandths of the seeds know a kind.
const KNOWN_PERMILLE: u64 = 250;
/// How far a clock is off at most, in milliseconds.
const CLOCK_OFF_MAX_MS: u64 = 8 * 3_600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    OneUnmounted,
    AllUnmounted,
    Hung,
    BadPlace,
    Clocks,
    Full,
    AllFull,
    NewMachine,
}

/// Something that goes wrong, and for how long.
#[derive(Clone, Debug)]
pub(crate) enum SiteFault {
    /// The node's power goes; it starts after so long without some of its disks, which are mounted after so long more.
    Unmounted(MachineId, Missing, u64, u64),
    /// One place on the node's device of this number never reads again.
    BadPlace(MachineId, u64),
    /// Each clock is off by this.
    Clocks(Vec<(MachineId, i64)>, u64),
    /// The file system under the node's metadata and devices has no room.
    Full(MachineId, u64),
    /// The node's machine is replaced by a new one, with nothing on it but the configuration.
    NewMachine(MachineId, u64),
    /// Syncs of the node's metadata do not end.
    Hung(MachineId, u64),
}

/// Which disks are missing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Missing {
    pub(crate) metadata: bool,
    pub(crate) devices: bool,
}

const MISSING: [Missing; 3] = [
    Missing {
        metadata: true,
        devices: true,
    },
    Missing {
        metadata: true,
        devices: false,
    },
    Missing {
        metadata: false,
        devices: true,
    },
];

/// How far a wrong clock is off.
pub(crate) fn clock_off_ms(rng: &SimRng) -> i64 {
    rng.below(2 * CLOCK_OFF_MAX_MS).cast_signed() - CLOCK_OFF_MAX_MS.cast_signed()
}

/// The site's faults of one seed.
pub(crate) struct Site {
    rng: SimRng,
    kinds: Vec<Kind>,
    pause_ms: u64,
    nodes: u64,
    devices_per_node: u64,
    /// The node whose disks rot has the bad places too.
    rotting: MachineId,
}

impl Site {
    pub(crate) fn of(seed: u64, plan: &Plan) -> Self {
        let rng = SimRng::new(seed, "site");
        // Thrown for all, so that a kind that is borne one day changes no other.
        let drawn = KINDS.into_iter().filter(|_| rng.chance(KNOWN_PERMILLE));
        // Metadata lost on two nodes would be more than three voters promise to bear.
        let drawn = drawn.filter(|kind| *kind != Kind::NewMachine || !plan.loses_metadata);
        Self {
            kinds: drawn.collect(),
            pause_ms: rng.within(2_000..8_000),
            nodes: plan.nodes,
            devices_per_node: plan.devices_per_node,
            rotting: plan.rotting,
            rng,
        }
    }

    /// Whether places on disks go bad: then a device of the rotting node may be past help.
    pub(crate) fn spoils(&self) -> bool {
        self.kinds.contains(&Kind::BadPlace)
    }

    /// How long until the next fault; `None` in a seed that knows none.
    pub(crate) fn pause_ms(&self) -> Option<u64> {
        (!self.kinds.is_empty()).then(|| self.rng.below(self.pause_ms * 2))
    }

    /// The next faults, which begin together. `machines` are all that have a clock.
    pub(crate) fn faults(&mut self, machines: &[MachineId]) -> Vec<SiteFault> {
        let rng = &self.rng;
        let Some(kind) = rng.pick(&self.kinds).copied() else {
            return Vec::new();
        };
        if kind == Kind::NewMachine {
            // Once is enough, and the node needs its time to join again.
            self.kinds.retain(|known| *known != kind);
        }
        let (one, length) = (1 + rng.below(self.nodes), rng.within(500..8_000));
        let missing = *rng.pick(&MISSING).expect("there are some");
        let unmounted = |node| SiteFault::Unmounted(node, missing, rng.within(200..2_000), rng.within(500..12_000));
        match kind {
            Kind::OneUnmounted => vec![unmounted(one)],
            Kind::AllUnmounted => (1..=self.nodes).map(unmounted).collect(),
            Kind::Hung => vec![SiteFault::Hung(one, length)],
            Kind::BadPlace => vec![SiteFault::BadPlace(self.rotting, rng.below(self.devices_per_node))],
            Kind::Clocks => {
                let clocks = machines.iter().map(|machine| (*machine, clock_off_ms(rng)));
                vec![SiteFault::Clocks(clocks.collect(), length)]
            }
            Kind::Full => vec![SiteFault::Full(one, length)],
            Kind::NewMachine => vec![SiteFault::NewMachine(self.rotting, length)],
            Kind::AllFull => (1..=self.nodes).map(|node| SiteFault::Full(node, length)).collect(),
        }
    }
}
