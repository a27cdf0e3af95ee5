"""Machines that are replaced, by a new one or under their old name, and disks that stand in the wrong one."""

import shutil
import time

from cases.membership import verify_all, voters
from cases.refusals import newcomer, serve, start
from cases.rings import wait_settled
from cases.stores import start_without_waiting
from kit.cluster import SEPARATE
from kit.load import BUCKET, Load
from kit.waiting import wait_for

#: What a process makes beside its configuration.
MADE = ("metadata", "device-*", "*.member", "*.addresses", "*.log")
HEALED_SECONDS_MAX = 300


def disks_swapped(world):
    """The numbers of two disks are swapped between two machines' configurations, before the first start and later."""
    with world.cluster("swapped") as cluster:
        cluster.boto().create_bucket(Bucket=BUCKET)
        cluster.boto().put_object(Bucket=BUCKET, Key="k", Body=b"x" * 50_000)
        cluster.down()
        fresh = world.folder / "swapped-fresh"
        shutil.copytree(cluster.data, fresh, ignore=shutil.ignore_patterns(*MADE))
        swap_numbers(fresh)
        first = serve(cluster, fresh / "node-1" / "node.toml")
        assert "expects device 1 on node 2" in first and "here it expects device 0" in first, first
        assert sorted(path.name for path in (fresh / "node-1").iterdir()) == ["node.toml"], "something was made"

        # Members, whose disks were put into each other's machine with all that is on them.
        swap_numbers(cluster.data)
        swap_disks(cluster.data)
        third = start(cluster, cluster.data / "node-3" / "node.toml")
        try:
            later = [serve(cluster, cluster.data / f"node-{node}" / "node.toml") for node in (1, 2)]
        finally:
            third.terminate()
            third.wait(60)
        assert "expects device 1 on node 2" in later[0] and "expects device 0 on node 1" in later[1], later
        swap_numbers(cluster.data)
        swap_disks(cluster.data)
        cluster.up()
        assert cluster.boto().get_object(Bucket=BUCKET, Key="k")["Body"].read() == b"x" * 50_000
    return {"at the first start": first, "later": later[0]}


def swap_numbers(data):
    configs = [data / f"node-{node}" / "node.toml" for node in (1, 2)]
    for config in configs:
        text = config.read_text()
        here, there = ("0", "1") if "id = 0\npath" in text else ("1", "0")
        assert f"id = {here}\npath" in text, text
        config.write_text(text.replace(f"id = {here}\npath", f"id = {there}\npath"))


def swap_disks(data):
    one, two = (data / f"node-{node}" / "device-0" for node in (1, 2))
    kept = one.rename(one.with_name("kept"))
    two.rename(one)
    kept.rename(two)


def machine_replaced(world):
    """One of three machines is lost: a new one joins, takes its share, and the lost one goes without an hour's rest."""
    with world.cluster("machine", extra=SEPARATE) as cluster:
        config, joined = newcomer(cluster, 9, 90), None
        try:
            with Load(cluster, world.folder / "machine") as load:
                load.run(world.pick(2, 5))
                assert may_stop(cluster, 2), "all nodes are well"
                cluster.kill(3)
                shutil.rmtree(cluster.data / "node-3")
                assert not may_stop(cluster, 2), "two of three would be away"
                joined = start(cluster, config)
                wait_for(lambda: any(d["device"] == 90 for d in cluster.status()["devices"]), 60, "the new disk to be known")
                cluster.admin("device", "add", "90")
                wait_settled(cluster)
                begun = time.monotonic()
                drained = cluster.admin("node", "drain", "3")["done"]
                cluster.admin("node", "remove", "3", "--wait")
                removed = time.monotonic() - begun
                shards = len(cluster.status()["shards"])
                assert (voters(cluster, 3), voters(cluster, 9)) == (0, shards), cluster.status()["shards"]
                load.run(world.pick(2, 5))
            cluster.wait_healed(120)
            figures = load.verify()
            verify_all(cluster)
        finally:
            if joined is not None:
                joined.terminate()
                joined.wait(60)
    return {**figures, "it said": drained, "drained and removed after": f"{removed:.1f} s, of which 30 s to be sure that it is lost"}


def may_stop(cluster, node):
    """What the command says, which its exit code must say too."""
    done = cluster.run("admin", "node", "may-stop", node, "--data", cluster.data)
    assert done.returncode == (0 if "may be stopped now" in done.stdout else 1), done
    return done.returncode == 0


def machine_emptied(world):
    """A machine is replaced under its old name and node id, with empty disks: nothing is called healed before its copies are there."""
    with world.cluster("same-name") as cluster:
        with Load(cluster, world.folder / "same-name") as load:
            load.run(world.pick(4, 8))
        cluster.kill(3)
        folder = cluster.data / "node-3"
        for made in (path for pattern in MADE[:4] for path in folder.glob(pattern)):
            shutil.rmtree(made) if made.is_dir() else made.unlink()
        start_without_waiting(cluster)
        # An empty folder on the system's disk may be that of a disk which is not mounted, so it waits for an operator's word.
        wait_for(lambda: cluster.run("admin", "device", "replace", 2, "--data", cluster.data).returncode == 0, 60, "the empty disk to be taken")
        begun, lacked = time.monotonic(), 0
        while not healed(cluster):
            assert time.monotonic() - begun < HEALED_SECONDS_MAX, cluster.admin_loose("repair", "status")
            lacked = max(lacked, len(cluster.admin_loose("verify", BUCKET).get("problems", ())))
            time.sleep(0.2)
        # Looked at only now: whatever lacks a copy still was called healed.
        verify_all(cluster)
        took = time.monotonic() - begun
        cluster.wait_up()
        cluster.wait_healed(120)
        return {**load.verify(), "versions that lacked copies, at most": lacked, "healed after": f"{took:.1f} s"}


def healed(cluster):
    """Whether either of the two commands says that all is well."""
    codes = cluster.run("admin", "repair", "status", "--data", cluster.data).returncode == 0
    return codes or cluster.admin_loose("status").get("healthy", False)
