"""SIGKILL of the agent, libvirtd, the compute process or the image process at every step of a snapshot, a rebuild and a resize.

A step is any state that can be told from outside: the VM's files, its journal, and the programs at work. An action is repeated, up to
ROUNDS_MAX times, until it passes no new step. Each time it completes or fails with a reason, and the guest has the right disk.
"""

import contextlib
import functools
import json
import os
import re
import secrets
import shutil
import subprocess
import time
from pathlib import Path

import host
from cases.upgrade_old_compute import SeparateCluster
from computing import BOOT_SECONDS_MAX
from kit.apart import command
from kit.cluster import free_ports
from kit.waiting import kill, wait_for
from networking import Project
from ssh import Guest

ROUNDS_MAX = 5
ACTION_SECONDS_MAX = 900
POLL_SECONDS = 0.002
STATUS_SECONDS = 0.1
# Unused space between the partition table and the partition.
SPARE_SECTOR = 1000


def run(world, victim: str) -> dict:
    world.stop()
    cluster = world.started = SeparateCluster(world.halo, world.folder / f"action-kills-{victim}")
    cluster.nodes = 1
    cluster.up()
    processes = Processes(cluster)
    project = Project(cluster, world.public_key)
    project.allow_ssh()
    server = Server(world, project, functools.partial(processes.restart, victim))
    for action in (server.snapshot, server.rebuild, server.resize):
        for _ in range(ROUNDS_MAX):
            kills = len(server.steps)
            action()
            world.say(f"{action.__name__}: {len(server.steps) - kills} kills; {server.failure or 'completed'}")
            if len(server.steps) == kills:
                assert not server.failure, f"{action.__name__} fails without a kill: {server.failure}"
                break
    assert {"prepare", "install", "start"} <= {stage for _, _, stage, *_ in server.steps}, server.steps
    cluster.remove_machines()
    processes.stop()
    world.stop()
    return {"kills": len(server.steps)}


class Processes:
    """Runs the roles `image` and `compute` apart, where `halo up` gives them one process."""

    def __init__(self, cluster: SeparateCluster) -> None:
        self.cluster, self.running = cluster, {}
        self.services = {"image": (cluster.images, "/v2/images"), "compute": (cluster.machines, "/servers")}
        cluster.kill_role("compute")
        sections = re.split(r"(?m)^(?=\[)", (cluster.data / "services/node.toml").read_text())
        for role, unwanted in (("image", "[compute"), ("compute", "[image")):
            text = "".join(section for section in sections if not section.startswith(unwanted))
            if role == "image":
                text = re.sub(r"(?<=\[admin\]\n)listen = .*", f'listen = "127.0.0.1:{free_ports(1)[0]}"', text)
            (cluster.data / role).mkdir()
            (cluster.data / role / "node.toml").write_text(re.sub(r"roles = .*", f'roles = ["{role}"]', text))
            self.start(role)

    def start(self, role: str) -> None:
        folder, (service, path) = self.cluster.data / role, self.services[role]
        with (folder / "halo.log").open("a") as log:
            self.running[role] = subprocess.Popen([self.cluster.halo, "server", "--config", folder / "node.toml"], stdout=log, stderr=log)

        def responds() -> bool:
            assert self.running[role].poll() is None, (folder / "halo.log").read_text()[-2000:]
            with contextlib.suppress(OSError):
                return service.status("GET", path) == 200
            return False

        wait_for(responds, BOOT_SECONDS_MAX, f"the {role} process")

    def restart(self, victim: str) -> bool:
        """Returns false if the victim was not running."""
        if victim == "agent":
            kill(host.agent())
            self.cluster.start_agent()
        elif victim == "libvirtd":
            # The agent starts it again.
            try:
                kill(host.libvirtd())
            except (ValueError, ProcessLookupError):
                return False
        else:
            self.running[victim].kill()
            self.running[victim].wait()
            self.start(victim)
        return True

    def stop(self) -> None:
        for process in self.running.values():
            process.kill()
            process.wait()


