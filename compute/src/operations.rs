//! How a snapshot, rebuild, resize, rescue or move changes a server's row, at the request and at the host's result.

use compute_protocol::Power;
use openstack::Refusal;
use uuid::Uuid;

use crate::desired_state::{conflict, next_generation, require_host, require_idle, require_settled, require_state};
use crate::flavor::Flavor;
use crate::report::{fail, mark_running};
use crate::rows::{
    DesiredState, Image, MappingState, Migration, MigrationStatus, Move, Operation, OperationKind, Placement, Resize,
    Server, Shelf, ShelveStage, Transfer, Verb,
};
use crate::servers::Origin;
use crate::state::{PowerState, TaskState, VmState};

/// The operation that a user requests.
pub(crate) enum Request {
    Snapshot { image: Uuid },
    Rebuild(Image),
    Resize(Flavor),
    ConfirmResize,
    RevertResize,
    Rescue(Image),
    Unrescue,
    Evacuate { host: String, stays_off: bool },
    Migrate { to: Move, likely_host: String },
    MigrateLive(Box<Transfer>),
    Shelve { snapshot: Option<Uuid> },
}

impl Request {
    pub(crate) fn verb(&self) -> Verb {
        match self {
            Self::Snapshot { .. } => Verb::CreateImage,
            Self::Rebuild(_) => Verb::Rebuild,
            Self::Resize(_) => Verb::Resize,
            Self::ConfirmResize => Verb::ConfirmResize,
            Self::RevertResize => Verb::RevertResize,
            Self::Rescue(_) => Verb::Rescue,
            Self::Unrescue => Verb::Unrescue,
            Self::Evacuate { .. } => Verb::Evacuate,
            Self::Migrate { to, .. } => to.verb(),
            Self::MigrateLive(_) => Verb::LiveMigration,
            Self::Shelve { .. } => Verb::Shelve,
        }
    }
}

/// 409 unless the server's state allows the operation.
pub(crate) fn check(server: &Server, verb: Verb) -> Result<(), Refusal> {
    use VmState::{Active, Error, Paused, Rescued, Resized, Stopped, Suspended};
    match verb {
        Verb::LiveMigration => require_settled(server, verb, &[Active, Paused]),
        Verb::Shelve if server.task.is_none() && server.has_volume_change() => {
            Err(conflict(server, verb.name(), "task_state", "block_device_mapping"))
        }
        // Its first snapshot is still the only copy of its disk.
        Verb::Shelve if server.task.is_none() && server.shelf.is_some() => require_state(server, verb, &[]),
        Verb::CreateImage | Verb::Shelve => require_settled(server, verb, &[Active, Stopped, Paused, Suspended]),
        Verb::Rebuild | Verb::Rescue => require_settled(server, verb, &[Active, Stopped, Error]),
        Verb::Resize | Verb::Migrate => require_settled(server, verb, &[Active, Stopped]),
        // A failure or a state reset must not block the way out.
        Verb::ConfirmResize | Verb::RevertResize if server.resize.is_some() => {
            require_idle(server, verb, &[Resized, Active, Error])
        }
        Verb::Unrescue if server.rescue.is_some() => require_idle(server, verb, &[Rescued, Active, Error]),
        Verb::Evacuate if server.wish == DesiredState::Delete => {
            Err(conflict(server, verb.name(), "task_state", "deleting"))
        }
        // A dead host never ends its task.
        Verb::Evacuate => return require_state(server, verb, &[Active, Stopped, Error]),
        _ => require_state(server, verb, &[]),
    }?;
    match server.launched_ms {
        Some(_) => Ok(()),
        None => Err(Refusal::Conflict(format!(
            "Cannot '{}' instance {}: it has never run. Hard reboot it, or delete it.",
            verb.name(),
            server.id
        ))),
    }
}

