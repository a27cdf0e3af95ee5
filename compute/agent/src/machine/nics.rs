//! Keeps a domain's NICs in sync with the VM's ports.
//!
//! ```text
//! attach    plug with the link down -> tap behind its filter -> link up
//! detach    link down -> send unplug requests until the guest releases the NIC
//! ```
//! libvirt stores each link's state, so a restarted agent can continue after any step. No failure here stops the VM. A detached
//! NIC keeps its tap until the guest releases it, because QEMU spins on a deleted tap.

use std::sync::Arc;
use std::time::Duration;

use compute_protocol::plan::Plan;
use compute_protocol::{Machine, Port, Power, Wanted};
use datapath::tap;
use tokio::time::Instant;

use super::{Done, Trouble, Worker, is_on};
use crate::blocking;
use crate::driver::{Card, DriverError, Nic};
use crate::networks::{Stage, View};

const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Also how often a running VM is checked: its guest may release a NIC at any time.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// How long a start waits for a plan before it logs a warning.
const PLAN_WAIT: Duration = Duration::from_secs(30);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Change {
    Disconnect(Nic),
    Connect(Port, Nic),
    Plug(Port),
    /// Updates the persistent definition.
    Define,
    Unplug(Nic),
}

/// A change that was tried and is still needed.
pub(super) struct Attempt {
    change: Change,
    pause: Duration,
    due: Instant,
}

pub(super) fn serves(nic: &Nic, port: &Port) -> bool {
    nic.mac == port.mac && nic.tap == tap(port.id)
}

/// Whether the domain has exactly these ports, with their links up.
pub(super) fn all_up(ports: &[Port], nics: &[Nic]) -> bool {
    same(ports, nics) && nics.iter().all(|nic| nic.up)
}

fn same(ports: &[Port], nics: &[Nic]) -> bool {
    ports.len() == nics.len() && ports.iter().all(|port| nics.iter().any(|nic| serves(nic, port)))
}

pub(super) fn card(port: &Port, plan: &Plan) -> Result<Card, Trouble> {
    let network = plan.networks.iter().find(|network| network.id == port.network);
    let network = network.ok_or_else(|| Trouble::Later(format!("the plan lacks network {}", port.network)))?;
    Ok(Card {
        mac: port.mac,
        tap: tap(port.id),
        mtu: network.mtu,
    })
}

/// What can be done now, the most urgent first. `live` is none while the VM is off.
fn needed(ports: &[Port], stages: &[Stage], live: Option<&[Nic]>, defined: &[Nic]) -> Vec<Change> {
    let extra = live
        .into_iter()
        .flatten()
        .filter(|nic| !ports.iter().any(|port| serves(nic, port)));
    let mut changes: Vec<_> = extra
        .clone()
        .filter(|nic| nic.up)
        .cloned()
        .map(Change::Disconnect)
        .collect();
    if let Some(live) = live {
        for (port, stage) in ports.iter().zip(stages).filter(|(_, stage)| **stage >= Stage::Applied) {
            match live.iter().find(|nic| nic.tap == tap(port.id)) {
                None => changes.push(Change::Plug(*port)),
                // After a change of the MAC address, the old NIC has to go first.
                Some(nic) if !serves(nic, port) || (nic.up && *stage == Stage::Connected) => {}
                Some(nic) => changes.push(Change::Connect(*port, nic.clone())),
            }
        }
    }
    if !same(ports, defined) && !stages.contains(&Stage::Unplanned) {
        changes.push(Change::Define);
    }
    changes.extend(extra.cloned().map(Change::Unplug));
    changes
}

impl Worker {
    /// Makes one change, or waits until one may be needed, at most for `longest`.
    pub(super) async fn update_nics(
        &mut self,
        wish: &Machine,
        power: Option<Power>,
        longest: Option<Duration>,
    ) -> Result<Done, Trouble> {
        let Some(on) = power.filter(|_| wish.wanted != Wanted::Other).map(is_on) else {
            return Ok(self.rest(longest).await);
        };
        let (id, view) = (self.id, self.host.networks.view());
        let (live, defined) = self
            .drive(move |driver| Ok((driver.nics(id)?, driver.defined_nics(id)?)))
            .await?;
        let changes = needed(&wish.ports, &view.stages(wish), on.then_some(&live), &defined);
        self.nic_attempts.retain(|attempt| changes.contains(&attempt.change));
        let now = Instant::now();
        let waits = |change: &Change| {
            self.nic_attempts
                .iter()
                .any(|attempt| attempt.change == *change && attempt.due > now)
        };
        let Some(change) = changes.into_iter().find(|change| !waits(change)) else {
            let pause = self
                .nic_attempts
                .iter()
                .map(|attempt| attempt.due - now)
                .chain(longest)
                .min();
            return Ok(self.wait(wish, view, pause.or(on.then_some(RETRY_AFTER_MAX))).await);
        };
        let earlier = self.nic_attempts.iter().position(|attempt| attempt.change == change);
        let earlier = earlier.map(|index| self.nic_attempts.swap_remove(index).pause);
        if let (Change::Unplug(nic), Some(RETRY_AFTER)) = (&change, earlier) {
            tracing::warn!(machine = %id, mac = %nic.mac, "the guest has not released a detached NIC; its link stays down");
        }
        if let Err(error) = self.change_nic(wish, &view.plan, change.clone()).await
            && earlier != Some(RETRY_AFTER_MAX)
        {
            tracing::warn!(machine = %id, %error, "cannot change a NIC; retrying");
        }
        let pause = earlier.map_or(RETRY_AFTER, |pause| (pause * 2).min(RETRY_AFTER_MAX));
        self.nic_attempts.push(Attempt {
            change,
            pause,
            due: Instant::now() + pause,
        });
        Ok(Done::Changed)
    }

