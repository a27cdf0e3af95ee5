//! Creates servers for RunInstances.

use std::collections::BTreeMap;

use network::{Nic, PortOptions};
use openstack::Refusal;
use serde_json::Value;
use uuid::Uuid;

use super::{Client, Instance};
use crate::api::{check, servers};
use crate::quota::Quota;
use crate::rows::{ClientToken, Ec2Settings, Image};
use crate::servers::{COUNT_MAX, Order, Origin};

/// A request for servers. Each is named `i-` and its id unless the request has a name, and none is created without a host.
pub struct Launch {
    /// Nova's `server` object, in which the name is optional.
    pub server: Value,
    /// With a token, the request fails if its servers exist.
    pub settings: Ec2Settings,
    /// The subnet of the only interface, in place of the object's `networks`.
    pub subnet: Option<Uuid>,
    /// Of that interface.
    pub first_port: PortOptions,
    /// The labels of new volumes, by device name.
    pub volumes: BTreeMap<String, VolumeLabels>,
    /// Those of the volumes that the image adds.
    pub other_volumes: VolumeLabels,
}

/// A request that has passed Nova's checks.
pub struct Prepared {
    order: Order,
    image: Image,
    origin: Origin,
    quota: Quota,
}

impl Prepared {
    /// What each volume of a server is created from, including those that the image adds.
    pub fn volume_sources(&self) -> Vec<volume::Source> {
        self.order.volumes.iter().map(|device| device.volume.source).collect()
    }
}

/// The name and metadata of a new volume.
#[derive(Clone, Default)]
pub struct VolumeLabels {
    /// Its name.
    pub name: Option<String>,
    /// Its metadata.
    pub metadata: volume::Metadata,
}

impl Client {
    /// The servers that a request with this token has created, deleted ones included. `count` is its largest number.
    pub async fn launched(&self, token: &ClientToken, count: usize) -> Result<Vec<Instance>, Refusal> {
        let servers = self.local.service.all_live_or_deleted(&self.ids(token, count)?).await?;
        Ok(servers.into_iter().map(|server| self.instance(server)).collect())
    }

    fn ids(&self, token: &ClientToken, count: usize) -> Result<Vec<Uuid>, Refusal> {
        let call = self.call("POST /v2.1/servers", Value::Null)?;
        let project = &call.project()?.id;
        Ok((0..count.min(COUNT_MAX))
            .map(|index| token.id("server", project, index))
            .collect())
    }

    /// Runs a launch with volumes while no other with this token runs, after undoing what a killed one had reserved.
    pub async fn in_turn<T>(&self, token: &ClientToken, launch: impl Future<Output = T>) -> Result<T, Refusal> {
        self.local
            .service
            .with_claim(&self.ids(token, COUNT_MAX)?, launch)
            .await
    }

    /// Authorizes and checks a request as Nova does. Nothing is stored.
    pub async fn prepare(&self, mut launch: Launch) -> Result<Prepared, Refusal> {
        let name = launch.server["name"]
            .as_str()
            .map(|name| check::name("name", &name.into()));
        // Nova would append a number to it, and refuse a name that is too long for that.
        launch.server["name"] = "-".into();
        let call = self.call("POST /v2.1/servers", serde_json::json!({ "server": launch.server }))?;
        call.service.require_upgraded().await?;
        let (read, image, origin, quota) = servers::prepare(&call, &[]).await?;
        let mut order = Order {
            name: name.transpose()?.unwrap_or_default(),
            ec2: Some(launch.settings),
            first_port: launch.first_port,
            ..read.order
        };
        if let Some(subnet) = launch.subnet {
            order.nics = vec![Nic::Subnet(subnet)];
        }
        for device in order.volumes.iter_mut().filter(|device| device.is_new) {
            let labels = launch
                .volumes
                .get(&device.device)
                .unwrap_or(&launch.other_volumes)
                .clone();
            volume::check_metadata_size(&labels.metadata)?;
            (device.volume.name, device.volume.metadata) = (labels.name, labels.metadata);
        }
        Ok(Prepared {
            order,
            image,
            origin,
            quota,
        })
    }

    /// Creates the servers. Without capacity for the smallest number, the refusal has the type `NoValidHost`.
    pub async fn launch(&self, prepared: Prepared) -> Result<Vec<Instance>, Refusal> {
        let Prepared {
            order,
            image,
            origin,
            quota,
        } = prepared;
        let servers = self.local.service.create(&order, &image, &origin, &quota).await?;
        Ok(servers.into_iter().map(|server| self.instance(server)).collect())
    }
}
