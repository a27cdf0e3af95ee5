"""The volumes that release 0.3 added: one with two snapshots and a clone, one from a snapshot, one from an image, and a ticket.

Blocks are written and read with `qemu-io`, through the agent's relay. Each extent is filled with one byte, so the archive stays small.
"""

from __future__ import annotations

import contextlib
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from kit.cluster import Cluster
from kit.volumes import Relay, Volumes
from released.apis import SECONDS_MAX, VOLUMES, Apis

PATHS = [f"{VOLUMES}/{path}" for path in ("volumes/detail", "snapshots/detail", "attachments", "types", "os-quota-sets/default?usage=true")]
KIB, MIB = 1 << 10, 1 << 20
#: Offset, length and byte; 0 is a trim.
Write = tuple[int, int, int]
#: Over several pages of the block map, one not aligned, and one at the volume's end.
FIRST = [(0, 256 * KIB, 1), (MIB + 512, 1024, 2), (300 * MIB, 2 * MIB, 3), (1024 * MIB - 4 * KIB, 4 * KIB, 4)]
SECOND = [(64 * KIB, 8 * KIB, 5), (300 * MIB + 512 * KIB, MIB, 0), (700 * MIB, 64 * KIB, 6)]
THIRD = [(68 * KIB, 8 * KIB, 7), (700 * MIB, 4 * KIB, 8)]
OWN = [(4 * KIB, 4 * KIB, 9), (900 * MIB, 4 * KIB, 10)]
TODAY = [(60 * KIB, 12 * KIB, 11)]
#: The writes that each volume and snapshot has.
CONTENTS = {"origin": FIRST + SECOND + THIRD, "clone": FIRST + SECOND + OWN, "restored": FIRST + OWN}
SNAPSHOTS = {"first": FIRST, "second": FIRST + SECOND}
IMAGE = [(0, 8 * KIB, 12), (8 * KIB, 8 * KIB, 13)]


def lacking(halo: Path) -> str | None:
    """A program that `check` needs and does not find."""
    return next((program for program in ("qemu-io", str(halo.with_name("halo-agent"))) if not shutil.which(program)), None)


def service(cluster: Cluster) -> Volumes:
    volumes = Volumes(cluster)
    # The catalog in the folder names the port that the cluster had.
    volumes.url = cluster.info["volume"]["endpoint"] + VOLUMES
    return volumes


def qemu_io(relay: Relay, commands: Sequence[str]) -> None:
    words = [word for command in commands for word in ("-c", command)]
    done = subprocess.run(["qemu-io", "-f", "raw", "-d", "unmap", *words, relay.uri], capture_output=True, text=True, timeout=SECONDS_MAX)
    assert done.returncode == 0 and "failed" not in done.stdout, done.stdout + done.stderr


def write(relay: Relay, writes: Sequence[Write]) -> None:
    qemu_io(relay, [*(f"write -P {byte} {at} {length}" if byte else f"discard {at} {length}" for at, length, byte in writes), "flush"])


def verify(relay: Relay, writes: Sequence[Write]) -> None:
    """Reads each range that any of the volumes has written, so a block of a relative or of a later write shows too."""
    known = [*FIRST, *SECOND, *THIRD, *OWN, *TODAY, *IMAGE]
    edges = sorted({edge for at, length, _ in known for edge in (at, at + length)})
    reads = []
    for start, end in zip(edges, edges[1:], strict=False):
        byte = next((byte for at, length, byte in reversed(writes) if at <= start < at + length), 0)
        reads.append(f"read -P {byte} {start} {min(end - start, 2 * MIB)}")
    qemu_io(relay, reads)


def snapshot(volumes: Volumes, volume: str, name: str) -> str:
    made: str = volumes.call("POST", "/snapshots", {"snapshot": {"volume_id": volume, "name": name, "force": True}})["snapshot"]["id"]
    volumes.wait(f"/snapshots/{made}", "available")
    return made


def fill(cluster: Cluster, apis: Apis) -> dict[str, Any]:
    volumes = service(cluster)
    volumes.call("POST", "/types", {"volume_type": {"name": "fragments", "extra_specs": {"storage_policy": "fragments"}}})
    volumes.call("PUT", "/os-quota-sets/default", {"quota_set": {"volumes": 20}})
    ids = {"origin": volumes.create(1, name="origin", metadata={"colour": "blue"})}
    with volumes.attached(ids["origin"]) as relay:
        write(relay, FIRST)
        ids["first"] = snapshot(volumes, ids["origin"], "first")
        write(relay, SECOND)
        ids["second"] = snapshot(volumes, ids["origin"], "second")
        ids["clone"] = volumes.create(2, name="clone", source_volid=ids["origin"])
        write(relay, THIRD)
    ids["restored"] = volumes.create(1, name="restored", snapshot_id=ids["first"])
    image = apis.must("POST", "/v2/images", {"name": "base", "disk_format": "raw", "container_format": "bare"})["id"]
    apis.must("PUT", f"/v2/images/{image}/file", b"".join(bytes([byte]) * length for _, length, byte in IMAGE))
    ids["imaged"] = volumes.create(1, name="imaged", imageRef=image, volume_type="fragments")
    apis.must("DELETE", f"/v2/images/{image}")
    for name in ("clone", "restored", "imaged"):
        with volumes.attached(ids[name]) as relay:
            write(relay, OWN)
    attachment = volumes.call("POST", "/attachments", {"attachment": {"volume_uuid": ids["origin"], "connector": {"host": "recorded"}}})
    return ids | {"attachment": attachment["attachment"]["id"], "ticket": attachment["attachment"]["connection_info"]["ticket"]}


def check(cluster: Cluster, kept: Mapping[str, str]) -> int:
    """Returns how many volumes and snapshots were read."""
    volumes = service(cluster)
    settings = {"volume": kept["origin"], "ticket": kept["ticket"], "servers": volumes.servers(), "ca_pem": None}
    agent = Path(cluster.halo).with_name("halo-agent")
    with tempfile.TemporaryDirectory(prefix="halo-relay-") as folder, contextlib.closing(Relay(agent, Path(folder), "", settings)) as relay:
        relay.restart()
        verify(relay, CONTENTS["origin"])
        write(relay, TODAY)
        verify(relay, CONTENTS["origin"] + TODAY)
    volumes.call("DELETE", f"/attachments/{kept['attachment']}")
    expected = {kept["clone"]: CONTENTS["clone"], kept["restored"]: CONTENTS["restored"], kept["imaged"]: IMAGE + OWN}
    expected |= {volumes.create(1, snapshot_id=kept[name]): writes for name, writes in SNAPSHOTS.items()}
    # The others share its blocks, and must keep them.
    volumes.call("DELETE", f"/volumes/{kept['origin']}?cascade=true")
    for volume, writes in expected.items():
        with volumes.attached(volume) as relay:
            verify(relay, writes)
    return len(expected) + 1
