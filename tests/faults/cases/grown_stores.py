"""Metadata stores that are lost in clusters which grew from three nodes to four or five (DUR-5)."""

import itertools
import shutil

from cases.rings import wait_settled
from kit.waiting import wait_for
from load import Load

BUCKETS = [f"bucket-{number}" for number in range(8)]
VOTERS = 3
SECONDS_MAX = 400


def majority_lost(nodes):
    def case(world):
        """Two stores are lost after voters have moved: each shard is recovered from its own survivor."""
        with world.cluster("grown-majority") as cluster:
            grow(cluster, nodes)
            wait_for(lambda: is_balanced(cluster), SECONDS_MAX, "the voters to move", cluster.status)
            put_all(cluster, "after growing")
            wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.status)
            lost, doomed = worst_pair(voters(cluster), cluster.storage_nodes())
            for node in lost:
                cluster.kill(node)
                shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
            cluster.spawn_up()

            def sources():
                plan = cluster.admin_loose("shard", "recover")
                return {one["shard"]: {one["source"]} for one in plan["shards"] if "source" in one}

            wait_for(lambda: sources() == doomed, 60, f"a plan with the sources {doomed}", sources)
            plan = cluster.run("admin", "shard", "recover", *cluster.place)
            assert plan.returncode == 1 and f"the store of node {lost[1]} is given up" in plan.stdout, plan
            # A node that lacks some of the shards may be named too.
            named = ("--from", min(doomed[min(doomed)])) if nodes == 4 else ()
            done = cluster.admin("shard", "recover", *named, "--accept-data-loss")
            assert set(done["plan"]["given_up"]) == set(map(str, lost)), done
            wait_whole(cluster)
            check_all(cluster, "after growing")
            return {"plan": "\n" + plan.stdout, "it said": done["done"]}

    return case


def restored(nodes):
    def case(world):
        """A backup is made under load, with a node down and voters moving; then all stores are lost."""
        with world.cluster("grown-restored") as cluster:
            backups = world.folder / "backups"
            with Load(cluster, world.folder / "grown-restored", rclone=False) as load:
                grow(cluster, nodes)
                wait_for(lambda: no_node_has_all(cluster), SECONDS_MAX, "the voters to move", cluster.status)
                put_all(cluster, "before the backup")
                cluster.kill(2)
                cluster.admin("metadata", "backup", "--to", backups)
                load.check()
            (backup,) = backups.iterdir()
            cluster.down()
            for node in cluster.storage_nodes():
                shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
            cluster.admin("metadata", "restore", "--from", backup, "--config", cluster.data / f"node-{nodes}" / "node.toml")
            cluster.spawn_up()
            wait_whole(cluster)
            check_all(cluster, "before the backup")
            cluster.admin("metadata", "accept")
            return {"backup": f"{backup.stat().st_size} bytes"}

    return case


def grow(cluster, nodes):
    for bucket in BUCKETS:
        cluster.boto().create_bucket(Bucket=bucket)
    for count in range(4, nodes + 1):
        cluster.nodes = count
        cluster.up()
        cluster.ring("apply", cluster.data / "object.ring", "--min-part-hours", "0")
        wait_settled(cluster)


def worst_pair(held, nodes):
    """Two nodes whose loss leaves no single node with all the shards that lose their majority, and each such shard's survivor."""
    for lost in [(1, 4), *itertools.combinations(nodes, 2)]:
        doomed = {shard: members - set(lost) for shard, members in held.items() if members >= set(lost)}
        if len(set().union(*doomed.values())) > 1:
            return lost, doomed
    raise AssertionError(f"one node could always recover all shards: {held}")


def voters(cluster):
    shards = cluster.admin_loose("status")["shards"]
    return {shard.get("shard"): {one["node"] for one in shard["members"] if one["role"] in ("leader", "follower")} for shard in shards}


def shards_held(cluster):
    held = voters(cluster).values()
    return [sum(node in nodes for nodes in held) for node in cluster.storage_nodes()], len(held)


def is_balanced(cluster):
    counts, shards = shards_held(cluster)
    return sum(counts) == VOTERS * shards and max(counts) - min(counts) <= 1


def no_node_has_all(cluster):
    counts, shards = shards_held(cluster)
    return sum(counts) == VOTERS * shards and max(counts) < shards


def has_caught_up(cluster):
    return all(len({one["applied"] for one in shard["members"]}) == 1 for shard in cluster.status()["shards"])


def wait_whole(cluster):
    def is_whole():
        rejoined = "quarantined" not in cluster.problems()
        return rejoined and all(len(nodes) == VOTERS for nodes in voters(cluster).values())

    wait_for(is_whole, SECONDS_MAX, "every shard to have three voters", cluster.problems)
    cluster.wait_up()


def put_all(cluster, key):
    for bucket in BUCKETS:
        cluster.boto().put_object(Bucket=bucket, Key=key, Body=bucket.encode() * 5000)


def check_all(cluster, key):
    for bucket in BUCKETS:
        assert cluster.boto().get_object(Bucket=bucket, Key=key)["Body"].read() == bucket.encode() * 5000, bucket
