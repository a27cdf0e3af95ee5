"""Shards that are added to a running cluster, and a cluster that grows to many nodes."""

import json
import re
import shutil

from kit.cluster import ONCE, SEPARATE, create_bucket, variables
from kit.load import Load
from kit.waiting import wait_for

from cases.backups import backup, restore
from cases.grown_stores import SECONDS_MAX, voters, wait_whole
from cases.rings import build, wait_settled
from cases.upgrades import release, replace, restart

#: The rows of one bucket then outweigh 32 empty buckets.
HEAVY_OBJECTS = 30_000
GROWTH_SECONDS_MAX = 1200


def add(cluster, count):
    assert cluster.ask("admin", "shard", "add", "--to", count, seconds=GROWTH_SECONDS_MAX) == {"key_shards": count, "ready": count}


def shards_of(cluster, prefix):
    return [bucket["shard"] for bucket in cluster.admin("bucket", "list")["buckets"] if bucket["name"].startswith(prefix)]


def fill(s3, prefix, count, policy=None):
    for number in range(count):
        create_bucket(s3, f"{prefix}-{number}", policy)
        s3.put_object(Bucket=f"{prefix}-{number}", Key="key", Body=f"{prefix}-{number}".encode() * 1000)


def check(s3, prefix, count):
    for number in range(count):
        assert s3.get_object(Bucket=f"{prefix}-{number}", Key="key")["Body"].read() == f"{prefix}-{number}".encode() * 1000


def added(nodes):
    def case(world):
        """Shards are added under load. They survive a restart, an edited configuration, a lost store and a restore."""
        with world.cluster("added", nodes=nodes, extra=SEPARATE) as cluster:
            s3 = cluster.boto()
            wait_for(lambda: cluster.run("admin", "upgrade", "finish", *cluster.place).returncode == 0, SECONDS_MAX, "the newest version")
            fill(s3, "old", 16)
            wait_for(lambda: not cluster.admin("usage")["problem"], SECONDS_MAX, "the bucket of usage, which takes a shard too")
            earlier = backup(cluster, world.folder / "earlier")
            assert "at most 256" in cluster.admin_refused("shard", "add", "--to", 257)
            assert "cannot be removed" in cluster.admin_refused("shard", "add", "--to", 7)
            with Load(cluster, world.folder / "load", rclone=False, workers=2) as load:
                add(cluster, 20)
                add(cluster, 20)
                fill(s3, "new", 12)
            figures = load.verify()
            assert figures["failed requests"].startswith("0 "), figures
            assert sorted(shards_of(cluster, "new")) == list(range(9, 21))
            cluster.wait_well(SECONDS_MAX)

            cluster.down()
            with variables({"HALO_CLUSTER__KEY_SHARDS": "20"}):
                cluster.up()
            check(cluster.boto(), "new", 12)
            if nodes > 1:
                cluster.kill(2)
                assert "node 2 is unreachable" in cluster.admin_refused("shard", "add", "--to", 21)
                shutil.rmtree(cluster.data / "node-2" / "metadata")
                cluster.spawn_up()
                wait_whole(cluster)

            restore(cluster, backup(cluster, world.folder / "later"))
            check(cluster.boto(), "new", 12)
            assert "not accepted yet" in cluster.admin_refused("shard", "add", "--to", 21)
            restore(cluster, earlier)
            cluster.admin("metadata", "accept")
            assert len(voters(cluster)) == 9
            add(cluster, 9)
            check(cluster.boto(), "old", 16)
        return figures

    return case


def by_size(world):
    """New buckets avoid a large shard. Under a policy without inline bodies, small objects go to the disks."""
    with world.cluster("by-size", nodes=1) as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket="heavy")
        words = ("--bucket", "heavy", "--size", "4KiB", "--count", HEAVY_OBJECTS, "--warm-up", "0s", "--keep")
        cluster.ask("bench", "put", *words, seconds=GROWTH_SECONDS_MAX)
        (heavy,), rounds = shards_of(cluster, "heavy"), iter(range(1000))

        def is_avoided():
            prefix = f"round-{next(rounds)}-"
            fill(s3, prefix, 16)
            shards = shards_of(cluster, prefix)
            for number in range(16):
                s3.delete_object(Bucket=f"{prefix}-{number}", Key="key")
                s3.delete_bucket(Bucket=f"{prefix}-{number}")
            return heavy not in shards and len(set(shards)) == 7

        wait_for(is_avoided, SECONDS_MAX, "new buckets to avoid the heavy shard")

        def streams():
            return sum(shard["streams"] for shard in cluster.status()["shards"])

        assert cluster.admin("policy", "create", "outside", "--copies", 1, "--no-inline")["no_inline"]
        create_bucket(s3, "outside", "outside")
        before = streams()
        for size in (0, 1, 4096):
            s3.put_object(Bucket="outside", Key=str(size), Body=b"x" * size)
            s3.put_object(Bucket="outside", Key=f"encrypted-{size}", Body=b"x" * size, ServerSideEncryption="AES256")
            s3.put_object(Bucket="heavy", Key=str(size), Body=b"x" * size)
            s3.copy_object(Bucket="outside", Key=f"copied-{size}", CopySource=f"heavy/{size}")
            for key in (str(size), f"encrypted-{size}", f"copied-{size}"):
                assert s3.get_object(Bucket="outside", Key=key)["Body"].read() == b"x" * size
        assert streams() - before == 6
    return {}


