"""The operator's commands on clusters of other sizes than three. Each change is asked for twice."""

from cases.rings import wait_settled
from kit.load import BUCKET
from kit.waiting import wait_for

BODY = b"sizes" * 20_000
AT_ONCE = ("--min-part-hours", "0")
SECONDS_MAX = 300


def commands(nodes):
    def case(world):
        """Admin commands work whichever node holds a shard, and a change that is done succeeds again."""
        with world.cluster(f"size-{nodes}", nodes=nodes, extra=("--devices", "2")) as cluster:
            cluster.boto().create_bucket(Bucket=BUCKET)
            cluster.boto().put_object(Bucket=BUCKET, Key="key", Body=BODY)
            wait_for(lambda: not cluster.problems(), SECONDS_MAX, "the cluster to be healthy", cluster.problems)
            inspect(world, cluster)
            drain_device(cluster, 1)
            if nodes > 3:
                remove_node(cluster, nodes)
            assert cluster.admin("verify", "--read")["whole"]
            assert cluster.boto().get_object(Bucket=BUCKET, Key="key")["Body"].read() == BODY
        return {}

    return case


def inspect(world, cluster):
    for words in ("repair status", "bucket uploads", "policy list", "key create", "node add", "identity rotate-keys", "device rebuild-index 0"):
        cluster.admin(*words.split())
    assert [bucket["objects"] for bucket in cluster.admin("bucket", "list")["buckets"] if bucket["name"] == BUCKET] == [1]
    (chunk,) = cluster.admin("object", "where", BUCKET, "key", "--verify")["streams"][0]["chunks"]
    assert sum(copy["state"] == "ok" for copy in chunk["copies"]) == min(cluster.nodes, 3), chunk
    cluster.admin("metadata", "backup", "--to", world.folder / "backups", "--node", cluster.nodes)
    for node in cluster.storage_nodes():
        def is_right(node=node):
            return cluster.admin_loose("node", "may-stop", node).get("may_stop") == (cluster.nodes > 1)

        wait_for(is_right, SECONDS_MAX, f"may-stop to judge node {node}", cluster.problems)
    assert "--project" in cluster.admin_refused("object", "where", "absent", "key")
    assert "no ring and no node" in cluster.admin_refused("device", "drain", 77)
    assert "no node 77" in cluster.admin_refused("node", "drain", 77)


def drain_device(cluster, device):
    cluster.admin("device", "add", device)
    assert "--weight" in cluster.admin_refused("device", "add", device, "--weight", 7)
    assert "--zone" in cluster.admin_refused("device", "add", device, "--zone", 77)
    twice(cluster, "device", "drain", device, *AT_ONCE)


def remove_node(cluster, node):
    # Without the builder, only the cluster knows that partitions have just moved.
    (cluster.data / "object.builder").unlink()
    assert "--min-part-hours 0" in cluster.admin_refused("node", "drain", node)
    twice(cluster, "node", "drain", node, *AT_ONCE)
    cluster.kill(node)
    for _ in range(2):
        cluster.ask("admin", "node", "remove", node, "--wait", seconds=SECONDS_MAX)
    assert "removed already" in cluster.admin("node", "drain", node)["done"]


def twice(cluster, *words):
    """The change is asked for again while it is under way and after it, and only the first request makes a ring."""
    cluster.admin(*words)
    version = cluster.ring("status")["version"]
    cluster.admin(*words)
    wait_settled(cluster)
    cluster.admin(*words)
    assert cluster.ring("status")["version"] == version
