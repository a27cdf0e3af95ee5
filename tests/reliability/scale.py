#!/usr/bin/env python3
"""Measures how costs grow with the nodes, the objects and the voters, and what continuous backups cost.

  scale.py --halo target/release/halo nodes [--sizes 6 48]
  scale.py --halo target/release/halo objects [--sizes 2000000 20000000]
  scale.py --halo target/release/halo backup
  scale.py --halo target/release/halo voters

`objects` needs `cargo build --release --package halo --example fill_bucket`.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import ExitStack, suppress
from pathlib import Path
from statistics import median

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import metrics  # noqa: E402
from kit.cluster import ONCE, Cluster, variables  # noqa: E402
from kit.waiting import wait_for  # noqa: E402

BUCKET = "scale"
SECONDS_MAX = 7200
IDLE_SECONDS = 60
ROUNDS = 5
CALM_CORES = 0.3


def backups(folder):
    folder.mkdir(exist_ok=True)
    return variables({"HALO_STORAGE__METADATA_BACKUP_DIR": str(folder), "HALO_STORAGE__METADATA_BACKUP_MODE": "continuous"})


def bench(cluster, what, size, *words):
    done = cluster.ask("bench", what, "--bucket", BUCKET, "--size", size, "--concurrency", 64, "--keep", *words, seconds=SECONDS_MAX)
    assert not done["errors"], done
    return done


def put_rate(cluster, size="4KiB", seconds=10):
    return bench(cluster, "put", size, "--warm-up", "0s", "--duration", f"{seconds}s")["requests_per_s"]


def timed(job):
    begun = time.monotonic()
    job()
    return time.monotonic() - begun


def pids(cluster):
    return [cluster.process(node=node) for node in cluster.storage_nodes()]


def seconds_in(stat):
    return sum(map(int, stat.rsplit(")", 1)[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def cpu_seconds(cluster):
    return sum(seconds_in(Path(f"/proc/{pid}/stat").read_text()) for pid in pids(cluster))


def thread_seconds(pid):
    seconds = Counter()
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(OSError):
            seconds[(thread / "comm").read_text().strip().rstrip("-0123456789")] += seconds_in((thread / "stat").read_text())
    return seconds


def wait_calm(cluster):
    """Compactions go on after a load, and would be charged to whatever is measured next."""

    def is_calm():
        before = cpu_seconds(cluster)
        time.sleep(2)
        return cpu_seconds(cluster) - before < CALM_CORES * 2

    wait_for(is_calm, SECONDS_MAX, "background work to end")


def private_mib(pid):
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("RssAnon:")) / 1024


def written(cluster, kind):
    return sum(metrics.values(cluster, f'halo_continuous_backup_written_bytes_total{{kind="{kind}"}}'))


def wait_backed_up(cluster):
    now_ms = time.time() * 1000

    def reaches():
        state = (cluster.admin_loose("status").get("metadata_backup") or {}).get("continuous") or {}
        return (state.get("until_ms") or 0) > now_ms

    wait_for(reaches, SECONDS_MAX, "the backup", cluster.problems)


def compare(results):
    (small, first), (large, last) = results[0], results[-1]
    for name in first:
        print(f"{name}: {first[name]:.3f} at {small}, {last[name]:.3f} at {large}; ratio {last[name] / first[name]:.2f}", flush=True)


def nodes(options, work):
    """Idle, with as many key shards as nodes."""
    results = []
    for count in options.sizes or (6, 48):
        with backups(work / f"backups-{count}"), Cluster(options.halo, work / f"nodes-{count}", count, extra=("--devices", "2")) as cluster:
            cluster.wait_well(SECONDS_MAX)
            cluster.admin("upgrade", "finish")
            cluster.admin("shard", "add", "--to", max(count, 8))

            def is_even(cluster=cluster):
                status = cluster.status()
                voters = [member["node"] for shard in status["shards"] for member in shard["members"]]
                votes = [voters.count(node) for node in cluster.storage_nodes()]
                return status["healthy"] and max(votes) - min(votes) <= 1 or time.sleep(10)

            wait_for(is_even, SECONDS_MAX, "the voters to spread", cluster.problems)
            time.sleep(IDLE_SECONDS)
            before = cpu_seconds(cluster)
            time.sleep(IDLE_SECONDS)
            figures = {
                "idle CPU per node, % of a core": 100 * (cpu_seconds(cluster) - before) / IDLE_SECONDS / count,
                "private memory per node, MiB": median(map(private_mib, pids(cluster))),
                "status, s": median(timed(cluster.status) for _ in range(4 * ROUNDS)),
            }
            results.append((count, figures))
    compare(results)


def objects(options, work):
    """One bucket on one node. At the end its metadata is destroyed under load, and restored."""
    results, folder = [], work / "backups"
    with backups(folder), Cluster(options.halo, work / "objects", 1) as cluster:
        cluster.boto().create_bucket(Bucket=BUCKET)
        for count in options.sizes or (2_000_000, 20_000_000):
            fill(cluster, count - stored(cluster))
            results.append((count, costs(cluster)))
            print(results[-1], flush=True)
        compare(results)
        destroy_and_restore(cluster, folder)


def fill(cluster, count):
    """Prints the rate of the bucket's shard, which has no S3 requests beside it, and which threads it keeps busy."""
    (bucket,) = (bucket["id"] for bucket in cluster.admin("bucket", "list")["buckets"] if bucket["name"] == BUCKET)
    command = [Path(cluster.halo).parent / "examples" / "fill_bucket", cluster.data / "node-1" / "node.toml", str(bucket), str(count)]
    before = thread_seconds(cluster.process(node=1))
    took = timed(lambda: subprocess.run(command, check=True, timeout=SECONDS_MAX))
    used = (thread_seconds(cluster.process(node=1)) - before).most_common(5)
    print(f"{count / took:.0f} commands a second; % of a core: {({name: round(100 * seconds / took) for name, seconds in used})}", flush=True)


