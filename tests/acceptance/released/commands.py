"""The command line of a program, as its help tells it: commands, options, arguments, variables, defaults.

A file of it has a line for each command, and below that one for each option that its group does not have:

    halo ring FILE rebalance
        -s --seed VALUE
        usage: [OPTIONS]
"""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

PROGRAMS = ("halo", "ring-builder", "halo-agent")
#: Commands of `halo ring` for a running cluster; all others of it come behind a file's name.
LIVE = ("apply", "status", "pause", "resume", "throttle", "abort")
#: Names under which options were taken before, and which no help tells.
FORMER = {"--replication-ip": "--replication_ip", "--replication-port": "--replication_port", "--device": "--name", "--dry-run": "--dry_run"}
OPTION = re.compile(r"^ +(?:(-\w), )?(--[\w-]+)?( \[?<[^>]+>\]?(?:\.\.\.)?)?")
NOTE = re.compile(r"\[(env|default|possible values): ([^\]]*)\]")

#: By command, what is true of it.
Commands = dict[str, set[str]]


def commands(halo: Path) -> Commands:
    """All that `halo` and the programs beside it take."""
    found: Commands = {}
    with ThreadPoolExecutor(2) as pool:
        for name, program in zip(PROGRAMS, (halo, *map(halo.with_name, PROGRAMS[1:]))):
            if program.exists():
                paths = list(walk(program, ()))
                found |= zip((" ".join((name, *words)) for words in paths), pool.map(partial(facts, program), paths))
    return found


def walk(halo: Path, words: Sequence[str]) -> Iterator[tuple[str, ...]]:
    yield tuple(words)
    takes_file = words == ("ring",) or (not words and halo.name == "ring-builder")
    for name in re.findall(r"^  ([a-z][\w-]*)", section(told(halo, words), "Commands"), re.MULTILINE):
        if name != "help":
            yield from walk(halo, (*words, *(["FILE"] if takes_file else []), name))
    if words == ("ring",):
        yield from (("ring", name) for name in LIVE)


def told(halo: Path, words: Sequence[str]) -> str:
    """The short help of a command; variables that are set would stand in it."""
    done = subprocess.run([halo, *words, "-h"], capture_output=True, text=True, env={"PATH": os.defpath})
    return done.stdout if done.returncode == 0 else ""


def section(text: str, title: str) -> str:
    found = re.search(rf"^{title}:\n(.*?)(?=^\S|\Z)", text, re.MULTILINE | re.DOTALL)
    return found[1] if found else ""


def facts(halo: Path, words: Sequence[str]) -> set[str]:
    """One for each option, and what the usage demands."""
    text = told(halo, words)
    usage = re.search(r"^Usage: \S+(.*)", text, re.MULTILINE)
    demanded = [word for word in (usage[1] if usage else "").split() if word not in words and (word != "<FILE>" or "FILE" not in words)]
    found = {f"usage: {' '.join(demanded)}"}
    if len(words) > 1 and "_" in words[-1] and told(halo, (*words[:-1], words[-1].replace("_", "-"))):
        found.add(f"also {words[-1].replace('_', '-')}")
    # An item goes on in lines that are indented further.
    for item in re.split(r"\n(?= {2,6}-)", section(text, "Options").rstrip()):
        short, name, value = (part or "" for part in OPTION.match(item).groups())  # type: ignore[union-attr]
        value = " VALUE" if value else ""
        found.add(f"{short} {name}{value}{notes(item)}".strip())
        former = FORMER.get(name)
        if former and told(halo, (*words, former, *(["1"] if value else []))):
            found.add(f"{former}{value}")
    arguments = re.split(r"\n(?= {2}[\[<])", section(text, "Arguments").rstrip())
    found |= {f"argument {place}{notes(item)}" for place, item in enumerate(arguments, 1) if notes(item)}
    return found


def notes(item: str) -> str:
    """What stands in brackets behind an option."""
    found = ((kind.split()[0], " ".join(value.split()).rstrip("=")) for kind, value in NOTE.findall(" ".join(item.split())))
    return "".join(f"; {kind} {value}" for kind, value in found)


def inherited(found: Commands, name: str) -> set[str]:
    """What a command shares with the group that it is in."""
    groups = [group for group in found if group not in PROGRAMS and name.startswith(f"{group} ")]
    return {fact for group in groups for fact in found[group] if not fact.startswith("usage: ")}


def write(found: Commands) -> str:
    own = {name: sorted(found[name] - inherited(found, name)) for name in found}
    return "".join("\n    ".join([name, *facts]) + "\n" for name, facts in own.items())


def read(text: str) -> Commands:
    found: Commands = {}
    for line in text.splitlines():
        if line.startswith("    "):
            found[name].add(line.strip())
        elif line and not line.startswith("#"):
            found[name := line] = set()
    return {name: facts | inherited(found, name) for name, facts in found.items()}


def lost(before: Commands, now: Commands) -> list[str]:
    """What was taken before and is not now, or means something else."""
    complaints = []
    for command, facts in before.items():
        if command not in now:
            complaints.append(f"{command} is gone")
            continue
        known = [parts(fact) for fact in now[command]]
        complaints += [f"{command}: {fact}" for fact in sorted(facts) if not any(holds(parts(fact), other) for other in known)]
    return complaints


def parts(fact: str) -> tuple[str, dict[str, str]]:
    """An option's names, and its notes by kind."""
    names, *more = fact.split("; ")
    return names, dict(note.split(" ", 1) if " " in note else (note, "") for note in more)


def holds(before: tuple[str, dict[str, str]], now: tuple[str, dict[str, str]]) -> bool:
    if before[0].startswith("usage: "):
        return now[0].startswith("usage: ") and takes(before[0].split()[1:], now[0].split()[1:])
    choices = [set(notes.get("possible", "").split(", ")) for _, notes in (before, now)]
    variables, defaults = ([notes.get(kind) for _, notes in (before, now)] for kind in ("env", "default"))
    return (
        before[0] == now[0]
        and variables[0] in (None, variables[1])
        # One that depends on where the command runs is not told.
        and defaults[1] in (None, defaults[0])
        and (choices[0] <= choices[1] or choices[1] == {""})
    )


def takes(before: list[str], now: list[str]) -> bool:
    """Whether a command line that was whole before still is: no new word is demanded, and arguments stand in their places."""
    # The value of a demanded option is no argument, so the option may become optional.
    before, now = (re.sub(r"(--\S+) <\S+", r"\1", " ".join(words)).split() for words in (before, now))
    forms = [[re.sub(r"[^<>\[\].]", "", word) for word in words if word[0] in "<[" and word != "[OPTIONS]"] for words in (before, now)]
    flags = [{word for word in words if word.startswith("--")} for words in (before, now)]
    may_grow = all(form.startswith("[") for form in forms[1][len(forms[0]) :])
    # One that was demanded may be left out now, or be given more than once.
    same = all(old == new or (old == "<>" and new in ("[]", "<>...")) for old, new in zip(*forms))
    return len(forms[1]) >= len(forms[0]) and may_grow and same and flags[1] <= flags[0]
