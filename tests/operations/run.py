#!/usr/bin/env python3
"""Runs the command blocks of the guides, in order, against real clusters.

  run.py --halo PATH --full [--only CASE] [--docs FOLDER]

  guide                       docs/operations.md
  restic, rclone, pgbackrest  docs/backups.md
  stolen_key                  docs/backups.md, with object lock
  vault                       the policy in docs/encryption.md, with pgBackRest
  from_minio                  docs/from-minio.md
  replication                 docs/replication.md
  barman, cold_storage, opentofu   no page: encryption and storage classes with those clients
  opentofu_iam                no page: policies, users and roles with OpenTofu
  opentofu_website            no page: ACLs and a website with OpenTofu
  opentofu_rules              no page: replication and notification rules with OpenTofu

How a block is written: `tests/kit/page.py`.
"""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import page, runner  # noqa: E402

ROOT = Path(__file__).resolve().parents[2]
CASES = (
    "guide",
    "restic",
    "stolen_key",
    "rclone",
    "pgbackrest",
    "from_minio",
    "vault",
    "barman",
    "cold_storage",
    "opentofu",
    "opentofu_iam",
    "opentofu_website",
    "opentofu_rules",
    "replication",
)


def stop_all(folder, environment):
    subprocess.run(["halo", "down"], cwd=folder, env=environment, capture_output=True, timeout=120)
    for file in folder.glob("*.pid"):
        try:
            os.kill(int(file.read_text()), signal.SIGKILL)
        except (ProcessLookupError, ValueError):
            pass


def guide(options, folder):
    file = options.docs / "operations.md"
    found = page.blocks(file.read_text())
    (folder / "bin").mkdir()
    shutil.copy2(options.halo, folder / "bin" / "halo")
    environment = {**os.environ, "PATH": f"{folder / 'bin'}:{os.environ['PATH']}", "NO_COLOR": "1"}
    environment = {name: value for name, value in environment.items() if not name.startswith("HALO_")}
    try:
        problem, _ = page.run_all(file, found, folder, environment)
    finally:
        stop_all(folder, environment)
    assert not problem, problem
    return {"command blocks": len(found)}


def case(options, name, folder):
    return guide(options, folder) if name == "guide" else runner.module(name)(runner.OwnClusters(options, folder))


def main():
    frame = runner.Runner("operations", __doc__, CASES, ("guide",))
    frame.flags.add_argument("--docs", default=ROOT / "docs", type=Path, help="the folder of the pages")
    options = frame.options()
    with frame.folder(options) as folder:
        return frame.run(options, folder, lambda name, own: case(options, name, own))


if __name__ == "__main__":
    sys.exit(main())
