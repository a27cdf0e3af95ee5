//! A VM's drives as libvirt's `<disk>` elements.

use std::fmt::Write;

use compute_protocol::{Bus, Choice};

use super::domain_xml::{drive_prefix, path};
use super::{Medium, Plan, volume_xml};

/// Keeps libvirt from changing the owner of a file in the image cache.
const SHARED: &str = "<seclabel model='dac' relabel='no'/>";

pub(super) fn render(xml: &mut String, plan: &Plan, limits: &str) {
    let mut boot_order = 0;
    let letters = ('a'..='z').filter(|letter| plan.volumes.iter().all(|volume| volume.letter != Some(*letter)));
    for (drive, letter) in plan.drives.iter().zip(letters) {
        let (file, format) = (path(&drive.file), drive.format.name());
        let (device, discard, label, access) = match drive.medium {
            Medium::Disk => ("disk", " discard='unmap'", "", limits),
            Medium::ConfigDrive if drive.bus == Bus::Virtio => ("disk", "", "", "<readonly/>"),
            Medium::ConfigDrive => ("cdrom", "", "", "<readonly/>"),
            Medium::SharedCd => ("cdrom", "", SHARED, "<readonly/>"),
        };
        let backing = match &drive.backing {
            None => "<backingStore/>".to_owned(),
            Some((file, format)) => format!(
                "<backingStore type='file'><format type='{}'/>\
                 <source file='{}'>{SHARED}</source><backingStore/></backingStore>",
                format.name(),
                path(file),
            ),
        };
        let (prefix, bus) = (drive_prefix(drive.bus), drive.bus.name());
        let _ = write!(
            xml,
            "<disk type='file' device='{device}'><driver name='qemu' type='{format}'{discard}/>\
             <source file='{file}'>{label}</source>{backing}<target dev='{prefix}{letter}' bus='{bus}'/>{access}",
        );
        if drive.boots {
            boot_order += 1;
            let _ = write!(xml, "<boot order='{boot_order}'/>");
        }
        xml.push_str("</disk>");
    }
    // libvirt sorts the disks of a bus by name.
    for volume in &plan.volumes {
        xml.push_str(&volume_xml::render(volume, xml));
    }
}
