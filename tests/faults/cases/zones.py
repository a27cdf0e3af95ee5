"""Zones that are lost as a whole."""

from cases.rings import changed, wait_settled
from kit.waiting import wait_for

#: The founders, nodes 1 to 3, begin as the voters of every shard, so zone 1 has every majority.
ZONES = {1: (1, 2), 2: (3, 4), 3: (5, 6)}
BUCKETS = [f"bucket-{number}" for number in range(16)]
SECONDS_MAX = 400


def zone_lost(world):
    """Six nodes are put into three zones. The voters spread by themselves, and then every bucket survives the loss of any zone."""
    with world.cluster("zones", nodes=6) as cluster:
        for bucket in BUCKETS:
            cluster.boto().create_bucket(Bucket=bucket)
        shards = {bucket["shard"] for bucket in cluster.admin("bucket", "list")["buckets"]}
        assert len(shards) == len(voters(cluster)) - 1, f"a key shard has no bucket: {shards}"
        put_all(cluster, "before")
        moves = [("set_zone", f"d{node - 1}", zone) for zone, nodes in ZONES.items() for node in nodes]
        cluster.ring("apply", changed(cluster, "zones", *moves), "--min-part-hours", "0")
        wait_for(lambda: "voters_in_one_zone" in cluster.problems(), SECONDS_MAX, "the status to report the voters", cluster.problems)
        wait_settled(cluster)
        wait_for(lambda: is_spread(cluster), SECONDS_MAX, "every shard to have a voter in each zone", lambda: voters(cluster))
        assert "voters_in_one_zone" not in cluster.problems()
        for zone, nodes in ZONES.items():
            for node in nodes:
                cluster.kill(node)
            put_all(cluster, f"without zone {zone}")
            cluster.boto().create_bucket(Bucket=f"without-zone-{zone}")
            check_all(cluster, "before")
            cluster.up()
            cluster.wait_healed(SECONDS_MAX)
        for zone in ZONES:
            check_all(cluster, f"without zone {zone}")
        return {"voters": str(voters(cluster))}


def voters(cluster):
    shards = cluster.admin_loose("status")["shards"]
    return [sorted(one["node"] for one in shard["members"] if one["role"] in ("leader", "follower")) for shard in shards]


def is_spread(cluster):
    return all(len(set(shard) & set(nodes)) == 1 for shard in voters(cluster) for nodes in ZONES.values())


def body(bucket, key):
    return f"{bucket}/{key}".encode() * 5000


def put_all(cluster, key):
    s3 = cluster.boto()
    for bucket in BUCKETS:
        s3.put_object(Bucket=bucket, Key=key, Body=body(bucket, key))


def check_all(cluster, key):
    s3 = cluster.boto()
    for bucket in BUCKETS:
        assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == body(bucket, key), bucket
