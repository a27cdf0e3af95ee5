"""A guest moves there and back ten times while it writes blocks and memory, and keeps its connections."""

import contextlib
import threading

import moving
from cases import hardware
from cases.flavors import SPECS
from cases.grub import UEFI_SCRIPT
from computing import READY
from moving import Vm, until
from networking import accepts

CLOSED_PORT = 8000


def run(world, kind: str) -> None:
    with moving.hosts(world, system_libvirt=kind == "system", nodes={"system": 5, "volumes": 4}.get(kind, 3)) as (cloud, hosts):
        {"volumes": on_volumes, "local": with_local_disks, "system": with_system_libvirt, "hardware": with_every_device}[kind](world, cloud, hosts)


@contextlib.contextmanager
def closed_port(vm: Vm):
    vm.guest.run(f"nc -ll -p {CLOSED_PORT} -e /bin/true < /dev/null > /dev/null 2>&1 &")
    vm.guest.wait(f"netstat -ltn | grep :{CLOSED_PORT}")
    done, opened = threading.Event(), []

    def probe() -> None:
        while not done.wait(0.01):
            opened.append(accepts(vm.guest.address, CLOSED_PORT, 0.1))

    threading.Thread(target=probe, daemon=True).start()
    try:
        yield
    finally:
        done.set()
    assert opened and not any(opened)


def there_and_back(world, vm: Vm, *disks: str) -> None:
    with vm.working(*disks) as writers, vm.guest.session() as idle, vm.outbound_connection(), closed_port(vm):
        for _ in range(20 if world.full else 2):
            destination = vm.other
            world.say(f"to {destination.name}")
            vm.cloud.openstack(f"server migrate --live-migration --wait {vm.id}")
            vm.ended("completed")
            assert vm.host is destination
            writers[0].advance()
        assert idle.echoes()
    assert READY in vm.cluster.console(vm.id)
    assert vm.id in vm.guest.fetch("http://169.254.169.254/openstack/latest/meta_data.json")
    vm.wait_clean()


def on_volumes(world, cloud, hosts) -> None:
    vm, openstack = Vm(cloud, hosts, "first"), cloud.openstack
    there_and_back(world, vm, "/dev/vda")
    with vm.working("/dev/vda"):
        world.say("abort")
        migration = vm.begin_slowly()
        assert vm.cluster.machine(vm.id)["status"] == "MIGRATING" and migration["memory_total_bytes"] > 512 << 20
        (volume,) = openstack.json("volume list")
        version, cinder = [("OpenStack-API-Version", "volume 3.42"), ("Content-Type", "application/json")], cloud.cinder
        status, _, said = cinder.request("POST", f"/volumes/{volume['ID']}/action", b'{"os-extend": {"new_size": 2}}', cinder.token, version)
        assert status == 400 and "migrates" in str(said), said
        openstack(f"server migration abort first {migration['id']}")
        vm.ended("cancelled")
        world.say("a guest that is faster than the link")
        openstack(f"server migration force complete first {vm.begin_slowly()['id']}")
        source = vm.host
        until(lambda: "paused" in source.virsh(f"domstate {vm.id}"), "the guest to be paused")
        source.virsh(f"migrate-setspeed {vm.id} {moving.UNLIMITED_MIB}")
        vm.ended("completed")
        world.say("paused")
        openstack("server pause first")
        vm.cluster.settle(vm.id, "PAUSED")
        vm.migrate("PAUSED")
        vm.migrate("PAUSED")
        assert "paused" in vm.host.virsh(f"domstate {vm.id}")
        openstack("server unpause first")
    shelve(world, vm)
    world.say("delete meanwhile")
    vm.begin_slowly()
    openstack("server delete --wait first")
    until(lambda: not any(vm.emulators(each) for each in hosts), "both QEMUs to end")


def shelve(world, vm: Vm) -> None:
    world.say("shelve")
    openstack, source, is_local = vm.cloud.openstack, vm.host, bool(vm.cluster.machine(vm.id)["image"])
    vm.guest.on_disk("touch shelved")
    for destination in (source, vm.other) if is_local else (vm.other,):
        openstack(f"server shelve {vm.id}")
        vm.cluster.settle(vm.id, "SHELVED_OFFLOADED")
        assert not vm.emulators(source) and bool(source.disk(vm.id)) == is_local
        if is_local:
            assert "protected" in openstack.refused("image delete first-shelved")
        openstack(f"server unshelve --host {destination.name} {vm.id}")
        vm.cluster.settle(vm.id, "ACTIVE")
        vm.guest.wait().on_disk("test -e shelved")
        assert vm.host is destination
        until(lambda: "first-shelved" not in openstack("image list"), "the snapshot to be deleted")
    vm.wait_clean()


