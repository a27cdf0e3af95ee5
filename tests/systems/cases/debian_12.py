"""The manual's installation on Debian 12: restic, a confined VM, firewalls, a reboot, and removal."""

import time

import firewalls
from computer import DEBIAN_12
from vm import Vm

NO_MODULE = "/etc/modprobe.d/missing.conf"


def run(world, release=DEBIAN_12):
    computer = world.start_computer(release)
    world.take_packages()
    world.install_node()
    world.restic("init")
    world.back_up_and_restore()
    computer.run(f"echo 'install br_netfilter /bin/false' > {NO_MODULE}")
    world.install_agent()
    without_a_module(world)
    world.say("a VM")
    vm = Vm(world)
    assert_confined(computer)
    with firewalls.outside():
        firewalls.try_each(world, vm)
        seconds = reboot(world, vm)
        firewalls.assert_works(computer, vm)
    world.back_up_and_restore()
    remove(world, vm)
    return {"until the computer is back from a reboot": f"{seconds:.0f} s"}


def without_a_module(world):
    """The host names the module and takes no VM, whose packets it could not filter."""
    world.say("a missing kernel module")
    computer = world.computer
    assert "br_netfilter" in computer.attempt("halo doctor").stdout
    assert "cannot enforce security groups" in computer.run("halo admin compute list 2>&1")
    world.shell("truncate -s 1M empty.raw && openstack image create --disk-format raw --file empty.raw empty")
    world.shell("! openstack server create --image empty --flavor m1.tiny --wait unfiltered")
    assert world.shell("openstack server show unfiltered -f value -c status") == "ERROR"
    assert computer.attempt("pgrep qemu-system").returncode == 1
    world.shell("openstack server delete --wait unfiltered")
    computer.run(f"rm {NO_MODULE} && systemctl restart halo-agent")
    computer.wait("halo admin compute list --json | grep network=filtered")


def assert_confined(computer):
    label, user = computer.run("ps -ww -C qemu-system-x86_64 -o label:80=,user:20=").rsplit(maxsplit=1)
    assert label.startswith("libvirt-") and label.endswith("(enforce)") and user == "libvirt-qemu", (label, user)
    assert "DENIED" not in computer.run("journalctl -k | grep 'profile=\"libvirt-.*/halo/' || true")


def reboot(world, vm):
    """The guest has a write in its cache, so it must be shut down while the node still serves its volume."""
    world.say("reboot")
    vm.request("w", 1, "written")
    vm.request("c", 2, "cached")
    begun = time.monotonic()
    world.computer.reboot()
    seconds = time.monotonic() - begun
    vm.wait()
    assert [vm.request("r", sector)[1] for sector in (1, 2)] == ["written", "cached"]
    assert_confined(world.computer)
    return seconds


def remove(world, vm):
    world.say("removal")
    world.computer.run("apt-get remove -y halo halo-compute")
    assert world.computer.attempt("pgrep -x halo || pgrep -f '^/usr/bin/halo-agent run'").returncode == 1
    assert vm.request() and vm.is_filtered()
    said = world.computer.run("apt-get purge -y halo halo-compute 2>&1")
    assert "/etc/halo was not removed" in said and world.computer.run("find /srv/halo/disk1 -type f"), said