def after_upgrade(world):
    """Shards are added only after the upgrade, and a proxy of release 0.3 then serves them."""
    old = release(world, "0.3")
    with world.cluster("upgrade", halo=old, extra=SEPARATE) as cluster:
        fill(cluster.boto(), "old", 16)
        restart(cluster, str(world.halo))
        assert "halo admin upgrade finish" in cluster.admin_refused("shard", "add", "--to", 12)
        assert "halo admin upgrade finish" in cluster.admin_refused("policy", "create", "outside", "--no-inline")
        cluster.admin("upgrade", "finish")
        add(cluster, 12)
        fill(cluster.boto(), "new", 2)
        replace(cluster, cluster.process(role="proxy"), old)
        s3 = cluster.boto(retries=ONCE)
        fill(s3, "by-0-3", 2)
        for prefix, count in (("old", 16), ("new", 2), ("by-0-3", 2)):
            check(s3, prefix, count)
        replace(cluster, cluster.process(role="proxy"), cluster.halo)
        assert sorted(shards_of(cluster, "new") + shards_of(cluster, "by-0-3")) == [9, 10, 11, 12]
    return {}


def apply_ring(cluster, ring):
    cluster.ring("apply", ring, "--min-part-hours", "0")
    wait_settled(cluster, GROWTH_SECONDS_MAX)


def many_nodes(world):
    """A cluster grows from 6 nodes to 48 under load, and gets the shards that it advises. Then a zone is killed, and a node drained."""
    sizes, zones = world.pick((12,), (24, 48)), 6
    with world.cluster("many", nodes=zones, extra=(*SEPARATE, "--devices", "2")) as cluster:
        builder = cluster.data / "object.builder"
        with Load(cluster, world.folder / "load", rclone=False, workers=2) as load:
            for count in sizes:
                cluster.nodes = count
                cluster.up()
                apply_ring(cluster, cluster.data / "object.ring")
                disks = json.loads(cluster.run("ring", builder, "--json").stdout)["devices"]
                ports = {disk["node"]: disk["address"].rsplit(":")[-1] for disk in disks}
                moves = (("set_zone", "--port", port, "--yes", node % zones + 1) for node, port in ports.items())
                apply_ring(cluster, build(cluster, builder, *moves))
                (advice,) = cluster.status()["advice"]
                add(cluster, int(re.search(r"--to (\d+)", advice["sentence"])[1]))
                fill(cluster.boto(), f"at-{count}", count)
                world.say(f"{count} nodes")

            def leaders():
                return {shard["leader"] for shard in cluster.status()["shards"]}

            wait_for(lambda: len(leaders()) >= 0.9 * count, GROWTH_SECONDS_MAX, "the leaders to spread", leaders)
            leading = len(leaders())
            cluster.wait_well(GROWTH_SECONDS_MAX)
            assert not cluster.status()["advice"]
            for node in {disk["node"] for disk in cluster.status()["placement"] if disk["zone"] == 1}:
                cluster.kill(node)
            s3 = load.client()
            fill(s3, "without-a-zone", count)
            check(s3, f"at-{count}", count)
            cluster.up()
            cluster.wait_well(GROWTH_SECONDS_MAX)
            cluster.admin("node", "drain", 2, "--min-part-hours", "0")
            wait_settled(cluster, GROWTH_SECONDS_MAX)
            wait_for(lambda: not any(2 in nodes for nodes in voters(cluster).values()), GROWTH_SECONDS_MAX, "node 2 to vote nowhere")
            check(s3, "without-a-zone", count)
        figures = load.verify()
        assert figures["failed requests"].startswith("0 "), figures
    return {"nodes": count, "nodes that lead": leading, **figures}
