//! Backup schedules, an extension of the API.

use std::ops::RangeInclusive;

use openstack::fields::ReadField;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::listing::{Listing, marker};
use super::{Call, Reply, backups, fields, named, timestamp};
use crate::Schedule;
use crate::backups::Subject;

const DAY_MINUTES: u64 = 24 * 60;
const LISTING: Listing = Listing {
    plural: "backup_schedules",
    filters: &["id", "resource_type", "status"],
    brief: &[],
};

fn document(call: &Call, schedule: &Schedule) -> Value {
    let ((kind, id), now_ms) = (schedule.subject(), call.service.ledger.now_ms());
    let status = match (schedule.is_overdue(now_ms), schedule.is_running, &schedule.error) {
        (true, ..) => "overdue",
        (_, true, _) => "running",
        (.., Some(_)) => "error",
        _ => "active",
    };
    json!({
        "id": id,
        "resource_type": kind,
        "project_id": schedule.project,
        "container": schedule.location,
        "interval_minutes": schedule.interval_minutes,
        "offset_minutes": schedule.offset_minutes,
        "keep": schedule.keep,
        "status": status,
        "fail_reason": schedule.error,
        "last_backup_at": schedule.succeeded_ms.map(timestamp),
        "next_backup_at": timestamp(schedule.next_ms(now_ms)),
        "created_at": timestamp(schedule.created_ms),
    })
}

pub(super) async fn set(call: &Call) -> Reply {
    let known = [
        "volume_id",
        "server_id",
        "container",
        "interval_minutes",
        "offset_minutes",
        "keep",
    ];
    let given = fields::object(&call.body, "backup_schedule", &known)?;
    let (subject, id) = match (
        given.read_nonnull("volume_id", fields::id)?,
        given.read_nonnull("server_id", fields::id)?,
    ) {
        (Some(id), None) => (Subject::Volume(id), id),
        (None, Some(id)) => (Subject::Server(id), id),
        _ => {
            return Err(Refusal::invalid(
                "backup_schedule",
                "give either volume_id or server_id",
            ));
        }
    };
    let project = backups::authorize(call, subject).await?;
    // A default for `keep` could delete backups that the schedule has kept so far.
    let number = |name: &str, default: Option<u64>, range: RangeInclusive<u64>| {
        let value = given
            .read_nonnull(name, fields::number)?
            .or(default)
            .filter(|value| range.contains(value));
        value.ok_or_else(|| Refusal::invalid(name, &format!("it must be from {} to {}", range.start(), range.end())))
    };
    let interval_minutes = number("interval_minutes", None, 1..=366 * DAY_MINUTES)?;
    let spread = id.as_u64_pair().1 % interval_minutes;
    let schedule = Schedule {
        project,
        subject,
        user: call.caller()?.user.id.clone(),
        location: given.read_nonempty("container", fields::text)?,
        interval_minutes,
        offset_minutes: number("offset_minutes", Some(spread), 0..=interval_minutes - 1)?,
        keep: number("keep", None, 1..=1000)?,
        attempted_ms: None,
        succeeded_ms: None,
        error: None,
        is_running: false,
        created_ms: call.service.ledger.now_ms(),
    };
    let schedule = call.service.set_schedule(schedule).await?;
    Ok(Answer::ok(json!({ "backup_schedule": document(call, &schedule) })))
}

pub(super) async fn show(call: &Call) -> Reply {
    Ok(Answer::ok(
        json!({ "backup_schedule": document(call, &named(call).await?) }),
    ))
}

pub(super) async fn list(call: &Call) -> Reply {
    LISTING
        .list(call, marker(call)?, |schedule| Some(document(call, schedule)))
        .await
}

pub(super) async fn delete(call: &Call) -> Reply {
    call.service.delete_schedule(&named(call).await?).await?;
    Ok(Answer::nothing())
}
