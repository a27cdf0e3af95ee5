"""Disks that small objects and another program fill to the last byte, and that get room again."""

import contextlib
import os
import urllib.request

import mounts
from botocore.exceptions import ClientError
from kit.cluster import ONCE, variables
from kit.lasting import LastingBackup
from kit.waiting import wait_for

BUCKET = "filled"
#: What was deleted gives its bytes back at once, and not in an hour.
SOON_RECLAIMED = {"HALO_STORAGE__RECLAIM_DELAY_S": "1"}
#: A row of the metadata, and bytes on devices.
SMALL_BYTES, LARGE_BYTES = 4_000, 4 << 20
COUNT = 10
#: What the other program leaves at first, beyond the twentieth of the disk that is kept for deletes.
LEFT_BYTES = 1 << 20
SECONDS_MAX = 60


def filled(world):
    """Small objects and another program fill the disks of all nodes; deletes make room, then the program ends. restic goes on."""
    mounts.needed(*mounts.Disk.NEEDS)
    data = world.data("filled")
    with contextlib.ExitStack() as stack:
        disks = [stack.enter_context(mounts.Disk(data / f"node-{node}")) for node in (1, 2, 3)]
        stack.enter_context(variables(SOON_RECLAIMED))
        cluster = stack.enter_context(world.cluster("filled"))
        s3 = cluster.boto(retries=ONCE)
        s3.create_bucket(Bucket=BUCKET)
        for number in range(COUNT):
            assert put(s3, f"small/{number}", SMALL_BYTES) == put(s3, f"large/{number}", LARGE_BYTES) == 200
        stack.enter_context(LastingBackup(cluster, world.folder))
        others = [Other(disk.folder / "another program's file") for disk in disks]

        for other in others:
            other.grow(LEFT_BYTES)
        wait_for(lambda: is_full(cluster, put_small(cluster)), SECONDS_MAX, "small objects to fill the disks", cluster.problems)
        by_objects = refused(cluster, s3)
        for number in range(COUNT):
            assert size(s3, f"small/{number}") == SMALL_BYTES
            assert size(s3, f"large/{number}") == LARGE_BYTES
            s3.delete_object(Bucket=BUCKET, Key=f"large/{number}")
        taken(cluster, s3, "after deletes")

        for other in others:
            other.fill_up()
        by_another = refused(cluster, s3)
        assert size(s3, "small/0") == SMALL_BYTES
        for other in others:
            other.path.unlink()
        taken(cluster, s3, "after the other program")
        cluster.wait_well(SECONDS_MAX)
    return {"full of objects": by_objects, "full to the last byte": by_another}


class Other:
    """What another program keeps beside the data."""

    def __init__(self, path):
        self.path = path

    def grow(self, left):
        """Leaves so many bytes beside the twentieth of the disk."""
        with self.path.open("wb") as file:
            disk = os.statvfs(self.path)
            free = disk.f_bavail - disk.f_blocks // 20
            os.posix_fallocate(file.fileno(), 0, free * disk.f_frsize - left)

    def fill_up(self):
        """Takes the last byte."""
        with contextlib.suppress(OSError), self.path.open("ab") as file:
            while True:
                file.write(bytes(1 << 20))


def put_small(cluster):
    # In the end all are refused.
    words = ("--keep", "--size", f"{SMALL_BYTES}B", "--concurrency", "32", "--duration", "2s")
    cluster.run("bench", "put", "--data", cluster.data, "--bucket", BUCKET, *words)


def put(s3, key, length):
    try:
        s3.put_object(Bucket=BUCKET, Key=key, Body=os.urandom(length))
    except ClientError as refusal:
        return refusal.response["ResponseMetadata"]["HTTPStatusCode"]
    return 200


def size(s3, key):
    return len(s3.get_object(Bucket=BUCKET, Key=key)["Body"].read())


def is_full(cluster, _=None):
    """Whether the status names the metadata disks of most nodes."""
    return cluster.problems().get("metadata_disk_full", "").count("is full: free some space") >= 2


def refused(cluster, s3):
    """Nothing is taken, the status says why, and load balancers still let reads and deletes through; returns what it says."""
    wait_for(lambda: put(s3, "refused", SMALL_BYTES) == put(s3, "refused", LARGE_BYTES) == 503, SECONDS_MAX,
             "writes to be refused", cluster.problems)
    wait_for(lambda: is_full(cluster), SECONDS_MAX, "the status to name the full disks", cluster.problems)
    for endpoint in cluster.info["admin"]["endpoints"]:
        # Any other answer than 200 is an exception.
        urllib.request.urlopen(f"{endpoint}/readyz", timeout=60).close()
    return next(iter(cluster.problems().values()))


def taken(cluster, s3, when):
    """Everything is taken again, without a restart."""

    def both():
        # Shard time, by which bytes are given back, goes on with each entry, and a delete is taken before anything else.
        with contextlib.suppress(ClientError):
            s3.delete_object(Bucket=BUCKET, Key="refused")
        return put(s3, when, SMALL_BYTES) == put(s3, when, LARGE_BYTES) == 200

    wait_for(both, SECONDS_MAX, f"writes to be taken {when}", cluster.problems)
