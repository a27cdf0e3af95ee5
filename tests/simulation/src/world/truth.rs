//! Injects a lasting fault into a healthy cluster, and checks what the status reports.

use crate::backends::Death;
use crate::disk::DiskFaults;
use crate::net::{MachineId, PROXY};
use crate::site::clock_off_ms;
use crate::truth::{Ill, Lasting};

use super::World;

/// How long the status of a whole cluster may take to be "healthy". Where disks rot it may never be.
const HEALTHY_WITHIN_MS: u64 = 30_000;
/// How long the look may take.
const LOOK_MS: u64 = 300_000;
/// How long a disk hangs that hangs all the while.
const HANGS_MS: u64 = 60_000;

impl World {
    /// Has one thing go wrong for good, and tells when the status conceals what follows.
    pub(super) fn fault_lasts(&mut self, lasting: Lasting) {
        let healthy = self.on(PROXY, HEALTHY_WITHIN_MS, |proxy| proxy.called_healthy());
        self.trace
            .event(&format!("lasts {lasting:?}, healthy before: {}", healthy.is_some()));
        (1..=lasting.nodes).for_each(|node| self.fall_ill(node, lasting.ill));
        let Some(client) = self.client(&self.proxies[&PROXY], "witness".to_owned()) else {
            return;
        };
        let concealed = self.on(PROXY, LOOK_MS, move |proxy| proxy.concealed(client));
        if let Some(what) = concealed.flatten() {
            self.broke(format!("the status is \"healthy\" with {lasting:?}, and {what}"));
        }
    }

    fn fall_ill(&mut self, node: MachineId, ill: Ill) {
        let disks = |faults| (0..self.plan.devices_per_node).for_each(|number| self.set_disk(node, number, faults));
        match ill {
            Ill::Down => self.die(node, Death::Kill),
            Ill::CutOff => {
                for other in self.nodes.keys().chain(self.proxies.keys()) {
                    self.net.cut(node, *other);
                    self.net.cut(*other, node);
                }
            }
            Ill::MetadataHangs => self.pace.hang(node, self.now_ms + HANGS_MS),
            Ill::NoRoom => self.nodes[&node].backends.set_full(true),
            Ill::NoWrites => disks(DiskFaults {
                fail_writes: true,
                ..DiskFaults::default()
            }),
            Ill::NoReads => disks(DiskFaults {
                fail_reads: true,
                ..DiskFaults::default()
            }),
            Ill::Unmounted => self.start_without(node, true),
            Ill::DevicesUnmounted => self.start_without(node, false),
            Ill::BadPlace => self.spoil_a_place(node, self.rng.below(self.plan.devices_per_node)),
            // Who asks has no better clock.
            Ill::Clocks => {
                for machine in self.proxies.keys().chain([&node]) {
                    self.set_clock(*machine, clock_off_ms(&self.rng));
                }
            }
        }
    }

    fn start_without(&mut self, node: MachineId, metadata: bool) {
        self.die(node, Death::PowerCut);
        self.nodes[&node].backends.unmount(metadata, true);
        self.start(node);
    }
}