class Server:
    def __init__(self, world, project: Project, restart) -> None:
        self.world, self.cluster, self.restart = world, world.cluster, restart
        self.steps, self.failure, self.disk_gib = set(), None, 1
        self.image, self.label = self.new_image()
        self.id = project.boot("vm", self.image)
        self.guest = Guest(world.key, project.floating_ip(project.port(self.id))["floating_ip_address"]).wait()
        (self.folder,) = Path("/var/lib/halo").glob(f"*/machines/{self.id}")
        self.usual_files = self.files()
        self.write()

    def new_image(self) -> tuple[str, str]:
        """An image that the host has to fetch; returns its id, and the label by which a guest can tell it."""
        label, file = secrets.token_hex(8), self.world.folder / "labelled.qcow2"
        shutil.copyfile(self.world.image, file)
        file.with_suffix(".txt").write_text(f"{label}\n")
        command("qemu-io", "-f", "qcow2", "-c", f"write -s {file.with_suffix('.txt')} {SPARE_SECTOR * 512} 512", file)
        return self.cluster.image(file.read_bytes(), "qcow2"), label

    def write(self) -> None:
        self.text = secrets.token_hex(8)
        self.guest.on_disk(f"echo {self.text} > kept")

    def files(self) -> frozenset[str]:
        paths = (Path(folder, name).relative_to(self.folder) for folder, _, names in os.walk(self.folder) for name in names)
        return frozenset(re.sub(r"[0-9a-f-]{8,}", "ID", str(path)) for path in paths)

    def step(self, emulators: list[int]) -> tuple:
        programs = {(Path(words[0]).name, pid in emulators) for pid, words in host.commands().items() if "qemu-" in words[0]}
        current = json.loads((self.folder / "record.json").read_text()).get("journal", {}).get("current")
        # The temporary files of atomic writes would multiply the steps.
        disks = frozenset(name for name in self.files() if name.startswith(("disk", "snapshot")))
        return current and current["stage"]["name"], disks, frozenset(programs)

    def act(self, action: str, arguments: dict | None = None) -> dict:
        """Requests an action, and kills the victim at each new step until the action ends."""
        emulators, asked, saving = host.emulators(self.id), 0.0, False
        response = self.cluster.act(self.id, action, arguments)
        end = time.monotonic() + ACTION_SECONDS_MAX
        while True:
            step = (action, saving, *self.step(emulators))
            if step not in self.steps and self.restart():
                self.steps.add(step)
            if time.monotonic() > asked + STATUS_SECONDS:
                shown, asked = self.cluster.machine(self.id), time.monotonic()
                if shown["OS-EXT-STS:task_state"] is None:
                    break
                assert asked < end, f"{action} does not end: {step} {shown}"
                saving = any(image["status"] == "saving" for image in self.cluster.images.get("/v2/images")["images"])
            time.sleep(POLL_SECONDS)
        self.failure = self.cluster.last_action(self.id)["message"]
        assert self.failure is None or " " in self.failure, f"{action} failed without a reason"
        return response

    def check(self, status: str = "ACTIVE") -> None:
        """The API, the host and the guest agree on the disk."""
        shown = self.cluster.settle(self.id, status)
        seen = self.guest.wait().on_disk(f"dd if=/dev/vda skip={SPARE_SECTOR} count=1 | head -n 1; cat /sys/block/vda/size kept || true")
        assert seen.split() == f"{self.label} {self.disk_gib << 21} {self.text}".split(), (seen, vars(self))
        assert shown["image"]["id"] == self.image and len(host.emulators(self.id)) == 1, shown
        assert self.cluster.machines.get(f"/flavors/{shown['flavor']['id']}")["flavor"]["disk"] == self.disk_gib, shown
        if status == "ACTIVE":
            wait_for(lambda: self.files() <= self.usual_files, BOOT_SECONDS_MAX, "temporary files to be removed", self.files)
            self.write()

    def snapshot(self) -> None:
        images, emulators = self.cluster.images, host.emulators(self.id)
        path = f"/v2/images/{self.act('createImage', {'name': 'saved'})['image_id']}"
        if self.failure:
            wait_for(lambda: images.status("GET", path) == 404, ACTION_SECONDS_MAX, "the unfinished image to be deleted", lambda: self.failure)
        else:
            file, raw = self.world.folder / "saved.qcow2", self.world.folder / "saved.raw"
            file.write_bytes(images.request("GET", f"{path}/file", None, images.token)[2])
            command("qemu-img", "check", "-f", "qcow2", file)
            command("qemu-img", "dd", "-f", "qcow2", "bs=1M", "count=32", f"if={file}", f"of={raw}")
            assert all(text.encode() in raw.read_bytes() for text in (self.text, self.label)), "the snapshot is incomplete"
            assert images.status("DELETE", path) == 204
        assert host.emulators(self.id) == emulators, "the snapshot restarted the VM"
        self.check()

    def rebuild(self) -> None:
        image, label = self.new_image()
        self.act("rebuild", {"imageRef": image})
        if not self.failure:
            self.image, self.label, self.text = image, label, ""
        else:
            assert " " in self.cluster.settle(self.id, "ERROR")["fault"]["message"]
            self.cluster.act(self.id, "reboot", {"type": "HARD"})
        self.check()

    def resize(self) -> None:
        for ending in ("revertResize", "confirmResize"):
            larger = {"name": secrets.token_hex(8), "vcpus": 1, "ram": 512, "disk": self.disk_gib + 1}
            self.act("resize", {"flavorRef": self.cluster.machines.post("/flavors", {"flavor": larger})[1]["flavor"]["id"]})
            if not self.failure:
                self.disk_gib += 1
                self.check("VERIFY_RESIZE")
                self.act(ending)
                assert not self.failure, self.failure
                self.disk_gib -= ending == "revertResize"
            self.check()
