"""The folder that `halo cluster plan` has written: a later release goes on with its ids, secrets, ring and configurations."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import Any

from released.folder import extract, store

#: Planning contacts no address.
MACHINE = '[[machine]]\nname = "{0}"\naddress = "192.0.2.{1}"\ndisks = ["/srv/halo/disk1", "/srv/halo/disk2"]\n'
HOSTS = 'name = "photos"\n' + "".join(MACHINE.format(name, number) for number, name in enumerate("abc", 1))


def run(halo: Path, *words: str | Path) -> None:
    done = subprocess.run([halo, *words], capture_output=True, text=True)
    assert done.returncode == 0, done


def record(halo: Path, folder: Path, archive: Path) -> None:
    folder.mkdir()
    (folder / "hosts.toml").write_text(HOSTS)
    run(halo, "cluster", "plan", folder / "hosts.toml")
    store(folder, archive)


def check(halo: Path, archive: Path, folder: Path) -> int:
    """Adds a computer to the plan; returns how many it had."""
    extract(archive, folder)
    planned = folder / "cluster"
    before = lasting(planned)
    configurations = {file: file.read_bytes() for file in planned.glob("machines/*/node.toml")}
    # The recorded certificates expire after two years, and `--check-config` refuses them then.
    run(halo, "cluster", "plan", folder / "hosts.toml", "--renew")
    for file, recorded in configurations.items():
        current = file.read_bytes()
        file.write_bytes(recorded)
        run(halo, "server", "--check-config", "--config", file)
        file.write_bytes(current)
    run(halo, "ring", planned / "ring.builder", "validate")
    with (folder / "hosts.toml").open("a") as hosts:
        hosts.write(MACHINE.format("d", 4))
    run(halo, "cluster", "plan", folder / "hosts.toml")
    now = lasting(planned)
    node, _ = now["members"].pop("d")
    assert now == before and node == len(before["members"]) + 1, (before, now, node)
    return len(before["members"])


def lasting(planned: Path) -> dict[str, Any]:
    plan = json.loads((planned / "plan.json").read_text())
    members = {name: (member["node"], member["disks"]) for name, member in plan["members"].items()}
    files = [*planned.glob("secrets/*"), *planned.glob("ca/*"), planned / "cluster.ring"]
    return {"id": plan["id"], "members": members, "files": {file.name: file.read_bytes() for file in files}}
