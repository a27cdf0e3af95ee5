"""Guests on two hosts share a VLAN provider network. Their frames carry its tag on the wire, and no other VLAN reaches them."""

import os
import socket
import struct
import subprocess

from balancing import address
from cases.evacuation import two_hosts
from kit.apart import command
from kit.runner import Skipped
from moving import until
from networking import Project, accepts
from ssh import Guest

TAG, CIDR, GATEWAY = 100, "10.100.0.0/24", "10.100.0.1"
PROBE = "ip link add wire type bridge && ip link add link wire name tagged type vlan id 1"
ETH_P_ALL, SOL_PACKET, PACKET_AUXDATA = 3, 263, 8


def run(world) -> None:
    if subprocess.run(["unshare", "--net", "sh", "-c", PROBE], capture_output=True).returncode:
        raise Skipped("this kernel has no 802.1Q; the case vlan of tests/systems brings one that has")
    with two_hosts(world, nodes=1) as (cluster, _):
        world.say("two guests")
        project, images = Project(cluster, world.public_key), cluster.images
        image, headers = cluster.empty_image("tiny"), [("Content-Type", "application/octet-stream")]
        sent = images.request("PUT", f"/v2/images/{image}/file", world.image.read_bytes(), images.token, headers)
        assert sent[0] == 204, sent
        segment = {"provider:network_type": "vlan", "provider:physical_network": "physnet1", "provider:segmentation_id": TAG}
        network = project.create("networks", name="tagged", **segment)["id"]
        project.create("subnets", network_id=network, ip_version=4, cidr=CIDR, gateway_ip=GATEWAY)
        project.allow_ssh()
        join(TAG)
        servers = [boot(world, project, host, image, network) for host in "ab"]
        ports = [project.port(server) for server in servers]
        if world.options.guests_outside:
            for server, port in zip(servers, ports, strict=True):
                print("GUEST", server, port["mac_address"], flush=True)
        a, b = (Guest(world.key, address(port)).wait() for port in ports)

        world.say("the tag on the wire")
        with capture("a-eth1") as wire:
            a.run(f"ping -c 1 -W 60 -s 4000 {b.address}")
            seen = tags(wire)
        first, second = (port["mac_address"] for port in ports)
        assert seen.get((first, second)) == seen.get((second, first)) == {TAG}, seen
        assert Guest(world.key, b.address, jump=a).run("wc -c", os.urandom(1 << 18)) == str(1 << 18)

        world.say("another VLAN")
        command("ip", "link", "delete", "tagged")
        join(TAG + 1)
        assert not accepts(a.address, seconds=10)
        for server in servers:
            project.compute("DELETE", f"/servers/{server}")
        until(lambda: not project.compute("GET", "/servers")["servers"], "the VMs to be gone")


def boot(world, project, host: str, image: str, network: str) -> str:
    server = project.boot(host, image, {"uuid": network}, availability_zone=f"nova:{host}")
    if world.options.guests_outside:
        project.compute("POST", f"/servers/{server}/action", {"pause": None})
        until(lambda: project.compute("GET", f"/servers/{server}")["server"]["status"] == "PAUSED", "the VM to be paused")
    return server


def join(tag: int) -> None:
    command("ip", "link", "add", "link", "provider", "name", "tagged", "up", "type", "vlan", "id", str(tag))
    command("ip", "address", "add", f"{GATEWAY}/24", "dev", "tagged")


def capture(link: str) -> socket.socket:
    wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK)
    wire.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
    wire.bind((link, ETH_P_ALL))
    return wire


def tags(wire: socket.socket) -> dict[tuple[str, str], set[int]]:
    """The tags by source and destination; 0 is none. The kernel usually passes a tag beside its frame."""
    found = {}
    while True:
        try:
            frame, ((_, _, beside),), _, _ = wire.recvmsg(16, 64)
        except BlockingIOError:
            return found
        (tag,) = struct.unpack_from("!H", frame, 14) if frame[12:14] == b"\x81\0" else struct.unpack_from("H", beside, 16)
        found.setdefault((frame[6:12].hex(":"), frame[:6].hex(":")), set()).add(tag & 0xFFF)
