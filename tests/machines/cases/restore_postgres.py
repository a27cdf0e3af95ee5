"""All metadata is lost under PostgreSQL, long after the last scheduled backup. The database restarts with all that it had then."""

import subprocess
import tempfile
import time
from pathlib import Path

from cases.volume_postgres import Database, commits, create_database, unpacked, wait_for_commits
from computing import BOOT_SECONDS_MAX
from guest_volumes import assert_no_io_errors, cloud_on, device
from kit.apart import command
from kit.cluster import variables
from kit.waiting import wait_for

# Blocks that no backup names are reclaimed after 5 s.
WRITE_SECONDS_MIN = 45


def run(world) -> dict:
    programs = unpacked()
    world.stop()
    with tempfile.TemporaryDirectory(dir=world.folder) as name:
        folder, backups = Path(name), Path(tempfile.mkdtemp(dir=world.folder))
        # Its own mount can become read-only, which ends the backups at a known moment.
        command("mount", "--bind", backups, backups)
        with variables({"HALO_STORAGE__METADATA_BACKUP_DIR": str(backups), "HALO_STORAGE__METADATA_BACKUP_INTERVAL_S": "20"}):
            with cloud_on(world, world.cluster) as cloud:
                figures = job(world, cloud, create_database(world, cloud, programs, folder), folder, backups)
            world.cluster.remove_all()
            world.stop()
        command("umount", backups)
    return figures


def job(world, cloud, created: tuple[str, str, Database], folder: Path, backups: Path) -> dict:
    cluster, (server, volume, database) = cloud.cluster, created
    boot, logs = database.guest.boot_id(), [folder / f"client-{number}" for number in range(2)]
    clients = [database.insert(number, log) for number, log in enumerate(logs)]
    wait_for_commits(logs)

    world.say("backup")
    before, since_ms = {order for log in logs for order in commits(log)}, time.time() * 1000

    def state() -> dict:
        return cluster.admin_loose("status").get("metadata_backup") or {}

    wait_for(lambda: (state().get("newest") or {}).get("taken_ms", 0) > since_ms, BOOT_SECONDS_MAX, "a scheduled backup", state)
    remount = ["mount", "-o", "remount,bind,ro", backups]
    wait_for(lambda: subprocess.run(remount, capture_output=True).returncode == 0, BOOT_SECONDS_MAX, "no backup to be open")

    world.say("more transactions")
    begun, freed = time.monotonic(), freed_bytes(cloud)
    while time.monotonic() - begun < WRITE_SECONDS_MIN or freed_bytes(cloud) == freed:
        assert time.monotonic() - begun < 5 * BOOT_SECONDS_MAX, "no overwritten block was deleted"
        wait_for_commits(logs)
        database.query("checkpoint")
    figures = {"written after the backup for": f"{time.monotonic() - begun:.0f} s", "bytes deleted since": freed_bytes(cloud) - freed}

    world.say("restore")
    cluster.destroy_metadata()
    for client in clients:
        client.kill()
        client.wait()
    command("mount", "-o", "remount,bind,rw", backups)
    cluster.restore(max(backups.glob("metadata-*.halo"), key=lambda file: file.stat().st_mtime))
    wait_for(lambda: "restored" in str(cluster.last_action(server)["message"]), BOOT_SECONDS_MAX, "the restart", lambda: cluster.machine(server))
    guest = database.guest.wait(f"! grep {boot} /proc/sys/kernel/random/boot_id")
    assert "fault" not in cluster.settle(server, "ACTIVE")
    cluster.admin("metadata", "accept")

    world.say("recovery")
    database.mount(device(guest, volume))
    database.start()
    found, committed = database.orders(), {order for log in logs for order in commits(log)}
    assert before <= found < committed, f"lost {sorted(before - found)}; {len(found)} of {len(committed)} are there"
    database.run("pg_ctl -D /data/db stop && pg_checksums /data/db")
    assert_no_io_errors(guest)
    return figures | {"transactions before the backup": len(before), "restored": len(found), "committed": len(committed)}


def freed_bytes(cloud) -> float:
    """By all nodes."""
    return sum(cloud.cluster.metrics(node).get("halo_volume_freed_bytes_total", 0) for node in cloud.cluster.storage_nodes())
