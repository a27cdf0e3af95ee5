//! What a cluster offers: its region, its availability zones, and its flavors as instance types.

use serde_json::{Value, json};

use crate::call::Call;
use crate::error::{Error, Result};
use crate::query::{FilterNames, Item, Page};
use crate::tags::Tags;

/// Hosts run no other guests.
pub(crate) const ARCHITECTURE: &str = "x86_64";

const REGION_FILTERS: FilterNames = &[
    ("region-name", "regionName"),
    ("endpoint", "regionEndpoint"),
    ("opt-in-status", "optInStatus"),
];
const ZONE_FILTERS: FilterNames = &[
    ("zone-name", "zoneName"),
    ("zone-id", "zoneId"),
    ("zone-type", "zoneType"),
    ("region-name", "regionName"),
    ("state", "zoneState"),
    ("opt-in-status", "optInStatus"),
];
const TYPE_FILTERS: FilterNames = &[
    ("instance-type", "instanceType"),
    ("current-generation", "currentGeneration"),
    ("vcpu-info.default-vcpus", "vCpuInfo.defaultVCpus"),
    ("memory-info.size-in-mib", "memoryInfo.sizeInMiB"),
    (
        "instance-storage-info.total-size-in-gb",
        "instanceStorageInfo.totalSizeInGB",
    ),
    (
        "processor-info.supported-architecture",
        "processorInfo.supportedArchitectures",
    ),
    ("supported-virtualization-type", "supportedVirtualizationTypes"),
];

fn item(name: &str, document: Value) -> Item {
    Item::new(name.to_owned(), Tags::new(), document)
}

/// Keeps the items that a request names, if it names any.
fn narrow(call: &Call<'_>, mut items: Vec<Item>, names: &[String], code: &'static str) -> Result<Vec<Item>> {
    call.authorize_list()?;
    if let Some(name) = names.iter().find(|name| !items.iter().any(|item| item.id == **name)) {
        return Err(unknown(code, name, items.iter().map(|item| item.id.as_str())));
    }
    items.retain(|item| names.is_empty() || names.contains(&item.id));
    Ok(items)
}

fn unknown<'a>(code: &'static str, name: &str, known: impl Iterator<Item = &'a str>) -> Error {
    let known = known.collect::<Vec<_>>().join(", ");
    Error::new(
        code,
        format!("This cluster has no '{name:.100}'. It has: {known:.1000}."),
    )
}

pub(crate) async fn regions(call: &Call<'_>) -> Result<Value> {
    let (page, services) = (Page::whole(call, REGION_FILTERS, false)?, &call.ec2.services);
    call.params.flag("AllRegions")?;
    let url = services.public_url.as_deref().and_then(|url| url.split_once("://"));
    let document = json!({
        "regionName": services.region,
        "regionEndpoint": url.map_or(call.request.host, |(_, host)| host.trim_end_matches('/')),
        "optInStatus": "opt-in-not-required",
    });
    let names = call.params.list("RegionName")?;
    let items = narrow(
        call,
        vec![item(&services.region, document)],
        &names,
        crate::error::INVALID,
    )?;
    page.respond(call, "regionInfo", &items).await
}

async fn all_zones(call: &Call<'_>) -> Result<Vec<Item>> {
    let listed = call
        .compute
        .send("GET /v2.1/os-availability-zone", &[], Value::Null)
        .await?;
    let zone = |zone: &Value| {
        let name = zone["zoneName"].as_str().unwrap_or_default();
        let document = json!({
            "zoneName": name,
            "zoneId": name,
            "zoneType": "availability-zone",
            "zoneState": if zone["zoneState"]["available"] == true { "available" } else { "unavailable" },
            "regionName": call.ec2.services.region,
            "optInStatus": "opt-in-not-required",
            "messageSet": [],
        });
        item(name, document)
    };
    Ok(listed["availabilityZoneInfo"]
        .as_array()
        .into_iter()
        .flatten()
        .map(zone)
        .collect())
}

pub(crate) async fn zones(call: &Call<'_>) -> Result<Value> {
    let page = Page::whole(call, ZONE_FILTERS, false)?;
    call.params.flag("AllAvailabilityZones")?;
    let names = [call.params.list("ZoneName")?, call.params.list("ZoneId")?].concat();
    let items = narrow(call, all_zones(call).await?, &names, crate::error::INVALID)?;
    page.respond(call, "availabilityZoneInfo", &items).await
}

pub(crate) async fn check_zone(call: &Call<'_>, name: &str) -> Result {
    let zones = all_zones(call).await?;
    match zones.iter().any(|zone| zone.id == name) {
        true => Ok(()),
        false => Err(unknown(
            "InvalidZone.NotFound",
            name,
            zones.iter().map(|zone| zone.id.as_str()),
        )),
    }
}

async fn all_types(call: &Call<'_>) -> Result<Vec<Item>> {
    let listed = call.compute.send("GET /v2.1/flavors/detail", &[], Value::Null).await?;
    let flavor = |flavor: &Value| {
        let name = flavor["name"].as_str().unwrap_or_default();
        let disk_gib: u64 = ["disk", "OS-FLV-EXT-DATA:ephemeral"]
            .iter()
            .filter_map(|field| flavor[field].as_u64())
            .sum();
        let document = json!({
            "_flavor": flavor["id"],
            "instanceType": name,
            "currentGeneration": true,
            "bareMetal": false,
            "burstablePerformanceSupported": false,
            "hibernationSupported": false,
            "supportedUsageClasses": ["on-demand"],
            "supportedRootDeviceTypes": ["ebs", "instance-store"],
            "supportedVirtualizationTypes": ["hvm"],
            "processorInfo": { "supportedArchitectures": [ARCHITECTURE] },
            "ebsInfo": { "ebsOptimizedSupport": "unsupported", "encryptionSupport": "unsupported" },
            "networkInfo": { "maximumNetworkInterfaces": compute_protocol::bounds::PORTS_MAX, "ipv6Supported": false },
            "placementGroupInfo": { "supportedStrategies": [] },
            "vCpuInfo": { "defaultVCpus": flavor["vcpus"] },
            "memoryInfo": { "sizeInMiB": flavor["ram"] },
            "instanceStorageSupported": disk_gib > 0,
            "instanceStorageInfo": (disk_gib > 0).then(|| json!({ "totalSizeInGB": disk_gib })),
        });
        item(name, document)
    };
    Ok(listed["flavors"].as_array().into_iter().flatten().map(flavor).collect())
}

pub(crate) async fn instance_types(call: &Call<'_>) -> Result<Value> {
    let (page, names) = (
        Page::read(call, TYPE_FILTERS, false)?,
        call.params.list("InstanceType")?,
    );
    call.params.flag("IncludeUnsupportedInRegion")?;
    let items = narrow(call, all_types(call).await?, &names, "InvalidInstanceType")?;
    page.respond(call, "instanceTypeSet", &items).await
}

pub(crate) struct Flavor {
    pub(crate) id: String,
    pub(crate) vcpus: u64,
}

/// The flavor that an instance type stands for.
pub(crate) async fn flavor(call: &Call<'_>, name: &str) -> Result<Flavor> {
    let types = all_types(call).await?;
    let flavor = |kind: &Item| {
        Some(Flavor {
            id: kind.document["_flavor"].as_str()?.to_owned(),
            vcpus: kind.document["vCpuInfo"]["defaultVCpus"].as_u64()?,
        })
    };
    types
        .iter()
        .find(|kind| kind.id == name)
        .and_then(flavor)
        .ok_or_else(|| unknown(crate::error::INVALID, name, types.iter().map(|kind| kind.id.as_str())))
}
