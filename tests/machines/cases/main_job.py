"""The first machine of somebody who pastes what `./dev up --compute` has printed, or what the README's first screen says."""

import re
import shlex
import subprocess
from pathlib import Path

from computing import BOOT_SECONDS_MAX, DEV, READY
from kit.cluster import own_environment

# How the paragraphs begin that a first machine needs: variables, the client's, the machine itself.
NEEDED = ("# for every client", "# openstack", "# a VM")
LAST = "openstack console log show "
README = DEV.parent / "README.md"
HEADING = "### The first VM"


def run(world) -> dict:
    cluster = world.cluster
    folder = world.folder / "main-job"
    folder.mkdir()
    lines = pasted(cluster.up_for_people().stdout)
    (folder / "halo-data").symlink_to(cluster.data)
    before, machine_lines = readme()
    assert machine_lines == lines[-len(machine_lines) :], "the README and the page say different things"
    # Making the image fetches packages, and no way leads out of here: the runner has made it, by the script that `dev` calls.
    lines[lines.index(f"{DEV} image")] = f"cp {shlex.quote(str(world.image))} tiny.qcow2"
    paste(lines, folder)
    (machine,) = cluster.machines.get("/servers/detail")["servers"]
    assert machine["status"] == "ACTIVE", machine
    (address,) = [port["addr"] for ports in machine["addresses"].values() for port in ports]
    (pair,) = cluster.machines.get("/os-keypairs")["keypairs"]
    key = pair["keypair"]["public_key"].split()[1]
    # The last line was pasted while the machine booted, so what it showed was the beginning.
    cluster.wait_said(machine["id"], READY)
    (last,) = [line for line in lines if line.startswith(LAST)]
    console = cluster.openstack(*last.split()[1:]).replace("\r", "")
    for line in (READY, f"address {address}/", f" {key}", "tiny: user data: ", "user data ended with status 0"):
        assert line in console, f"{line} is missing in {console}"
    assert READY in paste([*before, last], folder), "the README's variables do not lead to the machine"
    figures = cluster.steps(machine["id"])
    cluster.remove_all()
    return figures


def paste(lines: list[str], folder: Path) -> str:
    """Runs lines in a shell of their own, as somebody would who pastes them; returns what was printed."""
    done = subprocess.run(
        ["bash", "-euc", "\n".join(lines)],
        cwd=folder,
        env=own_environment(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=2 * BOOT_SECONDS_MAX,
    )
    assert done.returncode == 0, f"{lines}: {done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout


def pasted(page: str) -> list[str]:
    """The commands of the page for a first machine."""
    paragraphs = [paragraph for paragraph in page.split("\n\n") if paragraph.startswith(NEEDED)]
    assert len(paragraphs) == len(NEEDED), page
    return commands("\n".join(paragraphs))


def readme() -> tuple[list[str], list[str]]:
    """The README's commands for it: those that set the client up, and those from the image on."""
    _, text = README.read_text().split(f"{HEADING}\n\n```sh\n")
    block, *_ = text.split("```")
    lines = [line.replace("./dev ", f"{DEV} ") for line in commands(block)]
    image = lines.index(f"{DEV} image")
    return lines[:image], lines[image:]


def commands(text: str) -> list[str]:
    """The lines without their comments."""
    lines = [re.sub(r"(^|\s+)# .*", "", line) for line in text.splitlines()]
    return [line for line in lines if line]
