"""What the cases of docs/backups.md share: its first and last sections, and files to back up."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator

from kit import tree
from kit.runner import World
from reader import Reader, need

FIRST, LAST = "Set up", "Stop the practice cluster"
LOCKED = ("Backups that a stolen key cannot delete", "Extend the retention", "Recover the repository")
LARGE_BYTES = 3 << 20


def reader_of(world: World, *programs: str) -> Reader:
    need("jq", *programs)
    reader = Reader(world, "backups.md")
    reader.expect_sections(FIRST, "restic", *LOCKED, "rclone", "pgBackRest", LAST)
    return reader


@contextlib.contextmanager
def practice_cluster(reader: Reader) -> Iterator[None]:
    with reader.finally_running("halo down"):
        reader.follow(FIRST)
        yield
        reader.follow(LAST)
        assert reader.run("halo admin status").returncode != 0, "the cluster still runs"


def more_files(reader: Reader) -> dict[str, str]:
    """Adds a large and an empty file to the page's sample data; returns the digests of all files."""
    folder = reader.folder / "files" / "more files"
    folder.mkdir()
    (folder / "large").write_bytes(os.urandom(LARGE_BYTES))
    (folder / "empty ü+%").touch()
    return tree.digest(folder.parent)
