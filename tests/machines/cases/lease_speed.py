"""A protected VM's network and volume rates against release 0.3. The releases take turns. It asserts no figures."""

import socket
import statistics
import subprocess
import time

import moving
import rack
from moving import Vm, until

ROUNDS = 5
NETWORK_MIB, VOLUME_MIB = 200, 64


def run(world) -> dict:
    old = world.previous("0.3")
    results = {old: [], None: []}
    for halo in (old, None, None, old):
        with moving.hosts(world, halo=halo) as (cloud, hosts):
            vm = Vm(cloud, hosts, "measured")
            vm.guest.wait().run(f"head -c {VOLUME_MIB}m /dev/urandom > /tmp/d")
            if not halo:
                protect(vm)
            results[halo] += [rates(vm) for _ in range(ROUNDS)]
    before, now = (map(statistics.median, zip(*rounds, strict=True)) for rounds in results.values())
    return {name: f"{a:.1f} against {b:.1f} MiB/s, ratio {a / b:.2f}" for name, a, b in zip(("network", "volume"), now, before, strict=True)}


def protect(vm: Vm) -> None:
    vm.cluster.admin("compute", "ha", "all")
    until(lambda: all(part in vm.host.run("ip -all netns exec nft list ruleset") for part in ("goto leased", "@timers accept")), "the rules")


def rates(vm: Vm) -> tuple[float, float]:
    with socket.create_server((rack.PROVIDER_GATEWAY, 0)) as server:
        send = f"nc {rack.PROVIDER_GATEWAY} {server.getsockname()[1]} -e /bin/dd if=/dev/zero bs=1M count={NETWORK_MIB}"
        with subprocess.Popen([*vm.guest.words(), send], stderr=subprocess.DEVNULL), server.accept()[0] as connection:
            begun = time.monotonic()
            while connection.recv(1 << 20):
                pass
            sent = time.monotonic()
    vm.guest.run("dd if=/tmp/d of=/dev/vda bs=64k seek=2048 oflag=direct")
    return NETWORK_MIB / (sent - begun), VOLUME_MIB / (time.monotonic() - sent)
