"""The command blocks of a page, run as they stand.

A block of `sh` is one script: every command of it must succeed. A block of `text` behind it shows lines that the script must have
printed; … in them stands for anything. A block of `toml` or `yaml` shows settings, and is not run.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

BLOCK_SECONDS_MAX = 400
FENCE = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
SHELL = ("bash", "-eu", "-c")


@dataclass
class Block:
    """A script, with the lines it must print."""

    line: int
    heading: str
    script: str
    shown: list[str] = field(default_factory=list)


def blocks(page: str) -> list[Block]:
    """The scripts of a page, each with its line and the nearest heading."""
    found: list[Block] = []
    for match in FENCE.finditer(page):
        kind, body = match.groups()
        before = page[: match.start()]
        if kind == "sh":
            headings = re.findall(r"^#+ (.*)$", before, re.MULTILINE)
            found.append(Block(before.count("\n") + 2, headings[-1], body))
        elif kind == "text":
            found[-1].shown += [line for line in body.splitlines() if line.strip()]
        elif kind not in ("toml", "yaml"):
            raise ValueError(f"a fence of kind `{kind}`: commands are `sh`, what they print is `text`, settings are `toml`")
    return found


def sections(page: str) -> dict[str, list[Block]]:
    """The scripts below each heading."""
    found: dict[str, list[Block]] = {}
    for block in blocks(page):
        found.setdefault(block.heading, []).append(block)
    return found


def missing(shown: Sequence[str], printed: str) -> list[str]:
    """Shown lines that were not printed."""
    lines = [line.strip() for line in printed.splitlines()]

    def matches(line: str) -> bool:
        pattern = ".*".join(re.escape(part) for part in line.strip().split("…"))
        return any(re.fullmatch(pattern, printed) for printed in lines)

    return [line for line in shown if not matches(line)]


def run(block: Block, folder: Path, environment: Mapping[str, str], shell: Sequence[str] = SHELL) -> tuple[str | None, str]:
    """Runs a block; returns what is wrong with it, and what it printed. Output goes through a file: what a block starts may go on."""
    output = folder / "block.output"
    with output.open("w") as to:
        process = subprocess.Popen([*shell, block.script], cwd=folder, env=environment, stdout=to, stderr=to, start_new_session=True)
        try:
            code = process.wait(BLOCK_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            return f"not done after {BLOCK_SECONDS_MAX} s", output.read_text()
        except BaseException:
            os.killpg(process.pid, signal.SIGKILL)
            raise
    printed = output.read_text()
    if code != 0:
        return f"exit code {code}", printed
    absent = missing(block.shown, printed)
    return (f"did not print: {absent}" if absent else None), printed


def run_all(
    page: Path, found: Sequence[Block], folder: Path, environment: Mapping[str, str], shell: Sequence[str] = SHELL
) -> tuple[str | None, str]:
    """Runs blocks of a page in their order and says how long each took; returns what is wrong with the first one that fails, and what
    the last one printed."""
    printed = ""
    for number, block in enumerate(found, 1):
        begun = time.monotonic()
        problem, printed = run(block, folder, environment, shell)
        print(f"{number:2}/{len(found)}  {time.monotonic() - begun:6.1f} s  {block.heading}, line {block.line}", flush=True)
        if problem:
            return f"{page.name}, line {block.line}: {problem}\n{block.script}\n{printed[-6000:]}", printed
    return None, printed
