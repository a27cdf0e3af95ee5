"""Metadata stores that are lost in clusters which grew from three nodes to four or five, or had a node replaced (DUR-5)."""

import itertools
import shutil
from concurrent.futures import ThreadPoolExecutor

from cases.refusals import newcomer, start
from cases.rings import wait_settled
from kit.cluster import SEPARATE
from kit.load import Load
from kit.waiting import wait_for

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
            wait_plan(cluster, doomed)
            plan = cluster.run("admin", "shard", "recover", *cluster.place)
            assert plan.returncode == 1 and f"the store of node {lost[1]} is abandoned" in plan.stdout, plan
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


def lost_after_replacement(world):
    """Node 9 replaces node 3. The other two stores are lost and recovered from it; then all three are restored from a backup."""
    with world.cluster("replaced-stores", extra=SEPARATE) as cluster:
        create_buckets(cluster)
        # `halo up` knows only the nodes 1 to 3, so the case runs the processes itself.
        running = {}

        def lose(nodes):
            for node in nodes:
                if node in running:
                    running[node].kill()
                    running.pop(node).wait()
                else:
                    cluster.kill(node)
                shutil.rmtree(cluster.data / f"node-{node}" / "metadata")

        def start_all(nodes):
            running.update({node: start(cluster, cluster.data / f"node-{node}" / "node.toml") for node in nodes})

        try:
            newcomer(cluster, 9, 90)
            start_all([9])
            wait_for(lambda: any(one["device"] == 90 for one in cluster.status()["devices"]), 60, "the new disk to be known")
            cluster.admin("device", "add", "90")
            wait_settled(cluster)
            cluster.admin("node", "drain", "3", "--min-part-hours", "0")
            wait_settled(cluster)
            wait_for(lambda: all(held == {1, 2, 9} for held in voters(cluster).values()), SECONDS_MAX, "the voters to move", cluster.status)
            lose([3])
            cluster.admin("node", "remove", "3", "--wait")
            put_all(cluster, "after the replacement")
            wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.status)

            sources = {shard: {9} for shard in voters(cluster)}
            lose([1, 2])
            start_all([1, 2])
            wait_plan(cluster, sources)
            done = cluster.admin("shard", "recover", "--accept-data-loss")
            wait_whole(cluster)
            check_all(cluster, "after the replacement")

            put_all(cluster, "after the recovery")
            cluster.admin("metadata", "backup", "--to", world.folder / "replaced-backups")
            (backup,) = (world.folder / "replaced-backups").glob("*.halo")
            lose([1, 2, 9])
            cluster.admin("metadata", "restore", "--from", backup, "--config", cluster.data / "node-9" / "node.toml")
            start_all([1, 2, 9])
            wait_whole(cluster)
            check_all(cluster, "after the recovery")
            return {"it said": done["done"]}
        finally:
            for process in running.values():
                process.terminate()
                process.wait(60)


def recovered_twice(world):
    """Two operators recover at once, and the lost nodes return with their old stores: later writes stay."""
    with world.cluster("recovered-twice", extra=SEPARATE) as cluster:
        create_buckets(cluster)
        put_all(cluster, "before the loss")
        wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.status)
        sources = {shard: {3} for shard in voters(cluster)}
        cluster.kill(1)
        cluster.kill(2)
        wait_plan(cluster, sources)
        with ThreadPoolExecutor() as pool:
            runs = [pool.submit(cluster.run, "admin", "shard", "recover", "--accept-data-loss", *cluster.place) for _ in range(2)]
        done, refused = sorted((run.result() for run in runs), key=lambda run: run.returncode)
        assert (done.returncode, refused.returncode) == (0, 1), (done, refused)
        assert "another recovery" in refused.stderr or "nothing to recover" in refused.stderr, refused
        cluster.boto().create_bucket(Bucket="after-the-recovery")
        cluster.spawn_up()
        wait_whole(cluster)
        check_all(cluster, "before the loss")
        assert "after-the-recovery" in {one["name"] for one in cluster.admin("bucket", "list")["buckets"]}
        return {"the second was told": refused.stderr.strip().splitlines()[-1]}


def wait_plan(cluster, expected):
    def sources():
        plan = cluster.admin_loose("shard", "recover")
        return {one["shard"]: {one["source"]} for one in plan["shards"] if "source" in one}

    wait_for(lambda: sources() == expected, 60, f"a plan with the sources {expected}", sources)


def create_buckets(cluster):
    for bucket in BUCKETS:
        cluster.boto().create_bucket(Bucket=bucket)


def grow(cluster, nodes):
    create_buckets(cluster)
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

    wait_for(is_whole, SECONDS_MAX, "every shard to have three voters", lambda: (cluster.start_error(), cluster.problems()))
    cluster.wait_up()


def put_all(cluster, key):
    for bucket in BUCKETS:
        cluster.boto().put_object(Bucket=bucket, Key=key, Body=bucket.encode() * 5000)


def check_all(cluster, key):
    for bucket in BUCKETS:
        assert cluster.boto().get_object(Bucket=bucket, Key=key)["Body"].read() == bucket.encode() * 5000, bucket
