//! Changes limits for the quota APIs of other services. The records are those of Keystone's own limit API.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Value, json};

use super::{Registered, Service, own_within, registered_within};
use crate::error::IdentityError;
use crate::model::Document;
use crate::names;
use crate::records::Records;
use crate::row::{LIMITS, PROJECTS, REGISTERED_LIMITS, SERVICES};
use crate::service::Identity;

/// A new limit for one resource. -1 means unlimited.
#[derive(Clone, Copy, Debug)]
pub struct NewLimit {
    /// The resource's name in identity.
    pub resource: &'static str,
    /// The limit.
    pub limit: i64,
    /// Registered for all projects if the resource has no registered limit yet, because a project's limit needs one.
    pub default: i64,
}

impl NewLimit {
    /// Reads a limit in Keystone's range from a JSON number or string.
    #[must_use]
    pub fn parse(value: &Value) -> Option<i64> {
        let limit = value.as_i64().or_else(|| value.as_str()?.parse().ok())?;
        (-1..=i32::MAX.into()).contains(&limit).then_some(limit)
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ProjectLimit {
    service_id: String,
    region_id: Option<String>,
    project_id: Option<String>,
    resource_name: String,
    resource_limit: i64,
}

impl Identity {
    /// Sets limits of a project, or the registered limits if there is none. They apply in every process on return.
    ///
    /// # Errors
    /// If the project or service does not exist, or the cluster does not respond. The call can be repeated.
    pub async fn set_limits(
        &self,
        service: &str,
        project: Option<&str>,
        limits: &[NewLimit],
    ) -> Result<(), IdentityError> {
        if let Some(project) = project {
            let found = self.records.peek::<Document>(PROJECTS, project).await?;
            found.ok_or(IdentityError::Invalid(
                "The project does not exist. Give its id, not its name.",
            ))?;
        }
        let services = self.service_ids(service).await?;
        let first = services.first().ok_or(IdentityError::Invalid(
            "This service is not in the catalog, so it cannot have limits. Add it with `openstack service create`.",
        ))?;
        let registered = self.records.list::<Registered>(REGISTERED_LIMITS, "").await?;
        for new in limits {
            // The smallest limit of all regions applies, so each one is changed.
            let mut scopes: Vec<_> = registered
                .iter()
                .filter(|(_, row)| row.resource_name == new.resource && services.contains(&row.service_id))
                .map(|(_, row)| (row.service_id.as_str(), row.region_id.as_deref()))
                .collect();
            if scopes.is_empty() {
                put_limit(&self.records, (first, None), None, new.resource, new.default).await?;
                scopes.push((first, None));
            }
            for scope in scopes {
                put_limit(&self.records, scope, project, new.resource, new.limit).await?;
            }
        }
        self.records.settle().await;
        Ok(())
    }

    /// Removes a project's own limits for a service.
    ///
    /// # Errors
    /// If the cluster does not respond. The call can be repeated.
    pub async fn reset_limits(&self, service: &str, project: &str) -> Result<(), IdentityError> {
        for (id, row) in self.project_limits(service).await? {
            if row.project_id.as_deref() == Some(project) {
                let within = own_within(&row.service_id, &row.region_id.unwrap_or_default(), project, "");
                self.records.remove(LIMITS, &id).await?;
                names::give_back(&self.records, LIMITS, &within, &row.resource_name, &id).await?;
            }
        }
        self.records.settle().await;
        Ok(())
    }

    /// The projects that have limits of their own for a service.
    ///
    /// # Errors
    /// If the cluster does not respond.
    pub async fn projects_with_limits(&self, service: &str) -> Result<BTreeSet<String>, IdentityError> {
        let mut projects = BTreeSet::new();
        for project in self
            .project_limits(service)
            .await?
            .into_iter()
            .filter_map(|(_, row)| row.project_id)
        {
            if self.records.peek::<Document>(PROJECTS, &project).await?.is_some() {
                projects.insert(project);
            }
        }
        Ok(projects)
    }

    async fn service_ids(&self, kind: &str) -> Result<Vec<String>, IdentityError> {
        let services = self.records.select(SERVICES, |row: &Service| row.kind == kind).await?;
        Ok(services.into_iter().map(|(id, _)| id).collect())
    }

    async fn project_limits(&self, service: &str) -> Result<Vec<(String, ProjectLimit)>, IdentityError> {
        let services = self.service_ids(service).await?;
        self.records
            .select(LIMITS, |row: &ProjectLimit| services.contains(&row.service_id))
            .await
    }
}

/// Gives a project the limits that another has of its own.
pub(crate) async fn copy(records: &Records, from: &str, to: &str) -> Result<(), IdentityError> {
    for (_, row) in records
        .select(LIMITS, |row: &ProjectLimit| row.project_id.as_deref() == Some(from))
        .await?
    {
        put_limit(
            records,
            (&row.service_id, row.region_id.as_deref()),
            Some(to),
            &row.resource_name,
            row.resource_limit,
        )
        .await?;
    }
    Ok(())
}

async fn put_limit(
    records: &Records,
    (service, region): (&str, Option<&str>),
    project: Option<&str>,
    resource: &str,
    limit: i64,
) -> Result<(), IdentityError> {
    let mut row = json!({ "service_id": service, "region_id": region, "resource_name": resource });
    let region = region.unwrap_or_default();
    let (table, within) = if let Some(project) = project {
        row["project_id"] = json!(project);
        row["domain_id"] = Value::Null;
        row["resource_limit"] = json!(limit);
        (LIMITS, own_within(service, region, project, ""))
    } else {
        row["default_limit"] = json!(limit);
        (REGISTERED_LIMITS, registered_within(service, region))
    };
    // With a derived id, concurrent and repeated requests write the same record.
    let derived = || blake3::hash(format!("{within}|{resource}").as_bytes()).to_hex()[..32].to_owned();
    let id = names::find(records, table, &within, resource)
        .await?
        .unwrap_or_else(derived);
    names::take(records, table, &within, resource, &id).await?;
    let before = records.get::<Document>(table, &id).await?;
    row["description"] = before
        .and_then(|(_, mut row)| row.remove("description"))
        .unwrap_or_default();
    records.put(table, &id, &row).await
}
