#!/usr/bin/env python3
"""Measures volumes with fio on a relay's socket, beside S3 on the same three nodes. Exits with 1 if a target is missed.

  volume_speed.py --halo target/release/halo [--only speed overwrite memory]

It needs fio with the nbd engine, and halo-agent next to halo.
"""

import argparse
import json
import os
import random
import socket
import struct
import subprocess
import sys
import tempfile
import time
import urllib.parse
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import metrics  # noqa: E402
from kit.cluster import Cluster, peak_kib  # noqa: E402
from kit.volumes import Relay, Volumes  # noqa: E402

BLOCK = 4096
MIB = 1 << 20
COPIES = 3
ROUNDS = 7
LOAD_SECONDS = 1
SECONDS_MAX = 1800
#: Longer than a volume must be idle before its last repacking, and than the reclaim delay.
SETTLED_SECONDS = 20
WRITTEN = "halo_store_written_bytes"

missed: list[str] = []


def report(name: str, value: float, details: str, least: float | None = None, most: float | None = None) -> None:
    met, target = (value >= least, f"at least {least}") if least else (value <= most, f"at most {most}")
    print(f"{name}: {value:.2f} ({target}{'' if met else ', MISSED'}); {details}", flush=True)
    if not met:
        missed.append(name)


def median_ms(job: Callable[[], object], times: int) -> float:
    durations = []
    for _ in range(times):
        begun = time.perf_counter()
        job()
        durations.append(time.perf_counter() - begun)
    return median(durations) * 1000


def nbd_engine(relay: Relay) -> list[str]:
    return ["--ioengine=nbd", f"--uri={relay.uri}"]


def fio(relay: Relay, pattern: str, block: int, depth: int, size: int, *more: str) -> Any:
    return fio_on(nbd_engine(relay), pattern, block, depth, size, *more)


def fio_on(engine: list[str], pattern: str, block: int, depth: int, size: int, *more: str) -> Any:
    job = [*engine, f"--rw={pattern}", f"--bs={block}", f"--iodepth={depth}", f"--size={size}", *more]
    command = ["fio", "--output-format=json", "--name=volume", "--norandommap", "--lat_percentiles=1", *job]
    output = subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=SECONDS_MAX, check=True).stdout
    return json.loads(output[output.index("{") :])["jobs"][0]["read" if "read" in pattern else "write"]


def latency_ms(result: Any, percentile: int = 50) -> float:
    return result["lat_ns"]["percentile"][f"{percentile:.6f}"] / 1e6


def fdatasync_ms(folder: Path) -> float:
    with tempfile.TemporaryFile(dir=folder, buffering=0) as file:
        return median_ms(lambda: (file.write(os.urandom(BLOCK)), os.fdatasync(file)), 200)


def ranged_get_ms(cluster: Cluster, bucket: str) -> float:
    """Uses a bare socket, because an HTTP library would take longer than the server."""
    s3, size, offsets = cluster.boto(), 16 * MIB, random.Random(1)
    s3.put_object(Bucket=bucket, Key="ranged", Body=os.urandom(size))
    url = urllib.parse.urlsplit(s3.generate_presigned_url("get_object", {"Bucket": bucket, "Key": "ranged"}))
    head = f"GET {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n"
    with socket.create_connection((url.hostname, url.port), SECONDS_MAX) as connection, connection.makefile("rb") as response:

        def get() -> None:
            start = offsets.randrange(0, size, BLOCK)
            connection.sendall(f"{head}Range: bytes={start}-{start + BLOCK - 1}\r\n\r\n".encode())
            assert b" 206 " in response.readline()
            while response.readline().strip():
                pass
            assert len(response.read(BLOCK)) == BLOCK

        return median_ms(get, 2000)


