"""The frame of a runner: its flags, the way through its cases, and what is said and left of them.

A case is a function that returns its figures and raises when something is wrong. `module` finds it in the runner's folder `cases`.
"""

from __future__ import annotations

import argparse
import contextlib
import datetime
import importlib
import json
import os
import platform
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, TypeVar

from kit import timeout
from kit.cluster import Cluster
from kit.results import passed, record

#: How long a case of `./dev test` may take, and any other. They only end a case that hangs: suites run side by side, which slows
#: each of them down.
CASE_SECONDS_MAX = 900
FULL_CASE_SECONDS_MAX = 3600
T = TypeVar("T")
#: What a case has measured, by its name; None is nothing.
Figures = dict[str, Any] | None
#: Runs the case of this name, with a folder of its own.
Case = Callable[[str, Path], Figures]


class Skipped(Exception):
    """The case cannot run here; says why."""


class Runner:
    """One `run.py`."""

    def __init__(self, name: str, page: str | None, cases: Sequence[str], small: Sequence[str], by_name: Sequence[str] = ()) -> None:
        """`small` are the cases that every change is tested with. `by_name` are further ones, which only `--only` selects."""
        self.name, self.cases, self.small = name, cases, small
        self.flags = argparse.ArgumentParser(description=page, formatter_class=argparse.RawDescriptionHelpFormatter)
        self.flags.add_argument("--halo", required=True, type=resolved, help="the halo executable")
        size = self.flags.add_mutually_exclusive_group()
        size.add_argument("--small", dest="full", action="store_false", help="what every change is tested with (the default)")
        size.add_argument("--all", action="store_true", help="every case, in its small size")
        size.add_argument("--full", dest="full", action="store_true", help="every case, in full size")
        self.flags.set_defaults(full=False)
        self.flags.add_argument("--only", action="append", choices=(*cases, *by_name), help="only this case; may be repeated")
        self.flags.add_argument("--without", action="append", choices=cases, default=[], metavar="CASE", help="not this case; may be repeated")
        self.flags.add_argument("--report", type=Path, help="write the results as Markdown to this file")
        self.flags.add_argument("--json", action="store_true", help="print the results as JSON")
        self.flags.add_argument("--logs", type=resolved, help="folder that keeps the servers' logs of a failed case")
        self.flags.add_argument("--timeout", type=float, metavar="SECONDS", help="how long a case may take")
        self.flags.add_argument("--results", type=resolved, help=argparse.SUPPRESS)
        self.flags.add_argument("--work", help="folder for data, removed at the end (default: a temporary one)")

    def options(self) -> argparse.Namespace:
        """What the command line says; `only` are the cases to run."""
        # The clients installed for the tests lie beside their Python, and come before others of the system.
        os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        # As for Ctrl-C, the cases stop their clusters.
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.default_int_handler)
        options = self.flags.parse_args()
        every = options.full or options.all
        options.slow = [] if options.only or every else [name for name in self.cases if name not in self.small]
        done = {*options.without, *passed(options.results)}
        options.only = [name for name in options.only or (self.cases if every else self.small) if name not in done]
        return options

    def left_out(self, options: argparse.Namespace, why: str) -> int:
        """Says which cases cannot run here, and why; they fail only with HALO_TEST_STRICT."""
        print(f"{self.name}: left out, since {why}: {', '.join(options.only)}")
        strict = "HALO_TEST_STRICT" in os.environ
        for name in (*options.only, *options.slow):
            record(options.results, name, "failed" if strict else "skipped", why)
        return int(strict)

    @contextlib.contextmanager
    def folder(self, options: argparse.Namespace) -> Iterator[Path]:
        """A folder for data, gone at the end."""
        with tempfile.TemporaryDirectory(prefix=f"halo-{self.name}-", dir=options.work, ignore_cleanup_errors=True) as folder:
            yield Path(folder)

    def run(self, options: argparse.Namespace, folder: Path, case: Case, clear: Callable[[], None] = lambda: None) -> int:
        """Runs the cases and says how they ended; returns the exit code. `folder` is everybody's; `clear` is called after a failure."""
        for name in options.slow:
            record(options.results, name, "skipped", "only with --full")
        for name in options.only:
            record(options.results, name, "failed", "the runner exited before this case ended")
        results = {}
        for name in options.only:
            print(f"{self.name}: {name} …", file=sys.stderr, flush=True)
            with tempfile.TemporaryDirectory(prefix=f"{name}-", dir=folder, ignore_cleanup_errors=True) as own:
                seconds = CASE_SECONDS_MAX if name in self.small and not options.full else FULL_CASE_SECONDS_MAX
                results[name] = result = one(case, name, Path(own), options.timeout or seconds)
                end, _, why = outcome(result).partition(": ")
                record(options.results, name, end.lower(), None if end == "passed" else why)
                if result["error"]:
                    if options.logs:
                        save_logs(folder, options.logs / name)
                    clear()
            print(f"{self.name}: {name}: {outcome(result)} in {result['seconds']} s", file=sys.stderr, flush=True)
        print(json.dumps(results, indent=2, ensure_ascii=False) if options.json else render(results))
        if options.report:
            options.report.write_text(self.markdown(options, results))
        ends = [outcome(result).split(":")[0] for result in results.values()]
        # With a file of results, `cargo xtask` prints the only line of counts.
        if not options.results:
            print(", ".join(f"{ends.count(end)} {end.lower()}" for end in ("passed", "FAILED", "skipped")), file=sys.stderr)
        if "FAILED" not in ends:
            return 0
        timeout.bound_exit(options.timeout)
        return 1

    def markdown(self, options: argparse.Namespace, results: dict[str, dict[str, Any]]) -> str:
        """The results as Markdown."""
        size = " --full" if options.full else ""
        when = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%d %H:%M UTC")
        memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") >> 30
        machine = f"{os.cpu_count()} cores, {memory} GiB of memory, {platform.system()} {platform.release()}, {platform.machine()}"
        return (
            f"# {self.name.capitalize()}: the last run\n\n"
            f"Command: `cargo xtask {self.name}{size}`. When: {when}. Machine: {machine}.\n\n"
            f"```text\n{render(results)}\n```\n"
        )


