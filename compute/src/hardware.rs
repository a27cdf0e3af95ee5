//! Derives a VM's hardware from its image's properties. A property that the guest needs in order to work is either honoured or
//! rejected with an error that names it. All other properties are hints, and never cause a rejection.

use std::collections::BTreeMap;

use compute_protocol::bounds::beginning;
use compute_protocol::{Bus, CDROM_BUS, Choice, Firmware, Hardware, MachineType, NicModel, ScsiModel, VideoModel};
use serde::{Deserialize, Serialize};

pub(crate) const GUEST_AGENT: &str = "hw_qemu_guest_agent";
/// How much of a property a refusal repeats.
const SHOWN_BYTES_MAX: usize = 80;
/// How the names of other architectures begin. x86 has too many spellings to list.
const FOREIGN: [&str; 22] = [
    "aarch",
    "alpha",
    "arm",
    "cris",
    "hppa",
    "ia64",
    "lm32",
    "loong",
    "m68k",
    "microblaze",
    "mips",
    "openrisc",
    "or1k",
    "parisc",
    "power",
    "ppc",
    "riscv",
    "s390",
    "sh4",
    "sparc",
    "unicore",
    "xtensa",
];
/// Property, alias and value: QEMU's names, and VMware's as Nova reads them.
const ALIASES: [(&str, &str, &str); 11] = [
    (Bus::PROPERTY, "virtio-blk", "virtio"),
    (Bus::PROPERTY, "virtio-blk-pci", "virtio"),
    (Bus::PROPERTY, "virtio-scsi", "scsi"),
    (NicModel::PROPERTY, "virtio-net", "virtio"),
    (NicModel::PROPERTY, "virtio-net-pci", "virtio"),
    (NicModel::PROPERTY, "virtuale1000", "e1000"),
    (NicModel::PROPERTY, "virtuale1000e", "e1000e"),
    (NicModel::PROPERTY, "virtualpcnet32", "pcnet"),
    (NicModel::PROPERTY, "virtualvmxnet3", "vmxnet3"),
    (ScsiModel::PROPERTY, "lsilogicsas", "lsisas1068"),
    (ScsiModel::PROPERTY, "paravirtual", "vmpvscsi"),
];
/// Nova's spellings of true.
const TRUE: [&str; 6] = ["1", "t", "true", "on", "y", "yes"];

/// Where a VM's config drive and volumes go.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskLayout {
    /// The config drive is on the root disk's bus, and volumes are on virtio: the first is usually `/dev/vdc`.
    #[default]
    Halo,
    /// The config drive is a CD-ROM, and volumes follow a root disk on virtio-scsi: the first is `/dev/vdb` or `/dev/sdb`.
    Nova,
}

impl Choice for DiskLayout {
    const PROPERTY: &'static str = "halo_disk_layout";
    const ALL: &'static [Self] = &[Self::Halo, Self::Nova];

    fn name(self) -> &'static str {
        match self {
            Self::Halo => "halo",
            Self::Nova => "nova",
        }
    }
}

/// A property that no VM can have.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{name}={value}: {why}")]
pub(crate) struct Unsupported {
    name: String,
    value: String,
    why: String,
}

struct Properties<'a>(&'a BTreeMap<String, String>);

