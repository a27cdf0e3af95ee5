//! A volume as libvirt's `<disk>` element.

use compute_protocol::{Bus, Choice};
use uuid::Uuid;

use super::VolumeDrive;
use super::capabilities::between;
use super::domain_xml::{drive_prefix, path};

const START: &str = "<disk type='network' device='disk'>";
/// For all but the root disk. The drives on the host take at most five.
const LETTERS: std::ops::RangeInclusive<char> = 'f'..='z';

/// A volume in a domain as libvirt prints it.
pub(super) struct Element<'a> {
    pub(super) attachment: Uuid,
    pub(super) target: &'a str,
    content: &'a str,
}

impl Element<'_> {
    pub(super) fn xml(&self) -> String {
        format!("{START}{}</disk>", self.content)
    }

    /// QEMU's name for the NBD client.
    pub(super) fn node(&self) -> Option<String> {
        between(self.content, " index='", "'").map(|index| format!("libvirt-{index}-storage"))
    }
}

/// Takes a name that is free in `domain`. A failed request pauses the guest, and QEMU repeats it after a resume.
/// `directsync` tells the guest that there is no write cache, so it sends no flushes.
pub(super) fn render(drive: &VolumeDrive, domain: &str) -> String {
    let (prefix, bus, socket) = (drive_prefix(drive.bus), drive.bus.name(), path(&drive.socket));
    let is_free = |letter: &char| !domain.contains(&format!("<target dev='{prefix}{letter}'"));
    // libvirt refuses a name that is taken.
    let letter = drive
        .letter
        .or_else(|| LETTERS.into_iter().find(is_free))
        .unwrap_or('z');
    let options = [
        (drive.read_only, "<readonly/>"),
        (drive.boots, "<boot order='1'/>"),
        (
            drive.bus != Bus::Usb,
            "<blockio logical_block_size='512' physical_block_size='4096'/>",
        ),
    ];
    let options: String = options
        .into_iter()
        .filter_map(|(used, xml)| used.then_some(xml))
        .collect();
    format!(
        "{START}<driver name='qemu' type='raw' cache='directsync' error_policy='stop' rerror_policy='stop' discard='unmap'/>\
         <source protocol='nbd'><host transport='unix' socket='{socket}'/></source>\
         <target dev='{prefix}{letter}' bus='{bus}'/><serial>{}</serial><alias name='ua-{}'/>{options}</disk>",
        drive.volume, drive.attachment,
    )
}

pub(super) fn parse(domain: &str) -> impl Iterator<Item = Element<'_>> {
    domain.split(START).skip(1).filter_map(|rest| {
        let (content, _) = rest.split_once("</disk>")?;
        Some(Element {
            attachment: between(content, "<alias name='ua-", "'")?.parse().ok()?,
            target: between(content, "<target dev='", "'")?,
            content,
        })
    })
}

pub(super) fn find(domain: &str, attachment: Uuid) -> Option<Element<'_>> {
    parse(domain).find(|element| element.attachment == attachment)
}
