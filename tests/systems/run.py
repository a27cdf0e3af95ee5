#!/usr/bin/env python3
"""Halo's packages on real systems: emulated computers with Debian's kernel, systemd, AppArmor and firewalls.

  run.py --halo PATH                        what every change is tested with
  run.py --halo PATH --full                 every case
  run.py --halo PATH --only debian_13       one of them

The computers are on a cable without a way out, and need root. Without root the cases are skipped.
"""

import os
import platform
import shutil
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

import computer  # noqa: E402
import workstation  # noqa: E402
from kit import apart, packages, runner, tiny_image  # noqa: E402

SMALL = ("installs",)
CASES = (*SMALL, "debian_12", "debian_13", "upgrade_packages", "power_cuts_ext4", "power_cuts_xfs", "vlan")


def prepare(options, folder: Path) -> None:
    """Everything that needs the network."""
    for release in {computer.DEBIAN_13 if name == "debian_13" else computer.DEBIAN_12 for name in options.only}:
        computer.build_system(release)
    packages.make(options.halo, folder / "packages")
    if "vlan" in options.only:
        tiny_image.provide(folder / "tiny.qcow2", None)
    if "upgrade_packages" in options.only and options.previous:
        packages.make_of_release(options.previous, options.halo, folder / "previous")


def main() -> int:
    frame = runner.Runner("systems", __doc__, CASES, SMALL)
    frame.flags.add_argument("--previous", type=runner.resolved, help="the halo of release 0.3, with its halo-agent in the same folder")
    frame.flags.add_argument("--cuts", type=int, help="how often each case of power cuts does it (default: 1, or 20 with --full)")
    options = frame.options()
    if not apart.entered():
        if why := packages.missing():
            return frame.left_out(options, why)
        if platform.machine() != "x86_64" or not shutil.which("mmdebstrap") or not options.halo.with_name("halo-agent").exists():
            return frame.left_out(options, "they need Debian for x86-64, mmdebstrap and halo-agent")
        with frame.folder(options) as folder:
            prepare(options, folder)
            os.environ["HALO_TESTS_FOLDER"] = str(folder)
            return apart.run([sys.executable, *sys.argv])
    apart.close()
    computer.lay_cables()
    folder = Path(os.environ["HALO_TESTS_FOLDER"])

    def case(name: str, own: Path) -> runner.Figures:
        with workstation.Workstation(options, own, folder) as world:
            return runner.module(name)(world)

    return frame.run(options, folder, case)


if __name__ == "__main__":
    sys.exit(main())