/// The hardware for an image with these properties. `layout` applies unless they name one.
pub(crate) fn of(properties: &BTreeMap<String, String>, layout: DiskLayout) -> Result<Hardware, Unsupported> {
    let properties = Properties(properties);
    properties.check_requirements()?;
    let firmware = properties.choice(Firmware::PROPERTY)?.unwrap_or_default();
    let disk_bus = properties.choice(Bus::PROPERTY)?.unwrap_or_default();
    // Nova's default is `pc`, so images that ask for IDE seldom name a machine type.
    let usual = if disk_bus == Bus::Ide {
        MachineType::Pc
    } else {
        MachineType::Q35
    };
    let machine = properties.machine_type()?.unwrap_or(usual);
    let exists = |bus: &Bus| *bus != Bus::Ide || machine == MachineType::Pc;
    if !exists(&disk_bus) {
        return Err(properties.refuse(Bus::PROPERTY, "hw_machine_type q35 has no IDE; use sata, or pc"));
    }
    let is_nova = properties.choice(DiskLayout::PROPERTY)?.unwrap_or(layout) == DiskLayout::Nova;
    let windows = properties.is("os_type", &["windows"]);
    // The guest has a driver for its root disk's bus. Cloud kernels have none for SATA, Nova's default on q35.
    let config_drive_bus = match properties.hint(CDROM_BUS).filter(exists).unwrap_or(disk_bus) {
        Bus::Virtio if is_nova && windows => Bus::Sata,
        Bus::Virtio if is_nova => Bus::Scsi,
        bus => bus,
    };
    let mut hardware = Hardware {
        firmware,
        machine,
        disk_bus,
        config_drive_bus,
        volume_bus: Bus::Virtio,
        scsi: ScsiModel::default(),
        nic: properties.choice(NicModel::PROPERTY)?.unwrap_or_default(),
        video: properties.hint(VideoModel::PROPERTY),
        windows,
        guest_agent: properties.is(GUEST_AGENT, &TRUE),
    };
    if disk_bus == Bus::Scsi {
        hardware.scsi = properties.choice(ScsiModel::PROPERTY)?.unwrap_or_default();
    } else if hardware.uses(Bus::Scsi) {
        hardware.scsi = properties.hint(ScsiModel::PROPERTY).unwrap_or_default();
    }
    // The other controllers have room for few disks, and IDE and SATA have no hot plug.
    if is_nova && disk_bus == Bus::Scsi && hardware.scsi == ScsiModel::Virtio {
        hardware.volume_bus = Bus::Scsi;
    }
    if firmware == Firmware::Uefi && disk_bus == Bus::Scsi && hardware.scsi != ScsiModel::Virtio {
        return Err(properties.refuse(
            ScsiModel::PROPERTY,
            "UEFI boots from no SCSI controller but virtio-scsi",
        ));
    }
    Ok(hardware)
}

