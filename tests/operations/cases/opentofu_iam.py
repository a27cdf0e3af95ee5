"""OpenTofu manages buckets, policies, a user and a role through three processes, and restic backs up with the user's key."""

import json

from kit import backup_key
from kit.balancer import balanced
from kit.cluster import SWIFT_KEYS, variables
from kit.iam import Account, Key
from kit.runner import Figures, OwnClusters
from reader import need
from tofu import Tofu, offline


@offline
def run(world: OwnClusters) -> Figures:
    need("restic")
    with variables(SWIFT_KEYS), world.cluster("tofu", all_roles=True) as cluster, balanced(cluster):
        account = Account(cluster, "office")
        account.s3.create_bucket(Bucket="state")
        # The case `opentofu` uses the address.
        by_name = {"AWS_ENDPOINT_URL": cluster.s3["endpoint"].replace("127.0.0.1", "localhost")}
        tofu = Tofu(world.folder, "access.tf", cluster.environment() | account.root.variables() | by_name)
        tofu.run("init")
        tofu.run("apply", "-auto-approve")
        key = Key.of(cluster, json.loads(tofu.run("output", "-json"))["key"]["value"])
        backup_key.check(account, key, account.arn("role/prune"), world.folder)
        tofu.run("plan", "-detailed-exitcode")
        tofu.run("destroy", "-auto-approve")
        assert [bucket["Name"] for bucket in account.s3.list_buckets()["Buckets"]] == ["state"]
        iam = account.iam
        left = iam.list_users()["Users"] + iam.list_groups()["Groups"] + iam.list_roles()["Roles"] + iam.list_policies(Scope="Local")["Policies"]
        assert not left, left
    return {}
