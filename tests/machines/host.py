"""What machines leave on their host while they are there, as the kernel, libvirt and the agent's folder show it."""

import contextlib
import subprocess
from pathlib import Path

from kit.apart import command, ip, processes
from kit.enclosure import networks
from kit.waiting import wait_for

# Programs that run for machines and their networks alone.
PROGRAMS = ("qemu-system", "dnsmasq", "haproxy")
GONE_SECONDS_MAX = 40
VIRSH_SECONDS_MAX = 60
NETWORK_STATE = """
ip netns list
ip -o link | sed 's/ qdisc [^ ]*//; s/ state .*//; s/<.*>//'
ip -4 -brief address | awk '{ $2 = ""; print }'
ip -4 route show table all | sed 's/ linkdown//'
ip rule
nft --stateless list ruleset
grep -rs '' /proc/sys/net/ipv4/ip_forward /proc/sys/net/ipv4/conf /proc/sys/net/ipv6/conf/*/disable_ipv6 /proc/sys/net/bridge || true
"""


def traces() -> dict[str, list[str]]:
    """Every trace of a machine or its network, by kind; empty when there is none."""
    folder = Path("/var/lib/halo")
    found = {
        "processes": [" ".join(words) for words in commands().values() if Path(words[0]).name.startswith(PROGRAMS)],
        "domains": domains(),
        "networks": networks(),
        "links": links(),
        # A network's leases are in its folder.
        "files": [str(path) for kind in ("machines", "networks") for path in folder.glob(f"*/{kind}/*")],
    }
    return {kind: names for kind, names in found.items() if names}


def wait_clean() -> None:
    """Waits until no machine has left anything."""
    wait_for(lambda: not traces(), GONE_SECONDS_MAX, "everything of the machines to be gone", traces)


def network_state(*enter: str) -> set[str]:
    """Namespaces, links, routes, rules and sysctls, line by line: here, or where the command `enter` leads."""
    lines = command(*enter, "sh", "-ec", NETWORK_STATE).splitlines()
    # These appear, turned off, once the agent has loaded br_netfilter.
    return {line for line in lines if not (line.startswith("/proc/sys/net/bridge/") and line.endswith(":0"))}


def wait_network_state(before: set[str], *enter: str) -> None:
    def changed() -> list[str]:
        return sorted(before ^ network_state(*enter))

    wait_for(lambda: not changed(), GONE_SECONDS_MAX, "the host's network to be as before", changed)


def commands() -> dict[int, list[str]]:
    """The running processes with their command lines. A child between fork and exec has its parent's, and is left out."""
    found, parents = {}, {}
    for pid in processes():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            parents[pid] = int(Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()[1])
            found[pid] = Path(f"/proc/{pid}/cmdline").read_text(errors="replace").split("\0")
    return {pid: words for pid, words in found.items() if found.get(parents[pid]) != words}


def emulators(machine: str) -> list[int]:
    """The processes that run a machine: one, or none."""
    return [pid for pid, words in commands().items() if "qemu-system" in words[0] and machine in " ".join(words)]


def agent() -> int:
    """The agent's process."""
    return running("halo-agent", "run")


def libvirtd() -> int:
    """The process that starts machines, the agent's own or the system's."""
    return running("libvirtd")


def running(program: str, *words: str) -> int:
    """The only process of a program that was started with these words."""
    (pid,) = [pid for pid, started in commands().items() if Path(started[0]).name == program and set(words) <= set(started)]
    return pid


def domains() -> list[str]:
    """The UUIDs of all domains, of the agent's own libvirtd and of the system's."""
    found = []
    for socket in (*Path("/run/halo").glob("*/libvirt/libvirt-sock"), Path("/run/libvirt/libvirt-sock")):
        if socket.exists():
            virsh = ["virsh", "--connect", f"qemu:///system?socket={socket}", "list", "--all", "--uuid"]
            done = subprocess.run(virsh, capture_output=True, text=True, timeout=VIRSH_SECONDS_MAX)
            # Nobody answers at a socket that was left by a libvirtd that is gone.
            found += done.stdout.split()
    return found


def domain_xml(server: str) -> str:
    """A domain of the agent's own libvirtd, as it runs now."""
    socket = max(Path("/run/halo").glob("*/libvirt/libvirt-sock"), key=lambda path: path.stat().st_mtime)
    return subprocess.check_output(["virsh", "--connect", f"qemu:///system?socket={socket}", "dumpxml", server], text=True, timeout=VIRSH_SECONDS_MAX)


def links() -> list[str]:
    """The links here and in the VMs' networks, except `lo` and the bridge of `public`, which stays until `halo down`."""
    here = [link["ifname"] for link in ip("-details", "link", "show") if link.get("linkinfo", {}).get("info_kind") != "bridge"]
    there = []
    for name in networks():
        # The agent may be removing it.
        with contextlib.suppress(RuntimeError):
            there += [f"{name}/{link['ifname']}" for link in ip("-netns", name, "link", "show")]
    return [name for name in here + there if name.split("/")[-1] != "lo"]
