"""Five nodes serve S3, Swift, lifecycle rules, replication, volumes and migrations, with a random fault every minute.

Nothing acknowledged is lost, and memory, open files, threads and disk use end within 1.2 times of those at a sixth of the time.

- A restart hides a leak. So two nodes, including those that have the clients, an agent and a relay are never restarted, and are compared apart.
- Deleted data and read caches must level off before the baseline, which `SETTINGS` see to.
- No setting shortens the shards' 30 minutes of log, or frees dead bytes in a disk's newest segment of 256 MiB. Both count as disk use. The cold
  objects make a fifth of it about 1.5 GiB, which covers those, while an hour overwrites about 10 GiB with all copies.
- Segments and write buffers fill and empty, so an hour compares the means of minutes 8 to 12 and 56 to 60. In a much shorter run the baseline
  comes before they have first filled.
"""

import contextlib
import os
import random
import signal
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import mean
from urllib.parse import urlsplit

import moving
import rack
from guest_volumes import BLOCK_BYTES, FIRST_BLOCK, Writer, assert_blocks
from kit import metrics, toml
from kit.apart import command
from kit.block_checker import MIB
from kit.cluster import FIXED_MEMORY, STOP_SECONDS_MAX, Cluster, variables
from kit.volumes import Volumes
from kit.waiting import alive, kill, wait_for
from steady_load import RECOVERY_SECONDS_MAX, AgeingObjects, ColdObjects, SteadyLoad, VolumeBlocks

GROWTH_MAX = 1.2
ROUND_SECONDS = 60
GUEST_DISK = "/dev/vda"
#: All are in docs/configuration.md.
SETTINGS = FIXED_MEMORY | {
    "HALO_STORAGE__RECLAIM_DELAY_S": "60",
    "HALO_STORAGE__METADATA_CACHE_BYTES": str(8 * MIB),
    "HALO_STORAGE__INDEX_CACHE_BYTES": str(8 * MIB),
    "HALO_PROXY__LIFECYCLE_DAY_S": "60",
    # The test's clients log in once.
    "HALO_IDENTITY__TOKEN_S": "86400",
}
#: Figures by what they were measured of, and their unit.
Sample = dict[str, dict[str, int]]


def run(world) -> dict:
    seed = random.randrange(1 << 32) if world.options.soak_seed is None else world.options.soak_seed
    world.say(f"--soak-seed {seed}")
    remote = Cluster(world.halo, world.folder / "second-site", nodes=1)
    with variables(SETTINGS), moving.hosts(world, nodes=5) as (cloud, hosts), remote:
        cluster, api = cloud.cluster, Volumes(cloud.cluster)
        world.say("writing the cold objects")
        cold, load = ColdObjects(cluster), SteadyLoad(cluster, seed)
        ageing, vm = AgeingObjects(cluster, remote, seed), moving.Vm(cloud, hosts, "first")
        with vm.working(), api.attached(api.create(1)) as relay, load:
            load.wait_progress()
            faults = Faults(cluster, remote, hosts, seed)
            world.say(f"nodes {faults.spared} are spared")
            lasting = {"spared nodes": [cluster.process(node=node) for node in faults.spared]}
            lasting["agent and relay"] = [hosts[0].agent_process(), relay.process.pid]
            samples, figures = rounds(world, load, [ageing, VolumeBlocks(relay, seed)], vm, faults, lasting)
        growth, exceeded = compare(samples)
        for name, line in (figures | growth).items():
            world.say(f"{name}: {line}")
        cluster.wait_healed(RECOVERY_SECONDS_MAX)
        figures |= load.verify()
        cold.verify()
        ageing.verify(rounds_kept=0)
        world.say("nothing acknowledged was lost")
    assert not exceeded, f"grew more than {GROWTH_MAX} times with seed {seed}: " + "; ".join(f"{name}: {growth[name]}" for name in exceeded)
    return {"seed": seed, **figures, **growth}


