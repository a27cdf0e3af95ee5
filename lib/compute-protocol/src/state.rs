//! The desired state of a host.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::bounds::{
    self, DEVICES_MAX, KEY_BYTES_MAX, KEYS_MAX, MACHINES_MAX, METADATA_MAX, NAME_BYTES_MAX, NAME_SERVERS_MAX,
    NETWORKS_MAX, PORTS_MAX, QUESTIONS_MAX, URL_BYTES_MAX, USER_DATA_BYTES_MAX,
};
use crate::{Cidr, Hardware, Mac, Operation, Question, Reboots, TaggedDevice, Tuning, Volume};

/// What is wanted of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// What the next poll hands back. It only grows, also when the compute process starts anew; but for 0 after a greater
    /// one: the records were restored and count anew, so that all revisions that the agent knows mean nothing.
    pub revision: u64,
    /// There was no room for everything in one message: poll again, with this revision, for the rest.
    #[serde(default)]
    pub more: bool,
    /// At least each machine of this host that changed after the poll's revision, the oldest change first. One that is
    /// not here is unchanged.
    #[serde(default, deserialize_with = "bounds::list::<MACHINES_MAX, _, _>")]
    pub machines: Vec<Machine>,
    /// For agents of release 0.2: the network of the first port of each of `machines`.
    #[serde(default, deserialize_with = "bounds::list::<NETWORKS_MAX, _, _>")]
    pub networks: Vec<Network>,
    /// What somebody waits to hear.
    #[serde(default, deserialize_with = "bounds::list::<QUESTIONS_MAX, _, _>")]
    pub questions: Vec<Question>,
    /// The URLs of all compute processes, the sender's own first. Empty means no news.
    #[serde(default, deserialize_with = "bounds::processes")]
    pub processes: Vec<String>,
}

/// One machine, whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    /// The server's id, which is also the domain's UUID.
    pub id: Uuid,
    /// When its row changed last, in the count of [`State::revision`]. An older one than the agent has is ignored.
    pub revision: u64,
    /// Which try to run it this is. It grows when the machine is placed, and when it is to be tried again after
    /// [`Event::Failed`](crate::Event::Failed); the agent never starts a generation that has failed.
    pub generation: u64,
    /// What it should do.
    pub wanted: Wanted,
    /// It has run on this host, so its disk is there. The agent then never makes a new one, also when the folder is
    /// empty because a file system was not mounted. True from the first accepted `running` until it is placed anew.
    #[serde(default)]
    pub keeps_disk: bool,
    /// The server has left this host. [`Wanted::Deleted`] then spares the disks of a later generation: the server came
    /// back, and the records were restored from before that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub left: bool,
    /// How many reboots were asked for.
    #[serde(default)]
    pub reboots: Reboots,
    /// The project that owns it.
    #[serde(deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub project: String,
    /// What its user calls it: any text.
    #[serde(deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub name: String,
    /// What it calls itself: a DNS label.
    #[serde(deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub hostname: String,
    /// The availability zone it is told.
    #[serde(default, deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub zone: String,
    /// Its place among the machines that one request made, from 0.
    #[serde(default)]
    pub launch_index: u32,
    /// What the machines of that request share; empty from release 0.2.
    #[serde(default, deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub reservation: String,
    /// Its flavor's name; empty from release 0.2.
    #[serde(default, deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub flavor: String,
    /// What its image asks for. A compute process of release 0.2 leaves it out, whatever the VM was created with.
    #[serde(default)]
    pub hardware: Hardware,
    /// What its flavor's extra specs ask for.
    #[serde(default, skip_serializing_if = "Tuning::is_default")]
    pub tuning: Tuning,
    /// Processors.
    pub vcpus: u32,
    /// Memory.
    pub memory_mib: u64,
    /// The root disk; 0 means as large as the image.
    pub root_gib: u64,
    /// What its root disk begins as.
    pub image: Image,
    /// The ephemeral disk; 0 means none.
    #[serde(default)]
    pub ephemeral_gib: u64,
    /// The swap disk; 0 means none.
    #[serde(default)]
    pub swap_mib: u64,
    /// The administrator's password, for the config drive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "bounds::maybe_text::<NAME_BYTES_MAX, _>")]
    pub admin_password: Option<String>,
    /// What the guest has posted, for the metadata service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "bounds::maybe_text::<{ bounds::PASSWORD_BYTES_MAX }, _>")]
    pub guest_password: Option<String>,
    /// The image that it boots from the request to rescue it until the request to unrescue it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rescue: Option<Image>,
    /// The operation whose result the compute service waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Operation>,
    /// This host's part in the VM's migration. No other change is made meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub migration: Option<crate::migration::Migration>,
    /// The VM needs the host's [lease](crate::lease), under the policy with this id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease: Option<u64>,
    /// The key pair for its first user, [packed](crate::keys).
    #[serde(default, deserialize_with = "bounds::list::<KEYS_MAX, _, _>")]
    pub keys: Vec<Key>,
    /// User data in Base64, as the user gave it.
    #[serde(default, deserialize_with = "bounds::maybe_text::<USER_DATA_BYTES_MAX, _>")]
    pub user_data: Option<String>,
    /// What its user wrote on it.
    #[serde(default, deserialize_with = "bounds::map::<METADATA_MAX, _>")]
    pub metadata: BTreeMap<String, String>,
    /// Its NICs, in order. The agent plugs and unplugs them when the list changes.
    #[serde(default, deserialize_with = "bounds::list::<PORTS_MAX, _, _>")]
    pub ports: Vec<Port>,
    /// Its volumes, in the order in which it boots with them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "bounds::list::<DEVICES_MAX, _, _>")]
    pub volumes: Vec<Volume>,
    /// For `devices` in its metadata.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "bounds::list::<DEVICES_MAX, _, _>")]
    pub tagged: Vec<TaggedDevice>,
}

