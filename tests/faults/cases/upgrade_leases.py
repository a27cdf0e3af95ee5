"""A process of release 0.3 and one of this release share the lease of a container that is synced."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from kit.cluster import SWIFT_KEYS, Cluster, variables
from kit.runner import Figures, OwnClusters
from kit.waiting import wait_for

from cases.upgrade_access import swift
from cases.upgrades import SECONDS_MAX, release

OBJECTS = 1000
#: A worker sends eight objects at once, so these take longer than its lease of 30 s, and less than its turn of 60 s.
OBJECTS_PER_TURN, PUT_SECONDS = 320, 1
SETTING = "HALO_PROXY__SWIFT__CONTAINER_SYNC"


class Destination(ThreadingHTTPServer):
    """A slow Swift. The first word of a path names the sender."""

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.received, self.put_seconds = [], PUT_SECONDS


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_HEAD(self):
        self.respond(404)

    def do_PUT(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        _, sender, *_, name = self.path.split("/")
        self.server.received.append((sender, name))
        time.sleep(self.server.put_seconds)
        self.respond(201)

    def respond(self, status):
        self.send_response(status)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def log_message(self, *_):
        pass


def shared(world: OwnClusters) -> Figures:
    """Neither release takes a lease that the other keeps renewing, and each takes it when the other has died."""
    programs = {"old": (1, release(world, "0.3")), "new": (2, world.halo)}
    key = world.folder / "realm.key"
    key.write_text("the realm's key\n")
    key.chmod(0o600)
    destination = Destination()
    threading.Thread(target=destination.serve_forever, daemon=True).start()

    def settings(sender, interval):
        clusters = f'{{ far = "http://127.0.0.1:{destination.server_port}/{sender}/v1/" }}'
        realms = f'{{ test = {{ key_file = "{key}", clusters = {clusters} }} }}'
        return variables({**SWIFT_KEYS, SETTING: f"{{ interval_s = {interval}, realms = {realms} }}"})

    def start(sender):
        with settings(sender, 1):
            cluster.info = Cluster(programs[sender][1], cluster.data).up()

    def senders(since, count):
        wait_for(lambda: len(destination.received) >= since + count, SECONDS_MAX, f"{count} more objects")
        return {sender for sender, _ in destination.received[since : since + count]}

    def first_of(sender, since):
        def found():
            return [at for at, (name, _) in enumerate(destination.received) if at >= since and name == sender]

        return wait_for(found, SECONDS_MAX, f"the {sender} release to take the lease")[0]

    with settings("idle", 3600), world.cluster("leases", halo=programs["old"][1]) as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket="docs")
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda name: s3.put_object(Bucket="docs", Key=str(name), Body=b"text"), range(OBJECTS)))
        target = {"X-Container-Sync-To": "//test/far/account/docs", "X-Container-Sync-Key": "key"}
        assert swift(cluster, "POST", "/docs", target) == 204

        cluster.kill(1)
        start("old")
        since = first_of("old", 0)
        cluster.kill(2)
        for holder, other in (("old", "new"), ("new", "old")):
            start(other)
            assert senders(since, OBJECTS_PER_TURN) == {holder}
            cluster.kill(programs[holder][0])
            since = first_of(other, since)
        destination.put_seconds = 0
        wait_for(lambda: len({name for _, name in destination.received}) == OBJECTS, SECONDS_MAX, "every object")
    destination.shutdown()
    return {"objects sent twice": len(destination.received) - OBJECTS}
