"""Measures RunInstances and a page of 1,000 instances against Nova, and one instance by id among 100 and 10,000. It asserts no times.

The two sides take turns on open connections. Requests are signed beforehand, and responses are parsed afterwards.
"""

import contextlib
import http.client
import json
import statistics
import time
import uuid
from collections.abc import Callable
from urllib.parse import urlsplit

import ec2
import simulated
from cases.list_speed import BATCH, FEW, REQUESTS, SECONDS_MAX, SERVERS_PER_HOST, request
from kit.waiting import wait_for

#: A method, a URL, a body and headers.
Prepared = tuple[str, str, bytes | None, dict[str, str]]


def run(world) -> dict:
    world.stop()
    with simulated.cluster(world) as small, simulated.cluster(world) as large:
        for cluster, count in ((small, FEW // 10), (large, FEW)):
            request(cluster, "PUT", "/os-quota-sets/PROJECT", {"quota_set": {"instances": -1, "cores": -1, "ram": -1}})
            quota = f"/v2.0/quotas/{cluster.info['keystone']['project']}"
            cluster.networks.must("PUT", quota, {"quota": {"port": -1}}, cluster.networks.token)
            grow(cluster, count, "auto")
        figures = {f"a page of {FEW}": page(large), "RunInstances": creation(large)}
        lookups = [(cluster, ec2.id_of("i", servers(cluster)[0])) for cluster in (large, small)]
        # The others need no ports for a lookup, and are created much faster without.
        grow(large, 10 * FEW, "none")
        sides = {f"among {len(servers(cluster))}": [to_ec2(cluster, "DescribeInstances", {"InstanceId.1": vm})] * REQUESTS for cluster, vm in lookups}
        return figures | {"one instance by id": compare(sides, lambda body: body.count(b"<instanceType>") == 1)}


def servers(cluster) -> list[str]:
    return [server for agent in cluster.agents.values() for server in list(agent.servers)]


def wait_running(cluster, count: int) -> None:
    wait_for(lambda: len(servers(cluster)) == count, SECONDS_MAX, f"{count} servers", lambda: len(servers(cluster)))


def grow(cluster, count: int, networks: str) -> None:
    while len(cluster.agents) * SERVERS_PER_HOST < count:
        cluster.add_host(f"h{len(cluster.agents)}", vcpus=1000, memory_mib=1 << 20)
    for number in range(len(servers(cluster)), count, BATCH):
        more = min(BATCH, count - number)
        server = {"name": f"vm{number}", "imageRef": cluster.tiny, "flavorRef": "1", "networks": networks, "min_count": more}
        request(cluster, "POST", "/servers", {"server": server})
        wait_running(cluster, number + more)


def to_ec2(cluster, action: str, parameters: dict) -> Prepared:
    signed = ec2.signed(ec2.first_key(cluster), action, parameters)
    return "POST", f"{signed.url}/", signed.body, signed.headers


def to_nova(cluster, method: str, path: str, body: object = None) -> Prepared:
    headers = {"X-Auth-Token": cluster.machines.token, "OpenStack-API-Version": "compute 2.96", "Content-Type": "application/json"}
    return method, cluster.machines.url + path, json.dumps(body).encode() if body else None, headers


def page(cluster) -> str:
    sides = {
        "by EC2": [to_ec2(cluster, "DescribeInstances", {"MaxResults": FEW})] * REQUESTS,
        "by Nova": [to_nova(cluster, "GET", f"/servers/detail?limit={FEW}")] * REQUESTS,
    }
    return compare(sides, lambda body: FEW in (body.count(b"<instanceType>"), body.count(b'"flavor"')))


def creation(cluster) -> str:
    server = {"name": "vm", "imageRef": cluster.tiny, "flavorRef": "1", "networks": "auto"}
    sides = {
        "by EC2": [to_ec2(cluster, "RunInstances", ec2.one_tiny(cluster.tiny, ClientToken=uuid.uuid4())) for _ in range(REQUESTS)],
        "by Nova": [to_nova(cluster, "POST", "/servers", {"server": server})] * REQUESTS,
    }
    count = len(servers(cluster))

    def started(_: bytes) -> bool:
        """The simulated agents share this interpreter, so they must be idle before the next request."""
        nonlocal count
        count += 1
        wait_running(cluster, count)
        return True

    return compare(sides, started)


def compare(sides: dict[str, list[Prepared]], complete: Callable[[bytes], bool]) -> str:
    """The medians of two lists of requests, and the first one's ratio to the second."""

    def milliseconds(connection: http.client.HTTPConnection, prepared: Prepared) -> float:
        method, url, body, headers = prepared
        path = url.split("/", 3)[3]
        start = time.perf_counter()
        connection.request(method, f"/{path}", body, headers)
        response = connection.getresponse()
        received = response.read()
        spent = 1000 * (time.perf_counter() - start)
        assert response.status < 300 and complete(received), (url, response.status, received[:1000])
        return spent

    with contextlib.ExitStack() as stack:
        connections = [http.client.HTTPConnection(urlsplit(side[0][1]).netloc, timeout=ec2.SECONDS_MAX) for side in sides.values()]
        for connection in connections:
            stack.enter_context(contextlib.closing(connection)).connect()
        turns = [list(map(milliseconds, connections, turn)) for turn in zip(*sides.values(), strict=True)]
    medians = [statistics.median(times) for times in zip(*turns, strict=True)]
    return ", ".join(f"{median:.1f} ms {name}" for name, median in zip(sides, medians, strict=True)) + f"; ratio {medians[0] / medians[1]:.2f}"
