"""The bucket settings that release 0.2 does not know, before and after `halo admin upgrade finish`. A new one joins `FEATURES`."""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError
from kit.cluster import ONCE, SEPARATE, Cluster
from kit.load import Load
from kit.locks import expire_after, refused, retain_for_a_day, versions
from kit.runner import Figures, OwnClusters, Skipped
from kit.waiting import kill

from cases.backups import backup, restore
from cases.versions import segments, server

SECONDS_MAX = 120
#: How long release 0.2 serves. A cluster that is upgraded in its first seconds still counts as new, and does not wait.
LOAD_SECONDS = 8
#: One is stored in the metadata, and one on the devices.
BODIES = {"small": b"plain text " * 10, "large": b"plain text " * 20_000}
BLOCK = dict.fromkeys(("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), True)


@dataclass(frozen=True)
class Feature:
    """A setting, with a versioned bucket of its own."""

    bucket: str
    enable: Callable[[Any, str], None]
    #: The field that GetObject returns for every version written under the setting.
    field: str


def encrypt(s3: Any, bucket: str) -> None:
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})


def deny_deletes(s3: Any, bucket: str) -> None:
    statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))


FEATURES = (
    Feature("encrypted", encrypt, "ServerSideEncryption"),
    Feature("locked", retain_for_a_day, "ObjectLockRetainUntilDate"),
    Feature("ageing", lambda s3, bucket: expire_after(s3, bucket, 30), "Expiration"),
)


def waits(world: OwnClusters) -> Figures:
    """Until the upgrade is finished, new settings are refused, and release 0.2 runs on the data and restores the backups."""
    with upgraded(world) as (cluster, old):
        s3 = cluster.boto()
        said = refused("NotImplemented", s3.create_bucket, Bucket="early", ObjectLockEnabledForBucket=True)
        refused("404", s3.head_bucket, Bucket="early")
        for feature in FEATURES:
            assert "halo admin upgrade finish" in refused("NotImplemented", feature.enable, s3=s3, bucket=feature.bucket)
        assert "halo admin upgrade finish" in refused("NotImplemented", deny_deletes, s3=s3, bucket="ageing")
        s3.put_public_access_block(Bucket="ageing", PublicAccessBlockConfiguration=BLOCK)
        write(s3)
        file = backup(cluster, world.folder / "backups")
        replace(cluster, cluster.process(node=3), old)
        too_early = cluster.admin_refused("upgrade", "finish")
        restart(cluster, old)
        assert cluster.boto().get_public_access_block(Bucket="ageing")["PublicAccessBlockConfiguration"] == BLOCK
        check(cluster.boto(), enabled=False)
        restore(cluster, file)
        check(cluster.boto(), enabled=False)
    return {"the refusal": said, "with an old node": too_early}


def old_proxy(world: OwnClusters) -> Figures:
    """A proxy of release 0.2 may fail, but it skips no setting, serves no wrong bytes and deletes no locked version."""
    with upgraded(world) as (cluster, old):
        finish(cluster)
        locked = versions(cluster.boto(), "locked")
        replace(cluster, cluster.process(role="proxy"), old)
        s3, outcomes = cluster.boto(retries=ONCE), {}
        refused("NotImplemented", retain_for_a_day, s3=s3, bucket="locked")
        for feature in FEATURES:
            for key in BODIES:
                for request in (get, copy, put, multipart):
                    label = f"{feature.bucket}/{key} {request.__name__}"
                    try:
                        request(s3, feature.bucket, key)
                        outcomes[label] = "ok"
                    except ClientError as error:
                        outcomes[label] = error.response["Error"]["Code"]
        assert outcomes["ageing/large put"] == "ok", outcomes
        assert all(outcome != "ok" for label, outcome in outcomes.items() if label.startswith("encrypted/")), outcomes
        with contextlib.suppress(ClientError):
            s3.put_bucket_versioning(Bucket="locked", VersioningConfiguration={"Status": "Suspended"})
        for version in locked:
            with contextlib.suppress(ClientError):
                s3.delete_object(Bucket="locked", **version)

        replace(cluster, cluster.process(role="proxy"), cluster.halo)
        s3 = cluster.boto()
        assert all(version in versions(s3, "locked") for version in locked)
        assert s3.get_bucket_versioning(Bucket="locked")["Status"] == "Enabled"
        check(s3, enabled=True)
    return outcomes


