"""The metrics of a cluster's processes."""

import urllib.request

from kit.cluster import COMMAND_SECONDS_MAX, Cluster


def scrapes(cluster: Cluster) -> list[dict[str, float]]:
    """For each process, the value of each series."""
    found = []
    for endpoint in cluster.info["admin"]["endpoints"]:
        with urllib.request.urlopen(f"{endpoint}/metrics", timeout=COMMAND_SECONDS_MAX) as response:
            lines = [line.rsplit(" ", 1) for line in response.read().decode().splitlines() if line and not line.startswith("#")]
        found.append({series: float(value) for series, value in lines})
    return found


def values(cluster: Cluster, series: str) -> list[float]:
    """The values, from all processes, of the series that begin with this text."""
    return [value for scrape in scrapes(cluster) for name, value in scrape.items() if name.startswith(series)]
