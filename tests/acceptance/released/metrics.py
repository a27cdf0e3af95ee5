"""The names of metrics, with their kinds and labels.

    halo_device_reads_total counter device
    halo_store_lost_reads_total                 its kind is not known: it appears only when a read is lost
"""

from __future__ import annotations

import re
import urllib.request
from pathlib import Path

from kit.cluster import Cluster

#: By name, kind and labels.
Metrics = dict[str, set[str]]
#: Whether a cluster shows these yet depends on timing, so only their names are recorded.
BY_CHANCE = re.compile(r"halo_(store_hedged_reads_total|volume_jobs_total|lifecycle_.*)")


def shown(cluster: Cluster) -> Metrics:
    """What the processes of a cluster tell after some use."""
    found: Metrics = {}
    for endpoint in cluster.info["admin"]["endpoints"]:
        with urllib.request.urlopen(f"{endpoint}/metrics") as answer:
            text = answer.read().decode()
        kinds = dict(re.findall(r"^# TYPE (\S+) (\S+)", text, re.MULTILINE))
        for name, labels in re.findall(r"^(\w+)(?:\{(.*)\})? ", text, re.MULTILINE):
            base = name if name in kinds else re.sub(r"_(sum|count|bucket)$", "", name)
            found.setdefault(base, set()).update([kinds[base], *re.findall(r'(\w+)="', labels)])
    return {name: notes for name, notes in found.items() if not BY_CHANCE.fullmatch(name)}


def named(tree: Path) -> set[str]:
    """All names in the code of a release."""
    files = (file.read_text() for file in tree.glob("*/**/*.rs") if "target" not in file.parts)
    return {name for text in files for name in re.findall(r'"((?:halo|process)_[a-z0-9_]+)"', text)}


def documented(tree: Path) -> set[str]:
    """Those that its manual lists: the code also has names that only tests use."""
    return set(re.findall(r"`((?:halo|process)_[a-z0-9_]+)`", (tree / "docs/monitoring.md").read_text()))


def write(found: Metrics) -> str:
    return "".join(" ".join([name, *sorted(notes)]) + "\n" for name, notes in sorted(found.items()))


def read(text: str) -> Metrics:
    lines = (line.split() for line in text.splitlines() if line and not line.startswith("#"))
    return {name: set(notes) for name, *notes in lines}


def lost(before: Metrics, now: Metrics) -> list[str]:
    """Names that a cluster showed and does not show now, and those of another kind or without a label."""
    gone = {name: notes - now.get(name, set()) for name, notes in before.items() if notes}
    return [f"{name} is not there as {' '.join(sorted(notes))}" for name, notes in gone.items() if notes]
