"""The namespaces around this run (`kit/apart.py`), with empty folders where machines lie."""

import contextlib
import os
import signal
from pathlib import Path

from kit import apart
from kit.apart import command, empty_run, processes
from kit.waiting import wait_for

# Libvirt and the agent write here. The host's own files stay as they are, and out of sight.
OWN_FOLDERS = ("/etc/libvirt", "/var/lib/libvirt", "/var/log/libvirt", "/var/cache/libvirt", "/var/lib/halo")
END_SECONDS_MAX = 20
# A script that makes $1 the name server of a mount namespace with a private /run, into which /etc/resolv.conf may be a link.
NAME_SERVER = """
file=$(realpath -m /etc/resolv.conf)
echo "nameserver $1" > /run/name-server
case $file in
    /run/*) install -D -m 644 /run/name-server "$file" ;;
    *) mount --bind /run/name-server "$file" ;;
esac
"""


def run(command: list[str | Path]) -> int:
    """Runs a program in namespaces of its own; returns its exit code. It is ended when this process ends."""
    for place in OWN_FOLDERS:
        # They stay: removing a folder would take it from another run that has mounted something there.
        Path(place).mkdir(parents=True, exist_ok=True)
    return apart.run(command)


class Enclosure:
    """What `run` has made, seen from inside."""

    def __init__(self, folder: Path):
        """Makes it fit for a cluster, with files in `folder`."""
        apart.close()
        # Without the host's control groups, libvirt does without, and leaves none behind.
        command("umount", "-R", "/sys")
        command("mount", "-t", "sysfs", "sysfs", "/sys")
        empty_run()
        reset_network()
        for place in OWN_FOLDERS:
            own = folder / place.strip("/").replace("/", "-")
            own.mkdir(parents=True)
            command("mount", "--bind", str(own), place)

    def empty(self) -> None:
        """Ends every process but this one, and removes what machines left: the next case begins anew after a failure."""
        # A process may start another one before it is killed, so each look kills what it finds.
        wait_for(lambda: not kill_processes(), END_SECONDS_MAX, "all processes to end", processes)
        # Named networks are mounts in there, and end with them. Threads of killed processes may hold it for another moment.
        command("umount", "--recursive", "--lazy", "/run")
        empty_run()
        reset_network()
        command("find", "/var/lib/halo", "-mindepth", "1", "-delete")


def kill_processes() -> list[int]:
    """Sends SIGKILL to every process but this one, and returns those it found."""
    found = processes()
    for pid in found:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return found


def reset_network() -> None:
    """Removes all rules and links but `lo`, and turns forwarding off. Guests' DNS queries are forwarded to the enclosure itself."""
    for link in apart.ip("link", "show"):
        if link["ifname"] != "lo":
            # A veth may have gone with its peer.
            with contextlib.suppress(RuntimeError):
                command("ip", "link", "delete", link["ifname"])
    command("nft", "flush", "ruleset")
    for value in "10":
        # Only a change reaches every link.
        Path("/proc/sys/net/ipv4/ip_forward").write_text(value)
    command("sh", "-ec", NAME_SERVER, "sh", "127.0.0.1")


def networks() -> list[str]:
    """The network namespaces that have a name here."""
    return sorted(os.listdir("/run/netns")) if os.path.isdir("/run/netns") else []
