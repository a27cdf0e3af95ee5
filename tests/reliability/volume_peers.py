#!/usr/bin/env python3
"""Compares a Halo volume with a Ceph RBD image under the same fio loads. Exits with 1 if a target is missed.

  volume_peers.py --halo target/release/halo
  volume_peers.py --stores ceph --results figures.json
  volume_peers.py --halo target/release/halo --stores halo --only flush random-read --results figures.json

The stores run one after the other on the same disk, each with three copies. It needs root, fio, halo-agent next to halo,
Debian's ceph-mon, ceph-mgr, ceph-osd and ceph-common, and 10 GiB of disk.
"""

import argparse
import contextlib
import json
import math
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[1]))

import ceph_cluster
from kit import apart
from kit.cluster import START_SECONDS_MAX, Cluster, peak_kib
from kit.runner import resolved
from kit.volumes import Volumes
from kit.waiting import wait_for
from volume_speed import BLOCK, MIB, SETTLED_SECONDS, fio_on, latency_ms, nbd_engine, settle


class Load(NamedTuple):
    title: str
    #: The least ratio of Halo's rate to Ceph's.
    target: float
    pattern: str
    block: int
    depth: int
    flags: str


#: In the order in which they run.
LOADS = {
    "fill": Load("1 MiB write, first, MiB/s", 1.2, "write", MIB, 8, "--end_fsync=1"),
    "read": Load("1 MiB read, cold, MiB/s", 1.1, "read", MIB, 8, "--runtime={long}"),
    "write": Load("1 MiB write, again, MiB/s", 1.2, "write", MIB, 8, "--end_fsync=1 --runtime={long}"),
    "flush": Load("4 KiB write and flush, one at a time, IOPS", 1.5, "randwrite", BLOCK, 1, "--fsync=1 --time_based --runtime={short}"),
    "random-write": Load("4 KiB random write, depth 32, IOPS", 3, "randwrite", BLOCK, 32, "--end_fsync=1 --time_based --runtime={long}"),
    "random-read": Load("4 KiB random read, depth 32, cold, IOPS", 1.5, "randread", BLOCK, 32, "--time_based --runtime={short}"),
    "fragmented-read": Load("1 MiB read after random writes, cold, MiB/s", 0.9, "read", MIB, 8, "--runtime={short}"),
    "settled-read": Load("the same after an idle period, MiB/s", 0.9, "read", MIB, 8, "--runtime={short}"),
    "sustained": Load("4 KiB random write, three overwrites, IOPS", 2, "randwrite", BLOCK, 32, "--end_fsync=1 --io_size={thrice}"),
}


class Store(NamedTuple):
    version: str
    engine: list[str]
    pids: list[int]
    drop_caches: Callable[[], object] = lambda: None
    settle: Callable[[], object] = lambda: None


@contextlib.contextmanager
def halo(options: argparse.Namespace, folder: Path) -> Iterator[Store]:
    with Cluster(options.halo, folder / "cluster") as cluster:
        api = Volumes(cluster)
        with api.attached(api.create(math.ceil(options.mib / 1024))) as relay:
            wait_for(lambda: not cluster.problems(), START_SECONDS_MAX, "a healthy cluster", cluster.problems)
            pids = [relay.process.pid, *(process["pid"] for process in cluster.info["processes"])]
            yield Store(cluster.run("--version").stdout.strip(), nbd_engine(relay), pids, settle=lambda: settle(cluster, SETTLED_SECONDS))


@contextlib.contextmanager
def ceph(options: argparse.Namespace, folder: Path) -> Iterator[Store]:
    engine = ["--ioengine=rbd", "--clientname=admin", f"--pool={ceph_cluster.POOL}", f"--rbdname={ceph_cluster.IMAGE}"]
    with ceph_cluster.with_image(folder, options.mib) as pids:
        yield Store(ceph_cluster.run("ceph-osd", "--version").split(" (")[0], engine, pids, ceph_cluster.drop_caches)


STORES = {"halo": halo, "ceph": ceph}


def drop_page_cache(folder: Path) -> None:
    apart.command("sync", "--file-system", folder)
    for path in filter(Path.is_file, folder.rglob("*")):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def cpu_seconds(pids: list[int]) -> float:
    fields = (Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split() for pid in pids)
    return sum(int(stat[11]) + int(stat[12]) for stat in fields) / os.sysconf("SC_CLK_TCK")


