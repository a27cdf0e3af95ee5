#!/usr/bin/env python3
"""Compares the rates of PUTs and GETs of two programs, each on three nodes, in alternating rounds.

  compare_builds.py --halo target/release/halo --baseline OTHER_HALO
  compare_builds.py --halo target/release/halo --baseline OTHER_HALO --size 16MiB --rounds 4 -- --concurrency 4 --objects 4
"""

import argparse
import json
import sys
import tempfile
from pathlib import Path
from statistics import quantiles

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import clients  # noqa: E402
from kit.cluster import COMMAND_SECONDS_MAX, Cluster  # noqa: E402


def rate(options, cluster, what):
    words = f"bench {what} --endpoint {cluster.s3['endpoint']} --bucket data --size {options.size} --duration 2s --warm-up 0s --keep --json"
    done = json.loads(clients.run([options.halo, *words.split(), *options.more], cluster.environment(), COMMAND_SECONDS_MAX))
    assert not done["errors"], done
    return done["requests_per_s"]


def main():
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=Path, required=True)
    flags.add_argument("--baseline", type=Path, required=True)
    flags.add_argument("--rounds", type=int, default=30, help="the objects of all rounds stay on the disk until the end")
    flags.add_argument("--size", default="4KiB", help="of each object")
    flags.add_argument("more", nargs="*", help="further flags of `halo bench`, after --")
    options = flags.parse_args()
    with (
        tempfile.TemporaryDirectory() as folder,
        Cluster(options.halo, Path(folder, "new")) as new,
        Cluster(options.baseline, Path(folder, "old")) as old,
    ):
        for cluster in (new, old):
            cluster.boto().create_bucket(Bucket="data")
        for what in ("get", "put"):
            orders = ((new, old) if number % 2 else (old, new) for number in range(options.rounds))
            rounds = [{cluster: rate(options, cluster, what) for cluster in order} for order in orders]
            low, median, high = quantiles(rates[new] / rates[old] for rates in rounds)
            print(f"{what}: {median:.3f} of the baseline; half of the rounds are between {low:.3f} and {high:.3f}", flush=True)


if __name__ == "__main__":
    main()
