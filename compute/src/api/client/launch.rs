//! Creates servers for RunInstances.

use std::collections::BTreeMap;

use network::Nic;
use openstack::Refusal;
use serde_json::Value;
use uuid::Uuid;

use super::{Client, Instance};
use crate::api::servers;
use crate::rows::{ClientToken, Ec2Settings};
use crate::servers::COUNT_MAX;

/// A request for servers. Each is named `i-` and its id unless the request has a name, and none is created without a host.
pub struct Launch {
    /// Nova's `server` object, in which the name is optional.
    pub server: Value,
    /// With a token, the request fails if its servers exist.
    pub settings: Ec2Settings,
    /// The subnet of the only interface, in place of the object's `networks`.
    pub subnet: Option<Uuid>,
    /// The labels of new volumes, by device name.
    pub volumes: BTreeMap<String, VolumeLabels>,
}

/// The name and metadata of a new volume.
#[derive(Clone)]
pub struct VolumeLabels {
    /// Its name.
    pub name: Option<String>,
    /// Its metadata.
    pub metadata: volume::Metadata,
}

impl Client {
    /// The servers that a request with this token has created, deleted ones included. `count` is its largest number.
    pub async fn launched(&self, token: &ClientToken, count: usize) -> Result<Vec<Instance>, Refusal> {
        let call = self.call("POST /v2.1/servers", Value::Null)?;
        let project = &call.project()?.id;
        let ids: Vec<_> = (0..count.min(COUNT_MAX))
            .map(|index| token.id("server", project, index))
            .collect();
        Ok(call
            .service
            .all_live_or_deleted(&ids)
            .await?
            .into_iter()
            .map(Instance::of)
            .collect())
    }

    /// Creates servers. Without capacity for the smallest number, the refusal has the type `NoValidHost`.
    pub async fn launch(&self, mut launch: Launch) -> Result<Vec<Instance>, Refusal> {
        let name = launch.server["name"].as_str().map(str::to_owned);
        // Nova would append a number to it, and refuse a name that is too long for that.
        launch.server["name"] = "-".into();
        let call = self.call("POST /v2.1/servers", serde_json::json!({ "server": launch.server }))?;
        call.service.require_upgraded().await?;
        let (mut read, image, origin, quota) = servers::prepare(&call).await?;
        let order = &mut read.order;
        order.name = name
            .map(|name| crate::api::check::name("name", &name.into()))
            .transpose()?
            .unwrap_or_default();
        order.ec2 = Some(launch.settings);
        if let Some(subnet) = launch.subnet {
            order.nics = vec![Nic::Subnet(subnet)];
        }
        for device in order.volumes.iter_mut().filter(|device| device.is_new) {
            if let Some(VolumeLabels { name, metadata }) = launch.volumes.remove(&device.device) {
                volume::check_metadata_size(&metadata)?;
                (device.volume.name, device.volume.metadata) = (name, metadata);
            }
        }
        let servers = call.service.create(order, &image, &origin, &quota).await?;
        Ok(servers.into_iter().map(Instance::of).collect())
    }
}
