"""LOCK-1: boto3 makes the calls of Veeam and kopia (lock per object, extend, delete by version) on four nodes, and the leader is killed."""

import base64
import hashlib
import os
from datetime import datetime, timedelta, timezone
from typing import Any

from kit.cluster import SEPARATE
from kit.locks import refused, versions
from kit.runner import Figures, OwnClusters
from kit.waiting import wait_for

BUCKET = "immutable"
SIZES = (0, 4096, 4097, 1 << 20)
HOUR, BRIEF = 3600, 4
SECONDS_MAX = 60


def run(world: OwnClusters) -> Figures:
    with world.cluster("lock", nodes=4, extra=SEPARATE) as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
        assert s3.get_bucket_versioning(Bucket=BUCKET)["Status"] == "Enabled"
        assert s3.get_object_lock_configuration(Bucket=BUCKET)["ObjectLockConfiguration"] == {"ObjectLockEnabled": "Enabled"}
        bodies = [os.urandom(size) for size in SIZES]
        blocks = [put(s3, f"blocks/{len(body)}", body, "COMPLIANCE", HOUR) for body in bodies]
        brief = put(s3, "checkpoint", b"old", "COMPLIANCE", BRIEF)
        cluster.kill(cluster.leader_of(BUCKET))
        for block, body in zip(blocks, bodies, strict=True):
            extend_and_hide(s3, block, body)
        governance_and_hold(s3)

        def clean_up() -> bool:
            done = s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [brief, *blocks]}, BypassGovernanceRetention=True)
            assert {error["Code"] for error in done["Errors"]} == {"AccessDenied"}, done
            return "Deleted" in done

        wait_for(clean_up, SECONDS_MAX, "the brief retention to end")
        assert versions(s3, BUCKET) == sorted(blocks, key=lambda block: block["Key"])
    return {"versions kept": len(blocks)}


def after(seconds: int) -> datetime:
    return datetime.now(timezone.utc).replace(microsecond=0) + timedelta(seconds=seconds)


def put(s3: Any, key: str, body: bytes, mode: str, seconds: int) -> dict[str, str]:
    md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
    done = s3.put_object(Bucket=BUCKET, Key=key, Body=body, ContentMD5=md5, ObjectLockMode=mode, ObjectLockRetainUntilDate=after(seconds))
    return {"Key": key, "VersionId": done["VersionId"]}


def extend_and_hide(s3: Any, block: dict[str, str], body: bytes) -> None:
    version = {"Bucket": BUCKET, **block}
    refused("AccessDenied", s3.delete_object, **version)
    for hours, target in ((2, {"Bucket": BUCKET, "Key": block["Key"]}), (3, version)):
        retention = {"Mode": "COMPLIANCE", "RetainUntilDate": after(hours * HOUR)}
        s3.put_object_retention(**target, Retention=retention)
        assert s3.get_object_retention(**version)["Retention"] == retention
    for weaker in ({"Mode": "GOVERNANCE"}, {"RetainUntilDate": after(HOUR)}):
        refused("AccessDenied", s3.put_object_retention, **version, Retention=retention | weaker, BypassGovernanceRetention=True)
    assert s3.delete_object(Bucket=BUCKET, Key=block["Key"])["DeleteMarker"]
    read = s3.get_object(**version)
    assert read["Body"].read() == body and read["ObjectLockRetainUntilDate"] == retention["RetainUntilDate"]


def governance_and_hold(s3: Any) -> None:
    version = {"Bucket": BUCKET, **put(s3, "governed", b"pack", "GOVERNANCE", HOUR)}
    s3.put_object_legal_hold(**version, LegalHold={"Status": "ON"})
    refused("AccessDenied", s3.delete_object, **version, BypassGovernanceRetention=True)
    s3.put_object_legal_hold(**version, LegalHold={"Status": "OFF"})
    refused("AccessDenied", s3.delete_object, **version)
    s3.delete_object(**version, BypassGovernanceRetention=True)
