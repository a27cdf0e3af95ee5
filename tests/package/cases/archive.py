"""The plain archive: its program runs, and its list has the dependencies."""

import tarfile
from pathlib import Path

from kit.apart import command

ROOT = Path(__file__).resolve().parents[3]


def run(world):
    folder = world.folder / "archive"
    with tarfile.open(command(ROOT / "packaging/archive", world.halo.parent, folder).strip()) as archive:
        archive.extractall(folder)
    (program,) = folder.glob("*/halo")
    assert command(program, "--version") == command(world.halo, "--version")
    (listed,) = folder.glob("*.dependencies.txt")
    licences = {line.split()[0]: line.split(maxsplit=2)[2] for line in listed.read_text().splitlines()[1:]}
    assert licences["tokio"] == "MIT" and "librocksdb-sys" in licences and "halo" not in licences
    return {"dependencies": len(licences)}
