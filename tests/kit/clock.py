"""Moves the wall clock of the processes that a test starts."""

import contextlib
from pathlib import Path

from kit.cluster import variables
from kit.runner import Skipped


@contextlib.contextmanager
def faked_clock(folder):
    """Yields a function that sets the offset from the real time, in seconds."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        raise Skipped("faketime is not installed")

    def set_clock(seconds):
        (folder / "clock.new").write_text(f"{seconds:+}\n")
        (folder / "clock.new").replace(folder / "clock")

    set_clock(0)
    settings = {"FAKETIME_CACHE_DURATION": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1"}
    with variables(settings | {"LD_PRELOAD": str(library), "FAKETIME_TIMESTAMP_FILE": str(folder / "clock")}):
        yield set_clock
