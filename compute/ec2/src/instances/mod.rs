//! Nova's servers as instances.

pub(crate) mod attributes;
mod mappings;
pub(crate) mod power;
pub(crate) mod run;
pub(crate) mod status;

use async_trait::async_trait;
use compute::{Client, Disk, Ec2Settings, Instance, Phase};
use network::State;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::call::{Call, Facts};
use crate::catalog::ARCHITECTURE;
use crate::error::{Error, INVALID, MISSING, Result, STATE};
use crate::images::IMAGE;
use crate::kind::{self, Kind, Names};
use crate::networks::{self, interfaces};
use crate::query::{Batch, Item, Page, Source, timestamp};
use crate::tags::{self, TagChange, Tags};
use crate::volumes::VOLUME;

const BATCH: usize = 500;
pub(crate) const ROOT_DEVICE: &str = "/dev/vda";
pub(crate) const WRONG_STATE: &str = "IncorrectInstanceState";
/// EC2's codes for Nova's refusals about one server.
pub(crate) const CODES: &[(&str, &str)] = &[(STATE, WRONG_STATE), (MISSING, INSTANCE.not_found)];

pub(crate) const INSTANCE: Names = Names {
    kind: "instance",
    prefix: "i",
    not_found: "InvalidInstanceID.NotFound",
    malformed: "InvalidInstanceID.Malformed",
    ids: "InstanceId",
    set: "reservationSet",
    filters: &[
        ("instance-id", "instanceId"),
        ("instance-state-name", "instanceState.name"),
        ("instance-state-code", "instanceState.code"),
        ("instance-type", "instanceType"),
        ("image-id", "imageId"),
        ("key-name", "keyName"),
        ("availability-zone", "placement.availabilityZone"),
        ("architecture", "architecture"),
        ("client-token", "clientToken"),
        ("launch-index", "amiLaunchIndex"),
        ("launch-time", "launchTime"),
        ("owner-id", "_owner"),
        ("reservation-id", "_reservation"),
        ("root-device-name", "rootDeviceName"),
        ("root-device-type", "rootDeviceType"),
        ("virtualization-type", "virtualizationType"),
        ("vpc-id", "vpcId"),
        ("subnet-id", "subnetId"),
        ("ip-address", "ipAddress"),
        ("private-ip-address", "privateIpAddress"),
        ("private-dns-name", "privateDnsName"),
        ("dns-name", "dnsName"),
        ("tenancy", "placement.tenancy"),
        ("platform", "platform"),
        ("instance-lifecycle", "instanceLifecycle"),
        ("group-id", "groupSet.groupId"),
        ("group-name", "groupSet.groupName"),
        ("instance.group-id", "groupSet.groupId"),
        ("instance.group-name", "groupSet.groupName"),
        ("block-device-mapping.device-name", "blockDeviceMapping.deviceName"),
        ("block-device-mapping.volume-id", "blockDeviceMapping.ebs.volumeId"),
        ("block-device-mapping.status", "blockDeviceMapping.ebs.status"),
        (
            "block-device-mapping.delete-on-termination",
            "blockDeviceMapping.ebs.deleteOnTermination",
        ),
        (
            "network-interface.network-interface-id",
            "networkInterfaceSet.networkInterfaceId",
        ),
        ("network-interface.mac-address", "networkInterfaceSet.macAddress"),
        ("network-interface.subnet-id", "networkInterfaceSet.subnetId"),
        ("network-interface.vpc-id", "networkInterfaceSet.vpcId"),
        ("network-interface.group-id", "networkInterfaceSet.groupSet.groupId"),
        ("network-interface.group-name", "networkInterfaceSet.groupSet.groupName"),
        (
            "network-interface.association.public-ip",
            "networkInterfaceSet.association.publicIp",
        ),
        (
            "network-interface.addresses.private-ip-address",
            "networkInterfaceSet.privateIpAddressesSet.privateIpAddress",
        ),
    ],
};

