"""Measures what 200 idle hosts cost, against 2: log entries, CPU time, and the time of a create.

Two clusters run side by side, and creates alternate between them. Every simulated host has one server, and holds both long polls as
a real agent does. The times need optimised programs and an idle computer. Shards write a few entries by themselves.
"""

import contextlib
import copy
import http.client
import statistics
import threading
import time
from pathlib import Path

import simulated
from kit.waiting import wait_for

SIZES = (2, 200)
#: Three rounds of polls.
IDLE_SECONDS = 75
CREATES = 60
#: About as long as a real agent's.
POLL = {
    "features": simulated.FEATURES + [f"hw_simulated_model={number}" for number in range(20)],
    "statistics": {"agent_version": "simulated", "cpus": 8, "memory_mib": 65536, "memory_in_use_mib": 900, "disk_mib": 1 << 21},
}


def run(world) -> dict:
    with contextlib.ExitStack() as stack:
        clusters = [populate(stack.enter_context(simulated.cluster(world)), size) for size in SIZES]
        before = [(log_entries(cluster), cpu_seconds(cluster)) for cluster in clusters]
        time.sleep(IDLE_SECONDS)
        figures = {}
        for size, cluster, (entries, cpu) in zip(SIZES, clusters, before, strict=True):
            figures[f"{size} hosts, % of a core"] = round(100 * (cpu_seconds(cluster) - cpu) / IDLE_SECONDS, 2)
            figures[f"{size} hosts, log entries"] = log_entries(cluster) - entries
        assert figures["200 hosts, log entries"] < figures["2 hosts, log entries"] + 100, figures
        rounds = [[create(cluster) for cluster in clusters] for _ in range(CREATES)]
        few, many = (1000 * statistics.median(times) for times in zip(*rounds, strict=True))
    return figures | {"median create": f"{few:.1f} ms against {many:.1f} ms, {many / few:.2f} x"}


def populate(cluster, size: int):
    for number in range(size):
        agent = cluster.agents[f"h{number}"] = simulated.Agent(cluster, f"h{number}", {}, POLL)
        agent.start()
        threading.Thread(target=poll_networks, args=(copy.copy(agent), f"192.0.2.{number + 1}"), daemon=True).start()
    wait_for(lambda: all(host["capacity"] and host["tunnel_address"] for host in cluster.admin("compute", "list")), 120, "all hosts")
    project = cluster.settle(request(cluster, host="h0", networks="none"), "ACTIVE")["tenant_id"]
    status, document = cluster.nova("PUT", f"/os-quota-sets/{project}", {"quota_set": {"instances": -1, "cores": -1, "ram": -1}})
    assert status == 200, document
    for server in [request(cluster, host=f"h{number}", networks="none") for number in range(1, size)]:
        cluster.settle(server, "ACTIVE")
    return cluster


def poll_networks(agent, address: str) -> None:
    """Ends with the cluster."""
    agent.connection = http.client.HTTPConnection(agent.connection.host, agent.connection.port, timeout=simulated.SECONDS_MAX)
    status = simulated.NETWORK_STATUS | {"tunnel_address": address}
    with contextlib.suppress(OSError, http.client.HTTPException):
        while True:
            status["digest"] = agent.send("network", status)["digest"]


def request(cluster, **fields: str) -> str:
    status, document = cluster.nova("POST", "/servers", {"server": {"name": "vm", "imageRef": cluster.tiny, "flavorRef": "1"} | fields})
    assert status == 202, document
    return document["server"]["id"]


def create(cluster) -> float:
    began = time.perf_counter()
    server = request(cluster, networks="auto")
    seconds = time.perf_counter() - began
    cluster.settle(server, "ACTIVE")
    cluster.nova("DELETE", f"/servers/{server}")
    return seconds


def log_entries(cluster) -> int:
    return int(sum(value for name, value in cluster.metrics().items() if name.startswith("halo_shard_applied_index")))


def cpu_seconds(cluster) -> float:
    """Of all processes of the cluster."""
    stats = (Path(f"/proc/{process['pid']}/stat").read_text().rpartition(")")[2].split() for process in cluster.info["processes"])
    return sum(int(stat[11]) + int(stat[12]) for stat in stats) / 100
