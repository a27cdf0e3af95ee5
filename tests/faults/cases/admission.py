"""A restore brings back a revoked key, which must not work before the operator has revoked it again."""

import itertools
import json
import select
import shutil
import socket
import urllib.error
import urllib.parse
import urllib.request
from concurrent.futures import ThreadPoolExecutor

from botocore.exceptions import ClientError
from cases.grown_stores import BUCKETS, create_buckets, has_caught_up, is_balanced, voters, wait_whole
from kit.cluster import ONCE, SEPARATE, variables
from kit.keystone import Keystone
from kit.waiting import wait_for

SECONDS_MAX = 60
RECOVERY_SECONDS_MAX = 400
# Per second.
SLOW_BYTES = 4096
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


def during_recovery(loses_system_shard):
    def case(world):
        """Neither a client that retries throughout a recovery nor a slow upload reaches the recovered shard. The console shows an outage."""
        with variables(SETTINGS), world.cluster("recovery-admission", nodes=4, extra=SEPARATE) as cluster:
            wait_for(lambda: is_balanced(cluster), RECOVERY_SECONDS_MAX, "the voters to be placed", cluster.problems)
            create_buckets(cluster)
            wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.problems)
            held = voters(cluster)
            homes = {one["name"]: one["shard"] for one in cluster.admin("bucket", "list")["buckets"] if one["name"] in BUCKETS}
            pairs = ((name, set(pair)) for name, shard in homes.items() for pair in itertools.combinations(held[shard], 2))
            bucket, lost = next((name, pair) for name, pair in pairs if (pair <= held[0]) == loses_system_shard)
            assert s3_code(cluster, STRANGER, bucket=bucket) is None
            upload = slow_upload(cluster, bucket)
            for node in lost:
                cluster.kill(node)
                shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
            wait_for(lambda: s3_code(cluster, STRANGER, bucket=bucket), SECONDS_MAX, "the shard to fail")
            wait_for(lambda: "given_up" in cluster.admin_loose("shard", "recover"), SECONDS_MAX, "a plan")
            console = cluster.info["console"]["url"]
            assert [status(console, path) for path in ("/", "/api/health")] == [200, 200]
            if loses_system_shard:
                assert [status(console, path) for path in ("/api/session", "/share/x", "/vnc/socket")] == [503] * 3

            def recover():
                cluster.admin("shard", "recover", "--accept-data-loss")
                cluster.spawn_up()
                wait_whole(cluster)

            with ThreadPoolExecutor() as pool:
                recovery, codes = pool.submit(recover), set()
                # With the system shard, clients are served until the refusal is stored.
                validated = pool.submit(validates_sessions, console, lambda: recovery.done() or not loses_system_shard)
                while not recovery.done():
                    codes.add(s3_code(cluster, STRANGER, bucket=bucket))
                recovery.result()
            assert codes == {"ServiceUnavailable"}, codes
            assert not validated.result(), "the console validated a session against the recovered system shard"
            assert upload.result().startswith(b"HTTP/1.1 503") and f"Your address is {STRANGER}".encode() in upload.result(), upload.result()
            cluster.admin("metadata", "admit", "--all")
            wait_for(lambda: s3_code(cluster, STRANGER, bucket=bucket) is None, SECONDS_MAX, "all clients to be served")
        return {}

    return case


def slow_upload(cluster, bucket):
    """Begins an upload that would outlast the recovery. Returns a future of the response, once the server reads the body."""
    url = urllib.parse.urlsplit(cluster.boto().generate_presigned_url("put_object", {"Bucket": bucket, "Key": "slow"}))
    connection = socket.create_connection((url.hostname, url.port), timeout=SECONDS_MAX)
    head = f"PUT {url.path}?{url.query} HTTP/1.1\r\nHost: {url.netloc}\r\nX-Forwarded-For: {STRANGER}\r\n"
    connection.sendall(f"{head}Content-Length: {1 << 30}\r\nExpect: 100-continue\r\n\r\n".encode())
    assert connection.recv(4096).startswith(b"HTTP/1.1 100")

    def send():
        with connection:
            for _ in range(RECOVERY_SECONDS_MAX):
                connection.sendall(bytes(SLOW_BYTES))
                if select.select([connection], [], [], 1)[0]:
                    return connection.recv(4096)
        return b"no response"

    return ThreadPoolExecutor().submit(send)


def validates_sessions(console, is_over):
    """Whether the console ever reports the metadata as available, which it does only after it has looked for a session."""
    while not is_over():
        code, body = get(console, "/api/health")
        if code == 200 and json.loads(body)["available"]:
            return True
    return False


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


def s3_code(cluster, client, key=None, bucket="data"):
    s3 = cluster.boto(key=key, retries=ONCE)
    s3.meta.events.register("before-send", lambda request, **_: request.headers.update({"X-Forwarded-For": client}))
    try:
        s3.list_objects_v2(Bucket=bucket)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def status(url, path):
    return get(url, path)[0]


def get(url, path):
    origin = "/".join(url.split("/")[:3])
    try:
        with urllib.request.urlopen(urllib.request.Request(origin + path, headers={"X-Forwarded-For": STRANGER}), timeout=SECONDS_MAX) as response:
            return response.status, response.read()
    except urllib.error.HTTPError as error:
        return error.code, error.read()
