"""Data folders of every release open whole and go on; what programs read of a cluster is still there."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

from kit.cluster import Cluster
from kit.console import Console
from kit.results import skip_part
from released import FOLDER, access, contents, documents, folder, kinds, listed, metrics, plan, protected, releases, services, volumes


def run(world: Any) -> dict[str, object]:
    found: dict[str, object] = {"0.1.tar.xz": opened(world, "0.1", FOLDER / "0.1.tar.xz")}
    for release in releases():
        found[f"{release}-kinds.tar.xz"] = opened(world, release, FOLDER / f"{release}-kinds.tar.xz")
        if release != "0.1":
            found[f"{release}-plan.tar.xz"] = plan.check(world.halo, FOLDER / f"{release}-plan.tar.xz", world.folder / f"{release}-plan")
    return found


def opened(world: Any, release: str, archive: Path) -> int:
    """How many objects and versions, users, links and documents were found."""
    data = world.folder / archive.name.removesuffix(".tar.xz")
    kept = folder.unpack(archive, data)
    folder.without_agent(data)
    with Cluster(world.halo, data, nodes=1) as cluster:
        for service in ("image", "compute"):
            # A release that had these services has entered the ports that it had.
            endpoint = "http://127.0.0.1:" if "services" in kept else cluster.info[service]["endpoint"]
            assert contents.catalog_url(cluster, service).startswith(endpoint), (service, endpoint)
        if release in ("0.1", "0.2"):
            assert contents.catalog_url(cluster, "network") == cluster.info["network"]["endpoint"]
            assert contents.catalog_url(cluster, "volumev3").startswith(cluster.info["volume"]["endpoint"] + "/v3/")
        console = Console(cluster.info["console"]["url"], cluster.info["keystone"]["password"])
        assert {"s3", "image", "compute", "network", "volume", "load-balancer"} <= set(console.session["services"]), console.session
        assert console.session["ec2_url"] == cluster.info["ec2"]["endpoint"], console.session
        if not kept:
            return contents.check(cluster)
        recorded = documents.read(listed(release, "documents"))
        shown = documents.documents(cluster, recorded)
        found = contents.check(cluster) + kinds.check(cluster, kept)
        if "protected" in kept:
            found += protected.check(cluster, kept["protected"]) + access.check(cluster, kept["access"])
        if "services" in kept:
            found += services.check(cluster, kept["services"])
        wrong = metrics.lost(metrics.read(listed(release, "metrics")), metrics.shown(cluster))
        if disks := kept.get("services", {}).get("volumes"):
            if lacking := volumes.lacking(world.halo):
                skip_part(f"the blocks of release {release}'s volumes", f"{lacking} is missing")
            else:
                found += volumes.check(cluster, disks)
        disk = kinds.first_fragment(cluster)
        wrong += documents.lost(recorded, shown | documents.of_down(cluster))
        assert not wrong, "\n".join([f"programs written for release {release} miss:", *wrong])
    if kept["s3"].get("varied"):
        shutil.rmtree(disk)
        with cluster:
            kinds.check_parity(cluster)
    return found
