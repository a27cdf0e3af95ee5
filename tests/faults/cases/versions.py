"""This release beside an earlier one."""

import contextlib
import hashlib
import random
import subprocess

from kit.cluster import kill
from kit.keystone import Service
from kit.runner import Skipped
from kit.waiting import wait_for
from load import BUCKET, Load

HEAL_SECONDS_MAX = 120
SAID_SECONDS_MAX = 60
IMAGE = b"\1" + random.Random(1).randbytes(6 << 20)


def previous_of(world):
    if world.options.previous is None:
        raise Skipped("no earlier release is given (`cargo xtask faults --full` builds one, --previous names one)")
    return world.options.previous


def mixed(world):
    """An earlier release, one process after the other replaced by this one under load; then back to it in the same way."""
    previous = previous_of(world)
    with world.cluster("mixed", halo=previous) as cluster:
        with Load(cluster, world.folder / "mixed") as load:
            load.run(world.pick(3, 5))
            for halo in (world.halo, previous):
                cluster.halo = str(halo)
                for process in cluster.info["processes"]:
                    kill(process["pid"])
                    if halo == previous and process["role"] == "image+compute":
                        # Release 0.1 has no such process.
                        continue
                    cluster.up()
                    load.run(world.pick(3, 6))
                    cluster.wait_healed(HEAL_SECONDS_MAX)
        figures = load.verify()
        cluster.down()
        cluster.up()
        load.verify()
        return figures


def too_late(world):
    """Release 0.1 is started again after an image was made: it refuses, and the newer release finds everything."""
    with upgraded(world, "too-late") as (cluster, load):
        images = with_image(cluster)
        cluster.wait_healed(HEAL_SECONDS_MAX)
        cluster.down()

        before = segments(cluster)
        said = refusals(cluster, previous_of(world))
        assert segments(cluster) == before, "release 0.1 has changed a disk"

        cluster.up()
        cluster.wait_well(HEAL_SECONDS_MAX)
        assert image_bytes(images) == IMAGE
        return {**load.verify(), "release 0.1 says": said}


def missed_it(world):
    """A node that was away while the first image was made is started with release 0.1: it loses nothing, and harms nobody."""
    with upgraded(world, "missed-it") as (cluster, load):
        cluster.kill(3)
        images = with_image(cluster)

        with subprocess.Popen(server(cluster, previous_of(world), 3), stderr=subprocess.DEVNULL) as old:
            try:
                wait_for(lambda: "it runs an earlier release" in str(cluster.problems()), SAID_SECONDS_MAX, "the cause", cluster.problems)
                cluster.boto().put_object(Bucket=BUCKET, Key="meanwhile", Body=IMAGE)
                assert image_bytes(images) == IMAGE
                problems = cluster.problems()
            finally:
                old.kill()

        cluster.up()
        cluster.wait_well(HEAL_SECONDS_MAX)
        cluster.wait_healed(HEAL_SECONDS_MAX)
        cluster.kill(1)
        assert image_bytes(images) == IMAGE
        return {**load.verify(), "the status says": problems}


@contextlib.contextmanager
def upgraded(world, name):
    """A cluster of the earlier release that runs this one now, and the load that has written to it."""
    with world.cluster(name, halo=previous_of(world)) as cluster:
        with Load(cluster, world.folder / name) as load:
            load.run(3)
        cluster.down()
        cluster.halo = str(world.halo)
        cluster.up()
        yield cluster, load


def with_image(cluster):
    """The image service, which holds one image."""
    images = Service(cluster.info["keystone"], "image")
    status, image = images.post("/v2/images", {"name": "new", "disk_format": "raw", "container_format": "bare"})
    assert status == 201, image
    assert images.request("PUT", image["file"], IMAGE, images.token, [("Content-Type", "application/octet-stream")])[0] == 204
    return images


def image_bytes(images):
    (image,) = images.get("/v2/images")["images"]
    return images.request("GET", image["file"], None, images.token)[2]


def server(cluster, halo, node):
    return [halo, "server", "--config", cluster.data / f"node-{node}" / "node.toml"]


def refusals(cluster, halo):
    """Starts each node with a program that must refuse it; returns the last sentence."""
    for node in cluster.storage_nodes():
        done = subprocess.run(server(cluster, halo, node), capture_output=True, text=True, timeout=SAID_SECONDS_MAX)
        said = done.stderr.strip().rsplit("\n", 1)[-1]
        assert done.returncode == 1 and "format version Some(2) is not known" in said, done
    return said


def segments(cluster):
    """What the disks hold."""
    found = {path: hashlib.sha256(path.read_bytes()).digest() for path in cluster.data.glob("node-*/device-*/*.seg")}
    assert found
    return found
