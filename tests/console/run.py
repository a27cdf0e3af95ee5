#!/usr/bin/env python3
"""The web console in Chromium, against real clusters.

  run.py --halo PATH                        what every change is tested with
  run.py --halo PATH --full                 every case, in full size
  run.py --halo PATH --only uploads         one of them
  run.py --halo PATH --screenshots DIR      every page, with sample data
  run.py --halo PATH --pictures             the manual's pictures

A case is console/web/e2e/cases/NAME.test.ts, or NAME.full.test.ts if only --full runs it. As root, each case has its own
namespaces. Without root, tests with VMs are skipped.
"""

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))

from kit import apart, enclosure, runner, tiny_image
from kit.cluster import STOP_SECONDS_MAX, own_environment
from kit.results import skip_part

WEB = Path(__file__).resolve().parents[2] / "console" / "web"
VITEST = WEB / "node_modules" / "vitest" / "vitest.mjs"
FILES = {file.name.split(".")[0]: file for file in sorted((WEB / "e2e" / "cases").glob("*.test.ts"))}
SMALL = [name for name, file in FILES.items() if ".full." not in file.name]
#: The view of the tour that each of the manual's pictures shows.
PICTURES = {
    "cluster": "cluster-overview-filled-light-1440",
    "failed-disk": "cluster-overview-failed-disk-light-1440",
    "objects": "storage-objects-filled-light-1440",
    "uploads": "uploads-panel-filled-light-1440",
    "policy": "permissions-bucket-filled-light-1440",
    "quotas": "access-quotas-filled-light-1440",
    "statement": "billing-statement-filled-light-1440",
    "create-vm": "compute-create-vm-filled-light-1440",
    "vm": "compute-vm-filled-light-1440",
}


def main() -> int:
    if apart.entered():
        enclosed(Path(sys.argv[1]), sys.argv[2:])
    frame = runner.Runner("console", __doc__, list(FILES), SMALL)
    frame.flags.add_argument("--test", metavar="PATTERN", help="only the tests whose names match")
    frame.flags.add_argument("--bail", action="store_true", help="end a case at its first failed test")
    frame.flags.add_argument("--dist", type=runner.resolved, help="take /assets/ from this output of `vite build`, not from the program")
    frame.flags.add_argument("--image", type=Path, help="an existing tiny image; without it one is built")
    frame.flags.add_argument("--no-vms", action="store_true", help="skip what needs VMs")
    frame.flags.add_argument("--screenshots", type=runner.resolved, metavar="DIR", help="run only the tour, and save its screenshots here")
    frame.flags.add_argument("--area", action="append", default=[], help="only this file of e2e/tour, such as storage; may be repeated")
    frame.flags.add_argument("--variant", metavar="PATTERN", help="only the views of the tour whose names match, such as filled-light-1440")
    frame.flags.add_argument("--pictures", action="store_true", help="make the pictures in docs/images again; needs root for the VMs")
    options = frame.options()
    if options.dist and not (options.dist / "assets").is_dir():
        frame.flags.error(f"{options.dist} has no folder assets: run `npx vite build --outDir {options.dist}` in console/web")
    if options.screenshots or options.pictures:
        options.only, options.slow, options.timeout = ["tour"], [], runner.FULL_CASE_SECONDS_MAX
    chromium = shutil.which(os.environ.get("HALO_TEST_CHROMIUM", "chromium"))
    if not chromium:
        return frame.left_out(options, "Chromium is not installed (HALO_TEST_CHROMIUM names another program)")
    if not VITEST.exists():
        return frame.left_out(options, "the packages of console/web are missing (./dev test installs them)")
    with frame.folder(options) as folder:
        image = provide_image(options, folder)
        if options.pictures and not options.screenshots:
            options.screenshots, options.variant = folder / "pictures", "|".join(PICTURES.values())
        code = frame.run(options, folder, lambda name, own: case(options, name, own, chromium, image))
        for name, view in PICTURES.items() if options.pictures and code == 0 else ():
            shutil.copyfile(options.screenshots / f"{view}.png", WEB.parents[1] / f"docs/images/console-{name}.png")
        return code


