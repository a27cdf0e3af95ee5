"""SIGKILL of the image process in the middle of an upload, and of the agent in the middle of a boot."""

from collections.abc import Callable
from pathlib import Path

import host
from computing import BOOT_SECONDS_MAX, READY
from kit.waiting import kill, wait_for

QUEUED_SECONDS_MAX = 60
IMAGE_SECONDS_MAX = 10


def run(world) -> dict:
    cluster = world.cluster
    image = upload_cut_short(cluster, world.image)
    boot_cut_short(cluster, image, host.agent, host.emulators)
    cluster.remove_all()
    return {}


def upload_cut_short(cluster, file: Path) -> str:
    """The image is `queued` again soon, and its next upload works; returns its id."""
    content = file.read_bytes()
    image = cluster.empty_image("cut")
    upload = cluster.open_upload(image, len(content))
    upload.send(content[: len(content) // 2])
    cluster.wait_image(image, "saving", IMAGE_SECONDS_MAX)
    cluster.kill_role("image")
    upload.close()
    cluster.up()
    cluster.wait_image(image, "queued", QUEUED_SECONDS_MAX)
    upload = cluster.open_upload(image, len(content))
    upload.send(content)
    answer = upload.getresponse()
    assert answer.status == 204, (answer.status, answer.read())
    upload.close()
    cluster.wait_image(image, "active", IMAGE_SECONDS_MAX)
    return image


def boot_cut_short(cluster, image: str, victim: Callable[[], int], moment: Callable[[str], object]) -> None:
    """Kills a process as soon as `moment` holds for a new machine, which then runs once."""
    status, made = cluster.order("vm", image)
    assert status == 202, made
    machine = made["server"]["id"]
    wait_for(lambda: moment(machine), BOOT_SECONDS_MAX, "the moment to kill", lambda: cluster.machine(machine))
    kill(victim())
    cluster.up()
    console = cluster.wait_said(machine, "boot 1 of vm", READY)
    cluster.wait_status(machine, "ACTIVE")
    assert "boot 2" not in console and len(host.emulators(machine)) == 1, (console, host.commands())
