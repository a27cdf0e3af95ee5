#!/usr/bin/env python3
"""The Helm chart, in a Kubernetes cluster of one node that only the run sees, and `halo admin apply`.

  run.py --halo PATH                      what needs no Kubernetes; --full adds the rest
  run.py --halo PATH --only three_pods    one case

Kubernetes needs root and the programs that `./dev test --full` installs. The image is made of PATH.
"""

import functools
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

import cgroups
import kubernetes
from kit import apart, podman, runner, waiting
from release import Release

SMALL = ("rendering", "declarations")
CASES = (*SMALL, "one_node", "upgrade_volume", "three_pods", "five_pods", "bad_input", "recovery", "speed")
# Each look runs kubectl, which takes the CPU that the pods need.
waiting.POLL_SECONDS = 1.5


class World(runner.OwnClusters):
    @functools.cached_property
    def kubernetes(self):
        if why := kubernetes.missing():
            raise runner.Skipped(why)
        return kubernetes.Kubernetes(self.folder / "kubernetes", self.halo)

    def release(self, namespace, **values):
        return Release(self.kubernetes, namespace, values)


def main():
    frame = runner.Runner("chart", __doc__, CASES, SMALL)
    frame.flags.add_argument("--previous", type=runner.resolved, help="the executable of release 0.3, for upgrade_volume")
    options = frame.options()
    if set(options.only) - set(SMALL) and not apart.entered() and not kubernetes.missing():
        podman.make_base()
        with cgroups.own():
            return apart.run([sys.executable, *sys.argv], "--cgroup")
    if apart.entered():
        apart.close()
    with frame.folder(options) as folder:
        world = World(options, folder)
        code = frame.run(options, folder, lambda name, _: runner.module(name)(world))
        if "kubernetes" in vars(world):
            world.kubernetes.stop()
        return code


if __name__ == "__main__":
    sys.exit(main())
