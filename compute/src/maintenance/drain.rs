//! Empties a host. The servers' rows say what is left to do, so any process continues a drain.

use futures::future::BoxFuture;
use openstack::Refusal;
use store::RecordCondition;

use super::fleet::Fleet;
use super::{DrainRequest, DrainStatus, MOVES_AT_ONCE, MoveState, ServerMove};
use crate::entry::Entry;
use crate::migration::check_movable;
use crate::rows::{Cause, Drain, Host, MigrationStatus, Move, Server, names};
use crate::servers::Relocation;
use crate::service::Compute;

/// The restart of an agent or a compute process fails the migrations that it carries.
const ATTEMPTS_MAX: u64 = 3;

/// What a drain does with one server.
fn decide(fleet: &Fleet, server: &Server, host: &Host, drain: Drain) -> ServerMove {
    let last = server.migration.as_deref();
    if server.destination() != Some(&host.name) && (server.transfer().is_some() || server.pending_move().is_some()) {
        let moving = ServerMove::planned(
            server,
            last.map(|last| last.destination.clone()),
            last.is_some_and(|last| last.is_live),
        );
        return ServerMove {
            state: MoveState::Moving,
            source: host.name.clone(),
            ..moving
        };
    }
    let is_up = fleet.host(&host.name).is_some_and(|view| view.alive);
    if let Some(task) = server.task.filter(|_| is_up) {
        return ServerMove::held(
            server,
            MoveState::Busy,
            format!("It is {}.", task.name().replace('_', " ")),
        );
    }
    let tried = last.filter(|last| {
        last.cause == Some(Cause::Drain(drain.id))
            && matches!(last.status, MigrationStatus::Error | MigrationStatus::Cancelled)
    });
    let attempt = |is_live: bool| {
        let is_repeated = |last: &&crate::rows::Migration| last.attempt >= ATTEMPTS_MAX && (is_live || !last.is_live);
        if tried.is_some_and(|last| last.status == MigrationStatus::Cancelled) {
            return Err("Its migration was aborted.".to_owned());
        }
        if let Some(last) = tried.filter(is_repeated) {
            return Err(format!(
                "Its migration failed: {}.",
                last.reason.as_deref().unwrap_or("no host could take it")
            ));
        }
        check_movable(server, host, is_up, is_live).map_err(|refusal| refusal.to_string())?;
        let why = Relocation::Send {
            to: &Move::default(),
            is_live,
        };
        let mut elsewhere = server.clone();
        elsewhere.copies.extend(tried.map(|last| last.destination.clone()));
        let destination = fleet
            .destination(&elsewhere, why)
            .or_else(|_| fleet.destination(server, why));
        Ok(ServerMove::planned(
            server,
            Some(destination.map_err(|none| none.to_string())?),
            is_live,
        ))
    };
    let planned = attempt(server.is_in_memory()).or_else(|reason| match attempt(false) {
        Ok(cold) if drain.allows_restart => Ok(cold),
        Ok(_) => Err(format!("{reason} A drain with --allow-restart would move it.")),
        Err(_) => Err(reason),
    });
    planned.unwrap_or_else(|reason| ServerMove::held(server, MoveState::Stays, reason))
}

impl Compute {
    /// Disables a host and begins to move its servers. Repeating it tries those again that stayed.
    pub fn drain<'a>(&'a self, name: &'a str, request: DrainRequest) -> BoxFuture<'a, Result<DrainStatus, Refusal>> {
        Box::pin(async move {
            self.require_0_4().await?;
            let host = self.named_host(name).await?;
            host.require_migration()?;
            let total = self.servers_of(name).await?.len() as u32;
            let drain = Drain {
                id: self.ledger.new_id(),
                total,
                allows_restart: request.allow_restart,
                is_running: !request.dry_run,
            };
            if drain.is_running {
                self.update_host(name, |host| {
                    (host.disabled, host.drain) = (true, Some(drain));
                    host.disabled_reason
                        .get_or_insert_with(|| "drained for maintenance".into());
                })
                .await?;
            }
            self.plan_drain(&host, drain).await
        })
    }

    /// What is left of a host's last drain.
    pub fn drain_status<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<DrainStatus, Refusal>> {
        Box::pin(async move {
            let host = self.named_host(name).await?;
            let mut status = self.plan_drain(&host, host.drain.unwrap_or_default()).await?;
            self.add_progress(&mut status.servers).await?;
            Ok(status)
        })
    }

