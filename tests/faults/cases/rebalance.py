"""One run of the measurement in tests/ring_change, which fails when a client sees an error or an object is lost."""

import subprocess
import sys
from pathlib import Path

MEASURE = Path(__file__).resolve().parents[2] / "ring_change" / "measure.py"


def rebalance(world):
    """a fourth node is filled and drained again under load"""
    subprocess.run([sys.executable, MEASURE, "--halo", world.halo, "--runs", "1"], check=True, stdout=sys.stderr)
    return {}
