"""aws and rclone, which write and read without a pause. They retry single requests, but no whole transfer."""

import os
import threading

from kit import clients
from kit.waiting import wait_for
from kubernetes import SECONDS_MAX

SIZES = (100, 20_000, 600_000)


class Writers:
    def __init__(self, release, bucket):
        self.environment, self.bucket, self.folder = release.environment(), bucket, release.folder / "written"
        self.rounds, self.errors = {"aws": 0, "rclone": 0}, []

    def __enter__(self):
        self.ending = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=[client]) for client in self.rounds]
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, failure, *_):
        self.ending.set()
        for thread in self.threads:
            thread.join()
        assert failure or not self.errors, self.errors

    def write(self, client):
        while not self.ending.is_set():
            name = f"{client}-{self.rounds[client]}"
            (folder := self.folder / name).mkdir(parents=True)
            for size in SIZES:
                (folder / str(size)).write_bytes(os.urandom(size))
            if client == "aws" and self.rounds[client] % 10 == 0:
                (folder / "multipart").write_bytes(os.urandom(9 << 20))
            commands = {
                "aws": ["aws", "s3", "cp", "--recursive", "--only-show-errors", folder, f"s3://{self.bucket}/{name}"],
                "rclone": ["rclone", "copy", "--retries=1", "--bwlimit=500k", folder, f"halo:{self.bucket}/{name}"],
            }
            try:
                clients.run(commands[client], self.environment, SECONDS_MAX)
                if client == "rclone":
                    clients.run(["rclone", "check", "--download", folder, f"halo:{self.bucket}/{name}"], self.environment, SECONDS_MAX)
            except Exception as error:
                self.errors.append(str(error))
            self.rounds[client] += 1

    def go_on(self):
        """Waits for another round of each client."""
        before = dict(self.rounds)
        wait_for(lambda: all(self.rounds[client] > before[client] for client in before), SECONDS_MAX, "more writes")
        assert not self.errors, self.errors

    def verify(self):
        clients.run(["rclone", "check", "--download", self.folder, f"halo:{self.bucket}"], self.environment, SECONDS_MAX)
        return len(list(self.folder.glob("*/*")))