def uses_vms(name: str) -> bool:
    return "canRunVms" in FILES[name].read_text()


def provide_image(options: argparse.Namespace, folder: Path) -> Path | None:
    """The guest image, if a case needs VMs and they can run here."""
    image = folder / "tiny.qcow2"
    wanted = not options.no_vms and any(map(uses_vms, options.only))
    possible = apart.possible() and options.halo.with_name("halo-agent").exists()
    return image if wanted and possible and tiny_image.provide(image, options.image) else None


def case(options: argparse.Namespace, name: str, own: Path, chromium: str, image: Path | None) -> runner.Figures:
    image = image if uses_vms(name) else None
    # e2e/harness/settings.ts reads these.
    settings = {key: getattr(options, key) for key in ("halo", "full", "dist", "screenshots", "area", "variant")}
    settings |= {"folder": own, "chromium": chromium, "image": image, "failures": (options.logs or WEB / "e2e" / "failures") / name}
    (own / "settings.json").write_text(json.dumps(settings, default=str))
    command = ["node", str(VITEST), "run", "--root", str(WEB / "e2e"), f"cases/{FILES[name].name}"]
    command += ["--reporter=verbose", "--reporter=json", f"--outputFile.json={own / 'report.json'}"]
    command += ["--testNamePattern", options.test] if options.test else []
    command += ["--bail=1"] if options.bail else []
    if apart.possible():
        code = (enclosure if image else apart).run([sys.executable, __file__, own, *command])
    else:
        code = unenclosed(options.halo, own, command)
    return outcome(own, code, filtered=bool(options.test))


def environment(own: Path) -> dict[str, str]:
    return own_environment() | {"HALO_TEST_SETTINGS": str(own / "settings.json"), "NO_COLOR": "1"}


def enclosed(own: Path, command: list[str]) -> None:
    """Prepares the namespaces that this process has just entered, and becomes the command."""
    if json.loads((own / "settings.json").read_text())["image"]:
        enclosure.Enclosure(own / "host")
        # Chromium aborts its requests whenever an interface gets an address, even a link-local one.
        with contextlib.suppress(FileNotFoundError):
            Path("/proc/sys/net/ipv6/conf/default/disable_ipv6").write_text("1")
    else:
        apart.close()
    # Standard output is the runner's, for --json.
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    os.execvpe(command[0], command, environment(own))


def unenclosed(halo: Path, own: Path, command: list[str]) -> int:
    """Runs the command, and stops what it leaves running."""
    with subprocess.Popen(command, env=environment(own), stdout=sys.stderr, start_new_session=True) as vitest:
        try:
            return vitest.wait()
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(vitest.pid, signal.SIGKILL)
            for data in own.glob("cluster-*"):
                subprocess.run([halo, "down", "--data", data], capture_output=True, timeout=STOP_SECONDS_MAX)


def outcome(own: Path, code: int, filtered: bool) -> runner.Figures:
    """Raises unless Vitest passed; returns the figures that the tests recorded."""
    report = own / "report.json"
    files = json.loads(report.read_text())["testResults"] if report.exists() else []
    tests = [test for file in files for test in file["assertionResults"]]
    failed = [test["title"] for test in tests if test["status"] == "failed"]
    assert code == 0, "; ".join(failed) or f"Vitest exited with {code}"
    skipped = [test["title"] for test in tests if test["status"] != "passed"]
    why = "it needs VMs or --full, or was not selected"
    if len(skipped) == len(tests):
        raise runner.Skipped(why)
    for title in [] if filtered else skipped:
        skip_part(title, why)
    figures = own / "figures.json"
    return json.loads(figures.read_text()) if figures.exists() else None


if __name__ == "__main__":
    sys.exit(main())