pub(crate) struct Instances;

/// A server without the tag `Name` has its id for a name.
fn given_name(id: Uuid, name: &str) -> &str {
    if name == INSTANCE.id(id) { "" } else { name }
}

fn tags_of(instance: &Instance) -> Tags {
    tags::shown(given_name(instance.id, &instance.name), instance.settings.tags.clone())
}

fn state_name(phase: Phase) -> &'static str {
    match phase {
        Phase::Pending => "pending",
        Phase::Running => "running",
        Phase::ShuttingDown => "shutting-down",
        Phase::Terminated => "terminated",
        Phase::Stopping => "stopping",
        Phase::Stopped => "stopped",
    }
}

fn state(phase: Phase) -> Value {
    json!({ "code": phase as u8, "name": state_name(phase) })
}

pub(crate) fn wrong_state(instance: &Instance, purpose: &str) -> Error {
    let (id, state) = (INSTANCE.id(instance.id), state_name(instance.phase));
    Error::new(
        WRONG_STATE,
        format!("The instance {id} is {state}, so it cannot {purpose}."),
    )
}

fn root_device(instance: &Instance) -> Option<&str> {
    instance
        .disks
        .iter()
        .find(|disk| disk.is_root)
        .map(|disk| disk.device.as_str())
}

fn mapping(disk: &Disk) -> Value {
    json!({
        "deviceName": disk.device,
        "ebs": { "volumeId": VOLUME.id(disk.volume), "status": disk.status, "deleteOnTermination": disk.delete_on_termination },
    })
}

fn item(call: &Call<'_>, instance: &Instance, network: &State) -> Item {
    let (id, ports) = (INSTANCE.id(instance.id), network.ports_of(instance.id));
    let interfaces: Vec<_> = ports
        .iter()
        .map(|port| interfaces::document(call, port, network))
        .collect();
    let first = interfaces.first().unwrap_or(&Value::Null);
    let reason = match (&instance.fault, instance.state) {
        (Some(fault), _) => Some(json!({ "code": "Server.InternalError", "message": fault })),
        (None, state @ ("paused" | "suspended")) => {
            Some(json!({ "code": "Client.UserInitiatedShutdown", "message": format!("The VM is {state}.") }))
        }
        _ => None,
    };
    let mut document = json!({
        "_reservation": instance.reservation,
        "_owner": call.account,
        "_isHostUp": instance.is_host_up,
        "dnsName": "",
        "instanceId": id,
        "imageId": instance.image.map(|image| IMAGE.id(image)),
        "instanceType": instance.flavor,
        "instanceState": state(instance.phase),
        "stateReason": reason,
        "keyName": instance.key,
        "amiLaunchIndex": instance.index,
        "launchTime": timestamp(instance.created_ms),
        "clientToken": instance.settings.token.as_ref().map(|token| &token.text),
        "placement": { "availabilityZone": instance.zone, "tenancy": "default" },
        "monitoring": { "state": "disabled" },
        "architecture": ARCHITECTURE,
        "virtualizationType": "hvm",
        "ebsOptimized": false,
        "rootDeviceType": if root_device(instance).is_some() { "ebs" } else { "instance-store" },
        "rootDeviceName": root_device(instance),
        "privateDnsName": instance.hostname,
        "privateIpAddress": first["privateIpAddress"],
        "ipAddress": first["association"]["publicIp"],
        "vpcId": first["vpcId"],
        "subnetId": first["subnetId"],
        "sourceDestCheck": first["sourceDestCheck"],
        "groupSet": first["groupSet"].as_array().map_or(&[][..], Vec::as_slice),
    });
    document["blockDeviceMapping"] = instance.disks.iter().map(mapping).collect();
    document["networkInterfaceSet"] = Value::Array(interfaces);
    Item::new(id, tags_of(instance), document).at(instance.id)
}

