"""Requests of clients with the answers of a release, as text: the file's format is described in its head."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from answers.bodies import filler

HEAD = """\
# Requests of real clients, and what release {release} answered.
#
# Written by `tests/acceptance/answers/record.py`, which had the clients do their errands at a cluster of that release, kept each kind of
# request once, and sent those, in this order, to a new cluster of it. `cargo xtask acceptance --only released_answers` sends them to the
# program of today. Each block:
#
#   [NUMBER] CLIENT                    who asked so
#   METHOD SERVICE TARGET              followed by the headers that matter
#   body: 20 bytes                     `bodies.filler(20)`; anything else is the body itself
#   = STATUS                           the answer, followed by its headers
#   /ListBucketResult/Name: photos     a value of the document that it bears, JSON or XML, under its path
#
# {{new}} is a value that the cluster made up, {{12:/user/id}} the one that answer 12 gave first. {{s3}}, {{image}} and so on are the
# addresses of the services, {{token}} is a token of the administrator. Requests to S3, IAM, STS and EC2 are signed when they are sent; where that
# is not in the usual way, `signature` says how. Dates have zeros. Servers run on the simulated host of `released/host.py`.
"""
#: No header, but how a request is signed: `none`, `wrong`, `url SECONDS`, `region NAME`, `key NAME`, `as KEY SECRET`. Without it: with the
#: cluster's key.
SIGNATURE = "signature"


@dataclass(frozen=True)
class Request:
    """One request, with names (`lines.Names`) for what changes from run to run."""

    client: str
    service: str
    method: str
    target: str
    headers: dict[str, str]
    #: None: no body at all.
    body: str | None

    def text(self) -> str:
        lines = [self.client, f"{self.method} {self.service} {self.target}"]
        lines += [f"{name}: {value}" for name, value in self.headers.items()]
        lines += [f"body: {line}" for line in (self.body or "").split("\n") if self.body is not None]
        return "\n".join(lines)


@dataclass(frozen=True)
class Recorded:
    """A request, and the lines of its answer."""

    number: int
    request: Request
    answer: list[str]


def body_text(size: int) -> str:
    """What stands for a filler of this size."""
    return f"{size} bytes"


def body_bytes(text: str) -> bytes:
    size = re.fullmatch(r"(\d+) bytes", text)
    return filler(int(size[1])) if size else text.encode()


def write(release: str, recorded: Iterable[Recorded]) -> str:
    blocks = [HEAD.format(release=release)]
    blocks += ["\n".join((f"[{one.number}] {one.request.text()}", *one.answer, "")) for one in recorded]
    return "\n".join(blocks)


def read(text: str) -> list[Recorded]:
    blocks = [block.split("\n") for block in text.strip().split("\n\n") if not block.startswith("#")]
    return [read_block(lines) for lines in blocks]


def read_block(lines: list[str]) -> Recorded:
    number, client = lines[0].removeprefix("[").split("] ", 1)
    method, service, target = lines[1].split(" ", 2)
    answer = next(at for at, line in enumerate(lines) if line.startswith("= "))
    fields = [(line + " ").split(": ", 1) for line in lines[2:answer]]
    headers = {name: value.rstrip() for name, value in fields if name != "body"}
    body = [value.removesuffix(" ") for name, value in fields if name == "body"]
    request = Request(client, service, method, target, headers, "\n".join(body) if body else None)
    return Recorded(int(number), request, lines[answer:])
