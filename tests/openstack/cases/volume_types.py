"""A type's QoS specs slow its volumes down, and an attached volume moves to another type's policy while it is written."""

import shutil
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from kit import metrics
from kit.block_checker import MIB, Blocks, content
from kit.cluster import Cluster, variables
from kit.nbd_client import BLOCK, WRITE, Client
from kit.openstack_client import by_clouds, shell
from kit.volumes import SECONDS_MAX, Volumes
from kit.waiting import wait_for

IOPS = 20
LIMITED_SECONDS = 6
SIZE = 24 * MIB


def run(shared):
    with variables({"HALO_STORAGE__RECLAIM_DELAY_S": "5"}), Cluster(shared.halo, shared.data.with_name("volume-types")) as cluster:
        api, openstack = Volumes(cluster), shell(by_clouds(cluster.info["keystone"]))

        def client(words, **how):
            return openstack("volume", *words.split(), **how)

        cluster.admin("policy", "create", "coded", "--data-fragments", 2, "--parity", 1)
        for name, specs in (("slow", {}), ("cold", {"storage_policy": "coded"})):
            api.call("POST", "/types", {"volume_type": {"name": name, "extra_specs": specs}})
        figures = limits(api, client)
        retype(api, client)
    shutil.rmtree(cluster.data)
    return figures


def limited_seconds(load, *arguments):
    begun = time.monotonic()
    load(*arguments)
    # The margin is for the burst that an idle volume may use.
    assert (seconds := time.monotonic() - begun) > LIMITED_SECONDS / 2, f"{load.__name__} took only {seconds:.1f} s"
    return seconds


def limits(api, client):
    client(f"qos create --property total_iops_sec={IOPS} --property read_bytes_sec={MIB} bronze")
    client("qos associate bronze slow", plain=True)
    assert client("qos show bronze")["associations"] == ["slow"]
    volume, blocks = api.create(1, volume_type="slow"), Blocks(LIMITED_SECONDS * MIB)
    with api.attached(volume) as relay:
        writing = limited_seconds(blocks.write, relay, blocks.runs(1, 2)[: IOPS * LIMITED_SECONDS])
        reading = limited_seconds(blocks.verify, relay)
    api.delete(volume)
    assert "HTTP 400" in client("qos delete bronze", plain=True, fails=True)
    client("qos disassociate --all bronze", plain=True)
    client("qos delete bronze", plain=True)
    return {f"writes and reads for {LIMITED_SECONDS} s at the limits": f"{writing:.1f} s, {reading:.1f} s"}


def retype(api, client):
    volume, blocks, done = api.create(1), Blocks(SIZE), threading.Event()

    def copies():
        return sum(metrics.values(api.cluster, "halo_device_live_bytes")) / SIZE

    with api.attached(volume) as relay, ThreadPoolExecutor(1) as pool:
        blocks.fill(relay)
        wait_for(lambda: copies() >= 3, SECONDS_MAX, "three copies", copies)
        assert "HTTP 400" in client(f"set --type cold {volume}", plain=True, fails=True)
        writer = pool.submit(keep_writing, relay, blocks, done)
        try:
            client(f"set --type cold --retype-policy on-demand {volume}", plain=True)
            api.wait(f"/volumes/{volume}", "in-use")
        finally:
            done.set()
        writer.result()
        assert api.get(f"/volumes/{volume}")["volume"]["volume_type"] == "cold"
        wait_for(lambda: copies() < 2.5, SECONDS_MAX, "fragments to replace the copies", copies)
        blocks.verify(relay)


def keep_writing(relay, blocks, done):
    """On one connection, like a guest."""
    connection = Client(relay.socket)
    with connection.socket:
        while not done.wait(0.05):
            number = blocks.random.randrange(len(blocks.stamps))
            blocks.stamps[number] += 1
            assert connection.errno(WRITE, number * BLOCK, BLOCK, content(blocks.stamps[number])) == 0
