"""An ordinary user starts a cluster with machines: `sudo` gives root to the agent alone, and `halo down` leaves nothing.

`sudo` asks for a password only where the agent needs one, and before anything else is on the terminal.
"""

import contextlib
import fcntl
import os
import pwd
import shutil
from collections.abc import Iterator
from pathlib import Path

import host
from kit import apart
from kit.cluster import START_SECONDS_MAX, Cluster
from kit.runner import Skipped
from kit.waiting import wait_for
from terminal import Terminal

# A user that every system has, and who owns nothing.
USER = "nobody"
PASSWORD = "let me in"
# `openssl passwd -6 -salt halotest 'let me in'`
PASSWORD_HASH = "$6$halotest$csZsYLZ1nq2inzUT4fUSW5Sv6F5PIws/vEl4trqRY3EtVobGLHAl641d1nUxKm2drLi4fT3aomq9UeJ3T8VgT/"
END_SECONDS_MAX = 10


def run(world) -> dict | None:
    if shutil.which("sudo") is None:
        raise Skipped("sudo is not installed")
    world.stop()
    folder, user = world.folder / "ordinary-user", pwd.getpwnam(USER)
    folder.mkdir()
    os.chown(folder, user.pw_uid, user.pw_gid)
    # The user passes through, and reads nothing of the other cases.
    world.folder.chmod(0o711)
    programs = world.folder / "programs"
    agent_alone = f"NOPASSWD: {programs}/halo-agent"
    start = as_user(world.folder / "halo", programs / world.halo.name)
    cluster = Cluster(start, folder / "data", extra=["--compute"])
    with mounted(world.halo.parent, programs), secrets(world.folder) as sudoers:
        allow(sudoers, agent_alone)
        cluster.up()
        owners = {process["role"]: owner(f"/proc/{process['pid']}") for process in cluster.info["processes"]}
        assert set(owners.values()) == {user.pw_uid}, owners
        assert owner(f"/proc/{host.agent()}") == 0
        foreign = [path for path in (cluster.data, *cluster.data.rglob("*")) if owner(path) != user.pw_uid]
        assert not foreign, foreign
        stop(cluster)

        allow(sudoers)
        cut = answered(cluster, "--sync-delay-ms", "500")
        cut.wait_shown("waiting for", START_SECONDS_MAX)
        cut.close()
        # It lets the folder go at once, so `halo down` waits for nobody.
        assert cut.wait_ended(END_SECONDS_MAX) != 0, cut.tail()
        allow(sudoers, agent_alone)
        stop(cluster)

        allow(sudoers)
        terminal = answered(cluster)
        assert terminal.wait_ended(START_SECONDS_MAX) == 0, terminal.tail()
        terminal.close()
        agent = host.agent()
        assert os.getsid(agent) == agent, "the agent stays in the session of whoever has started it"
        allow(sudoers, agent_alone)
        stop(cluster)
    assert not host.traces(), host.traces()
    assert not list(Path("/etc/libvirt").iterdir()), "the settings of the system's libvirt are not Halo's"
    return None


def stop(cluster: Cluster) -> None:
    cluster.down()
    wait_for(lambda: not host.commands(), END_SECONDS_MAX, "all processes to end", host.commands)


def answered(cluster: Cluster, *options: str) -> Terminal:
    """Starts the cluster in a terminal, and gives the password that is asked for."""
    terminal = Terminal(cluster.halo, "up", "--detach", "--data", str(cluster.data), *options)
    terminal.wait_shown(f"password for {USER}", START_SECONDS_MAX)
    # Whatever else was shown would go on changing, and wipe the question off.
    assert "waiting" not in terminal.shown, terminal.tail()
    with open(cluster.data / "run/lock") as lock:
        # Fails when somebody has it.
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    terminal.type(PASSWORD)
    return terminal


def owner(path: Path | str) -> int:
    return os.lstat(path).st_uid


def as_user(script: Path, program: Path) -> Path:
    """A script that runs a program as the user."""
    script.write_text(f'#!/bin/sh\nexec setpriv --reuid={USER} --regid="$(id -g {USER})" --clear-groups {program} "$@"\n')
    script.chmod(0o755)
    return script


@contextlib.contextmanager
def secrets(folder: Path) -> Iterator[Path]:
    """Gives the user a password; yields the file that says what `sudo` allows."""
    sudoers, shadow = folder / "sudoers", folder / "shadow"
    shadow.write_text(f"{USER}:{PASSWORD_HASH}:19000:0:99999:7:::\n")
    shadow.chmod(0o600)
    sudoers.touch()
    sudoers.chmod(0o440)
    with mounted(shadow, Path("/etc/shadow")), mounted(sudoers, Path("/etc/sudoers")):
        yield sudoers


def allow(sudoers: Path, *more: str) -> None:
    """Lets the user do everything with the password, and some things besides."""
    rules = [f"{USER} ALL=(ALL:ALL) {rule}\n" for rule in ("ALL", *more)]
    sudoers.write_text("".join(["Defaults use_pty\n", *rules]))


@contextlib.contextmanager
def mounted(what: Path, place: Path) -> Iterator[None]:
    """Shows a file or folder at another place too."""
    if what.is_dir():
        place.mkdir(exist_ok=True)
    apart.command("mount", "--bind", str(what), str(place))
    try:
        yield
    finally:
        # A killed process may hold it for another moment.
        apart.command("umount", "--lazy", str(place))