async fn items(call: &Call<'_>, instances: &[Instance]) -> Result<Vec<Item>> {
    let network = networks::current(call).await?;
    Ok(instances
        .iter()
        .map(|instance| item(call, instance, &network))
        .collect())
}

/// Looks up and authorizes instances, including recently terminated ones.
pub(crate) async fn authorized(call: &Call<'_>, ids: &[Uuid]) -> Result<Vec<Instance>> {
    let mut found = call.compute.find(ids).await?.into_iter().peekable();
    let one = |id: &Uuid| {
        let (instance, text) = (found.next_if(|instance| instance.id == *id), INSTANCE.id(*id));
        let facts = Facts {
            resource_tags: Some(&instance.as_ref().map(tags_of).unwrap_or_default()),
            instance_type: instance.as_ref().map(|instance| instance.flavor.as_str()),
            ..Facts::default()
        };
        call.authorize(&INSTANCE, &text, facts)?;
        instance.ok_or_else(|| INSTANCE.missing(&text))
    };
    ids.iter().map(one).collect()
}

pub(crate) async fn one(call: &Call<'_>, id: Uuid) -> Result<Instance> {
    authorized(call, &[id])
        .await?
        .pop()
        .ok_or_else(|| INSTANCE.missing(&INSTANCE.id(id)))
}

#[async_trait]
impl Source for Instances {
    async fn batch(&self, call: &Call<'_>, after: Option<&str>) -> Result<Batch> {
        let listed = call.compute.list(after, BATCH).await;
        let (instances, next) = listed.map_err(Error::rename(&[(INVALID, Page::bad_token().code)]))?;
        Ok(Batch {
            items: items(call, &instances).await?,
            next: next.map(|id| id.to_string()),
        })
    }
}

#[async_trait]
impl Kind for Instances {
    fn names(&self) -> &'static Names {
        &INSTANCE
    }

    async fn find(&self, call: &Call<'_>, ids: &[Uuid]) -> Result<Vec<Item>> {
        items(call, &call.compute.find(ids).await?).await
    }

    fn check_taggable(&self, _: &Call<'_>, item: &Item) -> Result {
        match item.document["instanceState"] == state(Phase::Terminated) {
            true => Err(Error::new(
                WRONG_STATE,
                format!("The instance {} is terminated.", item.id),
            )),
            false => Ok(()),
        }
    }

    async fn change_tags(&self, call: &Call<'_>, item: &Item, change: &TagChange) -> Result {
        let id = INSTANCE.parse(&item.id)?;
        let edit = |name: &mut String, settings: &mut Ec2Settings| {
            let is_name = |name: &str| Client::is_name(name) && name != item.id;
            let new = change.apply_named(given_name(id, name), &mut settings.tags, is_name)?;
            *name = new.unwrap_or_else(|| item.id.clone());
            Ok(())
        };
        Ok(call.compute.edit(id, edit).await?)
    }
}

/// The instances of one request, which must not be empty.
fn reservation(call: &Call<'_>, mut instances: Vec<Value>) -> Value {
    instances.sort_by_key(|instance| instance["amiLaunchIndex"].as_u64());
    let id = instances.first().map(|instance| &instance["_reservation"]);
    let mut reservation = json!({ "reservationId": id, "ownerId": call.account, "groupSet": [] });
    reservation["instancesSet"] = Value::Array(instances);
    reservation
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let mut response = kind::describe(call, &Instances).await?;
    let mut groups: Vec<Vec<Value>> = Vec::new();
    for instance in response[INSTANCE.set]
        .as_array_mut()
        .map(std::mem::take)
        .unwrap_or_default()
    {
        match groups
            .last_mut()
            .filter(|group| group[0]["_reservation"] == instance["_reservation"])
        {
            Some(group) => group.push(instance),
            None => groups.push(vec![instance]),
        }
    }
    response[INSTANCE.set] = groups.into_iter().map(|group| reservation(call, group)).collect();
    Ok(response)
}
