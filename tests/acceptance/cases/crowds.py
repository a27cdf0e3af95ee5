"""A thousand uploads that stall and end early, and downloads that take a byte a second: another project goes on, in bounded memory."""

from __future__ import annotations

import contextlib
import random
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kit.cluster import FIXED_MEMORY, variables
from kit.crowd import allow_many_connections, begun_request, etag_of, longest_send_queue_kib, peak_mib
from kit.keystone import Keystone

UPLOADS = 1000
DOWNLOADS = 300
#: One byte more than whole blocks of MD5.
BODY = random.Random(1).randbytes((1 << 20) + 1)
#: An upload stalls one byte behind whole chunks, which go through a lane of MD5. Only the first ones have longer chunks than the
#: smallest (`store/src/upload_buffers.rs`).
FIRST_UPLOADS = 32
LARGEST_CHUNK_BYTES, SMALLEST_CHUNK_BYTES = 4 << 20, 128 << 10
#: What the kernel may hold for one download: 128 KiB, a last write, and what is on its way.
SEND_QUEUE_KIB = 512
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
            queued = longest_send_queue_kib(cluster)
        calm = (calm + rate(neighbour, rounds)) / 2

        assert [found["Key"] for found in crowd.list_objects_v2(Bucket="crowd")["Contents"]] == ["large"], "half a body was stored"
        grown = peak_mib(cluster) - calm_mib
        assert grown <= BUDGET_MIB, f"a process grew by {grown} MiB"
        assert 0 < queued <= SEND_QUEUE_KIB, f"the kernel held {queued} KiB for one download"
        rates = {
            f"rate beside {UPLOADS} uploads that stall / alone": f"{beside_uploads / calm:.2f}",
            f"rate beside {DOWNLOADS} downloads of a byte a second / alone": f"{beside_downloads / calm:.2f}",
        }
        # A few rounds are over before the crowd has settled.
        return world.pick({}, rates) | {"MiB that the largest process grew by": grown, "KiB in the longest send queue": queued}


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


@contextlib.contextmanager
def stalled_uploads(s3: Any) -> Iterator[None]:
    def send(number: int, connection: socket.socket) -> None:
        # Those beyond the project's share are refused.
        with contextlib.suppress(ConnectionError):
            connection.sendall(b"x" * ((LARGEST_CHUNK_BYTES if number < FIRST_UPLOADS else SMALLEST_CHUNK_BYTES) + 1))

    with contextlib.ExitStack() as stack:
        heads = (begun_request(s3, "PUT", "crowd", f"half-{number}", f"Content-Length: {8 << 20}\r\n") for number in range(UPLOADS))
        with ThreadPoolExecutor(2 * FIRST_UPLOADS) as senders:
            list(senders.map(send, range(UPLOADS), map(stack.enter_context, heads)))
        yield


@contextlib.contextmanager
def trickling_downloads(s3: Any) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(begun_request(s3, "GET", "crowd", "large")) for _ in range(DOWNLOADS)]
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
