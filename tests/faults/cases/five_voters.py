"""Five voters in every shard: the change, the loss of any two nodes, recovery, and the upgrade that allows them."""

import itertools
import json
import shutil

from kit.cluster import SEPARATE, create_bucket
from kit.keystone import Keystone
from kit.load import Load
from kit.volumes import Volumes
from kit.waiting import wait_for

from cases.backups import backup
from cases.grown_stores import SECONDS_MAX, check_all, create_buckets, has_caught_up, put_all, voters
from cases.machines import may_stop
from cases.rings import wait_settled
from cases.upgrades import LOAD_SECONDS, refusal, release, restart
from cases.versions import server
from cases.volume_restore import needs_qemu_io, qemu_io

BUCKETS = [f"coded-{number}" for number in range(16)]


def set_copies(cluster, copies):
    state = cluster.ask("admin", "metadata", "copies", copies, seconds=SECONDS_MAX)
    assert state["shards_done"] == state["shards"], state
    wait_voters(cluster, copies)


def wait_voters(cluster, copies):
    wait_for(lambda: {len(nodes) for nodes in voters(cluster).values()} == {copies}, SECONDS_MAX, f"{copies} voters", lambda: voters(cluster))


def wait_survives(cluster, writes, data):
    def now():
        return cluster.admin_loose("status").get("survives")

    def agrees():
        found = now()
        return found and (found["writes"]["nodes"], found["data"]["nodes"]) == (writes, data) and found

    return wait_for(agrees, SECONDS_MAX, f"the cluster to survive {writes} and {data}", now)


def refused(cluster, copies, words):
    before = cluster.admin("metadata", "copies")["copies"]
    said = cluster.admin_refused("metadata", "copies", copies)
    assert words in said and cluster.admin("metadata", "copies")["copies"] == before, said


def wipe(cluster, nodes):
    for node in nodes:
        cluster.kill(node)
        shutil.rmtree(cluster.data / f"node-{node}" / "metadata")


def changed(world):
    """Under load a cluster grows to five nodes and five voters, and goes back to three voters to let a node leave."""
    with world.cluster("changed", nodes=4, extra=SEPARATE) as cluster:
        with Load(cluster, world.folder / "load", rclone=False, workers=2) as load:
            assert wait_survives(cluster, 1, 1)["writes"]["limited_by"] == ["metadata"]
            refused(cluster, 5, "there are 4")
            refused(cluster, 4, "not 4")
            cluster.nodes = 5
            cluster.up()
            cluster.ring("apply", cluster.data / "object.ring", "--min-part-hours", "0")
            wait_settled(cluster)

            # Without this node the change cannot end.
            cluster.kill(5)
            cluster.admin("metadata", "copies", 5, "--no-wait")
            refused(cluster, 3, "not every shard has 5 voters yet")
            assert "too_few_voters" in cluster.problems()
            cluster.up()
            set_copies(cluster, 5)
            wait_survives(cluster, 2, 2)
            cluster.kill(1)
            wait_for(lambda: may_stop(cluster, 2), SECONDS_MAX, "a second node to be spared", cluster.problems)
            wait_survives(cluster, 1, 1)
            cluster.up()
            cluster.wait_well(SECONDS_MAX)

            cluster.ring("pause")
            cluster.admin("node", "drain", 5, "--min-part-hours", "0")
            refused(cluster, 3, "a drain is in progress")
            cluster.ring("resume")
            wait_settled(cluster)
            assert "only 4 nodes" in cluster.problems()["too_few_voters"]
            wait_voters(cluster, 5)
            set_copies(cluster, 3)
            assert not any(5 in nodes for nodes in voters(cluster).values())
        figures = load.verify()
        assert figures["failed requests"].startswith("0 "), figures
    return figures


