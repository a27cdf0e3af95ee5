"""What an operator sees of clients that do wrong: one line in the log for a refusal, no error, and uploads that were left.

And of a directory that cannot work: a warning at the start, and a problem in the status.
"""

from __future__ import annotations

import contextlib
import socket
import subprocess
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any
from unittest import mock

import botocore.auth
import openstack
import yaml
from botocore.exceptions import ClientError
from kit.cluster import free_ports, own_environment
from kit.runner import Skipped
from kit.waiting import wait_for

BUCKET = "manners"
PART = b"p" * 100_000
SECONDS_MAX = 60
SLAPD = Path("/usr/sbin/slapd")
ENTRIES = """\
dn: dc=example
objectClass: domain
dc: example

dn: uid=alice,dc=example
objectClass: inetOrgPerson
uid: alice
cn: Alice
sn: A
"""


def run(world: Any) -> dict[str, int]:
    with world.cluster("manners", nodes=1) as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket=BUCKET)
        left_uploads_are_shown(cluster, s3)
        requests = refusals(cluster, s3)
        cluster.down()
        lines = logged(cluster.data)
    for request in requests:
        about = [line for line in lines if request in line]
        assert len(about) == 1, f"{len(about)} lines about the request {request}: {about}"
    loud = [line for line in lines if " ERROR " in line or " s3s::" in line]
    assert not loud, f"refusals and a stop need no operator: {loud}"
    with world.cluster("directory", nodes=1, all_roles=True) as cluster:
        a_directory_that_cannot_work_is_named(cluster, world.folder / "slapd")
    with world.cluster("uploads", nodes=1, all_roles=True) as cluster:
        left_uploads_end(cluster)
    return {"refused requests": len(requests)}


