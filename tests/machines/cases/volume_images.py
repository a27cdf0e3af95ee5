"""Volumes share one conversion of their image, also if it is interrupted. A volume that a guest changed becomes an image that boots."""

import os

import host
from computing import BOOT_SECONDS_MAX
from guest_volumes import Cloud, cloud_on
from kit import metrics
from kit.apart import command
from kit.waiting import wait_for

CONVERSIONS = 'halo_volume_image_copies_total{direction="from_image",outcome="ok"}'
LARGE_BYTES = 128 << 20


def run(world) -> None:
    cluster = world.cluster
    with cloud_on(world, cluster) as cloud:
        for step in (round_trip, bad_images, interrupted):
            world.say(step.__name__)
            step(world, cloud)
    cluster.remove_all()


def upload(cloud: Cloud, volume: str, options: str) -> str:
    image = cloud.openstack.json(f"image create --volume {volume} --disk-format qcow2 {options}")["image_id"]
    cloud.cluster.wait_image(image, "active", BOOT_SECONDS_MAX)
    return image


def round_trip(_, cloud: Cloud) -> None:
    before = sum(metrics.values(cloud.cluster, CONVERSIONS))
    volumes = [cloud.openstack.json(f"volume create --image tiny --size {size} root-{size}")["id"] for size in (1, 2, 3)]
    assert [cloud.listed(cloud.wait(volume, "available"))["used_bytes"] for volume in volumes] == [0, 0, 0]
    assert sum(metrics.values(cloud.cluster, CONVERSIONS)) == before + 1
    cloud.openstack("image delete tiny")
    _, guest = cloud.boot("first", "--volume root-1")
    guest.wait().on_disk("touch changed")
    assert "400" in cloud.openstack.refused("image create --volume root-1 changed")
    upload(cloud, volumes[0], "--force changed")
    cloud.wait(volumes[0], "in-use")
    _, guest = cloud.boot("second", "--image changed")
    guest.wait().on_disk("test -e changed")
    cloud.remove_volumes()


def bad_images(world, cloud: Cloud) -> None:
    file = world.folder / "2g.qcow2"
    command("qemu-img", "create", "-f", "qcow2", file, "2G")
    image = cloud.cluster.upload(file.stem, file)
    assert "at least 2 GiB" in cloud.openstack.refused(f"volume create --size 1 --image {image} small")
    assert not cloud.cinder.get("/volumes")["volumes"]
    corrupt = bytearray(world.image.read_bytes())
    corrupt[5 << 16 : 6 << 16] = b"\xff" * (1 << 16)
    image = cloud.cluster.image(corrupt, "qcow2")
    cloud.wait(cloud.openstack.json(f"volume create --size 1 --image {image} corrupt")["id"], "error")
    assert "cannot be converted" in cloud.cluster.openstack("--os-volume-api-version", "3.59", "volume", "message", "list", "-f", "value")


def interrupted(world, cloud: Cloud) -> None:
    def converting() -> bool:
        return any(words[0].endswith("qemu-img") for words in host.commands().values())

    raw, file = world.folder / "large.raw", world.folder / "large.qcow2"
    raw.write_bytes(os.urandom(LARGE_BYTES))
    command("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, file)
    image = cloud.cluster.upload(file.stem, file)
    volume = cloud.cinder.post("/volumes", {"volume": {"size": 1, "imageRef": image}})[1]["volume"]["id"]
    wait_for(converting, BOOT_SECONDS_MAX, "the conversion to begin")
    cloud.cluster.kill_role("compute")
    wait_for(lambda: not converting(), BOOT_SECONDS_MAX, "qemu-img to end with its server")
    cloud.cluster.up()
    file.unlink()
    cloud.openstack(f"image save --file {file} {upload(cloud, cloud.wait(volume, 'available'), 'large')}")
    command("qemu-img", "compare", "-f", "raw", "-F", "qcow2", raw, file)
    raw.unlink()
    file.unlink()
