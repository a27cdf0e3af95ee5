"""The case vlan of tests/machines on Debian's kernel, for computers whose own kernel has no 802.1Q.

A guest that is emulated inside an emulated computer takes too long to boot. So Halo's VMs are paused, and for each a guest runs beside
the computer, with that VM's MAC address and config drive:

    guest --UDP--> tap_relay.py --> the VM's tap --> Halo's filter, bridge and VLAN device --> the other host
"""

import contextlib
import re
import shutil
import subprocess
from pathlib import Path

from computer import ADDRESS, COMMAND_SECONDS_MAX, DEBIAN_12, GATEWAY, Computer
from kit.apart import command

TESTS = Path(__file__).resolve().parents[2]
CASE = "python3 /mnt/tests/machines/run.py --halo /mnt/halo --image /mnt/empty.qcow2 --guests-outside --full --only vlan"
# The deadlines of tests/machines are meant for a real CPU.
SLOWDOWN = 4
PORTS = (7001, 7002)


def run(world):
    world.computer = computer = Computer(world.folder, DEBIAN_12, "ext4")
    fill_disk(world, world.folder / "disk1")
    computer.power_on()
    computer.run("systemctl stop 'libvirtd*' 'virtlogd*'; modprobe 8021q && mount LABEL=disk1 /mnt")
    ssh, ports = ["ssh", "-F", computer.ssh_config, "root@a"], list(PORTS)
    with contextlib.ExitStack() as processes:

        def start(*words):
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)
            processes.callback(processes.enter_context(process).kill)
            return process

        case = start(*ssh, CASE)
        for line in case.stdout:
            world.say(line.rstrip())
            if line.startswith("GUEST"):
                _, server, mac = line.split()
                port, drive = ports.pop(), world.folder / f"{server}.iso"
                read = f"cat /tmp/halo-m*/rack*/?/var/lib/halo/?/machines/{server}/config.iso"
                drive.write_bytes(subprocess.check_output([*ssh, read], timeout=COMMAND_SECONDS_MAX))
                assert start(*ssh, f"python3 /mnt/tests/systems/tap_relay.py {mac} {GATEWAY} {port}").stdout.readline() == "ready\n"
                start(*guest(world, mac, port, drive))
        assert case.wait() == 0
    assert not ports, "the case started no guests"


def fill_disk(world, disk):
    files = world.folder / "files"
    for suite in ("kit", "machines", "systems"):
        shutil.copytree(TESTS / suite, files / "tests" / suite)
    for script in files.glob("tests/*/*.py"):
        script.write_text(re.sub(r"(?m)^\w*SECONDS_MAX = \d+$", rf"\g<0> * {SLOWDOWN}", script.read_text()))
    for program in ("halo", "halo-agent"):
        command("strip", "-o", files / program, world.halo.with_name(program))
    command("qemu-img", "create", "-f", "qcow2", files / "empty.qcow2", "8M")
    command("mkfs.ext4", "-qF", "-L", disk.name, "-d", files, disk)


def guest(world, mac, port, drive):
    words = ["qemu-system-x86_64", "-nodefaults", "-display", "none", "-vga", "std", "-machine", "q35", "-m", "512", "-device", "virtio-rng"]
    words += ["-serial", f"file:{drive.with_suffix('.log')}", "-smbios", "type=1,product=OpenStack Nova"]
    words += ["-drive", f"file={world.shared}/tiny.qcow2,if=virtio,snapshot=on", "-drive", f"file={drive},if=virtio,format=raw,readonly=on"]
    words += ["-netdev", f"socket,id=nic,udp={ADDRESS}:{port},localaddr={GATEWAY}:{port}"]
    return [*words, "-device", f"virtio-net,netdev=nic,mac={mac},romfile="]
