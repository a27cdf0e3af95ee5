"""Ratios within one run: imports beside rclone, and PUTs, backlogs and delays beside plain PUTs of 4 KiB."""

import json
import os
import time
from datetime import datetime
from statistics import median

from cases.from_minio import rclone
from kit import clients
from kit.minio import Minio
from kit.sites import SECONDS_MAX, add_remote, admin, in_parallel, notify, queues, replicate, wait_drained
from servers import Webhook

ROUNDS = 3
# Nothing listens on the discard port.
DOWN = "http://127.0.0.1:9"


def seconds(job, *arguments):
    begun = time.monotonic()
    job(*arguments)
    return time.monotonic() - begun


def rate(world, cluster, bucket, what="put"):
    command = [
        world.halo,
        "bench",
        what,
        "--endpoint",
        cluster.s3["endpoint"],
        "--bucket",
        bucket,
        "--size",
        "4KiB",
        "--duration",
        "3s",
        "--warm-up",
        "0s",
    ]
    done = json.loads(clients.run([*command, "--keep", "--json"], cluster.environment(), SECONDS_MAX))
    assert not done["errors"], done
    return done["requests_per_s"]


def run(world):
    with world.cluster("east") as cluster:
        figures = imports(world, cluster) | deliveries(world, cluster)
    if world.options.previous:
        with world.cluster("now") as now, world.cluster("previous", halo=world.options.previous) as previous:
            for side in (now, previous):
                side.boto().create_bucket(Bucket="plain")
            for what in ("put", "get"):
                figures[f"plain {what}, to 0.3"] = median(
                    rate(world, now, "plain", what) / rate(world, previous, "plain", what) for _ in range(3 * ROUNDS)
                )
    return {name: f"{value:.2f}" for name, value in figures.items()}


def fill_bucket(minio, bucket, count, size):
    (folder := minio.folder / bucket).mkdir()
    for number in range(count):
        (folder / str(number % 100)).mkdir(exist_ok=True)
        (folder / str(number % 100) / str(number)).write_bytes(os.urandom(size))
    minio.s3.create_bucket(Bucket=bucket)
    clients.run([str(clients.Mc.program), "--quiet", "mirror", str(folder), f"minio/{bucket}"], minio.environment, SECONDS_MAX)


def imports(world, cluster):
    figures = {}
    with Minio(world.folder) as minio:
        add_remote(cluster, "minio", minio)
        stores = {name: (s3["endpoint"], s3["access_key"], s3["secret_key"]) for name, s3 in (("old", vars(minio)), ("new", cluster.s3))}
        for bucket, count, size, at_once in (("4kib", world.pick(10_000, 50_000), 4 << 10, 32), ("64mib", world.pick(12, 32), 64 << 20, 4)):
            fill_bucket(minio, bucket, count, size)
            ours = seconds(admin, cluster, "import", "start", "minio", bucket, "--wait")
            figures[f"import of {bucket}, to rclone"] = (
                seconds(rclone, stores, "copy", "--transfers", at_once, f"old:{bucket}", f"new:copy-{bucket}") / ours
            )
        again, listing = ("import", "start", "minio", "4kib", "--wait"), ("ls", "--recursive", "--versions", "minio/4kib")
        figures["pass without changes, to a listing"] = median(seconds(admin, cluster, *again) / seconds(minio.mc, *listing) for _ in range(ROUNDS))
    return figures


def deliveries(world, cluster):
    with world.cluster("west") as west, Webhook.running() as hook, Webhook.running() as arrivals:
        s3, figures = cluster.boto(), {}
        for client, bucket in ((s3, "plain"), (s3, "events"), (s3, "replicas"), (west.boto(), "replicas")):
            client.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
        cluster.admin("target", "add", "hook", DOWN, "--project", "default")
        notify(s3, "events", "hook")
        replicate(cluster, west, "replicas", DOWN)
        rounds = [{bucket: rate(world, cluster, bucket) for bucket in ("plain", "events", "replicas")} for _ in range(ROUNDS)]
        plain = figures["plain PUTs a second"] = median(rates["plain"] for rates in rounds)
        for bucket, kind, connect in (
            ("events", "target", lambda: cluster.admin("target", "add", "hook", hook.url, "--project", "default", "--replace")),
            ("replicas", "replication", lambda: add_remote(cluster, "other", west)),
        ):
            figures[f"PUTs while {bucket} queue"] = median(rates[bucket] / rates["plain"] for rates in rounds)
            backlog = queues(cluster, kind)[0]["backlog"]
            connect()
            figures[f"draining of {bucket}"] = backlog / seconds(admin, cluster, kind, "status", "--wait") / plain

        # The other cluster's events tell when it has stored each replica.
        west.admin("target", "add", "hook", arrivals.url, "--project", "default")
        notify(west.boto(), "replicas", "hook")
        notify(s3, "replicas", "hook")
        hook.records.clear()
        begun = time.time()

        def put(number):
            time.sleep(max(0, begun + number / (plain / 10) - time.time()))
            s3.put_object(Bucket="replicas", Key=str(number), Body=bytes(4096))
            return time.time()

        written = in_parallel(put, range(int(plain)))
        figures["paced PUTs, to plain ones"] = len(written) / (max(written) - begun) / plain
        wait_drained(cluster)
        wait_drained(cluster, west, kind="target")
        for name, server in (("events", hook), ("replicas", arrivals)):
            times = (record["received"] if server is hook else datetime.fromisoformat(record["eventTime"]).timestamp() for record in server.records)
            delays = sorted(at - written[int(record["s3"]["object"]["key"])] for at, record in zip(times, server.records, strict=False))
            figures[f"99 % of {name} arrive within, s"] = delays[len(delays) * 99 // 100]
    return figures
