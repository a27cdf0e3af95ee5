//! Generates libvirt's domain XML for a VM.
//!
//! The XML lists each disk's whole backing chain with explicit formats, so no format is probed, and a qcow2 header that a guest
//! writes to its disk has no effect. A disk's base image is shared, so libvirt does not change its owner.
//!
//! A domain is redefined at every start, and libvirt assigns PCI addresses in device order. Guests name their NICs and disks
//! after those addresses, so a device that a later release adds gets a fixed address of its own.

use std::fmt::Write;
use std::path::Path;

use compute_protocol::bounds::{DATA_VOLUMES_MAX, PORTS_MAX};
use compute_protocol::{Bus, Choice, Firmware, Hardware, MachineType, NicModel, VideoModel, VirtType};

use super::{Capabilities, Plan, drive_xml, nic_xml, tuning_xml};

/// The namespace of what the agent writes into a domain's metadata.
const MARK: &str = "https://halo.invalid/machine/1";
/// On q35 libvirt would put the video device into slot 1, and move the root ports of NICs and disks away from there.
const VIDEO_ADDRESS: &str = "<address type='pci' domain='0' bus='0' slot='0x10' function='0'/>";
const USB_ADDRESS: &str = "<address type='pci' domain='0' bus='0' slot='0x11' function='0'/>";
/// libvirt chooses the socket's path, also on the destination of a migration.
const GUEST_AGENT: &str = "<controller type='virtio-serial' index='0'>\
                           <address type='pci' domain='0' bus='0' slot='0x1a' function='0'/></controller>\
                           <channel type='unix'><source mode='bind'/><target type='virtio' name='org.qemu.guest_agent.0'/></channel>";
/// Holds the volumes on `pc`, whose first bus has too few slots.
const VOLUME_BRIDGE: &str = "<controller type='pci' model='pci-root'/><controller type='pci' index='1' model='pci-bridge'>\
                             <address type='pci' domain='0' bus='0' slot='0x1e' function='0'/></controller>";
/// The root ports that libvirt hands out: to NICs, four drives or their controllers, and the random number generator.
/// Those of the volumes follow.
pub(super) const SHARED_PORTS: usize = PORTS_MAX + 5;

/// The domain of a machine. `name` is the domain's, unique on the host.
pub(super) fn render(plan: &Plan, name: &str, virt: VirtType, host: &Capabilities) -> String {
    let mut xml = String::new();
    let (kind, title) = (domain_type(virt), title(&plan.name));
    let (id, memory, vcpus) = (plan.id, plan.memory_mib, plan.vcpus);
    // Cloud-init looks for an OpenStack config drive when the board says OpenStack Nova.
    let _ = write!(
        xml,
        "<domain type='{kind}'>\
         <name>{name}</name><uuid>{id}</uuid>{title}\
         <metadata><machine xmlns='{MARK}'/></metadata>\
         <memory unit='MiB'>{memory}</memory><vcpu>{vcpus}</vcpu>\
         <sysinfo type='smbios'><system>\
         <entry name='manufacturer'>OpenStack Foundation</entry><entry name='product'>OpenStack Nova</entry>\
         <entry name='serial'>{id}</entry><entry name='uuid'>{id}</entry><entry name='family'>Virtual Machine</entry>\
         </system></sysinfo>",
    );
    firmware(&mut xml, plan);
    cpu(&mut xml, virt, host, &tuning_xml::topology(&plan.tuning));
    features_and_clock(&mut xml, plan.hardware, virt);
    // Nothing would wake a guest that suspends itself.
    xml.push_str(
        "<pm><suspend-to-mem enabled='no'/><suspend-to-disk enabled='no'/></pm>\
         <on_poweroff>destroy</on_poweroff><on_reboot>restart</on_reboot><on_crash>destroy</on_crash>\
         <devices>",
    );
    drive_xml::render(&mut xml, plan, &tuning_xml::disk_limits(&plan.tuning));
    pci_ports(&mut xml, plan.hardware);
    controllers(&mut xml, plan.hardware);
    for card in &plan.cards {
        xml.push_str(&nic_xml::render(card, plan.hardware.nic));
    }
    screen(&mut xml, host.video(plan.hardware.video), plan.hardware.machine);
    if plan.hardware.guest_agent {
        xml.push_str(GUEST_AGENT);
    }
    let (rng, watchdog) = (tuning_xml::rng(&plan.tuning), tuning_xml::watchdog(&plan.tuning));
    let console = path(&plan.console);
    let _ = write!(
        xml,
        "<serial type='pty'><log file='{console}' append='on'/></serial>\
         {rng}{watchdog}\
         <memballoon model='none'/>\
         </devices></domain>",
    );
    xml
}

