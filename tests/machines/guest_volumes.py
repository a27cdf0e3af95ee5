"""Volumes as guests use them: devices, a writer that knows which writes were answered, and the processes to kill."""

import contextlib
import hashlib
import itertools
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import host
import rack
from client import Client
from computing import BOOT_SECONDS_MAX, ComputingCluster
from kit.keystone import Service
from kit.waiting import kill, wait_for
from networking import Project
from ssh import Guest

BLOCK_BYTES = 4096
# Past the tiny image's partition.
FIRST_BLOCK = 16384


class Cloud:
    """The administrator's project, with the image `tiny` and a network that the test can reach."""

    def __init__(self, world, cluster: ComputingCluster, openstack: Client) -> None:
        self.cluster, self.openstack, self.key = cluster, openstack, world.key
        self.cinder = Service(cluster.info["keystone"], "volumev3")
        self.project = Project(cluster, world.public_key)
        if not self.project.find("networks", "name=public"):
            openstack("network create --external --provider-network-type flat --provider-physical-network physnet1 public")
            pool = "start=203.0.113.100,end=203.0.113.199"
            openstack(f"subnet create --network public --subnet-range {rack.PROVIDER} --no-dhcp --allocation-pool {pool} public")
        openstack(f"image create --disk-format qcow2 --file {world.image} tiny")
        self.project.network("inner", "10.3.0.0/24", self.project.router())
        self.project.allow_ssh()

    def boot(self, name: str, options: str) -> tuple[str, Guest]:
        """Returns the VM's id and its guest, which is still booting."""
        server = self.openstack.json(f"server create --flavor m1.tiny --key-name test --network inner {options} {name}")["id"]
        self.cluster.settle(server, "ACTIVE")
        return server, Guest(self.key, self.project.floating_ip(self.project.port(server))["floating_ip_address"])

    def wait(self, identifier: str, status: str, kind: str = "volume") -> str:
        def shown() -> dict:
            found = self.cinder.get(f"/{kind}s/{identifier}")[kind]
            assert status == "error" or not found["status"].startswith("error"), found
            return found

        wait_for(lambda: shown()["status"] == status, BOOT_SECONDS_MAX, f"the {kind} to be {status}", shown)
        return identifier

    def create(self, options: str) -> str:
        return self.wait(self.openstack.json(f"volume create {options}")["id"], "available")

    def attach(self, server: str, guest: Guest, volume: str) -> str:
        """Returns the device in the guest."""
        self.openstack(f"server add volume {server} {volume}")
        return device(guest, self.wait(volume, "in-use"))

    def detach(self, server: str, volume: str) -> None:
        self.openstack(f"server remove volume {server} {volume}")
        self.wait(volume, "available")

    def listed(self, volume: str) -> dict:
        return next(row for row in self.cluster.admin("volume", "list") if row["id"] == volume)

    def serving_node(self, volume: str) -> int:
        """The node that the volume's relay is connected to."""
        relay = relay_of(volume)
        sockets = subprocess.check_output(["nsenter", f"--target={relay}", "--net", "ss", "-Htnp"], text=True)
        (address,) = [line.split()[3] for line in sockets.splitlines() if f"pid={relay}," in line]
        peer = subprocess.check_output(["ss", "-Htnp", "dst", address], text=True)
        return next(process["node"] for process in self.cluster.info["processes"] if f"pid={process['pid']}," in peer)

    def kill_each_process(self, volume: str, writer: "Writer") -> dict[str, str]:
        """Kills the volume's server, another node and the relay, one at a time; returns the guest's longest waits."""
        cluster, waits = self.cluster, {}
        victims = {
            "volume server": lambda: cluster.kill(self.serving_node(volume)),
            "other node": lambda: cluster.kill(min(set(cluster.storage_nodes()) - {self.serving_node(volume)})),
            "relay": lambda: kill(relay_of(volume)),
        }
        for name, kill_it in victims.items():
            waits[f"wait after the kill of the {name}"] = f"{writer.longest_wait(kill_it):.1f} s"
            cluster.up()
        return waits

    def remove_volumes(self) -> None:
        """Deletes all VMs, volumes and snapshots."""
        for server in self.cluster.machines.get("/servers")["servers"]:
            self.project.compute("DELETE", f"/servers/{server['id']}")

        def left() -> list:
            volumes = self.cinder.get("/volumes/detail")["volumes"]
            for volume in volumes:
                if volume["status"] in ("available", "error"):
                    self.cinder.status("DELETE", f"/volumes/{volume['id']}?cascade=true")
            return volumes + self.cluster.machines.get("/servers")["servers"] + list(relays().values())

        wait_for(lambda: not left(), BOOT_SECONDS_MAX, "all VMs, volumes and relays to be gone", left)


