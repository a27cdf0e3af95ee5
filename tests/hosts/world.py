"""What a case is given: an operator's computer, machines with addresses of their own, and the pages that say what to do with them."""

from __future__ import annotations

import argparse
import shutil
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

import machines
from clustered import ClusterOfMachines
from kit import apart, packages, page, runner
from kit.system import PATH, ROOT, System, without_halo
from machines import Machine, Operator

PAGE = Path(__file__).resolve().parents[2] / "docs" / "cluster.md"
PAGES = (PAGE, PAGE.with_name("cluster-changes.md"), PAGE.with_name("upgrades.md"))
RECOVERY_PAGE = PAGE.with_name("disaster-recovery.md")
#: What the page calls it.
PACKAGE = "halo.deb"


class World(runner.World):
    """The systems of one case after the other; those of one are gone before the next begins."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        super().__init__(options, folder)
        apart.close()
        self.package: Path = options.package or packages.make(options.halo, folder / "packages")["halo"]
        apart.empty_run()
        machines.cable()
        self.bare = without_halo()
        # The copy shows this computer's own files, which may include one of that name.
        self.bare.must("rm", "-rf", machines.PLAN)
        #: With the package, for cases that begin later than that.
        self.installed = System("installed", self.bare)
        self.installed.install(self.package)
        self.sections: dict[str, list[page.Block]] = {}
        self.page_of: dict[str, Path] = {}
        for file in PAGES:
            for heading, blocks in page.sections(file.read_text()).items():
                assert heading not in self.sections, f"two pages have commands under {heading}"
                self.sections[heading], self.page_of[heading] = blocks, file
        self.machines: dict[str, Machine] = {}
        self.operator: Operator

    def bring(self, package: Path) -> None:
        """Puts a package where the operator works."""
        shutil.copyfile(package, self.operator.path(machines.PLAN / PACKAGE))

    def begin(self, own: Path) -> None:
        """A case begins, with a folder of its own."""
        self.own = own
        self.operator = Operator(self.installed)

    def end(self) -> None:
        """Nothing is left of the case."""
        for machine in self.machines.values():
            machine.remove()
        self.machines.clear()
        self.operator.remove()

    def add(self, *names: str, bare: bool = False, disks: int = 2) -> list[Machine]:
        """New machines with power. Bare ones have no package yet."""
        below = self.bare if bare else self.installed
        added = []
        for name in names:
            # `a` has 10.0.0.1.
            address = f"{machines.NETWORK}{ord(name[0]) - ord('a') + 1}"
            self.machines[name] = machine = Machine(name, address, self.own / f"{name}.log", disks, below)
            added.append(machine)
        self.name_all()
        for machine in added:
            machine.on()
        return added

    def found(self, *names: str, settings: str = "") -> list[Machine]:
        """A cluster that runs, and has an administrator. `settings` stand above all others in `hosts.toml`."""
        added = self.add(*names)
        example, *others = self.sections["Plan and start"]
        self.type_in([example])
        hosts = self.operator.path(machines.PLAN / "hosts.toml")
        hosts.write_text(settings + hosts.read_text())
        self.type_in(others)
        return added

    def replace(self, name: str, bare: bool = True) -> Machine:
        """Another computer, with empty disks, under the name and address of one that is gone."""
        self.machines.pop(name).remove()
        return self.add(name, bare=bare)[0]

    def name_all(self) -> None:
        """Everybody finds the machines by their names."""
        addresses = {name: machine.address for name, machine in self.machines.items()}
        machines.name_all(addresses, [self.operator, *self.machines.values()], self.folder / "hosts")

    def follow(self, *headings: str) -> str:
        """Runs the commands of these sections of the pages, as the operator would; returns what the last block printed."""
        printed = ""
        for heading in headings:
            printed = self.type_in(self.sections[heading], self.page_of[heading])
        return printed

    def recover(self, *headings: str, names: Sequence[str] = "abc", of: Path = RECOVERY_PAGE) -> None:
        """Runs sections of the page on disaster recovery, or of another, for a cluster of these machines."""
        sections = page.sections(of.read_text().replace("in a b c;", f"in {' '.join(names)};"))
        for heading in headings:
            self.type_in(sections[heading], of)

    def repeat(self, heading: str) -> None:
        """Runs the commands of a section that were run before, all or some: they may print something else."""
        self.type_in([replace(block, shown=[]) for block in self.sections[heading]], self.page_of[heading])

    def paste(self, heading: str) -> str:
        """Follows a section that ends with `halo cluster plan`, and then the commands which that has printed. Returns those."""
        return self.go_on(heading, self.follow(heading))

    def go_on(self, what: str, printed: str) -> str:
        """Runs the commands that `halo cluster plan` has printed; returns them."""
        lines = printed.splitlines()
        first = next((number for number, line in enumerate(lines) if line.startswith("# ")), len(lines))
        last = next((number for number, line in enumerate(lines) if number > first and not line.strip()), len(lines))
        steps = "\n".join(lines[first:last])
        assert steps, f"nothing is left to do after {what}: {lines}"
        self.type_in([page.Block(0, f"{what}, as printed", steps)])
        return steps

    def type_in(self, blocks: Sequence[page.Block], of: Path = PAGE) -> str:
        environment = {**ROOT, "PATH": f"{Path(sys.executable).parent}:{PATH}"}
        problem, printed = page.run_all(of, blocks, self.own, environment, [*self.operator.inside(), *page.SHELL])
        assert problem is None, problem
        return printed

    def cluster(self, names: Sequence[str] = ()) -> ClusterOfMachines:
        """The cluster as its clients and its operator see it."""
        return ClusterOfMachines(self.operator.path(machines.PLAN / "cluster" / "clients"), [self.machines[name] for name in names or self.machines])