/// The row with a new operation.
pub(crate) fn begin(server: &Server, request: &Request, id: Uuid, origin: &Origin) -> Result<Server, Refusal> {
    // An automatic evacuation is possible in every state.
    if request.verb() != Verb::Evacuate {
        check(server, request.verb())?;
    }
    let source = require_host(server)?;
    let migration = |destination: &str, flavor: &Flavor| Migration {
        id,
        server: server.id,
        number: server.migration.as_ref().map_or(0, |last| last.number + 1),
        status: MigrationStatus::Migrating,
        is_live: matches!(request, Request::MigrateLive(_)),
        cause: None,
        attempt: 0,
        reason: None,
        is_cold_migration: matches!(request, Request::Migrate { .. }),
        source: source.to_owned(),
        destination: destination.to_owned(),
        old_flavor: server.flavor.id.to_string(),
        new_flavor: flavor.id.to_string(),
        user: origin.user.clone(),
        project: origin.project.clone(),
        created_ms: origin.began_ms,
        updated_ms: origin.began_ms,
    };
    let mut after = server.clone();
    after.updated_ms = origin.began_ms;
    let is_off = server.wish == DesiredState::Stop;
    let same_power = if is_off { DesiredState::Stop } else { DesiredState::Run };
    let (kind, task, wish) = match request {
        Request::Snapshot { image } => (
            OperationKind::Snapshot { image: *image },
            TaskState::ImageSnapshot,
            server.wish,
        ),
        Request::Rebuild(image) => {
            let old_image = Box::new(std::mem::replace(&mut after.image, image.clone()));
            let wish = if server.state == VmState::Error {
                DesiredState::Run
            } else {
                same_power
            };
            (OperationKind::Rebuild { old_image }, TaskState::Rebuilding, wish)
        }
        Request::Resize(flavor) => {
            check_flavor(server, flavor).map_err(Refusal::BadRequest)?;
            let (old, new) = (server.flavor.clone(), flavor.clone());
            after.resize = Some(Box::new(Resize {
                old,
                new,
                is_final: false,
            }));
            after.migration = Some(Box::new(migration(source, flavor)));
            (OperationKind::Resize, TaskState::ResizeMigrating, same_power)
        }
        Request::ConfirmResize => {
            set_migration(&mut after, MigrationStatus::Confirming);
            (OperationKind::ConfirmResize, TaskState::ResizeConfirming, same_power)
        }
        Request::RevertResize => {
            set_migration(&mut after, MigrationStatus::Reverting);
            (OperationKind::RevertResize, TaskState::ResizeReverting, same_power)
        }
        Request::Migrate { to, .. } if to.revert => {
            set_migration(&mut after, MigrationStatus::Reverting);
            (OperationKind::Leave(to.clone()), TaskState::ResizeReverting, same_power)
        }
        Request::Migrate { to, likely_host } => {
            // As in Nova, it is confirmed or reverted like a resize.
            let (old, new) = (server.flavor.clone(), server.flavor.clone());
            after.resize = Some(Box::new(Resize {
                old,
                new,
                is_final: false,
            }));
            after.migration = Some(Box::new(migration(likely_host, &server.flavor)));
            (OperationKind::Leave(to.clone()), TaskState::ResizeMigrating, same_power)
        }
        Request::MigrateLive(transfer) => {
            after.migration = Some(Box::new(Migration {
                status: MigrationStatus::Preparing,
                ..migration(&transfer.peer, &server.flavor)
            }));
            (
                OperationKind::Transfer(transfer.clone()),
                TaskState::Migrating,
                server.wish,
            )
        }
        Request::Shelve { snapshot } => {
            after.shelf = Some(Box::new(Shelf {
                snapshot: *snapshot,
                ..Shelf::default()
            }));
            (
                OperationKind::Shelve(ShelveStage::Stop),
                TaskState::Shelving,
                DesiredState::Stop,
            )
        }
        Request::Rescue(image) => {
            after.rescue = Some(Box::new(image.clone()));
            (OperationKind::Rescue, TaskState::Rescuing, DesiredState::Run)
        }
        Request::Unrescue => (OperationKind::Unrescue, TaskState::Unrescuing, DesiredState::Run),
        Request::Evacuate { host, stays_off } => {
            move_to(&mut after, host);
            // The local disks stay behind, and with them any resize or rescue.
            after.copies.push(source.to_owned());
            after.copies.extend(server.peer_with_disks().cloned());
            after.shelf.take_if(|shelf| shelf.image.is_none());
            (after.resize, after.rescue) = (None, None);
            after.migration = Some(Box::new(migration(host, &server.flavor)));
            let wish = if *stays_off { DesiredState::Stop } else { same_power };
            (OperationKind::Evacuate, TaskState::Rebuilding, wish)
        }
    };
    let has_failures = server
        .placement
        .as_ref()
        .is_some_and(|placement| placement.failures > 0);
    if has_failures
        || !matches!(
            kind,
            OperationKind::Snapshot { .. }
                | OperationKind::ConfirmResize
                | OperationKind::Leave(_)
                | OperationKind::Transfer(_)
                | OperationKind::Shelve(_)
        )
    {
        next_generation(&mut after);
    }
    let requested_ms = origin.began_ms;
    after.operation = Some(Operation { id, requested_ms, kind });
    (after.wish, after.task) = (wish, Some(task));
    Ok(after)
}

fn check_flavor(server: &Server, new: &Flavor) -> Result<(), String> {
    let (old, name) = (&server.flavor, &new.name);
    if new == old {
        return Err(format!("The server already has flavor {name}. Choose another one."));
    }
    for (disk, old_gib, new_gib) in [
        ("root", server.image.root_gib(old), server.image.root_gib(new)),
        ("ephemeral", old.ephemeral_gib, new.ephemeral_gib),
    ] {
        if new_gib < old_gib {
            return Err(format!(
                "A resize cannot shrink a disk: the server's {disk} disk has {old_gib} GiB, and flavor {name} has \
                 {new_gib}. Choose a flavor with at least {old_gib} GiB."
            ));
        }
    }
    if new.memory_mib < server.image.min_memory_mib {
        return Err(format!(
            "Flavor {name} has {} MiB of memory, and the server's image needs {}. Choose a larger one.",
            new.memory_mib, server.image.min_memory_mib
        ));
    }
    Ok(())
}

