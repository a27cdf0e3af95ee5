"""A live migration against `virsh migrate --live` of the same guest, and large against small disks."""

import itertools
import socket
import statistics
import subprocess
import threading
import time

import moving
import rack
from kit.apart import command
from moving import Vm, until

ROUNDS = 5
PLAIN_ADDRESS = "203.0.113.50"
# QEMU's user cannot enter the tests' folder.
PLAIN_DISK = "/run/plain.qcow2"
PLAIN = """<domain type='qemu'><name>plain</name><memory unit='MiB'>512</memory><os><type machine='q35'>hvm</type></os>
<features><acpi/><apic/></features><cpu mode='custom'><model>Haswell-noTSX</model></cpu><devices><controller type='pci' model='pcie-root'/>{ports}
<disk type='file'><driver type='qcow2'/><source file='{disk}'/><target dev='vda' bus='virtio'/><readonly/></disk>
<interface type='bridge'><source bridge='plain'/><mac address='52:54:00:00:00:50'/><model type='virtio'/></interface>
<video><model type='vga'/></video><serial type='null'/></devices></domain>"""


def run(world) -> dict:
    with moving.hosts(world) as (cloud, hosts):
        plain, vm = with_virsh(world, hosts), Vm(cloud, hosts, "first")
        cloud.openstack("security group rule create --protocol icmp default")
        vm.guest.wait()
        own = medians(vm.guest.address, vm.migrate, vm.wait_clean)
        figures = {name: f"{a:.2f} s, virsh {b:.2f} s" for name, a, b in zip(("migration", "longest silence"), own, plain, strict=True)}
        world.say(str(figures))
        cloud.openstack("server delete --wait first")
        for gib in (2, 20):
            cloud.openstack(f"flavor create --ram 512 --disk {gib} disk-{gib}")
            vm = Vm(cloud, hosts, "local", f"--image tiny --flavor disk-{gib}")
            fill = "for n in $(seq 8 71); do dd if=/tmp/d of=/dev/vda bs=16M seek=$n oflag=direct; done"
            vm.guest.wait().run(f"head -c 16m /dev/urandom > /tmp/d; {fill}")
            figures[f"{gib} GiB disk with 1 GiB"] = f"{medians(vm.guest.address, vm.migrate, vm.wait_clean, 3)[0]:.1f} s"
            cloud.openstack("server delete --wait local")
        return figures


def medians(address: str, migrate, clean_up=lambda: None, rounds: int = ROUNDS) -> list[float]:
    """A migration's duration, and the longest time without a reply to pings."""
    replies, done, results = [], threading.Event(), []

    def ping() -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as icmp:
            icmp.settimeout(0.02)
            while not done.wait(0.02):
                icmp.sendto(bytes.fromhex("0800f7ff00000000"), (address, 0))
                try:
                    while True:
                        if icmp.recv(200)[20] == 0:
                            replies.append(time.monotonic())
                except TimeoutError:
                    pass

    def next_reply() -> int:
        count = len(replies)
        until(lambda: len(replies) > count + 5, f"{address} to reply")
        return count

    threading.Thread(target=ping, daemon=True).start()
    for _ in range(rounds):
        first, begun = next_reply(), time.monotonic()
        migrate()
        took = time.monotonic() - begun
        next_reply()
        results.append((took, max(later - earlier for earlier, later in itertools.pairwise(replies[first:]))))
        clean_up()
    done.set()
    return [statistics.median(column) for column in zip(*results, strict=True)]


def with_virsh(world, hosts: list[rack.Host]) -> list[float]:
    """Memory goes straight from host to host without TLS, and the NIC is on a plain bridge."""
    (world.folder / "plain.xml").write_text(PLAIN.format(disk=PLAIN_DISK, ports="<controller type='pci' model='pcie-root-port'/>" * 47))
    for each in hosts:
        command("ip", "link", "add", f"{each.name}-eth2", "master", "provider", "up", "type", "veth", "peer", "eth2", "netns", str(each.first))
        command(*each.enter, "install", "-m", "644", world.image, PLAIN_DISK)
        each.run("ip link add plain up type bridge; ip link set eth2 master plain up")
    dnsmasq = ["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file", "--port=0", "--leasefile-ro", "--no-ping"]
    dhcp = subprocess.Popen([*dnsmasq, "--interface=provider", f"--dhcp-range={PLAIN_ADDRESS},{PLAIN_ADDRESS}"])
    order = list(hosts)
    order[0].virsh(f"create {world.folder}/plain.xml")

    def migrate() -> None:
        order[0].virsh("migrate-setmaxdowntime plain 500")
        order[0].virsh(f"migrate --live --auto-converge plain {order[1].libvirt()} tcp://{order[1].address}")
        order.reverse()

    figures = medians(PLAIN_ADDRESS, migrate)
    order[0].virsh("destroy plain")
    dhcp.terminate()
    dhcp.wait()
    for each in hosts:
        each.run("ip link delete plain; ip link delete eth2")
    return figures
