"""A Podman with its own storage and a base image from debootstrap, so that the test pulls nothing."""

import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from kit.apart import command
from kit.cluster import own_environment
from kit.runner import Skipped

BASE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "halo", "container-base.tar")
WRAPPER = """#!/bin/sh
verb=$1
shift
case $verb in run | build) set -- --ulimit nofile=4096:4096 --ulimit nproc=4096:4096 "$@" ;; esac
exec {podman} --root {folder}/root --network-config-dir {folder}/networks --storage-driver vfs --runtime runc --cgroup-manager cgroupfs \\
    --events-backend file "$verb" "$@"
"""


def make_base():
    """Makes the base image once, from this system's package source, before the run loses its network."""
    if BASE.exists() or not shutil.which("debootstrap"):
        return
    release = command("sh", "-c", ". /etc/os-release && echo $VERSION_CODENAME").strip()
    source = command("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Codename: {release}", "Component: main").split()[0]
    BASE.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=BASE.parent) as work:
        subprocess.run(["debootstrap", "--variant=minbase", release, f"{work}/root", source], check=True, stdout=sys.stderr)
        command("tar", "-C", f"{work}/root", "--exclude=./var/cache/apt", "--exclude=./var/lib/apt", "-cf", f"{work}/base.tar", ".")
        os.rename(f"{work}/base.tar", BASE)


def environment(folder):
    """Variables under which `podman` is this one, and `./dev container` uses it."""
    if not BASE.exists() or not shutil.which("podman"):
        raise Skipped("podman or debootstrap is missing (./dev test --full installs them)")
    folder.mkdir()
    wrapper = folder / "podman"
    wrapper.write_text(WRAPPER.format(podman=shutil.which("podman"), folder=folder))
    wrapper.chmod(0o755)
    command(wrapper, "import", "--change", "ENV PATH=/usr/sbin:/usr/bin:/sbin:/bin", BASE, "localhost/base")
    return {**own_environment(), "PATH": f"{folder}:{os.environ['PATH']}", "HALO_CONTAINER_ENGINE": "podman", "HALO_CONTAINER_BASE": "localhost/base"}