pub(crate) fn move_to(server: &mut Server, host: &str) {
    if let Some(old) = server.placement.take() {
        server.placement = Some(Placement {
            host: host.to_owned(),
            // This keeps retries from moving it again.
            started: true,
            has_run: false,
            ..old
        });
    }
    server
        .volumes
        .retain(|mapping| mapping.state != MappingState::Detaching);
    (server.power, server.waiting) = (PowerState::Unknown, None);
}

pub(crate) fn set_migration(server: &mut Server, status: MigrationStatus) {
    if let Some(migration) = &mut server.migration {
        (migration.status, migration.updated_ms) = (status, server.updated_ms);
    }
}

/// Applies the host's result of the row's operation, at the row's `updated_ms`.
pub(crate) fn finish(server: &mut Server, result: Result<(), &str>, power: Power) {
    if result.is_ok() && server.shelve_stage() == Some(ShelveStage::Upload) {
        return server.set_shelve_stage(ShelveStage::Verify);
    }
    let Some(Operation { id, kind, .. }) = server.operation.take() else {
        return;
    };
    server.task = None;
    let is_running = power == Power::Running;
    match kind {
        OperationKind::Snapshot { .. } => return,
        _ if is_running => mark_running(server),
        OperationKind::Transfer(_) if power == Power::Paused => server.power = PowerState::Paused,
        _ => server.power = PowerState::Shutdown,
    }
    // Clients that wait for these would take ACTIVE for success, or wait for ever.
    let is_fatal = matches!(
        kind,
        OperationKind::Rebuild { .. }
            | OperationKind::Evacuate
            | OperationKind::Arrive { .. }
            | OperationKind::Rescue
            | OperationKind::Unshelve
            | OperationKind::Shelve(_)
    ) || matches!(&kind, OperationKind::Transfer(transfer) if transfer.has_moved);
    let confirms =
        kind == OperationKind::Resize && result.is_ok() && server.resize.as_ref().is_some_and(|resize| resize.is_final);
    match (kind, result) {
        (OperationKind::Transfer(transfer), _) => crate::migration::finished(server, &transfer, result),
        (kind, Ok(())) => complete(server, &kind),
        (kind, Err(_)) => roll_back(server, kind),
    }
    match result {
        Err(reason) if is_fatal => {
            server.wish = if is_running {
                DesiredState::Run
            } else {
                DesiredState::Stop
            };
            fail(server, reason.to_owned(), server.updated_ms);
        }
        _ if confirms => {
            set_migration(server, MigrationStatus::Confirming);
            server.task = Some(TaskState::ResizeConfirming);
            server.operation = Some(Operation {
                // Any other id will do, so this function needs no randomness.
                id: Uuid::from_u128(id.as_u128() ^ 1),
                requested_ms: server.updated_ms,
                kind: OperationKind::ConfirmResize,
            });
        }
        _ => {
            (server.state, server.fault) = (server.settled_state(), None);
            server.task = (server.wish == DesiredState::Run && !is_running).then_some(TaskState::PoweringOn);
        }
    }
}

fn complete(server: &mut Server, kind: &OperationKind) {
    match (kind, server.resize.take()) {
        (OperationKind::Resize | OperationKind::Arrive { revert: false }, Some(resize)) => {
            server.flavor = resize.new.clone();
            server.resize = Some(resize);
            set_migration(server, MigrationStatus::Finished);
        }
        (OperationKind::RevertResize | OperationKind::Arrive { revert: true }, Some(resize)) => {
            server.flavor = resize.old;
            set_migration(server, MigrationStatus::Reverted);
        }
        (OperationKind::ConfirmResize, _) => set_migration(server, MigrationStatus::Confirmed),
        (OperationKind::Evacuate, _) => set_migration(server, MigrationStatus::Done),
        (OperationKind::Rebuild { .. }, _) => server.shelf = None,
        (OperationKind::Unrescue, _) => server.rescue = None,
        _ => {}
    }
}

fn roll_back(server: &mut Server, kind: OperationKind) {
    match kind {
        OperationKind::Rebuild { old_image } => server.image = *old_image,
        OperationKind::Resize
        | OperationKind::Evacuate
        | OperationKind::Leave(Move { revert: false, .. })
        | OperationKind::Arrive { .. } => {
            server.resize = None;
            set_migration(server, MigrationStatus::Error);
        }
        OperationKind::ConfirmResize | OperationKind::RevertResize | OperationKind::Leave(_) => {
            set_migration(server, MigrationStatus::Finished);
        }
        OperationKind::Rescue => server.rescue = None,
        OperationKind::Shelve(_) => server.shelf = None,
        OperationKind::Transfer(_)
        | OperationKind::Unshelve
        | OperationKind::Snapshot { .. }
        | OperationKind::Unrescue => {}
    }
}