def any_two(world):
    """Seven nodes serve every bucket, logins and a volume without any two of them. Then two are wiped, and the cluster heals."""
    needs_qemu_io()
    with world.cluster("any-two", nodes=7, extra=SEPARATE) as cluster:
        coded = ("--data-fragments", 4, "--parity", 2)
        wait_survives(cluster, 1, 1)
        assert "metadata copies 5" in cluster.admin("policy", "create", "ec-4-2", *coded)["warning"]
        set_copies(cluster, 5)
        s3 = cluster.boto(retries={"total_max_attempts": 10, "mode": "standard"})
        for bucket in BUCKETS:
            create_bucket(s3, bucket, "ec-4-2")
        pairs = list(itertools.combinations(cluster.storage_nodes(), 2))
        pairs, api, keys = world.pick(pairs[::10], pairs), Volumes(cluster), []

        def read(key):
            for bucket in BUCKETS:
                assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == f"{bucket}/{key}".encode() * 1000

        def serve(key):
            assert wait_for(lambda: Keystone(cluster.info["keystone"]).login()[0] == 201, SECONDS_MAX, "a login")
            for bucket in BUCKETS:
                s3.put_object(Bucket=bucket, Key=key, Body=f"{bucket}/{key}".encode() * 1000)
            keys.append(key)
            for known in {*keys[-2:], keys[0]}:
                read(known)
            count = len(keys)
            qemu_io(relay, f"write -P {count} {count}M 64k", *(f"read -P {at} {at}M 64k" for at in range(1, count + 1)))

        def heal():
            cluster.wait_healed(SECONDS_MAX)
            return wait_survives(cluster, 2, 2)

        with api.attached(api.create(1)) as relay:
            serve("before")
            for pair in pairs:
                said = heal()["sentence"]
                for node in pair:
                    cluster.kill(node)
                serve(f"without {pair}")
                world.say(f"served without nodes {pair}")
                cluster.up()
            heal()
            wipe(cluster, (1, 2))
            for node in (1, 2):
                shutil.rmtree(cluster.data / f"node-{node}" / "device-0")
                (cluster.data / f"node-{node}" / "device-0").mkdir()
            serve("while two are wiped")
            cluster.spawn_up()
            for device in (0, 1):
                replace = ("admin", "device", "replace", device, *cluster.place)
                wait_for(lambda words=replace: cluster.run(*words).returncode == 0, SECONDS_MAX, "the empty disk to be taken")
            cluster.wait_up()
            wait_voters(cluster, 5)
            heal()
            for node in (3, 4):
                cluster.kill(node)
            serve("after healing")
            for key in keys:
                read(key)
            cluster.up()
    return {"pairs": len(pairs), "it survives": said}


def recovered(world):
    """Three of five stores are lost and recovered, then all are restored from a backup. Each time the five voters return."""
    with world.cluster("recovered", nodes=5) as cluster:
        create_buckets(cluster)
        wait_survives(cluster, 1, 1)
        set_copies(cluster, 5)
        put_all(cluster, "before")
        wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.status)
        wipe(cluster, (1, 2, 3))
        cluster.spawn_up()

        def is_planned():
            plan = cluster.run("admin", "shard", "recover", "--json", *cluster.place).stdout
            return len(json.loads(plan or '{"shards": []}')["shards"]) == len(voters(cluster)) > 1

        wait_for(is_planned, SECONDS_MAX, "every shard to need a recovery", cluster.problems)
        cluster.admin("shard", "recover", "--accept-data-loss")
        wait_voters(cluster, 5)
        cluster.wait_up()
        check_all(cluster, "before")

        put_all(cluster, "recovered")
        file = backup(cluster, world.folder / "backups")
        wipe(cluster, cluster.storage_nodes())
        cluster.admin("metadata", "restore", "--from", file, "--config", cluster.data / "node-4" / "node.toml")
        cluster.spawn_up()
        wait_voters(cluster, 5)
        cluster.wait_up()
        refused(cluster, 3, "not accepted yet")
        check_all(cluster, "recovered")
    return {}


def after_upgrade(world):
    """Five voters wait until the upgrade is finished. Release 0.3 then refuses the stores and their backup."""
    old = release(world, "0.3")
    with world.cluster("upgrade", halo=old, nodes=5) as cluster:
        with Load(cluster, world.folder / "load", rclone=False, workers=1) as load:
            load.run(LOAD_SECONDS)
        restart(cluster, str(world.halo))
        refused(cluster, 5, "halo admin upgrade finish")
        restart(cluster, str(old))
        load.verify()
        restart(cluster, str(world.halo))
        cluster.admin("upgrade", "finish")
        set_copies(cluster, 5)
        load.verify()
        file = backup(cluster, world.folder / "backups")
        cluster.down()
        said = {refusal(server(cluster, old, node)).rsplit(": ", 2)[1] for node in cluster.storage_nodes()}
        folder = cluster.data / "node-1"
        shutil.rmtree(folder / "metadata")
        refusal([old, "admin", "metadata", "restore", "--from", file, "--config", folder / "node.toml", *cluster.place])
    return {"release 0.3 said": ", ".join(said)}
