"""Known requests and resources over a month of a moved clock, with killed nodes and a restore. The statement must be exact."""

import csv
import datetime
import itertools
import json
import time

import requests
import simulated
from kit.clock import faked_clock
from kit.cluster import SEPARATE
from kit.keystone import Keystone, Service
from kit.waiting import wait_for

HOUR, DAY = 3600, 86_400
SECONDS_MAX = 240
#: The manual says that a crash loses the requests of 20 s; the rest is for a slow computer.
LOSS_SECONDS_MAX = 60


class Cloud(simulated.SimulatedCluster):
    OPTIONS = SEPARATE


class Month:
    """The next calendar month. It uses Swift, because S3's signatures need the real time."""

    def __init__(self, cluster, set_clock):
        self.cluster, self.set_clock, self.ticks = cluster, set_clock, itertools.count()
        first = (datetime.datetime.now(datetime.timezone.utc).replace(day=1) + datetime.timedelta(32)).replace(day=1, hour=0, minute=0, second=0)
        self.name, self.start = f"{first:%Y-%m}", int(first.timestamp())
        self.days = ((first + datetime.timedelta(32)).replace(day=1) - first).days
        self.move(0)

    def move(self, day):
        self.offset = int(self.start + day * DAY + 300 - time.time())
        self.set_clock(self.offset)

    def go_to(self, day):
        self.move(day)
        until = datetime.datetime.fromtimestamp(self.start + day * DAY, datetime.timezone.utc)

        def is_metered():
            # A write gives the cluster its new time sooner than its own timer would.
            self.cluster.run("admin", "project", "create", f"tick-{next(self.ticks)}", *self.cluster.place)
            self.cluster.run("admin", "clock", "accept", "--force", *self.cluster.place)
            time.sleep(2)
            printed = self.cluster.run("admin", "usage", "--month", f"{until - datetime.timedelta(1):%Y-%m}", "--json", *self.cluster.place)
            return f"{until:%Y-%m-%dT%H}" in printed.stdout

        wait_for(is_metered, SECONDS_MAX, f"usage until {until}")
        self.cluster.connect()

    def restart(self):
        """For a minute after a jump, a process that read a shard's time too early may fail one write with 503. A restart prevents it."""
        self.cluster.down()
        self.cluster.up()

    def during(self, change):
        """The milliseconds of the cluster's clock between which a change was made."""
        before = time.time()
        change()
        return [1000 * (moment + self.offset) for moment in (before, time.time())]

    def usage(self, *words):
        return self.cluster.admin("usage", "--month", self.name, *words)


