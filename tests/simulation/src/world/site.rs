//! Injects environment faults into the simulated computers, and clears them.

use crate::backends::Death;
use crate::net::MachineId;
use crate::site::SiteFault;

use super::{Due, LOOK_MS, STEP_MS, World};

/// What happens later.
#[derive(Clone, Copy, Debug)]
pub(super) enum SiteDue {
    NextFault,
    Mounted(MachineId),
    ClocksRight,
    Room(MachineId),
}

impl World {
    /// Has the next of the site's faults come, in a seed that knows any.
    pub(super) fn schedule_site_fault(&mut self) {
        if let Some(pause_ms) = self.site.pause_ms() {
            self.schedule(pause_ms, Due::Site(SiteDue::NextFault));
        }
    }

    pub(super) fn site_happens(&mut self, due: SiteDue) {
        match due {
            SiteDue::NextFault if self.faults_on => {
                let machines: Vec<MachineId> = self.nodes.keys().chain(self.proxies.keys()).copied().collect();
                for fault in self.site.faults(&machines) {
                    self.trace.event(&format!("site  {fault:?}"));
                    self.strike_site(fault);
                }
                self.schedule_site_fault();
            }
            SiteDue::NextFault => {}
            SiteDue::Mounted(node) => self.nodes[&node].backends.mount(),
            SiteDue::ClocksRight => self.set_all_clocks_right(),
            SiteDue::Room(node) => self.nodes[&node].backends.set_full(false),
        }
    }

    fn strike_site(&mut self, fault: SiteFault) {
        match fault {
            SiteFault::Unmounted(node, missing, down_ms, late_ms) => {
                self.die(node, Death::PowerCut);
                self.nodes[&node].backends.unmount(missing.metadata, missing.devices);
                self.schedule(down_ms, Due::Start(node));
                self.schedule(down_ms + late_ms, Due::Site(SiteDue::Mounted(node)));
            }
            SiteFault::BadPlace(node, number) => self.spoil_a_place(node, number),
            SiteFault::Clocks(offsets, ms) => {
                for (machine, offset_ms) in offsets {
                    self.set_clock(machine, offset_ms);
                }
                self.schedule(ms, Due::Site(SiteDue::ClocksRight));
            }
            SiteFault::Full(node, ms) => {
                self.nodes[&node].backends.set_full(true);
                self.schedule(ms, Due::Site(SiteDue::Room(node)));
            }
            SiteFault::NewMachine(node, ms) => {
                self.die(node, Death::PowerCut);
                self.nodes[&node].backends.lose_everything();
                self.schedule(ms, Due::Start(node));
            }
            SiteFault::Hung(node, ms) => self.pace.hang(node, self.now_ms + ms),
        }
    }

    /// One place on the node's device of this number never reads again.
    pub(super) fn spoil_a_place(&self, node: MachineId, number: u64) {
        let machine = &self.nodes[&node];
        let device = machine.device(number);
        let place = device.and_then(|device| machine.backends.spoil_a_place(device));
        self.trace.event(&format!("bad   {node}: {place:?}"));
    }

    fn set_all_clocks_right(&self) {
        for machine in self.nodes.keys().chain(self.proxies.keys()) {
            self.set_clock(*machine, 0);
        }
    }

    /// All disks are there, have room and go on.
    pub(super) fn end_site_faults(&self) {
        self.pace.go_on();
        for node in self.nodes.values() {
            node.backends.mount();
            node.backends.set_full(false);
        }
    }

    /// What nodes made where a disk belongs that was not mounted.
    pub(super) fn look_below_disks(&self) {
        for (id, node) in &self.nodes {
            for what in node.backends.begun_below() {
                self.broke(format!("{what} (node {id})"));
            }
        }
    }

    /// Lets time pass until every node is a member with all its devices; says what is left when the time is over.
    pub(super) fn whole_again(&mut self, bound_ms: u64) -> Option<String> {
        let until = self.now_ms + bound_ms;
        loop {
            let spoils = self.plan.rots() || self.site.spoils();
            let exempt = |id: MachineId| spoils && id == self.plan.rotting;
            let mut nodes = self.nodes.iter();
            let ails = nodes.find_map(|(id, node)| Some((*id, node.ails(exempt(*id))?)));
            let (id, why) = ails?;
            if self.now_ms >= until {
                return Some(format!("node {id}: {why}"));
            }
            (0..LOOK_MS / STEP_MS).for_each(|_| self.step());
        }
    }
}
