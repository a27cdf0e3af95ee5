//! The extensions of API 2.0 that this service implements. Clients from before microversions look for them.

use std::sync::Arc;

use openstack::{Answer, Refusal};
use serde_json::{Value, json};

use super::Call;

/// Alias, name and description. Clients match the first two.
const EXTENSIONS: &[(&str, &str, &str)] = &[
    ("OS-DCF", "DiskConfig", "A server's disk configuration"),
    ("OS-EXT-AZ", "ExtendedAvailabilityZone", "A server's zone"),
    ("OS-EXT-IPS", "ExtendedIps", "The type of each address"),
    ("OS-EXT-IPS-MAC", "ExtendedIpsMac", "The MAC of each address"),
    ("OS-EXT-SRV-ATTR", "ExtendedServerAttributes", "A server's host"),
    ("OS-EXT-STS", "ExtendedStatus", "VM, task and power states"),
    ("OS-FLV-EXT-DATA", "FlavorExtraData", "Ephemeral disks"),
    ("OS-SCH-HNT", "SchedulerHints", "Placement hints"),
    ("OS-SRV-USG", "ServerUsage", "Launch and deletion times"),
    ("os-access-ips", "AccessIPs", "Access addresses"),
    ("os-admin-actions", "AdminActions", "Resetting a server's state"),
    ("os-aggregates", "Aggregates", "Groups of hosts"),
    ("os-attach-interfaces", "AttachInterfaces", "Adding and removing ports"),
    ("os-availability-zone", "AvailabilityZone", "Zones"),
    (
        "os-block-device-mapping-v2-boot",
        "BlockDeviceMappingV2Boot",
        "Booting from volumes",
    ),
    ("os-config-drive", "ConfigDrive", "Metadata on a disk"),
    ("os-console-output", "ConsoleOutput", "The serial console's log"),
    ("os-consoles", "Consoles", "VNC in the browser"),
    ("os-evacuate", "Evacuate", "Recovery from a dead host"),
    ("os-extended-volumes", "ExtendedVolumes", "A server's volumes"),
    ("os-flavor-access", "FlavorAccess", "Private flavors"),
    ("os-flavor-extra-specs", "FlavorExtraSpecs", "Properties of flavors"),
    ("os-flavor-manage", "FlavorManage", "Custom flavors"),
    ("os-flavor-swap", "FlavorSwap", "Swap disks"),
    ("os-floating-ip-pools", "FloatingIpPools", "External networks"),
    ("os-floating-ips", "FloatingIps", "Floating IPs"),
    ("os-hosts", "Hosts", "Hosts by name"),
    ("os-hypervisors", "Hypervisors", "Hosts and their capacity"),
    ("os-instance-actions", "InstanceActions", "A server's action log"),
    ("os-keypairs", "Keypairs", "SSH keys"),
    ("os-lock-server", "LockServer", "Locking servers"),
    (
        "os-migrations",
        "Migrations",
        "Lists of migrations, resizes and evacuations",
    ),
    ("os-multiple-create", "MultipleCreate", "Several servers in one request"),
    ("os-networks", "Networks", "Networks"),
    ("os-pause-server", "PauseServer", "Pausing servers"),
    ("os-quota-class-sets", "QuotaClasses", "Default quotas"),
    ("os-quota-sets", "Quotas", "Quotas of projects"),
    ("os-rescue", "Rescue", "Booting a rescue image"),
    ("os-security-groups", "SecurityGroups", "Security groups"),
    ("os-server-diagnostics", "ServerDiagnostics", "A VM's counters"),
    ("os-server-groups", "ServerGroups", "Affinity and anti-affinity"),
    ("os-server-sort-keys", "ServerSortKeys", "Sorted server lists"),
    ("os-server-start-stop", "ServerStartStop", "Power on and off"),
    ("os-services", "Services", "Disabling hosts"),
    ("os-simple-tenant-usage", "SimpleTenantUsage", "Usage reports"),
    ("os-suspend-server", "SuspendServer", "Suspending servers"),
    ("os-tenant-networks", "OSTenantNetworks", "A project's networks"),
    ("os-used-limits", "UsedLimits", "Usage beside the limits"),
    ("os-user-data", "UserData", "Data for cloud-init"),
    ("os-volumes", "Volumes", "Volumes and their attachments"),
];

fn document((alias, name, description): &(&str, &str, &str)) -> Value {
    json!({
        "alias": alias,
        "name": name,
        "description": description,
        "namespace": "http://docs.openstack.org/compute/ext/fake_xml",
        "updated": "2014-12-03T00:00:00Z",
        "links": [],
    })
}

pub(super) async fn list(_: Arc<Call>) -> Result<Answer, Refusal> {
    Ok(Answer::ok(
        json!({ "extensions": EXTENSIONS.iter().map(document).collect::<Value>() }),
    ))
}

pub(super) async fn show(call: Arc<Call>) -> Result<Answer, Refusal> {
    let wanted = call.parameter("alias");
    let found = EXTENSIONS.iter().find(|(alias, ..)| *alias == wanted);
    let found = found.ok_or_else(|| Refusal::no_such("extension", wanted))?;
    Ok(Answer::ok(json!({ "extension": document(found) })))
}
