"""Measures balancers against a plain HAProxy, IPv4 against release 0.3, IPv6 against IPv4, and a limited NIC. It asserts no figures."""

import contextlib
import shutil
import socket
import time
from collections.abc import Iterator
from statistics import median

import stand_in
from balancing import Balancers, address, allow, curl
from cases.many_hosts import log_entries
from cases.network_speed import PROBE_SECONDS, until
from computing import BOOT_SECONDS_MAX, ComputingCluster
from kit.runner import Skipped
from networking import Project, accepts
from ssh import Guest

ROUNDS = 5
#: A request for `/large` is one MiB.
LOADS = {"requests/s": "/", "MiB/s": "/large"}
IDLE_BALANCERS, IDLE_SECONDS = 100, 60
LIMITS_KB, LIMITED_SECONDS = {"inbound": 500, "outbound": 250}, 20


def run(world) -> dict:
    if not (shutil.which("wrk") and shutil.which("haproxy")):
        raise Skipped("wrk or haproxy is missing (./dev test --full installs them)")
    old, figures = world.previous("0.3"), {}
    world.stop()
    world.say("release 0.3")
    world.started = ComputingCluster(old, world.folder / "balancer-speed")
    world.started.up()
    with routed(world, ipv6=False) as (_, port):
        (before,) = rates("client", address(port))
    world.stop()
    world.say("IPv4 and IPv6")
    with routed(world, ipv6=True) as (project, port):
        four, six = rates("client", address(port), f"[{address(port, 6)}]")
        figures |= ratios("IPv4 against release 0.3", four, before) | ratios("IPv6 against IPv4", six, four)
        api = Balancers(world.cluster, project)
        for step in (throughput, starts, changes, idle, limited_nic):
            world.say(step.__name__)
            figures |= step(world, api, port)
            api.remove_all()
    world.stop()
    return figures


@contextlib.contextmanager
def routed(world, ipv6: bool) -> Iterator[tuple[Project, dict]]:
    """The namespaces `client` and `server`, on two networks of a router. Yields the server's port."""
    cluster = world.cluster
    project, image = Project(cluster, world.public_key), cluster.image(bytes(1 << 20), "raw")
    router = project.router()
    for number in (80, 81):
        allow(project, number)
    allow(project, 80, "::/0")
    with contextlib.ExitStack() as stack:
        for number, name in enumerate(("client", "server"), 1):
            network = project.network(name, f"10.{number}.0.0/24", router)["id"]
            if ipv6:
                modes = {"ipv6_ra_mode": "slaac", "ipv6_address_mode": "slaac"}
                project.connect(router, project.create("subnets", network_id=network, ip_version=6, cidr=f"2001:db8:{number}::/64", **modes))
            server = project.boot(name, image, {"uuid": network})
            cluster.act(server, "pause")
            cluster.settle(server, "PAUSED")
            stack.enter_context(stand_in.behind(project.port(server), name))
        stack.enter_context(stand_in.web_server("server"))
        yield project, project.port(server)
    cluster.remove_all()


def rates(namespace: str, *targets: str) -> list[dict[str, float]]:
    """The medians of each target. The targets take turns."""
    found = [{} for _ in targets]
    for unit, path in LOADS.items():
        rounds = [[stand_in.rate(namespace, f"http://{target}{path}") for target in targets] for _ in range(ROUNDS)]
        for medians, values in zip(found, zip(*rounds, strict=True), strict=True):
            medians[unit] = median(values)
    return found


def ratios(label: str, own: dict[str, float], other: dict[str, float]) -> dict:
    return {f"{label}, {unit}": f"{own[unit]:.0f} against {other[unit]:.0f}, ratio {own[unit] / other[unit]:.2f}" for unit in own}


def timed(label: str, *actions) -> dict:
    """Compares two functions that return seconds."""
    rounds = [[action() for action in actions] for _ in range(ROUNDS)]
    return ratios(label, *({"ms": 1000 * median(times)} for times in zip(*rounds, strict=True)))


def throughput(_, api: Balancers, port: dict) -> dict:
    """Both proxies run in the balancer's namespace. The load comes from the network's, which may reach every port."""
    balancer = api.wait(api.create(port))
    own = balancer["vip_address"]
    with stand_in.haproxy(f"halo-balancer-{balancer['id']}", f"listen plain\nbind {own}:81\nserver web {address(port)}:80"):
        return ratios("balancer against plain HAProxy", *rates(f"halo-{port['network_id']}", own, f"{own}:81"))


