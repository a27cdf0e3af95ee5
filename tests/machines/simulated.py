"""Hosts without guests, for cases about the API: their agents report success at once. They upload no snapshots and have no VNC."""

import base64
import contextlib
import copy
import hashlib
import http.client
import json
import secrets
import socket
import tempfile
import threading
import uuid
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

from computing import ComputingCluster
from kit.waiting import wait_for

SECONDS_MAX = 90
FEATURES = ["network=filtered", "server_actions", "volumes"]
CAPACITY = {"vcpus": 32, "memory_mib": 65536, "disk_gib": 2000, "virt": "qemu"}
NETWORK_STATUS = {"digest": "", "tunnel_address": None, "physical_networks": [], "vlans": False, "applied": [], "error": None}
#: The event that ends a desired state, where its name differs.
EVENTS = {"stopped": {"kind": "stopped", "cause": "wanted"}}


class Agent:
    def __init__(self, cluster: ComputingCluster, name: str, capacity: dict, poll: dict) -> None:
        self.name, self.key, self.id = name, secrets.token_hex(32), str(uuid.uuid4())
        self.connection = http.client.HTTPConnection(urlsplit(cluster.machines.url).netloc, timeout=SECONDS_MAX)
        #: The fields of the next poll.
        self.poll = {"agent": self.id, "revision": 0, "room": CAPACITY | capacity, "features": FEATURES, "heard": []} | poll
        #: The reply to each kind of question.
        self.replies = {"console": {"kind": "console", "text": "simulated\n"}}
        #: What the service last sent for each server, by id.
        self.servers: dict[str, dict] = {}
        self.error: Exception | None = None
        encoded = cluster.admin("compute", "add", name)["token"].partition(".")[2]
        token = json.loads(base64.urlsafe_b64decode(f"{encoded}=="))
        self.send("join", {"host": name, "secret": token["secret"], "key_sha256": hashlib.sha256(self.key.encode()).hexdigest()})

    def send(self, path: str, message: dict) -> dict:
        headers = {"Authorization": f"Bearer {self.name}:{self.key}", "Content-Type": "application/json"}
        self.connection.request("POST", f"/agent/v1/{path}", json.dumps(message), headers)
        response = self.connection.getresponse()
        text = response.read()
        assert response.status < 300, (path, response.status, text)
        return json.loads(text or "{}")

    def report_networks(self, *physical: str) -> None:
        """Says that the host is connected to these physical networks."""
        other = copy.copy(self)
        other.connection = http.client.HTTPConnection(self.connection.host, self.connection.port, timeout=SECONDS_MAX)
        with contextlib.closing(other.connection):
            other.send("network", NETWORK_STATUS | {"physical_networks": physical})

    def start(self) -> None:
        self.stopped = False
        self.connection.close()
        self.connection.connect()
        self.thread = threading.Thread(target=self.serve, daemon=True)
        self.thread.start()

    def stop(self) -> None:
        self.stopped = True
        with contextlib.suppress(OSError, AttributeError):
            self.connection.sock.shutdown(socket.SHUT_RDWR)
        self.thread.join(SECONDS_MAX)
        assert self.error is None, f"the simulated agent of {self.name} failed: {self.error!r}"

    def serve(self) -> None:
        try:
            while not self.stopped:
                state = self.send("poll", self.poll)
                for server in state["machines"]:
                    self.follow(server)
                self.poll["revision"] = state["revision"]
                for question in state["questions"]:
                    self.poll["heard"] = [*self.poll["heard"][-7:], question["id"]]
                    reply = self.replies.get(question["ask"]["kind"], {"kind": "refused", "why": "the host is simulated"})
                    self.send("answer", {"question": question["id"], "reply": reply})
        except Exception as error:
            self.error = None if self.stopped else error

    def follow(self, server: dict) -> None:
        before, wanted = self.servers.get(server["id"], {}), server["wanted"]
        events = []
        if any(before.get(field) != server[field] for field in ("wanted", "generation", "reboots")):
            if wanted == "running" and (before.get("generation") != server["generation"] or before["wanted"] == "suspended"):
                events.append({"kind": "starting"})
            events.append(EVENTS.get(wanted, {"kind": wanted}))
        if wanted not in ("deleted", "evacuated") and server.get("operation"):
            events = [{"kind": "starting"}] if wanted == "running" else []
            events.append({"kind": "operation_done", "id": server["operation"]["id"], "power": wanted.replace("suspended", "stopped")})
        for event in events:
            about = {"agent": self.id, "machine": server["id"], "generation": server["generation"], "reboots": server["reboots"]}
            if not self.send("report", about | {"event": event})["accepted"]:
                return
        self.servers[server["id"]] = server


class SimulatedCluster(ComputingCluster):
    OPTIONS = ()

    def __init__(self, halo: Path, data: Path) -> None:
        super().__init__(halo, data)
        self.nodes = 1
        self.agents: dict[str, Agent] = {}

    def add_host(self, name: str, poll: dict | None = None, **capacity: int) -> Agent:
        """Returns once servers can be scheduled to it."""
        self.agents[name] = Agent(self, name, capacity, poll or {})
        self.agents[name].start()
        wait_for(lambda: any(row["name"] == name and row["alive"] for row in self.admin("compute", "list")), SECONDS_MAX, f"host {name}")
        return self.agents[name]


@contextlib.contextmanager
def cluster(world, *hosts: str) -> Iterator[SimulatedCluster]:
    """A new cluster of one node, with these hosts and a public image `tiny`, whose id is in `tiny`."""
    with SimulatedCluster(world.halo, Path(tempfile.mkdtemp(dir=world.folder), "simulated")) as started, contextlib.ExitStack() as agents:
        try:
            started.tiny = started.image(bytes(1 << 20), "raw", name="tiny", visibility="public")
            for name in hosts:
                started.add_host(name)
            yield started
        finally:
            for agent in started.agents.values():
                agents.callback(agent.stop)