pub(super) fn domain_type(virt: VirtType) -> &'static str {
    if virt == VirtType::Kvm { "kvm" } else { "qemu" }
}

/// How the names of drives on a bus begin, in libvirt and in Nova's metadata.
pub(crate) fn drive_prefix(bus: Bus) -> &'static str {
    match bus {
        Bus::Virtio => "vd",
        Bus::Ide => "hd",
        Bus::Scsi | Bus::Sata | Bus::Usb | Bus::Other => "sd",
    }
}

fn firmware(xml: &mut String, plan: &Plan) {
    let machine = plan.hardware.machine.name();
    let mut board = format!("<type arch='x86_64' machine='{machine}'>hvm</type><smbios mode='sysinfo'/>");
    board.push_str(tuning_xml::boot_menu(&plan.tuning));
    if let Some(kernel) = &plan.kernel {
        let (file, command_line) = (path(&kernel.file), escaped(&kernel.command_line));
        let _ = write!(board, "<kernel>{file}</kernel><cmdline>{command_line}</cmdline>");
        board.extend(
            kernel
                .ramdisk
                .as_ref()
                .map(|file| format!("<initrd>{}</initrd>", path(file))),
        );
    }
    let _ = if plan.hardware.firmware == Firmware::Uefi {
        // libvirt picks the firmware, which writes to the serial port by itself, and creates the variables at the first start.
        // Before 8.6 it reads <nvram> only beside a <loader>, and 9.0 refuses its attributes here.
        let nvram = path(&plan.nvram);
        write!(
            xml,
            "<os firmware='efi'>{board}<firmware><feature enabled='no' name='secure-boot'/></firmware>\
             <loader/><nvram>{nvram}</nvram></os>",
        )
    } else {
        write!(xml, "<os>{board}<bios useserial='yes'/></os>")
    };
}

fn cpu(xml: &mut String, virt: VirtType, host: &Capabilities, topology: &str) {
    let Some(model) = host.named_cpu(virt) else {
        let _ = write!(xml, "<cpu mode='host-passthrough' check='none'>{topology}</cpu>");
        return;
    };
    let _ = write!(
        xml,
        "<cpu mode='custom' match='exact' check='none'><model fallback='allow'>{model}</model>{topology}</cpu>"
    );
}

/// The tick policies keep a guest's time right while its host is busy.
fn features_and_clock(xml: &mut String, hardware: Hardware, virt: VirtType) {
    let offset = if hardware.windows { "localtime" } else { "utc" };
    // Without these, Windows takes a vCPU that had to wait for a hung one, and crashes.
    let (hyperv, hyperv_clock) = match (hardware.windows, virt) {
        (true, VirtType::Kvm) => (
            "<hyperv><relaxed state='on'/><vapic state='on'/><spinlocks state='on' retries='8191'/></hyperv>",
            "<timer name='hypervclock' present='yes'/>",
        ),
        _ => ("", ""),
    };
    let _ = write!(
        xml,
        "<features><acpi/><apic/>{hyperv}</features><clock offset='{offset}'>\
         <timer name='pit' tickpolicy='delay'/><timer name='rtc' tickpolicy='catchup'/>{hyperv_clock}</clock>",
    );
}

/// SATA and IDE are part of the chipset, or added by libvirt.
fn controllers(xml: &mut String, hardware: Hardware) {
    if hardware.uses(Bus::Scsi) {
        let _ = write!(xml, "<controller type='scsi' model='{}'/>", hardware.scsi.name());
    }
    // A controller for the tablet alone must not move the disks of an existing VM.
    let address = if hardware.uses(Bus::Usb) { "" } else { USB_ADDRESS };
    let _ = write!(xml, "<controller type='usb' model='qemu-xhci'>{address}</controller>");
}

