//! The device names that the API shows for volumes.

use compute_protocol::bounds::VOLUMES_MAX;
use openstack::Refusal;

use crate::flavor::Flavor;

pub(crate) const ROOT_DEVICE: &str = "/dev/vda";

/// The letters that number a disk, whatever its bus: `b` for `vdb` and `/dev/sdb1`.
fn letters(name: &str) -> Option<&str> {
    let name = name.strip_prefix("/dev/").unwrap_or(name);
    let rest = ["vd", "sd", "xvd", "hd"]
        .iter()
        .find_map(|bus| name.strip_prefix(bus))?;
    let letters = rest.strip_suffix(|c: char| c.is_ascii_digit()).unwrap_or(rest);
    (matches!(letters.len(), 1 | 2) && letters.bytes().all(|b| b.is_ascii_lowercase())).then_some(letters)
}

pub(crate) fn same_device(one: &str, other: &str) -> bool {
    letters(one) == letters(other)
}

/// A requested name as a path.
pub(crate) fn device_name(field: &str, name: &str) -> Result<String, Refusal> {
    letters(name).ok_or_else(|| Refusal::invalid(field, "it must be a disk's name, such as /dev/vdc"))?;
    Ok(format!("/dev/{}", name.trim_start_matches("/dev/")))
}

pub(crate) fn check_count(volumes: usize) -> Result<(), Refusal> {
    match volumes <= VOLUMES_MAX {
        true => Ok(()),
        false => Err(Refusal::Forbidden(format!(
            "A server can have at most {VOLUMES_MAX} volumes."
        ))),
    }
}

/// The requested name if it is free. The default is the first free one after the root disk, the config drive and the
/// flavor's disks, which is what a Linux guest usually chooses.
pub(crate) fn free_device(requested: Option<&str>, taken: &[String], flavor: &Flavor) -> Result<String, Refusal> {
    let is_free =
        |name: &String| !same_device(name, ROOT_DEVICE) && !taken.iter().any(|other| same_device(name, other));
    let local = 2 + usize::from(flavor.ephemeral_gib > 0) + usize::from(flavor.swap_mib > 0);
    let all = ["", "a"]
        .iter()
        .flat_map(|first| ('a'..='z').map(move |last| format!("/dev/vd{first}{last}")));
    let free = match requested {
        Some(name) => Some(name.to_owned()).filter(is_free),
        None => all.skip(local).find(is_free),
    };
    let name = requested.unwrap_or_default();
    free.ok_or_else(|| {
        Refusal::Conflict(format!(
            "Device {name} is in use. Choose another name, or leave it out."
        ))
    })
}
