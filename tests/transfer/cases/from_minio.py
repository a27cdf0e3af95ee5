"""A real MinIO is imported while a client writes, nodes are killed and MinIO restarts. Then its users' clients change the endpoint."""

import io
import itertools
import os
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor

import requests
from kit import clients
from kit.cluster import own_environment
from kit.iam import allow, deny, policy
from kit.locks import refused, retain_for_a_day
from kit.minio import Minio
from kit.sites import SECONDS_MAX, add_remote, admin, assert_same, change_details, every_kind, history
from kit.waiting import wait_for

S3 = "arn:aws:s3:::"
SECRET = "the-old-secret"
USERS = {
    "restic": [allow("s3:*", S3 + "backup/*")],
    "reader": [allow(["s3:GetObject", "s3:ListBucket"], S3 + "*")],
    "gallery": [allow("s3:*", S3 + "photos/*"), deny("s3:DeleteObject", S3 + "photos/*")],
}


def restic(endpoint, *words):
    key = {"AWS_ACCESS_KEY_ID": "restic", "AWS_SECRET_ACCESS_KEY": SECRET, "RESTIC_PASSWORD": clients.PASSWORD}
    return clients.run(["restic", "--no-cache", "--repo", f"s3:{endpoint}/backup", *map(str, words)], own_environment() | key, SECONDS_MAX)


def rclone(stores, *words):
    """`stores` has an endpoint, an access key and a secret for each name."""
    fields = ("TYPE", "PROVIDER", "ENDPOINT", "ACCESS_KEY_ID", "SECRET_ACCESS_KEY")
    settings = {
        f"RCLONE_CONFIG_{name.upper()}_{field}": value
        for name, store in stores.items()
        for field, value in zip(fields, ("s3", "Minio", *store), strict=False)
    }
    return clients.run(["rclone", "--config", "", *map(str, words)], own_environment() | settings, SECONDS_MAX)


def put_small_objects(minio, bucket, count):
    """MinIO unpacks an archive with a third of the CPU that single PUTs take."""
    with tarfile.open(file := minio.folder / "objects.tar", "w") as archive:
        for number in range(count):
            entry = tarfile.TarInfo(f"{number % 100}/{number}")
            entry.size = 1000
            archive.addfile(entry, io.BytesIO(os.urandom(entry.size)))
    minio.s3.create_bucket(Bucket=bucket)
    upload = ["--quiet", "cp", "--disable-multipart", "--attr", "snowball-auto-extract=true", str(file), f"minio/{bucket}"]
    clients.run([str(clients.Mc.program), *upload], minio.environment, SECONDS_MAX)


def fill(world, minio, count):
    for name, statements in USERS.items():
        (world.folder / "policy.json").write_text(policy(*statements))
        minio.mc("admin", "user", "add", "minio", name, SECRET)
        minio.mc("admin", "policy", "create", "minio", name, "policy.json")
        minio.mc("admin", "policy", "attach", "minio", name, "--user", name)
    put_small_objects(minio, "small", count)
    (world.folder / "file").write_bytes(os.urandom(40 << 20))
    restic(minio.endpoint, "init")
    restic(minio.endpoint, "backup", world.folder / "file")
    minio.s3.create_bucket(Bucket="photos", ObjectLockEnabledForBucket=True)
    every_kind(minio.s3, "photos")
    retain_for_a_day(minio.s3, "photos")
    minio.mc("anonymous", "set", "download", "minio/photos/report")
    minio.mc("ilm", "rule", "add", "minio/photos", "--prefix", "old/", "--expire-days", "30")
    minio.mc("tag", "set", "minio/photos", "team=web&cost=1")
    minio.mc("mb", "--with-versioning", "minio/busy")
    minio.mc("encrypt", "set", "sse-s3", "minio/busy")


def write(s3, stop):
    for number in itertools.takewhile(lambda _: not stop.wait(0.05), itertools.count()):
        for bucket in ("busy", "small"):
            s3.put_object(Bucket=bucket, Key=f"live/{number % 7}", Body=str(number).encode())
            s3.delete_object(Bucket=bucket, Key=f"live/{number % 11}")