    /// Starts no more moves, and aborts the live ones. The host stays disabled.
    pub fn cancel_drain<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            self.named_host(name).await?;
            self.update_host(name, |host| host.drain = None).await?;
            for server in self.servers_of(name).await? {
                let own = server
                    .migration
                    .as_ref()
                    .filter(|last| last.is_live && last.source == name && matches!(last.cause, Some(Cause::Drain(_))));
                let Some(own) = own else { continue };
                match self
                    .steer_migration(server.id, own.id, true, &self.own_origin(&server.project))
                    .await
                {
                    Err(Refusal::BadRequest(_) | Refusal::NotFound(_)) => {}
                    aborted => aborted?,
                }
            }
            Ok(())
        })
    }

    async fn named_host(&self, name: &str) -> Result<Host, Refusal> {
        let host = self
            .inventory()
            .await?
            .hosts
            .get(name)
            .map(|(host, _)| Host::clone(host));
        host.ok_or_else(|| Refusal::NotFound(crate::HostError::NotFound(name.to_owned()).to_string()))
    }

    pub(super) async fn add_progress(&self, moves: &mut [ServerMove]) -> Result<(), Refusal> {
        for one in moves
            .iter_mut()
            .filter(|one| one.state == MoveState::Moving && self.contacts.heard(&one.source))
            .take(MOVES_AT_ONCE)
        {
            if let Some(server) = self.server(one.server).await? {
                one.percent = self
                    .migration_progress(&server.row)
                    .await
                    .map(|progress| progress.percent());
            }
        }
        Ok(())
    }

    async fn plan_drain(&self, host: &Host, drain: Drain) -> Result<DrainStatus, Refusal> {
        let (mut fleet, mut servers) = (self.fleet().await?, Vec::new());
        let mut rows = self.load_servers(&mut fleet, &host.name).await?;
        rows.sort_by_key(Server::placement_order);
        for server in &rows {
            let one = decide(&fleet, server, host, drain);
            if let Some(to) = one.destination.as_ref().filter(|_| one.state == MoveState::Planned) {
                fleet.assume_moved(server, to);
            }
            servers.push(one);
        }
        Ok(DrainStatus {
            host: host.name.clone(),
            draining: drain.is_running,
            hosted: self.hosted_on(&host.name, &fleet.hosts).await?,
            total: drain.total.max(servers.len() as u32),
            servers,
        })
    }

    pub(super) async fn continue_drains(&self) -> Result<(), Refusal> {
        let (inventory, mut result) = (self.inventory().await?, Ok(()));
        for (host, _) in inventory.hosts.values() {
            // A drain waits for an agent that restarts, but not for a host that is gone.
            if let Some(drain) = host
                .drain
                .filter(|drain| drain.is_running && (self.contacts.heard(&host.name) || host.is_fenced()))
            {
                result = result.and(self.continue_drain(host, drain, &inventory).await);
            }
        }
        result
    }

    async fn continue_drain(
        &self,
        host: &Host,
        drain: Drain,
        inventory: &crate::hosts::Inventory,
    ) -> Result<(), Refusal> {
        let news = self.ledger.record(&names::news(&host.name)).await?;
        let DrainStatus { servers, hosted, .. } = self.plan_drain(host, drain).await?;
        let having = |state| servers.iter().filter(move |one| one.state == state);
        let next = having(MoveState::Planned)
            .next()
            .filter(|_| having(MoveState::Moving).count() < MOVES_AT_ONCE);
        let mut entry = Entry::default();
        if let Some(next) = next {
            let Some(server) = self.server(next.server).await? else {
                return Ok(());
            };
            let (to, cause) = (next.destination.as_deref(), Some(Cause::Drain(drain.id)));
            entry = self
                .begin_move(&server, to, next.live, cause, &self.own_origin(&server.row.project))
                .await?;
        } else if having(MoveState::Stays).count() == servers.len() && hosted.iter().all(|one| one.stays) {
            let row = Host {
                drain: Some(Drain {
                    is_running: false,
                    ..drain
                }),
                ..host.clone()
            };
            self.put_host(&mut entry, RecordCondition::Any, &row).await?;
        } else {
            return Ok(());
        }
        // The drain was not cancelled, and no server has begun to move or been started since the plan.
        inventory.guard(&mut entry);
        entry.check(
            names::news(&host.name),
            news.map_or(RecordCondition::Absent, |news| RecordCondition::Version(news.version)),
        );
        if self.committed(entry).await?
            && let Some(next) = next
        {
            self.record_decision("drain", format!("server/{}", next.server), &host.name);
        }
        Ok(())
    }
}
