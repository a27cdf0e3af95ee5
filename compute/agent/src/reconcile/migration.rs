//! Decides a host's next step in a [migration](compute_protocol::migration). Each host makes one attempt, and records it first.

use compute_protocol::migration::{Migration, Role, Stage};
use compute_protocol::{Event, Machine, Wanted};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{Found, Next, has_local_data};

const HAS_DISKS: &str = "the destination already has this server; see halo admin compute copies, and unknown";

/// A host's attempt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    pub(crate) id: Uuid,
    pub(crate) is_source: bool,
    /// None until the host knows what became of the VM.
    pub(crate) result: Option<Stage>,
}

/// One step of a migration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationStep {
    /// Make the attempt as the source.
    Send(Migration),
    /// Replace what is left of the VM here, and make the attempt as the destination.
    Receive(Migration),
    /// Find the attempt's result. A VM that is still on the source continues there.
    Conclude,
    /// Make the received VM this host's own, and let it run.
    TakeOver(Migration),
    /// Remove the attempt from the record, because the VM stays.
    Forget,
}

/// The next step, if a migration is requested or unfinished.
pub(super) fn next(wish: &Machine, found: &Found) -> Option<Next> {
    let (record, step) = (&found.record, |step| Some(Next::Migration(step)));
    if matches!(wish.wanted, Wanted::Deleted | Wanted::Evacuated | Wanted::Other) {
        return None;
    }
    let migration = match (wish.migration, &record.migration) {
        (_, Some(Attempt { result: None, .. })) => return step(MigrationStep::Conclude),
        (None, None) => return None,
        // The server came here in another way, and what was received is out of date.
        (None, Some(attempt)) if !attempt.is_source && !record.ran => return Some(Next::Remove),
        (None, Some(_)) => return step(MigrationStep::Forget),
        (Some(_), _) if found.result_reported => return Some(Next::Wait),
        (Some(migration), _) => migration,
    };
    let (id, power) = (migration.id, found.guest_power());
    let report = |stage| Some(Next::Report(Event::Migration { id, stage }));
    let result = record
        .migration
        .as_ref()
        .filter(|attempt| attempt.id == id)
        .and_then(|attempt| attempt.result.clone());
    match (migration.role, result) {
        (Role::Source | Role::Destination, Some(result)) => report(result),
        (Role::Source, None) => step(MigrationStep::Send(migration)),
        (Role::Destination, None) if is_replaceable(wish, found) => step(MigrationStep::Receive(migration)),
        (Role::Destination, None) => report(Stage::Failed {
            reason: HAS_DISKS.into(),
        }),
        (Role::Owner, Some(Stage::Received)) => step(MigrationStep::TakeOver(migration)),
        (Role::Owner, _) if record.ran && found.disk => Some(Next::Report(Event::OperationDone { id, power })),
        (Role::Owner, _) => Some(Next::Report(Event::OperationFailed {
            id,
            reason: "the new host has lost the VM's files".into(),
            power,
        })),
        (Role::Other, _) => Some(Next::Wait),
    }
}

/// After a restore, the destination may have the VM's only current disks.
fn is_replaceable(wish: &Machine, found: &Found) -> bool {
    let record = &found.record;
    match &record.migration {
        Some(Attempt { is_source: false, .. }) if !record.ran => true,
        _ if found.is_active() || found.saved => false,
        Some(Attempt {
            result: Some(Stage::Sent),
            ..
        }) => record.generation < wish.generation,
        _ => !found.disk || !has_local_data(wish),
    }
}
