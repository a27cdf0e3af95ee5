"""The data that metadata backups keep from reclaim, and disks that fill up with it."""

import contextlib
import re
import shutil

import mounts
from cases.backups import backup, metrics, restore
from kit.block_checker import MIB, Blocks
from kit.cluster import variables
from kit.volumes import SECONDS_MAX, Volumes
from kit.waiting import wait_for
from kit.nbd_client import BLOCK

SIZE = 8 * MIB
COPIES = 3
#: Enough for the notice before a backup is released, and for several rounds of repacking.
SLOW_SECONDS_MAX = 400


class Schedule:
    """Scheduled backups into one folder. They fail while the folder is moved away."""

    def __init__(self, world):
        self.folder, self.away = world.folder / "scheduled", world.folder / "scheduled-away"
        self.folder.mkdir()

    def settings(self, interval_s=5, **more):
        settings = {"METADATA_BACKUP_DIR": self.folder, "METADATA_BACKUP_INTERVAL_S": interval_s, "METADATA_BACKUP_MODE": "files", **more}
        return variables({f"HALO_STORAGE__{key}": str(value) for key, value in settings.items()})

    def wait_next(self):
        """Waits for a backup that began after this call: one that is being written has a file already."""
        begun = {file.name.split(".")[0] for file in self.folder.iterdir()}
        wait_for(lambda: {file.name.split(".")[0] for file in self.folder.glob("*.halo")} - begun, SECONDS_MAX, "a scheduled backup")

    def stop(self):
        """Returns the newest file, found as the manual does."""
        self.folder.rename(self.away)
        self.folder.touch()
        return max(self.away.glob("*.halo"), key=lambda file: file.stat().st_mtime_ns)

    def resume(self):
        self.folder.unlink()
        self.away.rename(self.folder)


def restored(nodes):
    def case(world):
        """Backups fail for much longer than the reclaim delay, amid kills. A restore returns volumes, snapshots, clones and moved objects."""
        schedule = Schedule(world)
        with schedule.settings(RECLAIM_DELAY_S=15), variables({"HALO_PROXY__LIFECYCLE_DAY_S": "1"}), world.cluster("held", nodes=nodes) as cluster:
            api, s3, blocks = Volumes(cluster), cluster.boto(), Blocks(SIZE)
            volume = api.create(1)
            s3.create_bucket(Bucket="objects")
            cluster.admin("policy", "create", "pair", "--copies", "2")
            cluster.admin("class", "set", "STANDARD_IA", "--policy", "pair")
            for key in ("key", "moved"):
                s3.put_object(Bucket="objects", Key=key, Body=b"1" * MIB)
            with api.attached(volume) as relay:
                blocks.fill(relay)
                # Repacking moves the rest once the volume is idle, so it runs during or after the backup.
                blocks.write(relay, blocks.runs(12, 32))
            snapshot, of_snapshot = take_snapshot(api, volume), blocks.copy()
            clone, of_clone = api.create(1, snapshot_id=snapshot), blocks.copy()
            with api.attached(clone) as relay:
                of_clone.write(relay, of_clone.runs(3, 64))
            schedule.wait_next()
            file, at_backup = schedule.stop(), blocks.copy()

            s3.put_object(Bucket="objects", Key="key", Body=b"2" * MIB)
            rule = {"Status": "Enabled", "Filter": {"Prefix": "moved"}, "Transitions": [{"Days": 0, "StorageClass": "STANDARD_IA"}]}
            s3.put_bucket_lifecycle_configuration(Bucket="objects", LifecycleConfiguration={"Rules": [rule]})
            wait_for(lambda: s3.head_object(Bucket="objects", Key="moved").get("StorageClass") == "STANDARD_IA", SLOW_SECONDS_MAX, "the move")
            api.delete(clone)
            api.call("DELETE", f"/snapshots/{snapshot}")
            for node in cluster.storage_nodes()[:2]:
                with api.attached(volume) as relay:
                    blocks.write(relay, blocks.runs(20, 32))
                    blocks.fill(relay)
                cluster.kill(node)
                cluster.up()
            # Every deleted byte has been due for reclaim, and only those of the backup are left.
            wait_for(lambda: is_all_held(cluster, SIZE + 2 * MIB), SLOW_SECONDS_MAX, "newer data to be reclaimed", lambda: space(cluster))
            held = space(cluster)

            restore(cluster, shutil.copy(file, world.folder))
            assert cluster.admin("metadata", "check")["lost"] == 0
            for key in ("key", "moved"):
                assert cluster.boto().get_object(Bucket="objects", Key=key)["Body"].read() == b"1" * MIB
            api = Volumes(cluster)
            for wanted, found in ((at_backup, volume), (of_clone, clone), (of_snapshot, api.create(1, snapshot_id=snapshot))):
                with api.attached(found) as relay:
                    wanted.verify(relay)
            schedule.resume()
            cluster.admin("metadata", "accept")
            schedule.wait_next()
            cluster.wait_well(SECONDS_MAX)
        return held

    return case


def manual(world):
    """Without a schedule, a manual backup keeps the blocks of volumes for the reclaim delay, and nothing that was written later."""
    with world.cluster("manual") as cluster:
        api, blocks = Volumes(cluster), Blocks(SIZE)
        volume = api.create(1)
        with api.attached(volume) as relay:
            blocks.fill(relay)
        file, at_backup = backup(cluster, world.folder / "backups"), blocks.copy()
        with api.attached(volume) as relay:
            for _ in range(3):
                blocks.fill(relay)
        wait_for(lambda: counted(cluster, "freed") >= 3 * SIZE and space(cluster)["deleted"] <= SIZE, SECONDS_MAX, "reclaim", lambda: space(cluster))
        restore(cluster, file)
        with Volumes(cluster).attached(volume) as relay:
            at_backup.verify(relay)
    return {}


