#!/usr/bin/env python3
"""Measures incremental backups beside a full one, and what a backup costs the volume's writer. Exits with 1 if a target is missed.

  volume_backup_speed.py --halo target/release/halo [--gib 10] [--only incremental]

The backups go to MinIO on the same computer, encrypted. It needs fio, minio and mc, halo-agent next to halo, and disk space of
about five times the volume's size.
"""

import argparse
import os
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path
from statistics import mean, median

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit.cluster import Cluster
from kit.minio import Minio
from kit.runner import resolved
from kit.volume_backups import Backups, new_key
from kit.volumes import Relay
from volume_speed import BLOCK, MIB, SECONDS_MAX, fio, missed, report, settle

ROUNDS = 3
QUIET_SECONDS = 3
WRITE_SECONDS = 10
#: fio would otherwise repeat its data, and its offsets in each run.
FRESH = ("--refill_buffers", "--randrepeat=0")


def is_running(api: Backups, backup: str) -> bool:
    return api.get(f"/backups/{backup}")["backup"]["status"] == "creating"


def timed_backup(api: Backups, volume: str, incremental: bool) -> tuple[float, float]:
    """Its seconds, and the MiB of its data."""
    settle(api.cluster, QUIET_SECONDS)
    begun = time.monotonic()
    backup = api.begin(volume, incremental=incremental)
    while is_running(api, backup):
        assert (waited := time.monotonic() - begun) < SECONDS_MAX, "the backup does not end"
        time.sleep(max(0.01, waited / 100))
    seconds, shown = time.monotonic() - begun, api.ended("backup", backup)
    assert shown["is_incremental"] == incremental, shown
    return seconds, int(shown["metadata"]["halo:bytes"]) / MIB


def incremental(api: Backups, volume: str, relay: Relay, size: int) -> None:
    full, rounds = timed_backup(api, volume, False), []
    for _ in range(ROUNDS):
        fio(relay, "randwrite", BLOCK, 32, size, f"--io_size={size // BLOCK // 100 * BLOCK}", *FRESH)
        rounds.append(timed_backup(api, volume, True))
    for at, (name, unit, most) in enumerate((("time", "s", 10), ("bytes", "MiB", 5))):
        values = [figures[at] for figures in rounds]
        details = f"{median(values):.2f} ({min(values):.2f} to {max(values):.2f}) to {full[at]:.2f} {unit}"
        report(f"after 1 % changed, % of a full backup's {name}", 100 * median(values) / full[at], details, most=most)


def writer(api: Backups, volume: str, relay: Relay, size: int) -> None:
    def rate(depth: int) -> float:
        return fio(relay, "randwrite", BLOCK, depth, size, "--time_based", f"--runtime={WRITE_SECONDS}", *FRESH)["iops"]

    def alone(depth: int) -> float:
        settle(api.cluster, QUIET_SECONDS)
        return rate(depth)

    def beside_backups(depth: int) -> float:
        settle(api.cluster, QUIET_SECONDS)
        with ThreadPoolExecutor(1) as pool:
            writing, backup = pool.submit(rate, depth), api.begin(volume)
            while not wait([writing], timeout=0.5).done:
                if not is_running(api, backup):
                    api.ended("backup", backup)
                    backup = api.begin(volume)
        api.ended("backup", backup)
        api.call("DELETE", f"/backups/{backup}")
        api.wait_deleted(backup)
        return writing.result()

    for depth in (1, 32):
        before, during, after = alone(depth), beside_backups(depth), alone(depth)
        details = f"{during:.0f} writes/s; {before:.0f} before, {after:.0f} after"
        report(f"4 KiB random writes during a full backup, depth {depth}", during / mean((before, after)), details, least=0.8)


def main() -> None:
    parts = {"incremental": incremental, "writer": writer}
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=resolved, required=True)
    flags.add_argument("--gib", type=int, default=1, help="the volume's size; all of it is written")
    flags.add_argument("--nodes", type=int, default=3, help="with 1, there is one copy on the disk instead of three")
    flags.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    flags.add_argument("--work", type=resolved, help="a folder on the disk to measure (default: a temporary one)")
    options = flags.parse_args()
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    with (
        tempfile.TemporaryDirectory(dir=options.work) as work,
        Minio(Path(work)) as minio,
        Cluster(options.halo, Path(work, "cluster"), options.nodes) as cluster,
    ):
        api, size = Backups(cluster), options.gib << 30
        minio.s3.create_bucket(Bucket="remote")
        api.add_remote(minio)
        api.add_location("remote", "--remote", "minio", *new_key(Path(work, "key")))
        api.call("PUT", f"/os-quota-sets/{api.info['project']}", {"quota_set": {"backups": -1}})
        with api.attached(volume := api.create(options.gib)) as relay:
            fio(relay, "write", MIB, 8, size, *FRESH)
            for name in options.only:
                parts[name](api, volume, relay, size)
    sys.exit(1 if missed else 0)


if __name__ == "__main__":
    main()
