"""Every command, option and variable of every release is still taken, every metric still has its name, and no list is missing."""

from __future__ import annotations

from typing import Any

from kit.cluster import variables
from released import FOLDER, commands, listed, metrics, releases

#: What every release from 0.2 on has recorded. The tests of the crates read whichever files there are, and would not miss one.
FILES = (
    *(f"tests/acceptance/released/{{}}-{name}.txt" for name in ("answers", "differences", "commands", "documents", "metrics", "code")),
    *(f"tests/acceptance/released/{{}}-{name}.tar.xz" for name in ("kinds", "plan", "agent")),
    "tests/acceptance/released/{}-agent-records.txt",
    *(
        f"tests/acceptance/released/{{}}-settings/{program}-{name}"
        for program in ("node", "hosts", "agent")
        for name in ("every.toml", "fewest.toml", "defaults.json")
    ),
    "halo/admin/src/monitoring/released-{}.txt",
    "storage-node/node/src/released/messages-{}.txt",
    "storage-node/metadata/src/apply/tests/release_log/outcomes-{}-keys.txt",
    "storage-node/metadata/src/apply/tests/release_log/outcomes-{}-system.txt",
    "lib/compute-protocol/src/released/messages-{}.txt",
)


def run(world: Any) -> dict[str, object]:
    tree = FOLDER.parents[2]
    now, named = commands.commands(world.halo), metrics.named(tree)
    figures: dict[str, object] = {}
    wrong = []
    for release in releases():
        before = commands.read(listed(release, "commands"))
        if "halo-agent" in before and "halo-agent" not in now:
            before = {command: facts for command, facts in before.items() if not command.startswith("halo-agent")}
            figures["halo-agent"] = "not compared: it is not built, for which libvirt-dev is needed"
        names = metrics.read(listed(release, "metrics"))
        gone = commands.lost(before, now) + [f"no code names the metric {name}" for name in sorted(names.keys() - named)]
        if release != "0.1":
            gone += [f"the file {file.format(release)}" for file in FILES if not (tree / file.format(release)).exists()]
        wrong += [f"of release {release} is gone: {line}" for line in gone]
        figures[release] = f"{len(before)} commands, {len(names)} metrics"
    assert not wrong, "\n".join(wrong)
    # No help lists this variable.
    with variables({"HALO_UP_PROXY": "true"}), world.cluster("separate", nodes=1) as cluster:
        assert "proxy" in [process["role"] for process in cluster.info["processes"]], cluster.info["processes"]
    return figures
