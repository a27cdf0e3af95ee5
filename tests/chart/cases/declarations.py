"""The commands of docs/declarations.md, what a declared user may do, and nodes that apply the file themselves."""

import boto3
from botocore.exceptions import ClientError
from kit import metrics, page
from kit.cluster import variables
from kit.waiting import wait_for
from kubernetes import ROOT

MANUAL = ROOT / "docs/declarations.md"


def run(world):
    (folder := world.folder / "declarations").mkdir()
    with world.cluster("by-hand", nodes=1) as cluster:
        environment = cluster.environment() | {"HALO_DATA": str(cluster.data)}
        environment["PATH"] = f"{world.halo.parent}:{environment['PATH']}"
        problem, _ = page.run_all(MANUAL, page.blocks(MANUAL.read_text()), folder, environment)
        assert not problem, problem
        assert cluster.admin("apply", folder / "storage.toml") == {"changes": [], "notes": []}
        cluster.boto().create_bucket(Bucket="other")
        check_rights(user(cluster, folder))
        audit = cluster.run("admin", "audit", "--json", "--data", cluster.data).stdout
        assert "add the access key restic" in audit and (folder / "restic.secret").read_text().strip() not in audit
        cluster.admin("key", "revoke", "restic")
        cluster.admin("apply", folder / "storage.toml")
        assert code_of(lambda: user(cluster, folder).list_buckets()) == "InvalidAccessKeyId"

    with variables({"HALO_ADMIN__DECLARATIONS_FILE": str(folder / "storage.toml")}), world.cluster("watching", nodes=3) as cluster:
        assert code_of(lambda: user(cluster, folder).list_buckets()) is None
        (folder / "restic.secret").write_text("short")
        wait_for(lambda: "8 to 256" in str(cluster.status()["warnings"]), 60, "the warning")
        assert 1 in metrics.values(cluster, "halo_declarations_failed")
        (folder / "restic.secret").write_text("12345678")
        wait_for(lambda: not any(metrics.values(cluster, "halo_declarations_failed")), 60, "the new secret")
        assert code_of(lambda: user(cluster, folder).list_buckets()) is None


def user(cluster, folder):
    keys = {"aws_access_key_id": "restic", "aws_secret_access_key": (folder / "restic.secret").read_text().strip()}
    return boto3.client("s3", endpoint_url=cluster.s3["endpoint"], region_name="us-east-1", **keys)


def code_of(request):
    try:
        request()
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def check_rights(s3):
    place = {"Bucket": "backup", "Key": "k"}
    version = s3.put_object(**place, Body=b"data")["VersionId"]
    assert s3.head_object(**place)["ObjectLockMode"] == "GOVERNANCE"
    s3.delete_object(**place)
    assert s3.get_object(**place, VersionId=version)["Body"].read() == b"data"
    for request in (
        lambda: s3.delete_object(**place, VersionId=version, BypassGovernanceRetention=True),
        lambda: s3.delete_bucket_lifecycle(Bucket="backup"),
        lambda: s3.put_bucket_versioning(Bucket="backup", VersioningConfiguration={"Status": "Suspended"}),
        lambda: s3.list_objects_v2(Bucket="other"),
        lambda: s3.create_bucket(Bucket="backup2"),
    ):
        assert code_of(request) == "AccessDenied"
