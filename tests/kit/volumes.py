"""Volumes without a guest: the Block Storage API by plain HTTP, and an NBD socket served by the agent's real relay."""

from __future__ import annotations

import contextlib
import json
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from kit import toml
from kit.cluster import Cluster
from kit.keystone import Service
from kit.runner import Skipped
from kit.waiting import wait_for

SECONDS_MAX = 120
VERSION = (("OpenStack-API-Version", "volume 3.59"),)


class Volumes(Service):
    """The Block Storage API, as the cluster's administrator."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.info["keystone"], "volumev3")
        self.cluster = cluster

    def call(self, method: str, path: str, body: object = None) -> Any:
        status, _, document = self.ask(method, path, body, self.token, VERSION)
        assert status < 300, f"{method} {path}: {status} {document}"
        return document

    def wait(self, path: str, status: str) -> None:
        def current() -> str:
            (resource,) = self.call("GET", path).values()
            return resource["status"]

        wait_for(lambda: current() == status, SECONDS_MAX, f"{path} to be {status}", current)

    def create(self, gib: int, **fields: object) -> str:
        volume = self.call("POST", "/volumes", {"volume": {"size": gib, **fields}})["volume"]["id"]
        self.wait(f"/volumes/{volume}", "available")
        return volume

    def delete(self, volume: str) -> None:
        self.call("DELETE", f"/volumes/{volume}")
        wait_for(lambda: self.status("GET", f"/volumes/{volume}") == 404, SECONDS_MAX, "the volume to be deleted")

    def servers(self) -> list[str]:
        """The URLs of the volume servers, which are the compute processes."""
        folders = [Path(process["data"]) for process in self.cluster.info["processes"] if "compute" in process["role"]]
        sections = [toml.loads((folder / "node.toml").read_text())["compute"] for folder in folders]
        return [f"{'https' if 'tls' in section else 'http'}://{section['listen'][-1]}" for section in sections]

    @contextlib.contextmanager
    def attached(self, volume: str, host: str = "test-host") -> Iterator[Relay]:
        """Attaches a volume to a host that exists only by name."""
        agent = Path(self.cluster.halo).with_name("halo-agent")
        if not agent.exists():
            raise Skipped("halo-agent is not built, for which libvirt-dev is needed")
        attachment = self.call("POST", "/attachments", {"attachment": {"volume_uuid": volume, "connector": {"host": host}}})["attachment"]
        path = f"/attachments/{attachment['id']}"
        settings = {
            "volume": volume,
            "ticket": attachment["connection_info"]["ticket"],
            "servers": self.servers(),
            "ca_pem": self.cluster.ca.read_text() if self.cluster.ca else None,
        }
        with tempfile.TemporaryDirectory(prefix="halo-relay-") as folder, contextlib.closing(Relay(agent, Path(folder), path, settings)) as relay:
            relay.restart()
            yield relay
        if self.ask("GET", path, None, self.token, VERSION)[0] != 404:
            self.call("DELETE", path)


class Relay:
    """A `halo-agent relay` process."""

    def __init__(self, agent: Path, folder: Path, attachment: str, settings: dict[str, Any]) -> None:
        self.agent, self.folder = agent, folder
        #: Its path in the API.
        self.attachment = attachment
        self.socket = folder / "nbd"
        self.uri = f"nbd+unix:///?socket={self.socket}"
        self.settings = {"version": 1, "size": 0, "socket": str(self.socket), **settings}
        self.process: subprocess.Popen[bytes] | None = None

    def restart(self, **changes: object) -> None:
        """Kills it, and waits until a new one listens."""
        self.close()
        (self.folder / "relay.json").write_text(json.dumps(self.settings | changes))
        log = self.folder / "log"
        with log.open("ab") as output:
            process = self.process = subprocess.Popen([self.agent, "relay", self.folder], stderr=output)
        wait_for(lambda: self.status().get("pid") == process.pid, SECONDS_MAX, "the relay to listen", log.read_text)

    def status(self) -> dict[str, Any]:
        path = self.folder / "status.json"
        return json.loads(path.read_text()) if path.exists() else {}

    def wait_problem(self, words: str) -> None:
        wait_for(lambda: words in (self.status()["problem"] or ""), SECONDS_MAX, f"the relay to report '{words}'", self.status)

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
