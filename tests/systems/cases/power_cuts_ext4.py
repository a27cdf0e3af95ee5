"""Three nodes on one computer lose their power, and with it the page cache, while they take writes. Nothing acknowledged is lost (DUR-1)."""

import json
import random
import shlex
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from computer import ADDRESS, BOOT_SECONDS_MAX, DEBIAN_12, DISKS
from kit import toml
from kit.cluster import ONCE, Cluster, variables
from kit.volumes import Volumes
from kit.waiting import wait_for
from writers import Blocks, Objects

DATA = f"{DISKS[0]}/data"
UNIT = f"""[Unit]
RequiresMountsFor={DATA}
Wants=network-online.target
After=network-online.target
[Service]
ExecStart=/usr/bin/halo up --supervised --tls --data {DATA} --nodes 3 --listen {ADDRESS}
[Install]
WantedBy=multi-user.target
"""
# The cut comes at a random moment of this time.
LOAD_SECONDS_MAX = 5
# The relay disconnects from a server that stalls for seconds, as an emulated one may. QEMU then connects again, and so do the writers.
ATTEMPTS_MAX = 3


class RemoteCluster(Cluster):
    def __init__(self, world) -> None:
        super().__init__(world.halo, DATA)
        self.computer, self.ca = world.computer, world.folder / "ca.crt"
        self.wait_ready()
        self.info = json.loads(self.computer.run(f"halo up --detach --json --data {DATA}"))
        self.ca.write_text(self.computer.run(f"cat {self.s3['ca_file']}") + "\n")

    def run(self, *words, seconds=None):
        return self.computer.attempt(shlex.join(["halo", *map(str, words)]))

    def wait_ready(self) -> None:
        self.computer.wait(f"halo up --check --data {DATA}")
        self.wait_well(BOOT_SECONDS_MAX)


class RemoteVolumes(Volumes):
    def servers(self) -> list[str]:
        folders = [process["data"] for process in self.cluster.info["processes"] if "compute" in process["role"]]
        sections = [toml.loads(self.cluster.computer.run(f"cat {folder}/node.toml"))["compute"] for folder in folders]
        return [f"https://{ADDRESS}:{section['listen'][-1].rpartition(':')[2]}" for section in sections]


def run(world, file_system="ext4"):
    computer = world.start_computer(DEBIAN_12, file_system)
    world.take_packages()
    world.follow("cluster.md", "Install")
    computer.run("cat > /etc/systemd/system/nodes.service && systemctl mask libvirtd libvirt-guests && sync && systemctl enable --now nodes", UNIT)
    computer.run("sync /etc/systemd/system/multi-user.target.wants")
    return cut_repeatedly(world, RemoteCluster(world), world.options.cuts or world.pick(1, 20))


def cut_repeatedly(world, cluster, cuts):
    seed = random.randrange(1 << 32)
    world.say(f"seed {seed}")
    dice = random.Random(seed)
    with variables({"SSL_CERT_FILE": str(cluster.ca)}):
        volumes = RemoteVolumes(cluster)
        with volumes.attached(volumes.create(1)) as relay:
            s3 = cluster.boto(retries=ONCE, read_timeout=BOOT_SECONDS_MAX / 10)
            writers = [*(Objects(s3, kind, dice.random()) for kind in Objects.KINDS), Blocks(relay, dice.random())]
            for number in range(cuts):
                write_and_cut(world, writers, relay, dice.uniform(0, LOAD_SECONDS_MAX))
                cluster.wait_ready()
                relay.restart()
                for writer in writers:
                    writer.check(everything=number + 1 == cuts)
                world.say(f"cut {number + 1} of {cuts}: " + ", ".join(f"{writer.acknowledged} {writer.kind}" for writer in writers))
    cluster.admin("verify", "--read")
    return {"cuts": cuts} | {writer.kind: writer.acknowledged for writer in writers}


def write_and_cut(world, writers, relay, seconds):
    computer, is_cut, before = world.computer, threading.Event(), [writer.acknowledged for writer in writers]

    def write(writer):
        for _ in range(ATTEMPTS_MAX):
            error = writer.write()
            if is_cut.is_set():
                break
            world.say(f"{writer.kind} before the cut: {error!r}; the relay's problem: {relay.status()['problem']}")
        return error

    with ThreadPoolExecutor(len(writers)) as pool:
        running = [pool.submit(write, writer) for writer in writers]

        def errors():
            return [one.result() for one in running if one.done()]

        def has_progress():
            return all(writer.acknowledged > count for writer, count in zip(writers, before, strict=True))

        try:
            wait_for(lambda: errors() or has_progress(), BOOT_SECONDS_MAX, "every kind of write")
            time.sleep(seconds)
            assert not errors(), errors()
        finally:
            is_cut.set()
            computer.cut_power()
            relay.close()
            computer.power_on()
