//! The capabilities of this host's libvirt and QEMU, read from libvirt's XML when the agent starts.

use std::path::PathBuf;

use compute_protocol::{Bus, Choice, Firmware, MachineType, NicModel, ScsiModel, VideoModel, VirtType};
use sha2::{Digest, Sha256};

/// The first QEMU that emulates AVX2, 7.2, as libvirt counts versions.
const QEMU_WITH_AVX2: u32 = 7_002_000;

/// What this host's libvirt and QEMU can do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capabilities {
    /// The user and group that QEMU runs as, if libvirt says so.
    pub qemu_user: Option<(u32, u32)>,
    /// UEFI firmware is installed.
    pub uefi: bool,
    /// Its files.
    pub(crate) firmware: Vec<PathBuf>,
    /// QEMU has the i440FX chipset, and with it IDE.
    pub(super) pc: bool,
    /// QEMU can emulate x86-64-v3.
    pub(super) emulates_v3: bool,
    /// Distributions put some models into optional packages.
    pub(super) video: Vec<VideoModel>,
    /// The host's CPU model, and a digest of its features.
    pub(crate) host_cpu: String,
    /// The models that it can run.
    pub(super) cpu_models: Vec<String>,
    /// The one that the operator chose.
    pub(super) cpu_model: Option<String>,
}

impl Capabilities {
    /// Reads the host's capabilities and those of an x86-64 domain.
    pub(super) fn read(host: &str, domain: &str, qemu_version: u32, virt: VirtType) -> Self {
        let has = |element: &str, list: &str, value: &str| {
            let element = between(
                domain,
                &format!("<{element} supported='yes'>"),
                &format!("</{element}>"),
            );
            let values = element.and_then(|element| between(element, &format!("<enum name='{list}'>"), "</enum>"));
            values.is_some_and(|values| values.contains(&format!("<value>{value}</value>")))
        };
        let video = VideoModel::ALL.iter().copied();
        Self {
            qemu_user: qemu_user(host, virt),
            host_cpu: host_cpu(domain),
            cpu_models: domain
                .split("<model usable='yes'")
                .skip(1)
                .filter_map(|rest| between(rest, ">", "<"))
                .map(String::from)
                .collect(),
            cpu_model: None,
            uefi: has("os", "firmware", "efi"),
            firmware: firmware(domain),
            pc: host.contains(">pc</machine>"),
            emulates_v3: qemu_version >= QEMU_WITH_AVX2,
            video: video.filter(|model| has("video", "modelType", model.name())).collect(),
        }
    }

    /// The features that the agent offers. Every video model is among them, because VGA can stand in.
    #[must_use]
    pub fn features(&self) -> Vec<String> {
        fn all<T: Choice>() -> impl Iterator<Item = String> {
            T::ALL.iter().map(|value| value.feature())
        }
        let buses = Bus::ALL.iter().filter(|bus| self.pc || **bus != Bus::Ide);
        let mut features = Vec::new();
        features.extend(self.uefi.then(|| Firmware::Uefi.feature()));
        features.extend(self.pc.then(|| MachineType::Pc.feature()));
        features.extend(buses.clone().map(|bus| bus.feature()));
        features.extend(buses.map(|bus| bus.cdrom_feature()));
        features.extend(all::<ScsiModel>().chain(all::<NicModel>()).chain(all::<VideoModel>()));
        features
    }

    /// The CPU model of VMs; none if they get the host's own.
    pub(super) fn named_cpu(&self, virt: VirtType) -> Option<&str> {
        // The oldest models of x86-64-v3, which RHEL 10 needs, and of v2: every newer feature costs time when emulated.
        let emulated = if self.emulates_v3 { "Haswell-noTSX" } else { "Nehalem" };
        self.cpu_model
            .as_deref()
            .or((virt != VirtType::Kvm).then_some(emulated))
    }

