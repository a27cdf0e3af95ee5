"""Where a libvirtd runs already, with the settings of its package, Halo uses it, changes no setting, and leaves it running."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path

import host
from computing import READY
from kit.waiting import wait_for

START_SECONDS_MAX = 60


def run(world) -> dict:
    world.stop()
    settings = Path("/etc/libvirt/qemu.conf")
    settings.write_text("# as installed: QEMU has a user of its own\n")
    with daemon("virtlogd", "virtlogd-sock"), daemon("libvirtd", "libvirt-sock") as libvirtd:
        cluster = world.cluster
        image = cluster.upload("tiny", world.image)
        status, made = cluster.order("vm", image)
        assert status == 202, made
        machine = made["server"]["id"]
        cluster.wait_said(machine, READY)
        assert host.libvirtd() == libvirtd.pid, host.commands()
        logs = lambda: list(Path("/var/log/libvirt/qemu").glob(f"halo-*{machine}.log"))
        assert logs(), "libvirtd writes what QEMU says elsewhere"
        for state in ("ACTIVE", "SHUTOFF"):
            if state == "SHUTOFF":
                cluster.act(machine, "os-stop")
            cluster.settle(machine, state)
            snapshot = cluster.act(machine, "createImage", {"name": state})["image_id"]
            cluster.settle(machine, state)
            assert not cluster.last_action(machine)["message"], cluster.last_action(machine)
            cluster.wait_image(snapshot, "active", START_SECONDS_MAX)
        cluster.remove_all()
        assert not logs(), "the log of a machine stays"
        world.stop()
        assert libvirtd.poll() is None, "halo down ended a libvirtd that it had not started"
    assert settings.read_text().startswith("# as installed")
    return {}


@contextlib.contextmanager
def daemon(program: str, socket: str) -> Iterator[subprocess.Popen[bytes]]:
    """A daemon as the system starts it, from when it listens."""
    quiet = subprocess.DEVNULL
    with subprocess.Popen([program], stdin=quiet, stdout=quiet, stderr=quiet) as process:
        try:
            wait_for(Path("/run/libvirt", socket).exists, START_SECONDS_MAX, f"{program} to listen")
            yield process
        finally:
            process.terminate()
