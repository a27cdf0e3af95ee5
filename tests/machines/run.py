#!/usr/bin/env python3
"""Images and machines: OpenStack's own client against a cluster started by `halo up --compute`, in a network without a way out.

  run.py --halo PATH                        what every change is tested with
  run.py --halo PATH --full                 every case but the soak
  run.py --halo PATH --only main_job        one of them
  run.py --halo PATH --only soak            an hour of load and faults on five nodes

Machines need root. Without it the cases that would have run are named, and nothing fails.
"""

import argparse
import os
import shutil
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

import host  # noqa: E402
import keepalived  # noqa: E402
import ssh  # noqa: E402
from computing import ComputingCluster  # noqa: E402
from guest_programs import GUEST_AGENT  # noqa: E402
from kit import apart, enclosure, real_images, runner, tiny_image  # noqa: E402

SMALL = ("traces", "ordinary_user", "no_libvirt", "main_job", "volumes", "ec2_requests")
CASES = ("traces", "ordinary_user", "no_libvirt", "main_job", "beside_a_backup", "three_at_once", "kills", "bad_input")
CASES += ("boot_messages", "hardware", "grub")
CASES += ("image_changes", "image_import", "image_download")
CASES += ("guest", "image_deleted", "kills_at_each_step", "no_room", "restarts", "running_libvirtd")
CASES += ("interfaces", "session", "network_commands", "opentofu", "debian", "two_hosts")
CASES += ("upgrade_networks", "upgrade_old_compute", "network_speed")
CASES += ("server_actions", "opentofu_changes", "evacuation", "upgrade_actions", "boot_speed")
# The word after a dot is the argument of the case's module.
CASES += ("action_kills.agent", "action_kills.libvirtd", "action_kills.compute", "action_kills.image")
CASES += ("guest_disks", "vnc", "action_commands", "snapshots", "mirror_kills", "image_formats")
CASES += ("everyday_changes", "list_speed", "scheduling", "host_figures", "many_hosts", "usage_month")
CASES += ("flavors", "queue_setup", "queue_kills", "queue_losses")
CASES += ("ansible_twice", "packer", "read_only", "doctor_vm")
CASES += ("volumes", "volume_two_hosts", "volume_evacuation", "volume_actions", "volume_images", "volume_postgres", "opentofu_volumes")
CASES += ("deleted_project", "device_names", "volume_hot_plug", "upgrade_volumes", "restore_postgres", "restore_moved")
CASES += ("ec2", "ec2_requests", "ec2_commands", "ec2_kills", "ec2_opentofu", "ec2_speed")
CASES += ("live_migration.volumes", "live_migration.local", "live_migration.system", "live_migration.hardware")
CASES += ("drain", "host_loss", "upgrade_migration")
CASES += ("migration_kills.preparing", "migration_kills.copying", "migration_kills.switching", "migration_speed", "lease_speed")
CASES += ("virtual_ip", "load_balancer", "kubernetes", "ipv6", "vlan", "upgrade_balancers", "balancer_speed")
CASES += ("server_backup", "backup_freeze")
# It must leave nothing of what the cases had made.
LAST = "halo down"
DEBIAN_IMAGE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "halo/debian-12-networkd.qcow2")


class World(runner.World):
    """What a case is given: the image, a folder, and a cluster that it shares with the other cases."""

    def __init__(self, options: argparse.Namespace, room: enclosure.Enclosure) -> None:
        super().__init__(options, options.folder)
        self.room = room
        self.image = self.folder / "tiny.qcow2"
        self.grub_image = self.folder / "grub.qcow2"
        self.started: ComputingCluster | None = None
        self.clusters = 0
        self.debian_image = DEBIAN_IMAGE
        self.key = self.folder / "key"
        self.public_key = ssh.new_key(self.key)
        self.network_state = host.network_state()

    def previous(self, release: str = "0.2") -> Path:
        """The `halo` of an earlier release."""
        for program in self.options.previous:
            if f" {release}." in apart.command(program, "--version"):
                return program
        raise runner.Skipped(f"release {release} is not given (`cargo xtask machines --full` builds it, --previous names it)")

    @property
    def cluster(self) -> ComputingCluster:
        """The cluster, started at the first use."""
        if self.started is None:
            self.clusters += 1
            cluster = ComputingCluster(self.halo, self.folder / f"cluster-{self.clusters}")
            cluster.up()
            self.started = cluster
        return self.started

    def stop(self) -> None:
        """Stops the cluster in order; the next case gets a new one."""
        if self.started is not None:
            self.started.down()
            self.started = None
            left = host.traces()
            assert not left, f"halo down left {left}"
            host.wait_network_state(self.network_state)

    def clear(self) -> None:
        """After a failure nothing is left, and the next case gets a new cluster."""
        self.started = None
        self.room.empty()
        self.network_state = host.network_state()