@contextlib.contextmanager
def cloud_on(world, cluster: ComputingCluster) -> Iterator[Cloud]:
    with Client(cluster) as openstack:
        cloud = Cloud(world, cluster, openstack)
        yield cloud
        cloud.remove_volumes()


def device(guest: Guest, volume: str) -> str:
    """Waits for the disk whose serial number is the volume's id."""
    find = f"grep -sl {volume[:20]} /sys/block/*/serial"
    return f"/dev/{guest.wait(find).run(find).split('/')[3]}"


def assert_no_io_errors(guest: Guest) -> None:
    errors = guest.run("dmesg | grep -E 'error, dev vd|EXT4-fs error' || true")
    assert not errors, errors


def relays() -> dict[int, Path]:
    """The settings files of the relays on all hosts, by process id."""
    return {pid: Path(f"/proc/{pid}/root{words[2]}/relay.json") for pid, words in host.commands().items() if words[1:2] == ["relay"]}


def relay_of(volume: str) -> int:
    (pid,) = [pid for pid, settings in relays().items() if volume in settings.read_text()]
    return pid


class Writer:
    """Writes numbered blocks to a file or device in a guest, each synced before the next."""

    def __init__(self, guest: Guest, target: str, pause: float = 0) -> None:
        write = f"echo $n | dd of={target} bs={BLOCK_BYTES} seek=$(({FIRST_BLOCK} + n)) conv=sync,notrunc,fsync status=none"
        rest = f"sleep {pause};" if pause else ""
        script = f"n=0; while {write} && echo; do {rest} n=$((n + 1)); done"
        self.process = subprocess.Popen([*guest.words(), script], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        #: When each write was answered.
        self.answered: list[float] = []
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def __enter__(self) -> "Writer":
        self.advance()
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.reader.join()
        self.process.communicate()

    def read(self) -> None:
        for _ in self.process.stdout:
            self.answered.append(time.monotonic())

    def advance(self) -> int:
        """Waits for a few more writes; returns how many were answered in all."""
        wanted = len(self.answered) + 8
        wait_for(lambda: len(self.answered) >= wanted or self.process.poll() is not None, BOOT_SECONDS_MAX, "the guest to write")
        assert self.process.poll() is None, "a write failed in the guest"
        return len(self.answered)

    def longest_wait(self, fault: Callable[[], object]) -> float:
        before = self.advance()
        fault()
        self.advance()
        return max(later - earlier for earlier, later in itertools.pairwise(self.answered[before - 1 :]))


def assert_blocks(guest: Guest, target: str, numbers: range, written: bool = True) -> None:
    """These blocks are as a Writer wrote them, or else all zeros. The guest's cache is bypassed."""
    expected = b"".join((b"%d\n" % number if written else b"").ljust(BLOCK_BYTES, b"\0") for number in numbers)
    read = f"dd if={target} bs={BLOCK_BYTES} skip={FIRST_BLOCK + numbers.start} count={len(numbers)} status=none"
    found = guest.run(f"echo 3 > /proc/sys/vm/drop_caches; {read} | md5sum").split()[0]
    assert found == hashlib.md5(expected).hexdigest(), (numbers, guest.run(f"{read} | tr -d '\\0'").split())