    /// The video device for an image that asks for `wanted`.
    pub(super) fn video(&self, wanted: Option<VideoModel>) -> VideoModel {
        let possible = |model: &VideoModel| *model == VideoModel::Absent || self.video.contains(model);
        wanted.filter(possible).unwrap_or_default()
    }
}

fn firmware(domain: &str) -> Vec<PathBuf> {
    let loader = between(domain, "<loader supported='yes'>", "<enum").unwrap_or_default();
    let files = loader.split("<value>").filter_map(|rest| rest.split_once("</value>"));
    files.map(|(file, _)| file.into()).collect()
}

fn host_cpu(domain: &str) -> String {
    let cpu = between(domain, "<mode name='host-model' supported='yes'>", "</mode>").unwrap_or_default();
    let mut features: Vec<&str> = cpu
        .split('<')
        .map(str::trim)
        .filter(|tag| tag.starts_with("feature "))
        .collect();
    features.sort_unstable();
    let model = between(cpu, ">", "</model>").unwrap_or("unknown");
    format!("{model}+{}", hex::encode(&Sha256::digest(features.concat())[..4]))
}

/// Reads `<model>dac</model>…<baselabel type='kvm'>+64055:+109</baselabel>`.
fn qemu_user(host: &str, virt: VirtType) -> Option<(u32, u32)> {
    let kind = super::domain_xml::domain_type(virt);
    let dac = between(host, "<model>dac</model>", "</secmodel>")?;
    let (user, group) = between(dac, &format!("<baselabel type='{kind}'>"), "<")?.split_once(':')?;
    let number = |text: &str| text.trim_start_matches('+').parse().ok();
    Some((number(user)?, number(group)?))
}

pub(super) fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.split_once(end)?.0)
}

#[cfg(test)]
mod tests {
    use compute_protocol::Hardware;

    use super::*;

    #[test]
    fn qemus_user_is_read_from_the_capabilities() {
        let text = "<secmodel><model>apparmor</model><baselabel type='qemu'>x:y</baselabel></secmodel>\
                    <secmodel><model>dac</model><doi>0</doi><baselabel type='kvm'>+64055:+109</baselabel>\
                    <baselabel type='qemu'>+64055:+110</baselabel></secmodel>";
        assert_eq!(qemu_user(text, VirtType::Kvm), Some((64055, 109)));
        assert_eq!(qemu_user(text, VirtType::Qemu), Some((64055, 110)));
        assert_eq!(qemu_user("<capabilities/>", VirtType::Qemu), None);
    }

    #[test]
    fn only_what_is_installed_is_offered() {
        let hardware = Hardware {
            firmware: Firmware::Uefi,
            machine: MachineType::Pc,
            disk_bus: Bus::Ide,
            config_drive_bus: Bus::Sata,
            video: Some(VideoModel::Qxl),
            ..Hardware::default()
        };
        let domain = |firmware: &str| {
            format!(
                "<os supported='yes'>{firmware}<loader supported='yes'><enum name='type'><value>rom</value></enum></loader></os>\
                 <video supported='yes'><enum name='modelType'><value>vga</value><value>cirrus</value></enum></video>"
            )
        };
        let efi = domain("<enum name='firmware'><value>efi</value></enum>");
        let full = Capabilities::read("<machine canonical='x'>pc</machine>", &efi, 7_002_022, VirtType::Qemu);
        assert!(full.emulates_v3 && hardware.missing(&full.features()).is_empty());
        assert_eq!(full.video(Some(VideoModel::Cirrus)), VideoModel::Cirrus);
        assert_eq!(full.video(hardware.video), VideoModel::Vga);

        let bare = Capabilities::read("", &domain("<enum name='firmware'/>"), 6_002_000, VirtType::Qemu);
        let missing = ["hw_firmware_type=uefi", "hw_machine_type=pc", "hw_disk_bus=ide"];
        assert_eq!(hardware.missing(&bare.features()), missing);
        assert!(!bare.emulates_v3);
    }
}
