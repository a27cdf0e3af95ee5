"""An import from another cluster, whose version ids look like ours, over a link that damages what it carries."""

import json
import re

from kit.cluster import variables
from kit.locks import expire_after, refused, retain_for_a_day
from kit.sites import SSE_C, add_remote, admin, assert_same, change_details, every_kind, history
from kit.waiting import wait_for
from servers import Link


def run(world):
    with (
        variables({"HALO_ENCRYPTION__CUSTOMER_KEYS_WITHOUT_TLS": "true"}),
        world.cluster("source", nodes=1) as source,
        variables({"HALO_PROXY__LIFECYCLE_DAY_S": "1"}),
        world.cluster("new", nodes=1) as cluster,
        Link.running(source.s3["endpoint"]) as link,
    ):
        add_remote(cluster, "old", source, url=link.url)
        history_is_kept(cluster, source.boto(), cluster.boto())
        protection_is_kept(cluster, source.boto(), cluster.boto(), link)
        bad_sources(cluster, source.boto(), cluster.boto(), link)
        assert link.methods == {"GET", "HEAD"}
    return {}


def start(cluster, bucket, *more, code=0):
    return admin(cluster, "import", "start", "old", bucket, "--wait", *more, code=code)["buckets"][bucket]


def reasons(result):
    return {problem["key"]: problem["reason"] for problem in result["problems"]}


def history_is_kept(cluster, old, new):
    old.create_bucket(Bucket="kept", ObjectLockEnabledForBucket=True)
    every_kind(old, "kept")
    old.put_object(Bucket="kept", Key="private", Body=b"x", **SSE_C)
    retain_for_a_day(old, "kept")
    old.put_bucket_cors(Bucket="kept", CORSConfiguration={"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]})
    plan = admin(cluster, "import", "plan", "old", code=1)["buckets"]["kept"]
    assert "SSE-C" in reasons(plan)["private"] and plan["markers"] == 2 and not new.list_buckets()["Buckets"], plan
    assert (found := reasons(start(cluster, "kept", code=1))).keys() == reasons(plan).keys(), found
    assert_same(old, new, "kept", but=["private"])
    assert history(new, "kept", page=2) == history(new, "kept")
    assert new.get_bucket_cors(Bucket="kept")["CORSRules"][0]["AllowedOrigins"] == ["*"]
    assert new.head_object(Bucket="kept", Key="parts", PartNumber=2)["ContentLength"] == (5 << 20) + 3

    change_details(old, "kept")
    for key, kind, version, *_ in history(old, "kept"):
        if key == "private" or (key, kind) == ("deleted", "DeleteMarker"):
            old.delete_object(Bucket="kept", Key=key, VersionId=version)
    assert reasons(admin(cluster, "import", "verify", code=1)["buckets"]["kept"]).keys() == {"report", "locked", "encrypted", "deleted"}
    assert "--force" in cluster.admin_refused("import", "finish")
    progress = start(cluster, "kept", "--details")["progress"]
    assert (progress["copied"], progress["updated"], progress["removed"]) == (0, 3, 1), progress
    admin(cluster, "import", "verify", "--bytes")
    admin(cluster, "import", "finish")
    assert_same(old, new, "kept")
    refused("AccessDenied", new.delete_object, Bucket="kept", Key="locked", VersionId=old.head_object(Bucket="kept", Key="locked")["VersionId"])
    expire_after(new, "kept", 1000)
    assert (
        old.head_object(Bucket="kept", Key="report")["VersionId"]
        in cluster.run("admin", "lifecycle", "dry-run", "kept", "--in-days", "2000", *cluster.place).stdout
    )
    assert "not empty" in cluster.admin_refused("import", "start", "old", "kept")


def protection_is_kept(cluster, old, new, link):
    old.create_bucket(Bucket="closed")
    old.put_object(Bucket="closed", Key="a", Body=b"x")
    statement = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": "arn:aws:s3:::closed/*"}
    old.put_bucket_policy(Bucket="closed", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))
    old.put_public_access_block(Bucket="closed", PublicAccessBlockConfiguration={"RestrictPublicBuckets": True})
    words = ("import", "start", "old", "closed", "--to", "renamed", "--wait")
    link.fault = lambda path, body: 403 if "policy" in path else body
    assert "policy" in admin(cluster, *words, code=1)["buckets"]["renamed"]["error"] and not history(new, "renamed")
    link.fault = lambda _, body: body
    admin(cluster, *words)
    refused("AccessDenied", new.delete_object, Bucket="renamed", Key="a")
    assert new.get_public_access_block(Bucket="renamed")["PublicAccessBlockConfiguration"]["RestrictPublicBuckets"]
    admin(cluster, "import", "finish", "--force")


def bad_sources(cluster, old, new, link):
    old.create_bucket(Bucket="bad")
    for key in ("cut", "flipped", "future", "moving", "ours", "unlisted"):
        old.put_object(Bucket="bad", Key=key, Body=key.encode() * 2000)
    expire_after(old, "bad", 1)
    new.create_bucket(Bucket="bad")
    cluster.admin("quota", "set", "--bucket", "bad", "--bytes", "10")
    assert "quota is full" in start(cluster, "bad", code=1)["error"]
    cluster.admin("quota", "set", "--bucket", "bad", "--bytes", "1GiB")
    new.put_object(Bucket="bad", Key="ours", Body=b"written here")
    flips = iter([b"F"])

    def damage(path, body):
        if "versions=" in path:
            return re.sub(rb"(<Key>future<.*?<LastModified>)\d{4}", rb"\g<1>2999", body)
        return next(flips, b"f") + body[1:] if path == "/bad/flipped" else {"/bad/cut": body[:100], "/bad/moving": 412}.get(path, body)

    link.fault = damage
    result = start(cluster, "bad", code=1)
    assert reasons(result).keys() == {"cut", "future", "ours"} and result["progress"]["postponed"] == 1, result
    assert_same(old, new, "bad", but=["cut", "future", "moving", "ours"])
    assert [entry[0] for entry in history(new, "bad")] == ["flipped", "ours", "unlisted"]

    old.delete_object(Bucket="bad", Key="ours")
    link.fault = lambda _, body: re.sub(rb"<Version><Key>unlisted.*?</Version>", b"", body)
    assert start(cluster, "bad")["progress"]["removed"] == 0
    assert new.get_object(Bucket="bad", Key="ours")["Body"].read() == b"written here"
    old.put_object(Bucket="bad", Key="unlisted", Body=b"changed")
    assert "does not list" in reasons(admin(cluster, "import", "verify", code=1)["buckets"]["bad"])["unlisted"]
    link.fault = None
    start(cluster, "bad")
    link.fault = lambda _, body: body.replace(b">false</IsTruncated>", b">true</IsTruncated><NextKeyMarker>a</NextKeyMarker>")
    assert "repeats a page" in start(cluster, "bad", code=1)["error"]
    link.fault = lambda path, body: 501 if "versions=" in path else body.replace(b"cutcut", b"cutcuT")
    assert "does not list" in cluster.admin_refused("import", "plan", "old", "kept", "--to", "again")
    assert reasons(admin(cluster, "import", "verify", "--bytes", code=1)["buckets"]["bad"]).keys() == {"cut"}

    # Its lifecycle rule has been due for several of this cluster's days.
    assert len(history(new, "bad")) == 6
    admin(cluster, "import", "finish", "--force")
    wait_for(lambda: not history(new, "bad"), 120, "the lifecycle rule to apply")
