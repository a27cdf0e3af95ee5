#!/usr/bin/env python3
"""A cluster on several machines, made, used, broken and mended by the commands of docs/cluster.md and docs/cluster-changes.md.

  run.py --halo PATH                        what every change is tested with
  run.py --halo PATH --full                 every case
  run.py --halo PATH --only replaced        one of them

Machines are namespaces with addresses of their own, on a cable without a way out. They need root. Without it the cases that
would have run are named, and nothing fails.
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import apart, packages, runner  # noqa: E402
from world import World  # noqa: E402

SMALL = ("from_nothing",)
CHANGES = ("replaced", "grown", "upgraded", "own_certificate", "new_ca", "by_name", "reinstalled", "disaster", "continuous", "vm_host")
MISTAKES = ("cannot_start", "foreign_secret", "wrong_machine", "two_inits", "wrong_clock", "ended_certificate", "swapped_disks", "emptied", "removed")
CASES = SMALL + CHANGES + MISTAKES


def main() -> int:
    frame = runner.Runner("hosts", __doc__, CASES, SMALL)
    frame.flags.add_argument("--package", type=runner.resolved, help="the Debian package; without it one is made of the programs")
    options = frame.options()
    if why := packages.missing(options.package):
        return frame.left_out(options, why)
    apart.enter()
    with frame.folder(options) as folder:
        world = World(options, folder)

        def case(name: str, own: Path) -> runner.Figures:
            world.begin(own)
            try:
                world.bring(world.package)
                return runner.module(name)(world)
            finally:
                world.end()

        return frame.run(options, folder, case)


if __name__ == "__main__":
    sys.exit(main())
