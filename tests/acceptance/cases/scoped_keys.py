"""A key with a scope does what the scope says and nothing else, over every API. Sessions end with their key."""

import hashlib
import json

from kit import backup_key
from kit.balancer import balanced
from kit.cluster import SWIFT_KEYS, variables
from kit.iam import Account, Key, allow, policy
from kit.keystone import Keystone
from kit.locks import refused
from kit.swift_v1 import Swift
from kit.waiting import wait_for

SECONDS_MAX = 60
OWN, OTHER = {"Bucket": "own", "Key": "file"}, {"Bucket": "other", "Key": "file"}


def run(world):
    with variables(SWIFT_KEYS), world.cluster("scopes", all_roles=True) as cluster, balanced(cluster):
        account, neighbour = Account(cluster, "office"), Account(cluster, "neighbour")
        neighbour.s3.create_bucket(Bucket="foreign")
        for place in (OWN, OTHER):
            account.s3.create_bucket(Bucket=place["Bucket"])
            account.s3.put_object(**place, Body=b"data")
        for name in ("missing", "foreign", ""):
            assert "has no bucket" in cluster.admin_refused("key", "create", "--project", account.id, "--bucket", name)
        for check in (one_bucket, one_container, read_only, storage_only, roles, by_a_member):
            world.say(check.__name__)
            check(account)
    return {}


def ec2(key):
    return key.client("ec2", key.cluster.info["ec2"]["endpoint"])


def one_bucket(account):
    key = account.key("--bucket", "own")
    s3 = key.client("s3")
    everybody = allow("s3:GetObject", "arn:aws:s3:::other/*", Principal="*")
    account.s3.put_bucket_policy(Bucket="other", Policy=policy(everybody))
    Swift(account.key(), account.id).must("PUT", "own/link", {"X-Symlink-Target": "other/file"})
    s3.create_bucket(Bucket="own")
    s3.copy_object(Bucket="own", Key="copy", CopySource=OWN)
    s3.delete_object(Bucket="own", Key="copy")
    assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == ["own"]
    assert "scope" in refused("AccessDenied", s3.get_object, **OTHER)
    refused("AccessDenied", s3.get_object, Bucket="own", Key="link")
    refused("AccessDenied", s3.copy_object, **OWN, CopySource=OTHER)
    refused("AccessDenied", s3.copy_object, **OTHER, CopySource=OWN)
    refused("AccessDenied", s3.delete_bucket_policy, Bucket="other")
    refused("AccessDenied", s3.create_bucket, Bucket="new")
    account.s3.delete_bucket_policy(Bucket="other")
    refused("AccessDenied", s3.delete_objects, Bucket="other", Delete={"Objects": [{"Key": "file"}]})


def one_container(account):
    swift = Swift(account.key("--bucket", "own"), account.id)
    assert swift.must("GET", "own/file").content == b"data"
    swift.must("PUT", "own/dynamic", {"X-Object-Manifest": "other/f"})
    for method, path, headers in (
        ("GET", "", {}),
        ("POST", "", {"X-Account-Meta-Temp-URL-Key": "key"}),
        ("GET", "other/file", {}),
        ("PUT", "new", {}),
        ("GET", "own/link", {}),
        ("GET", "own/dynamic", {}),
        ("PUT", "own/copy", {"X-Copy-From": "other/file"}),
        ("COPY", "own/file", {"Destination": "other/copy"}),
        ("POST", "own", {"X-Container-Sync-Key": "key"}),
        ("POST", "own", {"X-History-Location": "other"}),
    ):
        assert swift.status(method, path, headers) == 403, (method, path, headers)
    assert swift.status("PUT", "own/static?multipart-manifest=put", json=[{"path": "other/file"}]) == 400
    deleted = swift.must("POST", "?bulk-delete", {"Content-Type": "text/plain", "Accept": "application/json"}, data="other/file\nown/dynamic")
    assert deleted.json()["Number Deleted"] == 1
    account.s3.head_object(**OTHER)


def read_only(account):
    Swift(account.key(), account.id).must("POST", "", {"X-Account-Meta-Temp-URL-Key": "writes"})
    key = account.key("--read-only")
    s3, swift = key.client("s3"), Swift(key, account.id)
    assert s3.get_object(**OTHER)["Body"].read() == b"data"
    refused("AccessDenied", s3.put_object, **OWN)
    refused("AccessDenied", s3.delete_object, **OWN)
    assert swift.status("DELETE", "own/file") == swift.status("COPY", "own/file", {"Destination": "own/copy"}) == 403
    assert "X-Account-Meta-Temp-URL-Key" not in swift.must("HEAD").headers
    ec2(key).describe_key_pairs()
    refused("UnauthorizedOperation", ec2(key).create_key_pair, KeyName="mine")
    refused("AccessDenied", key.client("sts").get_session_token)


