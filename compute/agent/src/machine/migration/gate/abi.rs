//! The only XML that the source of a migration decides: facts that the guest sees, and that name nothing on this host.
//!
//! An unknown element or attribute is refused, because a guest might notice its loss.

use anyhow::{Context, ensure};

use super::xml::Element;

const WORD_BYTES_MAX: usize = 64;
/// libvirt's largest default, which is QXL's. Halo never sets a size.
const VIDEO_KIB_MAX: u32 = 64 << 10;
const ADDRESS: &str =
    "type=pci|drive|usb|isa|virtio-serial domain bus slot function multifunction controller target unit port";

/// The attributes that the element at a path may have. Their values are those listed, or else any word.
fn attributes(path: &str) -> Option<&'static str> {
    Some(match path {
        "hostuuid" | "capabilities" | "cpu/vendor" | "features" | "features/acpi" | "pm" | "video" => "",
        "capabilities/cap" => "name auto",
        "cpu" => "mode match check migratable deprecated_features",
        "cpu/model" => "fallback vendor_id",
        "cpu/topology" => "sockets dies clusters cores threads",
        "cpu/feature" => "policy name",
        "cpu/cache" => "level mode",
        "cpu/maxphysaddr" => "mode bits limit",
        "features/apic" => "eoi",
        "features/hyperv" => "mode=custom",
        "features/smm" | "features/hyperv/relaxed" | "features/hyperv/vapic" | "link" => "state",
        "features/hyperv/spinlocks" => "state retries",
        "clock" => "offset=utc|localtime|variable basis adjustment",
        "clock/timer" => "name tickpolicy present",
        "pm/suspend-to-mem" | "pm/suspend-to-disk" => "enabled",
        "type" => "arch=x86_64 machine",
        "bios" => "useserial",
        "bootmenu" => "enable",
        "boot" => "dev order",
        "target" => "dev bus tray removable",
        "blockio" => "logical_block_size physical_block_size",
        "model" => "type",
        "mtu" => "size",
        "controller" => "type=pci|usb|sata|ide|scsi|virtio-serial index model ports",
        "controller/model" => "name",
        "controller/target" => "chassis chassisNr port hotplug",
        "input" => "type=keyboard|mouse|tablet bus=ps2|usb",
        "video/model" => "type ram vram vram64 vgamem heads=1 primary device",
        "watchdog" => "model=i6300esb|itco action=reset|poweroff|none",
        "address" | "controller/address" | "input/address" | "video/address" | "watchdog/address" => ADDRESS,
        _ => return None,
    })
}

/// A word is no path, and cannot add an option to QEMU's command line.
pub(super) fn is_word(text: &str) -> bool {
    text.len() <= WORD_BYTES_MAX
        && !text.starts_with('.')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

/// A copy of one of the source's elements.
pub(super) fn checked(element: &Element) -> anyhow::Result<Element> {
    checked_at(&element.name, element)
}

fn checked_at(path: &str, element: &Element) -> anyhow::Result<Element> {
    let allowed = attributes(path).with_context(|| format!("the element {path:?} is not allowed"))?;
    let mut copy = Element::new(&element.name, element.text.trim());
    ensure!(is_word(&copy.text), "the text of <{path}> is not allowed");
    for (name, value) in &element.attributes {
        let allows = |rule: &str| match rule.split_once('=') {
            Some((known, values)) => known == name && values.split('|').any(|one| one == value),
            None if matches!(rule, "ram" | "vram" | "vram64" | "vgamem") => {
                rule == name && value.parse::<u32>().is_ok_and(|kib| kib <= VIDEO_KIB_MAX)
            }
            None => rule == name && is_word(value),
        };
        ensure!(
            allowed.split_whitespace().any(allows),
            "{name:?}={value:?} is not allowed in <{path}>"
        );
        copy.set(name, value);
    }
    // libvirt derives these aliases from the devices.
    for child in element.children.iter().filter(|child| child.name != "alias") {
        copy.children
            .push(checked_at(&format!("{path}/{}", child.name), child)?);
    }
    Ok(copy)
}

/// `own`, in which the source's children of these names replace its own.
pub(super) fn merged(own: Element, source: &Element, names: &[&str]) -> anyhow::Result<Element> {
    let mut merged = own.without(names);
    for child in names.iter().filter_map(|name| source.child(name)) {
        merged.children.push(checked(child)?);
    }
    Ok(merged)
}
