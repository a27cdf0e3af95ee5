"""The metrics of a cluster's processes."""

import urllib.request

from kit.cluster import COMMAND_SECONDS_MAX, Cluster


def values(cluster: Cluster, series: str) -> list[float]:
    """The values, from all processes, of the series that begin with this text."""
    lines = []
    for endpoint in cluster.info["admin"]["endpoints"]:
        with urllib.request.urlopen(f"{endpoint}/metrics", timeout=COMMAND_SECONDS_MAX) as response:
            lines += response.read().decode().splitlines()
    return [float(line.split()[-1]) for line in lines if line.startswith(series)]
