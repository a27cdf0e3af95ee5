"""Two clusters replicate both ways through cut links, killed leaders and a restore. One is destroyed, and a new one filled."""

import os
import shutil
from concurrent.futures import ThreadPoolExecutor

from kit import clients
from kit.locks import refused
from kit.sites import PATIENT, SECONDS_MAX, assert_same, every_kind, history, in_parallel, replicate, secret_file, wait_drained, wait_warning
from kit.waiting import wait_for
from servers import Link


def run(world):
    (files := world.folder / "files").mkdir()
    (files / "file").write_bytes(os.urandom(20 << 20))
    with world.cluster("west", nodes=4) as west:
        with world.cluster("east") as east, Link.running(east.s3["endpoint"]) as to_east, Link.running(west.s3["endpoint"]) as to_west:
            for site in (east, west):
                site.boto().create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
            replicate(east, west, "data", to_west.url)
            replicate(west, east, "data", to_east.url)
            west.admin("key", "create", "--access-key", east.s3["access_key"], "--secret-key-file", secret_file(west, east.s3["secret_key"]))
            every_kind(east.boto(), "data")
            restic = clients.Restic(east, "data", world.folder / "cache", SECONDS_MAX)
            restic.prepare()
            restic.backup(files)
            versions = write_through_faults(world, east, west, (to_east, to_west))
        restic.base[-1] = restic.base[-1].replace(east.s3["endpoint"], west.s3["endpoint"])
        assert (restic.restore(files, world.folder / "restored") / "file").read_bytes() == (files / "file").read_bytes()
        s3 = west.boto()
        refused("AccessDenied", s3.delete_object, Bucket="data", Key="locked", VersionId=s3.head_object(Bucket="data", Key="locked")["VersionId"])
        with world.cluster("new", nodes=1) as new:
            new.boto().create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
            replicate(west, new, "data")
            west.admin("replication", "fill", "data")
            wait_drained(west)
            assert_same(s3, new.boto(), "data")
    return {"versions": versions}


def write_through_faults(world, east, west, links):
    both, acknowledged, count = [site.boto(retries=PATIENT) for site in (east, west)], set(), world.pick(300, 2500)

    def write(number):
        s3, key = both[number % 2], f"shared/{number % 25}" if number % 3 else f"own/{number}"
        done = s3.put_object(Bucket="data", Key=key, Body=os.urandom(number % 6000)) if number % 13 else s3.delete_object(Bucket="data", Key=key)
        acknowledged.add((key, done["VersionId"]))

    def cut():
        for link in links:
            link.is_cut = True
        wait_warning(east, "have waited")

    def kill_leaders():
        for link in links:
            link.is_cut = False
        for site in (east, west):
            site.kill(site.leader_of("data"))
            site.up()

    backups = world.folder / "backups"
    with ThreadPoolExecutor(1) as pool:
        for at, fault in enumerate((cut, lambda: west.admin("metadata", "backup", "--to", backups), kill_leaders, kill_leaders)):
            writing = pool.submit(in_parallel, write, range(at * count, (at + 1) * count))
            fault()
            writing.result()
    wait_drained(east, west)
    before = history(both[0], "data")
    assert before == history(both[1], "data") and acknowledged <= {(key, version) for key, _, version, *_ in before}

    west.down()
    for node in west.storage_nodes():
        shutil.rmtree(west.data / f"node-{node}" / "metadata")
    west.admin("metadata", "restore", "--from", next(backups.iterdir()), "--config", west.data / "node-1/node.toml")
    west.spawn_up()
    west.wait_up()
    west.admin("metadata", "admit", "--all")
    wait_for(lambda: history(both[1], "data") == before, SECONDS_MAX, "the other site to send what the restore has lost")
    wait_drained(east, west)
    assert_same(*both, "data")
    return len(before)
