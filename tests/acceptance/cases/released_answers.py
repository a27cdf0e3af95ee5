"""Requests of real clients get the answers that each release gave, or the changelog tells the difference."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from answers.differences import between, complaints, read_known
from answers.exchanges import read
from answers.replay import VARIABLES, Replay
from kit.cluster import variables
from released import listed, releases

CHANGELOG = Path(__file__).resolve().parents[3] / "CHANGELOG.md"


def run(world: Any) -> dict[str, str]:
    figures, wrong = {}, []
    for release in releases():
        recorded = read(listed(release, "answers"))
        # A cluster upgraded from 0.2 has no root key.
        without_keys = {"HALO_ENCRYPTION__KEY_FILE": str(world.folder / "missing")}
        since_0_3 = release not in ("0.1", "0.2")
        with variables(VARIABLES if since_0_3 else without_keys), world.cluster(f"released-answers-{release}", nodes=1) as cluster:
            found = between(recorded, Replay(cluster.info, since_0_3).answers(recorded))
        if lines := complaints(found, read_known(listed(release, "differences")), CHANGELOG.read_text()):
            wrong += [f"answers differ from those of release {release} ({release}-differences.txt):", *lines]
        figures[release] = f"{len(recorded)} requests, {len(found)} differences that the changelog explains"
    assert not wrong, "\n".join(wrong)
    return figures
