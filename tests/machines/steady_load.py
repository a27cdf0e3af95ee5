"""The soak's clients. They overwrite a fixed set of keys and blocks at a limited rate, so live data stays constant."""

import contextlib
import io
import random
import time
from collections.abc import Callable
from types import SimpleNamespace

import requests
from botocore.exceptions import ClientError

from kit import sites
from kit.block_checker import MIB, Blocks
from kit.cluster import ONCE, Cluster
from kit.load import BUCKET, KEYS_PER_WORKER, Load, Worker
from kit.locks import versions
from kit.waiting import wait_for

REQUEST_SECONDS_MAX = 60
RECOVERY_SECONDS_MAX = 300
#: With this before each write, the three workers send about 1 MiB/s.
PAUSE_SECONDS = 0.3
#: The writes of one round to the replicated bucket and to the volume. They are a second apart, so that they span its fault.
STEPS = 25
#: Lifecycle rules delete after one to two minutes, and may lag by so many rounds in all.
ROUNDS_KEPT_MAX = 6
REPLICATED, EXPIRING = "replicated", "expiring/"


class SteadyLoad(Load):
    """Two S3 workers and one for Swift."""

    def __init__(self, cluster, seed: int) -> None:
        super().__init__(cluster, None, workers=0, seed=seed, rclone=False)
        self.workers = [SteadyWorker(self, number, seed) for number in range(3)]
        self.workers[-1].name, self.workers[-1].client = "Swift worker", SwiftClient(cluster)

    def client(self):
        # A retry would hide from the oracle that the first attempt may still take effect.
        return self.cluster.boto(read_timeout=REQUEST_SECONDS_MAX, retries=ONCE)

    def wait_progress(self) -> None:
        since = time.monotonic()

        def stalled() -> list[str]:
            self.check()
            return [worker.name for worker in self.workers if not worker.put_at or worker.put_at[-1] < since or worker.unread]

        wait_for(lambda: not stalled(), RECOVERY_SECONDS_MAX, "every worker to write and read", stalled)


class SteadyWorker(Worker):
    def key(self) -> str:
        """A write of unknown outcome retires only its own key."""
        slot = self.random.randrange(KEYS_PER_WORKER)
        names = (f"{self.prefix}k{slot:03}-{number}" for number in range(len(self.unsure) + 1))
        key = next(name for name in names if name not in self.unsure)
        # The write that follows would hide the loss of the last one.
        if key in self.may_show and (shown := self.shows(key)) is not None:
            self.expect(key, shown)
        self.load.stopped.wait(PAUSE_SECONDS)
        return key


class SwiftClient:
    """Swift's API behind the boto3 calls that a worker makes."""

    exceptions = SimpleNamespace(NoSuchKey=FileNotFoundError)

    def __init__(self, cluster) -> None:
        self.url, self.ca, self.session = cluster.info["swift"]["storage_url"], str(cluster.ca), requests.Session()
        self.session.headers["X-Auth-Token"] = cluster.machines.token

    def send(self, method: str, path: str, **more) -> requests.Response:
        response = self.session.request(method, f"{self.url}/{path}", verify=self.ca, timeout=REQUEST_SECONDS_MAX, **more)
        if response.status_code == 404 and method != "PUT" and "/" in path:
            raise FileNotFoundError(path)
        if not response.ok:
            raise ClientError({"Error": {"Code": "PreconditionFailed" if response.status_code == 412 else response.reason}}, method)
        return response

    def put_object(self, Bucket: str, Key: str, Body: bytes, IfNoneMatch: str | None = None) -> dict:
        self.send("PUT", f"{Bucket}/{Key}", data=Body, headers={"If-None-Match": IfNoneMatch})
        return {}

    def get_object(self, Bucket: str, Key: str) -> dict:
        return {"Body": io.BytesIO(self.send("GET", f"{Bucket}/{Key}").content)}

    def delete_object(self, Bucket: str, Key: str) -> dict:
        self.send("DELETE", f"{Bucket}/{Key}")
        return {}

    def list_objects_v2(self, Bucket: str, Prefix: str, MaxKeys: int) -> dict:
        rows = self.send("GET", Bucket, params={"format": "json", "prefix": Prefix, "limit": MaxKeys}).json()
        return {"Contents": [{"Key": row["name"]} for row in rows], "IsTruncated": len(rows) == MaxKeys}


