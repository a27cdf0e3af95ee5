"""Waiting: for anything to hold, and for a process to be gone."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Callable
from pathlib import Path

POLL_SECONDS = 0.2
KILL_SECONDS_MAX = 10


def wait_for(condition: Callable[[], object], seconds: float, what: str, seen: Callable[[], object] = lambda: "") -> object:
    """Polls a condition until it holds or the time is up, and returns its value."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        if value := condition():
            return value
        time.sleep(POLL_SECONDS)
    raise TimeoutError(f"waited {seconds} s for {what}; last seen: {seen()}")


def alive(pid: int) -> bool:
    """Whether a process runs, or the kernel still ends its threads: its ports and folders are free only after that."""
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0]
        return state != "Z" or len(os.listdir(f"/proc/{pid}/task")) > 1
    except (FileNotFoundError, ProcessLookupError):
        return False


def kill(pid: int) -> None:
    """SIGKILL to a process, which is gone after this."""
    os.kill(pid, signal.SIGKILL)
    wait_for(lambda: not alive(pid), KILL_SECONDS_MAX, f"process {pid} to die")
