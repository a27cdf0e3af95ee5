"""restic backs up while a machine is killed, and a new one takes its place by the page. What it stored is whole, and nothing lacks a copy."""

from kit.lasting import LastingBackup
from kit.waiting import wait_for

HEALED_SECONDS_MAX = 240


def run(world):
    world.found("a", "b", "c")
    cluster = world.cluster()
    with LastingBackup(cluster, world.own):
        wait_for(lambda: stored(cluster) > 3, 60, "restic to store something")
        world.machines["b"].off()
        before = stored(cluster)
        wait_for(lambda: stored(cluster) > before + 3, 60, "restic to go on")
        world.replace("b")
        steps = world.paste("Replace a lost node")
        cluster = world.cluster()
        healed = cluster.wait_healed(HEALED_SECONDS_MAX)
    well = cluster.wait_well(HEALED_SECONDS_MAX)
    counted = cluster.admin("verify", "--read")
    status = cluster.status()
    assert counted["whole"] and status["short_chunks"] == 0, (counted, status)
    assert [node["node"] for node in status["nodes"]] == [1, 3, 4], status["nodes"]
    return {"commands printed": len(steps.splitlines()), "healed after the last one": f"{healed:.1f} s", "healthy": f"{well:.1f} s later"}


def stored(cluster):
    """How many objects restic's repository has."""
    listed = cluster.boto().list_objects_v2(Bucket="lasting", Prefix="restic/data/")
    return listed["KeyCount"]