/// On q35 each hot-plugged device needs a free root port, and root ports cannot be hot-plugged.
fn pci_ports(xml: &mut String, hardware: Hardware) {
    if hardware.machine != MachineType::Q35 {
        return xml.push_str(VOLUME_BRIDGE);
    }
    xml.push_str("<controller type='pci' model='pcie-root'/>");
    xml.push_str(&"<controller type='pci' model='pcie-root-port'/>".repeat(SHARED_PORTS + DATA_VOLUMES_MAX));
    // The other models are conventional PCI devices.
    if !matches!(hardware.nic, NicModel::Virtio | NicModel::E1000e) {
        xml.push_str("<controller type='pci' model='pcie-to-pci-bridge'/>");
    }
}

/// libvirt puts the VNC socket into the domain's private folder. A tablet keeps the guest's pointer under the user's.
fn screen(xml: &mut String, model: VideoModel, machine: MachineType) {
    let fixed = machine == MachineType::Q35 && model != VideoModel::Absent;
    let (model, address) = (model.name(), if fixed { VIDEO_ADDRESS } else { "" });
    let _ = write!(
        xml,
        "<video><model type='{model}'/>{address}</video>\
         <graphics type='vnc' sharePolicy='ignore'><listen type='socket'/></graphics>\
         <input type='keyboard' bus='ps2'/><input type='tablet' bus='usb'/>",
    );
}

/// The user's name for it, for whoever lists domains. libvirt takes no line breaks there, and no blank title.
fn title(name: &str) -> String {
    let line: String = name.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    match line.trim() {
        "" => String::new(),
        line => format!("<title>{}</title>", escaped(line)),
    }
}

pub(super) fn path(path: &Path) -> String {
    escaped(&path.to_string_lossy())
}

/// Text as XML holds it. Characters that XML cannot hold are replaced.
fn escaped(text: &str) -> String {
    let mut safe = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => safe.push_str("&amp;"),
            '<' => safe.push_str("&lt;"),
            '>' => safe.push_str("&gt;"),
            '\'' => safe.push_str("&apos;"),
            '"' => safe.push_str("&quot;"),
            '\u{fffe}' | '\u{ffff}' => safe.push(char::REPLACEMENT_CHARACTER),
            c if c.is_control() => safe.push(char::REPLACEMENT_CHARACTER),
            c => safe.push(c),
        }
    }
    safe
}

#[cfg(test)]
pub(super) mod tests {
    use compute_protocol::Mac;
    use uuid::Uuid;

    use super::*;
    use crate::driver::{BaseFormat, Card, Drive, Kernel, Medium};

    fn drives(hardware: Hardware) -> Vec<Drive> {
        let root = Drive {
            file: "/d/disk.qcow2".into(),
            format: BaseFormat::Qcow2,
            backing: Some(("/i/ab".into(), BaseFormat::Raw)),
            medium: Medium::Disk,
            bus: hardware.disk_bus,
            boots: true,
        };
        let config = Drive {
            file: "/d/config.iso".into(),
            format: BaseFormat::Raw,
            backing: None,
            medium: Medium::ConfigDrive,
            bus: hardware.config_drive_bus,
            boots: false,
        };
        vec![root, config]
    }

    pub(crate) fn plan() -> Plan {
        Plan {
            id: Uuid::from_u128(0x1111),
            name: "vm".into(),
            vcpus: 2,
            memory_mib: 512,
            tuning: Default::default(),
            drives: drives(Hardware::default()),
            volumes: Vec::new(),
            kernel: None,
            console: "/d/console.log".into(),
            nvram: "/d/nvram.fd".into(),
            hardware: Hardware::default(),
            cards: vec![Card {
                mac: Mac([0xfa, 0x16, 0x3e, 0, 0, 1]),
                tap: "halo0123456789a".into(),
                mtu: 1450,
            }],
        }
    }

    fn render(plan: &Plan, name: &str, virt: VirtType) -> String {
        super::render(plan, name, virt, &Capabilities::default())
    }

