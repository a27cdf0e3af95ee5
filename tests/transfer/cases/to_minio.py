"""Replication to a real MinIO, which gives versions their own ids and dates."""

from kit.minio import Minio
from kit.sites import add_remote, admin, change_details, described, every_kind, history, rule, set_rules, wait_drained, wait_warning


def contents(s3):
    # MinIO has no versions of folders, and its own ETags for encrypted objects.
    entries = [entry for entry in history(s3, "data") if entry[0] != "folder/"]
    return [(key, kind == "Version" and described(s3, "data", key, version) | {"ETag": None}) for key, kind, version, *_ in entries]


def run(world):
    with Minio(world.folder) as minio, world.cluster("source") as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
        add_remote(cluster, "minio", minio)
        s3.put_object(Bucket="data", Key="versions", Body=b"before the rule")
        set_rules(s3, "data", rule("minio/data", ExistingObjectReplication={"Status": "Enabled"}))
        wait_warning(cluster, "NoSuchBucket")
        every_kind(s3, "data")
        minio.s3.create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
        wait_drained(cluster)
        change_details(s3, "data")
        cluster.admin("replication", "fill", "data")
        admin(cluster, "replication", "status", "--wait")
        for ours, theirs in zip(contents(s3), contents(minio.s3), strict=True):
            assert ours == theirs, (ours, theirs)

        oldest = [entry for entry in history(minio.s3, "data") if entry[0] == "versions"][-1]
        minio.s3.delete_object(Bucket="data", Key="versions", VersionId=oldest[2])
        cluster.admin("replication", "fill", "data")
        wait_drained(cluster)
        assert all(version in contents(minio.s3) for version in contents(s3) if version[0] == "versions")
        assert minio.s3.head_object(Bucket="data", Key="versions")["ContentLength"] == 2 << 20, "an older version became current"

        s3.put_object(Bucket="data", Key="/report", Body=b"MinIO would drop the slash")
        assert admin(cluster, "replication", "status", "--wait", code=1)["queues"][0]["failed"] == 1
        assert minio.s3.get_object(Bucket="data", Key="report")["Body"].read() == b"content"
    return {}
