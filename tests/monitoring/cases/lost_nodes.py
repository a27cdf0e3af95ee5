"""A Prometheus that watches a cluster: well, every query of the dashboard has data and no alert waits; with nodes and a disk lost,
the alerts for that do."""

from __future__ import annotations

import math
import urllib.request
from collections.abc import Collection

from kit import apart
from kit.cluster import Cluster, free_ports, variables
from kit.keystone import Keystone
from kit.runner import Skipped
from kit.waiting import wait_for
from panels import queries
from prometheus import Prometheus, listed, promtool, read, told

#: Panels that are empty while nothing goes wrong.
EMPTY = {"Errors"}
#: What promtool would have otherwise; these are read by dashboards of earlier releases.
KEPT = {"halo_store_read_bytes", "halo_store_written_bytes", "process_cpu_seconds_total"}
SEEN_SECONDS_MAX = 60


def listeners(cluster: Cluster) -> list[str]:
    """Gives each process an address for whoever watches it."""
    files = sorted(cluster.data.glob("*/node.toml"))
    addresses = [f"127.0.0.1:{port}" for port in free_ports(len(files))]
    cluster.down()
    for file, address in zip(files, addresses):
        file.write_text(f'{file.read_text()}\n[metrics]\nlisten = ["{address}"]\n')
    cluster.up()
    return addresses


def bench(cluster: Cluster, *words: object) -> None:
    """A few objects that are not inline in the metadata."""
    done = cluster.run("bench", *words, "--data", cluster.data, "--size", "64KiB", "--concurrency", 4, "--warm-up", "0s", "--count", 40)
    assert done.returncode == 0, done.stderr


def use(cluster: Cluster, token: str) -> None:
    """Some requests over each API."""
    bench(cluster, "mixed", "--objects", 20)
    identity, images = cluster.info["keystone"]["auth_url"], cluster.info["image"]["endpoint"]
    for url in (cluster.info["swift"]["storage_url"], f"{identity}/users", f"{images}/v2/images"):
        urllib.request.urlopen(urllib.request.Request(url, headers={"X-Auth-Token": token})).close()


def complaints(address: str) -> list[str]:
    """What promtool finds wrong with the metrics of a process, and what the manual says otherwise."""
    text = read(f"http://{address}/metrics")
    found = promtool("check", "metrics", given=text).stderr.decode().splitlines()
    manual = listed()
    differ = [f"{name} is {said}, in the manual {manual.get(name)}" for name, said in told(text.decode()).items() if manual.get(name) != said]
    return [line for line in found if line.split()[0] not in KEPT] + differ


def empty(prometheus: Prometheus) -> list[str]:
    """Panels with a query that has no data."""

    def has_data(query: str) -> bool:
        prometheus.ask(query)
        # Some panels hide what is zero, and whether background work was done just now is chance.
        return any(not math.isnan(float(series["value"][1])) for series in prometheus.ask(query.removesuffix(" > 0")))

    return [title for title, query in queries() if not has_data(query) and title not in EMPTY]


def run(world) -> dict[str, object]:
    if not apart.entered():
        raise Skipped("a network of its own cannot be made here")
    # `halo up` has no second disk, so without this folder it schedules no backups, which raises an alert.
    backups = world.folder / "backups"
    backups.mkdir()
    scheduled = variables({"HALO_STORAGE__METADATA_BACKUP_DIR": str(backups)})
    with scheduled, world.cluster("watched", extra=("--tls",)) as cluster, variables({"SSL_CERT_FILE": cluster.s3["ca_file"]}):
        addresses = listeners(cluster)
        token = Keystone(cluster.info["keystone"]).admin()
        with Prometheus(world.folder, addresses) as prometheus:

            def wait_alerts(names: Collection[str]) -> None:
                wait_for(lambda: prometheus.alerts().keys() >= set(names), SEEN_SECONDS_MAX, f"{names}", prometheus.alerts)

            def shown() -> bool:
                use(cluster, token)
                return not empty(prometheus)

            wait_for(shown, SEEN_SECONDS_MAX, "data in every panel", lambda: empty(prometheus))
            wait_for(lambda: not prometheus.alerts(), SEEN_SECONDS_MAX, "no alert", prometheus.alerts)
            found = [line for address in addresses for line in complaints(address)]
            assert not found, "\n".join(found)

            cluster.kill(3)
            bench(cluster, "put", "--keep")
            wait_alerts({"HaloProcessAway", "HaloCopiesMissing"})
            assert "HaloShardWithoutLeader" not in prometheus.alerts(), "two nodes of three are a majority"

            cluster.kill(2)
            disk = cluster.data / "node-1" / "device-0"
            disk.rename(disk.with_name("gone"))
            wait_alerts({"HaloShardWithoutLeader", "HaloDiskFailed"})
            return {"alerts": ", ".join(sorted(prometheus.alerts()))}
