//! Remembers what was applied, so that an unchanged step starts no process. Every step can be repeated without harm to
//! traffic, and a new process repeats them all.

use std::collections::BTreeMap;

use crate::Result;
use crate::namespace::Namespace;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Step {
    Sysctls,
    Rules,
    RoutingRules,
    Links,
    Routes,
    Taps,
    Tunnel,
    Peers,
    Uplink,
    Transit,
    Leases,
    HostLease,
    FloatingIps,
    Connections,
}

#[derive(Default)]
pub(crate) struct Steps(BTreeMap<(Namespace, Step), String>);

impl Steps {
    /// Does `work`, unless it last succeeded with the same input.
    pub(crate) fn run(&mut self, place: Namespace, step: Step, input: &str, work: impl FnOnce() -> Result) -> Result {
        if self.0.get(&(place, step)).is_none_or(|last| last != input) {
            self.forget(place, step);
            work()?;
            self.0.insert((place, step), input.to_owned());
        }
        Ok(())
    }

    /// The input with which a step last succeeded.
    pub(crate) fn input(&self, place: Namespace, step: Step) -> Option<&str> {
        self.0.get(&(place, step)).map(String::as_str)
    }

    pub(crate) fn forget(&mut self, place: Namespace, step: Step) {
        self.0.remove(&(place, step));
    }

    pub(crate) fn forget_all(&mut self, place: Namespace) {
        self.0.retain(|(other, _), _| *other != place);
    }
}
