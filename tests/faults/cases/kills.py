"""kill -9, SIGSTOP and planned stops of processes."""

import contextlib
import os
import signal
import time

from botocore.exceptions import BotoCoreError, ClientError

from kit.cluster import ONCE, SEPARATE
from kit.load import BUCKET, Load
from kit.waiting import wait_for


def follower(cluster):
    """A node that follows in the bucket's shard. From four nodes on, not every node does."""
    number = next(row["shard"] for row in cluster.admin("bucket", "list")["buckets"] if row["name"] == BUCKET)
    shard = next(shard for shard in cluster.status()["shards"] if shard["shard"] == number)
    return next(member["node"] for member in shard["members"] if member["node"] != shard["leader"])


def killed(world, name, victim_of, away, proxy=False):
    with world.cluster(name, extra=SEPARATE if proxy else ()) as cluster:
        with Load(cluster, world.folder / name) as load:
            load.run(world.pick(3, 5))
            if proxy:
                os.kill(cluster.process(role="proxy"), signal.SIGKILL)
            else:
                cluster.kill(victim_of(cluster))
            load.run(away)
            cluster.up()
            load.run(world.pick(3, 8))
        healed = cluster.wait_healed(120)
        return {**load.verify(), "healed after": f"{healed:.1f} s"}


def kill_leader(world):
    """kill -9 of the node that leads the bucket's shard."""
    return killed(world, "kill-leader", lambda cluster: cluster.leader_of(BUCKET), world.pick(4, 10))


def kill_follower(world):
    """kill -9 of a node that follows."""
    return killed(world, "kill-follower", follower, world.pick(4, 10))


def kill_proxy(world):
    """kill -9 of the process that serves S3, started again at once."""
    return killed(world, "kill-proxy", None, 0.5, proxy=True)


def kill_all(world):
    """kill -9 of every process at once, then a start."""
    with world.cluster("kill-all") as cluster:
        with Load(cluster, world.folder / "kill-all") as load:
            load.run(world.pick(3, 8))
            for process in cluster.info["processes"]:
                os.kill(process["pid"], signal.SIGKILL)
            time.sleep(1)
            begun = time.monotonic()
            cluster.up()
            ready = time.monotonic() - begun
            load.run(world.pick(3, 8))
        cluster.wait_healed(120)
        return {**load.verify(), "serving again after": f"{ready:.1f} s"}


def stop_node(world):
    """SIGTERM to the node that leads the bucket's shard: a planned stop."""
    with world.cluster("stop-node") as cluster:
        with Load(cluster, world.folder / "stop-node") as load:
            load.run(world.pick(3, 5))
            os.kill(cluster.process(node=cluster.leader_of(BUCKET)), signal.SIGTERM)
            load.run(world.pick(4, 8))
            cluster.up()
            load.run(world.pick(2, 5))
        cluster.wait_healed(120)
        return load.verify()


def pause_leader(world):
    """SIGSTOP of the leading node, for 30 seconds in the full run."""
    with world.cluster("pause-leader", extra=SEPARATE) as cluster:
        with Load(cluster, world.folder / "pause-leader") as load:
            load.run(world.pick(3, 5))
            pid = cluster.process(node=cluster.leader_of(BUCKET))
            os.kill(pid, signal.SIGSTOP)
            try:
                load.run(world.pick(6, 30))
            finally:
                os.kill(pid, signal.SIGCONT)
            load.run(world.pick(3, 8))
        healed = cluster.wait_healed(180)
        return {**load.verify(), "healed after": f"{healed:.1f} s"}


def pause_each(world):
    """SIGSTOP of one process after the other, so also of the one that has the clients: new connections find another one."""
    with world.cluster("pause-each") as cluster:
        client = cluster.boto(connect_timeout=1, read_timeout=2, retries=ONCE)
        cluster.boto().create_bucket(Bucket=BUCKET)

        def stored():
            with contextlib.suppress(BotoCoreError, ClientError):
                return client.put_object(Bucket=BUCKET, Key="key", Body=b"body")

        figures = {}
        for node in cluster.storage_nodes():
            os.kill(cluster.process(node=node), signal.SIGSTOP)
            try:
                begun = time.monotonic()
                wait_for(stored, 60, f"a PUT without node {node}")
                figures[f"stored without node {node} after"] = f"{time.monotonic() - begun:.1f} s"
                wait_for(lambda: "node_away" in cluster.problems(), 60, "the status to say it", cluster.problems)
            finally:
                os.kill(cluster.process(node=node), signal.SIGCONT)
            cluster.wait_well(120)
        return figures
