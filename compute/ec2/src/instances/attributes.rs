//! An instance's attributes and console output.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use compute::{Ec2Settings, Instance, Phase};
use openstack::Refusal;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{CODES, INSTANCE, items, one, wrong_state};
use crate::call::{Call, Facts};
use crate::catalog;
use crate::error::{Error, LIMIT, Result};
use crate::networks::{self, groups::GROUP, interfaces};
use crate::query::timestamp;
use crate::volumes::VOLUME;

/// A change of type is waited for, because clients start the instance next. They give up after 60 seconds.
const RESIZE_POLL: Duration = Duration::from_millis(100);
const RESIZE_POLLS_MAX: usize = 450;
/// Attributes that have one value here.
const CONSTANTS: [(&str, &str); 5] = [
    ("InstanceInitiatedShutdownBehavior.Value", "stop"),
    ("DisableApiStop.Value", "false"),
    ("EbsOptimized.Value", "false"),
    ("EnaSupport.Value", "false"),
    ("SourceDestCheck.Value", "true"),
];

pub(crate) async fn console_output(call: &Call<'_>) -> Result<Value> {
    // It is always the latest.
    call.params.flag("Latest")?;
    let instance = one(call, INSTANCE.take(call, "InstanceId")?).await?;
    call.proceed()?;
    let body = json!({ "os-getConsoleOutput": {} });
    let output = match call
        .compute
        .send("POST /v2.1/servers/{server_id}/action", &[instance.id], body)
        .await
    {
        // It has not started yet, or is gone.
        Err(Refusal::NotFound(_)) => None,
        response => response.map_err(Error::rename(CODES))?["output"]
            .as_str()
            .map(|text| STANDARD.encode(text)),
    };
    Ok(json!({ "instanceId": INSTANCE.id(instance.id), "timestamp": timestamp(call.now_ms()), "output": output }))
}

pub(crate) async fn describe(call: &Call<'_>) -> Result<Value> {
    let name = call.params.required("Attribute")?;
    let instance = one(call, INSTANCE.take(call, "InstanceId")?).await?;
    if name == "userData" {
        call.require_role(openstack::Action::ComputeWriteServer)?;
    }
    call.proceed()?;
    let shown = items(call, std::slice::from_ref(&instance)).await?.pop();
    let shown = shown.map(|item| item.document).unwrap_or_default();
    let attribute = match name.as_str() {
        "blockDeviceMapping" | "groupSet" => shown[&name].clone(),
        "instanceType" | "rootDeviceName" | "sourceDestCheck" | "ebsOptimized" => json!({ "value": shown[&name] }),
        "disableApiTermination" => json!({ "value": instance.settings.is_protected }),
        "disableApiStop" => json!({ "value": false }),
        "instanceInitiatedShutdownBehavior" => json!({ "value": "stop" }),
        "userData" if instance.phase == Phase::Terminated => json!({}),
        "userData" => json!({ "value": call.compute.user_data(instance.id).await.map_err(Error::rename(CODES))? }),
        _ => {
            return Err(Error::invalid(format!(
                "Halo does not support the attribute {name:.100}."
            )));
        }
    };
    Ok(json!({ "instanceId": INSTANCE.id(instance.id), name: attribute }))
}

enum Change {
    Type(String),
    Protection(bool),
    Groups(Vec<Uuid>),
    /// Each volume, and whether it is deleted with the instance.
    Disks(Vec<(Uuid, bool)>),
    Nothing,
}

/// A request changes one attribute, as `Name.Value=…` or as `Attribute=name&Value=…`.
fn read(call: &Call<'_>, instance: &Instance) -> Result<Change> {
    let params = &call.params;
    if let Some(name) = params.text("Attribute") {
        let (first, rest) = name.split_at_checked(1).unwrap_or_default();
        params.rename("Value", &format!("{}{rest}.Value", first.to_ascii_uppercase()));
    }
    if params.raw("UserData.Value").is_some() {
        return Err(Error::unsupported(
            "User data cannot change. Create a new instance; with OpenTofu, set user_data_replace_on_change.",
        ));
    }
    let (groups, mut disks) = (GROUP.take_all(params, "GroupId")?, Vec::new());
    for mapping in params.items("BlockDeviceMapping")? {
        let (device, volume) = (mapping.required("DeviceName")?, mapping.text("Ebs.VolumeId"));
        let is_named = |disk: &&compute::Disk| {
            disk.device == device && volume.as_ref().is_none_or(|id| *id == VOLUME.id(disk.volume))
        };
        let unknown = || {
            Error::new(
                "InvalidInstanceAttributeValue",
                format!("The instance has no such volume at {device:.100}."),
            )
        };
        let disk = instance.disks.iter().find(is_named).ok_or_else(unknown)?;
        let is_deleted = mapping.flag("Ebs.DeleteOnTermination")?;
        disks.push((
            disk.volume,
            is_deleted.ok_or_else(|| mapping.missing("Ebs.DeleteOnTermination"))?,
        ));
    }
    let changes = [
        params.text("InstanceType.Value").map(Change::Type),
        params.flag("DisableApiTermination.Value")?.map(Change::Protection),
        (!groups.is_empty()).then_some(Change::Groups(groups)),
        (!disks.is_empty()).then_some(Change::Disks(disks)),
        params.only(&CONSTANTS)?.then_some(Change::Nothing),
    ];
    params.finish()?;
    let mut changes = changes.into_iter().flatten();
    match (changes.next(), changes.next()) {
        (Some(change), None) => Ok(change),
        _ => Err(Error::combination("Give exactly one attribute to change.")),
    }
}