/// What a machine should do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Wanted {
    /// Run.
    Running,
    /// Be off, and keep its disk.
    Stopped,
    /// Stay in memory without running.
    Paused,
    /// Be off, with its memory saved on the host's disk.
    Suspended,
    /// It belongs to another host now: lose power at once, and keep its disks.
    Evacuated,
    /// Be gone from this host with all its files.
    Deleted,
    /// Something newer: the agent leaves it as it is.
    #[serde(other)]
    Other,
}

/// An image, and the right to read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// The image.
    pub id: Uuid,
    /// Its bytes.
    pub size: u64,
    /// SHA-512 or SHA-256 of its bytes: 128 or 64 hexadecimal digits. The first agents know only the one, and take no other.
    #[serde(rename = "sha512", deserialize_with = "bounds::text::<128, _>")]
    pub digest: String,
    /// What it was declared as.
    pub disk_format: DiskFormat,
    /// Where its bytes are.
    #[serde(deserialize_with = "bounds::text::<URL_BYTES_MAX, _>")]
    pub url: String,
    /// What the image service wants to see for them. It ends after an hour: the agent that is refused polls with
    /// revision 0 for a new one.
    #[serde(deserialize_with = "bounds::text::<URL_BYTES_MAX, _>")]
    pub ticket: String,
    /// The kernel that the host boots in place of the disk's boot loader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel: Option<Box<Image>>,
    /// That kernel's initial ramdisk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ramdisk: Option<Box<Image>>,
    /// That kernel's command line. The default names the root disk and the consoles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "bounds::maybe_text::<URL_BYTES_MAX, _>")]
    pub command_line: Option<String>,
}

/// How an image holds a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskFormat {
    /// Byte for byte.
    Raw,
    /// QEMU's own.
    Qcow2,
    /// A CD, which boots beside an empty root disk.
    Iso,
    /// VMware's. The host converts this format and the following ones.
    Vmdk,
    /// Virtual PC's.
    Vhd,
    /// Hyper-V's.
    Vhdx,
    /// VirtualBox's.
    Vdi,
    /// Amazon's `ami`, `aki` or `ari`, which say nothing about the content.
    Ami,
    /// Something newer, which this agent cannot start.
    #[serde(other)]
    Other,
}

/// A public key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// What its user calls it.
    #[serde(deserialize_with = "bounds::text::<NAME_BYTES_MAX, _>")]
    pub name: String,
    /// One or more lines as in `authorized_keys`.
    #[serde(deserialize_with = "bounds::text::<KEY_BYTES_MAX, _>")]
    pub public: String,
}

/// A network card with the address that its network gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// The port.
    pub id: Uuid,
    /// The network it lies in.
    pub network: Uuid,
    /// The card's address.
    pub mac: Mac,
    /// What DHCP answers it.
    pub address: Ipv4Addr,
}

/// A network as release 0.2 knows it, with one subnet. Later agents use [`crate::plan`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// The network.
    pub id: Uuid,
    /// Its addresses.
    pub cidr: Cidr,
    /// The address of the bridge, from which DHCP and names are answered. The same on every host; no port has it.
    pub dhcp: Ipv4Addr,
    /// The default route that machines are told, if any. When it is `dhcp`, the bridge answers there and leads nowhere.
    #[serde(default)]
    pub gateway: Option<Ipv4Addr>,
    /// The largest packet.
    pub mtu: u16,
    /// Name servers that machines are told; none means the one at `dhcp`, which knows the network's machines.
    #[serde(default, deserialize_with = "bounds::list::<NAME_SERVERS_MAX, _, _>")]
    pub name_servers: Vec<Ipv4Addr>,
}
