"""Backups of the metadata: their schedule, and restores from unusual files."""

import os
import shutil
import signal
import subprocess
import urllib.request

import mounts
from cases.grown_stores import BUCKETS, SECONDS_MAX, check_all, grow, is_balanced, put_all, wait_whole
from cases.rings import wait_settled
from kit.cluster import SEPARATE, Cluster, variables
from kit.runner import Skipped
from kit.waiting import wait_for

KEPT = 2


def scheduled(world):
    """Four nodes take turns and delete old files; the status and the metrics show the age, also while the backup disk is full."""
    mounts.needed()
    with mounts.Tmpfs(world.folder / "backup-disk") as disk:
        settings = {"METADATA_BACKUP_DIR": disk.folder, "METADATA_BACKUPS_KEPT": KEPT, "METADATA_BACKUP_INTERVAL_S": 5}
        own = variables({f"HALO_STORAGE__{key}": str(value) for key, value in settings.items()})
        with own, world.cluster("scheduled", nodes=4, all_roles=True) as cluster:
            fill(cluster)
            cluster.admin("metadata", "backup", "--to", disk.folder)
            (manual,) = (file for file in disk.folder.glob("*.halo") if ".node-" not in file.name)
            seen = set()

            def each_made(count):
                seen.update(disk.folder.glob("*.node-*.halo"))
                return all(sum(f".node-{node}." in file.name for file in seen) >= count for node in cluster.storage_nodes())

            # One more than is kept with the first of today and of yesterday.
            wait_for(lambda: each_made(KEPT + 2) and not all(file.exists() for file in seen), SECONDS_MAX, "old backups to be deleted", lambda: seen)
            assert manual.exists()
            assert state(cluster)["scheduled_on"] == [1, 2, 3, 4] and not state(cluster)["newest"]["on_metadata_disk"]
            wait_for(lambda: "\nhalo_metadata_backup_age_seconds " in metrics(cluster), 60, "the metric", lambda: metrics(cluster))

            subprocess.run(["dd", "if=/dev/zero", f"of={disk.folder / 'filler'}", "bs=1M"], capture_output=True)
            assert "No space left" in cluster.admin_refused("metadata", "backup", "--to", disk.folder)
            wait_for(lambda: len(state(cluster)["errors"]) == 4, SECONDS_MAX, "every node to report the full disk", lambda: state(cluster))
            failing = state(cluster)
            assert all("nearly full" in why for why in failing["errors"].values()), failing
            (disk.folder / "filler").unlink()
            cluster.kill(1)

            def is_newer():
                newest = (cluster.admin_loose("status").get("metadata_backup") or failing)["newest"]
                return newest["taken_ms"] > failing["newest"]["taken_ms"] and newest

            wait_for(is_newer, SECONDS_MAX, "a backup with a node down", cluster.problems)
            newest = shutil.copy(is_newer()["path"], world.folder)
            restore(cluster, newest)
            before = set(disk.folder.glob("*.halo"))
            wait_for(lambda: any(disk.folder.glob("*.unaccepted")), SECONDS_MAX, "a backup of the restored metadata")
            assert set(disk.folder.glob("*.halo")) == before
            check_all(cluster, "before the backup")
            return {"backups seen": len(seen)}


def bad_files(world):
    """A restore refuses damaged, foreign and newer files and stores nothing; a killed one can be repeated."""
    with world.cluster("other", nodes=1) as other:
        foreign = backup(other, world.folder / "foreign")
    with world.cluster("bad-files", nodes=1) as cluster:
        fill(cluster)
        good = backup(cluster, world.folder / "good")
        data = good.read_bytes()
        cluster.down()
        store = cluster.data / "node-1" / "metadata"
        shutil.rmtree(store)
        words = ("metadata", "restore", "--config", cluster.data / "node-1" / "node.toml", "--from")
        middle = len(data) // 2
        for content, wanted in (
            (b"", "not a metadata backup"),
            (data[:middle], "is truncated"),
            (data[:-1], "is truncated"),
            (data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1 :], "cannot be used"),
            (data[:8] + b"\xff\x00" + data[10:], "newer release"),
            (foreign.read_bytes(), "is of cluster"),
        ):
            (world.folder / "bad").write_bytes(content)
            refused = cluster.admin_refused(*words, world.folder / "bad")
            assert wanted in refused and not (store / "db").exists(), refused
        shutil.rmtree(store)
        with subprocess.Popen([cluster.halo, "admin", *map(str, words), "/dev/stdin"], stdin=subprocess.PIPE) as killed:
            killed.stdin.write(data[:middle])
            killed.stdin.flush()
            wait_for((store / "restoring" / "CURRENT").exists, 60, "the restore to begin")
            killed.kill()
        cluster.admin(*words, good)
        cluster.up()
        check_all(cluster, "before the backup")
    return {}


