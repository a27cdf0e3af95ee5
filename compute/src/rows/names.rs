//! The names of records; the parent module documents their layout.

use std::fmt::Display;

pub(crate) use network::shared::{HOSTS, NEWS, ROOMS, assignment, host, news};
use uuid::Uuid;

use super::Server;

pub(crate) const SERVERS: &[u8] = b"server/";
/// Bits of a place in a list that count the machines of one request.
const INDEX_BITS: u32 = 12;

/// A counter of what a project or user has, and how much of it there may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resource {
    Instances,
    Cores,
    Ram,
    KeyPairs,
    ServerGroups,
}

/// A counter of what machines take of a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Vcpus,
    MemoryMib,
    DiskGib,
}

impl Resource {
    /// Nova's word.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Instances => "instances",
            Self::Cores => "cores",
            Self::Ram => "ram",
            Self::KeyPairs => "key_pairs",
            Self::ServerGroups => "server_groups",
        }
    }
}

impl Part {
    pub(crate) const ALL: [Self; 3] = [Self::Vcpus, Self::MemoryMib, Self::DiskGib];

    fn name(self) -> &'static str {
        match self {
            Self::Vcpus => "vcpus",
            Self::MemoryMib => "memory_mib",
            Self::DiskGib => "disk_gib",
        }
    }
}

pub(crate) fn server(id: Uuid) -> Vec<u8> {
    format!("server/{id}").into_bytes()
}

/// A project's machines.
pub(crate) fn list(project: &str) -> Vec<u8> {
    format!("list/{project}/").into_bytes()
}

/// A machine's place among its project's.
pub(crate) fn listed(server: &Server) -> Vec<u8> {
    format!("list/{}/{}", server.project, place(server)).into_bytes()
}

/// Every project's machines.
pub(crate) const ALL: &[u8] = b"all/";

/// A machine's place among all.
pub(crate) fn in_all(server: &Server) -> Vec<u8> {
    format!("all/{}", place(server)).into_bytes()
}

/// Of a name below [`ALL`], the machine's id.
pub(crate) fn id_in(name: &[u8]) -> Option<Uuid> {
    let text = std::str::from_utf8(name).ok()?;
    text.rsplit('/').next()?.parse().ok()
}

/// Grows with the creation time, and with the place in a request.
pub(crate) fn creation_order(created_ms: u64, index: u32) -> u64 {
    (created_ms << INDEX_BITS) | (u64::from(index) & ((1 << INDEX_BITS) - 1))
}

pub(crate) fn place(server: &Server) -> impl Display {
    let newest = !creation_order(server.created_ms, server.index);
    format!("{newest:016x}/{}", server.id)
}

pub(crate) fn actions(server: Uuid) -> Vec<u8> {
    format!("actions/{server}").into_bytes()
}

pub(crate) fn data(server: Uuid) -> Vec<u8> {
    format!("data/{server}").into_bytes()
}

/// What a project or user has of something.
pub(crate) fn used(owner: &str, resource: Resource) -> Vec<u8> {
    format!("used/{owner}/{}", resource.name()).into_bytes()
}

/// Of a name made by [`used`], what it counts.
pub(crate) fn resource_in(name: &[u8]) -> Option<Resource> {
    let rest = std::str::from_utf8(name.strip_prefix(b"used/")?).ok()?;
    let (_, resource) = rest.rsplit_once('/')?;
    let all = [
        Resource::Instances,
        Resource::Cores,
        Resource::Ram,
        Resource::KeyPairs,
        Resource::ServerGroups,
    ];
    all.into_iter().find(|known| known.name() == resource)
}

/// A user's key pairs.
pub(crate) fn keys(user: &str) -> Vec<u8> {
    format!("key/{user}/").into_bytes()
}

pub(crate) fn key(user: &str, name: &str) -> Vec<u8> {
    format!("key/{user}/{name}").into_bytes()
}

pub(crate) fn room(host: &str, part: Part) -> Vec<u8> {
    format!("room/{host}/{}", part.name()).into_bytes()
}

/// Of a name below [`ROOMS`], the host and the part.
pub(crate) fn room_in(name: &[u8]) -> Option<(&str, Part)> {
    let rest = std::str::from_utf8(name.strip_prefix(ROOMS)?).ok()?;
    let (host, part) = rest.split_once('/')?;
    Some((host, Part::ALL.into_iter().find(|known| known.name() == part)?))
}

/// A host's assignments.
pub(crate) fn here(host: &str) -> Vec<u8> {
    format!("here/{host}/").into_bytes()
}

pub(crate) const MIGRATIONS: &[u8] = b"migration/";

pub(crate) fn migrations(server: Uuid) -> Vec<u8> {
    format!("migration/{server}/").into_bytes()
}

pub(crate) fn migration(server: Uuid, number: u32) -> Vec<u8> {
    format!("migration/{server}/{}", number % super::MIGRATIONS_MAX).into_bytes()
}

pub(crate) const COPIES: &[u8] = b"copies/";

pub(crate) fn copies(server: Uuid) -> Vec<u8> {
    format!("copies/{server}").into_bytes()
}
