"""A VM boots from a volume and writes to a second one while its volume server, another node and its relay are killed."""

from guest_volumes import Cloud, Writer, assert_blocks, assert_no_io_errors, cloud_on
from ssh import Guest


def run(world) -> dict:
    with cloud_on(world, world.cluster) as cloud:
        vm = cloud.boot("vm", "--image tiny --boot-from-volume 1")
        waits = write_and_read_back(cloud, vm, vm)
    world.cluster.remove_all()
    return waits


def write_and_read_back(cloud: Cloud, first: tuple[str, Guest], second: tuple[str, Guest]) -> dict:
    volume = cloud.create("--size 1 data")
    server, guest = first
    disk = cloud.attach(server, guest.wait(), volume)
    guest.run(f"set -e; mke2fs -b 4096 -i 1048576 {disk}; mount {disk} /mnt; head -c 3000000 /dev/urandom > /mnt/random")
    digest = guest.run("md5sum /mnt/random")
    with Writer(guest, "/mnt/blocks") as writer:
        waits = cloud.kill_each_process(volume, writer)
    assert_no_io_errors(guest.wait("umount /mnt"))
    assert cloud.cinder.status("DELETE", f"/volumes/{volume}") == 400
    cloud.detach(server, volume)

    server, guest = second
    disk = cloud.attach(server, guest.wait(), volume)
    assert guest.run(f"mount {disk} /mnt && md5sum /mnt/random") == digest
    assert_blocks(guest, "/mnt/blocks", range(len(writer.answered)))
    listed = cloud.listed(volume)
    assert listed["host"] == cloud.cluster.machine(server)["OS-EXT-SRV-ATTR:host"] and 3e6 < listed["used_bytes"] < 1e8, listed
    return waits