def speed_round(api: Volumes, bucket: str, size: int) -> dict[str, float]:
    """Each round has a new bucket and volume, because both are faster when the serving node leads their shard."""
    cluster, volume = api.cluster, api.create(1)
    cluster.boto().create_bucket(Bucket=bucket)
    timed, duration = ("--time_based", f"--runtime={LOAD_SECONDS}"), ("--duration", f"{LOAD_SECONDS}s")

    def s3(operation: str, length: int, depth: int, *more: object) -> Any:
        return cluster.ask("bench", operation, "--bucket", bucket, "--keep", "--size", length, "--concurrency", depth, "--warm-up", "0s", *more)

    found = {
        "fdatasync": fdatasync_ms(cluster.data),
        "PUT": s3("put", MIB, 8, "--count", size // MIB)["mib_per_s"],
        "GET": s3("get", MIB, 8, "--objects", size // MIB, *duration)["mib_per_s"],
        "ranged GET": ranged_get_ms(cluster, bucket),
        "4 KiB PUT": s3("put", BLOCK, 1, *duration)["latency_ms"]["p50"],
    }
    with api.attached(volume) as relay:
        found["sequential write"] = fio(relay, "write", MIB, 8, size)["bw_bytes"] / MIB
        found["sequential read"] = fio(relay, "read", MIB, 8, size, *timed)["bw_bytes"] / MIB
        found["4 KiB read"] = latency_ms(fio(relay, "randread", BLOCK, 1, size, *timed))
        # One read in each page of the map, on a new connection.
        found["4 KiB read, map not cached"] = latency_ms(fio(relay, "read:508k", BLOCK, 1, size, f"--io_size={size // 128}"))
        single = fio(relay, "randwrite", BLOCK, 1, size, *timed)
        found["4 KiB write"], found["1 in flight"] = latency_ms(single), single["iops"]
        found["32 in flight"] = fio(relay, "randwrite", BLOCK, 32, size, *timed)["iops"]
    api.delete(volume)
    settle(cluster, 4)
    return found


def speed(api: Volumes, size: int) -> None:
    rounds = [speed_round(api, f"round-{number}", size // 4) for number in range(ROUNDS)]
    columns = {name: [found[name] for found in rounds] for name in rounds[0]}

    def summary(name: str) -> str:
        return f"{median(columns[name]):.2f} ({min(columns[name]):.2f} to {max(columns[name]):.2f})"

    print(f"fdatasync: {summary('fdatasync')} ms\n4 KiB read, map not cached: {summary('4 KiB read, map not cached')} ms")
    for one, other, unit, target in (
        ("4 KiB write", "4 KiB PUT", "ms", {"most": 1.5}),
        ("4 KiB read", "ranged GET", "ms", {"most": 1.5}),
        ("32 in flight", "1 in flight", "writes/s", {"least": 5}),
        ("sequential write", "PUT", "MiB/s", {"least": 0.7}),
        ("sequential read", "GET", "MiB/s", {"least": 0.5}),
    ):
        report(f"{one} to {other}", median(columns[one]) / median(columns[other]), f"{summary(one)} to {summary(other)} {unit}", **target)


def total(cluster: Cluster, series: str) -> float:
    return sum(metrics.values(cluster, series))


def settle(cluster: Cluster, quiet_seconds: float) -> float:
    """Waits until no objects have been repacked or deleted for a while. Returns how long that went on."""
    begun = changed = time.monotonic()
    last = None
    while time.monotonic() - changed < quiet_seconds:
        assert changed - begun < SECONDS_MAX, "repacking does not end"
        if (now := total(cluster, WRITTEN) + total(cluster, "halo_volume_freed_bytes_total")) != last:
            last, changed = now, time.monotonic()
        time.sleep(1)
    return changed - begun


def metadata_bytes(cluster: Cluster) -> int:
    """The size of all rows, which each of the three nodes holds."""
    with tempfile.TemporaryDirectory() as folder:
        cluster.admin("metadata", "backup", "--to", folder)
        return sum(file.stat().st_size for file in Path(folder).iterdir())


def open_export(relay: Relay) -> None:
    """The shortest NBD handshake: fixed newstyle without padding, then NBD_OPT_EXPORT_NAME."""
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as response:
        connection.settimeout(SECONDS_MAX)
        connection.connect(str(relay.socket))
        assert response.read(18).startswith(b"NBDMAGIC")
        connection.sendall(struct.pack(">I8sII", 3, b"IHAVEOPT", 1, 0))
        assert len(response.read(10)) == 10


def create(api: Volumes, kind: str, **fields: object) -> None:
    """Polls without a pause, which would be longer than the operation."""
    resource, end = api.call("POST", f"/{kind}s", {kind: fields})[kind], time.monotonic() + SECONDS_MAX
    while resource["status"] != "available":
        assert resource["status"] == "creating" and time.monotonic() < end, resource
        resource = api.call("GET", f"/{kind}s/{resource['id']}")[kind]


def operations_ms(api: Volumes, volume: str) -> dict[str, float]:
    with api.attached(volume) as relay:
        opening = median_ms(partial(open_export, relay), 21)
    return {
        "open": opening,
        "snapshot": median_ms(partial(create, api, "snapshot", volume_id=volume), 3),
        "clone": median_ms(partial(create, api, "volume", source_volid=volume, size=1), 3),
    }


def overwrite(api: Volumes, size: int) -> None:
    cluster, volume = api.cluster, api.create(1)
    rows = metadata_bytes(cluster)
    with api.attached(volume) as relay:
        fio(relay, "write", MIB, 8, size)
        filled = total(cluster, WRITTEN)
        result = fio(relay, "randwrite", BLOCK, 32, size, f"--io_size={3 * size}")
        unsettled = total(cluster, "halo_device_live_bytes") / COPIES / size
        seconds = settle(cluster, SETTLED_SECONDS)
        reading = fio(relay, "read", MIB, 8, size, "--runtime=3")["bw_bytes"] / MIB
    details = f"{result['iops']:.0f} writes/s, p99 {latency_ms(result, 99):.0f} ms; sequential read afterwards {reading:.0f} MiB/s"
    report("bytes written to objects per byte", (total(cluster, WRITTEN) - filled) / result["io_bytes"], details, most=4)
    live, used = (total(cluster, f"halo_device_{kind}_bytes") / COPIES / size for kind in ("live", "used"))
    report("settled space per copy to size", live, f"{unsettled:.2f} when the writes ended, {seconds:.0f} s earlier; files {used:.2f}", most=1.5)
    rows = metadata_bytes(cluster) - rows
    report("metadata in % of size", 100 * rows / size, f"{rows / MIB:.1f} MiB of rows", most=2)
    full, empty = operations_ms(api, volume), operations_ms(api, api.create(1))
    for name in full:
        report(f"{name}, full to empty", full[name] / empty[name], f"{full[name]:.1f} to {empty[name]:.1f} ms", most=2)


def memory(api: Volumes, gib: int) -> float:
    """The peak memory of all nodes in MiB, with 2,048 blocks scattered over the volume."""
    project = api.url.rsplit("/", 1)[1]
    api.call("PUT", f"/os-quota-sets/{project}", {"quota_set": {"gigabytes": gib}})
    with api.attached(api.create(gib)) as relay:
        for pattern in ("randwrite", "randread"):
            fio(relay, pattern, BLOCK, 32, gib << 30, f"--io_size={2048 * BLOCK}")
    return sum(peak_kib(process["pid"]) for process in api.cluster.info["processes"]) / 1024


def on_new_cluster(halo: Path, measure: Callable[[Volumes, int], Any], size: int) -> Any:
    with tempfile.TemporaryDirectory() as work, Cluster(halo.resolve(), Path(work) / "cluster") as cluster:
        return measure(Volumes(cluster), size)


def main() -> None:
    parts = ("speed", "overwrite", "memory")
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=Path, required=True)
    flags.add_argument("--only", nargs="+", choices=parts, default=parts)
    flags.add_argument("--mib", type=int, choices=(64, 256, 1024), default=1024, help="how much of the volume is used")
    options = flags.parse_args()
    for measure in (speed, overwrite):
        if measure.__name__ in options.only:
            on_new_cluster(options.halo, measure, options.mib * MIB)
    if "memory" in options.only:
        large, small = (on_new_cluster(options.halo, memory, gib) for gib in (1024, 1))
        # The margin is for the variation between two clusters.
        report("memory, sparse 1 TiB to 1 GiB", large / small, f"{large:.0f} to {small:.0f} MiB in all nodes", most=1.05)
    sys.exit(1 if missed else 0)


if __name__ == "__main__":
    main()
