"""Backups with wrong targets, damaged objects, a failing remote, and a restore of the metadata."""

import shutil

from kit.block_checker import MIB, Blocks
from kit.cluster import Cluster, variables
from kit.keystone import Keystone
from kit.minio import Minio
from kit.volume_backups import Backups, objects, offline
from kit.volumes import VERSION

FORMAT_OFFSET = 7


def run(shared):
    (folder := shared.data.parent / "volume-backup-faults").mkdir()
    # Restored metadata must find the blocks that it names.
    with Minio(folder) as minio, variables({"HALO_STORAGE__RECLAIM_DELAY_S": "3600"}), Cluster(shared.halo, folder / "cluster", nodes=1) as cluster:
        api = Backups(cluster)
        api.add_remote(minio)
        for name in ("remote", "failing"):
            minio.s3.create_bucket(Bucket=name)
            api.add_location(name, "--remote", "minio")
        wrong_requests(api)
        for step in (damaged_objects, failing_remote, restored_metadata):
            blocks = Blocks(MIB)
            step(api, minio, api.filled(blocks), blocks)
    shutil.rmtree(folder)


def refused(api, expected, words, method, path, body=None):
    status, _, document = api.ask(method, path, body, api.token, VERSION)
    assert status == expected and words in str(document), (method, path, body, status, document)


def wrong_requests(api):
    volume, keystone, password = api.create(2), Keystone(api.info), "the password of other"
    token = keystone.login("other", password, keystone.tenant(api.token, "other", password)[0])[1]

    def create(status, words, **fields):
        refused(api, status, words, "POST", "/backups", {"backup": {"volume_id": volume, **fields}})

    create(400, "No backups available", incremental=True)
    create(400, "backup location", container="nowhere")
    path = f"/backups/{api.back_up(volume)}/restore"
    refused(api, 400, "too small", "POST", path, {"restore": {"volume_id": api.create(1)}})
    with api.attached(volume):
        create(400, "in-use")
        refused(api, 400, "in-use", "POST", path, {"restore": {"volume_id": volume}})

    other = Backups(api.cluster)
    other.token, other.url = token, api.url.rsplit("/", 1)[0]
    theirs = {"restore": {"volume_id": other.create(2)}}
    refused(api, 400, "another project", "POST", path, theirs)
    refused(other, 404, "Backup", "POST", path, theirs)
    assert "has backups" in api.cluster.admin_refused("backup-location", "remove", "remote")

    quota = f"/os-quota-sets/{api.info['project']}"
    api.call("PUT", quota, {"quota_set": {"backups": 1}})
    create(413, "BackupLimitExceeded")
    api.call("PUT", quota, {"quota_set": {"backups": 100}})


def damaged_objects(api, minio, volume, blocks):
    other, backup = api.back_up(volume), api.back_up(volume)
    foreign, part = ({"Bucket": "remote", "Key": objects(minio.s3, "remote", f"data/{volume}/{each}/")[0]} for each in (other, backup))
    intact, file = minio.s3.get_object(**part)["Body"].read(), minio.folder / "exported"
    with api.attached(volume) as relay:
        blocks.fill(relay)
    for words, body in (
        ("is damaged", intact[:-1] + bytes([intact[-1] ^ 1])),
        ("another backup", minio.s3.get_object(**foreign)["Body"].read()),
        ("newer release", intact[:FORMAT_OFFSET] + b"\xff" + intact[FORMAT_OFFSET + 1 :]),
        ("is missing", None),
    ):
        if body:
            minio.s3.put_object(**part, Body=body)
        else:
            minio.s3.delete_object(**part)
        new = api.restore(backup, "error")
        for failed in (new, api.restore(backup, "error_restoring", volume_id=volume)):
            assert words in (message := api.call("GET", f"/messages/{failed}")["message"]["user_message"]), message
        api.delete(new)
        said = offline(api.cluster.halo, vars(minio), "export", "s3://remote", backup, file, "--format", "raw", fails=True)
        assert words in said and not file.exists(), said
    api.call("POST", f"/volumes/{volume}/action", {"os-reset_status": {"status": "available"}})
    api.verify(volume, blocks)
    # The next backup must not depend on the missing object.
    api.verify_backup(api.back_up(volume, incremental=True), blocks)
    api.ended("backup", backup, "error")


def failing_remote(api, minio, volume, blocks):
    def fails(words):
        failed = api.ended("backup", api.begin(volume, container="failing"), "error")
        assert words in failed["fail_reason"].lower(), failed
        refused(api, 400, "Invalid backup", "POST", f"/backups/{failed['id']}/restore", {"restore": {}})
        api.call("DELETE", f"/backups/{failed['id']}")
        api.wait_deleted(failed["id"])

    minio.mc("quota", "set", "minio/failing", "--size", "64KiB")
    fails("quota")
    minio.mc("rb", "--force", "minio/failing")
    fails("bucket")

    minio.process.kill()
    backup = api.begin(volume)
    refused(api, 400, "being backed up", "DELETE", f"/volumes/{volume}")
    refused(api, 400, "creating", "DELETE", f"/backups/{backup}")
    api.call("DELETE", f"/volumes/{volume}?force=true")
    minio.restart()
    api.verify_backup(api.ended("backup", backup)["id"], blocks)


def restored_metadata(api, minio, volume, blocks):
    """The restored records have one backup as unfinished, and lack another. The volume goes back, and so must its next backup."""
    cluster, changed = api.cluster, blocks.copy()
    minio.process.kill()
    unfinished = api.begin(volume)
    cluster.admin("metadata", "backup", "--to", minio.folder / "metadata")
    minio.restart()
    api.ended("backup", unfinished)
    with api.attached(volume) as relay:
        changed.write(relay, changed.runs(1, 10))
    forgotten = api.back_up(volume, incremental=True)

    cluster.down()
    shutil.rmtree(cluster.data / "node-1/metadata")
    cluster.admin("metadata", "restore", "--from", *(minio.folder / "metadata").iterdir(), "--config", cluster.data / "node-1/node.toml")
    cluster.up()
    api.verify_backup(api.ended("backup", unfinished)["id"], blocks)
    assert cluster.admin("backup-location", "import", "remote", "--own")["imported"] == [forgotten]
    with api.attached(volume) as relay:
        blocks.write(relay, blocks.runs(1, 7))
    newest = api.back_up(volume, incremental=True)
    api.call("DELETE", f"/backups/{unfinished}")
    api.wait_deleted(unfinished)
    api.verify_backup(forgotten, changed)
    api.verify_backup(newest, blocks)