def bounded(world):
    """A volume is overwritten without a pause while backups run: each time they fail, they keep at most two versions of it."""
    schedule, seen = Schedule(world), []
    with schedule.settings(), world.cluster("bounded") as cluster:
        # Backups also keep what is overwritten during one pass of maintenance. With one write in flight, an overwrite takes 16 commits
        # in a row, so a busy computer slows the writer as much as the pass.
        api, size = Volumes(cluster), 2 * SIZE
        blocks = Blocks(size)
        with api.attached(api.create(1)) as relay:
            for _ in range(2):
                before, rounds = set(schedule.folder.glob("*.halo")), 0
                while rounds < 3 or len(set(schedule.folder.glob("*.halo")) - before) < 2:
                    blocks.fill(relay, in_flight=1)
                    rounds += 1
                schedule.stop()
                for _ in range(3):
                    blocks.fill(relay)
                wait_for(lambda: is_all_held(cluster, size), SECONDS_MAX, "newer data to be reclaimed", lambda: space(cluster))
                seen.append({"overwrites": rounds + 3, "versions held": space(cluster)["deleted"] / size})
                schedule.resume()
                wait_for(lambda: space(cluster) == {"deleted": 0, "held": 0}, SECONDS_MAX, "a backup to free it", lambda: space(cluster))
            blocks.verify(relay)
    return {"rounds": seen}


def trimmed(nodes):
    def case(world):
        """A volume fills every disk. Trimming three quarters of every 128 KiB makes room again, although a backup names all of it."""
        schedule = Schedule(world)
        with schedule.settings(interval_s=1200), small_cluster(world, "trimmed", nodes) as cluster:
            api = Volumes(cluster)
            with api.attached(api.create(1)) as relay:
                blocks = fill_cluster(relay)
                blocks.trim(relay, blocks.runs(24, 32))
                wait_for(lambda: max(fills(cluster)) < 0.6, SLOW_SECONDS_MAX, "the disks to empty", lambda: (fills(cluster), space(cluster)))
                blocks.write(relay, blocks.runs(16, 256))
                blocks.verify(relay)
            cluster.wait_well(SECONDS_MAX)
            assert cluster.status()["metadata_backup"]["protection"] == "held"
            return {"MiB written": len(blocks.stamps) * BLOCK // MIB, "fills": fills(cluster)}

    return case


def released(world):
    """The disks are full and backups fail: the status warns, and only then is the backup's data reclaimed. The next backup ends that."""
    schedule = Schedule(world)
    with schedule.settings(), small_cluster(world, "released", 3) as cluster:
        api = Volumes(cluster)
        with api.attached(api.create(1)) as relay:
            blocks = fill_cluster(relay)
            schedule.wait_next()
            schedule.stop()
            blocks.trim(relay, blocks.runs(MIB // BLOCK, 2 * MIB // BLOCK))
            wait_for(lambda: "backup_at_risk" in cluster.problems(), SLOW_SECONDS_MAX, "the warning", cluster.problems)
            assert "will no longer cover blocks of volumes" in cluster.problems()["backup_at_risk"]
            assert space(cluster)["held"] > 0 and min(fills(cluster)) > 0.8
            assert "\nhalo_metadata_backup_unprotected 1\n" in metrics(cluster)
            wait_for(lambda: max(fills(cluster)) < 0.7, SLOW_SECONDS_MAX, "the disks to empty", lambda: (fills(cluster), cluster.problems()))
            assert "no longer covers blocks of volumes" in cluster.problems()["backup_unprotected"]
            blocks.write(relay, blocks.runs(16, 256))
            blocks.verify(relay)
        schedule.resume()
        cluster.wait_well(SECONDS_MAX)
    return {}


@contextlib.contextmanager
def small_cluster(world, name, nodes):
    """Each node has a small file system for its objects."""
    mounts.needed()
    with contextlib.ExitStack() as stack:
        for node in range(1, nodes + 1):
            stack.enter_context(mounts.Tmpfs(world.data(name) / f"node-{node}" / "device-0", 200))
        yield stack.enter_context(world.cluster(name, nodes=nodes))


def fill_cluster(relay):
    """Writes until the server closes the connection, and returns what was written before the request that found no room."""
    blocks, step = Blocks(1024 * MIB), MIB // BLOCK
    for first in range(0, len(blocks.stamps), step):
        try:
            blocks.write(relay, [(first, step)])
        except ConnectionError:
            relay.wait_problem("is full")
            del blocks.stamps[first:]
            return blocks
    raise AssertionError("the cluster took all of the volume")


def take_snapshot(api, volume):
    snapshot = api.call("POST", "/snapshots", {"snapshot": {"volume_id": volume}})["snapshot"]["id"]
    api.wait(f"/snapshots/{snapshot}", "available")
    return snapshot


def space(cluster):
    """Deleted bytes, and those of them that only scheduled backups keep."""
    status = cluster.admin_loose("status")
    return {"deleted": status.get("deleted_bytes"), "held": (status.get("metadata_backup") or {}).get("held_bytes", 0) // COPIES}


def is_all_held(cluster, least):
    """A volume's version may have garbage that repacking has not freed yet, up to its own size."""
    now = space(cluster)
    return least <= now["held"] == now["deleted"] <= 2 * least


def counted(cluster, what):
    return sum(map(int, re.findall(rf"^halo_volume_{what}_bytes_total (\d+)$", metrics(cluster), re.MULTILINE)))


def fills(cluster):
    return [round(device["used_bytes"] / device["capacity_bytes"], 2) for device in cluster.admin_loose("status")["devices"]]
