//! Limits, quota sets and the quota class `default`, which read and write identity's limits.

use http::StatusCode;
use openstack::fields::{self, JsonSchema};
use openstack::form::inner;
use openstack::{Answer, Refusal, Target};
use serde_json::{Value, json};

use super::fields::flag;
use super::listing::check_project_id;
use super::{Call, Reply};
use crate::quota::{DEFAULTS, GIGABYTES, SERVICE, SNAPSHOTS, VOLUMES};

/// No project has this id, so only the registered limits apply to it.
const NO_PROJECT: &str = "";

fn authorize<'a>(call: &Call, project: &'a str) -> Result<&'a str, Refusal> {
    call.allow(&Target::project(project))?;
    check_project_id(project)
}

fn respond(key: &str, id: &str, mut set: Value) -> Reply {
    set["id"] = json!(id);
    Ok(Answer::ok(json!({ key: set })))
}

pub(super) async fn limits(call: &Call) -> Reply {
    let project = match call.filter("project_id") {
        Some(project) => project,
        None => &call.project()?.id,
    };
    let quota = call.service.quota(authorize(call, project)?).await?;
    let mut absolute = json!({});
    for (resource, limit, used) in [
        (VOLUMES, "maxTotalVolumes", "totalVolumesUsed"),
        (SNAPSHOTS, "maxTotalSnapshots", "totalSnapshotsUsed"),
        (GIGABYTES, "maxTotalVolumeGigabytes", "totalGigabytesUsed"),
        ("backups", "maxTotalBackups", "totalBackupsUsed"),
        (
            "backup_gigabytes",
            "maxTotalBackupGigabytes",
            "totalBackupGigabytesUsed",
        ),
    ] {
        absolute[limit] = quota[resource].into();
        absolute[used] = call.service.used(project, resource).await?.into();
    }
    Ok(Answer::ok(json!({ "limits": { "rate": [], "absolute": absolute } })))
}

pub(super) async fn show(call: &Call) -> Reply {
    let project = authorize(call, call.parameter("id"))?;
    let quota = call.service.quota(project).await?;
    let mut set = json!(quota);
    if flag(call, "usage")? {
        for (resource, limit) in quota {
            let in_use = call.service.used(project, resource).await?;
            set[resource] = json!({ "limit": limit, "in_use": in_use, "reserved": 0 });
        }
    }
    respond("quota_set", project, set)
}

pub(super) async fn defaults(call: &Call) -> Reply {
    let project = authorize(call, call.parameter("id"))?;
    respond("quota_set", project, json!(call.service.quota(NO_PROJECT).await?))
}

/// Checks all limits of a request, then stores them for a project or as the defaults.
async fn store(call: &Call, key: &str, project: Option<&str>) -> Reply {
    let (service, id) = (&call.service, project.unwrap_or(NO_PROJECT));
    let mut limits = Vec::new();
    for (name, value) in inner(&call.body, key)? {
        if matches!(name.as_str(), "id" | "tenant_id" | "project_id" | "class_name") {
            continue;
        }
        let refuse = |why: &str| Refusal::invalid(name, why);
        let known = DEFAULTS.into_iter().find(|(known, _)| known == name);
        let known = known.ok_or_else(|| refuse("there is no such quota, and none per volume type"))?;
        let new = fields::quota::<JsonSchema>(name, value, known, 0)?;
        let used = service.used(id, new.resource).await?;
        let validate = call.flag_present("skip_validation") && !flag(call, "skip_validation")?;
        if validate && u64::try_from(new.limit).is_ok_and(|limit| limit < used) {
            return Err(refuse(&format!("it is below the {used} in use")));
        }
        limits.push(new);
    }
    service.identity.set_limits(SERVICE, project, &limits).await?;
    let quota = service.quota(id).await?;
    Ok(Answer::ok(json!({ key: quota })))
}

pub(super) async fn update(call: &Call) -> Reply {
    store(call, "quota_set", Some(authorize(call, call.parameter("id"))?)).await
}

pub(super) async fn reset(call: &Call) -> Reply {
    let project = authorize(call, call.parameter("id"))?;
    call.service.identity.reset_limits(SERVICE, project).await?;
    Ok(Answer::empty(StatusCode::OK))
}

pub(super) async fn show_class(call: &Call) -> Reply {
    respond(
        "quota_class_set",
        "default",
        json!(call.service.quota(NO_PROJECT).await?),
    )
}

pub(super) async fn update_class(call: &Call) -> Reply {
    store(call, "quota_class_set", None).await
}
