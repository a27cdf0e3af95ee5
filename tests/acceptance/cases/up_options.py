"""`halo up` as other projects' CI uses it: fixed credentials, another address, and the foreground."""

import contextlib
import json
import socket
import subprocess

import requests
from kit import clients
from kit.cluster import Cluster, own_environment, variables
from kit.console import Console
from kit.waiting import alive, kill, wait_for

SECONDS_MAX = 120
KEY = {"access": "ci-key", "secret": "hush'$x/+\"{}"}
FIXED = {"HALO_UP_ACCESS_KEY": KEY["access"], "HALO_UP_SECRET_KEY": KEY["secret"], "HALO_UP_ADMIN_PASSWORD": "hush: #ä 'it' {0}"}


def run(world):
    cluster = Cluster(world.halo, world.data("ci"), nodes=1)
    with variables(FIXED | {"HALO_UP_SECRET_KEY": "hush"}):
        refused(cluster, "8 to 256")
    assert not cluster.data.exists()
    cluster.ca = cluster.data / "tls" / "certificate.pem"
    with variables(FIXED), supervised(cluster, "--nodes", "1", "--port-base", "0", "--tls", "--listen", "127.0.0.2") as process:
        assert cluster.s3["endpoint"].startswith("https://127.0.0.2:") and cluster.info["admin"]["endpoint"].startswith("http://127.0.0.1:")
        cluster.boto_of(KEY).create_bucket(Bucket="kept")
        policies_see_the_tls_version(cluster)
        assert "hush" not in cluster.run("up", "--detach", *cluster.place).stdout
        assert "halo down" in cluster.run("up", "--detach", "--listen", "127.0.0.3", *cluster.place).stderr
        assert "halo down" in cluster.run("up", "--detach", "--console-allow-http", *cluster.place).stderr
        process.terminate()
        assert process.wait(SECONDS_MAX) == 0 and not alive(cluster.process(1))
    assert cluster.run("up", "--check", *cluster.place).returncode == 1

    with variables(FIXED | {"HALO_UP_SECRET_KEY": "hush-another"}):
        refused(cluster, "HALO_UP_SECRET_KEY differs")
    # Only bound, never connected to.
    refused(cluster, "--listen 0.0.0.0", "--listen", "192.0.2.123")
    with socket.create_server(("127.0.0.3", int(cluster.s3["endpoint"].rsplit(":", 1)[1]))):
        refused(cluster, "taken by another program", "--listen", "127.0.0.3")

    on_console_port = socket.create_server(("127.0.0.1", int(cluster.info["console"]["url"].rsplit(":", 1)[1])))
    with on_console_port, supervised(cluster, "--listen", "127.0.0.1", "--public-host", "localhost") as process:
        console = Console(cluster.info["console"]["url"], FIXED["HALO_UP_ADMIN_PASSWORD"], cluster.ca)
        assert console.url.startswith("https://localhost:") and console.buckets() == ["kept"]
        assert cluster.s3["endpoint"].startswith("https://localhost:")
        cluster.boto_of(KEY).head_bucket(Bucket="kept")
        cloud = own_environment() | {"OS_CLIENT_CONFIG_FILE": str(cluster.data / "clouds.yaml"), "OS_CLOUD": "halo"}
        endpoints = json.loads(clients.run(["openstack", "endpoint", "list", "-f", "json"], cloud, SECONDS_MAX))
        assert {endpoint["URL"].split(":")[1] for endpoint in endpoints} == {"//localhost"}
        cluster.admin("key", "revoke", KEY["access"])
        assert "was revoked" in cluster.run("up", "--detach", *cluster.place).stderr
        kill(cluster.process(1))
        assert process.wait(SECONDS_MAX) == 1
    return {}


def policies_see_the_tls_version(cluster):
    s3 = cluster.boto_of(KEY)
    for least, expected in ((1.2, 404), (1.4, 403)):
        deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::kept/*"}
        s3.put_bucket_policy(Bucket="kept", Policy=json.dumps({"Statement": deny | {"Condition": {"NumericLessThan": {"s3:TlsVersion": least}}}}))
        url = s3.generate_presigned_url("get_object", {"Bucket": "kept", "Key": "absent"})
        assert requests.get(url, verify=cluster.ca, timeout=SECONDS_MAX).status_code == expected, least
    s3.delete_bucket_policy(Bucket="kept")


@contextlib.contextmanager
def supervised(cluster, *options):
    log = cluster.data.with_name("supervised.log")
    command = [cluster.halo, "up", "--supervised", *options, *cluster.place]
    with log.open("w") as to, subprocess.Popen(command, stdout=to, stderr=to) as process:
        try:
            wait_for(lambda: cluster.run("up", "--check", *cluster.place).returncode == 0, SECONDS_MAX, "the start", log.read_text)
            cluster.up()
            yield process
        finally:
            process.terminate()
    assert "Halo serves S3" in log.read_text() and "hush" not in log.read_text(), log.read_text()


def refused(cluster, remedy, *options):
    def files():
        return {path: path.stat().st_mtime_ns for path in cluster.data.rglob("*")}

    before = files()
    done = cluster.run("up", "--detach", *options, *cluster.place)
    assert done.returncode == 1 and remedy in done.stderr and done.stderr.count("\n") == 1 and "hush" not in done.stderr, done.stderr
    assert files() == before
