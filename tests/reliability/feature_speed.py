#!/usr/bin/env python3
"""Measures what encryption, object lock and lifecycle rules cost, as ratios to a plain bucket in alternating rounds.

  feature_speed.py --halo target/release/halo [--previous PATH] [--objects 1000000]
"""

import argparse
import contextlib
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit.cluster import Cluster  # noqa: E402
from kit.waiting import wait_for  # noqa: E402

ROUNDS = 5
SECONDS_MAX = 3600
SMALL = ("--size", "4KiB", "--concurrency", 32, "--duration", "2s", "--warm-up", "300ms")
LARGE = ("--size", "64MiB", "--concurrency", 4, "--warm-up", "0s")
LOADS: dict[str, tuple[object, ...]] = {
    "PUT 4 KiB": ("put", *SMALL),
    "GET 4 KiB": ("get", *SMALL, "--objects", 500),
    "PUT 64 MiB": ("put", *LARGE, "--count", 8),
    "GET 64 MiB": ("get", *LARGE, "--count", 48, "--objects", 2),
}


@contextlib.contextmanager
def started(halo: Path) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as work, Cluster(halo.resolve(), Path(work) / "cluster") as cluster:
        cluster.boto().create_bucket(Bucket="plain")
        yield cluster


def rate(halo: Path, cluster: Cluster, bucket: str, *load: object) -> float:
    """Requests per second, measured by the program `halo` whichever release serves."""
    return float(Cluster(halo, cluster.data).ask("bench", *load, "--bucket", bucket, "--keep", seconds=SECONDS_MAX)["requests_per_s"])


def compare(halo: Path, previous: Path | None, load: str) -> None:
    """Each round has new buckets, because a bucket is faster when the serving node leads its shard."""
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(started(halo))
        old = stack.enter_context(started(previous)) if previous else None
        s3 = cluster.boto()
        rounds = []
        for bucket in (f"round-{number}" for number in range(ROUNDS)):
            rates = {}
            if old:
                old.boto().create_bucket(Bucket=bucket)
                rates["previous"] = rate(halo, old, bucket, *LOADS[load])
            s3.create_bucket(Bucket=bucket)
            rates["plain"] = rate(halo, cluster, bucket, *LOADS[load])
            rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
            s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
            rates["encrypted"] = rate(halo, cluster, bucket, *LOADS[load])
            if load == "PUT 4 KiB":
                s3.delete_bucket_encryption(Bucket=bucket)
                s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
                lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}}
                s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
                rates["locked"] = rate(halo, cluster, bucket, *LOADS[load])
            rounds.append(rates)
    for one, other in (("encrypted", "plain"), ("locked", "plain"), ("plain", "previous")):
        if ratios := [rates[one] / rates[other] for rates in rounds if one in rates and other in rates]:
            print(f"{load}: {one} to {other} {statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)


def expire(halo: Path, objects: int) -> None:
    with started(halo) as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket="ageing")

        def left() -> int:
            return sum(bucket["objects"] for bucket in cluster.admin("bucket", "list")["buckets"] if bucket["name"] == "ageing")

        written = rate(halo, cluster, "ageing", "put", "--size", 256, "--concurrency", 32, "--warm-up", "0s", "--count", objects)
        alone = statistics.median(rate(halo, cluster, "plain", *LOADS["GET 4 KiB"]) for _ in range(ROUNDS))
        stored, during = left(), []
        rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Date": "2020-01-01T00:00:00Z"}}
        s3.put_bucket_lifecycle_configuration(Bucket="ageing", LifecycleConfiguration={"Rules": [rule]})
        wait_for(lambda: left() < stored, SECONDS_MAX, "the pass to begin")
        begun = time.monotonic()
        while left():
            assert time.monotonic() - begun < SECONDS_MAX, "the pass does not finish"
            during.append(rate(halo, cluster, "plain", *LOADS["GET 4 KiB"]))
        removed = stored / (time.monotonic() - begun)
        print(f"{stored} objects: {written:.0f} written and {removed:.0f} expired per second; GETs kept {statistics.median(during) / alone:.2f}")


def main() -> None:
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=Path, required=True)
    flags.add_argument("--previous", type=Path, help="an earlier release, to compare plain buckets with")
    flags.add_argument("--objects", type=int, default=1_000_000, help="how many a rule expires; 0 leaves that out")
    flags.add_argument("--loads", nargs="*", choices=LOADS, default=list(LOADS))
    options = flags.parse_args()
    for load in options.loads:
        compare(options.halo, options.previous, load)
    if options.objects:
        expire(options.halo, options.objects)


if __name__ == "__main__":
    main()
