"""The objects that release 0.3 added: locked, encrypted, and in storage classes, with the settings of their buckets.

Ciphertext does not compress, so encrypted objects are small. Nothing here expires before the year 2100.
"""

from __future__ import annotations

import datetime
from collections.abc import Callable, Mapping
from typing import Any

from botocore.exceptions import ClientError
from kit.cluster import Cluster
from kit.waiting import wait_for
from released.apis import SECONDS_MAX
from released.contents import varied

#: For `node.toml`: the cluster has no TLS.
SETTINGS = "\n[encryption]\ncustomer_keys_without_tls = true\n"
EARLY, LATE = (datetime.datetime(year, 1, 1, tzinfo=datetime.timezone.utc) for year in (2020, 2100))
LOCKS: dict[str, dict[str, Any]] = {
    "compliance": {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": LATE},
    "governance": {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": LATE},
    "held": {"ObjectLockLegalHoldStatus": "ON"},
}
DEFAULT_LOCK = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 90}}}
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "the customer's key, of 32 bytes."}
NAMED = {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "named"}
#: Each object's size, and what it is written with. The bucket's default is SSE-S3.
ENCRYPTED: dict[str, tuple[int, dict[str, str]]] = {
    "empty": (0, {}),
    "inline": (100, {}),
    "two frames": (66_000, {"StorageClass": "STANDARD_IA"}),
    "default key": (100, {"ServerSideEncryption": "aws:kms"}),
    "named key": (5000, NAMED),
    "customer": (5000, CUSTOMER),
}
PART = varied("part", 5000)
RULES = [
    {"ID": "cold", "Status": "Enabled", "Filter": {"Prefix": "cold/"}, "Transitions": [{"Date": EARLY, "StorageClass": "GLACIER_IR"}]},
    {"ID": "late", "Status": "Enabled", "Filter": {"Tag": {"Key": "expires", "Value": "yes"}}, "Expiration": {"Date": LATE}},
    {"ID": "uploads", "Status": "Disabled", "Filter": {"Prefix": ""}, "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 7}},
]
#: Large enough for a rule to move it.
TIERED = varied("tiered", 140_000)


def refusal(call: Callable[..., Any], **arguments: Any) -> str | None:
    """The error code of a boto3 call."""
    try:
        call(**arguments)
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    return None


def fill(cluster: Cluster) -> dict[str, Any]:
    """Needs the policy `fragments` of `kinds`."""
    fill_classes(cluster)
    return {"versions": fill_locks(cluster.boto()), "upload": fill_encrypted(cluster)}


def check(cluster: Cluster, kept: Mapping[str, Any]) -> int:
    """Returns how many objects were read."""
    check_classes(cluster)
    check_locks(cluster.boto(), kept["versions"])
    check_encrypted(cluster.boto(), kept["upload"])
    return len(kept["versions"]) + len(ENCRYPTED) + 6


def fill_locks(s3: Any) -> dict[str, str]:
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    versions = {key: s3.put_object(Bucket="locked", Key=key, Body=varied(key, 5000), **lock)["VersionId"] for key, lock in LOCKS.items()}
    s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=DEFAULT_LOCK)
    versions["default"] = s3.put_object(Bucket="locked", Key="default", Body=varied("default", 5000))["VersionId"]
    # A noncurrent version has another row than a current one.
    s3.delete_object(Bucket="locked", Key="compliance")
    return versions


def check_locks(s3: Any, versions: Mapping[str, str]) -> None:
    assert s3.get_object_lock_configuration(Bucket="locked")["ObjectLockConfiguration"] == DEFAULT_LOCK
    named = {key: {"Bucket": "locked", "Key": key, "VersionId": version} for key, version in versions.items()}
    for key, version in named.items():
        found = s3.get_object(**version)
        assert found["Body"].read() == varied(key, 5000), key
        assert LOCKS.get(key, {"ObjectLockMode": "GOVERNANCE"}).items() <= found.items(), found
        assert refusal(s3.delete_object, **version) == "AccessDenied", f"the locked version '{key}' is deleted"
    assert refusal(s3.delete_object, **named["compliance"], BypassGovernanceRetention=True) == "AccessDenied"
    s3.delete_object(**named["governance"], BypassGovernanceRetention=True)
    s3.put_object_legal_hold(**named["held"], LegalHold={"Status": "OFF"})
    s3.delete_object(**named["held"])
    s3.put_object(Bucket="locked", Key="new", Body=b"new")
    assert s3.head_object(Bucket="locked", Key="new")["ObjectLockMode"] == "GOVERNANCE"


