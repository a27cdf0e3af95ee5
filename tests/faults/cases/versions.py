"""This release beside earlier ones."""

import contextlib
import hashlib
import random
import subprocess
from dataclasses import dataclass
from pathlib import Path

from cases import admission
from kit.cluster import kill
from kit.keystone import Service
from kit.load import BUCKET, Load
from kit.runner import Skipped
from kit.waiting import wait_for

HEAL_SECONDS_MAX = 120
SAID_SECONDS_MAX = 60
IMAGE = b"\1" + random.Random(1).randbytes(6 << 20)


@dataclass(frozen=True)
class Release:
    """An earlier release's program."""

    halo: Path
    name: str

    @property
    def knows_images(self):
        """Release 0.1 has no image service, and refuses a store that holds an image."""
        return self.name != "0.1"


def with_each(world, case):
    """Runs a case against every earlier release; its figures carry the release's name."""
    if not world.options.previous:
        raise Skipped("no earlier release is given (`cargo xtask faults --full` builds them, --previous names one)")
    figures = {}
    for halo in world.options.previous:
        version = subprocess.run([halo, "--version"], capture_output=True, text=True, check=True).stdout.split()[1]
        release = Release(halo, ".".join(version.split(".")[:2]))
        world.say(f"release {release.name}")
        try:
            figures |= {f"{release.name}: {label}": value for label, value in case(world, release).items()}
        except Exception as error:
            raise AssertionError(f"with release {release.name}: {error!r}") from error
    return figures


def mixed(world):
    """An earlier release, one process after the other replaced by this one under load; then back to it in the same way."""
    return with_each(world, there_and_back)


def too_late(world):
    """An earlier release is started again after an image was made: 0.1 refuses, 0.2 serves it; the newer release finds everything."""
    return with_each(world, back_with_an_image)


def missed_it(world):
    """A node that was away while the first image was made is started with an earlier release: it loses nothing, and harms nobody."""
    return with_each(world, one_back_with_an_image)


def there_and_back(world, release):
    name = f"mixed-{release.name}"
    with world.cluster(name, halo=release.halo) as cluster:
        made = []
        with Load(cluster, world.folder / name) as load:
            load.run(world.pick(3, 5))
            for halo in (world.halo, release.halo):
                cluster.halo = str(halo)
                for process in cluster.info["processes"]:
                    kill(process["pid"])
                    if halo == release.halo and process["role"] == "image+compute" and not release.knows_images:
                        continue
                    cluster.up()
                    load.run(world.pick(3, 6))
                    cluster.wait_healed(HEAL_SECONDS_MAX)
                    # The load is on loopback, which is served even by a process that cannot read who is admitted.
                    assert admission.status(cluster.s3["endpoint"], "/") == 403, "a client from another computer is not served"
                    if release.knows_images:
                        add_records(cluster, made)
        figures = load.verify()
        cluster.down()
        cluster.up()
        load.verify()
        if release.knows_images:
            add_records(cluster, made)
        return figures


def back_with_an_image(world, release):
    with upgraded(world, "too-late", release) as (cluster, load):
        images = with_image(cluster)
        cluster.wait_healed(HEAL_SECONDS_MAX)
        cluster.down()

        if release.knows_images:
            cluster.halo = str(release.halo)
            cluster.up()
            cluster.wait_well(HEAL_SECONDS_MAX)
            assert image_bytes(images) == IMAGE
            load.verify()
            cluster.down()
            cluster.halo = str(world.halo)
            said = "nothing: it serves the image"
        else:
            before = segments(cluster)
            said = refusals(cluster, release.halo)
            assert segments(cluster) == before, "it has changed a disk"

        cluster.up()
        cluster.wait_well(HEAL_SECONDS_MAX)
        assert image_bytes(images) == IMAGE
        return {**load.verify(), "the release says": said}


def one_back_with_an_image(world, release):
    with upgraded(world, "missed-it", release) as (cluster, load):
        cluster.kill(3)
        images = with_image(cluster)

        with subprocess.Popen(server(cluster, release.halo, 3), stderr=subprocess.DEVNULL) as old:
            try:
                if release.knows_images:
                    cluster.wait_well(HEAL_SECONDS_MAX)
                    cluster.wait_healed(HEAL_SECONDS_MAX)
                    # Now no shard has a majority without the old node.
                    cluster.kill(2)
                else:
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
def upgraded(world, name, release):
    """A cluster of the earlier release that runs this one now, and the load that has written to it."""
    name = f"{name}-{release.name}"
    with world.cluster(name, halo=release.halo) as cluster:
        with Load(cluster, world.folder / name) as load:
            load.run(3)
        cluster.down()
        cluster.halo = str(world.halo)
        cluster.up()
        yield cluster, load


def add_records(cluster, made):
    """Makes one more image and key pair, and reads all that were `made` before, whichever release wrote them."""
    images, compute = (Service(cluster.info["keystone"], kind) for kind in ("image", "compute"))
    name = f"step-{len(made)}"
    status, image = images.post("/v2/images", {"name": name, "disk_format": "raw", "container_format": "bare"})
    assert status == 201, image
    data = name.encode() * 2000
    assert images.request("PUT", image["file"], data, images.token, [("Content-Type", "application/octet-stream")])[0] == 204
    status, pair = compute.post("/os-keypairs", {"keypair": {"name": name}})
    assert status == 200, pair
    made.append((name, image["file"], data, pair["keypair"]["public_key"]))
    for name, file, data, key in made:
        assert images.request("GET", file, None, images.token)[2] == data, name
        assert compute.get(f"/os-keypairs/{name}")["keypair"]["public_key"] == key, name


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
