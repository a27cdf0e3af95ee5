"""The data folder of a release as an archive, which opens at any place and on any ports."""

from __future__ import annotations

import json
import re
import subprocess
import tarfile
from pathlib import Path
from typing import Any

from kit.cluster import free_ports

#: Where the folder lay and which ports it had; and what only its cluster knew.
WAS, KEPT = "WAS", "KEPT"
LOGS = re.compile(r"/(halo[\w-]*\.log|LOG(\.old\.\d+)?|libvirt/(log|cache)|libvirtd\.log)$")


def pack(data: Path, kept: dict[str, Any], archive: Path) -> None:
    """Puts the folder of a cluster that is stopped into an archive."""
    ports = sorted(set(re.findall(r"127\.0\.0\.1:(\d+)", (data / "cluster.json").read_text())))
    (data / WAS).write_text(f"{data}\n{' '.join(ports)}\n")
    (data / KEPT).write_text(json.dumps(kept))
    store(data, archive)
    (data / WAS).unlink()
    (data / KEPT).unlink()


def store(folder: Path, archive: Path) -> None:
    """Logs and caches are left out: they describe the computer that made them."""
    with tarfile.open(archive, "x:xz") as tar:
        tar.add(folder, ".", filter=lambda entry: None if LOGS.search(entry.name) else entry)


def without_agent(data: Path) -> None:
    """Has `halo up` start the cluster alone, which needs neither root nor libvirt."""
    file = data / "cluster.json"
    file.write_text(file.read_text().replace('"compute_host": true', '"compute_host": false'))


def extract(archive: Path, to: Path, owners: str = "--no-same-owner") -> None:
    """By `tar`: the filters of `tarfile` are missing in the Python of Debian 12, and required in later ones."""
    to.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--extract", owners, "--file", archive, "--directory", to], check=True)


def unpack(archive: Path, data: Path) -> dict[str, Any]:
    """Puts the folder of a release at `data`, on ports that are free now: those it had may be taken. Returns what was kept."""
    extract(archive, data)
    folder, ports, *_ = (data / WAS).read_text().split("\n")
    (data / WAS).unlink()
    free = dict(zip(ports.split(), free_ports(len(ports.split()))))
    for file in [*data.glob("*.json"), *data.glob("*.yaml"), data / "openrc", *data.glob("*/*.toml"), *data.glob("run/*")]:
        if file.is_file():
            text = file.read_text().replace(folder, str(data))
            for port, now in free.items():
                text = text.replace(f":{port}", f":{now}")
            file.write_text(text)
    kept = data / KEPT
    if not kept.exists():
        return {}
    found: dict[str, Any] = json.loads(kept.read_text())
    kept.unlink()
    return found
