#!/usr/bin/env python3
"""The Debian packages, installed, upgraded, removed and purged in a copy of this system that only the run sees.

  run.py --halo PATH                    the packages; --full adds the container image and the archive
  run.py --halo PATH --only upgraded    one of them

The packages are made of the programs beside PATH, however those were built. Needed are Debian or Ubuntu with `dpkg-dev`, `man-db` and
`bash`, and root, since the copy is an overlay over `/` in a namespace. Elsewhere the cases are named and left out. Without
`halo-agent` beside PATH its package is left out.
"""

import argparse
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import apart, packages, podman, runner  # noqa: E402
from kit.system import without_halo  # noqa: E402
from system import System  # noqa: E402

CASES = ("installed", "upgraded", "removed", "agent")


class World(runner.World):
    """What a case is given: the packages, and copies of the system to install them in."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        super().__init__(options, folder)
        # Installing asks nobody.
        apart.close()
        self.packages = packages.make(options.halo, folder / "packages")
        apart.empty_run()
        self.bare = without_halo()

    def package(self, name: str) -> Path:
        """The package of this name."""
        if name not in self.packages:
            raise runner.Skipped(f"there is no package {name}: its program is not built")
        return self.packages[name]

    def system(self) -> System:
        """A system without Halo."""
        return System("system", self.bare)


def main() -> int:
    frame = runner.Runner("package", __doc__, (*CASES, "container", "archive"), CASES)
    options = frame.options()
    if why := packages.missing():
        return frame.left_out(options, why)
    if "container" in options.only and not apart.entered():
        podman.make_base()
    apart.enter()
    with frame.folder(options) as folder:
        world = World(options, folder)
        return frame.run(options, folder, lambda name, _: runner.module(name)(world))


if __name__ == "__main__":
    sys.exit(main())
