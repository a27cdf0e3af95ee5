"""Recoveries that are checked against the disks, and shards that are taken from a backup (HEAL-1, DUR-5)."""

import contextlib
import re
import shutil
import subprocess
import time

from cases.backups import backup
from cases.grown_stores import BUCKETS, SECONDS_MAX, check_all, create_buckets, has_caught_up, is_balanced, put_all, voters, wait_whole
from cases.refusals import start
from cases.rings import changed, wait_settled
from cases.stores import SOON_RECLAIMED
from kit.cluster import SEPARATE, variables
from kit.volumes import Volumes
from kit.waiting import wait_for
from kit.nbd_client import READ, WRITE, Client

PIECE = 256 << 10
PIECES = 48


def with_volume(nodes):
    def case(world):
        """A volume's shard is recovered from a node that missed an overwrite: the loss is known before any read."""
        with world.cluster("recovered-volume", nodes=nodes) as cluster:
            wait_for(lambda: is_balanced(cluster), SECONDS_MAX, "the voters to be placed", cluster.problems)
            api = Volumes(cluster)
            volume = api.create(1)
            write(api, volume, 1)
            (pool,) = (one for one in cluster.admin("bucket", "list")["buckets"] if one["project"] == ":volume-data" and one["objects"])
            *lost, survivor = sorted(voters(cluster)[pool["shard"]])
            cluster.wait_healed(SECONDS_MAX)
            wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.problems)
            cluster.kill(survivor)
            wait_for(lambda: "no_majority" not in cluster.problems(), SECONDS_MAX, "new leaders", cluster.problems)
            write(api, volume, 2)
            # Of three nodes, the stopped one keeps a copy of everything.
            if nodes > 3:
                wait_for(lambda: is_reclaimed(cluster, pool), SECONDS_MAX, "overwritten blocks to be reclaimed", cluster.status)
            for node in lost:
                cluster.kill(node)
                shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
            cluster.spawn_up()
            wait_for(
                lambda: is_planned(cluster, pool["shard"], lost),
                SECONDS_MAX,
                "a plan",
                lambda: cluster.run("admin", "shard", "recover", *cluster.place),
            )
            assert "warning: volumes" in cluster.admin_refused("shard", "recover")
            cluster.admin("shard", "recover", "--accept-data-loss")
            assert cluster.admin_loose("metadata", "check", "--no-wait").get("check", {}).get("state") != "none"
            wait_whole(cluster)
            cluster.admin("metadata", "admit", "--all")
            report = cluster.admin_loose("metadata", "check")
            assert report["check"]["state"] == "ended", report
            api = Volumes(cluster)
            if nodes > 3:
                problems = cluster.problems()
                assert "overwrite or delete" in problems["lost_chunks"] and "bring back" not in problems["lost_chunks"], problems
                assert "restored" in problems, "reclaim has resumed although data is lost"
                assert [one["id"] for one in cluster.admin("volume", "list") if one["damaged"]] == [volume]
            failed = unreadable(api, volume, 1)
            assert bool(failed) == bool(report["check"]["lost_chunks"]) == (nodes > 3), (failed, report)
            assert cluster.status()["lost_chunks"] == report["check"]["lost_chunks"], "the reads found more than the check"
            if failed:
                write(api, volume, 3)
            wait_healthy(cluster)
            return {"unreadable": f"{failed} of {PIECES}"}

    return case


def write(api, volume, value):
    with api.attached(volume) as relay:
        client = Client(relay.socket)
        for number in range(PIECES):
            assert client.errno(WRITE, number * PIECE, PIECE, bytes([value]) * PIECE) == 0


def unreadable(api, volume, value):
    """How many pieces fail; all others hold the value."""
    with api.attached(volume) as relay:
        client, failed = Client(relay.socket), 0
        for number in range(PIECES):
            if client.errno(READ, number * PIECE, PIECE):
                failed += 1
            else:
                assert client.receive(PIECE) == bytes([value]) * PIECE
        return failed


