//! RunInstances: builds the request that Nova would get.

use std::net::IpAddr;

use compute::{COUNT_MAX, Client, ClientToken, Ec2Settings, Instance, Launch};
use network::PortOptions;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{INSTANCE, Instances, items, mappings, reservation};
use crate::call::{Call, Facts, check_repeat};
use crate::error::{Error, LIMIT, Result};
use crate::images::{IMAGE, Images};
use crate::networks::groups::{self, GROUP};
use crate::networks::interfaces::INTERFACE;
use crate::networks::vpcs::SUBNET;
use crate::networks::{self, GROUPS, INTERFACES, SUBNETS};
use crate::query::Item;
use crate::tags::{self, Tags};
use crate::volumes::snapshots::Snapshots;
use crate::volumes::{self, VOLUME, Volumes};
use crate::{catalog, key_pairs};

/// As in EC2.
const DEFAULT_TYPE: &str = "m1.small";
/// Options that clients send with their default.
const CONSTANTS: [(&str, &str); 23] = [
    ("CpuOptions.AmdSevSnp", "disabled"),
    ("CpuOptions.ThreadsPerCore", "1"),
    ("InstanceMarketOptions.MarketType", "on-demand"),
    ("NetworkPerformanceOptions.BandwidthWeighting", "default"),
    ("Placement.Affinity", "default"),
    ("Placement.PartitionNumber", "0"),
    ("MetadataOptions.HttpPutResponseHopLimit", "1"),
    ("EnablePrimaryIpv6", "false"),
    ("MetadataOptions.HttpEndpoint", "enabled"),
    ("MetadataOptions.HttpProtocolIpv6", "disabled"),
    ("MetadataOptions.HttpTokens", "optional"),
    ("MetadataOptions.InstanceMetadataTags", "disabled"),
    ("MaintenanceOptions.AutoRecovery", "disabled"),
    ("PrivateDnsNameOptions.EnableResourceNameDnsARecord", "false"),
    ("PrivateDnsNameOptions.EnableResourceNameDnsAAAARecord", "false"),
    ("DisableApiStop", "false"),
    ("EbsOptimized", "false"),
    ("EnclaveOptions.Enabled", "false"),
    ("HibernationOptions.Configured", "false"),
    ("InstanceInitiatedShutdownBehavior", "stop"),
    ("Ipv6AddressCount", "0"),
    ("Monitoring.Enabled", "false"),
    ("Placement.Tenancy", "default"),
];

/// The same for an interface.
const OF_INTERFACES: [(&str, &str); 12] = [
    ("AssociateCarrierIpAddress", "false"),
    ("DeviceIndex", "0"),
    ("EnaSrdSpecification.EnaSrdEnabled", "false"),
    ("EnaSrdSpecification.EnaSrdUdpSpecification.EnaSrdUdpEnabled", "false"),
    ("InterfaceType", "interface"),
    ("Ipv4PrefixCount", "0"),
    ("Ipv6AddressCount", "0"),
    ("Ipv6PrefixCount", "0"),
    ("NetworkCardIndex", "0"),
    ("PrimaryIpv6", "false"),
    ("PrivateIpAddresses.1.Primary", "true"),
    ("SecondaryPrivateIpAddressCount", "0"),
];

