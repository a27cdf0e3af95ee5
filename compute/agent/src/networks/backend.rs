//! The interface to the kernel's networking, which tests replace.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Arc;

use compute_protocol::NicLimit;
use compute_protocol::plan::Plan;
use datapath::{Error, Status};
use uuid::Uuid;

/// The methods of [`datapath::Datapath`].
#[allow(missing_docs, reason = "they are described there")]
pub trait Datapath: Send + Sync + 'static {
    fn set_tunnel_address(&self, address: Option<Ipv4Addr>);
    fn apply(&self, plan: &Plan) -> Result<(), Error>;
    fn apply_saved(&self, plan: &Plan) -> Result<(), Error>;
    fn preview(&self, plan: Arc<Plan>);
    fn announce_again(&self);
    fn follow_virtual_ips(&self);
    fn require_lease(&self, machines: &BTreeSet<Uuid>) -> bool;
    fn repair(&self) -> Result<(), Error>;
    fn ready(&self, port: Uuid) -> Result<(), Error>;
    fn attach(&self, port: Uuid, limits: [NicLimit; 2]) -> Result<(), Error>;
    fn detach(&self, port: Uuid) -> Result<(), Error>;
    fn status(&self) -> Status;
    fn metadata_networks(&self) -> BTreeMap<Uuid, u64>;
    fn metadata_listener(&self, network: Uuid) -> Result<TcpListener, Error>;
    fn close(&self) -> Result<(), Error>;
}

impl Datapath for datapath::Datapath {
    fn set_tunnel_address(&self, address: Option<Ipv4Addr>) {
        self.set_tunnel_address(address);
    }

    fn apply(&self, plan: &Plan) -> Result<(), Error> {
        self.apply(plan)
    }

    fn apply_saved(&self, plan: &Plan) -> Result<(), Error> {
        self.apply_saved(plan)
    }

    fn preview(&self, plan: Arc<Plan>) {
        self.preview(plan);
    }

    fn require_lease(&self, machines: &BTreeSet<Uuid>) -> bool {
        self.require_lease(machines)
    }

    fn follow_virtual_ips(&self) {
        self.follow_virtual_ips();
    }

    fn announce_again(&self) {
        self.announce_again();
    }

    fn repair(&self) -> Result<(), Error> {
        self.repair()
    }

    fn ready(&self, port: Uuid) -> Result<(), Error> {
        self.ready(port)
    }

    fn attach(&self, port: Uuid, limits: [NicLimit; 2]) -> Result<(), Error> {
        self.attach(port, limits)
    }

    fn detach(&self, port: Uuid) -> Result<(), Error> {
        self.detach(port)
    }

    fn status(&self) -> Status {
        self.status()
    }

    fn metadata_networks(&self) -> BTreeMap<Uuid, u64> {
        self.metadata_networks()
    }

    fn metadata_listener(&self, network: Uuid) -> Result<TcpListener, Error> {
        self.metadata_listener(network)
    }

    fn close(&self) -> Result<(), Error> {
        self.close()
    }
}
