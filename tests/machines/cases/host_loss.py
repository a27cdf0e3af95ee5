"""A protected VM restarts elsewhere when its host loses power or its management link, but not when an agent or the cluster stops."""

import os
import signal
import socket
import tempfile
import time
from pathlib import Path

import host
import moving
import rack
from cases import volume_postgres as postgres
from guest_volumes import device
from kit.apart import command
from kit.waiting import kill
from moving import Vm, until
from networking import accepts

LEASE_SECONDS = 20


def run(world) -> dict:
    programs = postgres.unpacked()
    with moving.hosts(world) as (cloud, hosts), tempfile.TemporaryDirectory(dir=world.folder) as folder:
        cluster, begun = cloud.cluster, time.monotonic()
        vm = Vm(cloud, hosts, "database", f"{moving.ON_VOLUME} --property HA_Enabled=True")
        vm.guest.wait()
        figures = {"boot": f"{time.monotonic() - begun:.0f} s"}
        cluster.admin("compute", "ha", "property", "--lease", LEASE_SECONDS)
        until(lambda: cluster.admin("compute", "ha")["protected"] == 1, "the host to confirm the lease")
        vm.migrate()
        for step in (hang_renewal, cut_link, stop_agent_and_cluster):
            world.say(step.__name__)
            step(vm)
        volume, database = postgres.add_database(world, cloud, vm.id, vm.guest, programs, Path(folder))
        return figures | power_off(vm, volume, database, Path(folder))


def responders(address: str) -> set[bytes]:
    """The MAC addresses that respond to one ARP request from outside."""
    own, target = bytes.fromhex("020000000002"), socket.inet_aton(address)
    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x806)) as link:
        link.bind(("provider", 0x806))
        link.settimeout(0.3)
        request = bytes.fromhex("0001080006040001") + own + socket.inet_aton(rack.PROVIDER_GATEWAY) + bytes(6) + target
        link.sendto(request, ("provider", 0x806, 0, 0, b"\xff" * 6))
        found = set()
        try:
            while True:
                packet = link.recv(100)
                if packet[14:18] == target:
                    found.add(packet[8:14])
        except TimeoutError:
            return found


def hang_renewal(vm: Vm) -> None:
    own = vm.host

    def renewing() -> set[int]:
        return {pid for pid, words in host.commands().items() if words[1:2] == ["lease"] and own.runs(pid)}

    (hung,) = until(renewing, "the process that renews the lease")
    os.kill(hung, signal.SIGSTOP)
    until(lambda: renewing() - {hung}, "another process")
    vm.guest.wait()
    assert hung not in renewing() and vm.host is own


def cut_link(vm: Vm) -> None:
    """The guest runs from memory, so only the lease can silence it. Its agent is dead, too."""
    old, address, boot = vm.host, vm.guest.address, vm.guest.wait().boot_id()
    (old_mac,) = until(lambda: responders(address), "the floating IP")

    def has_moved() -> bool:
        moved = vm.host is not old
        assert not (moved and old_mac in responders(address)), "two hosts respond"
        return moved and accepts(address)

    def assert_silent() -> None:
        assert "running" in old.virsh(f"domstate {vm.id}")
        command("ip", "neighbour", "replace", address, "lladdr", old_mac.hex(":"), "dev", "provider")
        assert not accepts(address, seconds=8), "the old guest responds"
        command("ip", "neighbour", "delete", address, "dev", "provider")

    with old.cut_off():
        kill(old.agent_process())
        until(has_moved, "the VM to restart")
        assert_silent()
    assert_silent()
    assert vm.guest.wait().boot_id() != boot
    welcome_back(vm, old)


def welcome_back(vm: Vm, old: rack.Host) -> None:
    assert vm.cluster.admin("compute", "ha")["lost"] == [old.name]
    old.control("run", "--detach")
    vm.wait_clean()
    until(lambda: not vm.cluster.admin("compute", "ha")["lost"], "the host to be back")


def stop_agent_and_cluster(vm: Vm) -> None:
    own, cluster, boot = vm.host, vm.cluster, vm.guest.boot_id()
    kill(own.agent_process())

    def for_three_leases(check) -> None:
        end = time.monotonic() + 3 * LEASE_SECONDS
        while time.monotonic() < end:
            assert check()

    with vm.guest.session() as session:
        for_three_leases(lambda: responders(vm.guest.address) and session.echoes())
    cluster.down()
    for_three_leases(lambda: len(responders(vm.guest.address)) <= 1)
    assert not accepts(vm.guest.address)
    cluster.up()
    assert vm.guest.wait().boot_id() == boot and vm.host is own
    own.control("run", "--detach")


def power_off(vm: Vm, volume: str, database: postgres.Database, folder: Path) -> dict:
    logs, old = [folder / f"client-{number}" for number in range(postgres.CLIENTS)], vm.host
    clients = [database.insert(number, log) for number, log in enumerate(logs)]
    postgres.wait_for_commits(logs)
    begun = time.monotonic()
    old.power_cycle()
    until(lambda: vm.host is not old, "the VM to move")
    moved = time.monotonic()
    vm.guest.wait()
    figures = {"power-off to restart": f"{moved - begun:.0f} s", "restart to ssh": f"{time.monotonic() - moved:.0f} s"}
    for client in clients:
        client.kill()
        client.wait()
    database.mount(device(vm.guest, volume))
    database.start()
    assert not {order for log in logs for order in postgres.commits(log)} - database.orders()
    with next(old.folder.glob(f"var/lib/halo/*/machines/{vm.id}/console.log")).open("rb") as console:
        console.read()
        welcome_back(vm, old)
        assert not console.read(), "the old copy has started"
    return figures