def is_reclaimed(cluster, pool):
    """Whether the pool's overwritten objects are deleted, and are left only on the stopped node."""
    (now,) = (one for one in cluster.admin("bucket", "list")["buckets"] if one["id"] == pool["id"])
    states = " ".join(line["state"] for line in cluster.admin_loose("repair", "status").get("work", ()))
    waiting = sum(map(int, re.findall(r"(\d+) entries wait for a device", states)))
    return now["objects"] <= pool["objects"] and 0 < waiting == cluster.status()["deleted_streams"]


def is_planned(cluster, shard, lost, *words):
    plan = cluster.admin_loose("shard", "recover", *words)
    return set(plan.get("given_up", ())) == set(map(str, lost)) and any(one["shard"] == shard for one in plan["shards"])


def wait_healthy(cluster):
    wait_for(lambda: not cluster.problems(), SECONDS_MAX, "the cluster to be healthy", cluster.problems)


def from_backup(nodes):
    def case(world):
        """All voters of a key shard are lost: it comes from a backup through kills of its source, and the others keep their changes."""
        with variables(SOON_RECLAIMED), world.cluster("from-backup", nodes=nodes, extra=SEPARATE) as cluster:
            wait_for(lambda: is_balanced(cluster), SECONDS_MAX, "the voters to be placed", cluster.problems)
            create_buckets(cluster)
            put_all(cluster, "before")
            put_all(cluster, "replaced")
            file = backup(cluster, world.folder / "backups")
            cluster.ring("apply", changed(cluster, "lighter", ("set_weight", "d0", "60")), "--min-part-hours", "0")
            wait_settled(cluster)
            wait_for(lambda: is_balanced(cluster), SECONDS_MAX, "the voters to be placed", cluster.problems)
            held, s3 = voters(cluster), cluster.boto()
            homes = {one["name"]: one["shard"] for one in cluster.admin("bucket", "list")["buckets"] if one["name"] in BUCKETS}
            deleted = next(name for name, shard in homes.items() if held[shard] != held[0])
            lost = held[homes[deleted]]
            put_all(cluster, "after")
            for bucket in BUCKETS:
                s3.delete_object(Bucket=bucket, Key="replaced")
            for key in ("before", "after"):
                s3.delete_object(Bucket=deleted, Key=key)
            s3.delete_bucket(Bucket=deleted)
            s3.create_bucket(Bucket="created")
            homes = {one["name"]: one["shard"] for one in cluster.admin("bucket", "list")["buckets"] if one["name"] in [*BUCKETS, "created"]}
            dead = {shard for shard, members in held.items() if members == lost}
            older = {name for name, shard in homes.items() if shard in dead and name in BUCKETS}
            wait_for(lambda: has_reclaimed_all(cluster), SECONDS_MAX, "the deleted objects to be reclaimed", cluster.status)
            wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.problems)

            for node in lost:
                cluster.kill(node)
            # One of them returns with its store, which has the shard's later changes.
            for node in sorted(lost)[1:]:
                shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
            wait_for(lambda: is_planned(cluster, min(dead), lost, "--backup", file), SECONDS_MAX, "a plan", cluster.problems)
            plan = cluster.admin_loose("shard", "recover", "--backup", file)
            assert {one["shard"] for one in plan["shards"] if one.get("backup")} == dead, plan
            assert "--backup FILE" in cluster.admin_refused("shard", "recover", "--accept-data-loss")
            refuse_bad_files(cluster, file)
            assert all(is_planned(cluster, shard, lost, "--backup", file) for shard in dead), "a refused file has changed something"

            source = min(set(cluster.storage_nodes()) - lost)
            recover_through_kills(cluster, source, file, world.folder / "source.log")
            cluster.spawn_up()
            wait_whole(cluster)
            report = cluster.admin_loose("metadata", "check")
            assert {(one["bucket"], one["key"]) for one in report["objects"]} == {(name, "replaced") for name in older}, report
            assert report["check"]["lost_chunks"] == len(older), "the deleted bucket has left lost chunks that nobody can delete"
            s3 = cluster.boto()
            for bucket in homes:
                keys = {one["Key"] for one in s3.list_objects_v2(Bucket=bucket).get("Contents", ())}
                assert keys == (set() if bucket == "created" else {"before", "replaced" if bucket in older else "after"}), (bucket, keys)
                for key in keys - {"replaced"}:
                    assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == bucket.encode() * 5000
                s3.delete_object(Bucket=bucket, Key="replaced")
            until_accepted = {"restored", "clients_refused"}
            wait_for(lambda: cluster.problems().keys() == until_accepted, SECONDS_MAX, "only `accept` to be missing", cluster.problems)
            cluster.admin("metadata", "accept")
            s3.create_bucket(Bucket=deleted)
            s3.put_object(Bucket="created", Key="later", Body=b"x" * 5000)
            put_all(cluster, "later")
            check_all(cluster, "later")
            wait_healthy(cluster)
            return {"from the backup": sorted(dead), "from replicas": [one["shard"] for one in plan["shards"] if not one.get("backup")]}

    return case


