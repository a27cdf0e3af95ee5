"""From the packages of 0.3 to these, while restic backs up and a VM writes to its volume. The first attempt is interrupted."""

import hashlib
import os
import threading
from concurrent.futures import ThreadPoolExecutor

from computer import BOOT_SECONDS_MAX, DEBIAN_12
from kit.runner import Skipped
from kit.waiting import wait_for
from vm import Vm

from cases.debian_12 import assert_confined, reboot

FIRST_SECTOR = 100
WRITE_EVERY_SECONDS = 1


def run(world):
    if not world.options.previous:
        raise Skipped("release 0.3 is not given (`cargo xtask systems --full` builds it, --previous names it)")
    computer = world.start_computer(DEBIAN_12)
    world.take_packages("previous")
    planner = world.folder / "bin/halo"
    planner.unlink()
    planner.symlink_to(world.options.previous)
    world.install_node()
    world.restic("init")
    world.install_agent()
    world.say("a VM")
    vm = Vm(world)
    world.back_up_and_restore()
    # One backup spans the upgrade: restic retries while the only node restarts, but not when it opens the repository.
    with world.streamed_backup("stream") as stream:
        counts, digest = upgrade_under_load(world, vm, stream)
    assert world.restic("dump latest stream | sha256sum") == f"{digest}  -"
    world.back_up_and_restore()
    assert computer.run("halo --version") == world.shell(f"{world.halo} --version")
    assert counts == sorted(counts), "the guest was restarted"
    assert all(vm.request("r", FIRST_SECTOR + number)[1] == str(number) for number in range(len(counts)))
    assert_confined(computer)
    world.restic("check --read-data")
    reboot(world, vm)
    return {"writes to the volume": len(counts)}


def upgrade_under_load(world, vm, stream):
    """Returns the guest's count of requests at each write, and the SHA-256 of what restic was given."""
    computer, done, counts, given = world.computer, threading.Event(), [], hashlib.sha256()

    def give():
        data = os.urandom(1 << 20)
        given.update(data)
        stream.write(data)

    def back_up():
        while not done.wait(WRITE_EVERY_SECONDS):
            give()

    def write():
        while not done.wait(WRITE_EVERY_SECONDS):
            counts.append(vm.request("w", FIRST_SECTOR + len(counts), str(len(counts)))[0])

    world.say("Upgrade")
    world.take_packages()
    # More than a pipe holds, so this returns after restic has opened the repository.
    give()
    with ThreadPoolExecutor() as pool:
        loads = [pool.submit(back_up), pool.submit(write)]
        try:
            world.shell("scp halo-compute.deb root@a: && ssh root@a dpkg --unpack ./halo-compute.deb")
            assert vm.is_filtered()
            computer.run("apt-get install -y ./halo-compute.deb")
            world.follow("upgrades.md", "Upgrade")
            computer.run("systemctl restart halo-agent")
            computer.wait("halo admin compute list | grep -w up")
            written = len(counts)
            wait_for(lambda: len(counts) > written + 2 or loads[1].done(), BOOT_SECONDS_MAX, "writes after the upgrade")
        finally:
            done.set()
        for load in loads:
            load.result()
    return counts, given.hexdigest()
