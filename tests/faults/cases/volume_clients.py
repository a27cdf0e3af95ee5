"""Real NBD clients and invalid input on a volume's socket."""

import errno
import json
import random
import shutil
import subprocess

from kit import metrics
from kit.cluster import peak_kib
from kit.runner import Skipped
from kit.volumes import SECONDS_MAX, Volumes
from kit.waiting import wait_for
from kit.nbd_client import BLOCK, READ, TRIM, WRITE, Client

MIB, GIB = 1 << 20, 1 << 30
GROWTH_MIB_MAX = 100


def clients(world):
    """qemu-io, nbdcopy and fio on a volume; invalid requests, a client that never reads, wrong and ended tickets."""
    if missing := [program for program in ("qemu-io", "nbdcopy", "fio") if not shutil.which(program)]:
        raise Skipped(f"not installed: {', '.join(missing)}")
    with world.cluster("volume-clients") as cluster:
        api = Volumes(cluster)
        volume, other = api.create(1), api.create(1)
        with api.attached(volume) as relay:
            # First, because the nodes repack what the other clients write, which takes memory too.
            growth = never_reads(cluster, relay)
            real_clients(relay, world.folder)
            invalid_requests(relay)
            tickets(api, relay, other)
        api.call("POST", f"/volumes/{volume}/action", {"os-update_readonly_flag": {"readonly": True}})
        with api.attached(volume) as relay:
            run("nbdinfo", "--is", "read-only", relay.uri)
            client = Client(relay.socket)
            assert client.errno(TRIM, 0, BLOCK) == client.errno(WRITE, 0, BLOCK, bytes(BLOCK)) == errno.EPERM
            assert client.read(0, BLOCK) == b"a" * BLOCK
    return {"MiB for a client that never reads": growth}


def run(*words):
    done = subprocess.run(words, capture_output=True, text=True, timeout=SECONDS_MAX)
    assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
    return done.stdout


def real_clients(relay, folder):
    def qemu_io(*commands):
        run("qemu-io", "--format=raw", "--discard=unmap", *(f"--cmd={command}" for command in commands), relay.uri)

    def allocated():
        extents = json.loads(run("nbdinfo", "--map", "--json", relay.uri))
        return [(extent["offset"], extent["length"]) for extent in extents if extent["type"] == 0]

    qemu_io("write -P 1 0 20M", "write -P 2 512 100", "write -z 1M 1M", "discard 3M 17M", "flush")
    qemu_io("read -P 1 0 512", "read -P 2 512 100", "read -P 1 612 8000", "read -P 0 1M 1M", "read -P 0 3M 20M")
    assert allocated() == [(0, MIB), (2 * MIB, MIB)], allocated()
    job = "--name=verify --ioengine=nbd --rw=randwrite --bsrange=4k-64k --size=16M --iodepth=32 --verify=crc32c --verify_state_save=0"
    run("fio", *job.split(), f"--uri={relay.uri}")
    qemu_io("discard 0 1G")
    assert allocated() == []
    source, copy = folder / "source", folder / "copy"
    source.write_bytes(random.Random(1).randbytes(16 * MIB))
    run("nbdcopy", source, relay.uri)
    run("nbdcopy", relay.uri, copy)
    run("qemu-img", "compare", "-f", "raw", "-F", "raw", source, copy)


def is_disconnected(action):
    try:
        action()
    except ConnectionError:
        return True
    return False


def invalid_requests(relay):
    client = Client(relay.socket)
    before = client.read(0, MIB)
    for request in ((READ, GIB, BLOCK), (READ, 0, GIB), (WRITE, 1, BLOCK, bytes(BLOCK)), (WRITE, 0, 9 * MIB, bytes(9 * MIB)), (99, 0, BLOCK)):
        assert client.errno(*request) == errno.EINVAL, request[:3]
    assert client.errno(WRITE, GIB, BLOCK, bytes(BLOCK)) == errno.ENOSPC
    assert is_disconnected(lambda: client.errno(WRITE, 0, GIB))
    endless = Client(relay.socket, negotiate=False)
    assert is_disconnected(lambda: [(endless.option(99), endless.receive(20)) for _ in range(1000)])
    assert Client(relay.socket).read(0, MIB) == before


def never_reads(cluster, relay):
    def peak_mib():
        servers = [process["pid"] for process in cluster.info["processes"] if "compute" in process["role"]]
        return sum(map(peak_kib, [*servers, relay.process.pid])) // 1024

    client = Client(relay.socket)
    assert client.errno(WRITE, 0, 8 * MIB, b"\1" * (8 * MIB)) == 0
    before = peak_mib()
    for _ in range(200):
        client.send(READ, 0, 8 * MIB)
    wait_for(lambda: any("the client stalled" in log.read_text() for log in cluster.data.glob("*/halo.log")), SECONDS_MAX, "the server to give up")
    growth = peak_mib() - before
    wait_for(lambda: metrics.values(cluster, "halo_volume_connections") == [0], SECONDS_MAX, "the server to disconnect")
    assert growth < GROWTH_MIB_MAX, f"memory grew by {growth} MiB"
    return growth


def tickets(api, relay, other):
    with api.attached(other):
        relay.restart(volume=other)
        relay.wait_problem("not valid for this volume")
        assert is_disconnected(lambda: Client(relay.socket))
    relay.restart()
    client = Client(relay.socket)
    assert client.errno(WRITE, 0, BLOCK, b"a" * BLOCK) == 0
    api.call("DELETE", relay.attachment)
    assert is_disconnected(lambda: client.errno(WRITE, 0, BLOCK, b"b" * BLOCK))
    with api.attached(relay.settings["volume"]):
        relay.wait_problem("no longer attached")
        assert is_disconnected(lambda: Client(relay.socket))