class World:
    """What a case is given: the sizes and a folder."""

    def __init__(self, options: argparse.Namespace, folder: Path) -> None:
        self.options, self.folder = options, folder
        self.halo: Path = options.halo
        self.full: bool = options.full

    def pick(self, small: T, full: T) -> T:
        return full if self.full else small

    def say(self, line: str) -> None:
        """Progress, for whoever watches."""
        print(f"    {line}", file=sys.stderr, flush=True)


class OwnClusters(World):
    """The world of cases that start clusters of their own."""

    def data(self, name: str) -> Path:
        return self.folder / f"cluster-{name}"

    @contextlib.contextmanager
    def cluster(self, name: str, halo: Path | None = None, **more: Any) -> Iterator[Cluster]:
        """A cluster that is stopped at the end, whatever happens, and whose data are gone then."""
        data = self.data(name)
        cluster = Cluster(halo or self.halo, data, **more)
        try:
            cluster.up()
            yield cluster
        except BaseException:
            with contextlib.suppress(Exception):
                cluster.down()
            raise
        cluster.down()
        shutil.rmtree(data, ignore_errors=True)


def module(name: str) -> Callable[[Any], Figures]:
    """The case in a module of its own."""
    return importlib.import_module(f"cases.{name}").run


def resolved(path: str) -> Path:
    return Path(path).resolve()


def one(case: Case, name: str, own: Path, seconds: float) -> dict[str, Any]:
    """Runs a case; returns its seconds, its error if it failed, and its figures."""
    begun = time.monotonic()
    figures, error = None, None
    try:
        with timeout.limit(seconds):
            figures = case(name, own)
    except Skipped as why:
        if "HALO_TEST_STRICT" in os.environ:
            error = f"it cannot run: {why}"
        else:
            figures = {"skipped": str(why)}
    except (Exception, timeout.TimedOut) as problem:  # a case may fail in any way, and the others still run
        traceback.print_exc()
        # An assertion may have no words.
        error = str(problem) or repr(problem)
    return {"seconds": round(time.monotonic() - begun, 1), "error": error, **(figures or {})}


def save_logs(folder: Path, to: Path) -> None:
    """Keeps what the processes of a failed case have logged."""
    for log in folder.rglob("*.log"):
        # RocksDB's own are numbered.
        if not log.stem.isdigit():
            kept = to / log.relative_to(folder)
            kept.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(log, kept)


def outcome(result: dict[str, Any]) -> str:
    if result["error"]:
        return f"FAILED: {result['error']}"
    return f"skipped: {result['skipped']}" if "skipped" in result else "passed"


def render(results: dict[str, dict[str, Any]]) -> str:
    """Results for people."""
    lines = []
    for name, result in results.items():
        lines.append(f"{name}: {outcome(result)} ({result['seconds']} s)")
        lines += [f"    {label}: {value}" for label, value in result.items() if label not in ("seconds", "error", "skipped")]
    return "\n".join(lines)
