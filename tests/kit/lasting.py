"""A restic backup that is under way for as long as something else happens, and the proof of what it has stored."""

from __future__ import annotations

import hashlib
import random
import subprocess
import threading
from pathlib import Path
from typing import IO

from kit import clients
from kit.cluster import Cluster

BUCKET = "lasting"
#: restic is sent a block of this size, then nothing for a moment: some megabytes a second.
BLOCK_BYTES = 64 << 10
PAUSE_SECONDS = 0.03
#: The smallest that restic takes: a request every other second.
PACK_MIB = 4
CLIENT_SECONDS_MAX = 300


class LastingBackup:
    """restic backs up a stream that ends with the `with` block; then all that it stored is read, restored and compared."""

    def __init__(self, cluster: Cluster, folder: Path) -> None:
        folder = folder / "lasting-backup"
        (folder / "cache").mkdir(parents=True)
        cluster.boto().create_bucket(Bucket=BUCKET)
        self.target, self.output = folder / "restored", folder / "output"
        self.client = clients.Restic(cluster, BUCKET, folder / "cache", CLIENT_SECONDS_MAX)
        self.sent = hashlib.sha256()
        self.ended = threading.Event()

    def __enter__(self) -> LastingBackup:
        self.client.prepare()
        # One request at a time: while all are refused, nothing but repeats would keep the cluster busy.
        command = [*self.client.base, "-o", "s3.connections=1", "backup", "--quiet", "--pack-size", str(PACK_MIB), "--stdin"]
        with self.output.open("w") as output:
            self.restic = subprocess.Popen(
                command, env=self.client.env, stdin=subprocess.PIPE, stdout=output, stderr=subprocess.STDOUT
            )
        threading.Thread(target=self.feed, args=(self.restic.stdin,), daemon=True).start()
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        self.ended.set()
        if failure is not None:
            self.restic.kill()
            return
        code = self.restic.wait(CLIENT_SECONDS_MAX)
        assert code == 0, f"restic backup failed with {code}:\n{self.output.read_text()[-4000:]}"
        self.client.check()
        restored = self.client.restore("stdin", self.target)
        assert hashlib.sha256(restored.read_bytes()).digest() == self.sent.digest(), "restic restores other bytes"

    def feed(self, stream: IO[bytes]) -> None:
        dice = random.Random(5)
        try:
            with stream:
                while not self.ended.wait(PAUSE_SECONDS):
                    block = dice.randbytes(BLOCK_BYTES)
                    stream.write(block)
                    self.sent.update(block)
        except BrokenPipeError:
            # restic has ended; its exit code says the rest.
            pass
