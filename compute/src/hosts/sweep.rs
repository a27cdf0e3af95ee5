//! Handles VMs whose host became unreachable before starting them: each is rescheduled, or its user sees an error.
//!
//! A VM that was started is never changed here, because it may be running. The sweep writes nothing while all hosts are up.

use std::time::Duration;

use futures::future::BoxFuture;
use ledger::LedgerError;
use tokio::time::MissedTickBehavior;

use super::contact::SILENT_AFTER;
use crate::entry::Entry;
use crate::report::{TRIES_MAX, fail};
use crate::rows::{Assignment, DesiredState, Placement, Server, Stored, names, stored};
use crate::servers::Relocation;
use crate::service::Compute;

/// How often silent hosts are looked for.
const EVERY: Duration = Duration::from_secs(5);
/// Machines of one host that are looked at in one round.
const MACHINES_MAX: usize = 1000;

impl Compute {
    /// The service's background work; ends when it is dropped.
    pub fn work(&self) -> BoxFuture<'_, ()> {
        let sweeping = async move {
            let mut ticks = tokio::time::interval(EVERY);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                ticks.tick().await;
                if let Err(error) = self.sweep().await {
                    tracing::debug!(%error, "the check for unreachable hosts failed; retrying later");
                }
            }
        };
        Box::pin(async move {
            tokio::join!(
                sweeping,
                self.watch_snapshots(),
                self.watch_shelved_copies(),
                self.watch_volumes(),
                self.watch_restores(),
                Box::pin(self.maintain_hosts()),
                self.maintain_history(),
                self.network.follow(),
                self.network.sweep_deleted_projects()
            );
        })
    }

    /// One round.
    pub(crate) async fn sweep(&self) -> Result<(), LedgerError> {
        for host in self.inventory().await?.hosts.keys() {
            if let Some(silence) = self.contacts.silence(host) {
                self.look_after(host, silence).await?;
            }
        }
        Ok(())
    }

    async fn look_after(&self, host: &str, silence: Duration) -> Result<(), LedgerError> {
        for (name, record) in self.ledger.all(&names::here(host), MACHINES_MAX).await? {
            let assignment = stored::<Assignment>(&record)?.row;
            let Some(id) = names::id_in(&name).filter(|_| may_be_stranded(assignment)) else {
                continue;
            };
            let server = self.server(id).await?;
            if let Some(server) = server.filter(|server| is_stranded(&server.row, host)) {
                self.reschedule(&server, silence).await?;
            }
        }
        Ok(())
    }

    async fn reschedule(&self, server: &Stored<Server>, silence: Duration) -> Result<(), LedgerError> {
        let mut after = server.row.clone();
        after.updated_ms = self.ledger.now_ms();
        let Some(placement) = after.placement.take() else {
            return Ok(());
        };
        let mut entry = Entry::default();
        match self.relocate(&server.row, Relocation::Retry).await? {
            Ok(destination) => {
                after.placement = Some(Placement {
                    host: destination.host.clone(),
                    generation: placement.generation + 1,
                    ..placement
                });
                destination.apply(&mut entry, &mut after);
                entry.move_server(server, &after, destination.most);
            }
            Err(no_host) if silence > SILENT_AFTER * TRIES_MAX => {
                // When the host comes back it must not start what its user was told has failed.
                after.placement = Some(Placement {
                    failures: TRIES_MAX,
                    ..placement
                });
                let now_ms = after.updated_ms;
                fail(
                    &mut after,
                    "The VM's host is unreachable, and no other host can take it.".to_owned(),
                    now_ms,
                );
                no_host.explain(&mut after);
                entry.change_server(server, &after);
            }
            Err(_) => return Ok(()),
        }
        // When somebody was faster, the next round looks again.
        self.committed(entry).await.map(drop)
    }
}

/// What the host was told leaves open whether it ever started the machine. Most have run, and are not read each round.
fn may_be_stranded(assignment: Assignment) -> bool {
    assignment.wish == DesiredState::Run && !assignment.has_run && !assignment.left
}

/// It waits for a host that was never allowed to start it.
fn is_stranded(server: &Server, host: &str) -> bool {
    let never = server.placement.as_ref().is_some_and(|placement| !placement.started);
    server.is_on(host) && never && server.wish == DesiredState::Run && !server.has_failed()
}