def measure(store: Store, folder: Path, options: argparse.Namespace) -> Iterator[tuple[str, float]]:
    size, chosen = options.mib * MIB, {"fill", *options.only}
    if chosen & {"random-read", "fragmented-read", "settled-read"}:
        chosen.add("random-write")
    print(store.version, file=sys.stderr)
    for name in filter(chosen.__contains__, LOADS):
        load = LOADS[name]
        if name == "settled-read":
            store.settle()
        if "read" in load.pattern:
            drop_page_cache(folder)
            store.drop_caches()
        flags = load.flags.format(long=options.seconds, short=math.ceil(options.seconds / 2), thrice=3 * size).split()
        before = cpu_seconds(store.pids)
        result = fio_on(store.engine, load.pattern, load.block, load.depth, size, "--randrepeat=0", *flags)
        cpu = (cpu_seconds(store.pids) - before) * 1e6 / result["total_ios"]
        print(f"  {name}: {result['iops']:.0f}/s, p99 {latency_ms(result, 99):.1f} ms, servers' CPU {cpu:.0f} µs each", file=sys.stderr)
        yield name, result["iops"]
    print(f"  servers' peak memory: {sum(map(peak_kib, store.pids)) // 1024} MiB", file=sys.stderr)


def cell(rates: list[float] | None) -> str:
    if not rates:
        return ""
    return f"{median(rates):,.0f}" + (f" ({min(rates):,.0f} to {max(rates):,.0f})" if len(rates) > 1 else "")


def print_table(ours: dict[str, Any], theirs: dict[str, Any]) -> bool:
    """Returns whether a target is missed."""
    print(f"| Load | {ours.get('version', 'Halo')} | {theirs.get('version', 'Ceph')} | Halo over Ceph | Target |\n|---|--:|--:|--:|--:|")
    missed = False
    for name, load in LOADS.items():
        verdict = ""
        if name in ours and name in theirs:
            ratio = median(ours[name]) / median(theirs[name])
            verdict = f"{ratio:.2f}{', missed' if ratio < load.target else ''}"
            missed |= ratio < load.target
        if name in ours or name in theirs:
            print(f"| {load.title} | {cell(ours.get(name))} | {cell(theirs.get(name))} | {verdict} | {load.target} |")
    return missed


def arguments() -> argparse.Namespace:
    flags = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    flags.add_argument("--halo", type=resolved)
    flags.add_argument("--stores", nargs="+", choices=STORES, default=list(STORES))
    flags.add_argument("--only", nargs="+", choices=LOADS, default=list(LOADS), help="these loads, and the writes that they depend on")
    flags.add_argument("--mib", type=int, default=1024, help="how much of the volume is used")
    flags.add_argument("--seconds", type=int, default=20, help="the duration of random-write; most other loads take half")
    flags.add_argument("--rounds", type=int, default=1, help="each has new clusters; the table shows medians")
    flags.add_argument("--work", type=resolved, help="a folder on the disk to measure (default: a temporary one)")
    flags.add_argument("--results", type=Path, help="keeps each store's last run with these --mib and --seconds, to compare with later")
    options = flags.parse_args()
    if "halo" in options.stores and not options.halo:
        flags.error("give --halo, or --stores ceph")
    if missing := [name for name in ("fio", *(ceph_cluster.PROGRAMS if "ceph" in options.stores else ())) if not shutil.which(name)]:
        flags.error(f"install {', '.join(missing)}")
    return options


def main() -> None:
    options = arguments()
    if not apart.enter():
        sys.exit("run this as root: the stores need a network namespace")
    apart.close()
    saved = json.loads(options.results.read_text()) if options.results and options.results.exists() else {}
    setup = f"{options.mib} MiB, {options.seconds} s, {os.cpu_count()} cores"
    figures = saved.setdefault(setup, {name: {} for name in STORES})
    figures.update({name: {} for name in options.stores})
    for name in options.stores * options.rounds:
        with tempfile.TemporaryDirectory(dir=options.work) as work, STORES[name](options, Path(work)) as store:
            figures[name]["version"] = store.version
            for load, rate in measure(store, Path(work), options):
                figures[name].setdefault(load, []).append(rate)
                if options.results:
                    options.results.write_text(json.dumps(saved, indent=2))
    print(f"{setup}\n")
    sys.exit(int(print_table(figures["halo"], figures["ceph"])))


if __name__ == "__main__":
    main()
