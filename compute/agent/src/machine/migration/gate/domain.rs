//! Builds an incoming domain from this host's own definition of the VM.
//!
//! The running VM can differ from that definition: an earlier release or another libvirt started it, and devices were
//! hot-plugged. So the source decides which of the devices exist, and what [`super::abi`] allows of them. Every file, socket,
//! tap and limit is this host's, and its libvirt adds the emulator and the security labels.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};

use super::abi::{checked, is_word, merged};
use super::xml::Element;
use crate::images::Kept;

const DEVICES_MAX: usize = 256;

/// `firmware` lists the UEFI files that this host's libvirt knows.
pub(super) fn rebuild(own: &Element, source: &Element, firmware: &[PathBuf]) -> anyhow::Result<Element> {
    ensure!(
        source.required("uuid")?.text == own.required("uuid")?.text,
        "the domain is another VM's"
    );
    ensure!(
        source.get("type") == own.get("type"),
        "the hosts differ in their use of KVM; migrate the VM cold"
    );
    let mut domain = merged(own.clone(), source, &["cpu", "features", "clock", "pm"])?.without(&["os", "devices"]);
    domain.children.extend([
        os(own.required("os")?, source.required("os")?, firmware)?,
        devices(own.required("devices")?, source.required("devices")?)?,
    ]);
    Ok(domain)
}

/// The names of the writable drives that are files.
pub(super) fn local_disks(domain: &Element) -> Vec<&str> {
    let devices = domain.child("devices").into_iter().flat_map(|all| &all.children);
    devices
        .filter(|disk| disk.name == "disk" && disk.get("type") == Some("file") && disk.child("readonly").is_none())
        .filter_map(|disk| disk.child_attribute("target", "dev"))
        .collect()
}

fn os(own: &Element, source: &Element, firmware: &[PathBuf]) -> anyhow::Result<Element> {
    ensure!(
        source.required("type")?.text == "hvm"
            && source
                .child_attribute("type", "machine")
                .is_some_and(|name| name.starts_with("pc-")),
        "the machine type is not allowed"
    );
    let os = merged(own.clone(), source, &["type", "bios", "bootmenu", "boot"])?;
    let Some(mut nvram) = own.child("nvram").cloned() else {
        return Ok(os);
    };
    // libvirt must not choose a firmware again. Packages keep files beside the listed ones for VMs that still use them.
    let installed = |file: &str| {
        let is_beside =
            |(folder, name)| is_word(name) && firmware.iter().any(|known| known.parent() == Some(Path::new(folder)));
        ensure!(
            file.rsplit_once('/').is_some_and(is_beside),
            "{file:?} is not among this host's firmware"
        );
        Ok(())
    };
    let mut loader = Element::new("loader", &source.required("loader")?.text);
    installed(&loader.text)?;
    loader.set("readonly", "yes");
    loader.set("type", "pflash");
    if let Some(secure @ ("yes" | "no")) = source.child_attribute("loader", "secure") {
        loader.set("secure", secure);
    }
    if let Some(template) = source.child_attribute("nvram", "template") {
        installed(template)?;
        nvram.set("template", template);
    }
    if source.child_attribute("loader", "format") == Some("qcow2") {
        loader.set("format", "qcow2");
        nvram.set("format", "qcow2");
    }
    if let Some(format @ ("raw" | "qcow2")) = source.child_attribute("nvram", "templateFormat") {
        nvram.set("templateFormat", format);
    }
    let mut os = os.without(&["firmware", "loader", "nvram"]);
    os.attributes.clear();
    os.children.extend([loader, nvram]);
    Ok(os)
}

fn devices(own: &Element, source: &Element) -> anyhow::Result<Element> {
    ensure!(source.children.len() <= DEVICES_MAX, "the domain has too many devices");
    let (mut unused, mut devices) = (own.children.clone(), Element::new("devices", ""));
    for device in &source.children {
        let name = device.name.as_str();
        let facts: &[&str] = match name {
            // libvirt adds them.
            "emulator" | "console" | "audio" => continue,
            "video" if devices.child("video").is_some() => bail!("the domain has several video devices"),
            "controller" | "input" | "video" | "watchdog" => {
                devices.children.push(checked(device)?);
                continue;
            }
            "disk" => &["target", "boot", "blockio", "address"],
            "interface" => &["model", "mtu", "link", "address"],
            "serial" | "channel" | "graphics" | "rng" | "memballoon" => &["address"],
            _ => bail!("the device {name:?} is not allowed"),
        };
        let index = unused
            .iter()
            .position(|own| own.name == name && identity(own) == identity(device));
        let mut own = unused.remove(index.with_context(|| match name {
            // Its tap would be behind no filter, and the migration's stream can set a link up.
            "interface" => "the guest has not released a detached port; try again, or hard reboot it first".into(),
            _ => format!("the domain has a <{name}> that is not the VM's"),
        })?);
        if let ("disk", Some(model @ ("usb-storage" | "usb-bot"))) = (name, device.get("model")) {
            own.set("model", model);
        }
        devices.children.push(merged(own, device, facts)?);
    }
    Ok(devices)
}

/// What tells a device from the others of its kind.
fn identity(device: &Element) -> [Option<&str>; 2] {
    match (device.name.as_str(), device.get("type")) {
        ("disk", Some("network")) => [None, device.child_attribute("alias", "name")],
        ("disk", _) => match device.child_attribute("source", "file") {
            // A VM has at most one ISO, whose name can differ between the hosts.
            Some(file) if file.rsplit('/').next().and_then(Kept::from_file_name).is_some() => [Some("image"); 2],
            file => [file, None],
        },
        ("interface", _) => [
            device.child_attribute("mac", "address"),
            device.child_attribute("target", "dev"),
        ],
        _ => [None, None],
    }
}
