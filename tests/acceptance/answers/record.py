#!/usr/bin/env python3
"""Has real clients do their errands at a cluster of a release, and writes down what they asked and what it answered.

  record.py --halo PATH-OF-THAT-RELEASE --release 0.3 --out ../released/0.3-answers.txt
"""

from __future__ import annotations

import argparse
import base64
import hashlib
import re
import sys
import tempfile
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

sys.path += map(str, Path(__file__).resolve().parents[1:3])

from answers import errands  # noqa: E402
from answers.bodies import filler  # noqa: E402
from answers.desk import Desk  # noqa: E402
from answers.exchanges import SIGNATURE, Recorded, Request, body_text, write  # noqa: E402
from answers.lines import Names, answer_lines  # noqa: E402
from answers.recorder import Exchange, Recording, recorder  # noqa: E402
from answers.replay import OF_AWS, SERVICES, VARIABLES, Replay, endpoints, prepared  # noqa: E402
from answers.signing import STREAMING  # noqa: E402
from kit.cluster import Cluster, variables  # noqa: E402

#: Made anew when the request is sent, or of no meaning to the answer.
UNRECORDED = {"accept-encoding", "authorization", "content-length", "host", "user-agent", "x-amz-date"}
#: How many names lead to an object: bucket and key; version, account, container and object.
NAMES = defaultdict(lambda: 9, s3=2, swift=4)
#: What is shorter was never a token.
TOKEN_BYTES_MIN = 60
REGION = "us-east-1"
OF_A_SIGNATURE = re.compile(r"Credential=([^/]+)/\d+/([^/]+)/")
OF_A_SIGNED_URL = re.compile(r"[?&]X-Amz-[^&]*")


def record(halo: Path, folder: Path) -> tuple[list[Exchange], dict[str, str]]:
    """All that the clients asked, and what stands for the values of this cluster."""
    with Cluster(halo, folder / "recorded", nodes=1) as cluster:
        with recorder(endpoints(cluster.info)) as recording, prepared(cluster.info):
            (folder / "desk").mkdir()
            desk = Desk(recording, cluster.info, folder / "desk")
            for errand in errands.ALL:
                errand(desk)
            return recording.exchanges, known(recording, desk)


def known(recording: Recording, desk: Desk) -> dict[str, str]:
    secrets = {"password": desk.keystone["password"], "access_key": desk.s3["access_key"], "secret_key": desk.s3["secret_key"]}
    return {**recording.shown, **secrets}


def chosen(exchanges: Sequence[Exchange]) -> list[Exchange]:
    """Each kind of request once, and what those build on."""
    kinds: dict[tuple[object, ...], int] = {}
    for at, exchange in enumerate(exchanges):
        if exchange.is_kept or exchange.service != "ec2":
            kinds.setdefault(kind(exchange), at)
    made = made_up(exchanges)
    kept: set[int] = set()
    wanted = set(kinds.values())
    while wanted:
        kept |= wanted
        for exchange, at in [(exchanges[at], at) for at in wanted]:
            text = as_request(exchange, Names({})).text()
            wanted |= {maker for value, maker in made.items() if value in text}
            wanted |= {before for before in range(at) if changes(exchanges[before], exchange)}
        wanted -= kept
    return [exchanges[at] for at in sorted(kept)]


def made_up(exchanges: Sequence[Exchange]) -> dict[str, int]:
    """Each value that the cluster made up, and which exchange showed it first."""
    made: dict[str, int] = {}
    for at, exchange in enumerate(exchanges):
        names = Names({})
        answer_lines(at, exchange.method, exchange.target, exchange.status, exchange.answer_headers, exchange.answer, names)
        for value in names.values.values():
            made.setdefault(value, at)
    return made


def kind(exchange: Exchange) -> tuple[object, ...]:
    """Of requests with the same kind one is enough."""
    parts = urlsplit(exchange.target)
    if exchange.is_kept:
        return (id(exchange),)
    if exchange.service in SERVICES:
        return kind_of_a_service(exchange)
    path = re.sub(r"[0-9a-f]{32}", "ID", parts.path)
    if exchange.service != "keystone":
        path = "/".join("NAME" if part else "" for part in path.split("/", NAMES[exchange.service]))
    words = sorted(name for name, _ in parse_qsl(parts.query, keep_blank_values=True))
    sent = as_request(exchange, Names({})).headers
    headers = sorted(name for name in sent if not name.startswith("x-amz-checksum"))
    headers += [re.sub(r"\d+", "N", sent.get("range", "")), sent.get(SIGNATURE, "")]
    told = [value for name, value in exchange.answer_headers if name.lower() == "content-type"]
    code = re.findall(rb"<Code>(\w+)", exchange.answer)
    return exchange.service, exchange.method, path, *words, *headers, exchange.status, *told, *code


def kind_of_a_service(exchange: Exchange) -> tuple[object, ...]:
    """Every change is kept, since later responses show it; a read once for each microversion and each state that it shows."""
    if exchange.method != "GET":
        return (id(exchange),)
    target = re.sub(r"[0-9a-f-]{32,36}", "ID", exchange.target)
    target = re.sub(r"name=\w+|(?<=/v2/images/)[a-z]+$|(?<=/v2.1/servers/)(?!detail)[a-z]+$", "NAME", target)
    headers = sorted(value for name, value in exchange.headers if name.lower().endswith(("api-version", "range", "accept")))
    states = sorted(set(re.findall(rb'"status": ?"(\w+)"', exchange.answer)))
    return exchange.service, target, *headers, exchange.status, *states


