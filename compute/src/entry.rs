//! Builds the log entry that changes all records of a VM atomically.
//!
//! Only this module creates, changes, moves and removes a VM. So its row, its list entries, its ports' host, its project's
//! counters and its host's allocated capacity are always consistent.

use std::ops::{Deref, DerefMut};

use bytes::Bytes;
use ledger::{Changes, LedgerError};
use network::Transaction;
use store::RecordCondition;
use uuid::Uuid;

use crate::quota::Quota;
use crate::rows::names::{self, Part, Resource};
use crate::rows::{Action, Actions, Assignment, MIGRATIONS_MAX, Migration, Server, Stored, encode};
use crate::schedule::Amount;

/// Changes that are made together.
#[derive(Default)]
pub(crate) struct Entry {
    pub(crate) changes: Changes,
    /// Changes of ports and networks.
    pub(crate) network: Option<Transaction>,
    /// Servers whose ports follow them to another host, or are released.
    pub(crate) moves: Vec<(Uuid, Option<String>)>,
    /// Servers whose ports a second host prepares, or no longer does.
    pub(crate) destinations: Vec<(Uuid, Option<String>)>,
    /// The actions that end with it, for the metrics.
    pub(crate) ended: Vec<Action>,
    /// It leaves work for the sweep of volume attachments.
    pub(crate) has_volume_work: bool,
}

impl Deref for Entry {
    type Target = Changes;

    fn deref(&self) -> &Changes {
        &self.changes
    }
}

impl DerefMut for Entry {
    fn deref_mut(&mut self) -> &mut Changes {
        &mut self.changes
    }
}

impl Entry {
    /// A new machine. `most` is what all machines of its host may take.
    pub(crate) fn add_server(
        &mut self,
        server: &Server,
        user_data: Option<&str>,
        actions: &Actions,
        quota: &Quota,
        most: Amount,
    ) {
        let value = encode_server(server);
        self.put_bytes(names::server(server.id), RecordCondition::Absent, value.clone());
        self.put_bytes(names::listed(server), RecordCondition::Any, value);
        self.put_bytes(names::in_all(server), RecordCondition::Any, Bytes::new());
        self.put(names::actions(server.id), RecordCondition::Any, actions);
        if user_data.is_some() {
            self.set_user_data(server.id, user_data);
        }
        self.ended
            .extend(actions.list.iter().filter(|action| action.ended).cloned());
        self.count_quota(server, 1, Some(quota));
        self.count_room(server, 1, Some(most));
        self.assign(server);
        self.track_group(None, Some(server));
        self.track_volumes(None, Some(server));
        self.index_server(None, Some(server));
    }

    /// A machine as it is from now on. What its host should do is written, and so told to it, only when that changed.
    pub(crate) fn change_server(&mut self, before: &Stored<Server>, after: &Server) {
        let mut after = self.track_size(before, after);
        if after.protection_terms() != before.row.protection_terms() {
            after.confirmed_lease = None;
        }
        let after = &after;
        self.track(before.row.holding(), after.holding());
        self.index_server(Some(&before.row), Some(after));
        let value = encode_server(after);
        self.put_bytes(names::server(after.id), before.unchanged(), value.clone());
        self.put_bytes(names::listed(after), RecordCondition::Any, value);
        for (server, sign) in [(&before.row, -1), (after, 1)] {
            self.count_quota(server, sign, None);
            self.count_room(server, sign, None);
        }
        if Assignment::of(&before.row) != Assignment::of(after)
            || guest_view(&before.row) != guest_view(after)
            || host_work(&before.row) != host_work(after)
        {
            self.assign(after);
        }
        if let Some(migration) = after
            .migration
            .as_ref()
            .filter(|_| after.migration != before.row.migration)
        {
            self.put_migration(migration);
        }
        self.change_copies(&before.row, Some(after));
        self.track_transfer(&before.row, Some(after));
        self.track_shelf(&before.row, Some(after));
        if (before.row.shelf.is_some() || after.shelf.is_some()) && before.row.host_of_ports() != after.host_of_ports()
        {
            self.moves.push((after.id, Some(after.host_of_ports().to_owned())));
        }
        if let (Some(placement), None) = (&before.row.placement, &after.placement) {
            match after.copies.contains(&placement.host) {
                true => self.keep_copy(&placement.host, &before.row),
                false => self.remove(names::assignment(&placement.host, after.id), RecordCondition::Any),
            }
        }
        self.track_group(Some(&before.row), Some(after));
        self.track_volumes(Some(&before.row), Some(after));
    }