def restore_before_shelving(world, vm: Vm) -> None:
    world.say("restore a backup from before a shelve")
    cluster, folder = vm.cluster, vm.host.folder / "backups"
    cluster.admin("metadata", "backup", "--to", folder)
    cluster.act(vm.id, "shelve")
    cluster.settle(vm.id, "SHELVED_OFFLOADED")
    cluster.destroy_metadata()
    cluster.restore(next(folder.iterdir()))
    until(lambda: "hosts_awaited" in cluster.problems(), "the hosts to be listed", cluster.problems)
    cluster.admin("compute", "confirm-restore")
    vm.guest.wait().on_disk("test -e shelved")


def cold(world, vm: Vm, check) -> None:
    world.say("cold")
    source, destination = vm.host, vm.other
    for action, result, status, host in (("migrate", "finished", "VERIFY_RESIZE", destination), ("revertResize", "reverted", "ACTIVE", source)):
        vm.cluster.act(vm.id, action)
        vm.ended(result, status)
        assert vm.host is host
        check(vm.guest.wait())
    vm.wait_clean()


def with_local_disks(world, cloud, hosts) -> None:
    openstack = cloud.openstack
    openstack("flavor create --ram 512 --disk 1 --ephemeral 1 --swap 128 disks")
    openstack(f"image create --disk-format qcow2 --file {world.grub_image} --property hw_firmware_type=uefi uefi")
    vm = Vm(cloud, hosts, "first", "--image uefi --flavor disks")
    openstack("image delete uefi")
    vm.guest.wait().run("sh", UEFI_SCRIPT.encode())
    volume = cloud.attach(vm.id, vm.guest, cloud.create("--size 1 data"))
    cloud.project.network("second", "10.4.0.0/24")
    openstack("server add network first second")
    address = vm.cluster.machine(vm.id)["addresses"]["second"][0]["addr"]
    vm.guest.wait(f"ip address show eth1 | grep -F {address}/24")
    # The root disk's partitions end before this.
    vm.guest.run("echo root | dd of=/dev/vda bs=1M seek=900 conv=fsync")
    there_and_back(world, vm, "/dev/vdc", "/dev/vdd", volume)
    assert vm.guest.pings("10.4.0.2")
    assert vm.host.disk(vm.id).with_name("ephemeral.raw").stat().st_blocks * 512 < 200 << 20, "the copy has no holes"

    def check(guest) -> None:
        assert guest.run("dd if=/dev/vda bs=1M skip=900 count=1 | head -c 4") == "root"
        moving.assert_blocks(guest, "/dev/vdc", range(8))
        assert "variable kept" in guest.run("sh", UEFI_SCRIPT.encode())

    openstack("server remove network first second")
    cold(world, vm, check)


def with_every_device(world, cloud, hosts) -> None:
    """The destination accepts only the devices that it knows."""
    cloud.openstack(
        "flavor create --vcpus 2 --ram 128 --disk 1 tuned"
        + "".join(f" --property {spec}" for spec in SPECS.split() if spec.startswith(("hw", "quota")))
    )
    disk = hosts[0].folder / "boot-sector.raw"
    disk.write_bytes(hardware.DISK)
    for values, _ in hardware.VARIANTS:
        world.say(" ".join(values))
        properties = dict(zip(hardware.PROPERTIES, values, strict=True), hw_qemu_guest_agent="yes", os_type="windows")
        options = " ".join(f"--property {name}={value}" for name, value in properties.items() if value)
        image = cloud.openstack.json(f"image create --disk-format raw --file {disk} {options} variant")["id"]
        vm = Vm(cloud, hosts, "first", f"--image {image} --flavor tuned")
        vm.migrate()
        cloud.openstack("server delete --wait first")


def with_system_libvirt(world, cloud, hosts) -> None:
    """QEMU has a user of its own there."""
    vm = Vm(cloud, hosts, "first", "--image tiny")
    vm.guest.wait()
    shelve(world, vm)
    with vm.working("/dev/vda"):
        vm.migrate()
    cold(world, vm, lambda guest: guest.on_disk("test -e shelved"))
    restore_before_shelving(world, vm)
