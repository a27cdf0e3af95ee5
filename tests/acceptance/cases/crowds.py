"""A thousand uploads that stall and end early, and downloads that take a byte a second: another project goes on, in bounded memory."""

from __future__ import annotations

import contextlib
import hashlib
import random
import resource
import socket
import threading
import time
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

from kit.cluster import FIXED_MEMORY, peak_kib, variables
from kit.keystone import Keystone

UPLOADS = 1000
DOWNLOADS = 300
#: One byte more than whole blocks of MD5.
BODY = random.Random(1).randbytes((1 << 20) + 1)
#: An upload stalls one byte behind its first chunk, which is hashed in a lane by then. The first few have large chunks.
LARGE_SEATS = 12
LARGE_CHUNK_BYTES, SMALL_CHUNK_BYTES = 4 << 20, 128 << 10
#: What a process may add to its memory in the calm: `proxy.memory_bytes`.
BUDGET_MIB = 384


def run(world: Any) -> dict[str, object]:
    allow_many_connections()
    rounds = world.pick(20, 300)
    with variables(FIXED_MEMORY), world.cluster("crowds") as cluster:
        crowd, neighbour = cluster.boto(), of_another_project(cluster)
        crowd.create_bucket(Bucket="crowd")
        crowd.put_object(Bucket="crowd", Key="large", Body=BODY * 32)
        neighbour.create_bucket(Bucket="neighbour")
        calm, calm_mib = rate(neighbour, rounds), peak_mib(cluster)

        with stalled_uploads(crowd):
            beside_uploads = rate(neighbour, rounds)
        with trickling_downloads(crowd):
            beside_downloads = rate(neighbour, rounds)
        calm = (calm + rate(neighbour, rounds)) / 2

        assert [found["Key"] for found in crowd.list_objects_v2(Bucket="crowd")["Contents"]] == ["large"], "half a body was stored"
        grown = peak_mib(cluster) - calm_mib
        assert grown <= BUDGET_MIB, f"a process grew by {grown} MiB"
        rates = {
            f"rate beside {UPLOADS} uploads that stall / alone": f"{beside_uploads / calm:.2f}",
            f"rate beside {DOWNLOADS} downloads of a byte a second / alone": f"{beside_downloads / calm:.2f}",
        }
        # A few rounds are over before the crowd has settled.
        return world.pick({}, rates) | {"MiB that the largest process grew by": grown}


def allow_many_connections() -> None:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def of_another_project(cluster: Any) -> Any:
    keystone = Keystone(cluster.info["keystone"])
    token = keystone.admin()
    project, user = keystone.tenant(token, "neighbour", "a long password")
    key = keystone.must("POST", f"/users/{user}/credentials/OS-EC2", {"tenant_id": project}, token)["credential"]
    return cluster.boto_of(key)


def rate(s3: Any, rounds: int) -> float:
    """Writes and reads a second; none may be refused."""
    etag, begun = etag_of(BODY), time.monotonic()
    for _ in range(rounds):
        assert s3.put_object(Bucket="neighbour", Key="key", Body=BODY)["ETag"] == etag
        assert s3.get_object(Bucket="neighbour", Key="key")["Body"].read() == BODY
    return rounds / (time.monotonic() - begun)


def etag_of(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


def peak_mib(cluster: Any) -> int:
    return max(peak_kib(process["pid"]) for process in cluster.info["processes"]) >> 10


def begun_request(s3: Any, method: str, key: str, headers: str = "") -> socket.socket:
    url = urlsplit(s3.generate_presigned_url(f"{method.lower()}_object", {"Bucket": "crowd", "Key": key}))
    connection = socket.create_connection((url.hostname, url.port), timeout=60)
    connection.sendall(f"{method} {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n{headers}\r\n".encode())
    return connection


@contextlib.contextmanager
def stalled_uploads(s3: Any) -> Iterator[None]:
    with contextlib.ExitStack() as connections:
        for number in range(UPLOADS):
            connection = connections.enter_context(begun_request(s3, "PUT", f"half-{number}", f"Content-Length: {8 << 20}\r\n"))
            sent_bytes = (LARGE_CHUNK_BYTES if number < LARGE_SEATS else SMALL_CHUNK_BYTES) + 1
            # Those beyond the project's share are refused.
            with contextlib.suppress(ConnectionError):
                connection.sendall(b"x" * sent_bytes)
        yield


@contextlib.contextmanager
def trickling_downloads(s3: Any) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(begun_request(s3, "GET", "large")) for _ in range(DOWNLOADS)]
        ended = threading.Event()

        def trickle() -> None:
            while not ended.wait(1):
                for connection in connections:
                    with contextlib.suppress(OSError):
                        connection.recv(1)

        reader = threading.Thread(target=trickle)
        reader.start()
        stack.callback(reader.join)
        stack.callback(ended.set)
        yield