pub(crate) async fn run(call: &Call<'_>) -> Result<Value> {
    let (params, token) = (&call.params, call.client_token()?);
    let least = params
        .number("MinCount", 1..=COUNT_MAX)?
        .ok_or_else(|| params.missing("MinCount"))?;
    let most = params
        .number("MaxCount", least..=usize::from(u16::MAX))?
        .ok_or_else(|| params.missing("MaxCount"))?;
    let instance_type = params.text("InstanceType").unwrap_or_else(|| DEFAULT_TYPE.to_owned());
    let [mut tags, volume_tags, port_tags] = tags::specified(call, [&Instances, &Volumes, &INTERFACES])?;
    let facts = Facts {
        instance_type: Some(&instance_type),
        ..Facts::default()
    };
    call.authorize_new(&INSTANCE, "*", &tags, facts)?;

    // A repeat must succeed even if the image or key pair has been deleted since.
    if let Some(instances) = earlier(call, token.as_ref(), most).await? {
        params.discard();
        call.proceed()?;
        return respond(call, &instances).await;
    }

    params.only(&CONSTANTS)?;
    // OpenTofu adds this for types named like t3.micro. No vCPU is ever throttled, which meets either value.
    params.text("CreditSpecification.CpuCredits");
    // There are no capacity reservations, so the two preferences are the same.
    const PREFERENCE: &str = "CapacityReservationSpecification.CapacityReservationPreference";
    if params
        .text(PREFERENCE)
        .is_some_and(|value| value != "open" && value != "none")
    {
        return Err(Error::unsupported("Halo has no capacity reservations."));
    }
    let image_id = IMAGE.take(call, "ImageId")?;
    let image = call.resource(&Images, image_id).await?;
    if image.document["imageState"] != "available" {
        return Err(Error::new(
            "InvalidAMIID.Unavailable",
            format!("The image {} is not available.", image.id),
        ));
    }
    let mappings = mappings::read(call, &image, &volume_tags).await?;
    let flavor = catalog::flavor(call, &instance_type).await?;
    params.only(&[("CpuOptions.CoreCount", &flavor.vcpus.to_string())])?;
    let mut server = json!({
        "imageRef": image_id,
        "flavorRef": flavor.id,
        "min_count": least,
        "max_count": most.min(COUNT_MAX),
        "block_device_mapping_v2": mappings.list,
    });
    let key = params.text("KeyName");
    if let Some(name) = &key {
        key_pairs::named(call, name).await?;
    }
    params.rename("Placement.AvailabilityZoneId", "Placement.AvailabilityZone");
    let zone = params.text("Placement.AvailabilityZone");
    if let Some(zone) = &zone {
        catalog::check_zone(call, zone).await?;
    }
    let name = tags::take_name(&mut tags, Client::is_name);
    for (field, value) in [
        ("name", name),
        ("key_name", key),
        ("availability_zone", zone),
        ("user_data", params.text("UserData")),
    ] {
        if let Some(value) = value {
            server[field] = value.into();
        }
    }
    let has_volumes = !server["block_device_mapping_v2"][0].is_null()
        || image.document["blockDeviceMapping"][0]["ebs"]["snapshotId"].is_string();
    let mut first_port = PortOptions::default();
    let launch = Launch {
        subnet: connect(call, &mut server, &port_tags, &mut first_port).await?,
        first_port,
        server,
        volumes: mappings.labels,
        other_volumes: volumes::labels(volume_tags.clone(), None),
        settings: Ec2Settings {
            tags,
            is_protected: params.flag("DisableApiTermination")? == Some(true),
            token: token.clone(),
            image: Some(image_id),
        },
    };
    let created = async {
        let prepared = call.compute.prepare(launch).await.map_err(explain)?;
        // Nova decides what the image's mappings mean, so its result is what gets authorized.
        for source in prepared.volume_sources() {
            call.authorize_new(&VOLUME, "*", &volume_tags, Facts::default())?;
            if let volume::Source::Snapshot(id) = source {
                call.resource(&Snapshots, id).await?;
            }
        }
        call.proceed()?;
        call.compute.launch(prepared).await.map_err(explain)
    };
    let created = match token.as_ref().filter(|_| has_volumes && !call.is_dry_run) {
        Some(token) => {
            let unless_done = async {
                match earlier(call, Some(token), most).await? {
                    Some(instances) => Ok(instances),
                    None => created.await,
                }
            };
            call.compute.in_turn(token, unless_done).await?
        }
        None => created.await,
    };
    let instances = match created {
        Ok(instances) => instances,
        // Another process may have run the same request meanwhile, and taken the quota or the address.
        Err(error) => earlier(call, token.as_ref(), most).await?.ok_or(error)?,
    };
    call.proceed()?;
    respond(call, &instances).await
}

fn explain(refusal: openstack::Refusal) -> Error {
    // Cinder's quota errors begin with their name.
    let code = if refusal.to_string().starts_with("Volume") {
        "VolumeLimitExceeded"
    } else {
        "InstanceLimitExceeded"
    };
    Error::rename(&[(LIMIT, code)])(refusal)
}

/// The instances of an earlier request with the same token.
async fn earlier(call: &Call<'_>, token: Option<&ClientToken>, most: usize) -> Result<Option<Vec<Instance>>> {
    let Some(token) = token else { return Ok(None) };
    let instances = call.compute.launched(token, most).await?;
    let Some(first) = instances.first() else {
        return Ok(None);
    };
    check_repeat(token, first.settings.token.as_ref().map(|first| first.digest.as_str()))?;
    Ok(Some(instances))
}

