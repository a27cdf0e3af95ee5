"""Where clients work while they are recorded: their files, their settings, and the recorder as their only server."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from answers.bodies import filler
from answers.recorder import Recording

CLIENT_SECONDS_MAX = 120
PART = 5 << 20
#: When the files were written, which some clients tell: the first second of 2020.
WRITTEN = 1_577_836_800
NO_MORE: Mapping[str, str] = {}


class Desk:
    """Where a client finds its files, its settings and the recorder."""

    def __init__(self, recording: Recording, info: Mapping[str, Any], folder: Path) -> None:
        self.recording = recording
        self.folder = folder
        self.s3: Mapping[str, str] = info["s3"]
        self.keystone: Mapping[str, str] = info["keystone"]
        self.urls = {service: f"http://{address}" for service, address in recording.shown.items()}
        for name, size in (("small.txt", 20), ("large.txt", 9_000), ("parts.bin", 2 * PART + 100)):
            (folder / name).write_bytes(filler(size))
            os.utime(folder / name, (WRITTEN, WRITTEN))
        self.env = {
            # The clients that are written in Python lie beside it.
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": str(folder),
            "AWS_ACCESS_KEY_ID": self.s3["access_key"],
            "AWS_SECRET_ACCESS_KEY": self.s3["secret_key"],
            "AWS_DEFAULT_REGION": self.s3["region"],
            "AWS_ENDPOINT_URL": self.urls["s3"],
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_MAX_ATTEMPTS": "1",
            "RESTIC_PASSWORD": "of nobody",
            "OS_AUTH_URL": self.urls["keystone"] + "/v3",
            "OS_IDENTITY_API_VERSION": "3",
            "OS_USERNAME": self.keystone["user"],
            "OS_PASSWORD": self.keystone["password"],
            "OS_PROJECT_NAME": self.keystone["project"],
            "OS_USER_DOMAIN_NAME": self.keystone["domain"],
            "OS_PROJECT_DOMAIN_NAME": self.keystone["domain"],
        }

    def run(self, *words: str, stdin: bytes = b"", env: Mapping[str, str] = NO_MORE) -> str:
        """Runs a client. It may fail: what it is told then is an answer as well."""
        self.recording.client = words[0]
        settings = {**self.env, **env}
        program = shutil.which(words[0], path=settings["PATH"])
        assert program, f"{words[0]} is not installed"
        done = subprocess.run(
            (program, *words[1:]), env=settings, cwd=self.folder, input=stdin, capture_output=True, timeout=CLIENT_SECONDS_MAX
        )
        if done.returncode != 0:
            print(f"{' '.join(words)}: {done.stderr.decode()[-300:].strip()}")
        return done.stdout.decode().strip()

    @contextlib.contextmanager
    def keeping_all(self) -> Iterator[None]:
        """Every request inside is recorded, also one of a kind that came before."""
        self.recording.keeps_all = True
        yield
        self.recording.keeps_all = False

    def lines(self, client: str, script: str) -> None:
        """Runs one client once for each line."""
        for line in script.strip().splitlines():
            self.run(client, *line.split())