def has_reclaimed_all(cluster):
    # A shard's time, by which deletions become due, moves with its writes.
    for bucket in cluster.boto().list_buckets()["Buckets"]:
        cluster.boto().delete_object(Bucket=bucket["Name"], Key="absent")
    return cluster.status()["deleted_streams"] == 0


def refuse_bad_files(cluster, file):
    data, bad = file.read_bytes(), file.with_suffix(".bad.halo")
    middle = len(data) // 2
    for content, wanted in (
        (data[:-1], "is truncated"),
        (data[:middle] + bytes([data[middle] ^ 1]) + data[middle + 1 :], "cannot be used"),
    ):
        bad.write_bytes(content)
        refused = cluster.admin_refused("shard", "recover", "--backup", bad, "--accept-data-loss")
        assert wanted in refused and "nothing was changed" in refused, refused


def recover_through_kills(cluster, source, file, log):
    """Kills the node that coordinates and has the file: as it loads the backup, as it stops its shards, and when it is done."""
    command = [cluster.halo, "admin", "shard", "recover", "--backup", file, "--accept-data-loss", *cluster.place]
    cluster.kill(source)
    for step in ("loading shards from a backup", "an operator has accepted data loss", None):
        with log.open("w") as output, start(cluster, cluster.data / f"node-{source}" / "node.toml", stderr=output) as node:
            try:
                wait_for(lambda step=step: has_reached(command, log, step, node), SECONDS_MAX, f"the step '{step}'", log.read_text)
            finally:
                node.kill()


def has_reached(command, log, step, node):
    """Runs the command until it ends, or the log has the step; without a step, whether nothing is left to recover."""
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as asked:
        while step and asked.poll() is None:
            if step in log.read_text():
                node.kill()
                return True
            # Faster than `wait_for`, because the steps are short.
            time.sleep(0.005)
        said = asked.communicate()[1]
    # A kill that came late may have left nothing to do.
    return asked.returncode == 0 or "nothing to recover" in said


def refused_backups(world):
    """Of three nodes, all stores are lost: another cluster's backup is refused, and the own one with advice to restore it."""
    with world.cluster("other", nodes=1) as other:
        foreign = backup(other, world.folder / "foreign")
    with world.cluster("refused-backups", extra=SEPARATE) as cluster, contextlib.ExitStack() as stack:
        file = backup(cluster, world.folder / "backups")

        def refusal(file):
            return cluster.admin_refused("shard", "recover", "--backup", file, "--accept-data-loss")

        assert "nothing to recover" in refusal(file)
        for node in cluster.storage_nodes():
            cluster.kill(node)
            shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
        for node in cluster.storage_nodes():
            stack.callback(stack.enter_context(start(cluster, cluster.data / f"node-{node}" / "node.toml")).kill)
        wait_for(lambda: "`halo admin metadata restore`" in refusal(file), SECONDS_MAX, "the advice", lambda: refusal(file))
        assert "not named like a backup of this cluster" in refusal(foreign)
        assert "is of cluster" in refusal(shutil.copy(foreign, file))
    return {}
