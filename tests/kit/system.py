"""Copies of this computer's system that a test may change: each is an overlay in memory over `/`, and nothing of it reaches this computer."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

from kit.apart import command

#: In the run's own memory. A temporary folder would be removed with all that is mounted in it, this computer's `/dev` too.
PLACE = Path("/run/systems")
SYSTEM_BYTES = "3g"
COMMAND_SECONDS_MAX = 300
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
#: What root has in its environment after a login.
ROOT = {"PATH": PATH, "HOME": "/root", "USER": "root", "LANG": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
#: What this computer has of Halo goes; so does a word against starting services, and what only takes time: the index of all manual
#: pages, and the list of packages that apt could not download from here.
WITHOUT_HALO = """
dpkg --force-all --purge halo halo-compute
rm -rf /etc/halo /etc/halo-agent /var/lib/halo /var/log/halo /usr/sbin/policy-rc.d /var/lib/man-db/auto-update /var/lib/apt/lists/*
deluser --quiet halo
"""


class System:
    """A whole system: this computer's own, and what is changed there. The run needs a `/run` of its own (`apart.empty_run`)."""

    def __init__(self, name: str, below: System | None = None) -> None:
        """`below` is a copy whose changes it begins with; that one must not change any more."""
        self.name = name
        self.folder = folder = PLACE / name
        self.changes, self.root = folder / "changes", folder / "root"
        folder.mkdir(parents=True)
        command("mount", "-t", "tmpfs", "-o", f"size={SYSTEM_BYTES}", "tmpfs", folder)
        # What is mounted below appears in a running machine as well.
        command("mount", "--make-rshared", folder)
        for part in (self.changes, folder / "work", self.root):
            part.mkdir()
        self.layers: list[Path] = [self.changes, *(below.layers if below else [Path("/")])]
        lower = ":".join(map(str, self.layers[1:]))
        command("mount", "-t", "overlay", "-o", f"lowerdir={lower},upperdir={self.changes},workdir={folder / 'work'}", "overlay", self.root)
        command("mount", "--rbind", "/dev", self.root / "dev")
        command("mount", "-t", "proc", "proc", self.root / "proc")
        for place in ("dev/shm", "run"):
            command("mount", "-t", "tmpfs", "tmpfs", self.root / place)

    def remove(self) -> None:
        """The system and its disks are gone."""
        command("umount", "--recursive", "--lazy", self.folder)
        self.folder.rmdir()

    def path(self, place: str | Path) -> Path:
        """Where a file of the system lies, seen from the test."""
        return self.root / str(place).lstrip("/")

    def exists(self, place: str) -> bool:
        """Whether it is there, be it a link that leads nowhere."""
        return os.path.lexists(self.path(place))

    def put(self, place: str, text: str, mode: int | None = None) -> None:
        file = self.path(place)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        if mode is not None:
            file.chmod(mode)

    def stand_in(self, program: Path, place: str) -> None:
        """Puts a test's own program into a folder of programs there, in place of the system's."""
        self.path(place).joinpath(program.name).unlink(missing_ok=True)
        self.put(f"{place}/{program.name}", program.read_text(), 0o755)

    def install(self, package: Path) -> str:
        """Installs a package, or another version of one that is there. What it depends on may be missing here."""
        shutil.copyfile(package, self.path("/run/package.deb"))
        return self.must("dpkg", "--force-depends", "--force-downgrade", "--install", "/run/package.deb")

    def inside(self) -> list[str]:
        """What a command has to begin with to run there."""
        return ["chroot", str(self.root)]

    def run(self, *words: object, **variables: str) -> subprocess.CompletedProcess[str]:
        """Runs a command there, as root, whatever comes of it."""
        command, quiet = [*self.inside(), *map(str, words)], subprocess.DEVNULL
        return subprocess.run(command, env=ROOT | variables, stdin=quiet, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)

    def must(self, *words: object, **variables: str) -> str:
        """Runs a command there that must succeed; returns what it printed."""
        done = self.run(*words, **variables)
        assert done.returncode == 0, f"{self.name}: {' '.join(map(str, words))} failed with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def refused(self, *words: object) -> str:
        """Runs a command there that must fail; returns what it said."""
        done = self.run(*words)
        assert done.returncode != 0, f"{self.name}: {' '.join(map(str, words))} was done:\n{done.stdout}"
        return done.stderr.strip()


def without_halo() -> System:
    """This computer's system as if nobody had ever installed Halo; others begin with it."""
    system = System("bare")
    system.run("sh", "-c", WITHOUT_HALO)
    return system
