#!/usr/bin/env python3
"""Imports, replication and events, between real clusters, MinIO, webhooks and RabbitMQ.

run.py --halo PATH                     the quick cases; --full adds the rest, in their full sizes
run.py --halo PATH --only two_sites    one case
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import runner

SMALL = ("sources", "replicas", "events")
CASES = (*SMALL, "from_minio", "users", "two_sites", "to_minio", "event_faults", "rare_faults", "full_disk", "upgrade_transfers", "speed")


def main():
    frame = runner.Runner("transfer", __doc__, CASES, SMALL)
    frame.flags.add_argument("--previous", type=runner.resolved, help="the executable of release 0.3, for upgrade_transfers and speed")
    options = frame.options()
    with frame.folder(options) as folder:
        return frame.run(options, folder, lambda name, own: runner.module(name)(runner.OwnClusters(options, own)))


if __name__ == "__main__":
    sys.exit(main())