impl Properties<'_> {
    /// Refuses what the image requires and no host has.
    fn check_requirements(&self) -> Result<(), Unsupported> {
        let refuse_if = |refused: bool, name: &str, why: &str| match refused {
            true => Err(self.refuse(name, why)),
            false => Ok(()),
        };
        let only = |name: &str, values: &[&str], why: &str| {
            refuse_if(self.get(name).is_some() && !self.is(name, values), name, why)
        };
        let never = |name: &str, values: &[&str], why: &str| refuse_if(self.is(name, values), name, why);
        for name in [
            self.current_or("hw_architecture", "architecture"),
            "hw_emulation_architecture",
        ] {
            let value = self.get(name).unwrap_or_default();
            refuse_if(
                FOREIGN.iter().any(|start| value.starts_with(start)),
                name,
                "VMs are x86-64",
            )?;
        }
        let mode = self.current_or("hw_vm_mode", "vm_mode");
        never(mode, &["xen", "pv", "uml", "exe"], "VMs are fully virtualized (hvm)")?;
        only("hw_tpm_version", &[], "VMs have no TPM")?;
        never("os_secure_boot", &["required"], "VMs have no Secure Boot")?;
        never("hw_mem_encryption", &TRUE, "the memory of VMs is not encrypted")?;
        never("hw_ephemeral_encryption", &TRUE, "the disks of VMs are not encrypted")?;
        let mut traits = self.0.keys().filter(|name| name.starts_with("trait:COMPUTE_SECURITY_"));
        traits.try_for_each(|name| never(name, &["required"], "no host has this trait"))
    }

    /// A versioned type, such as `pc-q35-8.2`, stands for its family: hosts differ in the versions that they have.
    fn machine_type(&self) -> Result<Option<MachineType>, Unsupported> {
        match self.get(MachineType::PROPERTY) {
            Some(value) if value.split('-').any(|part| part == "q35") => Ok(Some(MachineType::Q35)),
            Some(value) if value.starts_with("pc-") || value == "ubuntu" => Ok(Some(MachineType::Pc)),
            _ => self.choice(MachineType::PROPERTY),
        }
    }

    fn choice<T: Choice>(&self, name: &str) -> Result<Option<T>, Unsupported> {
        match self.hint(name) {
            None if self.get(name).is_some() => {
                let names: Vec<_> = T::ALL.iter().map(|value| value.name()).collect();
                Err(self.refuse(name, &format!("the supported values are {}", names.join(", "))))
            }
            known => Ok(known),
        }
    }

    /// The property's value, if it is a known one.
    fn hint<T: Choice>(&self, name: &str) -> Option<T> {
        let value = self.get(name)?;
        let alias = ALIASES
            .iter()
            .find(|(property, alias, _)| *property == T::PROPERTY && *alias == value);
        let value = alias.map_or(value.as_str(), |(.., meant)| meant);
        T::ALL.iter().copied().find(|known| known.name() == value)
    }

    /// Of a property with an older name, the name that counts.
    fn current_or(&self, current: &'static str, older: &'static str) -> &'static str {
        if self.get(current).is_some() { current } else { older }
    }

    fn is(&self, name: &str, values: &[&str]) -> bool {
        self.get(name).is_some_and(|value| values.contains(&value.as_str()))
    }

    /// In lower case. An empty value asks for nothing.
    fn get(&self, name: &str) -> Option<String> {
        let value = self.0.get(name)?.trim();
        (!value.is_empty()).then(|| value.to_ascii_lowercase())
    }

    fn refuse(&self, name: &str, why: &str) -> Unsupported {
        let value = self.0.get(name).map_or("", String::as_str);
        Unsupported {
            name: beginning(name, SHOWN_BYTES_MAX).to_owned(),
            value: beginning(value, SHOWN_BYTES_MAX).to_owned(),
            why: why.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(properties: &str) -> Result<Hardware, Unsupported> {
        let pairs = properties.split(' ').filter_map(|pair| pair.split_once('='));
        of(
            &pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect(),
            DiskLayout::Halo,
        )
    }

    #[test]
    fn hints_and_defaults_change_nothing() {
        for properties in [
            "",
            "hw_firmware_type=BIOS hw_disk_bus=virtio hw_vif_model=virtio hw_machine_type=pc-q35-8.2",
            "hw_firmware_type= hw_architecture= hw_tpm_version= kernel_id=",
            "architecture=amd64 vm_mode=hvm hypervisor_type=qemu os_distro=debian os_type=linux",
            "hw_architecture=i686 architecture=aarch64",
            "os_secure_boot=optional hw_mem_encryption=false hw_tpm_model=tpm-crb trait:HW_CPU_X86_AVX=required",
            "hw_qemu_guest_agent=no hw_rng_model=virtio hw_cpu_policy=dedicated hw_vif_multiqueue_enabled=true",
            "hw_scsi_model=buslogic hw_video_model=gop hw_cdrom_bus=xen",
            "hw_machine_type=q35 hw_cdrom_bus=ide",
            "hw_cdrom_bus=ide",
            "architecture=x86_64-v2 hw_emulation_architecture=unknown vm_mode=kvm",
            "hw_vif_model=virtio-net hw_disk_bus=virtio-blk",
        ] {
            assert_eq!(read(properties), Ok(Hardware::default()), "{properties}");
        }
    }

    #[test]
    fn what_an_image_asks_for_is_needed_of_its_host() {
        for (properties, needed) in [
            ("hw_firmware_type=UEFI", "hw_firmware_type=uefi"),
            ("hw_disk_bus=sata", "hw_disk_bus=sata"),
            ("hw_disk_bus=ide", "hw_machine_type=pc hw_disk_bus=ide"),
            ("hw_cdrom_bus=ide hw_machine_type=pc", "hw_machine_type=pc"),
            ("hw_machine_type=pc-i440fx-2.11", "hw_machine_type=pc"),
            ("hw_disk_bus=scsi hw_scsi_model=virtio-scsi", "hw_disk_bus=scsi"),
            ("hw_cdrom_bus=scsi hw_scsi_model=vmpvscsi hw_video_model=vga", ""),
            ("hw_cdrom_bus=scsi hw_scsi_model=buslogic", ""),
            ("hw_vif_model=VirtualE1000 hw_video_model=qxl", "hw_vif_model=e1000"),
            ("hw_vif_model=VirtualE1000e", "hw_vif_model=e1000e"),
            ("hw_vif_model=VirtualPCNet32", "hw_vif_model=pcnet"),
            ("hw_vif_model=VirtualVmxnet3", "hw_vif_model=vmxnet3"),
            (
                "hw_disk_bus=scsi hw_scsi_model=lsiLogicsas",
                "hw_disk_bus=scsi hw_scsi_model=lsisas1068",
            ),
            (
                "hw_disk_bus=scsi hw_scsi_model=paraVirtual",
                "hw_disk_bus=scsi hw_scsi_model=vmpvscsi",
            ),
            ("hw_qemu_guest_agent=Yes", ""),
            ("hw_video_model=none os_type=Windows", ""),
        ] {
            let hardware = read(properties).expect(properties);
            assert!(!hardware.is_default(), "{properties}");
            assert_eq!(hardware.missing(&[]).join(" "), needed);
        }
    }

    #[test]
    fn the_image_or_else_the_setting_chooses_the_layout() {
        let buses = |hardware: Hardware| (hardware.config_drive_bus, hardware.volume_bus);
        assert_eq!(
            of(&BTreeMap::new(), DiskLayout::Nova).map(buses),
            Ok((Bus::Scsi, Bus::Virtio))
        );
        let own = [(DiskLayout::PROPERTY.to_owned(), "halo".to_owned())].into();
        assert_eq!(of(&own, DiskLayout::Nova), Ok(Hardware::default()));
        for (properties, expected) in [
            ("hw_disk_bus=scsi", (Bus::Scsi, Bus::Virtio)),
            ("halo_disk_layout=nova hw_disk_bus=scsi", (Bus::Scsi, Bus::Scsi)),
            (
                "halo_disk_layout=nova hw_disk_bus=scsi hw_scsi_model=lsilogic",
                (Bus::Scsi, Bus::Virtio),
            ),
            ("halo_disk_layout=nova os_type=windows", (Bus::Sata, Bus::Virtio)),
        ] {
            assert_eq!(read(properties).map(buses), Ok(expected), "{properties}");
        }
    }

    #[test]
    fn what_cannot_boot_is_refused_by_name() {
        for properties in [
            "hw_architecture=aarch64 architecture=x86_64",
            "architecture=ppc64le",
            "architecture=ARM64",
            "architecture=riscv64",
            "hw_emulation_architecture=s390x",
            "vm_mode=xen",
            "os_secure_boot=Required hw_firmware_type=uefi",
            "hw_tpm_version=2.0",
            "hw_mem_encryption=True",
            "hw_ephemeral_encryption=1",
            "trait:COMPUTE_SECURITY_TPM_2_0=required",
            "hw_firmware_type=coreboot",
            "hw_machine_type=virt",
            "hw_disk_bus=xen",
            "halo_disk_layout=xen",
            "hw_disk_bus=ide hw_machine_type=q35",
            "hw_scsi_model=buslogic hw_disk_bus=scsi",
            "hw_scsi_model=lsilogic hw_disk_bus=scsi hw_firmware_type=uefi",
            "hw_vif_model=netfront",
        ] {
            let refusal = read(properties).expect_err(properties).to_string();
            let first = properties.split(' ').next().expect("there is one");
            assert!(refusal.starts_with(&format!("{first}: ")), "{refusal}");
        }
    }
}
