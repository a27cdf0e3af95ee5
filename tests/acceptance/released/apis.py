"""Requests to the OpenStack services of a recorded cluster, and the comparison of their documents with the recorded ones."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

from kit.cluster import Cluster
from kit.keystone import Keystone
from kit.waiting import wait_for

SECONDS_MAX = 180
#: The paths of the Block Storage API. Only the project tells them from Keystone's.
VOLUMES = "/v3/default"
VERSIONS = {"/v2.1": "compute 2.96", VOLUMES: "volume 3.59"}


class Apis:
    """The OpenStack services at today's ports: the catalog in the folder names those that the cluster had."""

    def __init__(self, cluster: Cluster) -> None:
        self.http = Keystone(cluster.info["keystone"])
        self.token = self.http.admin()
        info = cluster.info
        self.urls = {VOLUMES: info["volume"]["endpoint"], "/v3": info["keystone"]["endpoints"][0], "/v2": info["image"]["endpoint"]}
        self.urls |= {"/v2.0": info["network"]["endpoint"], "/v2.1": info["compute"]["endpoint"]}

    def send(self, method: str, path: str, body: object = None) -> tuple[int, bytes]:
        start = next(start for start in self.urls if path.startswith(f"{start}/"))
        self.http.url = self.urls[start]
        headers = [("OpenStack-API-Version", VERSIONS[start])] if start in VERSIONS else []
        if isinstance(body, bytes):
            headers.append(("Content-Type", "application/octet-stream"))
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        status, _, text = self.http.request(method, path, data, self.token, headers)
        return status, text

    def must(self, method: str, path: str, body: object = None) -> Any:
        status, text = self.send(method, path, body)
        assert status < 300, (method, path, status, text)
        return json.loads(re.sub(rb"127\.0\.0\.1:\d+", b"HOST", text)) if text else None

    def wait_server(self, server: str, status: str) -> Any:
        def shown() -> Any:
            return self.must("GET", f"/v2.1/servers/{server}")["server"]

        wait_for(lambda: (now := shown())["status"] == status and not now["OS-EXT-STS:task_state"], SECONDS_MAX, status, shown)
        return shown()

    def wait_booted(self, server: str, times: int) -> None:
        def console() -> bytes:
            return self.send("POST", f"/v2.1/servers/{server}/action", {"os-getConsoleOutput": {}})[1]

        wait_for(lambda: console().count(b"up\\n") >= times, SECONDS_MAX, f"boot {times}", console)

    def boot(self, name: str, image: str, **more: object) -> str:
        order = {"name": name, "imageRef": image, "flavorRef": "1", "networks": "auto", "key_name": "mine", **more}
        server: str = self.must("POST", "/v2.1/servers", {"server": order})["server"]["id"]
        self.wait_server(server, "ACTIVE")
        return server


def lost(before: Any, now: Any, path: str) -> Iterator[str]:
    """Values that are gone or differ; a later release may show more fields."""
    if isinstance(before, dict) and isinstance(now, dict):
        for name, value in before.items():
            yield from lost(value, now[name], f"{path} {name}") if name in now else [f"{path} {name} is gone"]
    elif isinstance(before, list) and isinstance(now, list) and len(before) == len(now):
        for number, (old, new) in enumerate(zip(before, now, strict=True)):
            yield from lost(old, new, f"{path} {number}")
    elif before != now:
        yield f"{path} was {before!r}, and is {now!r}"
