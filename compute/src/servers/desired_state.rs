//! Starts, stops, reboots and deletes VMs by storing the desired state, which their host then applies.

use std::time::Duration;

use ledger::retry;
use openstack::Refusal;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use uuid::Uuid;

use super::{Origin, no_such};
use crate::desired_state::{Action, wished};
use crate::entry::Entry;
use crate::rows::{DesiredState, Server, Stored, Verb};
use crate::service::Compute;

/// How long a deletion waits for the host to say that nothing is left. Most take less, and clients that ask at once
/// whether the machine is gone need not ask again.
const GONE_WITHIN: Duration = Duration::from_secs(2);

impl Compute {
    /// Has a machine do something else from now on.
    pub(crate) async fn wish(&self, id: Uuid, action: Action, origin: &Origin) -> Result<(), Refusal> {
        let change = |server: &Server| wished(server, action, origin.began_ms);
        self.update_server(id, origin, Some(action.verb()), change)
            .await
            .map(drop)
    }

    /// Deletes a server. It keeps its addresses and quota until its host has removed the VM, unless it cannot be running:
    /// it never started, or its host is forced down.
    pub(crate) async fn delete(&self, id: Uuid, origin: &Origin) -> Result<(), Refusal> {
        let mut gone = self.gone.subscribe();
        let waits = retry(|| async {
            let server = self.server(id).await?.ok_or_else(|| no_such(id))?;
            let mut entry = Entry::default();
            let waits = self.delete_in(&mut entry, &server, origin).await?;
            Ok::<_, Refusal>(self.committed(entry).await?.then_some(waits))
        });
        if waits.await? {
            // The deletion continues after a timeout.
            let _late = tokio::time::timeout(GONE_WITHIN, told(&mut gone, id)).await;
        }
        Ok(())
    }

    /// Returns whether a host that is up will report the deletion.
    async fn delete_in(&self, entry: &mut Entry, server: &Stored<Server>, origin: &Origin) -> Result<bool, Refusal> {
        origin.check_lock(&server.row)?;
        if server.row.ec2.is_protected && server.row.wish != DesiredState::Delete {
            let id = server.row.id;
            return Err(Refusal::Conflict(format!(
                "Instance {id} has termination protection. Turn it off first: aws ec2 modify-instance-attribute --instance-id i-{} --no-disable-api-termination",
                id.simple()
            )));
        }
        let (is_up, needs_host) = match &server.row.placement {
            Some(placement) if !self.stays_forced_down(entry, &placement.host).await? => {
                let is_up = self.contacts.lives(&placement.host);
                (is_up, is_up || placement.started)
            }
            _ => (false, false),
        };
        let (is_new, now_ms) = (server.row.wish != DesiredState::Delete, self.ledger.now_ms());
        if !needs_host {
            entry.leave_server(server, now_ms);
        } else if is_new {
            entry.change_server(server, &wished(&server.row, Action::Delete, now_ms)?);
        }
        self.edit_actions(entry, server.row.id, |actions| {
            if is_new {
                actions.fail(now_ms, "the server was deleted");
                actions.begin(origin.action(Verb::Delete));
            }
            if !needs_host {
                actions.end(now_ms, false);
            }
        })
        .await?;
        Ok(is_up)
    }
}

/// Waits until nothing is left of a machine.
async fn told(gone: &mut Receiver<Uuid>, id: Uuid) {
    loop {
        match gone.recv().await {
            Ok(gone) if gone == id => return,
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => std::future::pending().await,
        }
    }
}
