//! The ports of load balancers and gateways. Each is on one host at a time, which the compute service chooses.
//!
//! ```text
//! no host -> on a host -> leaving -> that host reports its release, or is fenced -> on a host
//! ```
//! A host that was fenced gets no lease until it has reported the release.

use uuid::Uuid;

use crate::draft::Draft;
use crate::hosts::host_id;
use crate::rows::{Balancer, Device, Host, Hosted, Key, Port};
use crate::state::State;

impl Hosted {
    pub(crate) fn of(owner: Uuid) -> Self {
        Self {
            owner,
            host: String::new(),
            is_leaving: false,
            preserve: false,
        }
    }
}

impl Port {
    /// Its place, if it is a load balancer's or a gateway's.
    pub fn hosted(&self) -> Option<&Hosted> {
        if let Device::Balancer(at) | Device::Gateway(at) = &self.device {
            Some(at)
        } else {
            None
        }
    }

    /// The host that should carry its traffic.
    pub fn current_host(&self) -> Option<&str> {
        let hosted = self.hosted().filter(|at| !at.is_leaving).map(|at| at.host.as_str());
        hosted
            .or(self.binding().map(|at| at.host.as_str()))
            .filter(|host| !host.is_empty())
    }
}

impl State {
    /// The ports of all load balancers and gateways.
    pub fn hosted_ports(&self) -> impl Iterator<Item = (&Port, &Hosted)> {
        self.find::<Port>(Key::Hosted)
            .filter_map(|port| Some((port, port.hosted()?)))
    }

    /// Set while a host may still have such a port, or an address, that is no longer its own.
    pub fn pending_handover(&self, host: &str) -> Option<Uuid> {
        self.get::<Host>(host_id(host))?.handover
    }
}

impl Draft {
    /// Takes a port out of its host's plan.
    pub fn release(&mut self, port: Uuid) {
        let Some(name) = self.get(port).and_then(Port::current_host).map(String::from) else {
            return;
        };
        self.begin_handover(&name);
        self.set_host(port, name, true);
    }

    /// Asks a host to confirm that it has no such ports or addresses beyond its plan.
    pub fn begin_handover(&mut self, name: &str) {
        if let Some(host) = self
            .get::<Host>(host_id(name))
            .filter(|host| !host.status.features.is_empty())
        {
            self.put(Host {
                handover: Some(self.id),
                ..host.clone()
            });
        }
    }

    /// The port's previous host must have released it, or be fenced.
    pub fn place(&mut self, port: Uuid, host: &str) {
        self.set_host(port, host.to_owned(), false);
    }

    fn set_host(&mut self, id: Uuid, host: String, is_leaving: bool) {
        let Some(mut port) = self.get::<Port>(id).cloned() else {
            return;
        };
        let (Device::Balancer(at) | Device::Gateway(at)) = &mut port.device else {
            return;
        };
        (at.host, at.is_leaving) = (host, is_leaving);
        if let Some(balancer) = self.get::<Balancer>(at.owner) {
            self.put(Balancer {
                progress: balancer.progress.next(),
                ..balancer.clone()
            });
        }
        self.put_port(port);
    }
}
