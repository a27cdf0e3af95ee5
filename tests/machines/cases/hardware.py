"""QEMU starts with every bus, controller, NIC and video model that an image can ask for, and its BIOS reads the disk."""

from pathlib import Path

import host

# A boot sector that prints "!" eight times through the BIOS and halts.
CODE = bytes.fromhex("b90800 b8210e 31db cd10 e2f7 b80a0e cd10 f4 ebfd")
DISK = (CODE.ljust(510, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0")
PROPERTIES = ("hw_disk_bus", "hw_scsi_model", "hw_cdrom_bus", "hw_vif_model", "hw_video_model", "hw_machine_type")
# The values of those properties, and what QEMU's command line has for them.
VARIANTS = (
    (("ide", "", "", "rtl8139", "cirrus", ""), "pc-i440fx ide-hd ide-cd rtl8139 cirrus-vga"),
    (("sata", "", "virtio", "ne2k_pci", "vmvga", "pc"), "pc-i440fx ahci ide-hd virtio-blk ne2k_pci vmware-svga"),
    (("usb", "", "", "e1000", "virtio", ""), "pc-q35 qemu-xhci usb-storage e1000 virtio-vga"),
    (("scsi", "", "sata", "e1000e", "bochs", ""), "virtio-scsi scsi-hd ide-cd e1000e bochs-display"),
    (("scsi", "lsilogic", "", "pcnet", "none", ""), '"lsi" scsi-hd scsi-cd pcnet'),
    (("scsi", "lsisas1068", "", "vmxnet3", "qxl", ""), "mptsas1068 vmxnet3"),
    (("scsi", "lsisas1078", "ide", "", "", "pc"), "pc-i440fx megasas ide-cd VGA"),
    (("scsi", "vmpvscsi", "usb", "", "", ""), "pvscsi usb-storage virtio-net"),
)


def run(world) -> None:
    cluster = world.cluster
    for values, devices in VARIANTS:
        machine = cluster.boot("vm", cluster.image(DISK, "raw", **dict(zip(PROPERTIES, values, strict=True))))
        cluster.wait_said(machine, "!" * 8)
        (emulator,) = host.emulators(machine)
        command = Path(f"/proc/{emulator}/cmdline").read_text()
        assert all(device in command for device in devices.split()), f"{values}: {devices} in {command}"
        assert cluster.machines.status("DELETE", f"/servers/{machine}") == 204
    host.wait_clean()
    cluster.remove_all()
