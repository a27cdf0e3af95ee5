#!/usr/bin/env python3
"""Measures a metadata backup and its restore at two numbers of objects, and the rate of small PUTs while backups run.

  backup_speed.py --halo target/release/halo [--objects 100000 1000000]
"""

import argparse
import os
import shutil
import statistics
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit.cluster import Cluster  # noqa: E402

NODES = 4
BUCKETS = [f"bucket-{number}" for number in range(8)]
ROUNDS = 3
SECONDS_MAX = 3600


def put(cluster, bucket, *words):
    return cluster.ask("bench", "put", "--bucket", bucket, "--size", "256", "--concurrency", 32, "--warm-up", "0s", *words, seconds=SECONDS_MAX)


def timed(job):
    begun = time.monotonic()
    job()
    return time.monotonic() - begun


def backup(cluster, folder):
    shutil.rmtree(folder, ignore_errors=True)
    return timed(lambda: cluster.admin("metadata", "backup", "--to", folder))


def restore(cluster, folder):
    """Restores into a folder of its own, beside the running cluster."""
    (file,) = folder.iterdir()
    store = folder.with_name("restored")
    os.environ["HALO_STORAGE__METADATA_DIR"] = str(store)
    try:
        return timed(lambda: cluster.admin("metadata", "restore", "--from", file, "--config", cluster.data / "node-1" / "node.toml"))
    finally:
        del os.environ["HALO_STORAGE__METADATA_DIR"]
        shutil.rmtree(store)


def put_rate(cluster, folder=None):
    """PUTs per second; with a folder, while one backup follows the other."""
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(put, cluster, BUCKETS[0], "--duration", "6s", "--keep")
        while folder and not load.done():
            backup(cluster, folder)
        return load.result()["requests_per_s"]


def main():
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=Path, required=True)
    flags.add_argument("--objects", type=int, nargs="+", default=[100_000, 1_000_000])
    options = flags.parse_args()
    with tempfile.TemporaryDirectory() as work, Cluster(options.halo.resolve(), Path(work) / "cluster", NODES) as cluster:
        folder, stored = Path(work) / "backups", 0
        for bucket in BUCKETS:
            cluster.boto().create_bucket(Bucket=bucket)
        for objects in options.objects:
            for bucket in BUCKETS:
                put(cluster, bucket, "--keep", "--count", (objects - stored) // len(BUCKETS))
            stored = sum(bucket["objects"] for bucket in cluster.admin("bucket", "list")["buckets"])
            backups = statistics.median(backup(cluster, folder) for _ in range(ROUNDS))
            restores = statistics.median(restore(cluster, folder) for _ in range(ROUNDS))
            size = next(folder.iterdir()).stat().st_size / 2**20
            print(f"{stored} objects: backup {backups:.2f} s, {size:.0f} MiB; restore {restores:.2f} s", flush=True)
        rates = [(put_rate(cluster), put_rate(cluster, folder)) for _ in range(ROUNDS)]
        ratio = statistics.median(during / alone for alone, during in rates)
        print(f"PUTs per second without and with backups: {rates}; median ratio {ratio:.2f}")


if __name__ == "__main__":
    main()
