"""MinIO's users are imported, and each key may do in Halo exactly what it may do in MinIO."""

from __future__ import annotations

import datetime
import json
import subprocess
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import boto3
from botocore import UNSIGNED
from botocore.config import Config
from botocore.exceptions import ClientError
from kit.cluster import ONCE, Cluster
from kit.iam import Account, Key, allow, deny, policy
from kit.minio import Minio
from kit.runner import OwnClusters
from kit.sites import add_remote

S3 = "arn:aws:s3:::"
EVERYTHING = allow("s3:*", S3 + "*")
PLACES = {"data": ["home/ann/old-logs", "secret/plan"], "web-logs": ["today"]}
POLICIES = {
    "home folder": [
        allow(["s3:GetObject", "s3:PutObject", "s3:DeleteObject"], S3 + "data/home/${aws:username}/*"),
        allow("s3:ListBucket", S3 + "data", Condition={"StringLike": {"s3:prefix": "home/${aws:username}/*"}}),
    ],
    "guard": [deny("s3:*Object", S3 + "data/secret/*"), deny(["s3:ListBucket*", "s3:DeleteObjectVersion"], S3 + "web-logs/*")],
    "logs": [allow("s3:*", S3 + "*-logs/*")],
    "no-reads": [allow(["s3:Put*", "s3:List*", "s3:Delete*"], S3 + "data/*")],
    "versions": [allow(["s3:GetObjectVersion", "s3:DeleteObjectVersion", "s3:ListBucketVersions"], S3 + "data*")],
    "conditions": [
        allow("s3:GetObject", S3 + "*", Condition={"StringEquals": {"s3:ExistingObjectTag/bucket": "data"}}),
        allow(["s3:PutObject", "s3:DeleteObject"], S3 + "*", Condition={"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}}),
        deny("s3:DeleteObject", S3 + "*", Condition={"StringNotEquals": {"s3:versionid": ""}}),
        deny("s3:PutObject", S3 + "*", Condition={"ForAllValues:StringNotEquals": {"s3:RequestObjectTagKeys": "other"}}),
    ],
    "large": [allow("s3:GetObject", [S3 + "web-logs/*", *(f"{S3}bucket-{number}/*" for number in range(300))])],
}
USERS = {
    "ann": ["home folder"],
    "Ann": ["home folder", "large"],
    "bob+s3@example.org": ["logs", "diagnostics"],
    "carl": ["no-reads"],
    "dora": ["versions", "writeonly"],
    "emil": ["conditions"],
    "boss": ["consoleAdmin"],
    "off": ["readwrite"],
    "paused": ["readonly"],
}
ACCOUNTS = {
    "ann-all": ("ann", []),
    "ann-wide": ("ann", [EVERYTHING, deny("s3:DeleteObject", S3 + "*")]),
    "boss-reads": ("boss", [allow("s3:GetObject", S3 + "data/*")]),
    "boss-admin": ("boss", [allow("admin:*")]),
    "boss-off": ("boss", []),
    "off-all": ("off", []),
    "root-all": (None, []),
    "root-logs": (None, POLICIES["logs"]),
}


def secret_of(key: str) -> str:
    return f"pass phrase {key}"


def client(endpoint: str, key: str, secret: str | None = None) -> Any:
    """Anonymous if the key is empty."""
    config = Config(signature_version="s3v4" if key else UNSIGNED, s3={"addressing_style": "path"}, retries=ONCE)
    s3 = boto3.client("s3", "us-east-1", endpoint_url=endpoint, aws_access_key_id=key, aws_secret_access_key=secret or secret_of(key), config=config)
    # MinIO drops the connection after some refusals.
    s3.meta.events.register("before-send", lambda request, **_: request.headers.update(Connection="close"))
    return s3


def is_allowed(request: Callable[..., Any], **arguments: Any) -> bool:
    try:
        request(**arguments)
    except ClientError as error:
        assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 403, error
        return False
    return True


def rights(root: Any, s3: Any) -> set[str]:
    """The requests that a client may make."""
    requests: list[tuple[str, dict[str, Any]]] = []
    for bucket, keys in PLACES.items():
        requests += [(name, {"Bucket": bucket}) for name in ("head_bucket", "get_bucket_versioning", "get_bucket_acl", "list_multipart_uploads")]
        for key in keys:
            place = {"Bucket": bucket, "Key": key}
            version = place | {"VersionId": root.put_object(**place, Tagging=f"bucket={bucket}")["VersionId"]}
            requests += [(name, which) for name in ("get_object", "get_object_tagging") for which in (place, version)]
            requests += [("list_objects_v2", {"Bucket": bucket, "Prefix": key}), ("list_object_versions", {"Bucket": bucket, "Prefix": key})]
            requests += [("put_object_tagging", version | {"Tagging": {"TagSet": [{"Key": "a", "Value": "b"}]}})]
            requests += [("put_object", place), ("put_object", place | {"Tagging": "a=b"}), ("create_multipart_upload", place | {"Tagging": "a=b"})]
            requests += [("delete_object", place), ("delete_object", version)]
    return {f"{name} {given | {'VersionId': 'VersionId' in given}}" for name, given in requests if is_allowed(getattr(s3, name), **given)}


class Sites:
    """A MinIO, and the project that gets its users."""

    def __init__(self, minio: Minio, cluster: Cluster, folder: Path) -> None:
        self.minio, self.cluster, self.folder = minio, cluster, folder
        self.account = Account(cluster, "apps")
        self.export = folder / "export.zip"

    def admin(self, command: str, *words: object) -> None:
        self.minio.mc("admin", *command.split(), "minio", *words)

    def file(self, statements: list[Any]) -> Path:
        (self.folder / "policy.json").write_text(policy(*statements))
        return self.folder / "policy.json"

    def write_export(self) -> None:
        self.export.unlink(missing_ok=True)
        self.admin("cluster iam export", "--output", self.export)

    def edited(self, **changes: Callable[[str], str | None]) -> Path:
        """A copy of the export, with some of its files changed or left out."""
        path = self.folder / "edited.zip"
        with zipfile.ZipFile(self.export) as source, zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as target:
            for name in source.namelist():
                if text := changes.get(Path(name).stem, str)(source.read(name).decode()):
                    target.writestr(name, text)
        return path

    def run(self, *words: object) -> subprocess.CompletedProcess[str]:
        done = self.cluster.run("admin", "import", "users", *words, "--project", "apps", "--json", *self.cluster.place)
        assert secret_of("") not in done.stdout + done.stderr
        return done

    def imported(self, *words: object, problems: int = 0) -> Any:
        done = self.run(*words, "--root-user", self.minio.access_key)
        assert done.returncode == bool(problems) and len(json.loads(done.stdout)["problems"]) == problems, done
        return json.loads(done.stdout)

    def compare(self, *keys: str) -> set[str]:
        """Returns the keys that may do nothing."""
        powerless = set()
        for key in keys:
            before = rights(self.minio.s3, client(self.minio.endpoint, key))
            after = rights(self.account.s3, client(self.cluster.s3["endpoint"], key))
            assert before == after, f"{key} gained {sorted(after - before)} and lost {sorted(before - after)}"
            powerless |= set() if after else {key}
        return powerless

    def writes(self, key: str, secret: str | None = None) -> bool:
        return is_allowed(client(self.cluster.s3["endpoint"], key, secret).put_object, Bucket="data", Key="home/ann/new")


def fill(sites: Sites) -> None:
    for s3 in (sites.minio.s3, sites.account.s3):
        for bucket in PLACES:
            s3.create_bucket(Bucket=bucket)
            s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    for name, statements in POLICIES.items():
        sites.admin("policy create", name, sites.file(statements))
    for name, policies in USERS.items():
        sites.admin("user add", name, secret_of(name))
        sites.admin("policy attach", *policies, "--user", name)
    sites.admin("group add", "staff", "boss")
    sites.admin("policy attach", "guard", "--group", "staff")
    sites.admin("group add", "resting", "paused")
    expiry = datetime.date.today() + datetime.timedelta(days=30)
    for key, (parent, statements) in ACCOUNTS.items():
        limits = ["--policy", sites.file(statements), "--expiry", expiry] if statements else []
        sites.admin("user svcacct add", parent or sites.minio.access_key, "--access-key", key, "--secret-key", secret_of(key), *limits)
    sites.admin("group disable", "resting")
    sites.admin("user disable", "off")
    sites.admin("user svcacct disable", "boss-off")
    sites.write_export()


def bad_exports_and_dry_runs_change_nothing(sites: Sites) -> None:
    whole, path = sites.export.read_bytes(), sites.folder / "bad.zip"
    checksum = whole.index(b"PK\1\2") + 16
    for content, words in [
        (whole[:-100], "no complete zip"),
        (whole[:checksum] + b"1234" + whole[checksum + 4 :], "damaged"),
        (bytes(5 << 20), "larger than"),
        (sites.edited(group_mappings=lambda _: None).read_bytes(), "missing"),
        (sites.edited(users=lambda text: text + " " * (64 << 20)).read_bytes(), "unpacks to more"),
        (sites.edited(users=lambda _: json.dumps({"ann": secret_of("ann")})).read_bytes(), "malformed"),
        (sites.edited(svcaccts=lambda text: text.replace("sessionPolicy", "other")).read_bytes(), "malformed"),
    ]:
        path.write_bytes(content)
        done = sites.run(path)
        assert done.returncode and words in done.stdout + done.stderr, done
    assert sites.run(sites.export, "--dry-run").stdout.count("--root-user") == 2
    assert not sites.account.iam.list_users()["Users"] and not sites.account.iam.list_policies(Scope="Local")["Policies"]


def what_is_taken_stays(sites: Sites) -> None:
    iam, secret = sites.account.iam, sites.folder / "secret"
    secret.write_text("another-secret\n")
    sites.account.key("--access-key", "carl", "--secret-key-file", str(secret))
    iam.create_user(UserName="dora")
    guard = iam.create_policy(PolicyName="guard", PolicyDocument=policy(EVERYTHING))["Policy"]["Arn"]
    # These three, the group that needs the policy, and its member with three service accounts.
    assert sites.imported(sites.export, "--dry-run", problems=8) == sites.imported(sites.export, problems=8)
    assert sites.writes("ann") and sites.writes("carl", "another-secret")
    assert not any(sites.writes(key) for key in ("carl", "dora", "boss"))
    # IAM refuses these if anything was attached or added.
    iam.delete_policy(PolicyArn=guard)
    iam.delete_user(UserName="dora")
    sites.cluster.admin("key", "revoke", "carl")


def rights_are_equal(sites: Sites) -> None:
    # An interruption can leave a user without its key.
    sites.account.root.client("iam", parameter_validation=False).delete_access_key(UserName="emil", AccessKeyId="emil")
    sites.imported(sites.export)
    assert sites.compare(*USERS, *ACCOUNTS) == {"off", "paused", "boss-admin", "boss-off", "off-all"}
    for key in ("boss", "carl", "root-all"):
        assert not is_allowed(Key(sites.cluster, key, secret_of(key)).client("iam").list_users)
    session = Key(sites.cluster, "ann-wide", secret_of("ann-wide")).client("sts").get_session_token()["Credentials"]
    assert rights(sites.account.s3, Key.of(sites.cluster, session).client("s3")) == rights(sites.minio.s3, client(sites.minio.endpoint, "ann-wide"))
    sites.write_export()
    assert sites.imported(sites.export)["changes"] == []


def a_newer_export_is_followed(sites: Sites) -> None:
    sites.admin("user remove", "carl")
    sites.admin("user enable", "off")
    sites.admin("user add", "dora", "a-new-secret")
    sites.admin("policy create", "logs", sites.file(POLICIES["versions"]))
    sites.admin("policy detach", "large", "--user", "Ann")
    sites.cluster.admin("key", "revoke", "root-all")
    sites.write_export()
    sites.imported(sites.export)
    assert sites.compare("carl", "off-all", "bob+s3@example.org", "Ann") == {"carl", "Ann"}
    assert sites.writes("dora", "a-new-secret") and not sites.writes("dora") and not sites.writes("root-all")

    assert sites.writes("ann-all") and sites.writes("boss")
    export = sites.edited(svcaccts=lambda text: text.replace("1970-", "2020-"), policies=lambda text: json.dumps(json.loads(text) | {"guard": 1}))
    sites.imported(export, problems=6)
    assert sites.writes("ann") and not sites.writes("ann-all") and not sites.writes("boss")


def a_bucket_policy_binds_only_anonymous_callers(sites: Sites) -> None:
    statements = [allow(["s3:GetObject", "s3:ListBucket"], [S3 + "data", S3 + "data/*"]), deny("s3:GetObject", S3 + "data/secret/*")]
    sites.minio.s3.put_bucket_policy(Bucket="data", Policy=policy(*(statement | {"Principal": "*"} for statement in statements)))
    sites.account.s3.delete_bucket(Bucket="data")
    add_remote(sites.cluster, "minio", sites.minio)
    sites.cluster.admin("import", "start", "minio", "data", "--project", "apps", "--wait")
    sites.cluster.admin("import", "finish", "--force")
    # The policy stays, so the later comparisons show that it does not affect keys.
    assert not sites.compare("")


def run(world: OwnClusters) -> None:
    with Minio(world.folder) as minio, world.cluster("users", nodes=1) as cluster:
        sites = Sites(minio, cluster, world.folder)
        fill(sites)
        a_bucket_policy_binds_only_anonymous_callers(sites)
        bad_exports_and_dry_runs_change_nothing(sites)
        what_is_taken_stays(sites)
        rights_are_equal(sites)
        a_newer_export_is_followed(sites)
