#!/usr/bin/env python3
"""Runs every command block of docs/operations.md, in order, against a real cluster.

  run.py --halo PATH --full [--page docs/operations.md]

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


def stop_all(folder, environment):
    subprocess.run(["halo", "down"], cwd=folder, env=environment, capture_output=True, timeout=120)
    for file in folder.glob("*.pid"):
        try:
            os.kill(int(file.read_text()), signal.SIGKILL)
        except (ProcessLookupError, ValueError):
            pass


def guide(options, folder):
    found = page.blocks(options.page.read_text())
    (folder / "bin").mkdir()
    shutil.copy2(options.halo, folder / "bin" / "halo")
    environment = {**os.environ, "PATH": f"{folder / 'bin'}:{os.environ['PATH']}", "NO_COLOR": "1"}
    environment = {name: value for name, value in environment.items() if not name.startswith("HALO_")}
    try:
        problem, _ = page.run_all(options.page, found, folder, environment)
    finally:
        stop_all(folder, environment)
    assert not problem, problem
    return {"command blocks": len(found)}


def main():
    frame = runner.Runner("operations", __doc__, ("guide",), ())
    frame.flags.add_argument("--page", default=ROOT / "docs" / "operations.md", type=Path)
    options = frame.options()
    with frame.folder(options) as folder:
        return frame.run(options, folder, lambda _, own: guide(options, own))


if __name__ == "__main__":
    sys.exit(main())
