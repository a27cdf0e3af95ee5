"""Today's agent boots the VMs that the agent of each release left in its data folder."""

import shutil
import subprocess
import sys

from kit import apart
from kit.runner import Skipped
from released import FOLDER, releases


def run(world):
    if not (apart.possible() and world.halo.with_name("halo-agent").exists() and shutil.which("qemu-system-x86_64")):
        raise Skipped("VMs need root, halo-agent, libvirt and QEMU")
    # Release 0.1 has no VMs.
    for release in (release for release in releases() if release != "0.1"):
        command = [sys.executable, FOLDER / "agent.py", world.halo, release, world.folder / f"{release}-agent"]
        done = subprocess.run(command, capture_output=True, text=True)
        assert done.returncode == 0, f"the agent does not go on with the VMs of release {release}:\n{done.stderr}"