class ColdObjects:
    """2 GiB that are written once. The small ones fill the shards' log caches and write buffers before the baseline."""

    def __init__(self, cluster: Cluster) -> None:
        self.s3, buckets = cluster.boto(retries=sites.PATIENT), [f"cold-{number}" for number in range(8)]
        for bucket in buckets:
            self.s3.create_bucket(Bucket=bucket)
        sizes = [4 * MIB] * 64 + [4000] * 1100
        self.rows = [(bucket, str(number), size) for number, size in enumerate(sizes) for bucket in buckets]
        sites.in_parallel(lambda row: self.s3.put_object(Bucket=row[0], Key=row[1], Body=self.body(*row)), self.rows)

    @staticmethod
    def body(bucket: str, key: str, size: int) -> bytes:
        return random.Random(f"{bucket}/{key}").randbytes(size)

    def verify(self) -> None:
        sites.in_parallel(lambda row: assert_object(self.s3, row[0], row[1], self.body(*row)), self.rows)


class AgeingObjects:
    """Versions that are replicated, and objects beside the workers' keys. Only lifecycle rules delete them."""

    def __init__(self, cluster: Cluster, remote: Cluster, seed: int) -> None:
        self.cluster, self.random, self.bodies = cluster, random.Random(seed), {}
        self.s3, _ = self.both = [site.boto(retries=sites.PATIENT) for site in (cluster, remote)]
        for s3 in self.both:
            s3.create_bucket(Bucket=REPLICATED)
            s3.put_bucket_versioning(Bucket=REPLICATED, VersioningConfiguration={"Status": "Enabled"})
            set_lifecycle(s3, REPLICATED, Filter={}, NoncurrentVersionExpiration={"NoncurrentDays": 1})
        set_lifecycle(self.s3, BUCKET, Filter={"Prefix": EXPIRING}, Expiration={"Days": 1})
        sites.replicate(cluster, remote, REPLICATED)

    def write(self) -> None:
        for key in map(str, range(STEPS)):
            body = self.bodies[key] = self.random.randbytes(100_000)
            self.s3.put_object(Bucket=REPLICATED, Key=key, Body=body)
            self.s3.put_object(Bucket=BUCKET, Key=f"{EXPIRING}{body[:8].hex()}", Body=body)
            time.sleep(1)

    def unexpired(self) -> list[int]:
        noncurrent = [len(versions(s3, REPLICATED)) - STEPS for s3 in self.both]
        return [*noncurrent, self.s3.list_objects_v2(Bucket=BUCKET, Prefix=EXPIRING)["KeyCount"]]

    def verify(self, rounds_kept: int = ROUNDS_KEPT_MAX) -> None:
        sites.wait_drained(self.cluster)
        wait_for(lambda: max(self.unexpired()) <= rounds_kept * STEPS, RECOVERY_SECONDS_MAX, "lifecycle rules to delete", self.unexpired)
        for s3 in self.both:
            for key, body in self.bodies.items():
                assert_object(s3, REPLICATED, key, body)


class VolumeBlocks:
    """Scattered overwrites of a volume, which the cluster has to repack."""

    def __init__(self, relay, seed: int) -> None:
        self.relay, self.blocks, self.random = relay, Blocks(32 * MIB, seed), random.Random(seed)
        self.reconnecting(self.blocks.fill)

    def reconnecting(self, call: Callable, *arguments: object) -> None:
        """Repeats requests when the relay closes the connection, as QEMU does."""

        def answered() -> bool:
            with contextlib.suppress(ConnectionError, FileNotFoundError):
                call(self.relay, *arguments)
                return True
            return False

        wait_for(answered, RECOVERY_SECONDS_MAX, "the volume to respond", self.relay.status)

    def write(self) -> None:
        for _ in range(STEPS):
            self.reconnecting(self.blocks.write, self.random.sample(self.blocks.runs(self.random.choice((1, 5, 16)), 16), 4))
            time.sleep(1)

    def verify(self) -> None:
        self.reconnecting(self.blocks.verify)


def set_lifecycle(s3, bucket: str, **rule: object) -> None:
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [{"Status": "Enabled", **rule}]})


def assert_object(s3, bucket: str, key: str, body: bytes) -> None:
    assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == body, f"{s3.meta.endpoint_url}/{bucket}/{key} has other content (DUR-1)"
