//! A project's usage and limit for each resource.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Map, json};

use super::Call;
use crate::quota::Resource;

/// What clients are told where there is no limit.
const NO_LIMIT: i64 = -1;

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let (service, project) = (&call.service, &call.project()?.id);
    let limits = service.limits(project).await?;
    let mut usage = Map::new();
    for resource in Resource::ALL {
        let used = service.used(project, resource).await? / resource.unit();
        let limit = limits
            .of(resource)
            .map_or(json!(NO_LIMIT), |limit| json!(limit / resource.unit()));
        usage.insert(resource.name().to_owned(), json!({ "usage": used, "limit": limit }));
    }
    Ok(Answer::ok(json!({ "usage": usage })))
}
