"""On one node, rules from boto3 and MinIO's client expire what the dry run lists and free a full quota; status and metrics show it."""

from typing import Any

from kit import metrics
from kit.clients import Mc, is_installed
from kit.cluster import Cluster, variables
from kit.locks import refused, versions
from kit.results import skip_part
from kit.runner import Figures, OwnClusters
from kit.waiting import wait_for

BUCKET = "ageing"
#: More short days than a case may take.
NEVER = 10_000
SECONDS_MAX = 60
KEPT = ["held", "held", "logs/small", "report"]


def run(world: OwnClusters) -> Figures:
    with variables({"HALO_PROXY__LIFECYCLE_DAY_S": "1"}), world.cluster("lifecycle", nodes=1) as cluster:
        s3 = cluster.boto()
        fill(s3)
        set_rules(s3, NEVER)
        assert 'rule-id="large"' in s3.head_object(Bucket=BUCKET, Key="logs/large")["Expiration"]
        assert "Expiration" not in s3.head_object(Bucket=BUCKET, Key="logs/small")
        assert dry_run(cluster, 0) == []
        listed = dry_run(cluster, NEVER + 2)
        assert listed == [("logs/large", "large"), ("report", "old"), ("scratch", "tagged"), ("unfinished", "old")], listed
        assert cluster.status()["lifecycle"]["buckets"] == 1

        cluster.admin("quota", "set", "--bucket", BUCKET, "--bytes", "100KiB")
        assert cluster.admin("quota", "show", "--bucket", BUCKET) == {"bytes": 100 << 10, "objects": None}
        more = {"Bucket": BUCKET, "Key": "more", "Body": b"m" * 50_000}
        refused("QuotaExceeded", s3.put_object, **more)

        set_rules(s3, 1)
        wait_for(lambda: contents(s3, BUCKET) == KEPT, SECONDS_MAX, "the rules to act", lambda: contents(s3, BUCKET))
        s3.put_object(**more)
        wait_for(lambda: cluster.status()["lifecycle"]["due"] == 0, SECONDS_MAX, "an empty backlog")
        assert sum(metrics.values(cluster, 'halo_store_expired_total{by="lifecycle"')) >= len(listed)
        assert metrics.values(cluster, "halo_lifecycle_buckets_due")
        if is_installed(Mc):
            with_mc(Mc(cluster, "by-mc", world.folder, SECONDS_MAX), s3)
        else:
            skip_part("mc", "not installed")
    return {"listed by the dry run": len(listed)}


def fill(s3: Any) -> None:
    s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket=BUCKET, Key="held", Body=b"h", ObjectLockLegalHoldStatus="ON")
    s3.put_object(Bucket=BUCKET, Key="logs/large", Body=b"l" * 100_000)
    s3.put_object(Bucket=BUCKET, Key="scratch", Body=b"s", Tagging="keep=no")
    for key in ("held", "logs/small", "report", "report"):
        s3.put_object(Bucket=BUCKET, Key=key, Body=b"x", Tagging="keep=yes")
    s3.create_multipart_upload(Bucket=BUCKET, Key="unfinished")


def set_rules(s3: Any, days: int) -> None:
    rules = [
        {"ID": "large", "Filter": {"And": {"Prefix": "logs/", "ObjectSizeGreaterThan": 1000}}, "Expiration": {"Days": days}},
        {"ID": "tagged", "Filter": {"Tag": {"Key": "keep", "Value": "no"}}, "Expiration": {"Days": days}},
        {
            "ID": "old",
            "Filter": {},
            "Expiration": {"ExpiredObjectDeleteMarker": True},
            "NoncurrentVersionExpiration": {"NoncurrentDays": days},
            "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": days},
        },
    ]
    rules = [{**rule, "Status": "Enabled"} for rule in rules]
    s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": rules})
    stored = s3.get_bucket_lifecycle_configuration(Bucket=BUCKET)["Rules"]
    assert stored == rules, stored


def dry_run(cluster: Cluster, days: int) -> list[tuple[str, str]]:
    return sorted((row["key"], row["rule"]) for row in cluster.admin("lifecycle", "dry-run", BUCKET, "--in-days", days)["expired"])


def contents(s3: Any, bucket: str) -> list[str]:
    """The key of every version, delete marker and upload."""
    uploads = s3.list_multipart_uploads(Bucket=bucket).get("Uploads", [])
    return sorted(row["Key"] for row in versions(s3, bucket) + versions(s3, bucket, "DeleteMarkers") + uploads)


def with_mc(mc: Mc, s3: Any) -> None:
    """It reads the rules and writes them back with each addition."""
    mc.run("mb", "halo/by-mc")
    for key, tags in (("kept", "a=1"), ("tagged", "a=1&b=2"), ("tmp/file", "b=2")):
        s3.put_object(Bucket="by-mc", Key=key, Body=b"x", Tagging=tags)
    for options in ("--noncurrent-expire-days 1", "--prefix tmp/ --expire-days 1", "--tags a=1&b=2 --expire-days 1"):
        mc.run("ilm", "rule", "add", *options.split(), "halo/by-mc")
    wait_for(lambda: contents(s3, "by-mc") == ["kept"], SECONDS_MAX, "mc's rules to act", lambda: contents(s3, "by-mc"))
    mc.run("ilm", "rule", "rm", "--all", "--force", "halo/by-mc")
    refused("NoSuchLifecycleConfiguration", s3.get_bucket_lifecycle_configuration, Bucket="by-mc")
