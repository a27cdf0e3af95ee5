"""What the cases with two sites share: remotes, rules, comparisons of buckets, and loads."""

import hashlib
import json
import os
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import unquote_plus
from xml.etree import ElementTree

from kit.cluster import Cluster
from kit.waiting import wait_for

SECONDS_MAX = 1200
FUTURE = "2099-01-01T00:00:00Z"
PATIENT = {"mode": "standard", "max_attempts": 12}
SSE_C = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": "k" * 32}
ODD_KEYS = ['a folder/ü+%2F &<"', "folder/", "line\nbreak\x01", "k" * 200]


def admin(cluster, *words, code=0):
    done = cluster.run("admin", *words, "--json", *cluster.place, seconds=SECONDS_MAX)
    assert done.returncode == code, (words, done.stdout[-3000:], done.stderr[-2000:])
    return json.loads(done.stdout)


def secret_file(cluster, secret):
    (file := cluster.data.parent / "secret").write_text(secret + "\n")
    return file


def add_remote(cluster, name, other, *more, url=None):
    """`other` is a cluster or a MinIO."""
    s3, kind = (other.s3, "halo") if isinstance(other, Cluster) else (vars(other), "s3")
    key = ("--access-key", s3["access_key"], "--secret-file", secret_file(cluster, s3["secret_key"]))
    cluster.admin("remote", "add", name, url or s3["endpoint"], "--kind", kind, *key, "--project", "default", "--replace", *more)


def rule(destination, **more):
    always = {"ID": "all", "Priority": 1, "Status": "Enabled", "Filter": {}, "DeleteMarkerReplication": {"Status": "Enabled"}}
    return always | {"Destination": {"Bucket": f"arn:aws:s3:::{destination}"}} | more


def set_rules(s3, bucket, *rules):
    configuration = {"Role": "arn:aws:iam::000000000000:role/replication", "Rules": list(rules)}
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration=configuration)
    assert s3.get_bucket_replication(Bucket=bucket)["ReplicationConfiguration"] == configuration


def replicate(source, other, bucket, url=None, **more):
    other.admin("replication", "allow", bucket, "--access-key", other.s3["access_key"])
    add_remote(source, "other", other, url=url)
    set_rules(source.boto(), bucket, rule(f"other/{bucket}", **more))


def notify(s3, bucket, *targets, events=("s3:ObjectCreated:*", "s3:ObjectRemoved:*"), **more):
    rules = [{"Id": name, "QueueArn": f"arn:aws:sqs:::{name}", "Events": list(events), **more} for name in targets]
    s3.put_bucket_notification_configuration(Bucket=bucket, NotificationConfiguration={"QueueConfigurations": rules})
    assert s3.get_bucket_notification_configuration(Bucket=bucket).get("QueueConfigurations", []) == rules


def queues(cluster, kind="replication"):
    return cluster.admin_loose(kind, "status").get("queues")


def wait_drained(*clusters, kind="replication"):
    for cluster in clusters:

        def is_drained(cluster=cluster):
            found = queues(cluster, kind)
            return found is not None and not any(queue["backlog"] or queue["scanning"] for queue in found)

        wait_for(is_drained, SECONDS_MAX, "the backlog to drain", lambda cluster=cluster: queues(cluster, kind))


def wait_warning(cluster, text):
    wait_for(
        lambda: text in str(cluster.admin_loose("status").get("warnings")),
        90,
        f"a warning with {text!r}",
        lambda: cluster.admin_loose("status").get("warnings"),
    )


def history(s3, bucket, page=1000):
    """Versions and delete markers in their order, which boto3 loses."""
    found = []

    def note(response_dict, **_):
        for entry in ElementTree.fromstring(response_dict["body"]):
            kind = entry.tag.rpartition("}")[2]
            if kind in ("Version", "DeleteMarker"):
                names = ("VersionId", "IsLatest", "LastModified", *(("ETag", "Size") if kind == "Version" else ()))
                found.append((unquote_plus(entry.findtext("{*}Key")), kind, *(entry.findtext(f"{{*}}{name}") for name in names)))

    s3.meta.events.register("before-parse.s3.ListObjectVersions", note)
    for _ in s3.get_paginator("list_object_versions").paginate(Bucket=bucket, MaxKeys=page):
        pass
    s3.meta.events.unregister("before-parse.s3.ListObjectVersions", note)
    return found


def described(s3, bucket, key, version):
    name = {"Bucket": bucket, "Key": key, "VersionId": version}
    got = s3.get_object(**name, ChecksumMode="ENABLED")
    kept = {
        field: value
        for field, value in got.items()
        if field.startswith(("Content", "Cache", "ObjectLock", "Metadata", "ETag", "ServerSide", "Expires"))
    }
    tags = sorted(tuple(tag.values()) for tag in s3.get_object_tagging(**name)["TagSet"])
    return kept | {"body": hashlib.sha256(got["Body"].read()).hexdigest(), "tags": tags}


def assert_same(one, other, bucket, but=()):
    ours, theirs = ([entry for entry in history(s3, bucket) if entry[0] not in but] for s3 in (one, other))
    assert ours and ours == theirs, sorted(set(ours) ^ set(theirs))[:10]
    for key, kind, version, *_ in ours[:: 1 + len(ours) // 200]:
        if kind == "Version":
            both = [described(s3, bucket, key, version) for s3 in (one, other)]
            assert both[0] == both[1], (key, both)


def multipart(s3, bucket, key, numbers=(1, 2), **more):
    upload = {"Bucket": bucket, "Key": key}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **more)["UploadId"]
    sizes = [(5 << 20) + number for number in numbers[:-1]] + [100]
    parts = [
        {"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=os.urandom(size))["ETag"]}
        for n, size in zip(numbers, sizes, strict=True)
    ]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def every_kind(s3, bucket):
    """Into a bucket with object lock."""

    def put(key, body=b"content", **more):
        s3.put_object(Bucket=bucket, Key=key, Body=body, **more)

    put(
        "report", ContentType="text/x-report", CacheControl="max-age=5", Metadata={"owner": "a  b"}, Tagging="z=1&a=b%20c", ChecksumAlgorithm="SHA256"
    )
    for key in ("versions", "deleted"):
        put(key, b"old")
        s3.delete_object(Bucket=bucket, Key=key)
    put("versions", os.urandom(2 << 20))
    for key in ODD_KEYS:
        put(key, b"")
    put("encrypted", ServerSideEncryption="AES256")
    put("kms", os.urandom(70_000), ServerSideEncryption="aws:kms")
    put("locked", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=FUTURE, ObjectLockLegalHoldStatus="ON")
    multipart(s3, bucket, "parts", (1, 3, 7), Tagging="kind=parts")
    multipart(s3, bucket, "encrypted parts", ServerSideEncryption="AES256")


def change_details(s3, bucket):
    s3.put_object_tagging(Bucket=bucket, Key="report", Tagging={"TagSet": [{"Key": "late", "Value": "yes"}]})
    s3.put_object_legal_hold(Bucket=bucket, Key="locked", LegalHold={"Status": "OFF"})
    s3.put_object_retention(Bucket=bucket, Key="encrypted", Retention={"Mode": "GOVERNANCE", "RetainUntilDate": FUTURE})


def in_parallel(job, items):
    with ThreadPoolExecutor(16) as pool:
        return list(pool.map(job, items))
