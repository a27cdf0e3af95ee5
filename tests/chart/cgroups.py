"""Control groups of the run's own, so that the kubelet sees and changes no others."""

import contextlib
import os
from pathlib import Path

from kit.apart import command
from kit.waiting import wait_for

ROOT = Path("/sys/fs/cgroup")


def is_unified():
    return (ROOT / "cgroup.controllers").exists()


def hierarchies():
    """The controllers of each hierarchy, its mount point, and this process's group in it."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, group = line.split(":", 2)
        if bool(controllers) != is_unified():
            yield controllers, ROOT / controllers.removeprefix("name="), group.lstrip("/")


@contextlib.contextmanager
def own():
    """Moves this process into new groups, and removes them at the end."""
    # In version 2, a group with processes cannot pass controllers on, so the new group goes to the top.
    pairs = [(mount / group, (mount if is_unified() else mount / group) / f"halo-chart-{os.getpid()}") for _, mount, group in hierarchies()]
    try:
        for before, group in pairs:
            group.mkdir()
            for name in ("cpuset.cpus", "cpuset.mems"):
                if not is_unified() and (before / name).exists():
                    (group / name).write_text((before / name).read_text())
            (group / "cgroup.procs").write_text("0")
        yield
    finally:
        for before, group in pairs:
            (before / "cgroup.procs").write_text("0")
            wait_for(lambda group=group: remove(group), 60, f"{group} to be empty")


def remove(group):
    for folder, _, _ in os.walk(group, topdown=False):
        with contextlib.suppress(OSError):
            os.rmdir(folder)
    return not group.exists()


def mount_again():
    """Called in the new namespaces: the run's groups become the top ones, and /sys shows the run's network."""
    unified, found = is_unified(), list(hierarchies())
    command("umount", "--recursive", "--lazy", "/sys")
    command("mount", "-t", "sysfs", "sysfs", "/sys")
    if unified:
        command("mount", "-t", "cgroup2", "cgroup2", ROOT)
        (ROOT / "run").mkdir()
        for pid in set((ROOT / "cgroup.procs").read_text().split()) - {"0"}:
            (ROOT / "run/cgroup.procs").write_text(pid)
        return
    command("mount", "-t", "tmpfs", "tmpfs", ROOT)
    for controllers, mount, _ in found:
        mount.mkdir()
        command("mount", "-t", "cgroup", "-o", f"none,{controllers}" if "=" in controllers else controllers, "cgroup", mount)
