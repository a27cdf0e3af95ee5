"""A host without VMs, root or libvirt: it speaks version 1 of the agent protocol as the agents of releases do, and reports success."""

from __future__ import annotations

import contextlib
import hashlib
import http.client
import json
import socket
import threading
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from kit.waiting import wait_for

NAME, KEY = "simulated", "5" * 64
ROOM = {"vcpus": 8, "memory_mib": 8192, "disk_gib": 100, "virt": "qemu"}
#: Release 0.2 lacks this feature, and new VMs are placed only on hosts that have it.
ENFORCES_NETWORKS = "network=filtered"
#: What a host needs for server actions and volumes, which release 0.3 added.
SINCE_0_3 = ("server_actions", "volumes")
CONSOLE = "first line\nlast line\n"
#: More than a poll is held.
RESPONSE_SECONDS_MAX = 60
#: The event that ends each desired state, and the step that leads to it.
OUTCOMES = {
    "running": ({"kind": "running"}, "start"),
    "stopped": ({"kind": "stopped", "cause": "wanted"}, "stop"),
    "paused": ({"kind": "paused"}, "suspend"),
    "suspended": ({"kind": "suspended"}, "suspend"),
    "deleted": ({"kind": "deleted"}, "delete"),
}
#: The event that ends each state of a volume.
VOLUME_OUTCOMES = {"attaching": "volume_attached", "detaching": "volume_detached"}


def admin_api(info: Mapping[str, Any], method: str, path: str, body: object = None) -> tuple[int, Any]:
    """Status and document. The last process is asked, since only one with the role `compute` knows hosts."""
    headers = {"Authorization": f"Bearer {info['admin']['token']}", "Content-Type": "application/json"}
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(info["admin"]["endpoints"][-1] + path, data, headers, method=method)
    try:
        response = urllib.request.urlopen(request, timeout=RESPONSE_SECONDS_MAX)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        text = response.read()
        return response.status, json.loads(text) if text.startswith((b"{", b"[")) else None


class Host:
    """One agent. `servers` and `networks` hold what the service has sent last, by id."""

    def __init__(self, info: Mapping[str, Any], name: str, key: str) -> None:
        self.address = urlsplit(info["compute"]["endpoint"]).netloc
        self.headers = {"Authorization": f"Bearer {name}:{key}", "Content-Type": "application/json"}
        self.agent, self.revision = str(uuid.uuid4()), 0
        self.features: list[str] = []
        self.heard: list[str] = []
        self.servers: dict[str, Any] = {}
        self.networks: dict[str, Any] = {}
        self.connection = http.client.HTTPConnection(self.address, timeout=RESPONSE_SECONDS_MAX)
        self.stopped = False
        self.error: Exception | None = None

    def send(self, path: str, message: object) -> Any:
        self.connection.request("POST", f"/agent/v1/{path}", json.dumps(message), self.headers)
        response = self.connection.getresponse()
        text = response.read()
        assert response.status == (204 if path == "answer" else 200), (path, response.status, text)
        return json.loads(text) if text else None

    def poll(self) -> Any:
        poll = {"agent": self.agent, "revision": self.revision, "room": ROOM, "machines": [], "unknown": [], "heard": self.heard[-8:]}
        state = self.send("poll", poll | ({"features": self.features} if self.features else {}))
        self.revision = state["revision"]
        self.networks |= {network["id"]: network for network in state["networks"]}
        return state

    def report(self, server: Mapping[str, Any], event: object, *steps: str) -> None:
        now = int(time.time() * 1000)
        done = [{"kind": step, "began_ms": now, "ended_ms": now, "error": None} for step in steps]
        about = {"agent": self.agent, "machine": server["id"], "generation": server["generation"], "reboots": server["reboots"]}
        verdict = self.send("report", about | {"event": event, "steps": done})
        assert verdict["accepted"], (event, verdict)

    def follow(self, server: Mapping[str, Any]) -> None:
        before, self.servers[server["id"]] = self.servers.get(server["id"], {}), server
        event, step = OUTCOMES[server["wanted"]]
        if before.get("wanted") != server["wanted"]:
            if server["wanted"] == "running":
                self.report(server, {"kind": "starting"}, *(() if before else ("fetch_image", "make_disks", "make_networks", "define")))
            self.report(server, event, step)
        elif before["reboots"] != server["reboots"]:
            self.report(server, event, "reboot")
        if (operation := server.get("operation")) and operation != before.get("operation"):
            self.report(server, {"kind": "operation_done", "id": operation["id"], "power": server["wanted"]})
        for volume in server.get("volumes", ()):
            if volume["state"] in VOLUME_OUTCOMES and volume not in before.get("volumes", ()):
                self.report(server, {"kind": VOLUME_OUTCOMES[volume["state"]], "attachment": volume["attachment"]})

    def serve(self) -> None:
        try:
            while not self.stopped:
                state = self.poll()
                for server in state["machines"]:
                    self.follow(server)
                for question in state["questions"]:
                    self.heard.append(question["id"])
                    lines = CONSOLE.splitlines(keepends=True)[-(question["ask"]["lines"] or 0) :]
                    self.send("answer", {"question": question["id"], "reply": {"kind": "console", "text": "".join(lines)}})
        except Exception as error:
            self.error = None if self.stopped else error

    @contextlib.contextmanager
    def serving(self) -> Iterator[Host]:
        self.connection.connect()
        thread = threading.Thread(target=self.serve, daemon=True)
        thread.start()
        try:
            yield self
        finally:
            self.stopped = True
            # A poll that is held would delay `halo down`.
            with contextlib.suppress(OSError, AttributeError):
                self.connection.sock.shutdown(socket.SHUT_RDWR)
            thread.join(RESPONSE_SECONDS_MAX)
            self.connection.close()
            assert self.error is None, f"an agent of version 1 fails: {self.error!r}"


@contextlib.contextmanager
def added(info: Mapping[str, Any], features: Sequence[str] = ()) -> Iterator[Host]:
    """A new host of this cluster, once VMs can be scheduled to it. With later `features` it is also connected to `physnet1`."""
    host = {"name": NAME, "key_sha256": hashlib.sha256(KEY.encode()).hexdigest()}
    wait_for(lambda: admin_api(info, "POST", "/v1/compute/hosts", host)[0] < 300, RESPONSE_SECONDS_MAX, "the host to be added")
    agent = Host(info, NAME, KEY)
    agent.features = [ENFORCES_NETWORKS, *features]
    if features:
        agent.send("network", {"physical_networks": ["physnet1"]})
    with agent.serving() as serving:
        wait_for(lambda: all(one["alive"] for one in admin_api(info, "GET", "/v1/compute/hosts")[1]), RESPONSE_SECONDS_MAX, "its poll")
        yield serving
