"""Replication between two clusters: what a replica keeps, what is never sent, and who may send."""

import json

import requests
from kit.cluster import variables
from kit.iam import Account, allow, policy
from kit.locks import refused, retain_for_a_day
from kit.sites import (
    FUTURE,
    SSE_C,
    add_remote,
    admin,
    assert_same,
    change_details,
    every_kind,
    history,
    queues,
    replicate,
    rule,
    secret_file,
    set_rules,
    wait_drained,
    wait_warning,
)
from servers import Link, self_signed


def run(world):
    with (
        variables({"HALO_ENCRYPTION__CUSTOMER_KEYS_WITHOUT_TLS": "true"}),
        world.cluster("east", nodes=1) as east,
        world.cluster("west", nodes=1) as west,
    ):
        one, other = east.boto(), west.boto()
        unfit_remotes(east, west, one, other)
        both_ways(east, west, one, other)
        filters(east, one, other)
        policies(east, one, other)
        rights(east, west, one, other)
    return {}


def status(s3, key, bucket="data"):
    return s3.head_object(Bucket=bucket, Key=key, **(SSE_C if key == "private" else {})).get("ReplicationStatus")


def unfit_remotes(east, west, one, other):
    for s3 in (one, other):
        s3.create_bucket(Bucket="data")
    one.put_object(Bucket="data", Key="versions", Body=b"the null version")
    add_remote(east, "other", east)
    refused("InvalidRequest", lambda: set_rules(one, "data", rule("other/data")))
    one.put_bucket_versioning(Bucket="data", VersioningConfiguration={"Status": "Enabled"})
    one.put_object_lock_configuration(Bucket="data", ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    one.put_object(Bucket="data", Key="versions", Body=b"before the rule")
    replicate(east, east, "data", ExistingObjectReplication={"Status": "Enabled"})
    every_kind(one, "data")
    wait_warning(east, "replicates into itself")
    right, wrong = (self_signed(east.data.parent / f"{name}.crt") for name in ("right", "wrong"))
    with Link.running(west.s3["endpoint"], right) as link:
        add_remote(east, "other", west, "--ca-file", wrong, url=link.url)
        wait_warning(east, "certificate")
        assert not link.methods
        add_remote(east, "other", west, "--ca-file", right, url=link.url)
        wait_warning(east, "may not write replicas")
    add_remote(east, "other", west)
    west.admin("replication", "allow", "data", "--access-key", west.s3["access_key"])
    wait_warning(east, "no versioning")
    other.put_bucket_versioning(Bucket="data", VersioningConfiguration={"Status": "Enabled"})
    wait_warning(east, "no object lock")
    assert status(one, "report") == "PENDING" and not history(other, "data")
    retain_for_a_day(other, "data")
    wait_drained(east)
    assert_same(one, other, "data")
    assert (status(one, "report"), status(other, "report")) == ("COMPLETED", "REPLICA")


def both_ways(east, west, one, other):
    other.put_object(Bucket="data", Key="both", Body=b"older, and late")
    one.put_object(Bucket="data", Key="both", Body=b"newer")
    replicate(west, east, "data")
    change_details(other, "data")
    west.admin("replication", "fill", "data")
    one.put_object(Bucket="data", Key="private", Body=b"x", **SSE_C)
    wait_drained(east, west)
    assert_same(one, other, "data", but=["private"])
    assert one.get_object(Bucket="data", Key="both")["Body"].read() == b"newer"
    ((key, version),) = admin(east, "replication", "failed", "data")["versions"]
    east.admin("replication", "retry", "data")
    (queue,) = admin(east, "replication", "status", "--wait", code=1)["queues"]
    assert status(one, key) == "FAILED" and queue["failed"] == 1 and "SSE-C" in queue["failure"], queue

    before = history(other, "data")
    for key, _, version, *_ in history(one, "data"):
        if key in ("private", "versions", "deleted"):
            one.delete_object(Bucket="data", Key=key, VersionId=version)
    admin(east, "replication", "status", "--wait")
    assert history(other, "data") == before
    west.admin("replication", "fill", "data")
    wait_drained(west)
    assert_same(one, other, "data")


def filters(east, one, other):
    both = {"And": {"Prefix": "in/", "Tags": [{"Key": "send", "Value": "yes"}]}}
    set_rules(one, "data", rule("other/data", Filter=both, DeleteMarkerReplication={"Status": "Disabled"}))
    before = set(history(other, "data"))
    for key, tags in (("in/a", "send=yes"), ("in/b", "send=no"), ("out", "send=yes")):
        one.put_object(Bucket="data", Key=key, Body=b"x", Tagging=tags)
    one.delete_object(Bucket="data", Key="in/a")
    wait_drained(east)
    assert [entry[:2] for entry in set(history(other, "data")) - before] == [("in/a", "Version")] and status(one, "out") is None


def deny(s3, resources):
    always = {"Effect": "Deny", "Principal": "*"}
    statements = [always | {"Action": f"s3:{action}", "Resource": f"arn:aws:s3:::data/{keys}"} for action, keys in resources.items()]
    s3.put_bucket_policy(Bucket="data", Policy=json.dumps({"Version": "2012-10-17", "Statement": statements}))


def policies(east, one, other):
    deny(one, {"GetObject": "secret/*"})
    refused("AccessDenied", lambda: set_rules(one, "data", rule("other/data")))
    one.delete_bucket_policy(Bucket="data")
    key = east.admin("key", "create", "--bucket", "data")
    limited = east.boto_of({"access": key["access_key"], "secret": key["secret_key"]})
    refused("AccessDenied", lambda: set_rules(limited, "data", rule("other/backup")))
    set_rules(limited, "data", rule("other/data"))

    deny(other, {"PutObject": "closed/*", "DeleteObject": "*", "BypassGovernanceRetention": "*"})
    one.put_object(Bucket="data", Key="closed/a", Body=b"x")
    one.put_object_retention(Bucket="data", Key="encrypted", Retention={}, BypassGovernanceRetention=True)
    one.delete_object(Bucket="data", Key="encrypted")
    wait_drained(east)
    assert status(one, "closed/a") == "FAILED"
    assert other.head_object(Bucket="data", Key="encrypted")["ObjectLockRetainUntilDate"].year == int(FUTURE[:4])


def rights(east, west, one, other):
    stranger = Account(east, "strangers").s3
    stranger.create_bucket(Bucket="theirs", ObjectLockEnabledForBucket=True)
    refused("InvalidArgument", lambda: set_rules(stranger, "theirs", rule("other/data")))
    signed = other.generate_presigned_url("put_object", {"Bucket": "data", "Key": "forged"})
    assert requests.put(signed, b"{}", headers={"x-amz-if-halo-replica": "1"}, timeout=60).status_code == 403
    assert east.s3["secret_key"] not in str(west.admin("remote", "list"))
    assert "uses other" in east.admin_refused("remote", "remove", "other")
    west.admin("replication", "revoke", "data", "--access-key", west.s3["access_key"])
    assert "create it first" in west.admin_refused("replication", "allow", "data", "--access-key", "link")
    one.put_object(Bucket="data", Key="in/refused", Body=b"x", Tagging="send=yes")
    wait_warning(east, "may not write replicas")
    reused_key(west, other)
    one.delete_bucket_replication(Bucket="data")
    wait_drained(east)
    assert queues(east) == [] and status(one, "in/refused") is None
    east.admin("remote", "remove", "other")


def reused_key(west, other):
    def greet(project):
        west.admin("key", "create", "--project", project, "--root", "--access-key", "link", "--secret-key-file", secret_file(west, "s" * 20))
        s3 = west.boto_of({"access": "link", "secret": "s" * 20})
        s3.get_bucket_versioning(Bucket="data")
        s3.meta.events.register("before-sign", lambda request, **_: request.headers.add_header("x-amz-if-halo-replica", "1"))
        return lambda: s3.get_bucket_versioning(Bucket="data")

    heirs = Account(west, "heirs")
    other.put_bucket_policy(Bucket="data", Policy=policy(allow("s3:*", "arn:aws:s3:::data", Principal={"AWS": heirs.number})))
    first = greet("default")
    west.admin("replication", "allow", "data", "--access-key", "link")
    first()
    west.admin("key", "revoke", "link")
    refused("AccessDenied", greet(heirs.id))