def stored(cluster):
    return sum(bucket["objects"] for bucket in cluster.admin("bucket", "list")["buckets"] if bucket["name"] == BUCKET)


def costs(cluster):
    s3 = cluster.boto()
    wait_backed_up(cluster)
    wait_calm(cluster)
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=BUCKET)["Contents"]]
    figures = {
        "GET, ms": 1000 * median(timed(lambda key=key: s3.get_object(Bucket=BUCKET, Key=key)["Body"].read()) for key in keys),
        "page of 100, ms": 1000 * median(timed(lambda key=key: s3.list_objects_v2(Bucket=BUCKET, StartAfter=key, MaxKeys=100)) for key in keys[::5]),
    }
    before, begun = written(cluster, "log") + written(cluster, "full"), time.monotonic()
    for number in range(600):
        s3.put_object(Bucket=BUCKET, Key=f"minute/{number}", Body=b"x" * 4096)
        time.sleep(max(0, begun + number / 10 - time.monotonic()))
    figures["a minute of backup at 10 PUTs a second, MiB"] = (written(cluster, "log") + written(cluster, "full") - before) / 2**20
    figures["1,000 PUTs, s"] = 1000 / median(put_rate(cluster, "16", 3) for _ in range(ROUNDS))
    figures["restart, s"] = median(timed(lambda: (cluster.down(), cluster.up())) for _ in range(3))
    return figures


def destroy_and_restore(cluster, folder):
    wait_backed_up(cluster)
    s3, times, before = cluster.boto(retries=ONCE), [], stored(cluster)

    def write():
        with suppress(Exception):
            while s3.put_object(Bucket=BUCKET, Key=f"last/{len(times)}", Body=b"x"):
                times.append(time.monotonic())

    writer = threading.Thread(target=write)
    writer.start()
    time.sleep(45)
    cluster.kill(1)
    writer.join()
    cluster.down()
    shutil.rmtree(cluster.data / "node-1" / "metadata")
    words = ("admin", "metadata", "restore", "--from", folder, "--config", cluster.data / "node-1" / "node.toml")
    took = timed(lambda: cluster.ask(*words, seconds=SECONDS_MAX))
    cluster.up()
    kept = stored(cluster) - before
    cluster.boto().head_object(Bucket=BUCKET, Key=f"last/{kept - 1}")
    lost = times[-1] - times[min(kept, len(times)) - 1]
    print(f"restored {before + kept} objects in {took:.0f} s; the writes of the last {lost:.1f} s were lost")
    assert lost <= 30


def backup(options, work):
    """Two clusters of three nodes take turns, of which one is backed up."""
    folder = work / "backups"
    with ExitStack() as stack:
        plain = stack.enter_context(Cluster(options.halo, work / "plain"))
        with backups(folder):
            saved = stack.enter_context(Cluster(options.halo, work / "saved"))
        for cluster in (plain, saved):
            cluster.boto().create_bucket(Bucket=BUCKET)
        ratios = []
        for _ in range(ROUNDS):
            alone = put_rate(plain, seconds=20)
            ratios.append(put_rate(saved, seconds=20) / alone)
            wait_backed_up(saved)
        print(f"PUT rate under continuous backup: {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})", flush=True)

        ratios = []
        for _ in range(3):
            alone = put_rate(plain, seconds=3)
            saved.down()
            shutil.rmtree(folder)
            with backups(folder):
                saved.up()
            wait_for(lambda: len(list(folder.glob("*/*/*/*-0.rows"))) == 3, SECONDS_MAX, "full copies to begin")
            ratios.append(put_rate(saved, seconds=3) / alone)
            assert not any(any(part.parent.glob("*.last")) for part in folder.glob("*/*/*/*-0.rows")), "a copy ended during the load"
            wait_backed_up(saved)
        print(f"PUT rate while all three voters make a full copy: {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})")


def voters(options, work):
    """Five nodes, with three and five voters in turn."""
    with Cluster(options.halo, work / "voters", 5) as cluster:
        cluster.boto().create_bucket(Bucket=BUCKET)
        cluster.wait_well(SECONDS_MAX)
        cluster.admin("upgrade", "finish")
        results = {3: [], 5: []}
        for copies in (3, 5, 3, 5):
            cluster.ask("admin", "metadata", "copies", copies, seconds=SECONDS_MAX)
            for _ in range(3):
                before = cpu_seconds(cluster)
                bench(cluster, "put", "4KiB", "--warm-up", "0s", "--count", 10_000)
                results[copies].append((cpu_seconds(cluster) - before) / 10)
        compare([(copies, {"CPU per PUT, ms": median(costs)}) for copies, costs in results.items()])


def main():
    measurements = {job.__name__: job for job in (nodes, objects, backup, voters)}
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=lambda path: Path(path).resolve(), required=True)
    flags.add_argument("what", choices=measurements)
    flags.add_argument("--sizes", type=int, nargs="+")
    options = flags.parse_args()
    # As for Ctrl-C, the clusters are stopped.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="halo-scale-") as work:
        measurements[options.what](options, Path(work))


if __name__ == "__main__":
    main()
