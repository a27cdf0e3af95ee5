"""What the other cases rely on: a trace of a machine is seen wherever it is, and clearing up after a failure leaves none."""

import subprocess
from pathlib import Path

import host
from kit import apart
from kit.waiting import wait_for


def run(world):
    assert not host.traces(), host.traces()
    way_out = {"ifname": "eth0"}, {"dst": "default", "dev": "eth0", "gateway": "10.0.0.1"}
    assert apart.ways_out([{"ifname": "lo"}, way_out[0]], [{"dst": "local", "dev": "lo"}, way_out[1]]) == list(way_out)
    file = Path("/var/lib/halo/c1/machines/m1/disk.qcow2")
    file.parent.mkdir(parents=True)
    file.touch()
    for words in (("netns", "add", "n1"), ("tuntap", "add", "tap1", "mode", "tap"), ("link", "set", "tap1", "netns", "n1")):
        apart.command("ip", *words)
    command = ["qemu-system-x86_64", "-S", "-machine", "none", "-nodefaults", "-display", "none", "-name", "m1"]
    emulator = subprocess.Popen(command, stdin=subprocess.DEVNULL)
    # The kernel shows the words of a new program a moment after it has begun.
    wait_for(lambda: host.emulators("m1") == [emulator.pid], 10, "the emulator to be seen", host.commands)
    assert host.traces() == {
        "processes": [" ".join(command) + " "],
        "networks": ["n1"],
        "links": ["n1/tap1"],
        "files": ["/var/lib/halo/c1/machines/m1"],
    }, host.traces()
    for change in ("ip link add b1 type bridge", "nft add table ip t1", "echo 1 > /proc/sys/net/ipv4/ip_forward"):
        before = host.network_state()
        apart.command("sh", "-c", change)
        assert host.network_state() != before, change
    forked = subprocess.Popen(["sh", "-c", "(echo; sleep 600; :); :", "forks"], stdout=subprocess.PIPE)
    forked.stdout.readline()
    assert host.running("sh", "forks") == forked.pid
    forking = subprocess.Popen(["sh", "-c", "for n in $(seq 500); do sleep 600 & [ $n = 100 ] && echo; done"], stdout=subprocess.PIPE)
    forking.stdout.readline()
    world.room.empty()
    forking.communicate()
    forked.communicate()
    host.wait_network_state(world.network_state)
    assert not host.traces(), host.traces()
    emulator.wait()
    return {}
