"""Each process of a live migration is killed, and each link cut, at each stage. The guest has a local disk and a volume."""

import contextlib
import os
import signal

import moving
import rack
from guest_volumes import Writer, assert_blocks, assert_no_io_errors, device
from kit.waiting import kill
from moving import Vm, until

FAULTS = [(what, side) for what in ("agent", "libvirtd", "link", "qemu") for side in ("source", "destination")] + [("nodes", "source")]


@contextlib.contextmanager
def preparing(vm: Vm, source: rack.Host, destination: rack.Host, _):
    agent = destination.agent_process()
    os.kill(agent, signal.SIGSTOP)
    vm.begin()
    until(lambda: '"migration"' in source.disk(vm.id).with_name("record.json").read_text(), "the source to begin")
    yield
    with contextlib.suppress(ProcessLookupError):
        os.kill(agent, signal.SIGCONT)


@contextlib.contextmanager
def copying(vm: Vm, *_):
    vm.begin_slowly(4)
    yield


@contextlib.contextmanager
def switching(vm: Vm, source: rack.Host, _, victim: rack.Host):
    """libvirt has finished, and the victim cannot report that, because a report needs a new connection."""
    vm.begin_slowly(4)
    rule = f"type filter hook output priority 0; ip daddr {rack.CLUSTER} tcp flags syn reject with tcp reset;"
    victim.run(f"nft 'table ip hold {{ chain out {{ {rule} }}; }}'")
    source.virsh(f"migrate-setspeed {vm.id} {moving.UNLIMITED_MIB}")
    until(lambda: not vm.emulators(source), "the source's QEMU to end", vm.last_migration)
    assert vm.host is source and "paused" in vm.other.virsh(f"domstate {vm.id}")
    yield
    victim.run("nft delete table ip hold")


def run(world, stage: str) -> None:
    with moving.hosts(world) as (cloud, hosts):
        vm = Vm(cloud, hosts, "first", "--image tiny")
        volume = cloud.create("--size 1 data")
        cloud.attach(vm.id, vm.guest.wait(), volume)
        for what, side in FAULTS:
            if (what, side, stage) not in (("qemu", "destination", "preparing"), ("qemu", "source", "switching")):
                world.say(f"{what} of the {side}")
                survive(vm, ("/dev/vda", device(vm.guest, volume)), stage, what, side)
                world.say("{status}: {reason}".format(**vm.last_migration()))
        if stage == "copying":
            fill_disk(vm)
        vm.migrate()
        if stage == "switching":
            restore(vm)


def survive(vm: Vm, disks: tuple[str, ...], stage: str, what: str, side: str) -> None:
    cluster, source, destination, boot = vm.cluster, vm.host, vm.other, vm.guest.boot_id()
    victim = source if side == "source" else destination
    vm.guest.run("".join(f"dd if=/dev/zero of={disk} bs=1M seek=64 count=4 conv=fsync; " for disk in disks))
    with contextlib.ExitStack() as stack:
        writers = [stack.enter_context(Writer(vm.guest, disk, pause=0.2)) for disk in disks]
        with globals()[stage](vm, source, destination, victim):
            if what == "agent":
                kill(victim.agent_process())
                victim.control("run", "--detach")
            elif what == "libvirtd":
                victim.kill("libvirtd")
            elif what == "qemu":
                kill(*vm.emulators(victim))
            elif what == "nodes":
                cluster.kill_role("compute")
                cluster.up()
            else:
                with victim.cut_off():
                    until(lambda: stage != "copying" or not vm.emulators(destination), "the destination to give up")
        cluster.settle(vm.id, "ACTIVE", "SHUTOFF")
        has_lost_memory = what == "qemu" and victim is (destination if stage == "switching" else source)
        counts = [len(writer.answered) if has_lost_memory else writer.advance() for writer in writers]
    if has_lost_memory and victim is source:
        cluster.wait_status(vm.id, "SHUTOFF")
        cluster.act(vm.id, "os-start")
    assert (vm.guest.wait().boot_id() != boot) == has_lost_memory
    for disk, count in zip(disks, counts, strict=True):
        assert_blocks(vm.guest, disk, range(count))
    assert_no_io_errors(vm.guest)
    vm.wait_clean()
    assert sorted(row["used"]["vcpus"] for row in cluster.admin("compute", "list")) == [0, 1]
    vm.host.virsh(f"migrate-setspeed {vm.id} {moving.UNLIMITED_MIB}")


def fill_disk(vm: Vm) -> None:
    destination = vm.other
    folder = f"/var/lib/halo/{destination.name}/machines"
    # The agent leaves 512 MiB to running VMs.
    destination.run(f"mount -t tmpfs -o size=100m tmpfs {folder}")
    vm.begin()
    vm.ended("error")
    assert "disk is full" in vm.last_migration()["reason"], vm.last_migration()
    until(lambda: not destination.run(f"ls {folder}").strip(), "the destination to clean up")
    destination.run(f"umount {folder}")


def restore(vm: Vm) -> None:
    """The backup is from the middle of a migration that has completed since."""
    cluster, source, destination = vm.cluster, vm.host, vm.other
    with switching(vm, source, destination, destination):
        cluster.admin("metadata", "backup", "--to", source.folder / "backups")
    vm.ended("completed")
    vm.wait_clean()
    vm.guest.on_disk("touch moved")
    boot = vm.guest.boot_id()
    cluster.destroy_metadata()
    cluster.restore(*(source.folder / "backups").iterdir())
    cluster.admin("compute", "confirm-restore")
    vm.guest.wait(f"! grep {boot} /proc/sys/kernel/random/boot_id").on_disk("test -e moved")
    assert vm.host is destination and not vm.emulators(source)
