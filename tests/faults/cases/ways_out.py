"""States in which the status advises waiting or a command. Each is reached, and the advice is followed until the state ends."""

import os

from cases.rings import PATIENCE, failed, wait_settled
from kit.cluster import create_bucket, variables
from kit.waiting import wait_for

SECONDS_MAX = 400
AT_ONCE = ("--min-part-hours", "0")


class Objects:
    """What was acknowledged, in a bucket of one policy."""

    def __init__(self, cluster, bucket="objects", policy=None):
        self.cluster, self.bucket, self.bodies = cluster, bucket, {}
        create_bucket(cluster.boto(), bucket, policy)
        self.add()

    def add(self):
        s3 = self.cluster.boto()
        for _ in range(12):
            key, body = str(len(self.bodies)), os.urandom(100_000)
            s3.put_object(Bucket=self.bucket, Key=key, Body=body)
            self.bodies[key] = body

    def check(self):
        s3 = self.cluster.boto()
        for key, body in self.bodies.items():
            assert s3.get_object(Bucket=self.bucket, Key=key)["Body"].read() == body, key


def wait_said(cluster, kind, words=""):
    def is_said():
        problems = cluster.problems()
        return kind in problems and words in problems[kind]

    wait_for(is_said, SECONDS_MAX, f"the status to report {kind}: {words}", cluster.problems)


def wait_healthy(cluster, *objects):
    wait_for(lambda: not cluster.problems(), SECONDS_MAX, "the cluster to be healthy", cluster.problems)
    assert cluster.admin("verify", "--read")["whole"]
    for some in objects:
        some.check()


def unplug(cluster, node):
    """Takes away the first disk of a running node; returns where it was and where it is."""
    folder = cluster.data / f"node-{node}" / "device-0"
    gone = folder.rename(folder.with_name("gone"))
    wait_said(cluster, "disk_not_mounted")
    return folder, gone


def rollback(nodes, fails_first=True):
    def case(world):
        """A disk fails while a node is being added, and the change is aborted. The rollback ends, and the new node can be used."""
        with world.cluster(f"rollback-{nodes}", nodes=nodes) as cluster:
            objects = Objects(cluster)
            cluster.nodes += 1
            cluster.up()
            # At this rate the change cannot end.
            cluster.ring("throttle", "1")
            for _ in range(3):
                objects.add()
            cluster.ring("apply", cluster.data / "object.ring", *AT_ONCE)
            objects.add()
            unplug(cluster, 2)
            if fails_first:
                cluster.admin("device", "fail", 1)
            cluster.ring("abort")
            cluster.ring("throttle", "default")
            if not fails_first:
                waits = {line["device"]: line["waiting"] for line in cluster.ring("status")["devices"]}
                assert "`halo admin device fail 1`" in waits[1], waits
                cluster.admin("device", "fail", 1)
            wait_settled(cluster)
            objects.check()
            if nodes == 3:
                wait_said(cluster, "no_failover_target", "device 1 has failed")
                assert "device 1" in cluster.problems()["disk_not_mounted"]
                cluster.ring("apply", cluster.data / "object.ring", *AT_ONCE)
            else:
                wait_healthy(cluster, objects)
                refused = cluster.run("ring", "apply", cluster.data / "object.ring", *AT_ONCE, *cluster.place)
                assert refused.returncode == 1 and "`halo admin device drain 1`" in refused.stderr, refused
                cluster.admin("device", "drain", 1, *AT_ONCE)
                wait_settled(cluster)
                cluster.admin("device", "add", nodes, *AT_ONCE)
            wait_settled(cluster)
            wait_healthy(cluster, objects)
        return {}

    return case


