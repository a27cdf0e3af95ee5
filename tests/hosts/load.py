"""Clients that write and read through all machines in turn, as behind a load balancer, and remember every refusal."""

from __future__ import annotations

import hashlib
import random
import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from clustered import ClusterOfMachines
from machines import Machine

BUCKET = "load"
SIZES = (800, 30_000, 6_000_000)
WRITERS, READERS = 3, 8
#: What each writer writes of large bodies: the disks of the test are small, and a full one refuses writes.
LARGE_BYTES_MAX = 150_000_000
PAUSE_SECONDS = 0.2
#: Longer than the cluster may take to elect leaders anew.
ANSWER_SECONDS_MAX = 20


class Load:
    """Runs inside `with`; `read_by` then reads everything that was acknowledged."""

    def __init__(self, cluster: ClusterOfMachines, machines: Sequence[Machine]) -> None:
        self.cluster, self.machines = cluster, machines
        self.clients = {machine.name: cluster.boto_at(machine, read_timeout=ANSWER_SECONDS_MAX) for machine in machines}
        self.ended = threading.Event()
        self.refused: list[str] = []
        self.written: dict[str, str] = {}
        next(iter(self.clients.values())).create_bucket(Bucket=BUCKET)

    def __enter__(self) -> Load:
        self.threads = [threading.Thread(target=self.write, args=(number,), daemon=True) for number in range(WRITERS)]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ended.set()
        for thread in self.threads:
            thread.join(2 * ANSWER_SECONDS_MAX)

    def write(self, writer: int) -> None:
        """Objects of all sizes, one after the other."""
        dice, number, large = random.Random(writer), 0, 0
        while not self.ended.wait(PAUSE_SECONDS):
            number += 1
            size = dice.choice(SIZES if large < LARGE_BYTES_MAX else SIZES[:2])
            large += size
            key, body = f"{writer}/{number}", dice.randbytes(size)
            if self.put(key, body, number):
                self.written[key] = hashlib.sha256(body).hexdigest()

    def put(self, key: str, body: bytes, turn: int) -> bool:
        """Asks one machine after the other, as a load balancer does where nobody listens; an answer is an answer."""
        from botocore.exceptions import ClientError, ConnectionError, HTTPClientError

        silent = []
        for step in range(len(self.machines)):
            machine = self.machines[(turn + step) % len(self.machines)]
            begun = time.monotonic()
            try:
                self.clients[machine.name].put_object(Bucket=BUCKET, Key=key, Body=body)
                return True
            except ClientError as refusal:
                self.refused.append(f"{machine.name}, {key}, after {time.monotonic() - begun:.1f} s: {refusal}")
                return False
            except (ConnectionError, HTTPClientError) as silence:
                silent.append(f"{machine.name}: {silence}")
        self.refused.append(f"{key}: nobody answered: {silent}")
        return False

    def read_by(self, machine: Machine) -> dict[str, Any]:
        """Everything that was acknowledged is there, read by way of this machine."""
        client = self.cluster.boto_at(machine, read_timeout=ANSWER_SECONDS_MAX)

        def is_whole(key: str) -> bool:
            return hashlib.sha256(client.get_object(Bucket=BUCKET, Key=key)["Body"].read()).hexdigest() == self.written[key]

        with ThreadPoolExecutor(READERS) as readers:
            others = [key for key, whole in zip(self.written, readers.map(is_whole, self.written)) if not whole]
        assert not others, f"these have other bytes: {others}"
        return {"objects written": len(self.written), "writes refused": len(self.refused)}