class Resources:
    """A VM, a volume, its snapshot and a floating IP."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.image = cluster.image(bytes(1 << 20), "raw")
        self.network = self.send("network", "POST", "/v2.0/networks", {"network": {"router:external": True}})["network"]["id"]
        self.send("network", "POST", "/v2.0/subnets", {"subnet": {"network_id": self.network, "cidr": "192.0.2.0/24", "ip_version": 4}})

    def send(self, kind, method, path, body=None):
        service = Service(self.cluster.info["keystone"], kind)
        return service.must(method, path, body, service.token)

    def wait_sizes(self, kind, *sizes):
        def listed():
            return [(row["size"], row["status"]) for row in self.send("volumev3", "GET", f"/{kind}/detail")[kind]]

        wait_for(lambda: listed() == [(size, "available") for size in sizes], SECONDS_MAX, kind, listed)

    def create(self):
        server = {"name": "vm", "imageRef": self.image, "flavorRef": "1", "networks": "none"}
        self.server = self.cluster.nova("POST", "/servers", {"server": server})[1]["server"]["id"]
        self.cluster.settle(self.server, "ACTIVE")
        self.volume = self.send("volumev3", "POST", "/volumes", {"volume": {"size": 2}})["volume"]["id"]
        self.wait_sizes("volumes", 2)
        self.snapshot = self.send("volumev3", "POST", "/snapshots", {"snapshot": {"volume_id": self.volume}})["snapshot"]["id"]
        self.wait_sizes("snapshots", 2)
        self.ip = self.send("network", "POST", "/v2.0/floatingips", {"floatingip": {"floating_network_id": self.network}})["floatingip"]["id"]

    def grow(self):
        self.send("volumev3", "POST", f"/volumes/{self.volume}/action", {"os-extend": {"new_size": 5}})
        self.wait_sizes("volumes", 5)
        self.cluster.act(self.server, "resize", {"flavorRef": "2"})
        self.cluster.settle(self.server, "VERIFY_RESIZE")

    def delete(self):
        self.send("network", "DELETE", f"/v2.0/floatingips/{self.ip}")
        for kind, name in (("snapshots", self.snapshot), ("volumes", self.volume)):
            self.send("volumev3", "DELETE", f"/{kind}/{name}")
            self.wait_sizes(kind)
        self.cluster.remove_machines()


def traffic(cluster, project):
    """Four requests that count, which store a version of 1,000 bytes and send 1,100, and three that do not count."""
    token = {"X-Auth-Token": Keystone(cluster.info["keystone"]).login("=1+1", "the password", project)[1]}
    account = f"{cluster.info['swift']['endpoint']}/v1/AUTH_{project}"
    for status, method, url, headers in (
        (201, "PUT", f"{account}/data/key", token),
        (200, "GET", f"{account}/data/key", token),
        (206, "GET", f"{account}/data/key", {"Range": "bytes=0-99"}),
        (404, "HEAD", f"{account}/data/none", token),
        (401, "DELETE", f"{account}/data/key", {}),
        (200, "OPTIONS", account, {}),
        (404, "GET", f"{cluster.s3['endpoint']}/data/key", {}),
    ):
        response = requests.request(method, url, headers=headers, data=bytes(1000) if method == "PUT" else None, timeout=SECONDS_MAX)
        assert response.status_code == status, (method, url, response.status_code)


def with_agent(agent, month, change):
    agent.start()
    wait_for(lambda: month.cluster.admin("compute", "list")[0]["alive"], SECONDS_MAX, "the host")
    span = month.during(change)
    agent.stop()
    return span


def run(world):
    (folder := world.folder / "usage").mkdir()
    cluster = Cloud(world.halo, folder / "cluster")
    cluster.nodes = 3
    with faked_clock(folder) as set_clock:
        month = Month(cluster, set_clock)
        with cluster:
            project, spans = live(cluster, month)
            check_storage(cluster, month, project)
            check_resources(cluster, month, *spans)
            check_closed(cluster, month, folder)


def live(cluster, month):
    keystone, resources = Keystone(cluster.info["keystone"]), Resources(cluster)
    cluster.admin("prices", "set", "--from", f"{month.name}-01", "--currency", "EUR", "requests=500")
    project, _ = keystone.tenant(keystone.admin(), "=1+1", "the password")
    headers = {"X-Auth-Token": keystone.login("=1+1", "the password", project)[1], "X-Versions-Enabled": "true", "X-Container-Read": ".r:*"}
    requests.put(f"{cluster.info['swift']['endpoint']}/v1/AUTH_{project}/data", headers=headers, timeout=SECONDS_MAX).raise_for_status()
    (agent := cluster.add_host("h1")).stop()
    spans = [with_agent(agent, month, resources.create)]
    traffic(cluster, project)
    cluster.kill(1)
    month.go_to(10)
    month.restart()
    cluster.kill(1)

    spans.append(with_agent(agent, month, resources.grow))
    traffic(cluster, project)
    time.sleep(LOSS_SECONDS_MAX)
    cluster.kill_role("proxy")
    for node in (2, 3):
        cluster.kill(node)
    month.move(20)
    cluster.up()
    month.go_to(20)
    month.restart()

    spans.append(with_agent(agent, month, resources.delete))
    traffic(cluster, project)
    cluster.down()
    cluster.up()
    cluster.kill(2)
    assert not month.usage()["closed"]
    month.go_to(month.days)
    cluster.up()
    return project, spans


def counts(month, project):
    return {line["meter"]: int(line["count"]) for line in month.usage("--project", project)["statements"][0]["lines"]}


def check_storage(cluster, month, project):
    stored = 24 * (10 * 1000 + 10 * 2000 + (month.days - 20) * 3000)
    found = counts(month, "=1+1")
    assert found == {"storage.STANDARD": stored, "requests": 1 + 3 * 4, "sent": 3 * 1100}, found
    rows = csv.DictReader(cluster.run("admin", "usage", "--month", month.name, "--csv", *cluster.place).stdout.splitlines())
    assert [(row["name"], row["cost"]) for row in rows if row["project"] == project and row["price"]] == [("'=1+1", "6.50")]


def check_resources(cluster, month, created, grown, deleted):
    found, hours = counts(month, "default"), month.usage("--project", "default", "--hourly")["hours"]
    for meter, (small, large) in {"vm": (1, 1), "vm.memory": (512, 2048), "volume": (2, 5), "snapshot": (2, 2), "floating_ip": (1, 1)}.items():
        least, most = (small * (grown[a] - created[a]) + large * (deleted[b] - grown[a]) for a, b in ((1, 0), (0, 1)))
        assert least <= found[meter] <= most, (meter, least, found[meter], most)
        each = [int(line["count"]) / (1000 * HOUR) for line in hours if line["meter"] == meter]
        assert (len(each), set(each[1:240]), set(each[241:-1])) == (481, {small}, {large}), (meter, each)
    nova = cluster.nova("GET", f"/os-simple-tenant-usage/default?start={month.name}-01T00:00:00")[1]["tenant_usage"]
    assert abs(nova["total_hours"] * HOUR - found["vm"] / 1000) < 1, (nova, found)


def check_closed(cluster, month, folder):
    closed = month.usage()
    assert closed["closed"] and "tick" not in json.dumps(closed), closed
    assert "closed" in cluster.admin_refused("prices", "set", "--from", f"{month.name}-20", "--currency", "EUR", "requests=1")
    keystone = Keystone(cluster.info["keystone"])
    (project,) = (one["project"] for one in closed["statements"] if one["name"] == "=1+1")
    keystone.must("DELETE", f"/projects/{project}", None, keystone.admin())
    (backups := folder / "backups").mkdir()
    cluster.admin("metadata", "backup", "--to", backups)
    cluster.kill_role("proxy")
    cluster.destroy_metadata()
    cluster.restore(next(backups.iterdir()))
    month.go_to(month.days + 1)
    assert month.usage() == closed
