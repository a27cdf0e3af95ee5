#!/usr/bin/env python3
"""Has a release write down what later ones are held to: a data folder, its commands, what they answer, its metrics.

  record.py --halo PATH-OF-THAT-RELEASE --source ITS-TREE --release 0.3

Writes `RELEASE-kinds.tar.xz`, `-agent.tar.xz`, `-plan.tar.xz`, `-agent-records.txt`, `-commands.txt`, `-documents.txt` and `-metrics.txt`
beside this file, and overwrites none. `ring-builder` and `halo-agent` must be beside `halo`. Three VMs run in namespaces, which needs root.
`0.1.tar.xz` is older and stays: its program was built by `cargo build` alone, so with the RocksDB that the crate compiles.
"""

from __future__ import annotations

import argparse
import re
import sys
import tempfile
from pathlib import Path

sys.path += map(str, Path(__file__).resolve().parents[1:3])

from kit.cluster import Cluster  # noqa: E402
from kit.runner import resolved  # noqa: E402
from released import access, agent, commands, contents, documents, folder, kinds, metrics, plan, protected, services, volumes  # noqa: E402

HERE = Path(__file__).parent
#: Enough for objects cut into fragments.
DISKS = ("--devices", "3")
#: A hundred years, so that a token outlives all that read the folder.
TOKEN_SECONDS = 100 * 365 * 86_400
#: The same on every computer, and too little for the largest flavor.
AGENT = "vcpus = 4\nmemory_mib = 2048\ndisk_gib = 50\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--halo", required=True, type=resolved, help="the executable of the release")
    parser.add_argument("--source", required=True, type=resolved, help="a checkout of the release")
    parser.add_argument("--release", required=True, help="its number")
    options = parser.parse_args()
    missing = [name for name in commands.PROGRAMS[1:] if not options.halo.with_name(name).exists()]
    if missing:
        parser.error(f"{' and '.join(missing)} must be beside {options.halo}")
    agent.enclose()

    def file(name: str) -> Path:
        return HERE / f"{options.release}-{name}"

    def note(name: str, text: str) -> None:
        with file(f"{name}.txt").open("x") as written:
            written.write(f"# Release {options.release}, as `record.py` found it.\n{text}")

    with tempfile.TemporaryDirectory(prefix="halo-released-", dir="/tmp") as work:
        data = Path(work, "data")
        with Cluster(options.halo, data, nodes=1, extra=DISKS) as cluster:
            contents.fill(cluster)
        for settings in data.glob("*/node.toml"):
            settings.write_text(re.sub(r"(?m)^token_s = .*", f"token_s = {TOKEN_SECONDS}", settings.read_text()) + protected.SETTINGS)
        (data / "agent").mkdir(mode=0o700)
        (data / "agent/agent.toml").write_text(AGENT)
        # With the second start RocksDB writes the first part into tables; the rest stays in its log.
        with Cluster(options.halo, data, nodes=1, extra=["--compute"]) as cluster:
            contents.fill_further(cluster)
            kept = kinds.fill(cluster)
            kept |= {"protected": protected.fill(cluster), "access": access.fill(cluster)}
            kept["services"] = services.fill(cluster, kept["identity"])
            note("agent-records", agent.records())
        folder.pack(data, kept, file("kinds.tar.xz"))
        folder.store(agent.DATA, file("agent.tar.xz"))
        plan.record(options.halo, Path(work, "plan"), file("plan.tar.xz"))

        opened = Path(work, "opened")
        kept = folder.unpack(file("kinds.tar.xz"), opened)
        folder.without_agent(opened)
        with Cluster(options.halo, opened, nodes=1) as cluster:
            found = documents.documents(cluster)
            contents.check(cluster)
            kinds.check(cluster, kept)
            protected.check(cluster, kept["protected"])
            access.check(cluster, kept["access"])
            services.check(cluster, kept["services"])
            shown = metrics.shown(cluster)
            volumes.check(cluster, kept["services"]["volumes"])
            note("documents", documents.write(found | documents.of_down(cluster)))
    names = metrics.named(options.source) & metrics.documented(options.source)
    note("metrics", metrics.write({name: set() for name in names} | shown))
    note("commands", commands.write(commands.commands(options.halo)))


if __name__ == "__main__":
    main()
