"""docs/disaster-recovery.md on five nodes under restic: all metadata is destroyed, and later that of two nodes."""

from botocore.exceptions import ClientError
from kit import tree
from kit.clients import Restic
from kit.cluster import ONCE
from kit.waiting import wait_for
from machines import PLAN

NAMES = ("a", "b", "c", "d", "e")
SECONDS_MAX = 400
DESTROY = "systemctl stop halo; rm -r /var/lib/halo/metadata/*"


def run(world):
    machines = world.found(*NAMES[:3], settings="key_shards = 4\n") + world.add(*NAMES[3:])
    with world.operator.path(PLAN / "hosts.toml").open("a") as hosts:
        for machine in machines[3:]:
            hosts.write(f'\n[[machine]]\nname = "{machine.name}"\naddress = "{machine.address}"\ndisks = ["/srv/halo/disk1", "/srv/halo/disk2"]\n')
            hosts.write("settings.storage.metadata_backup_interval_s = 15\n")
    world.go_on("two more nodes", world.operator.must("halo", "cluster", "plan", "hosts.toml"))
    cluster = world.cluster()
    world.recover("Backups")
    assert [node["name"] for node in cluster.status()["nodes"]] == list(NAMES)

    cluster.boto().create_bucket(Bucket="backups")
    restic, source = Restic(cluster, "backups", world.own / "cache", SECONDS_MAX), world.own / "files"
    tree.build(source, 100, 30 << 20)
    restic.prepare()
    restic.backup(source)
    done_ms = cluster.status()["taken_ms"]

    def newest():
        return cluster.status()["metadata_backup"]["newest"]

    wait_for(lambda: newest()["taken_ms"] > done_ms, SECONDS_MAX, "a scheduled backup with the snapshot", newest)
    assert "/metadata-backups/" in newest()["path"]
    for machine in machines:
        machine.must("sh", "-ec", DESTROY)
    world.recover("Stop all nodes", "Find the newest backup", "Restore and start", names=NAMES)
    assert "restored" in cluster.problems() and is_refused(cluster)
    world.recover("Check and accept")
    restic.check()
    wait_for(lambda: not cluster.problems() and is_balanced(voters(cluster)), SECONDS_MAX, "the voters to stop moving", lambda: voters(cluster))

    (source / "later").write_bytes(b"after the restore" * 10_000)
    restic.backup(source)
    lost = [node for node in voters(cluster)[0] if node != 1][:2]
    for node in lost:
        machines[node - 1].must("sh", "-ec", DESTROY)
    wait_for(lambda: "no_majority" in cluster.problems(), SECONDS_MAX, "the status to report the loss", cluster.problems)
    world.recover("Recover from a lost majority")
    for node in lost:
        machines[node - 1].must("systemctl", "start", "halo")
    wait_for(lambda: "clients_refused" in cluster.problems(), SECONDS_MAX, "the status to report the refusal", cluster.problems)
    wait_for(lambda: is_refused(cluster), SECONDS_MAX, "clients to be refused")
    world.recover("Admit clients", names=NAMES)
    cluster.wait_well(SECONDS_MAX)
    restic.check()
    tree.assert_same(tree.digest(source), restic.restore(source, world.own / "restored"), "restic's restore")
    return {"nodes that lost their metadata a second time": lost}


def is_refused(cluster):
    try:
        cluster.boto(retries=ONCE).list_buckets()
    except ClientError as error:
        return "has not admitted clients" in str(error)
    return False


def voters(cluster):
    return [[member["node"] for member in shard["members"]] for shard in cluster.status()["shards"]]


def is_balanced(shards):
    return all(len(nodes) == 3 for nodes in shards) and all(sum(node in nodes for nodes in shards) == 3 for node in range(1, 6))
