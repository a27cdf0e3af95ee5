"""Five hundred clients on slow lines upload at the same time: all are taken."""

from __future__ import annotations

import http.client
import random
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kit.cluster import FIXED_MEMORY, variables
from kit.crowd import allow_many_connections, begun_request, etag_of, peak_mib

CLIENTS = 500
BODY = random.Random(2).randbytes(4 << 20)
ETAG = etag_of(BODY)
PIECE_BYTES = 64 << 10
#: What each client's line carries.
MIB_PER_S = 0.1


def run(world: Any) -> dict[str, object]:
    allow_many_connections()
    with variables(FIXED_MEMORY), world.cluster("slow-senders") as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket="slow")
        begun = time.monotonic()
        with ThreadPoolExecutor(CLIENTS) as clients:
            each = list(clients.map(lambda number: upload(s3, f"slow-{number}"), range(CLIENTS)))
        seconds = time.monotonic() - begun
        mib = len(BODY) / (1 << 20)
        return {
            "MiB/s taken": f"{CLIENTS * mib / seconds:.1f} of {CLIENTS * MIB_PER_S:.0f}",
            "the slowest": f"{max(each):.1f} s; its line takes {mib / MIB_PER_S:.1f} s",
            "MiB of the largest process": peak_mib(cluster),
        }


def upload(s3: Any, key: str) -> float:
    """Returns the seconds until it was acknowledged."""
    with begun_request(s3, "PUT", "slow", key, f"Content-Length: {len(BODY)}\r\n") as connection:
        begun = time.monotonic()
        for end in range(PIECE_BYTES, len(BODY) + 1, PIECE_BYTES):
            time.sleep(max(0.0, begun + end / (MIB_PER_S * (1 << 20)) - time.monotonic()))
            connection.sendall(BODY[end - PIECE_BYTES : end])
        answer = http.client.HTTPResponse(connection)
        answer.begin()
        seconds = time.monotonic() - begun
        assert (answer.status, answer.getheader("ETag")) == (200, ETAG), f"{key}: {answer.status} {answer.read()!r}"
        return seconds
