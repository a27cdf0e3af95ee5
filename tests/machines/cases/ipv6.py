"""Debian gets addresses by SLAAC and DHCPv6. The outside reaches both without NAT, also across a live migration."""

import contextlib
import json
import socket

import moving
from balancing import address, allow
from cases.debian import BOOT_SECONDS_MAX
from kit.apart import command
from kit.runner import Skipped
from moving import Vm, until
from networking import METADATA
from ssh import SILENT_SECONDS, Guest

PROVIDER, OUTSIDE = "2001:db8::/64", "2001:db8::1"
PREFIXES = {"slaac": "2001:db8:1::/64", "dhcpv6-stateful": "2001:db8:2::/64"}
FORGED, CLOSED_PORT = "2001:db8:1::bad", 8080


def run(world) -> None:
    if not world.debian_image.exists():
        raise Skipped("the Debian image is not built, which needs mmdebstrap (./dev test --full installs it)")
    with moving.hosts(world) as (cloud, hosts), contextlib.ExitStack() as stack:
        project = cloud.project
        world.say("subnets")
        router = add_subnets(project)
        allow(project, 22, PROVIDER)

        world.say("boot")
        vm = Vm(cloud, hosts, "web", f"--image {cloud.cluster.upload('debian', world.debian_image)}")
        by_ipv4 = Guest(world.key, vm.guest.address, "debian")
        by_ipv4.wait("timeout 120 sh -c 'until test -e /run/cloud-init/result.json; do sleep 1; done'", BOOT_SECONDS_MAX)
        assert not json.loads(by_ipv4.run("cat /run/cloud-init/result.json"))["v1"]["errors"]
        fetch = f"import urllib.request as u; print(u.urlopen('{METADATA}/openstack/latest/network_data.json').read().decode())"
        networks = json.loads(by_ipv4.run("python3", fetch.encode()))["networks"]
        assert {network["type"] for network in networks} >= {f"ipv6_{mode}" for mode in PREFIXES}, networks
        by_ipv4.run(f"sudo systemd-run systemd-socket-activate --listen {CLOSED_PORT} --accept true")
        by_ipv4.wait(f"ss -Hltn | grep :{CLOSED_PORT}")

        world.say("addresses and names")
        guests = [Guest(world.key, fixed["ip_address"], "debian") for fixed in project.port(vm.id)["fixed_ips"] if ":" in fixed["ip_address"]]
        assert len(guests) == len(PREFIXES), guests
        for guest in guests:
            by_ipv4.wait(f"ip -6 address >&2; ip -6 address | grep -F {guest.address}/")
            by_ipv4.wait(f"resolvectl query --cache=no --type=AAAA web.halo.internal | grep -wF {guest.address}")
            check(guest.wait())

        world.say("live migration")
        sessions, old = [stack.enter_context(guest.session()) for guest in guests], vm.host
        vm.migrate()
        assert vm.host is not old and all(session.echoes() for session in sessions)
        for guest in guests:
            check(guest)

        world.say("a rule opens the port")
        allow(project, CLOSED_PORT, PROVIDER)
        until(lambda: all(map(is_open, guests)), "the port to open")
        project.delete("floatingips", project.one("floatingips", ""))
        project.update("routers", router, external_gateway_info={})


def add_subnets(project) -> dict:
    """Returns the router."""
    public, inner = (project.one("networks", f"name={name}")["id"] for name in ("public", "inner"))
    router = project.one("routers", "")
    command("ip", "address", "add", f"{OUTSIDE}/64", "dev", "provider", "nodad")
    project.create("subnets", network_id=public, ip_version=6, cidr=PROVIDER, gateway_ip=OUTSIDE, enable_dhcp=False)
    for mode, prefix in PREFIXES.items():
        project.connect(router, project.create("subnets", network_id=inner, ip_version=6, cidr=prefix, ipv6_ra_mode=mode, ipv6_address_mode=mode))
        command("ip", "route", "add", prefix, "via", address(project.one("ports", "device_owner=network:router_gateway"), 6))
    # It must not open the port for IPv6.
    allow(project, CLOSED_PORT)
    return router


def is_open(guest: Guest) -> bool:
    with socket.socket(socket.AF_INET6) as probe:
        probe.settimeout(2 * SILENT_SECONDS)
        return probe.connect_ex((guest.address, CLOSED_PORT)) == 0


def check(guest: Guest) -> None:
    """Neither direction has NAT. Of two datagrams, only the second has the guest's own address."""
    assert guest.run("echo $SSH_CONNECTION").split()[::2] == [OUTSIDE, guest.address]
    assert not is_open(guest)
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as server:
        server.bind((OUTSIDE, 0))
        server.settimeout(60)
        script = f"""from socket import *
for source in {(FORGED, guest.address)}:
    client = socket(AF_INET6, SOCK_DGRAM)
    client.setsockopt(SOL_IP, IP_TRANSPARENT, 1)
    client.bind((source, 0))
    client.sendto(b".", {server.getsockname()})
"""
        guest.run("sudo python3", script.encode())
        assert (source := server.recvfrom(1)[1][0]) == guest.address, source
