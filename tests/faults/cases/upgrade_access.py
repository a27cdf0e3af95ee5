"""Bucket policies, public access blocks and IAM keys in a cluster that still has a proxy of an earlier release."""

import requests
from kit.cluster import ONCE, SEPARATE, SWIFT_KEYS, Cluster, variables
from kit.iam import Account, allow, deny, policy
from kit.locks import refused
from kit.runner import Figures, OwnClusters
from kit.waiting import wait_for

from cases.upgrades import BLOCK, SECONDS_MAX, copy, deny_deletes, get, multipart, put, release, replace, restart, upgraded


def swift(cluster: Cluster, method: str, path: str, headers: dict[str, str] | None = None, anonymous: bool = False) -> int:
    login, headers = cluster.swift_environment(), dict(headers or {})
    with requests.Session() as session:
        session.trust_env = False
        if not anonymous:
            credentials = {"X-Auth-User": login["ST_USER"], "X-Auth-Key": login["ST_KEY"]}
            headers["X-Auth-Token"] = session.get(login["ST_AUTH"], headers=credentials, timeout=SECONDS_MAX).headers["X-Auth-Token"]
        return session.request(method, cluster.info["swift"]["storage_url"] + path, headers=headers, timeout=SECONDS_MAX).status_code


def old_proxy(world: OwnClusters) -> Figures:
    """Release 0.2 refuses a bucket with a policy and IAM keys, and serves the rest. A block that it stored binds Swift afterwards."""
    with variables(SWIFT_KEYS), upgraded(world) as (cluster, old):
        cluster.admin("upgrade", "finish")
        s3 = cluster.boto(retries=ONCE)
        for bucket in ("ageing", "guarded", "released", "blocked"):
            s3.create_bucket(Bucket=bucket)
            put(s3, bucket, "small")
        for bucket in ("guarded", "released"):
            deny_deletes(s3, bucket)
        s3.delete_bucket_policy(Bucket="released")
        user = Account(cluster, "team").user("reader", allow("s3:ListAllMyBuckets", "*")).client("s3")
        user.list_buckets()
        assert swift(cluster, "PUT", "/released/link", {"X-Symlink-Target": "guarded/small"}) == 201

        replace(cluster, cluster.process(role="proxy"), old)
        refused("InvalidAccessKeyId", user.list_buckets)
        said = refused("InvalidBucketState", s3.delete_object, Bucket="guarded", Key="small")
        refused("InvalidBucketState", s3.get_object, Bucket="released", Key="link")
        for request in (get, put, copy, multipart):
            refused("InvalidBucketState", request, s3=s3, bucket="guarded", key="small")
            request(s3, "released", "small")
        assert "guarded" in [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]]
        assert swift(cluster, "GET", "") == 200
        public = {"X-Container-Read": ".r:*"}
        attempts = [("GET", "/guarded/small"), ("DELETE", "/guarded/small"), ("POST", "/guarded"), ("PUT", "/guarded")]
        statuses = {method: swift(cluster, method, path, public) for method, path in attempts}
        assert min(statuses.values()) >= 409, statuses
        s3.put_public_access_block(Bucket="blocked", PublicAccessBlockConfiguration=BLOCK)
        assert swift(cluster, "POST", "/blocked", public) == 204
        assert swift(cluster, "GET", "/blocked/small", anonymous=True) == 200

        replace(cluster, cluster.process(role="proxy"), cluster.halo)
        get(s3, "guarded", "small")
        refused("AccessDenied", s3.delete_object, Bucket="guarded", Key="small")
        assert swift(cluster, "DELETE", "/guarded/small") == 403
        for bucket in ("guarded", "blocked"):
            assert swift(cluster, "GET", f"/{bucket}/small", anonymous=True) == 401
        # The status caches its search for closed containers.
        restart(cluster, cluster.halo)
        wait_for(lambda: "blocked" in str(cluster.status().get("closed_containers")), SECONDS_MAX, "the closed container in the status")
    return {"S3": said, "Swift": statuses}


def scoped_key(world: OwnClusters) -> Figures:
    """Release 0.3 refuses a key that has a scope, also one that was narrowed later, and a bucket whose policy it cannot read."""
    old = release(world, "0.3")
    with world.cluster("scopes", extra=SEPARATE) as cluster:
        account = Account(cluster, "team")
        for bucket in ("own", "modern"):
            account.s3.create_bucket(Bucket=bucket)
        old_tls = deny("s3:ListBucket", "arn:aws:s3:::modern", Principal="*", Condition={"NumericLessThan": {"s3:TlsVersion": 1.2}})
        account.s3.put_bucket_policy(Bucket="modern", Policy=policy(old_tls))
        plain, scoped, narrowed = account.key(), account.key("--bucket", "own"), account.key()
        cluster.admin("key", "narrow", narrowed.access, "--read-only")

        replace(cluster, cluster.process(role="proxy"), old)
        plain.client("s3").list_objects_v2(Bucket="own")
        for key in (scoped, narrowed):
            refused("InvalidAccessKeyId", key.client("s3").list_objects_v2, Bucket="own")
        refused("InternalError", plain.client("s3").list_objects_v2, Bucket="modern")

        replace(cluster, cluster.process(role="proxy"), cluster.halo)
        for key in (scoped, narrowed):
            key.client("s3").list_objects_v2(Bucket="own")
    return {}
