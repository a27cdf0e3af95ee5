"""An ETag that is no MD5, an import across a restore, a remote that refuses HEAD, and the events of a deleted bucket."""

import shutil

from kit.clock import faked_clock
from kit.minio import Minio
from kit.sites import FUTURE, add_remote, admin, history, notify, queues, rule, set_rules, wait_drained, wait_warning
from servers import Link, Webhook

BODY = b"content"


def run(world):
    with Minio(world.folder) as minio, Link.running(minio.endpoint) as link, world.cluster("new", nodes=1) as cluster:
        for bucket in ("data", "back"):
            minio.s3.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
        add_remote(cluster, "minio", minio, url=link.url)
        restored_import(cluster, minio, link)
        way_back(cluster, minio, link)
    deleted_bucket(world)
    return {}


def restored_import(cluster, minio, link):
    etag = minio.s3.put_object(Bucket="data", Key="odd", Body=BODY.upper())["ETag"]
    link.fault = lambda _, body: body.replace(BODY.upper(), BODY)
    start = ("import", "start", "minio", "data", "--wait")
    admin(cluster, *start)
    admin(cluster, *start)
    cluster.admin("metadata", "backup", "--to", backups := cluster.data.parent / "backups")
    minio.s3.put_object(Bucket="data", Key="late", Body=b"x")
    admin(cluster, *start)
    cluster.down()
    shutil.rmtree(cluster.data / "node-1/metadata")
    cluster.admin("metadata", "restore", "--from", next(backups.iterdir()), "--config", cluster.data / "node-1/node.toml")
    cluster.up()
    assert "was restored" in cluster.admin_refused("import", "finish")
    cluster.admin("metadata", "admit", "--all")
    assert admin(cluster, *start)["buckets"]["data"]["progress"]["copied"] == 1
    admin(cluster, "import", "verify", "--bytes")
    admin(cluster, "import", "finish")
    assert cluster.boto().head_object(Bucket="data", Key="odd")["ETag"] == etag


def way_back(cluster, minio, link):
    s3 = cluster.boto()
    set_rules(s3, "data", rule("minio/back", ExistingObjectReplication={"Status": "Enabled"}))
    admin(cluster, "replication", "status", "--wait")
    assert minio.s3.get_object(Bucket="back", Key="odd")["Body"].read() == BODY

    link.fault = lambda path, body: 403 if "versionId=" in path else body
    s3.put_object(Bucket="data", Key="locked", Body=b"x", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=FUTURE)
    assert "does not show" in admin(cluster, "replication", "status", "--wait", code=1)["queues"][0]["failure"]
    assert [entry[0] for entry in history(minio.s3, "back")].count("locked") == 1


def deleted_bucket(world):
    with faked_clock(world.folder) as set_clock, world.cluster("events", nodes=1) as cluster, Webhook.running("fail") as hook:
        cluster.admin("target", "add", "hook", hook.url, "--project", "default")
        s3 = cluster.boto()
        s3.create_bucket(Bucket="gone")
        notify(s3, "gone", "hook")
        s3.put_object(Bucket="gone", Key="a", Body=b"x")
        s3.delete_object(Bucket="gone", Key="a")
        s3.delete_bucket(Bucket="gone")
        wait_warning(cluster, "500")
        assert queues(cluster, "target")[0]["backlog"] == 2
        set_clock(25 * 3600)
        wait_drained(cluster, kind="target")