    async fn change_nic(&mut self, wish: &Machine, plan: &Plan, change: Change) -> Result<(), Trouble> {
        let (id, networks) = (self.id, Arc::clone(&self.host.networks));
        let later = |error: datapath::Error| Trouble::Later(error.to_string());
        match change {
            Change::Disconnect(nic) => self.drive(move |driver| driver.set_link(id, &nic, false)).await?,
            Change::Unplug(nic) => self.drive(move |driver| driver.unplug(id, &nic)).await?,
            Change::Connect(port, nic) => {
                let wish = Arc::clone(&self.wish.borrow());
                blocking(move || networks.attach(&wish, port.id)).await.map_err(later)?;
                self.drive(move |driver| driver.set_link(id, &nic, true)).await?;
            }
            Change::Plug(port) => {
                let (card, model) = (card(&port, plan)?, self.record().layout.hardware.nic);
                blocking(move || networks.prepare(id, port.id)).await.map_err(later)?;
                let plugged = self.drive(move |driver| driver.plug(id, &card, model)).await;
                if let Err(error @ DriverError::Refused(_)) = plugged {
                    let advice = format!("the VM gets port {} at its next start or hard reboot", port.id);
                    return Err(Trouble::Later(format!("{error}; {advice}")));
                }
                plugged?;
            }
            Change::Define => {
                let definition = self.definition(wish, plan)?;
                self.drive(move |driver| driver.define(&definition)).await?;
            }
        }
        Ok(())
    }

    /// For a start that `view` does not allow yet.
    pub(super) async fn wait_for_plan(&mut self, wish: &Machine, view: View) -> Done {
        let begun = Instant::now();
        let done = self.wait(wish, view, Some(PLAN_WAIT)).await;
        if begun.elapsed() >= PLAN_WAIT {
            tracing::warn!(machine = %self.id, "the VM cannot start until a network plan with all its ports is applied");
        }
        done
    }

    /// Waits for a change of the wish, the domain or a port's stage.
    async fn wait(&mut self, wish: &Machine, view: View, longest: Option<Duration>) -> Done {
        let (networks, stages) = (Arc::clone(&self.host.networks), view.stages(wish));
        // Otherwise every idle VM could keep another old plan in memory.
        drop(view);
        tokio::select! {
            goes_on = self.changes(longest) => if goes_on { Done::Changed } else { Done::Gone },
            _ = networks.until(|now| now.stages(wish) != stages) => Done::Changed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Change::*;
    use super::*;
    use crate::wishes::machine;

    #[test]
    fn a_swap_of_ports_continues_after_any_step() {
        let (old, new) = (machine(1).ports[0], machine(2).ports[0]);
        let nic = |port: Port, up| Nic {
            mac: port.mac,
            tap: tap(port.id),
            up,
        };
        let defined = [nic(new, false)];
        for (stage, live, expected) in [
            (Stage::Unplanned, vec![nic(old, true)], Some(Disconnect(nic(old, true)))),
            (Stage::Planned, vec![], None),
            (Stage::Planned, vec![nic(new, false)], None),
            (Stage::Applied, vec![nic(old, false)], Some(Plug(new))),
            (
                Stage::Applied,
                vec![nic(new, false)],
                Some(Connect(new, nic(new, false))),
            ),
            (Stage::Applied, vec![nic(new, true)], Some(Connect(new, nic(new, true)))),
            (
                Stage::Connected,
                vec![nic(new, false)],
                Some(Connect(new, nic(new, false))),
            ),
            (
                Stage::Connected,
                vec![nic(old, false), nic(new, true)],
                Some(Unplug(nic(old, false))),
            ),
            (Stage::Connected, vec![nic(new, true)], None),
        ] {
            assert_eq!(
                needed(&[new], &[stage], Some(&live), &defined).first(),
                expected.as_ref()
            );
        }
        assert_eq!(needed(&[old], &[Stage::Applied], None, &defined), [Define]);
    }
}