    fn assert_has(hardware: Hardware, virt: VirtType, parts: &[&str]) {
        let xml = render(
            &Plan {
                hardware,
                drives: drives(hardware),
                ..plan()
            },
            "halo-x",
            virt,
        );
        for part in parts {
            assert!(xml.contains(part), "{part} in {xml}");
        }
    }

    #[test]
    fn a_vm_of_release_0_2_keeps_its_devices_and_gains_video() {
        let parts = [
            "<os><type arch='x86_64' machine='q35'>",
            "<target dev='vda' bus='virtio'/>",
            "<target dev='vdb' bus='virtio'/>",
            "<model type='virtio'/><mtu",
            "<clock offset='utc'>",
            "<bios useserial='yes'/>",
            "model='qemu-xhci'><address ",
            "<listen type='socket'/>",
            "<video><model type='vga'/><address ",
            "<suspend-to-mem enabled='no'/><suspend-to-disk enabled='no'/>",
        ];
        assert_has(Hardware::default(), VirtType::Qemu, &parts);
        assert!(!render(&plan(), "halo-x", VirtType::Qemu).contains("virtio-serial"));
    }

    #[test]
    fn the_image_decides_about_firmware_buses_and_clock() {
        let hardware = Hardware {
            firmware: Firmware::Uefi,
            disk_bus: Bus::Scsi,
            config_drive_bus: Bus::Usb,
            nic: NicModel::E1000,
            windows: true,
            guest_agent: true,
            ..Hardware::default()
        };
        let parts = [
            "<os firmware='efi'>",
            "<loader/><nvram>/d/nvram.fd</nvram>",
            "<target dev='sda' bus='scsi'/>",
            "device='cdrom'",
            "<target dev='sdb' bus='usb'/>",
            "<controller type='scsi' model='virtio-scsi'/><controller type='usb' model='qemu-xhci'></controller>",
            "<model type='e1000'/>",
            "<clock offset='localtime'>",
            "<hyperv>",
            "org.qemu.guest_agent.0",
        ];
        assert_has(hardware, VirtType::Kvm, &parts);
    }

    #[test]
    fn the_whole_chain_of_disks_is_stated() {
        let xml = render(&plan(), "halo-x", VirtType::Qemu);
        let chain = "<driver name='qemu' type='qcow2' discard='unmap'/><source file='/d/disk.qcow2'></source>\
                     <backingStore type='file'><format type='raw'/>\
                     <source file='/i/ab'><seclabel model='dac' relabel='no'/></source><backingStore/></backingStore>";
        assert!(xml.contains(chain), "{xml}");
        assert!(xml.starts_with("<domain type='qemu'>"));
        assert!(render(&plan(), "halo-x", VirtType::Kvm).starts_with("<domain type='kvm'>"));
    }

    #[test]
    fn only_q35_gets_spare_root_ports() {
        let mut plan = plan();
        for (machine, ports) in [(MachineType::Q35, 47), (MachineType::Pc, 0)] {
            plan.hardware.machine = machine;
            assert_eq!(
                render(&plan, "halo-x", VirtType::Qemu)
                    .matches("pcie-root-port")
                    .count(),
                ports
            );
        }
    }

    #[test]
    fn a_kernel_command_line_stays_text() {
        let kernel = Some(Kernel {
            file: "/k".into(),
            ramdisk: Some("/r".into()),
            command_line: "</cmdline>".into(),
        });
        let xml = render(&Plan { kernel, ..plan() }, "halo-x", VirtType::Qemu);
        assert!(
            xml.contains("<kernel>/k</kernel><cmdline>&lt;/cmdline&gt;</cmdline><initrd>/r</initrd>"),
            "{xml}"
        );
    }

    #[test]
    fn a_name_stays_text() {
        let plan = Plan {
            name: "</title><devices><disk/>\n\u{1}&".into(),
            ..plan()
        };
        let xml = render(&plan, "halo-x", VirtType::Qemu);
        assert!(
            xml.contains("<title>&lt;/title&gt;&lt;devices&gt;&lt;disk/&gt;  &amp;</title>"),
            "{xml}"
        );
        let blank = Plan {
            name: "\n\t ".into(),
            ..plan
        };
        assert!(!render(&blank, "halo-x", VirtType::Qemu).contains("<title"));
    }
}
