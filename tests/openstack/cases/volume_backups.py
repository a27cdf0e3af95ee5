"""Backups with the `openstack` client, to MinIO and to the cluster's own bucket. They outlive the cluster."""

import shutil

from kit.apart import command
from kit.block_checker import MIB, Blocks, content
from kit.cluster import Cluster
from kit.minio import Minio
from kit.openstack_client import by_clouds, shell
from kit.volume_backups import SECONDS_MAX, Backups, new_key, objects, offline
from kit.waiting import wait_for

SIZE = 9 * MIB
VAULT = ("--remote", "minio", "--folder", "site/a")
SOURCE = "s3://vault/site/a"


def run(shared):
    (folder := shared.data.parent / "volume-backups").mkdir()
    key = new_key(folder / "key")
    with Minio(folder) as minio:
        minio.s3.create_bucket(Bucket="remote")
        minio.s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
        with Cluster(shared.halo, folder / "first") as cluster:
            api = Backups(cluster)
            api.add_remote(minio)
            api.add_local_location()
            api.add_location("remote", "--remote", "minio")
            api.add_location("vault", *VAULT, *key, "--lock-days", 1)
            assert key[1].read_text().strip() not in str(cluster.admin("backup-location", "list"))
            # Its second run comes while the other steps work.
            scheduled = start_schedule(api)
            chain(api, "local", cluster.boto())
            chain(api, "remote", minio.s3)
            backups = locked(api, minio.s3)
            record = client(api)(f"record export {backups[-1][0]}")
            finish_schedule(api, *scheduled)
        export(shared.halo, minio, key, *backups[-1])
        with Cluster(shared.halo, folder / "second", nodes=1) as cluster:
            on_new_cluster(Backups(cluster), minio, key, record, backups)
    shutil.rmtree(folder)


def client(api):
    return lambda words, **how: shell(by_clouds(api.info))("volume", "backup", *words.split(), **how)


def chain(api, location, s3):
    backup, blocks = client(api), Blocks(SIZE)
    volume, before = api.filled(blocks), blocks.copy()
    full = api.ended("backup", backup(f"create --container {location} --name full {volume}")["id"])
    with api.attached(volume) as relay:
        blocks.write(relay, blocks.runs(1, 100))
        blocks.trim(relay, [(250, 300)])
        second, after = backup(f"create --container {location} --incremental --force {volume}")["id"], blocks.copy()
        blocks.fill(relay)
    shown = api.ended("backup", second)
    assert (full["is_incremental"], shown["is_incremental"], shown["container"]) == (False, True, location), shown
    assert 0 < int(shown["metadata"]["halo:bytes"]) < 0.05 * int(full["metadata"]["halo:bytes"]), (shown, full)
    api.verify(backup(f"restore full from-{location}")["volume_id"], before)

    backup("delete full", plain=True)
    api.wait_deleted(full["id"])
    backup(f"restore --force {second} {volume}")
    api.verify(volume, after)
    api.delete(volume)
    api.verify(api.create(2, backup_id=second), after)
    api.call("DELETE", f"/backups/{second}")
    api.wait_deleted(second)
    left = [name for name in objects(s3, location) if full["id"] in name or second in name]
    assert not left, left


def locked(api, s3):
    """Returns a full and an incremental backup with their content. All their objects end up behind delete markers."""
    blocks = Blocks(MIB)
    volume = api.filled(blocks)
    backups = [(api.back_up(volume, container="vault", name="confidential"), blocks.copy())]
    with api.attached(volume) as relay:
        blocks.write(relay, blocks.runs(1, 10))
        blocks.trim(relay, [(30, 50)])
    backups.append((api.back_up(volume, container="vault", incremental=True), blocks))
    assert "locked until" in client(api)("delete confidential", plain=True, fails=True)
    for name in objects(s3, "vault"):
        stored = s3.get_object(Bucket="vault", Key=name)
        body = stored["Body"].read()
        assert stored["ObjectLockMode"] == "COMPLIANCE" and b"confidential" not in body and content(blocks.stamps[1])[:32] not in body, name
        s3.delete_object(Bucket="vault", Key=name)
    return backups


def export(halo, minio, key, backup, blocks):
    with (expected := minio.folder / "expected").open("wb") as file:
        file.writelines(map(content, blocks.stamps))
        file.truncate(1 << 30)
    assert backup in offline(halo, vars(minio), "backups", SOURCE, *key)
    offline(halo, vars(minio), "verify", SOURCE, backup, *key)
    for wrong in ((), new_key(minio.folder / "wrong-key")):
        assert "key is wrong" in offline(halo, vars(minio), "verify", SOURCE, backup, *wrong, fails=True)
    for kind in ("raw", "qcow2"):
        offline(halo, vars(minio), "export", SOURCE, backup, minio.folder / kind, "--format", kind, *key)
        assert command("qemu-img", "compare", "-f", "raw", "-F", kind, expected, minio.folder / kind) == "Images are identical.\n"
    command("qemu-img", "check", minio.folder / "qcow2")


def on_new_cluster(api, minio, key, record, backups):
    (full, _), (incremental, _) = backups
    api.add_remote(minio)
    wrong = new_key(minio.folder / "wrong-key")
    assert "key is wrong" in api.cluster.admin_refused("backup-location", "add", "vault", "--bucket", "vault", *VAULT, *wrong)
    api.add_location("vault", *VAULT, *key, "--read-only")
    assert client(api)(f"record import {record['backup_service']} {record['backup_url']}")["id"] == incremental
    report = api.cluster.admin("backup-location", "import", "vault", "--project", api.info["project"])
    assert (report["imported"], report["known"]) == ([full], 1), report
    assert {row["ID"]: row["Incremental"] for row in client(api)("list --long")} == {full: False, incremental: True}
    for backup, blocks in backups:
        api.verify_backup(backup, blocks)


def only_backup(api, volume, but=None):
    """Waits until the volume has exactly one."""

    def found():
        listed = api.call("GET", f"/backups/detail?volume_id={volume}")["backups"]
        return len(listed) == 1 and listed[0]["id"] != but and listed[0]["id"]

    return api.ended("backup", wait_for(found, SECONDS_MAX, "a scheduled backup", lambda: api.call("GET", "/backup-schedules")))


def start_schedule(api):
    volume = api.filled(blocks := Blocks(MIB))
    api.command("schedule", "set", "--volume", volume, "--every", "1m", "--keep", 1)
    return volume, blocks, only_backup(api, volume)["id"]


def finish_schedule(api, volume, blocks, first):
    newest = only_backup(api, volume, but=first)
    assert volume in str(api.command("schedule", "list"))
    api.command("schedule", "remove", "--volume", volume)
    assert newest["is_incremental"] and not api.call("GET", "/backup-schedules")["backup_schedules"], newest
    api.verify_backup(newest["id"], blocks)
