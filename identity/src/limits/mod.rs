//! A project's quota for a service: its own limit, or else the registered default.
//!
//! Every request reads the limits from this process's copy of the records, so a change takes effect everywhere within the copies'
//! staleness bound.

mod change;

pub use change::NewLimit;
pub(crate) use change::copy;

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::error::IdentityError;
use crate::names;
use crate::row::{LIMITS, REGISTERED_LIMITS, SERVICES};
use crate::service::Identity;

/// A service of the catalog.
#[derive(Deserialize)]
struct Service {
    #[serde(rename = "type")]
    kind: String,
}

/// What is registered for everybody. A negative number is no limit.
#[derive(Deserialize)]
struct Registered {
    service_id: String,
    #[serde(default)]
    region_id: Option<String>,
    resource_name: String,
    default_limit: i64,
}

/// What one project has instead.
#[derive(Deserialize)]
struct Own {
    resource_limit: i64,
}

/// Within what a resource has one registered limit.
#[must_use]
pub fn registered_within(service: &str, region: &str) -> String {
    format!("{service}|{region}")
}

/// Within what a resource has one limit of a project or domain; the other one is empty.
#[must_use]
pub fn own_within(service: &str, region: &str, project: &str, domain: &str) -> String {
    format!("{service}|{region}|{project}|{domain}")
}

impl Identity {
    /// The limits of a project for the services of one type, by resource; `None` where it is said that there is none, and
    /// nothing where nothing is registered. Where several regions have one, the least counts.
    ///
    /// # Errors
    /// When a record cannot be read, or the cluster does not answer.
    pub async fn limits(&self, service: &str, project: &str) -> Result<BTreeMap<String, Option<u64>>, IdentityError> {
        let records = self.records();
        let services = records.scan::<Service>(SERVICES, "").await?;
        let is_asked = |id: &str| services.iter().any(|(known, one)| known == id && one.kind == service);
        let mut limits = BTreeMap::new();
        for (_, registered) in records.scan::<Registered>(REGISTERED_LIMITS, "").await? {
            if !is_asked(&registered.service_id) {
                continue;
            }
            let region = registered.region_id.as_deref().unwrap_or_default();
            let within = own_within(&registered.service_id, region, project, "");
            let own = match names::recent(records, LIMITS, &within, &registered.resource_name).await? {
                Some(id) => records.recent::<Own>(LIMITS, &id).await?,
                None => None,
            };
            let limit = own.map_or(registered.default_limit, |own| own.resource_limit);
            let least = limits.entry(registered.resource_name).or_insert(None);
            *least = [*least, u64::try_from(limit).ok()].into_iter().flatten().min();
        }
        Ok(limits)
    }
}