def killed(world):
    """The node that writes a backup is killed: the next backup deletes its partial file."""
    with world.cluster("killed", extra=SEPARATE) as cluster:
        fill(cluster)
        folder, others = world.folder / "backups", [cluster.process(node) for node in (2, 3)]
        # Without a majority the backup waits, with its file open.
        for pid in others:
            os.kill(pid, signal.SIGSTOP)
        command = [cluster.halo, "admin", "metadata", "backup", "--node", "1", "--to", folder, *cluster.place]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as asked:
            wait_for(lambda: any(file.stat().st_size for file in folder.glob("*.part")), 60, "the partial file")
            cluster.kill(1)
            for pid in others:
                os.kill(pid, signal.SIGCONT)
        assert asked.returncode == 1
        cluster.up()
        restore(cluster, backup(cluster, folder))
        check_all(cluster, "before the backup")
    return {}


def before_growth(world):
    """Two nodes that joined after the backup still have their stores, and a majority in some shards: the restore wins."""
    with world.cluster("before-growth") as cluster:
        fill(cluster)
        file = backup(cluster, world.folder / "backups")
        grow(cluster, 5)
        wait_for(lambda: is_balanced(cluster), SECONDS_MAX, "the voters to move", cluster.status)
        restore(cluster, file, lost=(1, 2, 3))
        assert "restored" in cluster.problems()
        assert cluster.admin("metadata", "check")["lost"] == 0
        check_all(cluster, "before the backup")
    return {}


def restored_in_turn(world):
    """Until `accept` nothing is reclaimed, so a backup from before a deletion can still be restored after a later one."""
    with world.cluster("in-turn", nodes=1) as cluster:
        fill(cluster)
        earlier = backup(cluster, world.folder / "earlier")
        for bucket in BUCKETS:
            cluster.boto().delete_object(Bucket=bucket, Key="before the backup")
        with variables({"HALO_STORAGE__RECLAIM_DELAY_S": "0"}):
            restore(cluster, backup(cluster, world.folder / "later"))
        put_all(cluster, "moves the shards' time on")
        assert cluster.admin("metadata", "check")["lost"] == 0
        assert "paused: restored metadata" in cluster.run("admin", "repair", "status", "--json", *cluster.place).stdout
        restore(cluster, earlier)
        check_all(cluster, "before the backup")
    return {}


def during_ring_change(world):
    """A backup is made while data moves to a fourth node; after the restore the ring change completes."""
    with world.cluster("moving") as cluster:
        fill(cluster)
        cluster.nodes = 4
        cluster.up()
        cluster.ring("apply", cluster.data / "object.ring", "--min-part-hours", "0")
        cluster.ring("pause")
        file = backup(cluster, world.folder / "backups")
        cluster.ring("resume")
        wait_settled(cluster)
        restore(cluster, file)
        assert cluster.ring("status")["paused"], "the backup has the change"
        check_all(cluster, "before the backup")
        cluster.ring("resume")
        wait_settled(cluster)
        check_all(cluster, "before the backup")
    return {}


def of_earlier_release(world):
    """A backup that an earlier release wrote is restored by this one."""
    if not world.options.previous:
        raise Skipped("no earlier release is given (`cargo xtask faults --full` builds them, --previous names one)")
    for number, halo in enumerate(world.options.previous):
        with Cluster(halo, world.data(str(number))) as cluster:
            fill(cluster)
            file = backup(cluster, world.folder / f"backups-{number}")
            cluster.halo = str(world.halo)
            restore(cluster, file)
            check_all(cluster, "before the backup")
    return {"releases": len(world.options.previous)}


def fill(cluster):
    for bucket in BUCKETS:
        cluster.boto().create_bucket(Bucket=bucket)
    put_all(cluster, "before the backup")


def backup(cluster, folder):
    cluster.admin("metadata", "backup", "--to", folder)
    (file,) = folder.iterdir()
    return file


def restore(cluster, file, lost=()):
    cluster.down()
    for node in lost or cluster.storage_nodes():
        shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
    cluster.admin("metadata", "restore", "--from", file, "--config", cluster.data / f"node-{min(2, cluster.nodes)}" / "node.toml")
    cluster.spawn_up()
    if cluster.nodes > 1:
        wait_whole(cluster)
    cluster.wait_up()


def state(cluster):
    return cluster.status()["metadata_backup"]


def metrics(cluster):
    return "".join(urllib.request.urlopen(f"{address}/metrics").read().decode() for address in cluster.info["admin"]["endpoints"])