def finished(world: OwnClusters) -> Figures:
    """After the upgrade is finished, release 0.2 refuses the stores and their backup, and changes no data."""
    with upgraded(world) as (cluster, old):
        finish(cluster)
        file = backup(cluster, world.folder / "backups")
        cluster.wait_healed(SECONDS_MAX)
        cluster.down()
        before = segments(cluster)
        for node in cluster.storage_nodes():
            said = refusal(server(cluster, old, node))
        assert segments(cluster) == before, "it has changed a disk"
        cluster.up()
        cluster.wait_well(SECONDS_MAX)
        check(cluster.boto(), enabled=True)

        cluster.down()
        folder = cluster.data / "node-1"
        shutil.rmtree(folder / "metadata")
        of_backup = refusal([old, "admin", "metadata", "restore", "--from", file, "--config", folder / "node.toml", *cluster.place])
        (folder / "metadata").mkdir(exist_ok=True)
        restore(cluster, file)
        check(cluster.boto(), enabled=True)
    return {"of the store": said, "of the backup": of_backup}


@contextlib.contextmanager
def upgraded(world: OwnClusters) -> Iterator[tuple[Cluster, str]]:
    """A cluster that release 0.2 founded and this one runs, and the program of 0.2."""
    old = release(world, "0.2")
    with world.cluster("upgrade", halo=old, extra=SEPARATE) as cluster:
        s3 = cluster.boto()
        for feature in FEATURES:
            s3.create_bucket(Bucket=feature.bucket)
            s3.put_bucket_versioning(Bucket=feature.bucket, VersioningConfiguration={"Status": "Enabled"})
        with Load(cluster, world.folder / "load") as load:
            load.run(LOAD_SECONDS)
        restart(cluster, str(world.halo))
        load.verify()
        yield cluster, str(old)


def release(world: OwnClusters, name: str) -> Path:
    """The program of an earlier release."""
    for halo in world.options.previous:
        if f" {name}." in subprocess.check_output([halo, "--version"], text=True):
            return halo
    raise Skipped(f"release {name} is not given (`cargo xtask faults --full` builds it, --previous names it)")


def restart(cluster: Cluster, halo: str) -> None:
    cluster.down()
    cluster.halo = halo
    cluster.up()


def replace(cluster: Cluster, pid: int, halo: str) -> None:
    """Restarts one process with another program."""
    kill(pid)
    cluster.info = Cluster(halo, cluster.data, extra=SEPARATE).up()


def finish(cluster: Cluster) -> None:
    """Finishes the upgrade, and uses every feature."""
    cluster.admin("upgrade", "finish")
    cluster.admin("keys", "backup", "--to", cluster.data.with_name("keys"))
    s3 = cluster.boto()
    for feature in FEATURES:
        feature.enable(s3, feature.bucket)
    write(s3)


def refusal(command: list[Any]) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=SECONDS_MAX)
    said = done.stderr.strip().rsplit("\n", 1)[-1]
    assert done.returncode == 1 and "newer release" in said, done
    return said


def write(s3: Any) -> None:
    for feature in FEATURES:
        for key in BODIES:
            put(s3, feature.bucket, key)


def check(s3: Any, enabled: bool) -> None:
    """Every key is there, has its bytes, and shows its bucket's setting if that is `enabled`."""
    for feature in FEATURES:
        keys = {version["Key"] for version in versions(s3, feature.bucket)}
        assert keys >= BODIES.keys(), keys
        for key in keys:
            assert (feature.field in get(s3, feature.bucket, key)) == enabled, (feature.bucket, key)


def get(s3: Any, bucket: str, key: str) -> dict[str, Any]:
    read = s3.get_object(Bucket=bucket, Key=key)
    assert read["Body"].read() == BODIES[key.split("/")[0]], (bucket, key)
    return read


def put(s3: Any, bucket: str, key: str) -> None:
    s3.put_object(Bucket=bucket, Key=key, Body=BODIES[key])


def copy(s3: Any, bucket: str, key: str) -> None:
    """The source is one that release 0.2 can read."""
    s3.copy_object(Bucket=bucket, Key=f"{key}/copy", CopySource=f"ageing/{key}")


def multipart(s3: Any, bucket: str, key: str) -> None:
    upload = {"Bucket": bucket, "Key": f"{key}/multipart"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    etag = s3.upload_part(**upload, PartNumber=1, Body=BODIES[key])["ETag"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
