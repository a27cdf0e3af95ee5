"""A Prometheus that watches nodes which go on running: with a wrong clock, full disks, a certificate that ends, and without their metadata."""

from __future__ import annotations

import contextlib
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

from cases.lost_nodes import SEEN_SECONDS_MAX, listeners
from kit import apart
from kit import toml
from kit.cluster import SEPARATE, Cluster, variables
from kit.runner import Skipped
from kit.waiting import wait_for
from prometheus import Prometheus

DISK_MIB = 400
#: A thirtieth of the disk: too little for objects and for new metadata, and enough for the node to go on.
LEFT_BYTES = (DISK_MIB << 20) // 30
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")


def run(world) -> dict[str, object]:
    if not apart.entered():
        raise Skipped("a network of its own cannot be made here")
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        raise Skipped("faketime is not installed")
    with (
        small_disk(world.data("sick") / "node-1") as disk,
        world.cluster("sick", extra=("--tls", *SEPARATE)) as cluster,
        variables({"SSL_CERT_FILE": cluster.s3["ca_file"]}),
        Prometheus(world.folder, listeners(cluster)) as prometheus,
    ):
        seen = {}

        def wait_alert(name: str) -> None:
            wait_for(lambda: name in prometheus.alerts(), SEEN_SECONDS_MAX, name, prometheus.alerts)
            seen[name] = prometheus.alerts()[name]["annotations"]["summary"]

        cluster.kill(3)
        with node(cluster, 3, {"LD_PRELOAD": str(library), "FAKETIME": "+60", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}):
            wait_for(lambda: off_clocks(prometheus) == ["3"], SEEN_SECONDS_MAX, "one clock alone to be named", prometheus.alerts)
            wait_alert("HaloClockOff")

        with (disk / "another program's file").open("wb") as file:
            room = os.statvfs(disk)
            os.posix_fallocate(file.fileno(), 0, room.f_bavail * room.f_frsize - LEFT_BYTES)
        wait_alert("HaloDiskFull")
        wait_alert("HaloMetadataDiskFull")

        # Without node 3 there is no majority that could take it in again.
        cluster.kill(2)
        shutil.rmtree(cluster.data / "node-2" / "metadata")
        with node(cluster, 2, {}):
            wait_alert("HaloNodeQuarantined")

        end_soon(cluster.data / "proxy")
        os.kill(cluster.process(role="proxy"), signal.SIGHUP)
        wait_alert("HaloCertificateEnds")
        return seen


def off_clocks(prometheus: Prometheus) -> list[str]:
    return [series["metric"]["peer"] for series in prometheus.ask('ALERTS{alertname="HaloClockOff"}')]


def end_soon(folder: Path) -> None:
    """Gives a process a certificate for clients that lasts two days."""
    tls = toml.loads((folder / "node.toml").read_text())["proxy"]["tls"]
    files = ("-out", folder / tls["certificate_file"], "-keyout", folder / tls["key_file"])
    apart.command("openssl", "req", "-x509", *NEW_KEY, "-days", "2", "-subj", "/CN=soon", "-addext", "subjectAltName=IP:127.0.0.1", *files)


@contextlib.contextmanager
def small_disk(folder: Path) -> Iterator[Path]:
    folder.mkdir(parents=True)
    apart.command("mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", folder)
    try:
        yield folder
    finally:
        apart.command("umount", "--lazy", folder)


@contextlib.contextmanager
def node(cluster: Cluster, number: int, environment: Mapping[str, str]) -> Iterator[None]:
    """A node that is started by hand: `halo up` would wait until it is well."""
    folder = cluster.data / f"node-{number}"
    with (folder / "halo.log").open("a") as log:
        process = subprocess.Popen([cluster.halo, "server", "--config", folder / "node.toml"], env=os.environ | environment, stdout=log, stderr=log)
    try:
        yield
    finally:
        process.kill()
        process.wait()
