"""An emulated computer named `a`, with two object disks and two cables to the test.

tap0  10.0.0.254 ---- eth0   10.0.0.1     management, and the way out
tap1  203.0.113.1 --- eth1 - br-ex        the external network of floating IPs
"""

import hashlib
import os
import subprocess
from pathlib import Path

from kit.apart import command
from kit.runner import FULL_CASE_SECONDS_MAX
from kit.waiting import wait_for

DEBIAN_12, DEBIAN_13 = "bookworm", "trixie"
BUILD = Path(__file__).resolve().with_name("build-system")
ADDRESS, GATEWAY, OUTSIDE, FAR = "10.0.0.1", "10.0.0.254", "203.0.113.1", "198.51.100.1"
DISKS = ("/srv/halo/disk1", "/srv/halo/disk2")
BOOT_SECONDS_MAX = 300
COMMAND_SECONDS_MAX = 600
SSH_CONFIG = """Host a
    HostName {address}
    ControlPath {folder}/ssh
Host *
    IdentityFile {key}
    IdentityAgent none
    BatchMode yes
    StrictHostKeyChecking no
    UserKnownHostsFile /dev/null
    LogLevel ERROR
    KexAlgorithms curve25519-sha256
    ConnectTimeout 60
    ServerAliveInterval 60
"""


def system_folder(release: str) -> Path:
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    return cache / "halo/systems" / f"{release}-{hashlib.sha256(BUILD.read_bytes()).hexdigest()[:12]}"


def build_system(release: str) -> None:
    folder = system_folder(release)
    if not folder.exists():
        command("rm", "-rf", *folder.parent.glob(f"{release}-*"))
        subprocess.run([BUILD, release, folder], check=True, timeout=FULL_CASE_SECONDS_MAX)


def lay_cables() -> None:
    for tap, address in (("tap0", GATEWAY), ("tap1", OUTSIDE)):
        command("ip", "tuntap", "add", tap, "mode", "tap")
        command("ip", "address", "add", f"{address}/24", "dev", tap)
        command("ip", "link", "set", tap, "up")
    command("ip", "address", "add", FAR, "dev", "lo")


class Computer:
    def __init__(self, folder: Path, release: str, file_system: str) -> None:
        self.folder, self.system = folder, system_folder(release)
        self.file_system = file_system
        self.qemu: subprocess.Popen | None = None
        self.connection: subprocess.Popen | None = None
        self.ssh_config = folder / "ssh_config"
        self.ssh_config.write_text(SSH_CONFIG.format(address=ADDRESS, folder=folder, key=self.system / "key"))
        command("qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", self.system / "disk.qcow2", folder / "system.qcow2")
        for disk in map(Path, DISKS):
            command("truncate", "-s", "8G", folder / disk.name)
            command(f"mkfs.{file_system}", "-q", "-L", disk.name, folder / disk.name)

    def mount_disks(self) -> None:
        """As docs/cluster.md says."""
        lines = "".join(f"LABEL={Path(disk).name} {disk} {self.file_system} noatime,nofail 0 2\n" for disk in DISKS)
        self.run(f"mkdir -p {' '.join(DISKS)} && cat >> /etc/fstab && systemctl daemon-reload && mount -a && sync", lines)

    def power_on(self) -> None:
        # One CPU: QEMU before 8.1 can run stale code on one while the kernel patches it on another, which ends in "Oops: int3".
        words = ["qemu-system-x86_64", "-nodefaults", "-display", "none", "-machine", "q35", "-cpu", "Nehalem", "-smp", "1", "-m", "6144"]
        # With random addresses, QEMU translates a program again each time it starts.
        words += ["-kernel", self.system / "vmlinuz", "-append", "root=/dev/nvme0n1 rw console=ttyS0 net.ifnames=0 mitigations=off norandmaps"]
        words += ["-chardev", f"file,id=log,path={self.folder}/console.log,append=on", "-serial", "chardev:log", "-device", "virtio-rng"]
        # The kernel has a driver for NVMe, and so needs no initrd.
        words += ["-drive", f"if=none,id=system,file={self.folder}/system.qcow2", "-device", "nvme,drive=system,serial=system"]
        for disk in map(Path, DISKS):
            words += ["-drive", f"if=virtio,format=raw,file={self.folder / disk.name}"]
        for number in (0, 1):
            words += ["-netdev", f"tap,id=net{number},ifname=tap{number},script=no,downscript=no"]
            words += ["-device", f"virtio-net,netdev=net{number},romfile="]
        self.qemu = subprocess.Popen(words, stdin=subprocess.DEVNULL)
        self.wait("true")
        self.connect()

    def connect(self) -> None:
        """Commands share this connection once it is open, because a login takes the emulated CPU seconds."""
        self.connection = subprocess.Popen(["ssh", "-F", self.ssh_config, "-M", "-N", "root@a"], stdin=subprocess.DEVNULL)

    def disconnect(self) -> None:
        if self.connection:
            self.connection.terminate()
            self.connection.wait()
            self.connection = None

    def cut_power(self) -> None:
        """Its page cache is lost."""
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()
            self.qemu = None
        self.disconnect()

    def reboot(self) -> None:
        before = self.run("cat /proc/sys/kernel/random/boot_id")
        self.disconnect()
        self.attempt("systemctl reboot")
        self.wait(f"test $(cat /proc/sys/kernel/random/boot_id) != {before}", 2 * BOOT_SECONDS_MAX)
        self.connect()

    def attempt(self, script: str, text: str = "") -> subprocess.CompletedProcess[str]:
        words = ["ssh", "-F", self.ssh_config, "root@a", script]
        return subprocess.run(words, input=text, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)

    def run(self, script: str, text: str = "") -> str:
        """Runs a script as root, which must succeed; returns its output."""
        done = self.attempt(script, text)
        assert done.returncode == 0, f"{script}: exit code {done.returncode}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
        return done.stdout.strip()

    def wait(self, script: str, seconds: float = BOOT_SECONDS_MAX) -> None:
        wait_for(lambda: self.attempt(script).returncode == 0, seconds, f"`{script}` on the computer", lambda: self.attempt(script))

    def save_journal(self) -> None:
        if self.qemu:
            (self.folder / "journal.log").write_text(self.attempt("journalctl --no-pager --merge").stdout)
