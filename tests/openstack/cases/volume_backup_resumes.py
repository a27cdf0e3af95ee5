"""A backup of several indexes continues from its recorded progress after all nodes were killed."""

import shutil

from kit.block_checker import MIB, Blocks
from kit.cluster import Cluster
from kit.minio import Minio
from kit.volume_backups import SECONDS_MAX, Backups, objects
from kit.waiting import wait_for

PARTS, INDEX_PARTS = 160, 64


def run(shared):
    (folder := shared.data.parent / "volume-backup-resumes").mkdir()
    with Minio(folder) as minio, Cluster(shared.halo, folder / "cluster", nodes=1) as cluster:
        api, blocks = Backups(cluster), Blocks(PARTS * 4 * MIB)
        minio.s3.create_bucket(Bucket="remote")
        minio.s3.put_bucket_versioning(Bucket="remote", VersioningConfiguration={"Status": "Enabled"})
        api.add_remote(minio)
        api.add_location("remote", "--remote", "minio")
        backup = api.begin(api.filled(blocks))
        wait_for(lambda: api.get(f"/backups/{backup}")["backup"]["object_count"], SECONDS_MAX, "the first index")
        cluster.kill(1)
        was_complete = bool(objects(minio.s3, "remote", "backups/"))
        cluster.up()
        assert api.ended("backup", backup)["object_count"] == PARTS
        repeated = sum(not version["IsLatest"] for version in minio.s3.list_object_versions(Bucket="remote")["Versions"])
        assert repeated < INDEX_PARTS, repeated
        api.verify_backup(backup, blocks)
    shutil.rmtree(folder)
    return {"objects sent twice": repeated, "complete before the kill": was_complete}