def left_uploads_are_shown(cluster: Any, s3: Any) -> None:
    upload = {"Bucket": BUCKET, "Key": "left"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    for number in (1, 2):
        s3.upload_part(**upload, PartNumber=number, Body=PART)
    [bucket] = [line for line in cluster.admin("bucket", "list")["buckets"] if line["name"] == BUCKET]
    assert (bucket["objects"], bucket["uploads"]) == (0, 1), bucket
    [held] = cluster.admin("bucket", "uploads")["buckets"]
    assert (held["bucket"], held["uploads"], held["parts"], held["bytes"]) == (BUCKET, 1, 2, 2 * len(PART)), held
    s3.abort_multipart_upload(**upload)
    assert cluster.admin("bucket", "uploads")["buckets"] == []


def left_uploads_end(cluster: Any) -> None:
    """The node's clocks leap, the steady one too, so that its hourly look comes at once."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        raise Skipped("faketime is not installed")
    s3, clock, now = cluster.boto(), cluster.data / "clock", botocore.auth.get_current_datetime
    s3.create_bucket(Bucket=BUCKET)
    s3.create_multipart_upload(Bucket=BUCKET, Key="first")

    def hours_later(hours: int) -> Any:
        # The node must never read half a file.
        draft = clock.with_suffix(".new")
        draft.write_text(f"+{hours}h")
        draft.replace(clock)
        return mock.patch.object(botocore.auth, "get_current_datetime", lambda: now() + timedelta(hours=hours))

    def left() -> list[str] | None:
        with contextlib.suppress(ClientError):
            return [upload["Key"] for upload in s3.list_multipart_uploads(Bucket=BUCKET).get("Uploads", [])]
        return None

    hours_later(0)
    variables = {
        "HALO_PROXY__UNFINISHED_UPLOAD_DAYS": "1",
        "LD_PRELOAD": str(library),
        "FAKETIME_TIMESTAMP_FILE": str(clock),
        "FAKETIME_CACHE_DURATION": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "0",
        "NO_FAKE_STAT": "1",
    }
    with restarted(cluster, variables):
        with hours_later(12):
            wait_for(lambda: left() == ["first"], SECONDS_MAX, "half a day to pass", left)
            s3.create_multipart_upload(Bucket=BUCKET, Key="second")
        with hours_later(30):
            wait_for(lambda: left() == ["second"], SECONDS_MAX, "the upload of more than a day to end, and no other", left)
        with hours_later(40):
            wait_for(lambda: left() == [], SECONDS_MAX, "a later look to end the other", left)


def a_directory_that_cannot_work_is_named(cluster: Any, folder: Path) -> None:
    with directory(folder) as url:
        with (cluster.data / "node-1" / "node.toml").open("a") as configuration:
            configuration.write(
                f'\n[[identity.ldap]]\ndomain = "corp"\nurl = "{url}"\nca_file = "{folder}/certificate.pem"\n'
                'user_base = "dc=example"\nbind_dn = "cn=halo,dc=example"\nrefresh_s = 1\n'
            )
        cluster.down()
        cluster.up()
        [warning] = [line for line in logged(cluster.data) if "`bind_dn` has no password" in line]
        assert " WARN " in warning and "domain corp" in warning, warning
        # The directory is asked only about those who were seen here.
        with openstack.connect(load_yaml_config=False, load_envvars=False, **administrator(cluster)) as cloud:
            corp = cloud.identity.create_domain(name="corp")
            assert [user.name for user in cloud.identity.users(domain_id=corp.id)] == ["alice"]
        assert "directory" not in cluster.problems(), cluster.problems()

    def is_named() -> bool:
        return "domain corp is unavailable" in cluster.problems().get("directory", "")

    wait_for(is_named, SECONDS_MAX, "the status to name the directory", cluster.problems)


def administrator(cluster: Any) -> dict[str, Any]:
    [cloud] = yaml.safe_load((cluster.data / "clouds.yaml").read_text())["clouds"].values()
    return cloud


@contextlib.contextmanager
def directory(folder: Path) -> Iterator[str]:
    """OpenLDAP with one person; yields its URL."""
    if not SLAPD.exists():
        raise Skipped("slapd is not installed")
    folder.mkdir()
    certificate, key, settings = folder / "certificate.pem", folder / "key.pem", folder / "slapd.conf"
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=directory", "-out", certificate, "-keyout", key]
    extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    subprocess.run([*request, *extensions], check=True, capture_output=True)
    schemas = "".join(f"include /etc/ldap/schema/{name}.schema\n" for name in ("core", "cosine", "inetorgperson"))
    settings.write_text(
        f"{schemas}modulepath /usr/lib/ldap\nmoduleload back_mdb\nTLSCertificateFile {certificate}\nTLSCertificateKeyFile {key}\n"
        f"database mdb\nsuffix dc=example\ndirectory {folder}\n"
    )
    subprocess.run([SLAPD, "-T", "add", "-f", settings], input=ENTRIES, text=True, check=True, capture_output=True)
    [port] = free_ports(1)
    url = f"ldaps://127.0.0.1:{port}"

    def listens() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    process = subprocess.Popen([SLAPD, "-d", "0", "-h", url, "-f", settings])
    try:
        wait_for(listens, SECONDS_MAX, "slapd to listen")
        yield url
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def restarted(cluster: Any, variables: dict[str, str]) -> Iterator[None]:
    """The only node, with variables that `halo up` itself must not have."""
    cluster.down()
    folder = cluster.data / "node-1"
    command = [cluster.halo, "server", "--config", str(folder / "node.toml")]
    with (folder / "halo.log").open("a") as log:
        process = subprocess.Popen(command, env=own_environment() | variables, stdout=log, stderr=log)
    try:
        wait_for(lambda: cluster.run("admin", "bucket", "list", *cluster.place).returncode == 0, SECONDS_MAX, "the node to serve")
        yield
    finally:
        process.kill()
        process.wait()


def refusals(cluster: Any, s3: Any) -> list[str]:
    """Is refused in several ways, and returns the ids of these requests."""
    unknown = cluster.boto_of({"access": "NOSUCHKEY", "secret": "none"})
    wrong = cluster.boto_of({"access": cluster.s3["access_key"], "secret": "wrong"})
    requests = []
    for client, more, code in (
        (unknown, {}, "InvalidAccessKeyId"),
        (wrong, {}, "SignatureDoesNotMatch"),
        (s3, {"Bucket": "missing"}, "NoSuchBucket"),
        (s3, {"ACL": "public-read"}, "AccessControlListNotSupported"),
        (s3, {"ServerSideEncryption": "aws:kms:dsse"}, "NotImplemented"),
    ):
        try:
            client.put_object(**{"Bucket": BUCKET, "Key": "k", "Body": b"x", **more})
        except ClientError as refused:
            assert refused.response["Error"]["Code"] == code, refused.response
            requests.append(refused.response["ResponseMetadata"]["RequestId"])
        else:
            raise AssertionError(f"taken instead of {code}")
    return requests


def logged(data: Path) -> list[str]:
    return [line for log in data.glob("*/halo.log") for line in log.read_text().splitlines()]
