"""Pods beside the same processes outside Kubernetes: the time to the first PUT, and the rate of S3."""

import contextlib
import json
import time
import unittest.mock
from statistics import median

from kit import clients, waiting
from kit.waiting import wait_for
from kubernetes import SECONDS_MAX
from release import ADMIN, CLUSTER, processes

ROUNDS = 3


@unittest.mock.patch.object(waiting, "POLL_SECONDS", 0.05)
def run(world):
    figures = {}
    for nodes, values in ((1, {}), (3, CLUSTER)):
        with world.release(f"speed-{nodes}", **values, buckets=[{"name": "bench"}]) as release:
            release.upgrade(wait=False)
            # Kubernetes says so up to a second later.
            wait_for(lambda nodes=nodes: len(processes("server", "--config")) == nodes, SECONDS_MAX, "the pods to run")
            in_pods = seconds_to_put(release)
            begun = time.monotonic()
            with world.cluster(f"outside-{nodes}", nodes=nodes) as cluster:
                cluster.boto().create_bucket(Bucket="bench")
                cluster.boto().put_object(Bucket="bench", Key="first", Body=b"x")
                outside = time.monotonic() - begun
                figures[f"{nodes} nodes, seconds to the first PUT"] = f"{in_pods:.1f} to {outside:.1f}: {in_pods / outside:.2f}"
                release.wait_ready()
                sides = [(release.endpoint, release.environment()), (cluster.s3["endpoint"], cluster.environment())]
                for what, size in (("put", "4KiB"), ("get", "4KiB"), ("put", "4MiB"), ("get", "4MiB")):
                    rounds = [[rate(world.halo, *side, what, size) for side in sides] for _ in range(ROUNDS)]
                    figures[f"{nodes} nodes, {what} of {size}"] = f"{median(pods / other for pods, other in rounds):.2f}"
    return figures


def seconds_to_put(release):
    begun = time.monotonic()
    address = release.get("service", "halo")["spec"]["clusterIP"]
    signed = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{ADMIN['accessKey']}:{ADMIN['secretKey']}"]
    put = ["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--request", "PUT", "--data-binary", "x", f"http://{address}:9000/bench/first"]

    def is_stored():
        with contextlib.suppress(AssertionError):
            return release.kubernetes.run("curl", "--fail", "--connect-timeout", "0.2", *signed, *put) == ""

    wait_for(is_stored, SECONDS_MAX, "the first PUT")
    return time.monotonic() - begun


def rate(halo, endpoint, environment, what, size):
    command = [halo, "bench", what, "--endpoint", endpoint, "--bucket", "bench", "--size", size, "--duration", "3s", "--warm-up", "0s", "--json"]
    done = json.loads(clients.run(command, environment, SECONDS_MAX))
    assert not done["errors"], done
    return done["requests_per_s"]
