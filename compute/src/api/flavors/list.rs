//! Lists of flavors: filters, order and pages.

use std::cmp::Ordering;
use std::sync::Arc;

use openstack::fields::value::boolean_word;
use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::{brief, detailed, is_offered, is_visible, sees_all};
use crate::api::differences::{Kind, Object, as_of};
use crate::api::version::STRICT;
use crate::api::{Call, known_parameters, next_page, older, version_of};
use crate::flavor::catalog::{FLAVORS_MAX, FlavorRow};

const PARAMETERS: [&str; 7] = [
    "limit",
    "marker",
    "is_public",
    "minRam",
    "minDisk",
    "sort_key",
    "sort_dir",
];

pub(in crate::api) async fn briefly(call: Arc<Call>) -> Result<Answer, Refusal> {
    list(&call, Kind::BriefFlavor, brief).await
}

pub(in crate::api) async fn in_detail(call: Arc<Call>) -> Result<Answer, Refusal> {
    list(&call, Kind::Flavor, detailed).await
}

async fn list(call: &Call, kind: Kind, show: fn(&FlavorRow, &str) -> Object) -> Result<Answer, Refusal> {
    known_parameters(call, STRICT, &PARAMETERS)?;
    let (catalog, _) = call.service.flavors().await?;
    let mut rows: Vec<_> = catalog.into_values().filter(|row| is_visible(call, row)).collect();
    rows.sort_by(order(call.filter("sort_key").unwrap_or_default())?);
    match call.filter("sort_dir").unwrap_or_default() {
        "" | "asc" => {}
        "desc" => rows.reverse(),
        _ => return Err(Refusal::invalid("sort_dir", "it must be asc or desc")),
    }
    let page = call.page(FLAVORS_MAX, FLAVORS_MAX)?;
    if let Some(marker) = &page.marker {
        let at = rows.iter().position(|row| row.flavor.id == marker.as_str());
        rows.drain(..=at.ok_or_else(|| Refusal::BadRequest(format!("marker [{marker}] not found")))?);
    }
    rows.retain(filter(call)?);
    let has_more = rows.len() > page.limit;
    rows.truncate(page.limit);
    let (version, older) = (version_of(call), older(call));
    let shown = rows
        .iter()
        .map(|row| as_of(version, kind, show(row, &call.base), &older));
    let mut document = json!({ "flavors": shown.collect::<Value>() });
    if let Some(last) = rows.last().filter(|_| has_more) {
        document["flavors_links"] = next_page(call, &last.flavor.id);
    }
    Ok(Answer::ok(document))
}

fn filter(call: &Call) -> Result<impl Fn(&FlavorRow) -> bool, Refusal> {
    let least = |name: &str| match call.filter(name) {
        None => Ok(0),
        Some(text) => text.parse().map_err(|_| Refusal::invalid(name, "it must be a number")),
    };
    let (memory_mib, disk_gib) = (least("minRam")?, least("minDisk")?);
    let public = match call.filter("is_public") {
        None => Some(true),
        Some(text) if text.eq_ignore_ascii_case("none") => None,
        Some(text) if boolean_word(text).is_some() || !sees_all(call) => boolean_word(text),
        Some(_) => return Err(Refusal::invalid("is_public", "it must be true, false or none")),
    };
    Ok(move |row: &FlavorRow| {
        // As in Nova, the public list includes the private flavors of the caller's project.
        let is_listed = public.is_none_or(|public| if public { is_offered(call, row) } else { !row.is_public });
        is_listed && row.flavor.memory_mib >= memory_mib && row.flavor.disk_gib >= disk_gib
    })
}

/// Flavors that compare equal stay in the order of their ids.
fn order(key: &str) -> Result<fn(&FlavorRow, &FlavorRow) -> Ordering, Refusal> {
    Ok(match key {
        "" | "flavorid" | "disabled" | "vcpu_weight" => |_, _| Ordering::Equal,
        "id" | "created_at" => |a, b| a.created_ms.cmp(&b.created_ms),
        "updated_at" => |a, b| a.updated_ms.cmp(&b.updated_ms),
        "name" => |a, b| a.flavor.name.cmp(&b.flavor.name),
        "description" => |a, b| a.description.cmp(&b.description),
        "vcpus" => |a, b| a.flavor.vcpus.cmp(&b.flavor.vcpus),
        "memory_mb" => |a, b| a.flavor.memory_mib.cmp(&b.flavor.memory_mib),
        "root_gb" => |a, b| a.flavor.disk_gib.cmp(&b.flavor.disk_gib),
        "ephemeral_gb" => |a, b| a.flavor.ephemeral_gib.cmp(&b.flavor.ephemeral_gib),
        "swap" => |a, b| a.flavor.swap_mib.cmp(&b.flavor.swap_mib),
        "rxtx_factor" => |a, b| a.rxtx_factor.total_cmp(&b.rxtx_factor),
        "is_public" => |a, b| a.is_public.cmp(&b.is_public),
        _ => {
            return Err(Refusal::invalid(
                "sort_key",
                "use a key such as name, vcpus, memory_mb or root_gb",
            ));
        }
    })
}