    /// Moves a server that is evacuated, or migrated without its files, or that never started on its host. `most` is the new host's capacity.
    pub(crate) fn move_server(&mut self, before: &Stored<Server>, after: &Server, most: Amount) {
        self.count_room(after, 0, Some(most));
        self.change_server(before, after);
        let host = |server: &Server| server.placement.as_ref().map(|placement| placement.host.clone());
        if let (Some(old), Some(assignment)) = (host(&before.row), Assignment::of(&before.row))
            && host(after).as_ref() != Some(&old)
        {
            let evacuated = after.copies.contains(&old);
            self.leave(
                &old,
                after.id,
                Assignment {
                    evacuated,
                    ..assignment
                },
            );
            self.moves.push((after.id, host(after)));
        }
    }

    /// Makes the entry fail if the server grows beyond its project's quota or its host's capacity.
    pub(crate) fn limit_growth(&mut self, server: &Server, quota: &Quota, capacity: Amount) {
        self.count_quota(server, 0, Some(quota));
        self.count_room(server, 0, Some(capacity));
    }

    /// Replaces or removes a server's user data.
    pub(crate) fn set_user_data(&mut self, server: Uuid, data: Option<&str>) {
        match data {
            Some(data) => self.put_bytes(names::data(server), RecordCondition::Any, data.to_owned().into()),
            None => self.remove(names::data(server), RecordCondition::Any),
        }
    }

    pub(crate) fn put_migration(&mut self, migration: &Migration) {
        self.put(
            names::migration(migration.server, migration.number),
            RecordCondition::Any,
            migration,
        );
    }

    /// What was done to a machine.
    pub(crate) fn put_actions(&mut self, server: Uuid, actions: &Stored<Actions>) {
        self.put(names::actions(server), actions.unchanged(), &actions.row);
    }

    /// Removes a server without waiting for its host, which deletes the VM when it is back.
    pub(crate) fn leave_server(&mut self, before: &Stored<Server>, now_ms: u64) {
        self.remove_server(before, now_ms);
        if let (Some(placement), Some(assignment)) = (&before.row.placement, Assignment::of(&before.row)) {
            self.leave(&placement.host, before.row.id, assignment);
        }
    }

    /// A machine of which nothing is left, with all that it had.
    pub(crate) fn remove_server(&mut self, before: &Stored<Server>, now_ms: u64) {
        let server = &before.row;
        self.remove(names::server(server.id), before.unchanged());
        for name in [
            names::listed(server),
            names::in_all(server),
            names::data(server.id),
            crate::vnc::record_name(server.id),
        ] {
            self.remove(name, RecordCondition::Any);
        }
        self.count_quota(server, -1, None);
        self.count_room(server, -1, None);
        if let Some(placement) = &server.placement {
            self.remove(names::assignment(&placement.host, server.id), RecordCondition::Any);
        }
        let migrations = server.migration.as_ref().map_or(0, |last| last.number + 1);
        for number in 0..migrations.min(MIGRATIONS_MAX) {
            self.remove(names::migration(server.id, number), RecordCondition::Any);
        }
        self.change_copies(server, None);
        self.track_transfer(server, None);
        self.track_shelf(server, None);
        self.track(server.holding(), None);
        self.archive_server(server, now_ms);
        self.index_server(Some(server), None);
        self.track_group(Some(server), None);
        self.track_volumes(Some(server), None);
        self.moves.push((server.id, None));
    }

    /// Keeps the ports and the other host of a migration in step with the row.
    fn track_transfer(&mut self, before: &Server, after: Option<&Server>) {
        let destination = after.and_then(Server::destination);
        if destination != before.destination() {
            self.destinations.push((before.id, destination.map(str::to_owned)));
        }
        let (Some(transfer), Some(assignment)) = (before.transfer(), Assignment::of(before)) else {
            return;
        };
        let (peer, evacuated) = (
            &transfer.peer,
            after.is_some_and(|after| after.copies.contains(&transfer.peer)),
        );
        match after {
            Some(after) if after.is_on(peer) => self.moves.push((after.id, Some(peer.clone()))),
            Some(after) if after.transfer().is_some() => {}
            _ if transfer.has_moved || evacuated => self.leave(
                peer,
                before.id,
                Assignment {
                    evacuated,
                    ..assignment
                },
            ),
            _ => self.discard(peer, before.id, transfer.obsolete_generation),
        }
    }

    /// Has a host delete what it has of a server, unless that has been its own in a later generation.
    pub(crate) fn discard(&mut self, host: &str, server: Uuid, generation: u64) {
        self.leave(host, server, Assignment::removal(generation));
    }

    /// Makes the entry fail if it fills a host beyond `most`.
    pub(crate) fn limit_host(&mut self, host: &str, most: Amount) {
        for part in Part::ALL {
            self.count(names::room(host, part), 0, Some(most.part(part)));
        }
    }

