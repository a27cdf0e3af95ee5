//! Saves and applies each new plan, and repairs the networks in between.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use compute_protocol::plan::Plan;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use super::{Networks, View};
use crate::agent::Host;
use crate::data_folder::{DataFolder, load, save};
use crate::{blocking, metadata};

/// The first repair after a change comes early, because it retries what failed.
const REPAIR_AFTER: Duration = Duration::from_secs(1);
const REPAIR_EVERY: Duration = Duration::from_secs(5);
/// Floating IPs are announced again at the first response after this time, which is every second idle poll.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(40);

const FOLLOW_EVERY: Duration = Duration::from_millis(250);
/// Stands for the plan's balancers and gateways among the VMs that need the lease.
const PLAN: uuid::Uuid = uuid::Uuid::nil();

#[derive(Serialize, Deserialize)]
struct Saved<P> {
    plan: P,
    /// Keeps the tunnels up when the compute service's name does not resolve after a restart.
    tunnel_address: Option<Ipv4Addr>,
}

impl Networks {
    /// Takes the plan that the last agent saved. Blocks.
    pub(crate) fn restore(&self, folder: &DataFolder) {
        match load::<Saved<Plan>>(&folder.plan()) {
            Ok(Some(saved)) if !is_outdated(&saved.plan, folder) => {
                self.view
                    .send_modify(|view| view.tunnel_address = view.tunnel_address.or(saved.tunnel_address));
                self.offer(0, String::new(), saved.plan);
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot read plan.json; networks stay as they are until a plan arrives")
            }
        }
    }

    /// Keeps the host as the plan says, and serves metadata in its networks.
    pub(crate) async fn run(self: Arc<Self>, host: Arc<Host>) {
        let mut metadata = metadata::Listeners::new(Arc::clone(&host));
        let input = |view: &View| (view.serial, view.tunnel_address);
        let (mut saved, mut announce_at) = (None, Instant::now());
        loop {
            let announce = self.responded.swap(false, Ordering::SeqCst) && Instant::now() >= announce_at;
            if announce {
                announce_at = Instant::now() + ANNOUNCE_AFTER;
            }
            let view = self.begin_apply();
            let current = input(&view);
            let pause = if view.is_settled() { REPAIR_EVERY } else { REPAIR_AFTER };
            let (networks, host) = (Arc::clone(&self), Arc::clone(&host));
            saved = blocking(move || {
                let on_disk = view.serial == 0 || saved == Some(current) || store(&view, &host.folder);
                if announce {
                    networks.datapath.announce_again();
                }
                let needs_lease = (view.serial > 0).then(|| view.plan.needs_lease());
                if let Some(needed) = needs_lease.filter(|needed| *needed != host.needs_lease(PLAN))
                    && let Err(error) = host.set_leased(PLAN, needed)
                {
                    tracing::warn!(%error, "cannot update the lease of load balancers and gateways");
                }
                networks.converge(view);
                on_disk.then_some(current)
            })
            .await;
            metadata.update().await;
            let (repair_at, follows) = (Instant::now() + pause, self.view().plan.has_virtual_ips());
            let changed = || {
                timeout(
                    if follows { FOLLOW_EVERY } else { pause },
                    self.until(|view| input(view) != current),
                )
            };
            while changed().await.is_err() && Instant::now() < repair_at {
                let networks = Arc::clone(&self);
                blocking(move || networks.change(|datapath| datapath.follow_virtual_ips())).await;
            }
        }
    }

    /// Returns the view to apply next.
    fn begin_apply(&self) -> View {
        let mut target = View::default();
        self.view.send_if_modified(|view| {
            view.applying = Arc::clone(&view.plan);
            target = view.clone();
            false
        });
        target
    }

    fn converge(&self, target: View) {
        // The status carries the error.
        let _ = self.change(|datapath| {
            datapath.set_tunnel_address(target.tunnel_address);
            if target.is_settled() || self.supported().is_err() {
                datapath.repair()
            } else if target.digest.is_empty() {
                datapath.apply_saved(&target.plan)
            } else {
                datapath.apply(&target.plan)
            }
        });
        if !target.is_settled() {
            self.view
                .send_modify(|view| (view.applied, view.applied_serial) = (target.plan, target.serial));
        }
    }
}

/// A full disk must not keep a rule from taking effect, so a failure is only logged.
fn store(view: &View, folder: &DataFolder) -> bool {
    let saved = Saved {
        plan: &*view.plan,
        tunnel_address: view.tunnel_address,
    };
    let result = save(&folder.plan(), &saved);
    if let Err(error) = &result {
        let old_plan_removed = std::fs::remove_file(folder.plan()).is_ok();
        tracing::warn!(%error, old_plan_removed, "cannot save the network plan; applying it anyway");
    }
    result.is_ok()
}

/// Whether an agent of release 0.2 has created a VM since the plan was saved. The plan would cut that VM off.
fn is_outdated(plan: &Plan, folder: &DataFolder) -> bool {
    let machines = folder.machine_ids().unwrap_or_default().into_iter();
    let unplanned = machines.filter(|id| plan.ports.iter().all(|port| port.machine != *id));
    unplanned
        .map(|id| folder.machine(id))
        .any(|files| !files.metadata().exists() && matches!(files.record(), Ok(Some(record)) if record.ran))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::networks::{Stage, Support, memory::Memory};
    use crate::reconcile::Record;
    use crate::wishes::{machine, plan};

    #[test]
    fn a_port_that_returns_during_its_removal_waits_for_the_next_apply() {
        let networks = Networks::new(Arc::new(Memory::new(Arc::default())), Support::default());
        let vm = machine(1);
        let stage = || networks.view().stages(&vm)[0];
        networks.offer(0, "first migration".into(), plan([&vm]));
        networks.converge(networks.begin_apply());
        assert_eq!(stage(), Stage::Applied);

        networks.offer(1, "aborted".into(), Plan::default());
        let removal = networks.begin_apply();
        networks.offer(2, "second migration".into(), plan([&vm]));
        assert_eq!(stage(), Stage::Planned);
        networks.converge(removal);
        let addition = networks.begin_apply();
        assert_eq!(stage(), Stage::Planned);
        networks.converge(addition);
        assert_eq!(stage(), Stage::Applied);

        networks.offer(3, "another change".into(), plan([&vm, &machine(2)]));
        networks.begin_apply();
        assert_eq!(stage(), Stage::Applied);
    }

    #[test]
    fn only_a_current_plan_is_restored() {
        let place = tempfile::tempdir().unwrap();
        let folder = DataFolder::open(place.path()).unwrap();
        let restored = || {
            let networks = Networks::new(Arc::new(Memory::new(Arc::default())), Support::default());
            networks.restore(&folder);
            networks.view()
        };
        let view = View {
            plan: plan([&machine(1)]).into(),
            tunnel_address: Some([192, 0, 2, 1].into()),
            ..View::default()
        };
        assert!(store(&view, &folder));
        assert_eq!(
            (&restored().plan, restored().tunnel_address),
            (&view.plan, view.tunnel_address)
        );

        let from_0_2 = folder.machine(machine(2).id);
        from_0_2.make().unwrap();
        from_0_2
            .keep(&Record {
                ran: true,
                ..Record::default()
            })
            .unwrap();
        assert_eq!(restored().serial, 0);
        from_0_2.remove().unwrap();

        std::fs::create_dir(folder.plan().with_extension("part")).unwrap();
        assert!(!store(&view, &folder));
        assert_eq!(restored().serial, 0);
        std::fs::write(folder.plan(), "{").unwrap();
        assert_eq!(restored().serial, 0);
    }
}
