"""A reader who follows a page in an empty folder, with no accounts or client settings of the caller."""

from __future__ import annotations

import contextlib
import os
import pwd
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import boto3
import botocore.config
from kit import page
from kit.runner import Skipped, World

#: A failure before a pipe must end the block too: a client without a key would look for one in a cloud's metadata service.
SHELL = ("bash", "-eu", "-o", "pipefail", "-c")
ORDINARY_USER = "nobody"
COMMAND_SECONDS_MAX = 120


def need(*programs: str) -> None:
    """Skips the case unless all these programs are installed."""
    missing = [program for program in programs if not shutil.which(program)]
    if missing:
        raise Skipped(f"not installed: {', '.join(missing)}; see ./dev test --full")


def s3_client(endpoint: str, access_key: str, secret_key: str, ca: str | None = None) -> Any:
    config = botocore.config.Config(proxies={}, s3={"addressing_style": "path"})
    return boto3.client("s3", "us-east-1", verify=ca, endpoint_url=endpoint, aws_access_key_id=access_key, aws_secret_access_key=secret_key,
                        config=config)


class Reader:
    """Runs the sections of one page."""

    def __init__(self, world: World, name: str) -> None:
        self.page: Path = world.options.docs / name
        self.sections = page.sections(self.page.read_text())
        self.folder = world.folder
        self.shell: tuple[str, ...] = SHELL
        programs = self.folder / "bin"
        programs.mkdir()
        shutil.copy2(world.halo, programs / "halo")
        self.environment = {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(self.folder), "LANG": "C.UTF-8", "NO_COLOR": "1"}

    def expect_sections(self, *headings: str) -> None:
        """Fails if the page has commands that no case runs."""
        assert tuple(self.sections) == headings, f"{self.page.name} has commands under {list(self.sections)}, the cases run {list(headings)}"

    def give_up_root(self) -> None:
        """Root's blocks run as an ordinary user from now on, who owns the folder."""
        if os.geteuid() != 0:
            return
        user = pwd.getpwnam(ORDINARY_USER)
        os.chown(self.folder, user.pw_uid, user.pw_gid)
        self.folder.parent.chmod(0o711)
        become = ("setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups")
        if subprocess.run([*become, "test", "-w", self.folder]).returncode != 0:
            raise Skipped(f"the user {ORDINARY_USER} cannot reach {self.folder}; name another folder with --work")
        self.shell = (*become, *SHELL)

    def follow(self, heading: str) -> None:
        """Runs the blocks below a heading."""
        problem, _ = page.run_all(self.page, self.sections[heading], self.folder, self.environment, self.shell)
        assert not problem, problem

    def run(self, script: str) -> subprocess.CompletedProcess[str]:
        """Runs a command that is not on the page, whatever comes of it."""
        command = [*self.shell, script]
        return subprocess.run(command, cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)

    def s3(self, file: str) -> Any:
        """A client with the settings that the page wrote to this file."""
        done = self.run(f'. ./{file}; printf "%s\\n" "$AWS_ENDPOINT_URL" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" ${{CA:+"$CA"}}')
        assert done.returncode == 0, done.stderr
        return s3_client(*done.stdout.splitlines())

    @contextlib.contextmanager
    def finally_running(self, script: str) -> Iterator[None]:
        """Stops what the page started, however the case ends."""
        try:
            yield
        finally:
            self.run(script)
