//! The list of resizes, migrations and evacuations.

use std::cmp::Reverse;
use std::sync::Arc;

use ledger::LedgerError;
use openstack::form::parse_moment;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use super::show::moment_without_zone;
use super::version::Version;
use super::{Call, known_parameters, next_page, version_of};
use crate::rows::{Migration, names, stored_rows};

/// From here on there are pages, and unknown parameters are refused.
const PAGES: Version = Version(59);
const PAGE_MAX: usize = 1000;
/// Migrations that one request reads.
const READ_MAX: usize = 100_000;
/// Each parameter with its first microversion.
const PARAMETERS: [(&str, u16); 13] = [
    ("reasons", 1),
    ("hidden", 1),
    ("host", 1),
    ("instance_uuid", 1),
    ("migration_type", 1),
    ("source_compute", 1),
    ("status", 1),
    ("limit", 59),
    ("marker", 59),
    ("changes-since", 59),
    ("changes-before", 66),
    ("user_id", 80),
    ("project_id", 80),
];

pub(super) async fn list(call: Arc<Call>) -> Result<Answer, Refusal> {
    call.allow(&Target::default())?;
    let version = version_of(&call);
    let known = PARAMETERS.iter().filter(|(_, first)| version.0 >= *first);
    let known: Vec<&str> = known.map(|(name, _)| *name).collect();
    known_parameters(&call, PAGES, &known)?;
    let server = call.filter("instance_uuid").and_then(|id| id.parse().ok());
    let prefix = server.map_or_else(|| names::MIGRATIONS.to_vec(), names::migrations);
    let rows = stored_rows(&call.service.ledger.all(&prefix, READ_MAX).await?).map_err(LedgerError::from)?;
    if rows.len() == READ_MAX {
        return Err(Refusal::BadRequest(
            "There are too many migrations to list. Filter by instance_uuid.".into(),
        ));
    }
    let mut list: Vec<Migration> = rows.into_iter().map(|stored| stored.row).collect();
    list.sort_by_key(|migration| Reverse((migration.created_ms, migration.number, migration.id)));
    let page = (version >= PAGES).then(|| call.page(PAGE_MAX, PAGE_MAX)).transpose()?;
    if let Some(marker) = page.as_ref().and_then(|page| page.marker.as_ref()) {
        let at = list.iter().position(|migration| marker.parse() == Ok(migration.id));
        list.drain(..=at.ok_or_else(|| Refusal::BadRequest(format!("Marker {marker} could not be found.")))?);
    }
    for name in known {
        if let Some(wanted) = call.filter(name) {
            filter(&mut list, name, wanted)?;
        }
    }
    let mut answer = json!({});
    if let Some(page) = page.filter(|page| list.len() > page.limit) {
        list.truncate(page.limit);
        if let Some(last) = list.last() {
            answer["migrations_links"] = next_page(&call, &last.id.to_string());
        }
    }
    // Only on request, because clients check responses against Nova's schema.
    let with_reason = |migration: &Migration| {
        let mut shown = show(migration, version);
        if call.filter("reasons").is_some() {
            shown["reason"] = json!(migration.reason);
        }
        shown
    };
    answer["migrations"] = list.iter().map(with_reason).collect();
    Ok(Answer::ok(answer))
}

fn filter(list: &mut Vec<Migration>, name: &str, wanted: &str) -> Result<(), Refusal> {
    let moment = parse_moment(wanted);
    if name.starts_with("changes-") && moment.is_none() {
        return Err(Refusal::invalid(name, "it is not a valid timestamp"));
    }
    list.retain(|migration| match name {
        "hidden" => openstack::fields::value::boolean_word(wanted) != Some(true),
        "host" => migration.source == wanted || migration.destination == wanted,
        "instance_uuid" => wanted.parse() == Ok(migration.server),
        "migration_type" => kind(migration) == wanted,
        "source_compute" => migration.source == wanted,
        "status" => json!(migration.status) == wanted,
        "changes-since" => Some(migration.updated_ms) >= moment,
        "changes-before" => Some(migration.updated_ms) <= moment,
        "user_id" => migration.user == wanted,
        "project_id" => migration.project == wanted,
        _ => true,
    });
    Ok(())
}

fn kind(migration: &Migration) -> &'static str {
    if migration.is_live {
        "live-migration"
    } else if migration.is_cold_migration {
        "migration"
    } else if migration.source == migration.destination {
        "resize"
    } else {
        "evacuation"
    }
}

pub(super) fn number(migration: &Migration) -> u32 {
    migration.id.as_fields().0 >> 1
}

pub(super) fn show(migration: &Migration, version: Version) -> Value {
    // Clients expect the integers of Nova's database.
    let mut shown = json!({
        "id": number(migration),
        "old_instance_type_id": migration.old_flavor.parse::<u32>().ok(),
        "new_instance_type_id": migration.new_flavor.parse::<u32>().ok(),
        "instance_uuid": migration.server,
        "status": migration.status,
        "source_compute": migration.source,
        "source_node": migration.source,
        "dest_compute": migration.destination,
        "dest_node": migration.destination,
        "dest_host": null,
        "created_at": moment_without_zone(migration.created_ms),
        "updated_at": moment_without_zone(migration.updated_ms),
    });
    for (first, field, value) in [
        (23, "migration_type", kind(migration)),
        (59, "uuid", &migration.id.to_string()),
        (80, "user_id", &migration.user),
        (80, "project_id", &migration.project),
    ] {
        if version.0 >= first {
            shown[field] = value.into();
        }
    }
    shown
}
