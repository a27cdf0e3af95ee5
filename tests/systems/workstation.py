"""The operator's workstation, which follows the manual on one computer."""

import argparse
import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from computer import ADDRESS, BOOT_SECONDS_MAX, COMMAND_SECONDS_MAX, Computer
from kit import page, runner
from kit.cluster import own_environment

DOCS = Path(__file__).resolve().parents[2] / "docs"
# An emulated computer takes a whole core, so one is every computer of the manual, and keeps one copy.
ONE_COMPUTER = {
    "for host in a b c": "for host in a",
    "compute add d": "compute add a",
    "--example > hosts.toml": "--example | sed -e 's/^# copies = 3/copies = 1/' -e '/^name = \"b\"/,$d' | sed '$d' > hosts.toml",
    "until ssh root@$host halo admin node may-stop; do sleep 2; done": "",
}
RESTIC = f". cluster/clients/awsrc; RESTIC_PASSWORD=test restic --repo s3:https://{ADDRESS}:9000/restic --no-cache --cacert cluster/clients/ca.crt"


class Workstation(runner.World):
    def __init__(self, options: argparse.Namespace, folder: Path, shared: Path) -> None:
        super().__init__(options, folder)
        self.shared = shared
        self.computer: Computer | None = None
        programs = folder / "bin"
        programs.mkdir()
        (programs / "halo").symlink_to(self.halo)
        for program in ("ssh", "scp"):
            (programs / program).write_text(f'#!/bin/sh\nexec {shutil.which(program)} -F {folder}/ssh_config "$@"\n')
            (programs / program).chmod(0o755)
        self.environment = own_environment() | {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(folder)}

    def __enter__(self) -> "Workstation":
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        if self.computer:
            with contextlib.suppress(subprocess.TimeoutExpired):
                if failure:
                    self.computer.save_journal()
            self.computer.cut_power()

    def start_computer(self, release: str, file_system: str = "ext4") -> Computer:
        self.computer = Computer(self.folder, release, file_system)
        self.computer.power_on()
        self.computer.mount_disks()
        return self.computer

    def take_packages(self, folder: str = "packages") -> None:
        """They get the names that the manual uses."""
        for package in (self.shared / folder).iterdir():
            shutil.copyfile(package, self.folder / f"{package.name.split('_')[0]}.deb")

    def follow(self, manual: str, heading: str) -> str:
        """Runs the shell blocks of a section; returns what the last one printed."""
        section = re.split(rf"(?m)^#+ {re.escape(heading)}\n", (DOCS / manual).read_text())[1]
        scripts = [body for kind, body in page.FENCE.findall(re.split(r"(?m)^##+ ", section)[0]) if kind == "sh"]
        assert scripts, heading
        for script in scripts:
            for written, here in ONE_COMPUTER.items():
                script = script.replace(written, here)
            printed = self.shell(script)
        return printed

    def shell(self, script: str) -> str:
        words = [*page.SHELL, script]
        done = subprocess.run(words, cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=COMMAND_SECONDS_MAX)
        assert done.returncode == 0, f"{script}: exit code {done.returncode}: {done.stdout[-3000:]}{done.stderr[-3000:]}"
        return done.stdout.strip()

    def install_node(self) -> None:
        for heading in ("Install", "Plan and start", "The first object"):
            self.say(heading)
            self.follow("cluster.md", heading)

    def install_agent(self) -> None:
        self.say("Add a VM host")
        self.shell("scp halo-compute.deb root@a: && ssh root@a apt-get install -y ./halo-compute.deb")
        printed = self.follow("cluster.md", "Add a VM host")
        join = next(line for line in printed.splitlines() if "halo-agent join" in line)
        self.computer.run(f"{join} --bridge physnet1=br-ex")
        self.computer.wait("halo admin compute list | grep -w up", BOOT_SECONDS_MAX)
        self.environment |= self.variables("openrc")
        self.follow("networks.md", "External networks on a cluster")

    def variables(self, file: str) -> dict[str, str]:
        lines = self.shell(f". cluster/clients/{file}; env").splitlines()
        return dict(line.split("=", 1) for line in lines if line.startswith(("OS_", "AWS_")))

    def restic(self, words: str) -> str:
        return self.shell(f"{RESTIC} {words}")

    @contextlib.contextmanager
    def streamed_backup(self, name: str) -> Iterator[IO[bytes]]:
        """Backs up what is written to the stream. The smallest packs make restic upload most often."""
        words = [*page.SHELL, f"{RESTIC} backup --quiet --pack-size 4 --stdin --stdin-filename {name}"]
        with subprocess.Popen(words, cwd=self.folder, env=self.environment, stdin=subprocess.PIPE) as restic:
            assert restic.stdin
            try:
                yield restic.stdin
                restic.communicate(timeout=COMMAND_SECONDS_MAX)
            finally:
                restic.kill()
        assert restic.returncode == 0, f"restic backup: exit code {restic.returncode}"

    def back_up_and_restore(self) -> None:
        (self.folder / "files").mkdir(exist_ok=True)
        (self.folder / "files/data").write_bytes(os.urandom(1 << 20))
        self.restic("backup files")
        self.restic("restore latest --target restored")
        self.shell("diff -r files restored/files")
