//! Names of records and objects, format 1. Numbers are big endian: family and disk have 16 bytes, the others 8.
//!
//! ```text
//! f family                    FamilyRecord
//! d family disk               DiskRecord
//! p family page               the page's guard: empty, rewritten whenever a version of the page is added
//! p family page disk !layer   a version of the page; the complement sorts the newest layer first
//! i family disk layer page    empty: lists the page versions of a layer
//! o family object             ObjectRecord
//! l family object             counter: blocks of the object that some page version refers to
//! s family                    counter: blocks in the family's objects, live or dead
//! + family disk               counter: blocks that the disk has mapped
//! - family disk               counter: blocks that it has unmapped
//! w family                    WorkRecord: the family needs maintenance
//! c family object             empty: the object is new or has lost blocks
//! k family page               empty: a version of the page may be unused, or a shared block was overwritten
//! r family object             empty: maintenance is reviewing the object
//! e family object             empty: the object is repacked once the family is idle
//! x family disk               DiskRecord: the disk is deleted, and its pages are not yet queued
//! m family                    WorkRecord: the lease of the process that maintains the family
//! g family page               empty: the page is defragmented once the family is idle
//! t family disk               the time of its deletion in milliseconds: the disk must not be created
//! y family                    MoveRecord: the last change of the family's storage policy
//! ```
//!
//! Release 0.3 never reads the last three.
//!
//! A pool also has a [fence](store::Store::timeline_fence), which belongs to no family.
//!
//! An object's key is `FAMILY/OBJECT` in hexadecimal. Its body is blocks in ascending order of address, with no header.

use crate::DiskId;
use crate::records::Layer;

pub(crate) const FAMILY: u8 = b'f';
pub(crate) const DISK: u8 = b'd';
pub(crate) const PAGE: u8 = b'p';
pub(crate) const INDEX: u8 = b'i';
pub(crate) const OBJECT: u8 = b'o';
pub(crate) const LIVE: u8 = b'l';
pub(crate) const STORED: u8 = b's';
pub(crate) const MAPPED: u8 = b'+';
pub(crate) const UNMAPPED: u8 = b'-';
pub(crate) const WORK: u8 = b'w';
pub(crate) const CHANGED: u8 = b'c';
pub(crate) const COPIED: u8 = b'k';
pub(crate) const REVIEW: u8 = b'r';
pub(crate) const DEFERRED: u8 = b'e';
pub(crate) const DELETED: u8 = b'x';
pub(crate) const LEASE: u8 = b'm';
pub(crate) const FRAGMENTED: u8 = b'g';
pub(crate) const TOMBSTONE: u8 = b't';
pub(crate) const POLICY_MOVE: u8 = b'y';

/// The length of kind and family.
pub(crate) const PREFIX_BYTES: usize = 17;

/// The prefix of a family's records of one kind.
pub(crate) fn prefix(kind: u8, family: u128) -> Vec<u8> {
    name(kind, family, &[])
}

fn name(kind: u8, family: u128, parts: &[&[u8]]) -> Vec<u8> {
    let mut name = Vec::with_capacity(PREFIX_BYTES + 32);
    name.push(kind);
    name.extend_from_slice(&family.to_be_bytes());
    for part in parts {
        name.extend_from_slice(part);
    }
    name
}

pub(crate) fn family(family: u128) -> Vec<u8> {
    prefix(FAMILY, family)
}

pub(crate) fn disk(disk: DiskId) -> Vec<u8> {
    name(DISK, disk.family, &[&disk.id.to_be_bytes()])
}

/// Also the prefix of all versions of the page.
pub(crate) fn guard(family: u128, page: u64) -> Vec<u8> {
    name(PAGE, family, &[&page.to_be_bytes()])
}

/// The prefix of one disk's versions of a page.
pub(crate) fn versions(family: u128, page: u64, disk: u128) -> Vec<u8> {
    name(PAGE, family, &[&page.to_be_bytes(), &disk.to_be_bytes()])
}

pub(crate) fn page(family: u128, page: u64, layer: Layer) -> Vec<u8> {
    let (disk, number) = (layer.disk.to_be_bytes(), (!layer.number).to_be_bytes());
    name(PAGE, family, &[&page.to_be_bytes(), &disk, &number])
}

pub(crate) fn index(family: u128, layer: Layer, page: u64) -> Vec<u8> {
    let (disk, number) = (layer.disk.to_be_bytes(), layer.number.to_be_bytes());
    name(INDEX, family, &[&disk, &number, &page.to_be_bytes()])
}

pub(crate) fn object(family: u128, object: u64) -> Vec<u8> {
    name(OBJECT, family, &[&object.to_be_bytes()])
}

pub(crate) fn live(family: u128, object: u64) -> Vec<u8> {
    name(LIVE, family, &[&object.to_be_bytes()])
}

pub(crate) fn stored(family: u128) -> Vec<u8> {
    prefix(STORED, family)
}

pub(crate) fn mapped(disk: DiskId) -> Vec<u8> {
    name(MAPPED, disk.family, &[&disk.id.to_be_bytes()])
}

pub(crate) fn unmapped(disk: DiskId) -> Vec<u8> {
    name(UNMAPPED, disk.family, &[&disk.id.to_be_bytes()])
}

pub(crate) fn work(family: u128) -> Vec<u8> {
    prefix(WORK, family)
}

pub(crate) fn changed(family: u128, object: u64) -> Vec<u8> {
    name(CHANGED, family, &[&object.to_be_bytes()])
}

pub(crate) fn copied(family: u128, page: u64) -> Vec<u8> {
    name(COPIED, family, &[&page.to_be_bytes()])
}

/// A page or object in one of the queues.
pub(crate) fn marker(kind: u8, family: u128, number: u64) -> Vec<u8> {
    name(kind, family, &[&number.to_be_bytes()])
}

pub(crate) fn deleted(disk: DiskId) -> Vec<u8> {
    name(DELETED, disk.family, &[&disk.id.to_be_bytes()])
}

pub(crate) fn tombstone(disk: DiskId) -> Vec<u8> {
    name(TOMBSTONE, disk.family, &[&disk.id.to_be_bytes()])
}

pub(crate) fn policy_move(family: u128) -> Vec<u8> {
    prefix(POLICY_MOVE, family)
}

pub(crate) fn lease(family: u128) -> Vec<u8> {
    prefix(LEASE, family)
}

/// The reverse of [`object_key`].
pub(crate) fn object_of_key(key: &[u8]) -> Option<(u128, u64)> {
    let (family, object) = str::from_utf8(key).ok()?.split_once('/')?;
    u128::from_str_radix(family, 16)
        .ok()
        .zip(u64::from_str_radix(object, 16).ok())
}

pub(crate) fn object_prefix(family: u128) -> Vec<u8> {
    format!("{family:032x}/").into_bytes()
}

pub(crate) fn object_key(family: u128, object: u64) -> Vec<u8> {
    format!("{family:032x}/{object:016x}").into_bytes()
}

/// The page or object number that follows the family.
pub(crate) fn number_of(name: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(*name.get(PREFIX_BYTES..)?.first_chunk()?))
}

/// The layer of a page version; `None` for a guard.
pub(crate) fn layer_of(name: &[u8]) -> Option<Layer> {
    let (disk, number) = name.get(PREFIX_BYTES + 8..)?.split_first_chunk()?;
    Some(Layer {
        disk: u128::from_be_bytes(*disk),
        number: !u64::from_be_bytes(number.try_into().ok()?),
    })
}
