#!/usr/bin/env python3
"""The Swift edge under its real clients: swift, rclone, duplicity, curl, and boto3 for the same objects over S3.

  run.py --halo PATH             small sizes, for every change
  run.py --halo PATH --full      5,000 files and 3 GiB
  run.py --halo PATH --only matrix
"""

import argparse
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import runner  # noqa: E402
from kit.cluster import Cluster, variables  # noqa: E402

SMALL = ("main_job", "keystone", "matrix", "backups")
# The old authentication opens projects to clients that hold S3 keys; it is off by default.
V1 = {"HALO_PROXY__SWIFT__V1_ACCESS_KEYS": "true"}


class World(runner.World):
    """A cluster that all cases share, and the sizes of what they store."""

    def __init__(self, options: argparse.Namespace, folder: Path, cluster: Cluster) -> None:
        super().__init__(options, folder)
        self.cluster = cluster
        self.files = self.pick(200, 5000)
        self.large_bytes = self.pick(40 << 20, 3 << 30)
        self.segment_bytes = self.pick(8 << 20, 512 << 20)
        self.swift, self.s3 = cluster.info["swift"], cluster.s3
        self.env = cluster.swift_environment()


def main() -> int:
    frame = runner.Runner("swift", __doc__, (*SMALL, "sync"), SMALL)
    options = frame.options()
    with frame.folder(options) as folder, variables(V1), Cluster(options.halo, folder / "data") as cluster:
        return frame.run(options, folder, lambda name, own: runner.module(name)(World(options, own, cluster)))


if __name__ == "__main__":
    sys.exit(main())
