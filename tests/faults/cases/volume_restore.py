"""Volumes after a restore or a recovery of the metadata: old tickets are void, and damage is reported by name."""

import contextlib
import json
import shutil
import subprocess
import uuid

from kit import nbd_client
from cases.backups import backup, restore
from cases.grown_stores import SECONDS_MAX, has_caught_up, is_balanced, voters, wait_whole
from kit.cluster import SEPARATE, variables
from kit.iam import Key
from kit.runner import Skipped
from kit.volumes import Volumes
from kit.waiting import wait_for

MIB = 1 << 20
BLOCKS_PROJECT = ":volume-data"
VOLUMES_MAX = 30


def restored(nodes):
    def case(world):
        """A backup names reclaimed data: operator and owner see what is damaged. Each restore of it voids the tickets."""
        needs_qemu_io()
        with variables({"HALO_STORAGE__RECLAIM_DELAY_S": "5"}), world.cluster("volume-restored", nodes=nodes) as cluster:
            api = Volumes(cluster)
            kept, overwritten = api.create(1), api.create(1, name="database")
            with api.attached(overwritten) as relay:
                qemu_io(relay, "write -P 1 0 4M", "write -P 2 8M 1M")
            snapshot = api.call("POST", "/snapshots", {"snapshot": {"volume_id": overwritten, "name": "monday"}})["snapshot"]["id"]
            api.wait(f"/snapshots/{snapshot}", "available")
            s3 = cluster.boto()
            s3.create_bucket(Bucket="objects")
            s3.put_object(Bucket="objects", Key="key", Body=b"x" * MIB)
            with api.attached(kept) as relay:
                qemu_io(relay, "write -P 1 0 1M")
                file = backup(cluster, world.folder / "backups")
                qemu_io(relay, "write -P 5 1M 1M")
                s3.delete_object(Bucket="objects", Key="key")
                api.call("DELETE", f"/snapshots/{snapshot}")
                with api.attached(overwritten) as other:
                    qemu_io(other, "discard 0 4M")
                wait_for(lambda: sum(stored(cluster).values()) == 3 * MIB, SECONDS_MAX, "the trimmed blocks to be deleted", lambda: stored(cluster))
                wait_for(lambda: cluster.status()["deleted_bytes"] == 0, SECONDS_MAX, "deleted data to be reclaimed", cluster.status)
                for _ in range(2):
                    restore(cluster, file)
                    renew(api, relay)
                    qemu_io(relay, "read -P 1 0 1M", "read -P 0 1M 1M", "write -P 6 1M 1M")
            report_damage(api, kept, overwritten, snapshot)
            repair(api, overwritten, snapshot)
        return {}

    return case


def report_damage(api, kept, volume, snapshot):
    cluster = api.cluster
    report = cluster.admin_loose("metadata", "check")
    assert [(one["volume"], one["snapshot"]) for one in report["volumes"]] == [(volume, None), (volume, snapshot)], report
    assert report["lost"] == len(report["objects"]) > 1, report
    shown = cluster.run("admin", "metadata", "check", *cluster.place)
    assert shown.returncode == 1 and BLOCKS_PROJECT not in shown.stdout, shown
    for line in ("\tobjects\tkey\t", f"\t{volume}\t\tdatabase\n", f"\t{volume}\t{snapshot}\tmonday\n"):
        assert line in shown.stdout, shown.stdout
    assert {one["id"] for one in cluster.admin("volume", "list") if one["damaged"]} == {volume}

    wait_marked(api, {volume, snapshot})
    assert [message["resource_uuid"] for message in api.call("GET", "/messages")["messages"]] == [volume]
    ec2 = Key(cluster, cluster.s3["access_key"], cluster.s3["secret_key"]).client("ec2", cluster.info["ec2"]["endpoint"])
    statuses = {one["VolumeId"]: one["VolumeStatus"]["Status"] for one in ec2.describe_volume_status()["VolumeStatuses"]}
    assert statuses == {f"vol-{uuid.UUID(volume).hex}": "impaired", f"vol-{uuid.UUID(kept).hex}": "ok"}, statuses
    assert "lost" in ec2.describe_snapshots()["Snapshots"][0]["StateMessage"]


def repair(api, volume, snapshot):
    with api.attached(volume) as relay:
        assert "Input/output error" in qemu_io(relay, "read 0 4k", status=1)
        qemu_io(relay, "read -P 2 8M 1M", "write -P 4 0 4M", "read -P 4 0 4M")
    wait_marked(api, {snapshot})
    assert not api.call("GET", "/messages")["messages"]
    api.call("DELETE", f"/snapshots/{snapshot}")
    api.cluster.boto().delete_object(Bucket="objects", Key="key")
    wait_for(lambda: api.cluster.admin_loose("status").get("lost_chunks") == 0, SECONDS_MAX, "the lost objects to be deleted", api.cluster.problems)
    assert api.cluster.admin("metadata", "check")["volumes"] == []