    /// Has hosts delete the evacuated copies that the server no longer lists.
    fn change_copies(&mut self, before: &Server, after: Option<&Server>) {
        let copies = after.map_or(&[][..], |after| &after.copies);
        let is_kept = |host: &String| copies.contains(host) || after.is_some_and(|after| after.is_on(host));
        let shelved = before.shelf.as_ref().map(|shelf| Assignment::removal(shelf.generation));
        let Some(assignment) = Assignment::of(before).or(shelved).filter(|_| before.copies != copies) else {
            return;
        };
        for host in before.copies.iter().filter(|host| !is_kept(host)) {
            self.leave(host, before.id, assignment);
        }
        match copies {
            [] => self.remove(names::copies(before.id), RecordCondition::Any),
            _ => self.put_bytes(names::copies(before.id), RecordCondition::Any, Bytes::new()),
        }
    }

    /// Has a host power off what it has of a server that is elsewhere, and keep the disks.
    pub(crate) fn keep_copy(&mut self, host: &str, server: &Server) {
        if let Some(assignment) = Assignment::of(server) {
            let evacuated = true;
            self.leave(
                host,
                server.id,
                Assignment {
                    evacuated,
                    ..assignment
                },
            );
        }
    }

    fn leave(&mut self, host: &str, server: Uuid, assignment: Assignment) {
        let left = Assignment {
            left: true,
            ..assignment
        };
        self.put(names::assignment(host, server), RecordCondition::Any, &left);
        self.touch(names::news(host));
    }

    fn assign(&mut self, server: &Server) {
        let Some(assignment) = Assignment::of(server) else {
            return;
        };
        for host in server
            .placement
            .iter()
            .map(|at| at.host.as_str())
            .chain(server.destination())
        {
            self.put(names::assignment(host, server.id), RecordCondition::Any, &assignment);
            self.touch(names::news(host));
        }
    }

    fn count_quota(&mut self, server: &Server, sign: i64, quota: Option<&Quota>) {
        for resource in [Resource::Instances, Resource::Cores, Resource::Ram] {
            let amount = match resource {
                Resource::Cores => server.claim().vcpus,
                Resource::Ram => server.claim().memory_mib,
                Resource::Instances | Resource::KeyPairs | Resource::ServerGroups => 1,
            };
            let most = quota.map(|quota| quota.of(resource));
            self.count(names::used(&server.project, resource), signed(amount, sign), most);
        }
    }

    fn count_room(&mut self, server: &Server, sign: i64, most: Option<Amount>) {
        let need = server.claim();
        for host in server.hosts() {
            for part in Part::ALL {
                self.count(
                    names::room(host, part),
                    signed(need.part(part), sign),
                    most.map(|most| most.part(part)),
                );
            }
        }
    }
}

fn encode_server(server: &Server) -> Bytes {
    let value = encode(server);
    match server.is_hidden_from_0_2() {
        true => ledger::hide_from_0_2(&value),
        false => value,
    }
}

/// What a guest sees of its server, and can change without an operation.
fn guest_view(server: &Server) -> impl PartialEq {
    (
        &server.name,
        &server.hostname,
        &server.metadata,
        &server.volumes,
        &server.nic_tags,
        &server.guest_password,
    )
}

/// What changes for its hosts during one operation.
fn host_work(server: &Server) -> impl PartialEq {
    (
        server.hosts().next().and_then(|host| server.migration_for(host)),
        server.shelve_stage(),
    )
}

fn signed(amount: u64, sign: i64) -> i64 {
    i64::try_from(amount).unwrap_or(i64::MAX).saturating_mul(sign)
}

/// What stood in the way of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The project or user may not have so much.
    Quota(Resource),
    /// The host is full.
    Room(String),
    /// Somebody else was faster: look again, and try again.
    Overtaken,
}

impl Obstacle {
    /// By the name of the record that refused.
    pub(crate) fn of(name: &[u8]) -> Self {
        if let Some((host, _)) = names::room_in(name) {
            return Self::Room(host.to_owned());
        }
        names::resource_in(name).map_or(Self::Overtaken, Self::Quota)
    }
}

/// Why a commit failed.
#[derive(Debug)]
pub(crate) enum Uncommitted {
    Obstacle(Obstacle),
    TooLarge,
    Failed(LedgerError),
}

impl From<ledger::Uncommitted> for Uncommitted {
    fn from(error: ledger::Uncommitted) -> Self {
        match error {
            ledger::Uncommitted::Conflict(name) => Self::Obstacle(Obstacle::of(&name)),
            ledger::Uncommitted::TooLarge => Self::TooLarge,
            ledger::Uncommitted::Failed(error) => Self::Failed(error),
        }
    }
}
