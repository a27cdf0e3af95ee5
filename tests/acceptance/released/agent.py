#!/usr/bin/env python3
"""Starts today's agent on the data folder that a release's agent left, with real VMs in namespaces of their own. Needs root.

agent.py HALO RELEASE FOLDER
"""

from __future__ import annotations

import socket
import sys
from pathlib import Path

sys.path += map(str, Path(__file__).resolve().parents[1:3])

from kit import apart
from kit.cluster import Cluster
from kit.waiting import wait_for
from released import FOLDER, folder
from released.apis import SECONDS_MAX, Apis

DATA = Path("/var/lib/halo")
#: Libvirt and the agent write here.
OWN_FOLDERS = ("/etc/libvirt", "/var/lib/libvirt", "/var/log/libvirt", "/var/cache/libvirt", DATA)


def enclose() -> None:
    """Goes on without a way out, with empty folders for VMs, and under a neutral host name: RocksDB writes it into its tables."""
    if not apart.enter("--uts"):
        sys.exit("namespaces and VMs need root")
    apart.close()
    socket.sethostname("released")
    # Without the computer's control groups libvirt does without, and leaves none behind.
    apart.command("umount", "-R", "/sys")
    apart.command("mount", "-t", "sysfs", "sysfs", "/sys")
    apart.empty_run()
    for place in OWN_FOLDERS:
        Path(place).mkdir(parents=True, exist_ok=True)
        apart.command("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", place)


def records() -> str:
    """The records of the running agent, a line for each: its path in the data folder, and its JSON. An image has only a name."""
    (data,) = DATA.iterdir()
    files = sorted([*data.glob("machines/*/record.json"), *data.glob("networks/*/network.json")])
    lines = [f"{file.relative_to(data)} {file.read_text()}" for file in files]
    return "".join(f"{line}\n" for line in [*lines, *(f"images/{file.name} null" for file in data.glob("images/*"))])


def check(halo: Path, release: str, data: Path) -> None:
    """The servers go on with their disks and console logs, and leave nothing when they are deleted."""
    servers = folder.unpack(FOLDER / f"{release}-kinds.tar.xz", data)["services"]["servers"]
    folder.extract(FOLDER / f"{release}-agent.tar.xz", DATA, "--same-owner")
    disks = {disk: disk.stat().st_ino for disk in DATA.glob("*/machines/*/disk.qcow2")}
    assert len(disks) == len(servers.keys() - {"failed"}), disks
    with Cluster(halo, data, nodes=1) as cluster:
        apis = Apis(cluster)
        apis.wait_booted(servers["running"], 3)
        apis.wait_server(servers["running"], "ACTIVE")
        if "instance" in servers:
            # It has a volume, without which it does not start.
            apis.wait_booted(servers["instance"], 2)
            apis.wait_server(servers["instance"], "ACTIVE")
        apis.wait_server(servers["stopped"], "SHUTOFF")
        apis.must("POST", f"/v2.1/servers/{servers['stopped']}/action", {"os-start": None})
        apis.wait_booted(servers["stopped"], 2)
        assert disks == {disk: disk.stat().st_ino for disk in disks}, "a disk was made again"
        for server in servers.values():
            apis.must("DELETE", f"/v2.1/servers/{server}")
        wait_for(lambda: not any(DATA.glob("*/machines/*")), SECONDS_MAX, "the servers' files to be gone")


if __name__ == "__main__":
    enclose()
    check(Path(sys.argv[1]), sys.argv[2], Path(sys.argv[3]))
