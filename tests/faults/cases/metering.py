"""Usage and sign-up with a full disk, and beside release 0.3."""

import datetime
import json
import shutil
import subprocess
import time
import urllib.error

import requests
from botocore.exceptions import ClientError
from kit import apart
from kit.clock import faked_clock
from kit.cluster import ONCE, Cluster
from kit.console import Console
from kit.keystone import Keystone
from kit.runner import Skipped
from kit.waiting import wait_for

SECONDS_MAX = 240
PASSWORD = "long enough"


def invite(cluster):
    """Returns a function that accepts the invitation, and gives the status."""
    name, secret = cluster.admin("invite", "create", "lab", "--quotas-of", "default")["path"].split("#")[1].split("/")
    console = Console(cluster.info["console"]["url"], cluster.info["keystone"]["password"])

    def accept():
        try:
            console.request("/api/sign-up", json.dumps({"name": name, "secret": secret, "password": PASSWORD}).encode())
        except urllib.error.HTTPError as error:
            return error.code
        return 204

    return accept


def hours(cluster, set_clock):
    """Lets two hours pass, and returns each meter's counts."""
    now = datetime.datetime.now(datetime.timezone.utc)
    months = sorted({f"{now + datetime.timedelta(hours=by):%Y-%m}" for by in (-1, 1)})
    # Counts that were still in memory could miss their hour.
    cluster.down()
    set_clock(2 * 3600 + 300)
    cluster.up()

    def counts():
        found = {}
        for month in months:
            printed = cluster.run("admin", "usage", "--month", month, "--project", "shop", "--hourly", "--json", *cluster.place)
            for line in json.loads(printed.stdout)["hours"] if printed.returncode == 0 else []:
                found.setdefault(line["meter"], []).append(int(line["count"]))
        time.sleep(1)
        return len(found.get("storage.STANDARD", [])) >= 2 and "sent" in found and found

    return wait_for(counts, SECONDS_MAX, "two hours of usage")


def client_of(cluster, project):
    """Of a new project, because `halo up` sends requests in the first one."""
    cluster.admin("project", "create", project)
    key = cluster.admin("key", "create", "--project", project)
    return cluster.boto(key={"access": key["access_key"], "secret": key["secret_key"]}, retries=ONCE)


def is_full(s3):
    try:
        s3.put_object(Bucket="other", Key="probe", Body=b"")
    except ClientError:
        return True
    return False


def full_disk(world):
    """Requests to a full cluster are counted for the bucket's owner, and a refused sign-up can be repeated."""
    if not apart.possible():
        raise Skipped("it mounts a file system, which needs root")
    (disk := world.folder / "full").mkdir()
    apart.command("mount", "-t", "tmpfs", "-o", "size=2g", "tmpfs", disk)
    try:
        with faked_clock(world.folder) as set_clock, Cluster(world.halo, disk / "cluster", nodes=1) as cluster:
            s3, other, accept = client_of(cluster, "shop"), client_of(cluster, "other"), invite(cluster)
            other.create_bucket(Bucket="other")
            s3.create_bucket(Bucket="data")
            s3.put_object(Bucket="data", Key="key", Body=bytes(5000))
            s3.delete_public_access_block(Bucket="data")
            public = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::data/*"}
            s3.put_bucket_policy(Bucket="data", Policy=json.dumps({"Version": "2012-10-17", "Statement": [public]}))
            apart.command("fallocate", "--length", str(shutil.disk_usage(disk).free - (40 << 20)), disk / "filler")
            wait_for(lambda: is_full(other), SECONDS_MAX, "writes to be refused")
            other.get_object(Bucket="data", Key="key")["Body"].read()
            for path, status in (("data/key", 200), ("data", 403)):
                assert requests.get(f"{cluster.s3['endpoint']}/{path}", timeout=SECONDS_MAX).status_code == status
            first = accept()
            assert first in (204, 503), first
            # Longer than counts stay in memory.
            time.sleep(25)
            (disk / "filler").unlink()
            wait_for(lambda: not is_full(other), SECONDS_MAX, "writes to be accepted")
            assert sorted([first, accept()]) in ([204, 410], [204, 503])
            assert Keystone(cluster.info["keystone"]).login("lab", PASSWORD)[2]["token"]["project"]["name"] == "lab"
            found = hours(cluster, set_clock)
            assert (sum(found["requests"]), sum(found["sent"]), set(found["storage.STANDARD"])) == (6, 10_000, {5000}), found
    finally:
        apart.command("umount", "--lazy", disk)
    return {"sign-up while full": first}


def upgrade(world):
    """Metering and single sign-on wait for the end of an upgrade from 0.3. An invited user survives going back."""
    previous = [halo for halo in world.options.previous if " 0.3" in subprocess.check_output([halo, "--version"], text=True)]
    if not previous:
        raise Skipped("it needs release 0.3: pass --previous")

    def switch(halo):
        cluster.down()
        cluster.halo = str(halo)
        cluster.up()

    with faked_clock(world.folder) as set_clock, Cluster(previous[0], world.folder / "cluster", nodes=4) as cluster:
        s3 = client_of(cluster, "shop")
        # Object lock waits until the cluster no longer counts as new. A new one would upgrade by itself.
        s3.create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
        s3.put_object(Bucket="data", Key="key", Body=bytes(5000))
        upload = s3.create_multipart_upload(Bucket="data", Key="unfinished")["UploadId"]
        s3.upload_part(Bucket="data", Key="unfinished", UploadId=upload, PartNumber=1, Body=bytes(70))
        switch(world.halo)
        assert invite(cluster)() == 204
        assert "upgrade" in cluster.admin("usage")["problem"]
        for words in ("prices set --from 2999-01-01 --currency EUR", "sso add corp https://127.0.0.1:1 --client-id halo"):
            assert "upgrade finish" in cluster.admin_refused(*words.split())
        switch(previous[0])
        assert Keystone(cluster.info["keystone"]).login("lab", PASSWORD)[2]["token"]["project"]["name"] == "lab"
        switch(world.halo)
        cluster.admin("upgrade", "finish")
        s3.get_object(Bucket="data", Key="key")["Body"].read()
        wait_for(lambda: not cluster.admin("usage")["problem"], SECONDS_MAX, "metering to start")
        found = hours(cluster, set_clock)
        assert (found["requests"], found["sent"], set(found["storage.STANDARD"])) == ([1], [5000], {5070}), found
    return {}
