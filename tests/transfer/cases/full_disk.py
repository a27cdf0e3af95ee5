"""A full cluster keeps deleting and reporting it. Replicas for it, and its import, wait until there is space."""

import shutil
from contextlib import ExitStack

from botocore.exceptions import ClientError
from kit import apart
from kit.cluster import ONCE
from kit.runner import Skipped
from kit.sites import SECONDS_MAX, add_remote, admin, assert_same, notify, replicate, wait_drained, wait_warning
from kit.waiting import wait_for
from servers import Webhook


def is_full(s3):
    try:
        s3.put_object(Bucket="old", Key="probe", Body=b"x")
    except ClientError:
        return True
    return False


def run(world):
    if not apart.possible():
        raise Skipped("it mounts a file system, which needs root")
    (disk := world.data("full")).mkdir()
    apart.command("mount", "-t", "tmpfs", "-o", "size=2g", "tmpfs", disk)
    with ExitStack() as stack:
        stack.callback(apart.command, "umount", "--lazy", disk)
        full, other = (stack.enter_context(world.cluster(name, nodes=1)) for name in ("full", "other"))
        hook, s3, theirs = stack.enter_context(Webhook.running()), full.boto(retries=ONCE), other.boto()
        for client, bucket in ((s3, "data"), (theirs, "data"), (theirs, "imported")):
            client.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
        replicate(other, full, "data")
        add_remote(full, "other", other)
        admin(full, "import", "start", "other", "imported", "--wait")
        s3.create_bucket(Bucket="old")
        s3.put_object(Bucket="old", Key="large", Body=b"x")
        full.admin("target", "add", "hook", hook.url, "--project", "default")
        notify(s3, "old", "hook", events=["s3:ObjectRemoved:*"])

        apart.command("fallocate", "--length", str(shutil.disk_usage(disk).free - (40 << 20)), disk / "filler")
        wait_for(lambda: is_full(s3), SECONDS_MAX, "writes to be refused")
        s3.delete_object(Bucket="old", Key="large")
        wait_drained(full, kind="target")
        assert [record["s3"]["object"]["key"] for record in hook.records] == ["large"]
        for bucket in ("data", "imported"):
            theirs.put_object(Bucket=bucket, Key="waits", Body=bytes(10_000))
        admin(full, "import", "start", "other", "imported")
        wait_warning(full, "the import of imported")
        wait_warning(other, "have waited")

        (disk / "filler").unlink()
        admin(full, "import", "status", "--wait")
        wait_drained(other)
        for bucket in ("data", "imported"):
            assert_same(theirs, s3, bucket)
    return {}