def recovered(nodes, from_backup):
    def case(world):
        """A volume's shard goes back while its volume server and relay keep running: the open connection and the ticket end."""
        needs_qemu_io()
        with world.cluster("volume-recovered", nodes=nodes, extra=SEPARATE) as cluster:
            api = Volumes(cluster)
            wait_for(lambda: is_balanced(cluster), SECONDS_MAX, "the voters to be spread", cluster.status)
            volume, shard = volume_with_voters(api, apart_from_system=from_backup)
            with api.attached(volume) as relay, contextlib.closing((client := nbd_client.Client(relay.socket)).socket):
                old, new = b"\1" * nbd_client.BLOCK, b"\2" * nbd_client.BLOCK
                assert client.read(0, len(old)) == old
                options = ["--backup", backup(cluster, world.folder / "backups")] if from_backup else []
                wait_for(lambda: has_caught_up(cluster), SECONDS_MAX, "all voters to catch up", cluster.status)
                held = voters(cluster)
                holders = sorted(held[shard])
                survivors = [] if from_backup else [holders.pop()]
                for node in survivors:
                    cluster.kill(node)
                assert client.errno(nbd_client.WRITE, MIB, len(new), new) == 0
                for node in holders:
                    cluster.kill(node)
                    shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
                cluster.spawn_up()
                plan = recover(cluster, options, len(holders))
                assert [bool(one.get("backup")) for one in plan["shards"] if one["shard"] == shard] == [from_backup], (shard, held, plan)
                with contextlib.suppress(ConnectionError):
                    found = client.read(MIB, len(new))
                    raise AssertionError(f"the old connection was served {found[:4]}")
                renew(api, relay)
                qemu_io(relay, "read -P 1 0 4k", "read -P 0 1M 4k")
        return {}

    return case


def volume_with_voters(api, apart_from_system):
    """A volume with one written block, and the shard that holds it."""
    for _ in range(VOLUMES_MAX):
        before, volume = stored(api.cluster), api.create(1)
        with api.attached(volume) as relay:
            qemu_io(relay, "write -P 1 0 4k")
        (shard,) = [shard for shard, size in stored(api.cluster).items() if size > before.get(shard, 0)]
        held = voters(api.cluster)
        if not apart_from_system or held[shard] != held[0]:
            return volume, shard
    raise AssertionError(f"every volume is on the voters of the system shard: {held}")


def recover(cluster, options, lost):
    """Returns the plan that was carried out."""
    attempts = []

    def nodes():
        return cluster.admin_loose("status")["nodes"]

    def attempt():
        attempts.append(cluster.run("admin", "shard", "recover", *options, "--accept-data-loss", "--json", *cluster.place))
        return attempts[-1].returncode == 0

    wait_for(lambda: sum(node["up"] for node in nodes()) >= cluster.nodes - lost, SECONDS_MAX, "the survivors to run", nodes)
    wait_for(attempt, SECONDS_MAX, "the recovery", lambda: attempts[-1])
    wait_whole(cluster)
    cluster.admin("metadata", "admit", "--all")
    return json.loads(attempts[-1].stdout)["plan"]


def renew(api, relay):
    """The relay's ticket is refused; gives it a new one."""
    qemu_io(relay, "read 0 4k", status=1)
    relay.wait_problem("restored to an earlier state")
    attachment = api.call("PUT", relay.attachment, {"attachment": {"connector": {"host": "test-host"}}})["attachment"]
    relay.restart(ticket=attachment["connection_info"]["ticket"])


def stored(cluster):
    """The bytes of volumes' objects, by shard."""
    sizes = {}
    for bucket in cluster.admin("bucket", "list")["buckets"]:
        if bucket["project"] == BLOCKS_PROJECT:
            sizes[bucket["shard"]] = sizes.get(bucket["shard"], 0) + bucket["bytes"]
    return sizes


def wait_marked(api, wanted):
    def marked():
        items = api.call("GET", "/volumes/detail")["volumes"] + api.call("GET", "/snapshots/detail")["snapshots"]
        return {item["id"] for item in items if item["metadata"].get("halo:damaged") == "True"}

    wait_for(lambda: marked() == wanted, SECONDS_MAX, f"the owner to see damage in {wanted}", marked)


def needs_qemu_io():
    if not shutil.which("qemu-io"):
        raise Skipped("qemu-io is not installed")


def qemu_io(relay, *commands, status=0):
    words = ["qemu-io", "-f", "raw", "--discard=unmap", *(f"--cmd={command}" for command in commands), relay.uri]
    done = subprocess.run(words, capture_output=True, text=True, timeout=SECONDS_MAX)
    assert done.returncode == status, done
    return done.stdout