def rounds(world, load: SteadyLoad, clients: list, vm: moving.Vm, faults: "Faults", lasting: dict[str, list[int]]) -> tuple[list[Sample], dict]:
    """One for each minute; every second one migrates the VM during its fault. A round that takes longer delays the next."""
    begun, samples, migrations = time.monotonic(), [], Counter()
    for minute in range(1, world.options.soak_minutes + 1):
        # The guest writes the same blocks in each round, so those of the last one must not pass for new ones.
        vm.guest.run(f"dd if=/dev/zero of={GUEST_DISK} bs=1M seek={FIRST_BLOCK * BLOCK_BYTES // MIB} count=4 conv=fsync")
        with Writer(vm.guest, GUEST_DISK, pause=0.3) as writer, ThreadPoolExecutor(len(clients)) as pool:
            writes = [pool.submit(client.write) for client in clients]
            if migrates := minute % 2:
                vm.begin()
            load.run(faults.random.uniform(0, 8))
            with faults.draw() as what:
                world.say(f"minute {minute}: {what}")
                load.run(faults.random.uniform(5, 15))
            vm.cluster.wait_well(RECOVERY_SECONDS_MAX)
            if migrates:
                migrations[finish_migration(world, vm)] += 1
            for write in writes:
                write.result()
            count = writer.advance()
        assert_blocks(vm.guest, GUEST_DISK, range(count))
        for client in clients:
            client.verify()
        load.wait_progress()
        load.run(begun + minute * ROUND_SECONDS - time.monotonic())
        faults.assert_no_crash()
        samples.append(measure(vm.cluster, lasting))
        shown = samples[-1] | {"of which": disk_parts(vm.cluster)}
        parts = (f"{group}: " + ", ".join(f"{value} {unit}" for unit, value in values.items()) for group, values in shown.items())
        world.say(f"at {time.monotonic() - begun:.0f} s: {'; '.join(parts)}")
    return samples, {"faults": f"{len(samples)} in {(time.monotonic() - begun) / 60:.1f} minutes", "migrations": dict(migrations)}


def finish_migration(world, vm: moving.Vm) -> str:
    """A fault may fail a migration, but then the next attempt must succeed."""
    vm.cluster.settle(vm.id, "ACTIVE")
    vm.wait_clean()
    migration = vm.last_migration()
    if migration["status"] == "completed":
        return "completed"
    world.say("repeating the migration after {status}: {reason}".format(**migration))
    vm.migrate()
    vm.wait_clean()
    return "repeated"


