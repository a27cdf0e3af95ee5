//! Attaches ports to an existing VM, and detaches them.

use ledger::retry;
use network::Draft;
use openstack::Refusal;
use uuid::Uuid;

use super::{Origin, no_such};
use crate::entry::Entry;
use crate::rows::{Action, Actions, Server, Stored, Verb, names};
use crate::service::Compute;
use crate::state::VmState;

/// Nova answers 403 for a full quota, where Neutron answers 409.
pub(crate) fn for_nova(refusal: Refusal) -> Refusal {
    match &refusal {
        Refusal::Typed(name, _) if name == "OverQuota" => Refusal::Forbidden(refusal.to_string()),
        _ => refusal,
    }
}

/// The host of a VM whose interfaces can change now.
fn idle_host(server: &Server, verb: Verb) -> Result<&str, Refusal> {
    let (attribute, value) = match (&server.placement, server.state, server.task) {
        (Some(placement), VmState::Active | VmState::Stopped, None) => return Ok(&placement.host),
        (_, VmState::Active | VmState::Stopped, Some(task)) => ("task_state", task.name()),
        (_, state, _) => ("vm_state", state.name()),
    };
    let (verb, id) = (verb.name(), server.id);
    Err(Refusal::Conflict(format!(
        "Cannot '{verb}' instance {id} while it is in {attribute} {value}"
    )))
}

impl Compute {
    /// Commits a change of a VM's ports with an entry in its action log. `change` gets the VM and its host.
    pub(crate) async fn change_interfaces<T>(
        &self,
        id: Uuid,
        verb: Verb,
        origin: &Origin,
        change: impl Fn(&mut Draft, &mut Server, &str) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        retry(|| async {
            let mut transaction = self.network.begin().await?;
            transaction.draft.require_upgraded()?;
            let server = self.server(id).await?.ok_or_else(|| no_such(id))?;
            origin.check_lock(&server.row)?;
            let mut after = Server {
                updated_ms: self.ledger.now_ms(),
                cards: Vec::new(),
                ..server.row.clone()
            };
            let outcome = change(&mut transaction.draft, &mut after, idle_host(&server.row, verb)?)?;
            let ports = transaction.draft.ports_of(id);
            after
                .nic_tags
                .retain(|tagged, _| ports.iter().any(|port| port.base.id == *tagged));
            self.network.check(&transaction.draft).await.map_err(for_nova)?;
            let mut actions: Stored<Actions> = self.ledger.get(&names::actions(id)).await?.unwrap_or_default();
            actions.row.begin(Action {
                ended: true,
                ..origin.action(verb)
            });
            let mut entry = Entry {
                network: Some(transaction),
                ..Entry::default()
            };
            entry.put_actions(id, &actions);
            entry.change_server(&server, &after);
            Ok(self.committed(entry).await?.then_some(outcome))
        })
        .await
    }
}
