//! `halo admin device drain | replace`. A process of release 0.2 lacks their endpoints, and is served through the older ones.

use std::time::Duration;

use anyhow::ensure;
use halo_cli::admin_client::AdminClient;
use ids::DeviceId;
use ring::Builder;

use super::responses::is_unsupported;
use super::ring_builders::RemoteRings;
use crate::api::model::DoneLine;
use crate::api::recovery::Failed;
use crate::ring_change::model::{ChangePlan, Replacement};
use crate::ring_change::{RingSource, drain_device};

/// Balancing large rings, or opening a disk, takes minutes at worst.
const RESPONSE_MAX: Duration = Duration::from_secs(300);

pub(super) async fn drain(source: &RemoteRings<'_>, device: u32) -> anyhow::Result<ChangePlan> {
    let mut request = source.options.clone();
    for policy in source.policies().await? {
        let is_meant = request
            .policy
            .as_ref()
            .is_none_or(|name| policy.name.eq_ignore_ascii_case(name));
        if is_meant && source.builder_file(policy.id)?.is_some() {
            let contents = source
                .builder(policy.id)?
                .map(|builder| hex::encode(builder.to_bytes()));
            request.builders.insert(policy.id, contents);
        }
    }
    let path = format!("/v1/devices/{device}/drain");
    let mut plan: ChangePlan = match source.client.post_within(&path, &request, RESPONSE_MAX).await {
        Err(error) if is_unsupported(&error) => return drain_device(source, DeviceId(device)).await,
        response => response?,
    };
    for (policy, contents) in std::mem::take(&mut plan.builders) {
        source.keep(policy, &Builder::from_bytes(&hex::decode(contents)?)?)?;
    }
    Ok(plan)
}

pub(super) async fn replace(client: &AdminClient, device: u32, request: &Replacement) -> anyhow::Result<ChangePlan> {
    let path = format!("/v1/devices/{device}");
    match client
        .post_within(&format!("{path}/replace"), request, RESPONSE_MAX)
        .await
    {
        Err(error) if is_unsupported(&error) => {
            ensure!(
                !request.dry_run && request.plan.is_none(),
                "the process runs an earlier release without --dry-run and --plan: upgrade it first"
            );
            let DoneLine { done } = client
                .post(&format!("{path}/failed"), &Failed { failed: false })
                .await?;
            Ok(ChangePlan {
                done,
                ..ChangePlan::default()
            })
        }
        response => Ok(response?),
    }
}
