//! The loop that changes one server: read the row, decide, commit, and retry on a conflict with another request.

use ledger::retry;
use openstack::Refusal;
use uuid::Uuid;

use super::{Origin, no_such};
use crate::desired_state::require_host;
use crate::entry::{Entry, Obstacle, Uncommitted};
use crate::flavor::Flavor;
use crate::rows::names::{self, Part, Resource};
use crate::rows::{Action, Actions, Host, Server, Verb};
use crate::schedule::Amount;
use crate::service::Compute;

impl Origin {
    pub(crate) fn check_lock(&self, server: &Server) -> Result<(), Refusal> {
        match server.lock.is_some() && !self.overrides_lock {
            true => Err(Refusal::Conflict(format!(
                "Instance {} is locked. Unlock it first.",
                server.id
            ))),
            false => Ok(()),
        }
    }
}

impl Compute {
    /// Commits the row that `change` returns, with `verb` in the action log. The server stays on its host.
    pub(crate) async fn update_server(
        &self,
        id: Uuid,
        origin: &Origin,
        verb: Option<Verb>,
        change: impl Fn(&Server) -> Result<Server, Refusal>,
    ) -> Result<Server, Refusal> {
        self.update_server_with(id, origin, verb, |server, _| change(server))
            .await
    }

    /// The same for a change that adds other records to the entry.
    pub(crate) async fn update_server_with(
        &self,
        id: Uuid,
        origin: &Origin,
        verb: Option<Verb>,
        change: impl Fn(&Server, &mut Entry) -> Result<Server, Refusal>,
    ) -> Result<Server, Refusal> {
        retry(|| async {
            let server = self.server(id).await?.ok_or_else(|| no_such(id))?;
            let (before, mut entry) = (&server.row, Entry::default());
            origin.check_lock(before)?;
            let mut after = change(before, &mut entry)?;
            after.updated_ms = self.ledger.now_ms();
            entry.change_server(&server, &after);
            if Part::ALL
                .into_iter()
                .any(|part| after.claim().part(part) > before.claim().part(part))
            {
                let host = self.ledger.get::<Host>(&names::host(require_host(&after)?)).await?;
                let capacity = host.and_then(|host| host.row.room).map(Amount::within);
                entry.limit_growth(&after, &self.quota(&after.project).await?, capacity.unwrap_or_default());
            }
            let action = verb.map(|verb| origin.action(verb));
            self.edit_actions(&mut entry, id, |actions| log(actions, action, before, &after))
                .await?;
            if after.hostname != before.hostname {
                let transaction = entry.network.insert(self.network.begin().await?);
                transaction.draft.rename_server(id, &after.hostname);
            }
            let obstacle = match self.commit(entry).await {
                Ok(()) => return Ok(Some(after)),
                Err(Uncommitted::Obstacle(obstacle)) => obstacle,
                Err(Uncommitted::Failed(error)) => return Err(error.into()),
                Err(Uncommitted::TooLarge) => {
                    return Err(Refusal::BadRequest(
                        "The server's metadata and user data are too large.".into(),
                    ));
                }
            };
            // The shard checks counters first, so they may have failed only because the row was out of date.
            let is_current = self.server(id).await?.is_some_and(|now| now.version == server.version);
            match obstacle {
                Obstacle::Quota(resource) if is_current => {
                    self.check_growth(resource, before, after.claim()).await?;
                }
                Obstacle::Room(_) if is_current => {
                    return Err(Refusal::BadRequest(
                        "No valid host was found. A server stays on its host, which lacks the capacity for this flavor or \
                         image. Choose a smaller one, or create a new server from a snapshot."
                            .into(),
                    ));
                }
                _ => {}
            }
            Ok(None)
        })
        .await
    }

    /// 403 if a server that grows to `after` would exceed its project's quota for cores or memory.
    async fn check_growth(&self, resource: Resource, before: &Server, after: Amount) -> Result<(), Refusal> {
        let part = if resource == Resource::Cores {
            Part::Vcpus
        } else {
            Part::MemoryMib
        };
        let more = after.part(part).saturating_sub(before.claim().part(part));
        let used = self.ledger.count(&names::used(&before.project, resource)).await?;
        let (name, limit) = (resource.name(), self.quota(&before.project).await?.of(resource));
        match more > 0 && used.saturating_add(more) > limit {
            true => Err(Refusal::Forbidden(format!(
                "Quota exceeded for {name}: Requested {more}, but already used {used} of {limit} {name}"
            ))),
            false => Ok(()),
        }
    }

    /// Nova looks at the quota before it looks for a host.
    pub(crate) async fn check_resize_quota(&self, server: &Server, flavor: &Flavor) -> Result<(), Refusal> {
        let claim = Amount::of(flavor, &server.image);
        self.check_growth(Resource::Cores, server, claim).await?;
        self.check_growth(Resource::Ram, server, claim).await
    }
}

fn log(actions: &mut Actions, action: Option<Action>, before: &Server, after: &Server) {
    if before.task.is_some() && after.task.is_none() {
        actions.fail(after.updated_ms, "an administrator reset the server's state");
    }
    if let Some(action) = action {
        let awaits_host = after.task.is_some() && (after.task, after.reboots) != (before.task, before.reboots);
        actions.begin(Action {
            ended: !awaits_host,
            ..action
        });
    }
}
