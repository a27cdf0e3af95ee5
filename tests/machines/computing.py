"""A cluster that runs machines, spoken to as its users do: by the `openstack` client, and by HTTP where that says more."""

import base64
import contextlib
import datetime
import functools
import http.client
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from urllib.parse import urlsplit
from urllib.request import urlopen

import host
from kit import openstack_client, toml
from kit.cluster import Cluster, own_environment
from kit.keystone import Service
from kit.openstack_client import CLIENT_SECONDS_MAX
from kit.waiting import wait_for

# A boot takes 8 to 17 s without KVM, and longer beside others.
BOOT_SECONDS_MAX = 180
READY = "tiny: READY"
# What the host offers, however much of this computer's disk is free: the disks of machines take only what is written to them.
HOST_DISK_GIB = 50
# What `./dev up` tells the program that it starts: the page names it as the way to an image.
DEV = Path(__file__).resolve().parents[2] / "dev"
# Each boot of a machine leaves a line on its disk and says how many there are: a second start shows, and so does a lost disk.
COUNT_BOOTS = """#!/bin/sh
mount /dev/vda1 /mnt
echo boot >> /mnt/boots
echo "boot $(wc -l < /mnt/boots) of $(hostname)"
umount /mnt
"""


class ComputingCluster(Cluster):
    """A cluster with `--compute`, and what its users ask of it."""

    OPTIONS: tuple[str, ...] = ("--compute",)

    def __init__(self, halo: Path, data: Path, nodes: int = 3):
        super().__init__(halo, data, nodes, extra=self.OPTIONS)
        if "--compute" in self.OPTIONS:
            for folder in (data, data / "agent"):
                folder.mkdir(mode=0o700)
            (data / "agent" / "agent.toml").write_text(f"disk_gib = {HOST_DISK_GIB}\n")

    def up(self) -> dict:
        info = super().up()
        self.connect()
        return info

    def connect(self) -> None:
        self.images = Service(self.info["keystone"], "image")
        self.machines = Service(self.info["keystone"], "compute")

    @functools.cached_property
    def networks(self) -> Service:
        """Looked up at the first use, because release 0.2 has none."""
        return Service(self.info["keystone"], "network")

    def start_agent(self, halo: Path | None = None) -> None:
        """Starts the agent alone: that of this cluster's `halo`, or of another one."""
        command = [Path(halo or self.halo).with_name("halo-agent"), "run", "--detach", "--config", self.data / "agent/agent.toml"]
        with (self.data / "agent/halo-agent.log").open("a") as log:
            # The agent of release 0.2 can crash when its session began outside the PID namespace.
            subprocess.run(command, stdout=log, stderr=log, timeout=CLIENT_SECONDS_MAX, check=True, start_new_session=bool(halo))

    def destroy_metadata(self) -> None:
        """Kills all nodes, and deletes their metadata. Agents, relays and VMs keep running."""
        for node in self.storage_nodes():
            self.kill(node)
        for node in self.storage_nodes():
            shutil.rmtree(self.data / f"node-{node}" / "metadata")

    def restore(self, backup: Path) -> None:
        """Follows docs/disaster-recovery.md up to the check, which must find no damage."""
        self.admin("metadata", "restore", "--from", backup, "--config", self.data / "node-1" / "node.toml")
        super().up()
        self.admin("metadata", "admit", "--all")
        self.connect()
        self.admin("metadata", "check")

    def up_for_people(self) -> subprocess.CompletedProcess[str]:
        """Starts what is not running, as `./dev up` does; returns what people see."""
        command = [self.halo, "up", "--detach", "--data", str(self.data)]
        environment = own_environment() | {"HALO_DEV": str(DEV)}
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=CLIENT_SECONDS_MAX, check=True)

    def start(self, *words: str) -> subprocess.Popen[str]:
        """Starts the `openstack` client."""
        return openstack_client.start(openstack_client.by_clouds(self.info["keystone"]), *words)

    def openstack(self, *words: str) -> str:
        """Runs the `openstack` client; returns what it printed."""
        return openstack_client.finish(self.start(*words))

    def refused(self, *words: str) -> str:
        """Runs the `openstack` client, which must fail; returns what it said."""
        return openstack_client.refused(self.start(*words))

    def upload(self, name: str, file: Path, *options: str) -> str:
        """Makes an image of a qcow2 file; returns its id."""
        words = ("image", "create", "--disk-format", "qcow2", "--file", str(file), name, "-f", "value", "-c", "id")
        return self.openstack(*words, *options).strip()

    def image(self, disk: bytes, disk_format: str, **properties: str) -> str:
        """Makes an image with these properties by HTTP; returns its id."""
        status, image = self.images.post("/v2/images", {"disk_format": disk_format, "container_format": "bare"} | properties)
        assert status == 201, image
        with contextlib.closing(self.open_upload(image["id"], len(disk))) as upload:
            upload.send(disk)
            response = upload.getresponse()
            assert response.status == 204, response.read()
        return image["id"]

    def empty_image(self, name: str) -> str:
        """Makes an image without bytes; returns its id."""
        status, image = self.images.post("/v2/images", {"name": name, "disk_format": "qcow2", "container_format": "bare"})
        assert status == 201, image
        return image["id"]

    def open_upload(self, image: str, length: int) -> http.client.HTTPConnection:
        """Begins to upload an image; the caller sends the bytes."""
        url = urlsplit(self.images.url)
        upload = http.client.HTTPConnection(url.hostname, url.port, timeout=CLIENT_SECONDS_MAX)
        upload.putrequest("PUT", f"{url.path}/v2/images/{image}/file")
        upload.putheader("X-Auth-Token", self.images.token)
        upload.putheader("Content-Type", "application/octet-stream")
        upload.putheader("Content-Length", str(length))
        upload.endheaders()
        return upload

    def order(self, name: str, image: str, user_data: str | bytes = COUNT_BOOTS, /, **more: object) -> tuple[int, dict]:
        """Asks for machines of the smallest size by HTTP; returns status and document."""
        data = user_data.encode() if isinstance(user_data, str) else user_data
        server = {"name": name, "imageRef": image, "flavorRef": "1", "user_data": base64.b64encode(data).decode()}
        return self.machines.post("/servers", {"server": server | more})

    def boot(self, name: str, image: str, user_data: str = COUNT_BOOTS) -> str:
        """Creates a VM and waits until it runs; returns its id."""
        status, made = self.order(name, image, user_data)
        assert status == 202, made
        machine = self.wait_status(made["server"]["id"], "ACTIVE", "ERROR")
        assert machine["status"] == "ACTIVE", machine
        return machine["id"]

    def machine(self, identifier: str) -> dict:
        return self.machines.get(f"/servers/{identifier}")["server"]

    def console(self, identifier: str) -> str:
        """What a machine has said on its serial line."""
        status, document = self.machines.post(f"/servers/{identifier}/action", {"os-getConsoleOutput": {}})
        return document["output"].replace("\r", "") if status == 200 else ""

    def wait_said(self, identifier: str, *lines: str) -> str:
        """Waits until a machine has said all these lines; returns all it said."""

        def said() -> bool:
            console = self.console(identifier)
            return all(line in console for line in lines)

        def seen() -> str:
            return f"{self.machine(identifier)}\n{self.console(identifier)[-2000:]}"

        wait_for(said, BOOT_SECONDS_MAX, f"the machine to say {lines}", seen)
        return self.console(identifier)

    def wait_status(self, identifier: str, *wanted: str) -> dict:
        """Waits until a machine is in one of these states; returns it."""
        wait_for(
            lambda: self.machine(identifier)["status"] in wanted,
            BOOT_SECONDS_MAX,
            f"the machine to be {' or '.join(wanted)}",
            lambda: self.machine(identifier),
        )
        return self.machine(identifier)

    def nova(self, method: str, path: str, body: object = None, version: str = "2.96") -> tuple[int, dict]:
        """A request to the Compute API as the administrator; returns status and document."""
        status, _, document = self.machines.ask(method, path, body, self.machines.token, [("OpenStack-API-Version", f"compute {version}")])
        return status, document

    def act(self, server: str, action: str, arguments: dict | None = None) -> dict:
        """Requests an action, which must be accepted."""
        status, document = self.nova("POST", f"/servers/{server}/action", {action: arguments})
        assert status < 300, (action, status, document)
        return document

    def settle(self, server: str, *statuses: str) -> dict:
        """Waits until the server has no task. It must then have one of these statuses."""
        shown = {}

        def idle() -> bool:
            nonlocal shown
            shown = self.machine(server)
            return shown["OS-EXT-STS:task_state"] is None and shown["status"] != "BUILD"

        wait_for(idle, BOOT_SECONDS_MAX, f"the server to be {' or '.join(statuses)}", lambda: shown)
        assert shown["status"] in statuses, f"not {statuses}: {shown} after {self.last_action(server)}"
        return shown

    def metrics(self, node: int | None = None) -> dict[str, float]:
        """Those of a node, or of the first compute process, by name and labels."""
        process = next(process for process in self.info["processes"] if "compute" in process["role"] and node in (None, process["node"]))
        settings = toml.loads(Path(process["data"], "node.toml").read_text())
        with urlopen(f"http://{settings['admin']['listen']}/metrics", timeout=CLIENT_SECONDS_MAX) as response:
            samples = [line.rpartition(" ") for line in response.read().decode().splitlines() if line.startswith("halo_")]
        return {name: float(value) for name, _, value in samples}

    def last_action(self, server: str) -> dict:
        path = f"/servers/{server}/os-instance-actions"
        return self.nova("GET", f"{path}/{self.machines.get(path)['instanceActions'][0]['request_id']}")[1]["instanceAction"]

    def wait_image(self, identifier: str, wanted: str, seconds: float) -> None:
        def status() -> str:
            return self.images.get(f"/v2/images/{identifier}")["status"]

        wait_for(lambda: status() == wanted, seconds, f"the image to be {wanted}", status)

    def steps(self, identifier: str) -> dict[str, str]:
        """How long each part of making a machine took, and all from the request to the running domain."""
        actions = f"/servers/{identifier}/os-instance-actions"
        (request,) = [row["request_id"] for row in self.machines.get(actions)["instanceActions"] if row["action"] == "create"]
        action = self.machines.get(f"{actions}/{request}")["instanceAction"]
        spans = {event["event"]: (event["start_time"], event["finish_time"]) for event in action["events"]}
        spans["request to running domain"] = (action["start_time"], max(end for _, end in spans.values()))
        moment = datetime.datetime.fromisoformat
        return {name: f"{(moment(end) - moment(begin)).total_seconds():.2f} s" for name, (begin, end) in spans.items()}

    def remove_machines(self) -> None:
        """Deletes all machines, and fails when anything of one is left."""

        def listed() -> list[dict]:
            return self.machines.get("/servers/detail?all_tenants=1")["servers"]

        for server in listed():
            assert self.machines.status("DELETE", f"/servers/{server['id']}") in (204, 404), server
        wait_for(lambda: not listed(), BOOT_SECONDS_MAX, "all servers to be deleted", listed)
        host.wait_clean()
        used = self.machines.get("/limits")["limits"]["absolute"]
        counts = {name: used[name] for name in ("totalInstancesUsed", "totalCoresUsed", "totalRAMUsed")}
        assert not any(counts.values()), f"the project has no machine, and still uses {counts}"

    def remove_networks(self) -> None:
        """Deletes all network resources but `public` and the default group with its initial rules."""

        def listed(kind: str) -> list[dict]:
            return self.networks.get(f"/v2.0/{kind}")[kind.replace("-", "_")]

        def delete(kind: str, unwanted: Callable[[dict], object] = lambda _: True) -> None:
            for row in filter(unwanted, listed(kind)):
                self.networks.must("DELETE", f"/v2.0/{kind}/{row['id']}", None, self.networks.token)

        delete("floatingips")
        for port in listed("ports"):
            if port["device_owner"].startswith("network:router_interface"):
                path = f"/v2.0/routers/{port['device_id']}/remove_router_interface"
                self.networks.must("PUT", path, {"port_id": port["id"]}, self.networks.token)
        delete("routers")
        delete("ports", lambda port: not port["device_owner"])
        delete("networks", lambda network: not network["router:external"])
        delete("security-group-rules", lambda rule: rule["protocol"])
        delete("security-groups", lambda group: group["name"] != "default")

    def remove_all(self) -> None:
        """Deletes all VMs, networks, images and keys."""
        self.remove_machines()
        self.remove_networks()
        for pair in self.machines.get("/os-keypairs")["keypairs"]:
            assert self.machines.status("DELETE", f"/os-keypairs/{pair['keypair']['name']}") == 202, pair
        for image in self.images.get("/v2/images")["images"]:
            assert self.images.status("DELETE", f"/v2/images/{image['id']}") == 204, image