def half_drained(nodes):
    def case(world):
        """A drain that needs a second step is reported as unfinished, with its node up or down, until that step is done."""
        with world.cluster(f"half-drained-{nodes}", nodes=nodes, extra=("--devices", "2")) as cluster:
            cluster.admin("policy", "create", "pair", "--copies", "2")
            objects = Objects(cluster), Objects(cluster, "pair", "pair")
            # The first drain moves some partitions of node 1's too, so they have to wait in the second.
            for builder in cluster.data.glob("object*.builder"):
                cluster.build_ring(builder, ("set_min_part_hours", 24), ("pretend_min_part_hours_passed",))
            cluster.admin("device", "drain", 2, "--accept-fewer-domains")
            wait_settled(cluster)
            assert "next step" in cluster.admin("node", "drain", 1, "--accept-fewer-domains")["done"]
            watched = cluster.run("ring", "status", "--watch", *cluster.place, seconds=SECONDS_MAX)
            assert watched.returncode == 1 and "the drain is not finished" in watched.stderr, watched
            left = sum(cluster.ring("status", "--policy", policy)["replicas_to_drain"] for policy in ("Policy-0", "pair"))
            assert f"{left} partition replicas" in cluster.admin_refused("node", "remove", 1)
            wait_said(cluster, "drain_unfinished", f"node 1 is not finished: {left} partition replicas")
            cluster.kill(1)
            wait_said(cluster, "node_away", f"its drain is not finished, with {left} partition replicas")
            cluster.up()
            cluster.admin("node", "drain", 1, "--accept-fewer-domains", *AT_ONCE)
            cluster.ask("ring", "status", "--watch", seconds=SECONDS_MAX)
            wait_healthy(cluster, *objects)
            cluster.kill(1)
            wait_said(cluster, "node_away", "has no data assigned in any ring")
        return {"partition replicas left after the first step": left}

    return case


def nodes_return(world):
    """While nodes are down the status says what it waits for; when they are back, every problem ends without a command."""
    with world.cluster("nodes-return") as cluster:
        cluster.admin("policy", "create", "coded", "--data-fragments", "2", "--parity", "1")
        objects = Objects(cluster)
        cluster.kill(3)
        objects.add()
        wait_said(cluster, "shard_behind", "until you fix or replace node 3")
        wait_said(cluster, "short_chunks", "until the unreachable nodes are back")
        reasons = cluster.admin_loose("node", "may-stop", 3)["reasons"]
        assert any("repaired first" in why and "until the unreachable nodes are back" in why for why in reasons), reasons
        folder, gone = unplug(cluster, 2)
        gone.rename(folder)
        wait_said(cluster, "not_compared", "may not finish until the unreachable nodes are back")
        cluster.kill(2)
        wait_said(cluster, "no_majority", "first, node 2")
        wait_said(cluster, "unknown", "retry")
        cluster.up()
        wait_healthy(cluster, objects)
        reasons = cluster.admin_loose("node", "may-stop", 2)["reasons"]
        assert not any("repaired first" in why for why in reasons), reasons
    return {}


def disks_return(world):
    """Re-replication that is paused or waits for a disk says so and then ends; a disk that failed over by itself rejoins by itself."""
    with variables(PATIENCE), world.cluster("disks-return", nodes=4) as cluster:
        objects = Objects(cluster)
        cluster.ring("throttle", "1")
        for _ in range(3):
            objects.add()
        folder = cluster.data / "node-2" / "device-0"
        gone = folder.rename(folder.with_name("gone"))
        wait_said(cluster, "short_chunks", "copies of device 1 are being re-replicated")
        assert cluster.ring("status")["noticed_devices"] == [1]
        cluster.ring("pause")
        wait_said(cluster, "short_chunks", "paused until `halo ring resume`")
        assert "a ring change is in progress" in cluster.admin_refused("device", "drain", 3)
        other, other_gone = unplug(cluster, 3)
        cluster.ring("resume")
        wait_said(cluster, "short_chunks", "some are blocked: device 2 is offline")
        other_gone.rename(other)
        cluster.ring("throttle", "default")
        wait_settled(cluster)
        wait_healthy(cluster, objects)
        gone.rename(folder)
        wait_for(lambda: failed(cluster) == [], SECONDS_MAX, "the disk to rejoin", lambda: cluster.ring("status"))
        wait_settled(cluster)
        wait_healthy(cluster, objects)
    return {}