def fill_encrypted(cluster: Cluster) -> dict[str, str]:
    """Returns an upload that is still open."""
    s3 = cluster.boto()
    cluster.admin("keys", "create", "named")
    s3.create_bucket(Bucket="encrypted")
    default = {"Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}
    s3.put_bucket_encryption(Bucket="encrypted", ServerSideEncryptionConfiguration=default)
    for key, (size, more) in ENCRYPTED.items():
        s3.put_object(Bucket="encrypted", Key=key, Body=varied(key, size), **more)
    # The uploads get the key's second version.
    cluster.admin("keys", "rotate", "named")
    complete(s3, begin(s3, "parts"))
    return begin(s3, "open")


def begin(s3: Any, key: str) -> dict[str, str]:
    upload = {"Bucket": "encrypted", "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **NAMED)["UploadId"]
    s3.upload_part(**upload, PartNumber=1, Body=PART)
    return upload


def complete(s3: Any, upload: Mapping[str, str]) -> None:
    (part,) = s3.list_parts(**upload)["Parts"]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]})


def check_encrypted(s3: Any, upload: Mapping[str, str]) -> None:
    for key, (size, more) in ENCRYPTED.items():
        found = s3.get_object(Bucket="encrypted", Key=key, **(more if more is CUSTOMER else {}))
        assert found["Body"].read() == varied(key, size), key
        assert more is CUSTOMER or found["ServerSideEncryption"] == more.get("ServerSideEncryption", "AES256"), found
    across = s3.get_object(Bucket="encrypted", Key="two frames", Range="bytes=65500-65599")["Body"].read()
    assert across == varied("two frames", 65_600)[65_500:]
    assert refusal(s3.get_object, Bucket="encrypted", Key="customer"), "an SSE-C object is read without its key"
    complete(s3, upload)
    for key in ("parts", "open"):
        assert s3.get_object(Bucket="encrypted", Key=key)["Body"].read() == PART, key
    assert s3.put_object(Bucket="encrypted", Key="new", Body=b"new")["ServerSideEncryption"] == "AES256"


def fill_classes(cluster: Cluster) -> None:
    s3 = cluster.boto()
    for name in ("STANDARD_IA", "GLACIER_IR"):
        cluster.admin("class", "set", name, "--policy", "fragments")
    s3.create_bucket(Bucket="tiers")
    s3.put_object(Bucket="tiers", Key="cold/moved", Body=TIERED)
    s3.put_object(Bucket="tiers", Key="infrequent", Body=TIERED, StorageClass="STANDARD_IA")
    s3.put_object(Bucket="tiers", Key="tagged", Body=TIERED, Tagging="expires=yes")
    s3.put_bucket_lifecycle_configuration(Bucket="tiers", LifecycleConfiguration={"Rules": RULES})
    wait_for(lambda: "StorageClass" in s3.head_object(Bucket="tiers", Key="cold/moved"), SECONDS_MAX, "the rule to move its object")


def check_classes(cluster: Cluster) -> None:
    s3 = cluster.boto()
    assert s3.get_bucket_lifecycle_configuration(Bucket="tiers")["Rules"] == RULES
    s3.put_object(Bucket="tiers", Key="new", Body=TIERED, StorageClass="STANDARD_IA")
    classes = {entry["Key"]: entry["StorageClass"] for entry in s3.list_objects_v2(Bucket="tiers")["Contents"]}
    assert classes == {"cold/moved": "GLACIER_IR", "infrequent": "STANDARD_IA", "new": "STANDARD_IA", "tagged": "STANDARD"}, classes
    for key in classes:
        assert s3.get_object(Bucket="tiers", Key=key)["Body"].read() == TIERED, key
    assert 'rule-id="late"' in s3.head_object(Bucket="tiers", Key="tagged")["Expiration"]
    used = {row["class"]: row["objects"] for row in cluster.admin("class", "list", "--bucket", "tiers")["classes"] if row["objects"]}
    assert used == {"STANDARD": 1, "STANDARD_IA": 2, "GLACIER_IR": 1}, used
