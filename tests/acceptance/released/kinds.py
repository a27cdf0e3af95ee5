"""One of each kind of thing that release 0.1 stores beside plain objects: what `contents` leaves out.

`fill` writes them and returns what only the cluster knew: keys, ids, a token. `check` finds them by that.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from botocore.exceptions import ClientError
from kit.cluster import Cluster, create_bucket
from kit.keystone import Keystone
from released.contents import body, swift_client, varied

#: Pieces of large objects, and what they are together.
PIECES = {f"piece/{number}": body(f"piece {number}", 70_000 + number) for number in range(3)}
WHOLE = b"".join(PIECES.values())
FIRST_PART = 5 << 20
#: A whole chunk and a shorter one.
CUT = (5 << 20) + 1
PASSWORD = "a password of release 0.1"
CORS = {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://example.org"], "MaxAgeSeconds": 60}]}
#: In the year 2100.
LATE = "4102444800"

Kept = dict[str, Any]


def fill(cluster: Cluster) -> Kept:
    return {"s3": fill_s3(cluster), "identity": fill_identity(cluster), "swift": fill_swift(cluster)}


def check(cluster: Cluster, kept: Mapping[str, Any]) -> int:
    check_identity(cluster, kept["identity"])
    check_s3(cluster, kept["s3"])
    check_swift(cluster, kept["swift"])
    return len(PIECES) + 12


def fill_s3(cluster: Cluster) -> Kept:
    """A policy that cuts chunks into fragments, versions that were suspended, settings, an upload that is half done."""
    s3 = cluster.boto()
    cluster.admin("policy", "create", "fragments", "--data-fragments", 2, "--parity", 1, "--accept-fewer-domains")
    create_bucket(s3, "fragments", "fragments")
    s3.put_object(Bucket="fragments", Key="cut", Body=varied("cut", CUT))
    s3.create_bucket(Bucket="settings")
    s3.put_bucket_cors(Bucket="settings", CORSConfiguration=CORS)
    s3.put_bucket_tagging(Bucket="settings", Tagging={"TagSet": [{"Key": "colour", "Value": "red"}]})
    s3.put_bucket_versioning(Bucket="settings", VersioningConfiguration={"Status": "Enabled"})
    first = s3.put_object(Bucket="settings", Key="key", Body=b"first", ChecksumAlgorithm="SHA256", ContentType="text/x-first")
    s3.put_bucket_versioning(Bucket="settings", VersioningConfiguration={"Status": "Suspended"})
    s3.put_object(Bucket="settings", Key="key", Body=b"null", ContentLanguage="de", CacheControl="no-cache")
    s3.copy_object(Bucket="settings", Key="copy", CopySource="fragments/cut")
    upload = s3.create_multipart_upload(Bucket="settings", Key="half", ContentType="text/x-half", Metadata={"half": "yes"})["UploadId"]
    part = s3.upload_part(Bucket="settings", Key="half", UploadId=upload, PartNumber=1, Body=body("half", FIRST_PART))
    return {"version": first["VersionId"], "upload": upload, "part": part["ETag"], "varied": True}


def check_s3(cluster: Cluster, kept: Mapping[str, str]) -> None:
    s3 = cluster.boto()
    cut = varied("cut", CUT) if kept.get("varied") else body("cut", 3 << 20)
    assert s3.get_object(Bucket="fragments", Key="cut")["Body"].read() == cut
    assert s3.get_object(Bucket="settings", Key="copy")["Body"].read() == cut
    assert s3.get_bucket_cors(Bucket="settings")["CORSRules"] == CORS["CORSRules"]
    assert s3.get_bucket_tagging(Bucket="settings")["TagSet"] == [{"Key": "colour", "Value": "red"}]
    assert s3.get_bucket_versioning(Bucket="settings")["Status"] == "Suspended"
    first = s3.get_object(Bucket="settings", Key="key", VersionId=kept["version"], ChecksumMode="ENABLED")
    assert (first["Body"].read(), first["ContentType"], len(first["ChecksumSHA256"])) == (b"first", "text/x-first", 44), first
    now = s3.get_object(Bucket="settings", Key="key")
    found = now["Body"].read(), now["VersionId"], now["ContentLanguage"], now["CacheControl"]
    assert found == (b"null", "null", "de", "no-cache"), found
    # The second half is written by today's program.
    upload = {"Bucket": "settings", "Key": "half", "UploadId": kept["upload"]}
    last = s3.upload_part(**upload, PartNumber=2, Body=b"the second half")
    parts = [{"PartNumber": number, "ETag": tag} for number, tag in ((1, kept["part"]), (2, last["ETag"]))]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
    half = s3.get_object(Bucket="settings", Key="half")
    assert half["Body"].read() == body("half", FIRST_PART) + b"the second half"
    assert (half["ContentType"], half["Metadata"]) == ("text/x-half", {"half": "yes"}), half


def first_fragment(cluster: Cluster) -> Path:
    """The disk with the first data fragment of the erasure-coded object."""
    copies = cluster.admin("object", "where", "fragments", "cut")["streams"][0]["chunks"][0]["copies"]
    return cluster.data / "node-1" / f"device-{next(copy['device'] for copy in copies if copy['fragment'] == 0)}"


def check_parity(cluster: Cluster) -> None:
    """Parity is read only when a data fragment is missing: the caller has removed `first_fragment`."""
    assert cluster.boto().get_object(Bucket="fragments", Key="cut")["Body"].read() == varied("cut", CUT)


def fill_identity(cluster: Cluster) -> Kept:
    """A domain of users with everything that opens something, and a token that lives long."""
    keystone = Keystone(cluster.info["keystone"])
    token = keystone.admin()

    def made(path: str, kind: str, by: str = token, **fields: object) -> Any:
        return keystone.must("POST", path, {kind: fields}, by)[kind]

    domain = made("/domains", "domain", name="art")["id"]
    project = made("/projects", "project", name="pictures", domain_id=domain, tags=["blue"])["id"]
    user = made("/users", "user", name="carla", domain_id=domain, password=PASSWORD, email="carla@example.org")["id"]
    group = made("/groups", "group", name="painters", domain_id=domain)["id"]
    keystone.must("PUT", f"/groups/{group}/users/{user}", None, token)
    role = keystone.must("GET", "/roles?name=member", None, token)["roles"][0]["id"]
    # By way of the group.
    keystone.must("PUT", f"/projects/{project}/groups/{group}/roles/{role}", None, token)
    own = login(keystone, password_of(user), project)
    application = made(f"/users/{user}/application_credentials", "application_credential", by=own, name="nightly", roles=[{"id": role}])
    ec2 = keystone.must("POST", f"/users/{user}/credentials/OS-EC2", {"tenant_id": project}, own)["credential"]
    key = cluster.admin("key", "create", "--project", project, "--description", "an operator's")
    return {
        "user": user,
        "project": project,
        "application": {"id": application["id"], "secret": application["secret"]},
        "ec2": {"access": ec2["access"], "secret": ec2["secret"]},
        "key": {"access": key["access_key"], "secret": key["secret_key"]},
        "token": own,
    }


def check_identity(cluster: Cluster, kept: Mapping[str, Any]) -> None:
    keystone = Keystone(cluster.info["keystone"])
    project, token = kept["project"], kept["token"]
    assert keystone.must("GET", f"/users/{kept['user']}", None, token)["user"]["email"] == "carla@example.org"
    assert keystone.must("GET", f"/projects/{project}", None, token)["project"]["tags"] == ["blue"]
    application = {"methods": ["application_credential"], "application_credential": kept["application"]}
    for proof, scope in ((password_of(kept["user"]), project), (application, None)):
        now = login(keystone, proof, scope)
        assert [one["id"] for one in keystone.must("GET", "/auth/projects", None, now)["projects"]] == [project]
    for number, key in enumerate((kept["ec2"], kept["key"])):
        s3 = cluster.boto(key=key)
        s3.create_bucket(Bucket=f"carlas-{number}")
        s3.put_object(Bucket=f"carlas-{number}", Key="key", Body=b"hers")
        try:
            s3.list_objects_v2(Bucket="settings")
        except ClientError as error:
            assert error.response["Error"]["Code"] == "AccessDenied", error
        else:
            raise AssertionError("a key of one project opens a bucket of another")


def password_of(user: str) -> dict[str, Any]:
    return {"methods": ["password"], "password": {"user": {"id": user, "password": PASSWORD}}}


def login(keystone: Keystone, proof: Mapping[str, Any], project: str | None) -> str:
    scope = {"scope": {"project": {"id": project}}} if project else {}
    status, headers, document = keystone.ask("POST", "/auth/tokens", {"auth": {"identity": proof, **scope}})
    assert status == 201, document
    return str(headers["X-Subject-Token"])


def fill_swift(cluster: Cluster) -> Kept:
    """Large objects of both kinds, links, old versions, an object that ends late, settings of account and container."""
    swift = swift_client(cluster)
    swift.post_account({"X-Account-Meta-Temp-URL-Key": "the key of signed links"})
    for container in ("pieces", "large", "versions"):
        swift.put_container(container)
    for name, piece in PIECES.items():
        swift.put_object("pieces", name, piece)
    listed = json.dumps([{"path": f"/pieces/{name}"} for name in PIECES])
    swift.put_object("large", "static", listed, query_string="multipart-manifest=put", headers={"X-Object-Meta-Kind": "static"})
    swift.put_object("large", "dynamic", b"", headers={"X-Object-Manifest": "pieces/piece/"})
    swift.put_object("large", "link", b"", headers={"X-Symlink-Target": "large/static"})
    swift.put_object("large", "late", b"late", headers={"X-Delete-At": LATE})
    swift.post_container("large", {"X-Container-Read": ".r:*,.rlistings", "X-Container-Meta-Quota-Count": "100"})
    swift.post_container("versions", {"X-Versions-Enabled": "true"})
    for number in range(2):
        swift.put_object("versions", "key", f"version {number}")
    return {}


def check_swift(cluster: Cluster, _: Mapping[str, str]) -> None:
    swift = swift_client(cluster)
    assert swift.head_account()["x-account-meta-temp-url-key"] == "the key of signed links"
    for name in ("static", "dynamic", "link"):
        assert swift.get_object("large", name)[1] == WHOLE, name
    assert swift.head_object("large", "static")["x-object-meta-kind"] == "static"
    manifest = json.loads(swift.get_object("large", "static", query_string="multipart-manifest=get")[1])
    assert [piece["name"] for piece in manifest] == [f"/pieces/{name}" for name in PIECES], manifest
    assert swift.head_object("large", "late")["x-delete-at"] == LATE
    container = swift.head_container("large")
    assert (container["x-container-read"], container["x-container-meta-quota-count"]) == (".r:*,.rlistings", "100"), container
    listed = swift.get_container("versions", query_string="versions")[1]
    bodies = [swift.get_object("versions", "key", query_string=f"version-id={row['version_id']}")[1] for row in listed]
    assert bodies == [b"version 1", b"version 0"], bodies