pub(crate) async fn modify(call: &Call<'_>) -> Result<Value> {
    let instance = one(call, INSTANCE.take(call, "InstanceId")?).await?;
    let change = read(call, &instance)?;
    if instance.phase == Phase::Terminated {
        return Err(wrong_state(&instance, "be changed"));
    }
    match change {
        Change::Type(name) => change_type(call, &instance, &name).await?,
        Change::Groups(groups) => {
            let ports: Vec<_> = networks::current(call)
                .await?
                .ports_of(instance.id)
                .iter()
                .map(|port| port.base.id)
                .collect();
            let [port] = ports[..] else {
                let message =
                    "The instance does not have exactly one network interface. Use ModifyNetworkInterfaceAttribute.";
                return Err(Error::new("InvalidInstanceID", message));
            };
            call.resource(&networks::INTERFACES, port).await?;
            interfaces::set_groups(call, port, &groups).await?;
        }
        Change::Protection(is_protected) => {
            call.proceed()?;
            let edit = |_: &mut String, settings: &mut Ec2Settings| {
                settings.is_protected = is_protected;
                Ok(())
            };
            call.compute
                .edit(instance.id, edit)
                .await
                .map_err(Error::rename(CODES))?;
        }
        Change::Disks(disks) => {
            for (volume, _) in &disks {
                call.resource(&crate::volumes::Volumes, *volume).await?;
            }
            call.proceed()?;
            for (volume, is_deleted) in disks {
                let route = "PUT /v2.1/servers/{server_id}/os-volume_attachments/{volume_id}";
                let body = json!({ "volumeAttachment": { "volumeId": volume, "delete_on_termination": is_deleted } });
                call.compute
                    .send(route, &[instance.id, volume], body)
                    .await
                    .map_err(Error::rename(CODES))?;
            }
        }
        Change::Nothing => call.proceed()?,
    }
    Ok(json!({ "return": true }))
}

/// A client that repeats the request after a timeout waits for the same resize.
async fn change_type(call: &Call<'_>, instance: &Instance, name: &str) -> Result {
    // A policy that limits the types of new instances must also hold for the type that this one gets.
    let facts = Facts {
        resource_tags: Some(&super::tags_of(instance)),
        instance_type: Some(name),
        ..Facts::default()
    };
    call.authorize(&INSTANCE, &INSTANCE.id(instance.id), facts)?;
    let flavor = catalog::flavor(call, name).await?;
    call.proceed()?;
    if instance.phase != Phase::Stopped {
        return Err(wrong_state(instance, "change its type. Stop it first"));
    }
    let current = async || {
        let now = call.compute.find(&[instance.id]).await?.pop();
        now.ok_or_else(|| INSTANCE.missing(&INSTANCE.id(instance.id)))
    };
    let is_wanted = |instance: &Instance| instance.next_flavor.as_ref().unwrap_or(&instance.flavor) == name;
    let begun = match (is_wanted(instance), &instance.next_flavor, instance.task) {
        (false, ..) => call.compute.resize(instance.id, &flavor.id).await,
        // The host has failed to confirm it.
        (true, Some(_), None) => {
            let (route, body) = (
                "POST /v2.1/servers/{server_id}/action",
                json!({ "confirmResize": null }),
            );
            call.compute.send(route, &[instance.id], body).await.map(drop)
        }
        (true, ..) => Ok(()),
    };
    // Another request may have begun the same change.
    if begun.is_err() && !is_wanted(&current().await?) {
        begun
            .map_err(Error::rename(CODES))
            .map_err(Error::rename(&[(LIMIT, "InstanceLimitExceeded")]))?;
    }
    for _ in 0..RESIZE_POLLS_MAX {
        match current().await? {
            now if now.next_flavor.is_none() && now.flavor == name => return Ok(()),
            now if now.next_flavor.is_some() && now.task.is_some() => tokio::time::sleep(RESIZE_POLL).await,
            now => {
                let message = format!(
                    "The resize failed. See `openstack server event list {}`, and repeat the request.",
                    now.id
                );
                return Err(Error::new(super::WRONG_STATE, message));
            }
        }
    }
    Err(Error::new(
        "Unavailable",
        "The instance's host is still resizing it. Repeat the request to wait for it.",
    )
    .with_status(503))
}
