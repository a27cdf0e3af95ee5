#!/usr/bin/env python3
"""OpenStack's own clients against a cluster started by `halo up`.

run.py --halo PATH                    the cases that every change is tested with
run.py --halo PATH --full             every case
run.py --halo PATH --only logins      one of them
"""

import contextlib
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import apart  # noqa: E402
from kit.cluster import Cluster  # noqa: E402
from kit.real_images import MEMORY_TEST, fetched  # noqa: E402
from kit.runner import Runner, Skipped, module  # noqa: E402

SMALL = ("clients", "keys", "holes", "bad_input", "images", "image_processes", "zeros", "header_case")
CASES = (*SMALL, "image_files", "image_kills", "image_stop", "judging", "large_image", "logins", "metadefs")
CASES += ("volumes", "volume_types", "volume_backups", "volume_backup_faults", "volume_backup_full_disk", "volume_backup_resumes")


def main() -> int:
    runner = Runner("openstack", __doc__, CASES, SMALL)
    options = runner.options()
    # That case installs Debian, so a run with it keeps the machine's network.
    if "image_files" not in options.only:
        if "images" in options.only:
            with contextlib.suppress(Skipped):
                fetched(MEMORY_TEST)
        if apart.enter():
            apart.close()
    else:
        apart.enter_mounts()
    with runner.folder(options) as folder, Cluster(options.halo, folder / "cluster", all_roles=True) as cluster:
        return runner.run(options, folder, lambda name, _: module(name)(cluster))


if __name__ == "__main__":
    sys.exit(main())
