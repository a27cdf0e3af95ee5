"""rclone writes with SSE-C into an erasure-coded class, and a rule moves such objects there, while a node is down."""

import os
from typing import Any

from kit import tree
from kit.clients import Rclone
from kit.cluster import Cluster, variables
from kit.runner import Figures, OwnClusters
from kit.waiting import wait_for

KEY = "a customer key of just 32 bytes."
FRAME = 65_520
SIZES = (0, 1, 4096, 4097, FRAME, FRAME + 1, 32 * FRAME, 32 * FRAME + 1, 11 << 20)
SECONDS_MAX = 240
RULE = {"Status": "Enabled", "Filter": {}, "Transitions": [{"Days": 0, "StorageClass": "STANDARD_IA"}]}


def rclone_for(world: OwnClusters, cluster: Cluster, bucket: str, storage_class: str) -> Rclone:
    rclone = Rclone(cluster, bucket, world.folder, SECONDS_MAX)
    settings = {"SSE_CUSTOMER_ALGORITHM": "AES256", "SSE_CUSTOMER_KEY": KEY, "STORAGE_CLASS": storage_class, "UPLOAD_CUTOFF": "5M"}
    rclone.env |= {f"RCLONE_S3_{name}": value for name, value in settings.items()} | {"RCLONE_CA_CERT": str(cluster.ca)}
    return rclone


def disks_per_chunk(cluster: Cluster, bucket: str) -> set[int]:
    streams = cluster.admin("object", "where", bucket, f"rclone/{SIZES[-1]}")["streams"]
    return {sum(copy["primary"] and copy["state"] == "ok" for copy in chunk["copies"]) for stream in streams for chunk in stream["chunks"]}


def run(world: OwnClusters) -> Figures:
    files = world.folder / "files"
    files.mkdir()
    for size in SIZES:
        (files / str(size)).write_bytes(os.urandom(size))
    with variables({"HALO_PROXY__LIFECYCLE_DAY_S": "10"}), world.cluster("cold", nodes=4, extra=["--tls"]) as cluster:
        cluster.ca = cluster.data / "tls/certificate.pem"
        cluster.admin("policy", "create", "coded", "--data-fragments", 2, "--parity", 2)
        cluster.admin("class", "set", "STANDARD_IA", "--policy", "coded", "--min-size", 0)
        s3 = cluster.boto()
        s3.create_bucket(Bucket="direct")
        s3.create_bucket(Bucket="ageing", ObjectLockEnabledForBucket=True)
        direct, ageing = rclone_for(world, cluster, "direct", "STANDARD_IA"), rclone_for(world, cluster, "ageing", "STANDARD")

        def versions(bucket: str) -> Any:
            return s3.list_object_versions(Bucket=bucket)["Versions"]

        ageing.backup(files)
        moved = [version | {"StorageClass": "STANDARD_IA"} for version in versions("ageing")]
        assert max(disks_per_chunk(cluster, "ageing")) == 3
        s3.put_bucket_lifecycle_configuration(Bucket="ageing", LifecycleConfiguration={"Rules": [RULE]})
        cluster.kill(3)
        direct.backup(files)
        direct.check()
        assert [version["StorageClass"] for version in versions("direct")] == ["STANDARD_IA"] * len(SIZES)
        wait_for(lambda: versions("ageing") == moved, SECONDS_MAX, "the same versions in the new class", lambda: versions("ageing"))
        tree.assert_same(tree.digest(files), ageing.restore(files, world.folder / "restored"), "the moved objects")
        cluster.up()
        wait_for(lambda: disks_per_chunk(cluster, "ageing") | disks_per_chunk(cluster, "direct") == {4}, SECONDS_MAX, "repair without the key")
        cluster.wait_healed(SECONDS_MAX)
        assert all(cluster.admin("verify", bucket)["whole"] for bucket in ("direct", "ageing"))
        direct.check()
    return {"versions moved": len(moved)}
