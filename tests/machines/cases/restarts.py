"""A machine is stopped, started and reset by its user, by a new agent and by a new cluster: each time the same disk and address.

An agent that ends in order leaves its machines running, and what an earlier one left of a network does not keep a machine from starting.
"""

import grp
import os
import signal
from pathlib import Path

import host
from computing import READY
from kit import apart
from kit.waiting import alive, wait_for

END_SECONDS_MAX = 30


def run(world) -> dict:
    cluster = world.cluster
    image = cluster.upload("tiny", world.image)
    status, made = cluster.order("vm", image)
    assert status == 202, made
    machine = made["server"]["id"]
    cluster.wait_said(machine, "boot 1 of vm", READY)
    addresses = cluster.machine(machine)["addresses"]
    by_its_user(cluster, machine)
    agent_ends(cluster, machine)
    (nic,) = cluster.machines.get(f"/servers/{machine}/os-interface")["interfaceAttachments"]
    network = f"halo-{nic['net_id']}"
    assert network in host.networks(), host.networks()
    for boot, leave in enumerate((half_made, of_an_ended_container), 4):
        cluster.down()
        leave(network)
        cluster.up()
        console = cluster.wait_said(machine, f"boot {boot} of vm")
        assert cluster.wait_status(machine, "ACTIVE")["addresses"] == addresses
        (address,) = [port["addr"] for ports in addresses.values() for port in ports]
        assert console.count(f"address {address}/") == boot, console
    (emulator,) = host.emulators(machine)
    settings = Path(f"/proc/{host.libvirtd()}/root/etc/libvirt/qemu.conf").read_text()
    user = Path(f"/proc/{emulator}").owner()
    assert f'user = "{user}"' in settings, (user, settings)
    assert user == "libvirt-qemu" or may_need_root(), user
    cluster.remove_all()
    return {}


def may_need_root() -> bool:
    kvm = Path("/dev/kvm")
    is_closed = kvm.exists() and (kvm.stat().st_gid != grp.getgrnam("kvm").gr_gid or kvm.stat().st_mode & 0o060 != 0o060)
    return is_closed or int(apart.command("libvirtd", "--version").split()[-1].split(".")[0]) < 9


def by_its_user(cluster, machine: str) -> None:
    cluster.openstack("server", "reboot", "--hard", "--wait", machine)
    cluster.wait_said(machine, "boot 2 of vm", READY)
    cluster.openstack("server", "stop", machine)
    cluster.wait_status(machine, "SHUTOFF")
    assert not host.emulators(machine), host.commands()
    assert "SHUTOFF" in cluster.openstack("server", "list")
    cluster.openstack("server", "start", machine)
    cluster.wait_said(machine, "boot 3 of vm")
    cluster.wait_status(machine, "ACTIVE")
    assert "total_instances_used" in cluster.openstack("limits", "show", "--absolute")


def agent_ends(cluster, machine: str) -> None:
    """The libvirtd that it had started ends with it; the next agent finds the machine as it was."""
    emulators, agent, libvirtd = host.emulators(machine), host.agent(), host.libvirtd()
    os.kill(agent, signal.SIGTERM)
    wait_for(lambda: not alive(agent) and not alive(libvirtd), END_SECONDS_MAX, "the agent and its libvirtd to end", host.commands)
    assert host.emulators(machine) == emulators, host.commands()
    cluster.up()
    assert host.emulators(machine) == emulators, host.commands()
    cluster.wait_status(machine, "ACTIVE")


def half_made(network: str) -> None:
    """The agent was killed while it made the network."""
    apart.command("ip", "netns", "add", network)
    apart.command("ip", "-n", network, "link", "add", "making", "type", "bridge")


def of_an_ended_container(network: str) -> None:
    """Its name is a file still, with no network behind it."""
    Path("/run/netns", network).touch()
