#!/usr/bin/env python3
"""Acceptance: real clients against real processes.

  run.py --halo PATH            small sizes, for every change
  run.py --halo PATH --all      every case, in small sizes
  run.py --halo PATH --full     every case, with the largest data sets
  run.py --halo PATH --only races --only backups
"""

import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit.runner import OwnClusters, Runner, module  # noqa: E402

SMALL = (
    "backups",
    "node_loss",
    "large_objects",
    "races",
    "manners",
    "xml_responses",
    "report",
    "restricted_key",
    "scoped_keys",
    "other_writers",
    "assumed_roles",
    "public_prefix",
    "object_lock",
    "lifecycle",
    "released_data",
    "released_answers",
    "released_commands",
)
SLOW = (
    "absence",
    "clocks",
    "up_options",
    "versions_with_mc",
    "audit_log",
    "crowds",
    "policies",
    "erasure_coding",
    "old_cpus",
    "node_loss_all_roles",
    "clock_jump",
    "encryption_keys",
    "iam_actions",
    "access_commands",
    "bench_credentials",
    "released_vms",
    "public_network",
    "many_keys",
    "slow_senders",
    "reverse_proxies",
    "proxy_signatures",
)


def main() -> int:
    runner = Runner("acceptance", __doc__, (*SMALL, *SLOW), SMALL)
    options = runner.options()
    with runner.folder(options) as folder:
        return runner.run(options, folder, lambda name, own: module(name)(OwnClusters(options, own)))


if __name__ == "__main__":
    sys.exit(main())
