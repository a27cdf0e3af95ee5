//! The VMDK descriptor: text that lists the parts of a disk.
//!
//! ```text
//! # Disk DescriptorFile
//! version=1
//! createType="monolithicSparse"
//! RW 8192 SPARSE "disk.vmdk"
//! ddb.adapterType = "ide"
//! ```
//! Names and values are not case-sensitive. Programs disagree about which lines count, so potentially harmful content is
//! refused on any line.

use super::damaged;
use crate::{DiskFormat, Refusal};

/// What follows `createType` in a disk that is one file.
const ONE_FILE: [&str; 2] = [r#"="monolithicsparse""#, r#"="streamoptimized""#];
/// How a line about an extent begins.
const ACCESS: [&str; 3] = ["rw", "rdonly", "noaccess"];

/// Refuses a disk that is not whole in one file.
pub(super) fn check(descriptor: &[u8]) -> Result<(), Refusal> {
    let end = descriptor.iter().position(|byte| *byte == 0);
    let end = end.ok_or(damaged("its descriptor is not terminated"))?;
    let text = String::from_utf8_lossy(&descriptor[..end]).to_ascii_lowercase();
    if text.contains("parentfilenamehint") {
        return Err(Refusal::Difference(DiskFormat::Vmdk));
    }
    let mut types = text.split("createtype").skip(1).peekable();
    let typed = types.peek().is_some();
    let one_file = types.all(|value| ONE_FILE.iter().any(|one| value.starts_with(one)));
    if typed && one_file && extents(&text)? == 1 {
        return Ok(());
    }
    Err(Refusal::OtherFiles(DiskFormat::Vmdk))
}

/// The number of extents, all of which lie in this file.
fn extents(text: &str) -> Result<usize, Refusal> {
    let mut count = 0;
    for line in text.split('\n').map(str::trim) {
        let is_field = line.split_once('=').is_some_and(|(name, _)| !name.contains(' '));
        if line.is_empty() || line.starts_with('#') || line.starts_with("ddb") || is_field {
            continue;
        }
        let mut words = line.split(' ');
        if !words.next().is_some_and(|access| ACCESS.contains(&access)) {
            return Err(damaged("its descriptor has an invalid line"));
        }
        if words.nth(1) != Some("sparse") || line.contains(['/', '\\']) {
            return Err(Refusal::OtherFiles(DiskFormat::Vmdk));
        }
        count += 1;
    }
    Ok(count)
}
