"""PostgreSQL in a guest loses no committed transaction when a node and then its VM are killed."""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import host
from computing import BOOT_SECONDS_MAX
from guest_volumes import Cloud, assert_no_io_errors, cloud_on, device
from kit.apart import command
from kit.runner import Skipped
from kit.waiting import kill, wait_for
from ssh import Guest

#: Where `./dev test --full` unpacks Debian's packages.
UNPACKED = Path(sys.prefix, "postgresql")
USER_ID = 65534
CLIENTS = 4
TRANSACTIONS = 100
PREPARE = f"""
cd /mnt; mkdir -p bin data etc tmp; cp /bin/busybox .; ln -s /busybox bin/sh; chown {USER_ID} data tmp
echo postgres::{USER_ID}:{USER_ID}::/:/bin/sh > etc/passwd
"""
SETTINGS = "-k /tmp -c listen_addresses= -c shared_buffers=8MB -c jit=off"


def run(world) -> dict:
    programs, cluster = unpacked(), world.cluster
    with cloud_on(world, cluster) as cloud, tempfile.TemporaryDirectory(dir=world.folder) as folder:
        server, volume, database = create_database(world, cloud, programs, Path(folder))
        guest = database.guest

        world.say("transactions")
        logs = [Path(folder, f"client-{number}") for number in range(CLIENTS)]
        clients = [database.insert(number, log) for number, log in enumerate(logs)]
        wait_for_commits(logs)
        cluster.kill(cloud.serving_node(volume))
        wait_for_commits(logs)
        database.query("checkpoint")
        assert_no_io_errors(guest)
        wait_for_commits(logs)
        kill(*host.emulators(server))
        for client in clients:
            client.kill()
            client.wait()

        world.say("recovery")
        cluster.act(server, "reboot", {"type": "HARD"})
        cluster.settle(server, "ACTIVE")
        database.mount(device(guest, volume))
        database.start()
        assert "automatic recovery in progress" in guest.run("cat /mnt/tmp/log")
        committed = {order for log in logs for order in commits(log)}
        lost = committed - database.orders()
        assert not lost, f"lost {sorted(lost)}"
        database.run("pg_ctl -D /data/db stop && pg_checksums /data/db")
        cluster.up()
    cluster.remove_all()
    return {"committed transactions": len(committed)}


def unpacked() -> Path:
    programs = next(UNPACKED.glob("usr/lib/postgresql/*/bin"), None)
    if programs is None:
        raise Skipped("PostgreSQL is not unpacked; see ./dev test --full")
    return programs


def create_database(world, cloud: Cloud, programs: Path, folder: Path) -> tuple[str, str, "Database"]:
    """Returns the server, the volume and the running database, which has an empty table."""
    server, guest = cloud.boot("database", "--image tiny")
    return server, *add_database(world, cloud, server, guest, programs, folder)


def add_database(world, cloud: Cloud, server: str, guest: Guest, programs: Path, folder: Path) -> tuple[str, "Database"]:
    volume = cloud.create(f"--size 1 --image {cloud.cluster.upload('postgresql', file_system(programs, folder))} data")
    database = Database(guest.wait(), programs)
    database.mount(cloud.attach(server, guest, volume))
    guest.run("sh -e", PREPARE.encode())
    world.say("initdb")
    database.run("initdb --data-checksums --no-locale --no-sync /data/db && /busybox sync")
    database.start()
    database.query("create table orders (id int primary key, note text)")
    return volume, database


def file_system(programs: Path, folder: Path) -> Path:
    """An image of an ext4 file system with PostgreSQL and the libraries it needs, for chroot."""
    root, raw, image = folder / "root", folder / "root.raw", folder / "root.qcow2"
    shutil.copytree(UNPACKED, root, symlinks=True, ignore=shutil.ignore_patterns("bitcode", "doc", "locale", "man"))
    for library in set(re.findall(r"(/\S+) \(0x", command("ldd", programs / "postgres", programs / "psql"))):
        (root / library[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(library, root / library[1:])
    command("chmod", "-R", "a+rX", root)
    command("mkfs.ext4", "-q", "-b", "4096", "-L", "data", "-d", root, raw, "1G")
    command("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, image)
    return image


def commits(log: Path) -> list[str]:
    return log.read_text().split("\n")[:-1]


def wait_for_commits(logs: list[Path]) -> None:
    wanted = {log: len(commits(log)) + TRANSACTIONS for log in logs}
    wait_for(lambda: all(len(commits(log)) >= count for log, count in wanted.items()), BOOT_SECONDS_MAX, "every client to commit")


class Database:
    def __init__(self, guest: Guest, programs: Path) -> None:
        self.guest, self.path = guest, f"/{programs.relative_to(UNPACKED)}"

    def mount(self, disk: str) -> None:
        self.guest.run(f"mount -t ext4 {disk} /mnt && mkdir -p -m 1777 /dev/shm /mnt/dev && mount -o bind /dev /mnt/dev")

    def script(self, line: str) -> str:
        return f"chroot /mnt /busybox su postgres -c 'export PATH={self.path} PGHOST=/tmp TZ=GMT; {line}'"

    def run(self, line: str, data: str = "") -> str:
        return self.guest.run(self.script(line), data.encode())

    def start(self) -> None:
        self.guest.run("rm -f /mnt/data/db/postmaster.pid")
        self.run(f'pg_ctl -D /data/db -t 170 -l /tmp/log -o "{SETTINGS}" start || ! /busybox cat /tmp/log')

    def query(self, sql: str) -> str:
        return self.run("psql -qAt -v ON_ERROR_STOP=1", sql)

    def orders(self) -> set[str]:
        """The ids of the intact rows."""
        return set(self.query("select id from orders where note = repeat(md5(id::text), 30)").split())

    def insert(self, first: int, log: Path) -> subprocess.Popen[bytes]:
        """Starts a client that logs each row's id after its commit."""
        statements = f"seq {first} {CLIENTS} 999999 | sed 's/.*/insert into orders values (&, repeat(md5(&::text), 30)); select &;/'"
        with log.open("w") as output:
            words = [*self.guest.words(), f"{statements} | {self.script('psql -qAt -v ON_ERROR_STOP=1')}"]
            return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=output)
