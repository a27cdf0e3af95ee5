"""Writes on five nodes while nodes and targets die: a webhook and a real RabbitMQ get every event, each key's in order."""

import contextlib
import importlib.util
import json
import os
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

from kit.cluster import free_ports
from kit.runner import Skipped
from kit.sites import PATIENT, in_parallel, notify, secret_file, wait_drained, wait_warning
from kit.waiting import wait_for
from servers import Webhook

PROGRAMS = os.environ.get("HALO_TEST_RABBITMQ", f"{sys.prefix}/rabbitmq-server/bin:/usr/lib/rabbitmq/bin")


class Broker:
    def __init__(self, folder):
        if not shutil.which("rabbitmq-server", path=PROGRAMS) or not importlib.util.find_spec("pika"):
            raise Skipped("RabbitMQ or pika is missing (./dev test --full installs them)")
        self.log, (self.port, epmd, peers) = folder / "rabbitmq.log", free_ports(3)
        settings = {"NODE_IP_ADDRESS": "127.0.0.1", "NODE_PORT": self.port, "DIST_PORT": peers, "NODENAME": "rabbit@localhost"}
        settings |= {name: folder / name for name in ("CONFIG_FILE", "CONF_ENV_FILE", "MNESIA_BASE", "LOG_BASE", "ENABLED_PLUGINS_FILE")}
        self.environment = {f"RABBITMQ_{name}": str(value) for name, value in settings.items()}
        self.environment |= {"HOME": str(folder), "PATH": f"{PROGRAMS}:{os.environ['PATH']}", "LANG": "C.UTF-8", "ERL_EPMD_PORT": str(epmd)}
        self.environment["ERL_FLAGS"] = "+sbwt none +sbwtdcpu none +sbwtdio none -kernel inet_dist_use_interface {127,0,0,1}"

    def __enter__(self):
        with self.log.open("w") as log:
            command = ["sh", "-c", "epmd -address 127.0.0.1 & exec rabbitmq-server"]
            self.process = subprocess.Popen(command, env=self.environment, cwd=self.log.parent, stdout=log, stderr=log, start_new_session=True)
        wait_for(lambda: "completed with" in self.log.read_text(), 300, "RabbitMQ to start", self.log.read_text)
        return self

    def __exit__(self, *_):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    @contextlib.contextmanager
    def channel(self):
        import pika

        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.port)) as connection:
            yield connection.channel()


def run(world):
    with Broker(world.folder) as broker, world.cluster("events", nodes=5) as cluster, Webhook.running() as hook, ThreadPoolExecutor(1) as pool:
        login = ("--user", "guest", "--secret-file", secret_file(cluster, "guest"), "--routing-key", "uploads")
        cluster.admin("target", "add", "broker", f"amqp://127.0.0.1:{broker.port}", *login, "--project", "default")
        cluster.admin("target", "add", "hook", hook.url, "--project", "default")
        s3, acknowledged, count = cluster.boto(retries=PATIENT), set(), world.pick(400, 2500)
        s3.create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
        notify(s3, "data", "broker", "hook")

        def write(number):
            acknowledged.add((s3.put_object if number % 7 else s3.delete_object)(Bucket="data", Key=str(number % 200))["VersionId"])

        def declare_queue():
            wait_warning(cluster, "no queue is bound")
            with broker.channel() as channel:
                channel.queue_declare("uploads", durable=True, arguments={"x-queue-type": "quorum"})

        def kill_targets():
            hook.mode = "fail"
            broker.__exit__()
            broker.__enter__()
            hook.mode = "take"

        def kill_nodes():
            for node in cluster.storage_nodes():
                cluster.kill(node)
                cluster.up()

        # RabbitMQ loses a queue if it is killed right after declaring it.
        for fault in (declare_queue, kill_nodes, kill_targets, lambda: cluster.kill(cluster.leader_of("data"))):
            writing = pool.submit(in_parallel, write, range(count))
            fault()
            writing.result()
        wait_drained(cluster, kind="target")
        with broker.channel() as channel:
            messages = zip(
                range(channel.queue_declare("uploads", passive=True).method.message_count), channel.consume("uploads", auto_ack=True), strict=False
            )
            queued = [json.loads(body)["Records"][0] for _, (*_, body) in messages]
        for records in (hook.records, queued):
            firsts = list({record["s3"]["object"]["sequencer"]: record["s3"]["object"] for record in records}.values())
            assert acknowledged <= {event["versionId"] for event in firsts}
            assert sorted(firsts, key=lambda event: event["key"]) == sorted(firsts, key=lambda event: (event["key"], event["sequencer"]))
    return {"writes": len(acknowledged), "delivered": f"{len(hook.records)} to the webhook, {len(queued)} to RabbitMQ"}