def starts(world, api: Balancers, port: dict) -> dict:
    cluster = world.cluster
    image = cluster.machine(port["device_id"])["image"]["id"]

    def balancer() -> float:
        begun, made = time.monotonic(), api.create(port)
        return until(lambda: api.show(made)["provisioning_status"] == "ACTIVE") - begun

    def vm() -> float:
        begun, server = time.monotonic(), cluster.order("timed", image, networks=[{"uuid": port["network_id"]}])[1]["server"]["id"]
        took = until(lambda: cluster.machine(server)["status"] == "ACTIVE") - begun
        api.project.compute("DELETE", f"/servers/{server}")
        until(lambda: cluster.machines.status("GET", f"/servers/{server}") == 404)
        return took

    return timed("POST to ACTIVE, balancer against VM", balancer, vm)


def changes(_, api: Balancers, port: dict) -> dict:
    """From the request to the first response that shows the change."""
    project, balancer = api.project, api.create(port)
    balanced, direct = api.publish(balancer), project.floating_ip(port)["floating_ip_address"]
    until(lambda: curl(balanced))

    def member() -> float:
        number, begun = {"80": 81, "81": 80}[curl(balanced)], time.monotonic()
        api.request("PUT", f"pools/{balancer['pools'][0]['id']}/members", {"members": [{"address": address(port), "protocol_port": number}]})
        took = until(lambda: curl(balanced, PROBE_SECONDS) == str(number)) - begun
        api.wait(balancer)
        return took

    def rule() -> float:
        begun, made = time.monotonic(), allow(project, 82)
        took = until(lambda: curl(f"{direct}:82", PROBE_SECONDS / 5)) - begun
        project.delete("security-group-rules", made)
        until(lambda: not accepts(direct, 82))
        return took

    return timed("member change against group rule", member, rule)


def idle(world, api: Balancers, port: dict) -> dict:
    def entries() -> int:
        before = log_entries(world.cluster)
        time.sleep(IDLE_SECONDS)
        return log_entries(world.cluster) - before

    quota = f"quotas/{api.project.id}"
    api.request("PUT", quota, {"quota": dict.fromkeys(("loadbalancer", "listener", "pool", "member", "healthmonitor"), -1)})
    api.project.request("PUT", quota, {"quota": {"port": -1}})
    monitor = {"type": "HTTP", "delay": 5, "timeout": 4, "max_retries": 1}
    without = entries()
    for balancer in [api.create(port, healthmonitor=monitor) for _ in range(IDLE_BALANCERS)]:
        api.wait(balancer, operating_status="ONLINE")
    return {f"log entries in {IDLE_SECONDS} s": f"{entries()} with {IDLE_BALANCERS} idle balancers, {without} without"}


def limited_nic(world, api: Balancers, port: dict) -> dict:
    project, figures = api.project, {}
    flavor = project.compute("POST", "/flavors", {"flavor": {"name": "limited", "vcpus": 1, "ram": 512, "disk": 1}})["flavor"]["id"]
    specs = {f"quota:vif_{way}_{key}": str(value) for way, limit in LIMITS_KB.items() for key, value in (("average", limit), ("burst", 64))}
    project.compute("POST", f"/flavors/{flavor}/os-extra_specs", {"extra_specs": specs})
    server = project.boot("limited", world.cluster.upload("tiny", world.image), {"uuid": port["network_id"]}, flavorRef=flavor)
    project.allow_ssh()
    guest = Guest(world.key, project.floating_ip(project.port(server))["floating_ip_address"]).wait()
    for number, (way, limit) in enumerate(LIMITS_KB.items(), 80):
        size, inbound = 1000 * limit * LIMITED_SECONDS, way == "inbound"
        guest.run(f"setsid nc -l -p {number} -e {'wc -c' if inbound else f'head -c {size} /dev/zero'} < /dev/null > /dev/null 2>&1 &")
        guest.wait(f"netstat -ltn | grep :{number}")
        with socket.create_connection((guest.address, number), BOOT_SECONDS_MAX) as connection, connection.makefile("rb") as response:
            begun = time.monotonic()
            connection.sendall(bytes(size if inbound else 0))
            connection.shutdown(socket.SHUT_WR)
            assert (int if inbound else len)(response.read()) == size
            figures |= ratios(f"{way} payload against the limit", {"kB/s": size / 1000 / (time.monotonic() - begun)}, {"kB/s": limit})
    return figures
