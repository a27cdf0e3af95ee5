"""The rights that release 0.3 added: an account with IAM entities and keys, bucket policies, ACLs, a website and an expiring key."""

from __future__ import annotations

import urllib.request
from collections.abc import Mapping
from typing import Any

from kit.cluster import Cluster
from kit.iam import Account, Key, allow, deny, policy
from released.protected import refusal

PAGE = b"<p>recorded</p>"
OBJECTS = "arn:aws:s3:::team/*"
BLOCKED = dict.fromkeys(("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), True)


def fill(cluster: Cluster) -> dict[str, Any]:
    account = Account(cluster, "team")
    iam = account.iam
    account.s3.create_bucket(Bucket="team")
    account.s3.put_public_access_block(Bucket="team", PublicAccessBlockConfiguration=BLOCKED)
    for name in ("open", "secret"):
        account.s3.put_object(Bucket="team", Key=name, Body=name.encode())
    # Each of the user's rights and limits comes from another kind of record.
    user = account.user("ana", allow(["s3:PutObject", "s3:DeleteObject"], OBJECTS))
    reads = iam.create_policy(PolicyName="reads", PolicyDocument=policy(allow("s3:GetObjectTagging", OBJECTS)))["Policy"]["Arn"]
    iam.create_policy_version(PolicyArn=reads, PolicyDocument=policy(allow("s3:GetObject", OBJECTS)), SetAsDefault=True)
    iam.create_group(GroupName="readers")
    iam.attach_group_policy(GroupName="readers", PolicyArn=reads)
    iam.add_user_to_group(GroupName="readers", UserName="ana")
    boundary = iam.create_policy(PolicyName="keeps", PolicyDocument=policy(allow(["s3:Get*", "s3:Put*", "sts:*"], "*")))["Policy"]["Arn"]
    iam.put_user_permissions_boundary(UserName="ana", PermissionsBoundary=boundary)
    ana = {"AWS": account.arn("user/ana")}
    account.s3.put_bucket_policy(Bucket="team", Policy=policy(deny("s3:GetObject", "arn:aws:s3:::team/secret", Principal=ana)))
    role = account.role("lists", allow("sts:AssumeRole", Principal=ana), allow("s3:ListBucket", "arn:aws:s3:::team"))
    inactive = Key.of(cluster, iam.create_access_key(UserName="ana")["AccessKey"])
    iam.update_access_key(UserName="ana", AccessKeyId=inactive.access, Status="Inactive")
    fill_public(cluster.boto())
    expiring = cluster.admin("key", "create", "--project", account.id, "--expires", "2100-01-01T00:00:00Z")
    keys = {name: [key.access, key.secret] for name, key in (("root", account.root), ("user", user), ("inactive", inactive))}
    return {"account": account.number, "role": role, "keys": keys | {"expiring": [expiring["access_key"], expiring["secret_key"]]}}


def fill_public(s3: Any) -> None:
    """`documents` removes the policy of the bucket `removable`."""
    for bucket in ("site", "removable"):
        s3.create_bucket(Bucket=bucket)
        s3.put_bucket_policy(Bucket=bucket, Policy=policy(allow("s3:GetObject", f"arn:aws:s3:::{bucket}/*", Principal="*")))
    s3.put_object(Bucket="site", Key="index.html", Body=PAGE, ContentType="text/html")
    s3.put_bucket_website(Bucket="site", WebsiteConfiguration={"IndexDocument": {"Suffix": "index.html"}})
    s3.create_bucket(Bucket="grants", ObjectOwnership="ObjectWriter")
    s3.put_object(Bucket="grants", Key="public", Body=PAGE, ACL="public-read")
    s3.put_object(Bucket="grants", Key="private", Body=PAGE)


def check(cluster: Cluster, kept: Mapping[str, Any]) -> int:
    """Returns how many keys were tried."""
    keys = {name: Key(cluster, *key) for name, key in kept["keys"].items()}
    s3, sts = keys["user"].client("s3"), keys["user"].client("sts")
    assert sts.get_caller_identity()["Arn"] == f"arn:aws:iam::{kept['account']}:user/ana"
    assert s3.get_object(Bucket="team", Key="open")["Body"].read() == b"open"
    s3.put_object(Bucket="team", Key="new", Body=b"new")
    assert refusal(s3.get_object, Bucket="team", Key="secret") == "AccessDenied", "a bucket policy's Deny does not hold"
    assert refusal(s3.delete_object, Bucket="team", Key="open") == "AccessDenied", "a permissions boundary does not hold"
    session = Key.of(cluster, sts.assume_role(RoleArn=kept["role"], RoleSessionName="today")["Credentials"])
    for key in (session, keys["expiring"]):
        assert key.client("s3").list_objects_v2(Bucket="team")["KeyCount"] == 3
    assert refusal(keys["inactive"].client("s3").get_object, Bucket="team", Key="open") == "InvalidAccessKeyId"
    assert keys["root"].client("s3").get_public_access_block(Bucket="team")["PublicAccessBlockConfiguration"] == BLOCKED
    iam = keys["root"].client("iam")
    iam.remove_user_from_group(GroupName="readers", UserName="ana")
    assert iam.get_group(GroupName="readers")["Users"] == []

    endpoint = cluster.s3["endpoint"]
    for request in (f"{endpoint}/grants/public", urllib.request.Request(endpoint, headers={"Host": "site.s3-website.localhost"})):
        with urllib.request.urlopen(request) as response:
            assert response.read() == PAGE
    assert refusal(keys["root"].client("s3").get_object, Bucket="grants", Key="private") == "AccessDenied"
    return len(keys)
