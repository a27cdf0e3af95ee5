"""A Ceph cluster on loopback, for comparisons: a monitor, a manager and three BlueStore OSDs on files.

It has no authentication, so it starts only in the network of `kit.apart`.
"""

import contextlib
import json
import subprocess
import tempfile
import uuid
from collections.abc import Iterator
from pathlib import Path

from kit import apart
from kit.cluster import variables
from kit.waiting import wait_for

PROGRAMS = ("ceph", "ceph-mon", "ceph-mgr", "ceph-osd", "monmaptool", "rbd")
OSDS = range(3)
MONITOR = "v2:127.0.0.1:3300"
POOL, IMAGE = "volumes", "measured"
PLACEMENT_GROUPS = 32
#: Space for BlueStore's database and log on each OSD.
SPARE_MIB = 2048
SECONDS_MAX = 300


def run(*words: object) -> str:
    return apart.command("timeout", str(SECONDS_MAX), *map(str, words))


def settings(folder: Path, sockets: str, fsid: uuid.UUID, osd_mib: int) -> dict[str, object]:
    return {
        "fsid": fsid,
        **{f"{daemon}_data": folder / "$name" for daemon in ("mon", "mgr", "osd")},
        **{"keyring": folder / "keyring", "crash_dir": folder, "log_file": folder / "$name.log", "mon_cluster_log_file": folder / "cluster.log"},
        **{"run_dir": sockets, "admin_socket": f"{sockets}/$name-$pid"},
        **{"mon_host": MONITOR, "public_addr": "127.0.0.1", "ms_bind_msgr1": "false", "ms_mon_client_mode": "crc"},
        **{f"auth_{peer}_required": "none" for peer in ("client", "service", "cluster")},
        # Like Halo: three copies on one computer, and no write is answered from a client's cache.
        **{"osd_pool_default_size": 3, "osd_crush_chooseleaf_type": 0, "rbd_cache": "false"},
        # Virtual disks often claim to rotate, which would select Ceph's slower defaults.
        **{"bluestore_debug_enforce_settings": "ssd", "osd_op_num_shards": 8, "osd_op_num_threads_per_shard": 2},
        "bluestore_block_size": osd_mib << 20,
        # No background work competes with the load.
        **{"osd_pool_default_pg_autoscale_mode": "off", "mgr_initial_modules": "", "osd_class_update_on_start": "false"},
        "mon_data_avail_crit": 1,
    }


def is_clean() -> bool:
    groups = json.loads(run("ceph", "status", "--format=json"))["pgmap"]
    return groups["num_pgs"] >= PLACEMENT_GROUPS and [state["state_name"] for state in groups["pgs_by_state"]] == ["active+clean"]


def drop_caches() -> None:
    for osd in OSDS:
        run("ceph", "tell", f"osd.{osd}", "cache", "drop")


@contextlib.contextmanager
def with_image(folder: Path, mib: int) -> Iterator[list[int]]:
    """Runs a cluster with one empty RBD image, and yields the daemons' pids."""
    assert apart.entered()
    fsid, osd_mib, config, pids = uuid.uuid4(), mib + SPARE_MIB, folder / "ceph.conf", []
    with tempfile.TemporaryDirectory() as sockets, variables({"CEPH_CONF": str(config)}), contextlib.ExitStack() as daemons:

        def start(kind: str, name: object) -> None:
            with (folder / f"{kind}.{name}-output.log").open("w") as log:
                daemon = daemons.enter_context(subprocess.Popen([f"ceph-{kind}", "-f", "-i", str(name)], stdout=log, stderr=log))
            daemons.callback(daemon.kill)
            pids.append(daemon.pid)

        config.write_text("[global]\n" + "".join(f"{key} = {value}\n" for key, value in settings(folder, sockets, fsid, osd_mib).items()))
        (folder / "keyring").touch()
        for name in ("mon.a", "mgr.a", *(f"osd.{osd}" for osd in OSDS)):
            (folder / name).mkdir()
        run("monmaptool", "--create", "--fsid", fsid, "--addv", "a", f"[{MONITOR}]", folder / "monmap")
        run("ceph-mon", "-i", "a", "--mkfs", "--monmap", folder / "monmap")
        start("mon", "a")
        run("ceph", "config", "set", "mgr", "mgr/devicehealth/enable_monitoring", "false", "--force")
        start("mgr", "a")
        for osd in OSDS:
            # On a real disk, a first write does not wait for a file system to allocate space.
            run("dd", "if=/dev/zero", f"of={folder}/osd.{osd}/block", "bs=1M", f"count={osd_mib}", "oflag=direct", "conv=fsync")
            identity = uuid.uuid4()
            run("ceph", "osd", "new", identity, osd)
            run("ceph-osd", "-i", osd, "--mkfs", "--osd-uuid", identity)
            start("osd", osd)
        wait_for(lambda: f" {len(OSDS)} up" in run("ceph", "osd", "stat"), SECONDS_MAX, "Ceph's OSDs to start")
        run("ceph", "osd", "pool", "create", POOL, PLACEMENT_GROUPS, PLACEMENT_GROUPS)
        run("rbd", "pool", "init", POOL)
        run("rbd", "create", f"{POOL}/{IMAGE}", "--size", f"{mib}M")
        wait_for(is_clean, SECONDS_MAX, "Ceph's placement groups to be clean", lambda: run("ceph", "status"))
        yield pids
