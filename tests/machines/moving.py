"""Several hosts with different folders, and guests that notice when a move loses something."""

import contextlib
import socket
import subprocess
from collections.abc import Iterator

import host
import rack
from cases.evacuation import two_hosts
from computing import BOOT_SECONDS_MAX
from guest_volumes import Cloud, Writer, assert_blocks, assert_no_io_errors, cloud_on, relays
from kit.waiting import wait_for

ON_VOLUME = "--image tiny --boot-from-volume 1"
UNLIMITED_MIB = 100_000
# Rewrites 2 MiB of memory again and again, and checks what it wrote before.
CHECK_MEMORY = """cd $(mktemp -d); head -c 2m /dev/urandom > m; md5sum m > sum
(while md5sum -sc sum; do (date; cat m) | head -c 2m > n; mv n m; md5sum m > sum; sleep 1; done; touch /tmp/damaged) < /dev/null > /dev/null 2>&1 &"""


@contextlib.contextmanager
def hosts(world, names: str = "ab", **options) -> Iterator[tuple[Cloud, list[rack.Host]]]:
    with two_hosts(world, names=names, **options) as (cluster, all_hosts), cloud_on(world, cluster) as cloud:
        yield cloud, all_hosts


def until(condition, what: str, seen=lambda: ""):
    return wait_for(condition, BOOT_SECONDS_MAX, what, seen)


class Vm:
    def __init__(self, cloud: Cloud, all_hosts: list[rack.Host], name: str, options: str = ON_VOLUME) -> None:
        self.cloud, self.cluster, self.hosts = cloud, cloud.cluster, all_hosts
        self.id, self.guest = cloud.boot(name, options)

    @property
    def host(self) -> rack.Host:
        name = self.cluster.machine(self.id)["OS-EXT-SRV-ATTR:host"]
        return next(each for each in self.hosts if each.name == name)

    @property
    def other(self) -> rack.Host:
        own = self.host
        return next(each for each in self.hosts if each is not own)

    def emulators(self, on: rack.Host) -> list[int]:
        return [pid for pid in host.emulators(self.id) if on.runs(pid)]

    def last_migration(self) -> dict:
        return self.cluster.nova("GET", f"/os-migrations?instance_uuid={self.id}&reasons=true")[1]["migrations"][0]

    def begin(self) -> None:
        until(lambda: "fault" not in self.cluster.machine(self.id), "the VM to have its volumes")
        self.cluster.act(self.id, "os-migrateLive", {"host": None, "block_migration": "auto"})

    def begin_slowly(self, mib: int = 1) -> dict:
        """Returns the migration once memory is being copied, which takes minutes."""
        self.host.virsh(f"migrate-setspeed {self.id} {mib}")
        self.begin()

        def copying() -> dict | None:
            listed = self.cluster.nova("GET", f"/servers/{self.id}/migrations")[1]["migrations"]
            assert listed, self.last_migration()
            return listed[0] if (listed[0]["memory_processed_bytes"] or 0) > 2 << 20 else None

        return until(copying, "the copy to begin")

    def migrate(self, status: str = "ACTIVE") -> None:
        self.begin()
        self.ended("completed", status)

    def ended(self, result: str, status: str = "ACTIVE") -> None:
        self.cluster.settle(self.id, status)
        assert self.last_migration()["status"] == result, self.last_migration()

    def wait_clean(self) -> None:
        """Waits until only its host has anything of it."""

        def left() -> list:
            found = []
            for each in set(self.hosts) - {self.host}:
                found += self.emulators(each) + list(each.folder.glob(f"var/lib/halo/*/machines/{self.id}"))
                found += [pid for pid, file in relays().items() if self.id in str(file) and each.runs(pid)]
            return found + [name for each in self.hosts for name in each.run("ls /run/halo/migration || true").split()]

        until(lambda: not left(), "the other hosts to clean up", left)

    @contextlib.contextmanager
    def working(self, *disks: str) -> Iterator[list[Writer]]:
        """The guest writes blocks and memory over open ssh sessions, and must have all of it afterwards."""
        guest = self.guest.wait()
        boot = guest.boot_id()
        guest.run(CHECK_MEMORY)
        with contextlib.ExitStack() as stack:
            writers = [stack.enter_context(Writer(guest, disk, pause=0.1)) for disk in disks]
            yield writers
            counts = [writer.advance() for writer in writers]
        for disk, count in zip(disks, counts, strict=True):
            assert_blocks(guest, disk, range(count))
        assert_no_io_errors(guest)
        assert guest.boot_id() == boot and guest.attempt("test -e /tmp/damaged").returncode == 1

    @contextlib.contextmanager
    def outbound_connection(self) -> Iterator[None]:
        """It is idle meanwhile. Afterwards the outside speaks first, which no rule would allow on a new connection."""
        with socket.create_server((rack.PROVIDER_GATEWAY, 0)) as server:
            server.settimeout(BOOT_SECONDS_MAX)
            address, port = server.getsockname()
            client = subprocess.Popen([*self.guest.words(), f"nc {address} {port} -e /bin/cat"], stdin=subprocess.DEVNULL)
            with server.accept()[0] as connection:
                yield
                connection.settimeout(60)
                connection.sendall(b".")
                assert connection.recv(1) == b"."
            client.kill()
            client.wait()