async fn respond(call: &Call<'_>, instances: &[Instance]) -> Result<Value> {
    for instance in instances {
        call.created(&INSTANCE, instance.id);
    }
    Ok(reservation(
        call,
        items(call, instances)
            .await?
            .into_iter()
            .map(Item::into_document)
            .collect(),
    ))
}

/// Authorizes the instance's interface, subnet and groups, and adds them to `server`. Returns a subnet that Nova's request
/// cannot name.
async fn connect(call: &Call<'_>, server: &mut Value, tags: &Tags, options: &mut PortOptions) -> Result<Option<Uuid>> {
    let interfaces = call.params.items("NetworkInterface")?;
    let given = match &interfaces[..] {
        [] => &call.params,
        [only] => only,
        _ => {
            return Err(Error::unsupported(
                "An instance starts with one network interface. Add more with `openstack server add network`.",
            ));
        }
    };
    given.only(&OF_INTERFACES)?;
    if let Some(id) = given.text("NetworkInterfaceId") {
        given.only(&[("DeleteOnTermination", "false"), ("AssociatePublicIpAddress", "false")])?;
        if !tags.is_empty() {
            return Err(Error::combination(
                "An existing interface keeps its tags. Use CreateTags.",
            ));
        }
        let port = INTERFACE.parse(&id)?;
        let interface = call.resource(&INTERFACES, port).await?.document;
        call.resource(
            &SUBNETS,
            SUBNET.parse(interface["subnetId"].as_str().unwrap_or_default())?,
        )
        .await?;
        for group in interface["groupSet"].as_array().into_iter().flatten() {
            call.resource(&GROUPS, GROUP.parse(group["groupId"].as_str().unwrap_or_default())?)
                .await?;
        }
        server["networks"] = json!([{ "port": port }]);
        return Ok(None);
    }
    given.only(&[("DeleteOnTermination", "true")])?;
    let has_floating_ip = given.flag("AssociatePublicIpAddress")? == Some(true);
    let facts = Facts {
        has_public_ip: Some(has_floating_ip),
        ..Facts::default()
    };
    call.authorize_new(&INTERFACE, "*", tags, facts)?;
    let mut tags = tags.clone();
    *options = PortOptions {
        name: tags::take_name(&mut tags, |_| true).unwrap_or_default(),
        tags: networks::labels::new(&tags),
        description: given.text("Description").unwrap_or_default(),
        has_floating_ip,
    };

    let state = networks::current(call).await?;
    let mut groups = GROUP.take_all(given, "SecurityGroupId")?;
    let mut names = call.params.list("SecurityGroup")?;
    if groups.is_empty() && names.is_empty() && state.has_defaults(call.project) {
        names.push("default".to_owned());
    }
    for name in names {
        groups.push(groups::by_name(call, &state, &name)?);
    }
    for id in &groups {
        networks::authorized::<network::rows::Group>(call, &state, *id)?;
    }
    if groups.is_empty() {
        call.authorize(&GROUP, "*", Facts::default())?;
    }
    server["security_groups"] = groups.iter().map(|id| json!({ "name": id })).collect();

    given.rename("PrivateIpAddresses.1.PrivateIpAddress", "PrivateIpAddress");
    let address = given.parsed::<IpAddr>("PrivateIpAddress", "an IPv4 address")?;
    let subnet = match given.text("SubnetId") {
        Some(id) => Some(SUBNET.parse(&id)?),
        None => networks::vpcs::default_subnet(call, &state),
    };
    server["networks"] = "auto".into();
    let Some(subnet) = subnet else {
        call.authorize(&SUBNET, "*", Facts::default())?;
        return match address {
            Some(_) => Err(Error::combination("PrivateIpAddress needs a SubnetId.")),
            None => Ok(None),
        };
    };
    call.resource(&SUBNETS, subnet).await?;
    let row = state
        .get::<network::rows::Subnet>(subnet)
        .ok_or_else(|| SUBNET.missing(&SUBNET.id(subnet)))?;
    match address {
        Some(address) if !row.cidr.contains(address) => {
            Err(Error::invalid(format!("{address} is not in the subnet {}.", row.cidr)))
        }
        Some(address) => {
            server["networks"] = json!([{ "uuid": row.network, "fixed_ip": address }]);
            Ok(None)
        }
        None => Ok(Some(subnet)),
    }
}