def places(exchange: Exchange) -> set[str]:
    """The object that a request is about, the one that it copies, and their buckets."""
    sources = [value for name, value in exchange.headers if name.lower() == "x-amz-copy-source"]
    found = set()
    for path in (urlsplit(exchange.target).path, *sources):
        names = path.strip("/").split("/", NAMES[exchange.service] - 1)
        found |= {"/".join(names), "/".join(names[:-1])}
    return found


def changes(before: Exchange, exchange: Exchange) -> bool:
    """Whether a request left something else where a later one looks."""
    if before.service not in ("s3", "swift") or before.method in ("GET", "HEAD") or before.status >= 300:
        return False
    path = urlsplit(before.target).path.strip("/")
    # An import names its source in a bucket.
    if exchange.service in SERVICES:
        return f"s3://{path}".encode() in exchange.body
    emptied = exchange.method == "DELETE" and path.startswith(urlsplit(exchange.target).path.strip("/") + "/")
    # A manifest names its segments without the account.
    named = exchange.service == "swift" and path.split("/", 2)[-1].encode() in exchange.body
    return emptied or named or path in places(exchange)


def as_request(exchange: Exchange, names: Names) -> Request:
    """What is written down of it."""
    headers = {}
    for name, value in ((name.lower(), value) for name, value in exchange.headers):
        if name not in UNRECORDED and not name.startswith("amz-sdk-") and (name, value) != ("accept", "*/*"):
            headers[name] = "{token}" if name == "x-auth-token" and len(value) >= TOKEN_BYTES_MIN else value
    if headers.get("x-amz-content-sha256") != STREAMING:
        headers.pop("x-amz-content-sha256", None)
    if exchange.service in OF_AWS and (signature := signature_of(exchange, names)):
        headers[SIGNATURE] = signature
    target = OF_A_SIGNED_URL.sub("", exchange.target)
    body, headers = body_of(exchange, headers)
    hidden = {name: names.hide_values(value) for name, value in headers.items()}
    body = body and names.hide_values(body)
    return Request(exchange.client, exchange.service, exchange.method, names.hide_values(target), hidden, body)


def signature_of(exchange: Exchange, names: Names) -> str:
    """How the request was signed, if not in a header, with the cluster's key and for its region."""
    if "X-Amz-Signature=" in exchange.target:
        return "url 600"
    words = OF_A_SIGNATURE.search(" ".join(value for name, value in exchange.headers if name.lower() == "authorization"))
    if words is None:
        return "none"
    for name, value in names.values.items():
        # IAM or STS has issued it.
        if value == words[1] and name.endswith("/AccessKeyId"):
            return f"as {{{name}}} {{{name.removesuffix('AccessKeyId')}SecretAccessKey}}"
    if b"<Code>InvalidAccessKeyId<" in exchange.answer:
        return f"key {words[1]}"
    if b"<Code>SignatureDoesNotMatch<" in exchange.answer:
        return "wrong"
    return "" if words[2] == REGION else f"region {words[2]}"


def body_of(exchange: Exchange, headers: dict[str, str]) -> tuple[str | None, dict[str, str]]:
    """Documents as they are; for all else stands a filler of the same length."""
    body = exchange.body
    if not body:
        return None, headers
    if headers.get("x-amz-content-sha256") == STREAMING:
        size = int(headers["x-amz-decoded-content-length"])
    elif is_document(exchange):
        return body.decode(), headers
    else:
        size = len(body)
    kept = filler(size)
    if kept != body:
        digest = hashlib.md5(kept, usedforsecurity=False)
        made = {"content-md5": base64.b64encode(digest.digest()).decode(), "etag": digest.hexdigest()}
        headers = {name: made.get(name, value) for name, value in headers.items()}
    return body_text(size), headers


def is_document(exchange: Exchange) -> bool:
    """Whether the cluster reads the body, and does not only keep it."""
    if exchange.service == "s3":
        return exchange.body.startswith((b"<", b"{"))
    if exchange.service in SERVICES:
        return exchange.body.startswith((b"{", b"["))
    return exchange.service != "swift" or "multipart-manifest=put" in exchange.target or "bulk-delete" in exchange.target


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--halo", required=True, type=Path, help="the executable of the release")
    parser.add_argument("--release", required=True, help="its name")
    parser.add_argument("--out", required=True, type=Path, help="the file to write")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="halo-record-") as scratch, variables(VARIABLES):
        folder, halo = Path(scratch), options.halo.resolve()
        exchanges, here = record(halo, folder)
        names, requests = Names(here), []
        for number, exchange in enumerate(chosen(exchanges), 1):
            requests.append(Recorded(number, as_request(exchange, names), [f"= {exchange.status}"]))
            answer_lines(number, exchange.method, exchange.target, exchange.status, exchange.answer_headers, exchange.answer, names)
        with Cluster(halo, folder / "asked", nodes=1) as cluster:
            answered = Replay(cluster.info).answers(requests)
    for before, after in zip(requests, answered, strict=True):
        if before.answer[0] != after.answer[0]:
            print(f"[{before.number}] {before.request.text()}\n  was answered {before.answer[0]}, now {after.answer}")
    # s3cmd sends the names of a file's owner and group.
    options.out.write_text(re.sub(r"/([gu]name):[^/\n]+", r"/\1:user", write(options.release, answered)))
    print(f"{len(answered)} of {len(exchanges)} requests are in {options.out}")


if __name__ == "__main__":
    main()
