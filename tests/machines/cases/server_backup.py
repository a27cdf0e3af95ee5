"""PostgreSQL runs under pgbench with data and log on two volumes, and is backed up to MinIO three times, once with a node killed.

The cluster is destroyed. A new one restores the server from the bucket and the key, and the database is consistent.
"""

import shutil
import signal
import subprocess
import time
from pathlib import Path

from cases.volume_postgres import PREPARE, USER_ID, Database, file_system, unpacked
from client import Client
from guest_programs import empty_ext4
from guest_volumes import Cloud, assert_no_io_errors, cloud_on
from kit.apart import command
from kit.minio import Minio
from kit.volume_backups import Backups, new_key
from moving import ON_VOLUME, until
from ssh import Guest

TRANSACTIONS = 50
#: Each transaction adds the same amount to all four.
SUMS = {"accounts": "abalance", "tellers": "tbalance", "branches": "bbalance", "history": "delta"}


def run(world) -> dict:
    (folder := world.folder / "server-backup").mkdir()
    programs, minio, location = unpacked(), Minio(folder), ("offsite", "--remote", "minio", *new_key(folder / "key"))
    cluster = world.cluster
    with minio, Client(cluster) as openstack:
        api = Backups(cluster)
        minio.s3.create_bucket(Bucket="offsite")
        api.add_remote(minio)
        api.add_location(*location)
        world.say("initdb")
        database = create(Cloud(world, cluster, openstack), programs, folder)
        backup, before, after = back_up(world, api, minio, database)

    world.say("a new cluster")
    world.clear()
    shutil.rmtree(cluster.data)
    with minio, cloud_on(world, world.cluster) as cloud:
        api = Backups(cloud.cluster)
        api.add_remote(minio)
        api.add_location(*location, "--read-only")
        assert len(cloud.cluster.admin("backup-location", "import", "offsite", "--project", cloud.project.id)["imported"]) == 9
        begun = time.monotonic()
        server = api.command("restore-server", backup, "--wait")["id"]
        seconds, shown = time.monotonic() - begun, cloud.cluster.settle(server, "ACTIVE")
        assert (shown["name"], len(shown["os-extended-volumes:volumes_attached"])) == ("database", 3), shown
        world.say("recovery")
        guest = Guest(world.key, cloud.project.floating_ip(cloud.project.port(server))["floating_ip_address"])
        restored = recover(Database(guest.wait(), programs))
        assert before <= restored <= after, (before, restored, after)
    world.cluster.remove_all()
    world.stop()
    shutil.rmtree(folder)
    return {"transactions before, in and after the last backup": (before, restored, after), "restore": f"{seconds:.0f} s"}


def mount(database: Database) -> None:
    database.mount("$(findfs LABEL=data)")
    database.guest.run(f"mkdir -p /mnt/log && mount -t ext4 $(findfs LABEL=log) /mnt/log && chown {USER_ID} /mnt/log")


def create(cloud: Cloud, programs: Path, folder: Path) -> Database:
    server, guest = cloud.boot("database", ON_VOLUME)
    for name, image in (("data", file_system(programs, folder).read_bytes()), ("log", empty_ext4("log"))):
        volume = cloud.create(f"--size 1 --image {cloud.cluster.image(image, 'qcow2', name=name)} {name}")
        cloud.attach(server, guest.wait(), volume)
    mount(database := Database(guest, programs))
    guest.run("sh -e", PREPARE.encode())
    database.run("initdb --data-checksums --no-locale --no-sync --waldir=/log/wal /data/db && /busybox sync")
    database.start()
    database.run("pgbench --initialize --init-steps=tGp")
    return database


def transactions(database: Database) -> int:
    return int(database.query("select count(*) from pgbench_history"))


def advance(database: Database) -> int:
    """Waits for more transactions; returns a number of them that is committed."""
    wanted = transactions(database) + TRANSACTIONS
    until(lambda: transactions(database) >= wanted, "pgbench to commit")
    return wanted


def sending_node(api: Backups, minio: Minio) -> int | None:
    """A node whose request MinIO has not read."""
    for unread, _, _, peer in map(str.split, command("ss", "-Htn", "state", "established", "src", minio.address).splitlines()):
        owner = command("ss", "-Htnp", "src", peer) if int(unread) else ""
        for process in api.cluster.info["processes"]:
            if f"pid={process['pid']}," in owner:
                return process["node"]
    return None


def back_up(world, api: Backups, minio: Minio, database: Database) -> tuple[str, int, int]:
    """Returns the last backup, which builds on the others, and the number of transactions before and after it."""
    script = database.script("pgbench --no-vacuum --client=2 --time=3600")
    pgbench = subprocess.Popen([*database.guest.words(), script], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
    for step in ("full", "interrupted", "last"):
        world.say(f"the {step} backup")
        database.query("checkpoint")
        before, is_incremental = advance(database), step != "full"
        if step == "interrupted":
            # Otherwise the backup could end before the kill.
            minio.process.send_signal(signal.SIGSTOP)
        backup = api.command("back-up-server", "database", "--name", step, *["--incremental"] * is_incremental)["id"]
        after = transactions(database)
        if step == "interrupted":
            api.cluster.kill(until(lambda: sending_node(api, minio), "a node to send the backup"))
            minio.process.send_signal(signal.SIGCONT)
            advance(database)
        api.ended("backup", backup)
        parts = [api.ended("backup", part["id"]) for part in api.call("GET", f"/backups?name={step}")["backups"]]
        assert [(part["is_incremental"], part["metadata"]["halo:consistency"]) for part in parts] == [(is_incremental, "paused")] * 3, parts
        api.cluster.up()
    assert pgbench.poll() is None, "pgbench failed"
    assert_no_io_errors(database.guest)
    pgbench.kill()
    pgbench.wait()
    return backup, before, after


def recover(database: Database) -> int:
    """Checks the database, and returns its number of transactions."""
    mount(database)
    database.start()
    assert "automatic recovery in progress" in database.guest.run("cat /mnt/tmp/log")
    sums = database.query("".join(f"select sum({column}) from pgbench_{table};" for table, column in SUMS.items())).split()
    assert sums == [sums[0]] * len(SUMS), sums
    count = transactions(database)
    database.run('pg_amcheck --install-missing --table="pgbench_*" postgres && pg_ctl -D /data/db stop && pg_checksums /data/db')
    assert_no_io_errors(database.guest)
    return count
