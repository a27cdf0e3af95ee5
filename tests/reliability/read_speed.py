#!/usr/bin/env python3
"""Measures GETs that need other nodes: erasure-coded ones beside copies, and uncached ones beside one MinIO process.

  read_speed.py --halo target/release/halo

It needs minio and mc. Exits with 1 if a target is missed.
"""

import argparse
import json
import os
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import clients
from kit.cluster import COMMAND_SECONDS_MAX, Cluster
from kit.minio import Minio
from kit.runner import resolved
from restore_speed import LARGE, LARGE_COUNT, MIB, Store
from volume_speed import missed, report

#: Size, connections and objects, as in the comparison with other stores.
CACHED = (("1MiB", 8, 128), ("64MiB", 4, 4))


def compare(title: str, loads: dict[str, Callable[[], float]], rounds: int, least: float) -> None:
    """The loads take turns, and each is compared with the first."""
    rates: dict[str, list[float]] = {name: [] for name in loads}
    for name in list(loads) * rounds:
        rates[name].append(loads[name]())
    (first, base), *others = rates.items()
    for name, own in others:
        details = f"{median(own):.0f} ({min(own):.0f} to {max(own):.0f}) to {median(base):.0f} ({min(base):.0f} to {max(base):.0f}) MiB/s"
        report(f"{title}, {name} over {first}", median(own) / median(base), details, least=least)


def cached(cluster: Cluster, flags: str) -> float:
    words = f"bench get --endpoint {cluster.s3['endpoint']} --duration 2s --json {flags}"
    done = json.loads(clients.run([cluster.halo, *words.split()], cluster.environment(), COMMAND_SECONDS_MAX))
    assert not done["errors"], done
    return done["mib_per_s"]


def uncached(store: Store, body: bytes) -> float:
    store.evict()
    store.connection.close()
    begun = time.monotonic()
    for number in range(LARGE_COUNT):
        assert store.send("GET", f"/{number}") == body
    return LARGE_COUNT * LARGE / MIB / (time.monotonic() - begun)


def fragments(halo: Path, work: Path, rounds: int) -> None:
    with Cluster(halo, work / "coded", extra=("--devices", "2")) as cluster:
        cluster.admin("policy", "create", "ec-4-2", "--data-fragments", "4", "--parity", "2")
        for size, connections, objects in CACHED:
            flags = f"--size {size} --concurrency {connections} --objects {objects}"
            loads = {"copies": partial(cached, cluster, flags), "ec-4-2": partial(cached, cluster, f"{flags} --storage-class ec-4-2")}
            compare(f"cached GET {size}", loads, rounds, 0.85)


def disks(halo: Path, work: Path, rounds: int) -> None:
    with Minio(work, folders=4) as minio, Cluster(halo, work / "nodes") as nodes, Cluster(halo, work / "proxy", extra=("--proxy",)) as proxy:
        stores, body = [Store("MinIO", minio.endpoint, work / "minio-data", minio.access_key, minio.secret_key)], os.urandom(LARGE)
        for name, cluster in (("Halo", nodes), ("Halo with a separate proxy", proxy)):
            stores.append(Store(name, cluster.s3["endpoint"], cluster.data, cluster.s3["access_key"], cluster.s3["secret_key"]))
        for store in stores:
            store.connection.close()
            for number in range(LARGE_COUNT):
                store.send("PUT", f"/{number}", body)
        compare("uncached GET 64MiB", {store.name: partial(uncached, store, body) for store in stores}, rounds, 1.1)


def main() -> None:
    parts = {"fragments": fragments, "uncached": disks}
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=resolved, required=True)
    flags.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    flags.add_argument("--rounds", type=int, default=5)
    options = flags.parse_args()
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    for name in options.only:
        with tempfile.TemporaryDirectory() as work:
            parts[name](options.halo, Path(work), options.rounds)
    sys.exit(1 if missed else 0)


if __name__ == "__main__":
    main()
