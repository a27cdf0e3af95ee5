"""A node serves on Nehalem, which has SSE4.2 but no PCLMUL or AES, as Proxmox's x86-64-v2. An older CPU gets a sentence."""

import os
import platform
import shutil
import subprocess

from kit.runner import Skipped
from kit.waiting import wait_for

EMULATOR = "qemu-x86_64"
START_SECONDS_MAX = 120


def run(world):
    if platform.machine() != "x86_64":
        raise Skipped("this is no x86-64 computer")
    if shutil.which(EMULATOR) is None:
        raise Skipped("qemu-user is not installed")
    # Stored with this computer's instructions, read with the old ones, and the other way round.
    bodies = {"inline": os.urandom(1000), "chunked": os.urandom(300_000)}
    with world.cluster("old-cpus", nodes=1) as cluster:
        s3 = cluster.boto(retries={"total_max_attempts": 10})
        s3.create_bucket(Bucket="cpus")
        put(s3, "native", bodies)
        cluster.down()

        def server(cpu):
            return [EMULATOR, "-cpu", cpu, world.halo, "server", "--config", cluster.data / "node-1" / "node.toml"]

        for cpu in ("qemu64", "core2duo"):
            refused = subprocess.run(server(cpu), capture_output=True, text=True, timeout=START_SECONDS_MAX)
            assert refused.returncode == 1 and "this CPU lacks SSE4.2" in refused.stderr, (cpu, refused)

        with (world.folder / "nehalem.log").open("w") as log, subprocess.Popen(server("Nehalem"), stderr=log) as node:
            try:

                def serves():
                    assert node.poll() is None, f"the node exited with {node.returncode} on Nehalem"
                    return cluster.run("admin", "bucket", "list", *cluster.place).returncode == 0

                wait_for(serves, START_SECONDS_MAX, "the node to serve on Nehalem")
                expect(s3, "native", bodies)
                put(s3, "emulated", bodies)
            finally:
                node.kill()
        cluster.up()
        expect(s3, "emulated", bodies)


def put(s3, folder, bodies):
    for name, body in bodies.items():
        s3.put_object(Bucket="cpus", Key=f"{folder}/{name}", Body=body)


def expect(s3, folder, bodies):
    for name, body in bodies.items():
        assert s3.get_object(Bucket="cpus", Key=f"{folder}/{name}")["Body"].read() == body, f"{folder}/{name}"