def run(world):
    with Minio(world.folder) as minio, world.cluster("new") as cluster, ThreadPoolExecutor(1) as pool:
        fill(world, minio, count := world.pick(4000, 100_000))
        add_remote(cluster, "minio", minio)
        admin(cluster, "import", "plan", "minio", "photos", "backup")
        writing = pool.submit(write, minio.s3, stop := threading.Event())
        try:
            first_pass(cluster, minio)
        finally:
            stop.set()
        writing.result()
        change_details(minio.s3, "photos")
        last = admin(cluster, "import", "start", "minio", "--wait")["buckets"]
        assert last["small"]["progress"]["versions"] >= count, last
        assert last["small"]["progress"]["copied"] <= 7 and last["photos"]["progress"]["updated"] == 3, last
        admin(cluster, "import", "verify", "--bytes")
        admin(cluster, "import", "finish")
        minio.mc("admin", "cluster", "iam", "export", "minio")
        admin(cluster, "import", "users", world.folder / "minio-iam-info.zip")
        check(cluster, minio)
    return {"versions": sum(bucket["progress"]["versions"] for bucket in last.values())}


def first_pass(cluster, minio):
    def small():
        return cluster.admin_loose("import", "status", "small").get("buckets", {}).get("small")

    admin(cluster, "import", "start", "minio", "--rate", "1")
    wait_for(lambda: small()["progress"]["versions"], SECONDS_MAX, "the import to advance")
    assert admin(cluster, "import", "pause", "small")["buckets"]["small"]["state"] == "paused"
    admin(cluster, "import", "start", "minio", "--rate", "0")
    minio.restart()
    for node in cluster.storage_nodes():
        cluster.kill(node)
        cluster.up()
    admin(cluster, "import", "status", "--wait")


def check(cluster, minio):
    s3, endpoint = cluster.boto(), cluster.s3["endpoint"]
    for bucket in ("backup", "busy", "photos", "small"):
        assert_same(minio.s3, s3, bucket)
        assert not s3.list_multipart_uploads(Bucket=bucket).get("Uploads")
    assert history(s3, "busy", page=3) == history(s3, "busy")
    assert s3.head_object(Bucket="photos", Key="parts", PartNumber=2)["ContentLength"] == (5 << 20) + 3
    assert s3.head_object(Bucket="photos", Key="encrypted parts", PartNumber=2)["ContentLength"] == 100
    assert s3.get_bucket_lifecycle_configuration(Bucket="photos")["Rules"][0]["Expiration"] == {"Days": 30}
    assert len(s3.get_bucket_tagging(Bucket="photos")["TagSet"]) == 2 and s3.get_bucket_encryption(Bucket="busy")
    assert [requests.get(f"{endpoint}/photos/{key}", timeout=60).status_code for key in ("report", "versions")] == [200, 403]
    restic(endpoint, "check", "--read-data")
    rclone({"old": (minio.endpoint, "reader", SECRET), "new": (endpoint, "reader", SECRET)}, "check", "--download", "old:small", "new:small")
    reader, gallery = (cluster.boto_of({"access": name, "secret": SECRET}) for name in ("reader", "gallery"))
    refused("AccessDenied", reader.put_object, Bucket="small", Key="new")
    refused("AccessDenied", gallery.list_objects_v2, Bucket="backup")
    (marker,) = (entry[2] for entry in history(s3, "photos") if entry[:2] == ("deleted", "DeleteMarker"))
    refused("AccessDenied", gallery.delete_object, Bucket="photos", Key="deleted", VersionId=marker)
    refused("MethodNotAllowed", s3.get_object, Bucket="photos", Key="deleted", VersionId=marker)
    assert s3.delete_object(Bucket="photos", Key="deleted", VersionId=marker)["VersionId"] == marker
    old = {"Bucket": "photos", "Key": "deleted", "VersionId": s3.head_object(Bucket="photos", Key="deleted")["VersionId"]}
    assert s3.copy_object(Bucket="photos", Key="versions", CopySource=old)["CopySourceVersionId"] == old["VersionId"]
    assert gallery.get_object(Bucket="photos", Key="versions")["Body"].read() == b"old"