def storage_only(account):
    cluster, key = account.cluster, backup_key.keystone_key(account)
    session = Key.of(cluster, key.client("sts").get_session_token()["Credentials"])
    ec2(key).describe_key_pairs()
    assert backup_key.token_statuses(account, key) == [200, 200, 200]

    cluster.admin("key", "narrow", key.access, "--storage-only")
    key.client("s3").put_object(**OTHER, Body=b"data")
    key.client("sts").get_caller_identity()
    for _ in range(cluster.nodes):
        refused("InvalidAccessKeyId", session.client("s3").get_object, **OWN)
        refused("AccessDenied", key.client("sts").get_session_token)
    refused("UnauthorizedOperation", ec2(key).describe_key_pairs)
    refused("AccessDenied", key.client("iam").list_users)
    assert backup_key.token_statuses(account, key) == [401, 401, 200]

    cluster.admin("key", "narrow", key.access, "--bucket", "own")
    assert "only be narrowed" in cluster.admin_refused("key", "narrow", key.access, "--bucket", "other")
    assert "root key" in cluster.admin_refused("key", "narrow", account.root.access, "--read-only")

    def listed():
        (line,) = [line for line in cluster.admin("key", "list")["keys"] if line["access_key"] == key.access]
        return line

    assert listed()["scope"] == {"services": "storage", "buckets": ["own"], "read_only": False}
    wait_for(lambda: set(listed()["last_used_ms"]) == {"s3", "sts", "iam", "ec2", "keystone"}, SECONDS_MAX, "the uses", listed)
    cluster.admin("key", "revoke", key.access)
    refused("InvalidAccessKeyId", key.client("s3").get_object, **OWN)


def roles(account):
    cluster, key, narrow = account.cluster, account.key(), account.key("--storage-only")
    sts = key.client("sts")
    names = [one.client("sts").get_caller_identity()["Arn"] for one in (key, narrow)]
    for_account = account.role("for-account", allow("sts:AssumeRole", Principal={"AWS": account.number}), allow("*", "*"))
    named = account.role("named", allow("sts:AssumeRole", Principal={"AWS": names}), allow("*", "*"))
    assert names[0] in refused("AccessDenied", sts.assume_role, RoleArn=for_account, RoleSessionName="one")
    refused("AccessDenied", narrow.client("sts").assume_role, RoleArn=named, RoleSessionName="one")
    first = Key.of(cluster, sts.assume_role(RoleArn=named, RoleSessionName="one")["Credentials"])
    second = Key.of(cluster, first.client("sts").assume_role(RoleArn=for_account, RoleSessionName="two")["Credentials"])
    for session in (first, second) * cluster.nodes:
        session.client("s3").head_object(**OWN)
    cluster.admin("key", "revoke", key.access)
    for session in (first, second) * cluster.nodes:
        refused("InvalidAccessKeyId", session.client("s3").get_object, **OWN)


def by_a_member(account):
    keystone = Keystone(account.cluster.info["keystone"])
    project, user = keystone.tenant(keystone.admin(), "team", "a long password")
    _, token, _ = keystone.login("team", "a long password", project)

    def create(scope):
        return keystone.ask("POST", f"/users/{user}/credentials/OS-EC2", {"tenant_id": project, "scope": scope}, token)

    for scope in ({"buckets": []}, {"buckets": ["own"]}, {"readonly": True}, "storage"):
        assert create(scope)[0] == 400, scope
    made = create({"services": "storage"})[2]["credential"]
    s3 = Key(account.cluster, made["access"], made["secret"]).client("s3")
    s3.create_bucket(Bucket="team")

    def change(scope):
        path = f"/credentials/{hashlib.sha256(made['access'].encode()).hexdigest()}"
        return keystone.ask("PATCH", path, {"credential": {"type": "ec2", "user_id": user, "blob": json.dumps({"scope": scope})}}, token)[0]

    assert [change({"buckets": ["team"], "read_only": True}), change({"buckets": ["team"]}), change({})] == [200, 400, 400]
    s3.list_objects_v2(Bucket="team")
    refused("AccessDenied", s3.put_object, Bucket="team", Key="file")
