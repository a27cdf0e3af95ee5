//! Checks whether ports are free, and picks ports when the caller specifies none.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use clock::Rng;

use super::plan::{PlannedProcess, PortSource};

/// Chosen ports lie below the range from which Linux takes ports of outgoing connections, so that no client's socket
/// sits on a remembered port at the next start.
const CHOSEN: std::ops::Range<u16> = 12_000..32_000;
/// How many ports are tried before giving up.
const TRIES_MAX: u32 = 2_000;

/// A port on which a process cannot listen.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("port {} ({purpose} of {process}) {}", address.port(), self.reason())]
pub struct PortTaken {
    /// Whose port it would be.
    pub process: String,
    /// What for.
    pub purpose: &'static str,
    /// The address.
    pub address: SocketAddr,
    /// Whether the cluster exists already, so that its ports are fixed.
    pub ours: bool,
    /// The kernel's reason.
    pub kind: ErrorKind,
}

impl PortTaken {
    fn reason(&self) -> String {
        let remedy = |if_fixed| match self.ours {
            true => format!("this cluster was created with it: {if_fixed}"),
            false => "choose other ports with --port-base P, or --port-base 0 for any free ones".to_owned(),
        };
        match self.kind {
            ErrorKind::AddrInUse => format!("is taken by another program; {}", remedy("stop the other program")),
            ErrorKind::PermissionDenied => format!("is reserved for root; {}", remedy("run as root")),
            _ => format!(
                "cannot be opened on {}, which is not an address of this computer; use --listen with one of its addresses, \
                 or --listen 0.0.0.0",
                self.address.ip()
            ),
        }
    }
}

/// Checks that nothing listens on the addresses of `process`, but for those that processes of its own cluster hold.
///
/// # Errors
/// The first taken port.
pub fn check_free(
    process: &PlannedProcess,
    cluster_exists: bool,
    held: &BTreeSet<SocketAddr>,
) -> Result<(), PortTaken> {
    for (purpose, address) in process.addresses() {
        if !held.contains(&address)
            && let Err(error) = TcpListener::bind(address)
        {
            return Err(PortTaken {
                process: process.name.clone(),
                purpose,
                address,
                ours: cluster_exists,
                kind: error.kind(),
            });
        }
    }
    Ok(())
}

/// Chooses free ports and keeps them until it is dropped, so that none is given twice.
pub struct FreePorts<'a> {
    rng: &'a dyn Rng,
    held: Vec<TcpListener>,
}

impl<'a> FreePorts<'a> {
    /// Draws with `rng`.
    #[must_use]
    pub fn new(rng: &'a dyn Rng) -> Self {
        Self { rng, held: Vec::new() }
    }
}

impl PortSource for FreePorts<'_> {
    fn port(&mut self, _usual: u16, _index: u16) -> Option<u16> {
        let width = u64::from(CHOSEN.end - CHOSEN.start);
        for _ in 0..TRIES_MAX {
            let port = CHOSEN.start + u16::try_from(self.rng.u64() % width).expect("the range is 16 bits wide");
            if let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
                self.held.push(listener);
                return Some(port);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::up::plan::{FromBase, Layout, Shape, plan};
    use clock::SystemRng;

    const NONE: BTreeSet<SocketAddr> = BTreeSet::new();

    fn layout() -> Layout {
        Layout {
            nodes: 3,
            devices_per_node: 1,
            shape: Shape::Separate,
            tls: false,
            region: "r".into(),
        }
    }

    #[test]
    fn chosen_ports_differ_and_are_free() {
        let mut source = FreePorts::new(&SystemRng);
        let file = plan("id".into(), &layout(), &mut source).expect("ports");
        drop(source);
        let mut ports: Vec<_> = file
            .processes
            .iter()
            .flat_map(PlannedProcess::addresses)
            .map(|(_, a)| a.port())
            .collect();
        let count = ports.len();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), count);
        assert!(ports.iter().all(|port| CHOSEN.contains(port)));
        assert!(
            file.processes
                .iter()
                .all(|process| check_free(process, true, &NONE).is_ok())
        );
    }

    #[test]
    fn a_taken_port_is_named_with_a_way_out() {
        let holder = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a free port");
        let taken = holder.local_addr().expect("bound");
        let mut file = plan("id".into(), &layout(), &mut FromBase(9000)).expect("ports");
        file.processes[3].apis.0.insert("s3", taken);
        let message = check_free(&file.processes[3], false, &NONE)
            .expect_err("taken")
            .to_string();
        assert!(
            message.contains(&taken.port().to_string()) && message.contains("--port-base"),
            "{message}"
        );
        let message = check_free(&file.processes[3], true, &NONE)
            .expect_err("taken")
            .to_string();
        assert!(!message.contains("--port-base"), "{message}");
        let ours = BTreeSet::from([taken]);
        assert_eq!(
            check_free(&file.processes[3], true, &ours),
            Ok(()),
            "one of its peers listens there"
        );
    }
}