def main() -> int:
    frame = runner.Runner("machines", __doc__, CASES, SMALL, by_name=("soak",))
    frame.flags.add_argument("--image", type=Path, help="a tiny image that is there already; without it one is made")
    frame.flags.add_argument("--grub-image", type=Path, help="the same for the image of the case grub")
    frame.flags.add_argument("--previous", type=runner.resolved, action="append", default=[], help="the halo of 0.2 or 0.3, beside its agent")
    frame.flags.add_argument("--baseline", type=runner.resolved, help="the halo that boot_speed compares with (default: --previous)")
    frame.flags.add_argument("--guests-outside", action="store_true", help="for the case vlan of tests/systems, which runs the guests itself")
    frame.flags.add_argument("--soak-minutes", type=int, default=60, help="the length of the case soak, whose baseline is at a sixth (default: 60)")
    frame.flags.add_argument("--soak-seed", type=int, help="selects its faults and data (default: a random one)")
    frame.flags.add_argument("--folder", type=Path, help=argparse.SUPPRESS)
    options = frame.options()
    if options.soak_minutes < 1:
        frame.flags.error("--soak-minutes must be at least 1")
    if "soak" in options.only and not options.timeout:
        options.timeout = runner.FULL_CASE_SECONDS_MAX + 60 * options.soak_minutes
    if apart.entered():
        return inside(frame, options)
    if not apart.possible():
        return frame.left_out(options, "namespaces and machines need root")
    if not options.halo.with_name("halo-agent").exists():
        return frame.left_out(options, "halo-agent is not built, for which libvirt-dev is needed")
    with frame.folder(options) as folder:
        if not tiny_image.provide(folder / "tiny.qcow2", options.image):
            return frame.left_out(options, "the test image is made from the packages of Debian for x86-64")
        if options.grub_image:
            shutil.copyfile(options.grub_image, folder / "grub.qcow2")
        elif {"grub", "live_migration.local"} & set(options.only):
            # If it cannot be made, only its case fails.
            subprocess.run([tiny_image.BUILD, "--grub", folder / "grub.qcow2"], timeout=runner.CASE_SECONDS_MAX)
        if {"debian", "ipv6"} & set(options.only) and not DEBIAN_IMAGE.exists() and shutil.which("mmdebstrap"):
            subprocess.run([Path(__file__).resolve().with_name("debian-image"), DEBIAN_IMAGE], timeout=runner.FULL_CASE_SECONDS_MAX)
        if "image_formats" in options.only:
            for package in real_images.BOOTED:
                real_images.fetched(package)
        if "virtual_ip" in options.only:
            for package in keepalived.PACKAGES:
                real_images.fetched(package)
        if "backup_freeze" in options.only:
            real_images.fetched(GUEST_AGENT)
        return enclosure.run([sys.executable, *sys.argv, "--folder", folder])


def inside(frame: runner.Runner, options: argparse.Namespace) -> int:
    """Runs the cases; this process is in the enclosure by now."""
    world = World(options, enclosure.Enclosure(options.folder / "host"))

    def case(name: str, _: Path) -> runner.Figures:
        if name != LAST:
            module, *arguments = name.split(".")
            return runner.module(module)(world, *arguments)
        world.stop()
        return None

    options.only = (*options.only, LAST)
    return frame.run(options, options.folder, case, world.clear)


if __name__ == "__main__":
    sys.exit(main())
