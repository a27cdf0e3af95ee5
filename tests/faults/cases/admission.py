"""A restore brings back a revoked key, which must not work before the operator has revoked it again."""

import shutil
import urllib.error
import urllib.request

from botocore.exceptions import ClientError
from kit.cluster import ONCE, variables
from kit.keystone import Keystone
from kit.waiting import wait_for

SECONDS_MAX = 60
OPERATOR, STRANGER = "192.0.2.7", "192.0.2.8"
# The test acts as a reverse proxy, to have clients that are not on loopback.
SETTINGS = {"HALO_HTTP__TRUSTED_PROXIES": '["127.0.0.1"]'}


def after_restore(world):
    """After a restore only admitted addresses are served, also across a restart, and a later restore refuses them again."""
    with variables(SETTINGS), world.cluster("admission", nodes=1, all_roles=True) as cluster:
        cluster.boto().create_bucket(Bucket="data")
        made = cluster.admin("key", "create", "--name", "leaked")
        leaked = {"access": made["access_key"], "secret": made["secret_key"]}
        backup = back_up(cluster, world.folder / "before-revocation")
        cluster.admin("key", "revoke", leaked["access"])
        assert s3_code(cluster, STRANGER, leaked) == "InvalidAccessKeyId"

        restore(cluster, backup)
        assert s3_code(cluster, STRANGER, leaked) == "ServiceUnavailable"
        assert s3_code(cluster, OPERATOR) == "ServiceUnavailable"
        urls = {api: cluster.info[api]["endpoint"] for api in ("swift", "image", "compute", "network", "volume", "ec2")}
        urls |= {"keystone": cluster.info["keystone"]["auth_url"], "console": cluster.info["console"]["url"]}
        for api, url in urls.items():
            assert status(url, "/") == 503, api
            assert status(url, "/healthcheck") == 200, api
            for path in ("/agent/v1/poll", "/export/v1/x", "/hosts/images/x"):
                assert (status(url, path) == 503) == (api not in ("image", "compute")), (api, path)
        login = Keystone(cluster.info["keystone"]).ask("POST", "/auth/tokens", {}, headers=[("X-Forwarded-For", STRANGER)])
        assert login[2]["error"]["message"].endswith(f"Your address is {STRANGER}."), login
        since = refusal(cluster).split("--since ")[1].split("`")[0]
        assert leaked["access"] in cluster.run("admin", "audit", "--since", since, "--json", *cluster.place).stdout

        cluster.admin("metadata", "admit", "--from", OPERATOR)
        cluster.down()
        cluster.up()
        assert (s3_code(cluster, OPERATOR), s3_code(cluster, STRANGER, leaked)) == (None, "ServiceUnavailable")
        refusal(cluster)
        cluster.admin("key", "revoke", leaked["access"])
        cluster.admin("metadata", "admit", "--all")
        wait_for(lambda: s3_code(cluster, STRANGER) is None, SECONDS_MAX, "all clients to be served")
        assert s3_code(cluster, STRANGER, leaked) == "InvalidAccessKeyId"
        assert "clients_refused" not in cluster.problems()
        assert "nothing was changed" in cluster.admin("metadata", "admit", "--from", OPERATOR)["done"]

        restore(cluster, back_up(cluster, world.folder / "after-admission"))
        assert s3_code(cluster, OPERATOR) == "ServiceUnavailable"
        assert "all clients are served" in cluster.admin("metadata", "accept")["done"]
        wait_for(lambda: s3_code(cluster, STRANGER) is None, SECONDS_MAX, "all clients to be served after accept")
    return {}


def refusal(cluster):
    """What the status says about it."""
    return wait_for(lambda: cluster.problems().get("clients_refused"), SECONDS_MAX, "the status to report the refusal", cluster.problems)


def back_up(cluster, folder):
    cluster.admin("metadata", "backup", "--to", folder)
    return next(folder.glob("*.halo"))


def restore(cluster, backup):
    cluster.down()
    shutil.rmtree(cluster.data / "node-1" / "metadata")
    cluster.admin("metadata", "restore", "--from", backup, "--config", cluster.data / "node-1" / "node.toml")
    cluster.up()


def s3_code(cluster, client, key=None):
    s3 = cluster.boto(key=key, retries=ONCE)
    s3.meta.events.register("before-send", lambda request, **_: request.headers.update({"X-Forwarded-For": client}))
    try:
        s3.list_objects_v2(Bucket="data")
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def status(url, path):
    origin = "/".join(url.split("/")[:3])
    try:
        with urllib.request.urlopen(urllib.request.Request(origin + path, headers={"X-Forwarded-For": STRANGER}), timeout=SECONDS_MAX) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code
