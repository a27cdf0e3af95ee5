"""A time limit for code on the main thread."""

from __future__ import annotations

import contextlib
import signal
from collections.abc import Iterator

#: Code that cleans up after a timeout is interrupted again after this long, which is enough to stop a cluster.
CLEANUP_SECONDS_MAX = 130
#: How long a process may take to exit after its last case, if a case failed.
EXIT_SECONDS_MAX = 130


class TimedOut(BaseException):
    """Not an `Exception`, so that a loop which retries after any error does not swallow it."""


@contextlib.contextmanager
def limit(seconds: float) -> Iterator[None]:
    """Raises `TimedOut` inside when the time is over."""

    def expire(*_: object) -> None:
        raise TimedOut(f"timed out after {seconds:g} s")

    before = signal.signal(signal.SIGALRM, expire)
    signal.setitimer(signal.ITIMER_REAL, seconds, CLEANUP_SECONDS_MAX)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, before)


def bound_exit(seconds: float | None) -> None:
    """Has the kernel end this process soon: Python would wait for ever for a thread that an interrupted case left behind."""
    signal.setitimer(signal.ITIMER_REAL, seconds or EXIT_SECONDS_MAX)
