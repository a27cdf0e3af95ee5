"""Hundreds of clients at once, each with a bare socket, and what they cost the cluster."""

from __future__ import annotations

import hashlib
import resource
import socket
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from kit.cluster import Cluster, peak_kib


def allow_many_connections() -> None:
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def begun_request(s3: Any, method: str, bucket: str, key: str, headers: str = "") -> socket.socket:
    """A connection on which the head of a signed request was sent."""
    url = urlsplit(s3.generate_presigned_url(f"{method.lower()}_object", {"Bucket": bucket, "Key": key}))
    connection = socket.create_connection((url.hostname, url.port), timeout=60)
    connection.sendall(f"{method} {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\n{headers}\r\n".encode())
    return connection


def etag_of(body: bytes) -> str:
    return f'"{hashlib.md5(body).hexdigest()}"'


def peak_mib(cluster: Cluster) -> int:
    """Of the largest process."""
    return max(peak_kib(process["pid"]) for process in cluster.info["processes"]) >> 10


def longest_send_queue_kib(cluster: Cluster) -> int:
    """What the kernel holds for one client of S3. Of a line the second field is the own address, the fifth begins with the queue."""
    port = f":{urlsplit(cluster.s3['endpoint']).port:04X}"
    sockets = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines())
    return max(int(fields[4].split(":")[0], 16) for fields in sockets if fields[1].endswith(port)) >> 10
