"""Volumes after a restore of the metadata."""

import shutil
import subprocess

from cases.backups import backup, metrics, restore
from kit.runner import Skipped
from kit.volumes import SECONDS_MAX, Volumes
from kit.waiting import wait_for

MIB = 1 << 20


def restored(world):
    """Overwritten blocks are reclaimed within seconds. After a restore their volume is listed as damaged and fails to read them."""
    if not shutil.which("qemu-io"):
        raise Skipped("qemu-io is not installed")
    with world.cluster("volume-restored") as cluster:
        api = Volumes(cluster)
        kept, overwritten = api.create(1), api.create(1)
        for volume in (kept, overwritten):
            qemu_io(api, volume, "write -P 1 0 8M", "write -P 2 8M 1M")
        s3 = cluster.boto()
        s3.create_bucket(Bucket="objects")
        s3.put_object(Bucket="objects", Key="key", Body=b"x" * MIB)
        file = backup(cluster, world.folder / "backups")
        s3.delete_object(Bucket="objects", Key="key")
        qemu_io(api, overwritten, "write -P 3 0 8M")
        wait_for(lambda: f"\nhalo_volume_freed_bytes_total {8 * MIB}\n" in metrics(cluster), SECONDS_MAX, "the overwritten blocks to be deleted")
        wait_for(lambda: cluster.status()["deleted_bytes"] == MIB, SECONDS_MAX, "only the S3 object to await reclaim", cluster.status)
        assert damaged(cluster) == set()

        restore(cluster, file)
        assert cluster.admin_loose("metadata", "check")["lost"] > 0
        assert damaged(cluster) == {overwritten}
        assert cluster.boto().get_object(Bucket="objects", Key="key")["Body"].read() == b"x" * MIB
        api = Volumes(cluster)
        qemu_io(api, kept, "read -P 1 0 8M", "read -P 2 8M 1M")
        assert "Input/output error" in qemu_io(api, overwritten, "read 0 4k", status=1)
        qemu_io(api, overwritten, "read -P 2 8M 1M", "write -P 4 0 8M", "read -P 4 0 8M")
        assert damaged(cluster) == set()
        wait_for(lambda: cluster.admin_loose("status").get("lost_chunks") == 0, SECONDS_MAX, "the lost objects to be deleted", cluster.problems)
    return {}


def damaged(cluster):
    return {volume["id"] for volume in cluster.admin("volume", "list") if volume["damaged"]}


def qemu_io(api, volume, *commands, status=0):
    with api.attached(volume) as relay:
        words = ["qemu-io", "-f", "raw", *(f"--cmd={command}" for command in commands), relay.uri]
        done = subprocess.run(words, capture_output=True, text=True, timeout=SECONDS_MAX)
    assert done.returncode == status, done
    return done.stdout
