"""Nodes that run but hold replication back: slow syncs, and a follower that refuses log entries."""

import contextlib
import ctypes
import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kit import metrics
from kit.cluster import SEPARATE
from kit.load import BUCKET, Load
from kit.runner import Skipped
from kit.waiting import wait_for

SLOW = ("--sync-delay-ms", "1000")
SECONDS_MAX = 180
#: Several times the ten seconds after which a leader hands a shard back to its home.
LOAD_SECONDS = 30
#: Bodies of this size are stored in the log.
INLINE_BODY = b"r" * 4000
#: A follower refuses entries once 16 MiB wait to be applied.
PUTS_PER_ROUND, ROUNDS_MAX = 500, 40
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT, WAIT_ALL = 17, 0x4206, 0x4207, 0x40000000


def all_slow(nodes):
    def case(world):
        """Every sync takes a second: a new cluster and a restarted one become ready and keep their leaders under load."""
        begun = time.monotonic()
        with world.cluster(f"slow-{nodes}", nodes=nodes, extra=SLOW) as cluster:
            figures = {"new cluster ready after": since(begun)}
            cluster.boto().create_bucket(Bucket=BUCKET)
            for node in cluster.storage_nodes():
                cluster.kill(node)
            begun = time.monotonic()
            cluster.up()
            figures["restarted cluster ready after"] = since(begun)
            figures |= keeps_leaders(world, cluster)
            assert_reported(cluster, cluster.storage_nodes())
        return figures

    return case


def one_slow(nodes):
    def case(world):
        """One node has syncs of a second: the others lead, and keep leading under load."""
        with world.cluster(f"one-slow-{nodes}", nodes=nodes) as cluster:
            cluster.boto().create_bucket(Bucket=BUCKET)
            slow = cluster.leader_of(BUCKET)
            cluster.kill(slow)
            cluster.options += SLOW
            cluster.up()
            with Load(cluster, world.folder, rclone=False):
                # The slow node can win an election that is still open.
                wait_for(lambda: not {slow, None} & set(leaders(cluster)), SECONDS_MAX, "the fast nodes to lead", lambda: leaders(cluster))
            with Load(cluster, world.folder, rclone=False, seed=2) as load:
                end = time.monotonic() + LOAD_SECONDS
                while time.monotonic() < end:
                    load.run(1)
                    assert slow not in leaders(cluster), f"node {slow} was made leader: {cluster.admin_loose('status')['shards']}"
            assert_reported(cluster, [slow])
            return load.figures()

    return case


def refusing_follower(nodes):
    def case(world):
        """A follower stops applying entries and then refuses new ones: status, log and metric say so until it continues."""
        with world.cluster(f"refusing-{nodes}", nodes=nodes, extra=SEPARATE) as cluster:
            s3 = cluster.boto()
            s3.create_bucket(Bucket=BUCKET)
            cluster.wait_well(SECONDS_MAX)
            stuck = follower(cluster)
            with threads_stopped(cluster.process(node=stuck), "shard-apply"):
                write_until(cluster, lambda: "appends_refused" in cluster.problems())
                sentence = cluster.problems()["appends_refused"]
                assert f"node {stuck}" in sentence and "restart it" in sentence, sentence
                wait_for(lambda: refusing(cluster) == 1, SECONDS_MAX, "the metric to show the follower")
                assert any("a follower refuses log entries" in log_of(cluster, node) for node in cluster.storage_nodes())
            cluster.wait_well(SECONDS_MAX)
            wait_for(lambda: refusing(cluster) == 0, SECONDS_MAX, "the metric to show no follower")
        return {}

    return case


def since(begun):
    return f"{time.monotonic() - begun:.1f} s"


def leaders(cluster):
    return [shard.get("leader") for shard in cluster.admin_loose("status")["shards"]]


def follower(cluster):
    """A node that follows in the bucket's shard, and does not lead the system shard."""
    number = next(row["shard"] for row in cluster.admin("bucket", "list")["buckets"] if row["name"] == BUCKET)
    shards = cluster.status()["shards"]
    leading = (shards[0]["leader"], shards[number]["leader"])
    return next(member["node"] for member in shards[number]["members"] if member["node"] not in leading)


def refusing(cluster):
    return max(metrics.values(cluster, "halo_followers_refusing_appends"))


def log_of(cluster, node):
    return (cluster.data / f"node-{node}" / "halo.log").read_text()


def keeps_leaders(world, cluster):
    shards = [f'{{shard="{shard}"}}' for shard in range(len(leaders(cluster)))]

    def terms():
        """The sum of the leaders' terms. A voter that has missed its removal raises its own term, and disturbs nobody."""
        scrapes = metrics.scrapes(cluster)
        led = [[one[f"halo_shard_term{shard}"] for one in scrapes if one.get(f"halo_shard_leads{shard}")] for shard in shards]
        return all(led) and sum(map(max, led))

    def logged(text):
        return sum(log_of(cluster, node).count(text) for node in cluster.storage_nodes())

    def elections():
        """A cluster of more than three nodes spreads its voters, and a leader that is to leave hands over first."""
        return wait_for(terms, SECONDS_MAX, "every shard to have a leader", cluster.problems) - logged("transferred leadership")

    with Load(cluster, world.folder, rclone=False) as load:
        before = elections()
        load.run(LOAD_SECONDS)
        # A handover is logged some syncs after its term began.
        wait_for(lambda: elections() <= before, LOAD_SECONDS, "every new term to turn out to be a handover")
    assert logged("transferred leadership") <= logged(" leaves reason="), "a shard went from one slow node to another"
    assert any(worker.put_at for worker in load.workers), "no PUT was acknowledged"
    return load.verify()


def assert_reported(cluster, slow):
    sentence = cluster.problems()["slow_syncs"]
    assert all(f" {node}" in sentence.split(" ms on ")[1] for node in slow) and "SSD" in sentence, sentence
    assert sum(seconds >= 1 for seconds in metrics.values(cluster, "halo_metadata_sync_seconds")) == len(slow)
    for node in slow:
        assert "syncs of the metadata disk are slow" in log_of(cluster, node)


def write_until(cluster, condition):
    s3 = cluster.boto()
    with ThreadPoolExecutor(16) as pool:
        for _ in range(ROUNDS_MAX):
            list(pool.map(lambda number: s3.put_object(Bucket=BUCKET, Key=str(number), Body=INLINE_BODY), range(PUTS_PER_ROUND)))
            if condition():
                return
    raise AssertionError(f"no follower was reported: {cluster.problems()}")


@contextlib.contextmanager
def threads_stopped(pid, name):
    """Stops the threads of a node whose names begin with `name`, as a debugger does."""
    ptrace = ctypes.CDLL(None, use_errno=True).ptrace
    ptrace.argtypes = [ctypes.c_long] * 4
    threads = [int(task.name) for task in Path(f"/proc/{pid}/task").glob("*") if (task / "comm").read_text().startswith(name)]
    assert threads, f"no thread is called {name}"
    with contextlib.ExitStack() as stopped:
        for thread in threads:
            if ptrace(PTRACE_SEIZE, thread, 0, 0) != 0:
                raise Skipped(f"ptrace is not allowed: {os.strerror(ctypes.get_errno())}")
            stopped.callback(ptrace, PTRACE_DETACH, thread, 0, 0)
            ptrace(PTRACE_INTERRUPT, thread, 0, 0)
            os.waitpid(thread, WAIT_ALL)
        yield