class Faults:
    """Each fault begins, yields its description, and is undone."""

    def __init__(self, cluster: Cluster, remote: Cluster, hosts: list[rack.Host], seed: int) -> None:
        self.cluster, self.remote, self.hosts, self.random = cluster, remote, hosts, random.Random(seed)
        nodes = list(dict.fromkeys([self.serving("s3"), self.serving("swift"), *cluster.storage_nodes()]))
        self.spared, self.victims = nodes[:2], nodes[2:]

    def serving(self, api: str) -> int:
        """The node that has the connections to a shared port."""
        sockets = command("ss", "-Htnp", "src", urlsplit(self.cluster.info[api]["endpoint"]).netloc)
        return max(self.cluster.storage_nodes(), key=lambda node: sockets.count(f"pid={self.cluster.process(node=node)},"))

    def draw(self) -> contextlib.AbstractContextManager[str]:
        kinds = (self.end_node,) * 4 + (self.pause_node, self.cut_node) * 2 + (self.kill_remote, self.kill_agent, self.cut_host)
        return contextlib.contextmanager(self.random.choice(kinds))()

    def assert_no_crash(self, but: int | None = None) -> None:
        """`halo up` would restart a crashed process unnoticed."""
        for process in (*self.cluster.info["processes"], *self.remote.info["processes"]):
            assert process["pid"] == but or alive(process["pid"]), f"{process} exited by itself"

    def end(self, site: Cluster, node: int, how: signal.Signals, name: str) -> Iterator[str]:
        pid = site.process(node=node)
        os.kill(pid, how)
        yield f"{how.name} to {name}"
        wait_for(lambda: not alive(pid), STOP_SECONDS_MAX, f"{name} to exit")
        self.assert_no_crash(but=pid)
        site.up()

    def end_node(self) -> Iterator[str]:
        node = self.random.choice(self.victims)
        return self.end(self.cluster, node, self.random.choice((signal.SIGKILL, signal.SIGKILL, signal.SIGTERM)), f"node {node}")

    def kill_remote(self) -> Iterator[str]:
        return self.end(self.remote, 1, signal.SIGKILL, "the second site")

    def pause_node(self) -> Iterator[str]:
        node = self.random.choice(self.victims)
        os.kill(self.cluster.process(node=node), signal.SIGSTOP)
        try:
            yield f"SIGSTOP to node {node}"
        finally:
            os.kill(self.cluster.process(node=node), signal.SIGCONT)

    def cut_node(self) -> Iterator[str]:
        node = self.random.choice(self.cluster.storage_nodes())
        members = toml.loads((self.cluster.data / f"node-{node}" / "node.toml").read_text())["cluster"]["nodes"]
        ports = ", ".join(member[kind].rpartition(":")[2] for member in members if member["id"] == node for kind in ("wire", "blobs"))
        command("nft", f"table ip soak {{ chain cut {{ type filter hook input priority 0; ip daddr 127.0.0.1 tcp dport {{ {ports} }} drop; }}; }}")
        try:
            yield f"no node reaches node {node}"
        finally:
            command("nft", "delete table ip soak")

    def kill_agent(self) -> Iterator[str]:
        victim = self.hosts[1]
        kill(victim.agent_process())
        yield f"SIGKILL to the agent of host {victim.name}"
        victim.control("run", "--detach")

    def cut_host(self) -> Iterator[str]:
        victim = self.random.choice(self.hosts)
        with victim.cut_off():
            yield f"host {victim.name} is cut off"


def measure(cluster: Cluster, lasting: dict[str, list[int]]) -> Sample:
    groups = {"all nodes": [process["pid"] for process in cluster.info["processes"]], **lasting}
    return {group: resources(pids) for group, pids in groups.items()} | {"disk": {"MiB": disk_mib(cluster.data, "**/*")}}


def resources(pids: list[int]) -> dict[str, int]:
    assert all(map(alive, pids)), f"one of the processes {pids} exited by itself"
    return {
        "MiB resident": sum(int(Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in pids) * os.sysconf("SC_PAGE_SIZE") // MIB,
        "open files": sum(len(os.listdir(f"/proc/{pid}/fd")) for pid in pids),
        "threads": sum(len(os.listdir(f"/proc/{pid}/task")) for pid in pids),
    }


def disk_mib(folder: Path, pattern: str) -> int:
    blocks = 0
    for file in folder.glob(pattern):
        with contextlib.suppress(FileNotFoundError):
            blocks += file.stat().st_blocks
    return blocks * 512 // MIB


def disk_parts(cluster: Cluster) -> dict[str, int]:
    """These only explain the total."""
    series = {"live blobs": "halo_device_live_bytes", "dead blobs": "halo_device_dead_bytes", "shard logs": "halo_shard_log_bytes"}
    parts = {f"MiB {name}": int(sum(metrics.values(cluster, start))) // MIB for name, start in series.items()}
    return parts | {"MiB metadata with logs": disk_mib(cluster.data, "node-*/metadata/**/*")}


def compare(samples: list[Sample]) -> tuple[dict[str, str], list[str]]:
    """Returns the growth of each figure, and the names of those that grew too much."""
    middle, reach = max(len(samples) // 6 - 1, 0), len(samples) // 30
    windows = samples[middle - reach : middle + reach + 1], samples[-2 * reach - 1 :]
    growth, exceeded = {}, []
    for group, values in samples[0].items():
        for unit in values:
            before, after = (mean(sample[group][unit] for sample in window) for window in windows)
            growth[f"{group}, {unit}"] = f"{before:.0f} to {after:.0f} ({after / before:.2f} x)"
            if after > GROWTH_MAX * before:
                exceeded.append(f"{group}, {unit}")
    return growth, exceeded
