//! Checks what `halo up --compute` needs to run VMs: programs, root access, hardware virtualization, kernel features.

use std::path::Path;
use std::process::Command;

use super::{Finding, Verdict, firewall};
use crate::up::host;

const PROGRAMS: &str = "programs for machines";
const ROOT: &str = "root for machines";
const PROCESSOR: &str = "processor for machines";
const NETWORKS: &str = "networks of machines";
const ISOLATION: &str = "isolation of VMs";
const UEFI: &str = "UEFI for VMs";

/// Everything about machines; nothing of it is needed for storage, so nothing is worse than poor.
pub(super) fn all() -> Vec<Finding> {
    let files = ["/dev/net/tun", "/proc/self/ns/net"].map(Path::new);
    let can_probe = rustix::process::geteuid().is_root();
    let probed = can_probe.then(|| (datapath::check(), datapath::supports_vlans()));
    let networks = networks(files.iter().all(|file| file.exists()), probed);
    let sockets = ["/run/libvirt/libvirt-sock", "/run/libvirt/virtqemud-sock"].map(Path::new);
    let isolation = isolation(sockets.iter().any(|socket| socket.exists()), has_own_libvirtd());
    let mut findings = vec![programs(), root(), processor(), networks];
    findings.extend(firewall::for_vms());
    findings.extend([isolation, uefi()]);
    findings
}

/// Whether an agent with the default `data` has started a libvirtd of its own. Only root may be able to see that.
fn has_own_libvirtd() -> bool {
    let clusters = std::fs::read_dir("/var/lib/halo").into_iter().flatten().flatten();
    clusters
        .map(|cluster| cluster.path().join("libvirt"))
        .any(|own| own.exists())
}

fn isolation(system_libvirtd: bool, own_libvirtd: bool) -> Finding {
    match (system_libvirtd, own_libvirtd) {
        (_, true) => Finding::poor(
            ISOLATION,
            "an agent here has its own libvirtd, which runs QEMU unconfined, on some hosts as root",
            "for untrusted guests, move to the system's libvirtd: docs/vm-host-setup.md",
        ),
        (false, false) => Finding::poor(
            ISOLATION,
            "no libvirtd runs, so with --compute QEMU would run unconfined, on some hosts as root",
            "sudo systemctl enable --now libvirtd",
        ),
        (true, false) => Finding::good(ISOLATION, "a new agent uses the system's libvirtd and its confinement"),
    }
}

/// libvirt finds firmware by the descriptors that its package installs.
fn uefi() -> Finding {
    let mut descriptors = std::fs::read_dir("/usr/share/qemu/firmware")
        .into_iter()
        .flatten()
        .flatten();
    let is_x86 = |name: &str| ["x86_64", "x64", "ovmf"].iter().any(|word| name.contains(word));
    if descriptors.any(|file| is_x86(&file.file_name().to_string_lossy())) {
        return Finding::good(UEFI, "OVMF is installed");
    }
    Finding::poor(
        UEFI,
        "OVMF is missing; only needed for images with hw_firmware_type=uefi",
        "sudo apt-get install ovmf",
    )
}

fn programs() -> Finding {
    let missing = host::missing(&host::program_folders());
    if missing.is_empty() {
        return Finding::good(PROGRAMS, "libvirt, QEMU, dnsmasq, nftables and conntrack are installed");
    }
    let (names, packages): (Vec<_>, Vec<_>) = missing.into_iter().unzip();
    Finding::poor(
        PROGRAMS,
        format!("missing: {}; only needed with --compute", names.join(", ")),
        format!("sudo apt-get install {}", packages.join(" ")),
    )
}

fn root() -> Finding {
    if rustix::process::geteuid().is_root() {
        return Finding::good(ROOT, "this user is root");
    }
    match Command::new("sudo").arg("--version").output() {
        Ok(_) => Finding::good(ROOT, "available through sudo"),
        Err(_) => Finding::poor(
            ROOT,
            "neither root nor sudo; only needed with --compute",
            "su -c 'apt-get install sudo'",
        ),
    }
}

/// A device file alone proves nothing: where the processor does not offer it, usual kernels die in the machine.
fn processor() -> Finding {
    let flags = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let helps = flags.split_whitespace().any(|flag| flag == "vmx" || flag == "svm");
    match (helps, Path::new("/dev/kvm").exists()) {
        (true, true) => Finding::good(PROCESSOR, "hardware virtualization (KVM) is available"),
        (true, false) => Finding::poor(
            PROCESSOR,
            "the CPU supports virtualization, but /dev/kvm is missing",
            "sudo modprobe -a kvm kvm_intel kvm_amd",
        ),
        (false, _) => Finding::poor(
            PROCESSOR,
            "no hardware virtualization: VMs are emulated, which is slow",
            "enable it in the firmware, or enable nested virtualization if this computer is a VM",
        ),
    }
}

/// `probed` is what the host lacks, and whether it has VLANs.
fn networks(files: bool, probed: Option<(Vec<String>, bool)>) -> Finding {
    match probed {
        _ if !files => Finding::poor(
            NETWORKS,
            "the kernel lacks TAP devices (/dev/net/tun) or network namespaces",
            "sudo modprobe tun",
        ),
        Some((missing, _)) if !missing.is_empty() => Finding::told(NETWORKS, Verdict::Poor, missing.join("; ")),
        Some((_, true)) => Finding::good(NETWORKS, "the kernel has bridges, VXLAN, VLANs and nftables"),
        Some((_, false)) => Finding::good(
            NETWORKS,
            "the kernel has bridges, VXLAN and nftables, but no 802.1Q for networks of type vlan",
        ),
        None => Finding::good(
            NETWORKS,
            "the kernel has TAP devices and network namespaces; bridges were not checked, because that requires root",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn qemu_as_root_is_named() {
        assert_eq!(isolation(true, false).verdict, Verdict::Good);
        for finding in [isolation(false, false), isolation(true, true)] {
            assert!(finding.verdict == Verdict::Poor && finding.found.contains("as root"));
        }
    }

    #[test]
    fn a_kernel_without_bridges_is_found_out_by_root_alone() {
        let refused = Some((vec!["Unknown device type".into()], true));
        let cases = [
            (true, Some((Vec::new(), false)), Verdict::Good, "no 802.1Q"),
            (true, refused, Verdict::Poor, "Unknown device type"),
            (true, None, Verdict::Good, "bridges were not checked"),
            (false, None, Verdict::Poor, "/dev/net/tun"),
        ];
        for (files, probed, verdict, said) in cases {
            let finding = networks(files, probed);
            assert_eq!(finding.verdict, verdict);
            assert!(finding.found.contains(said), "{}", finding.found);
        }
    }
}
