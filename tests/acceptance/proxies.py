"""nginx, HAProxy and Caddy in front of a cluster, each with its configuration from the manual."""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import shutil
import ssl
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from kit.cluster import Cluster, free_ports
from kit.page import FENCE
from kit.results import skip_part
from kit.runner import Skipped
from kit.waiting import wait_for

PAGE = Path(__file__).resolve().parents[2] / "docs" / "reverse-proxy.md"
SECONDS_MAX = 60
#: The proxies connect from 127.0.0.1; a client that wants to be told apart connects from here.
CLIENT = "127.0.0.2"
#: What stands around the manual's block, in place of the distribution's main file, and the command.
FRAMES = {
    "nginx": (
        "daemon off; pid nginx.pid; events {}\nhttp { access_log off; gzip on;\n"
        + "".join(f"{kind}_temp_path {kind};\n" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        + "BLOCK}\n",
        ("nginx", "-e", "stderr", "-p", ".", "-c", "config"),
    ),
    "haproxy": ("BLOCK", ("haproxy", "-db", "-f", "config")),
    "caddy": (
        "{\nadmin off\nauto_https off\nocsp_stapling off\ndefault_bind 127.0.0.1\n}\nBLOCK",
        ("caddy", "run", "--adapter", "caddyfile", "--config", "config"),
    ),
}


def installed() -> list[str]:
    """The proxies that can be tested here."""
    found = [name for name in FRAMES if shutil.which(name)]
    if not found:
        raise Skipped("no reverse proxy is installed; ./dev test --full unpacks them")
    for name in FRAMES.keys() - found:
        skip_part(name, "not installed")
    return found


def block(kind: str) -> str:
    """The manual's only block of this kind."""
    (found,) = [body for fence, body in FENCE.findall(PAGE.read_text()) if fence == kind]
    return found


def certify(folder: Path) -> Path:
    """Makes the files that the manual names; returns the certificate."""
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=localhost"
    command += " -addext subjectAltName=DNS:localhost -keyout key.pem -out chain.pem"
    subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
    (folder / "both.pem").write_text((folder / "chain.pem").read_text() + (folder / "key.pem").read_text())
    return folder / "chain.pem"


def ask(
    url: str, ca: Path, method: str, headers: Mapping[str, str] | None = None, body: bytes | None = None
) -> tuple[int, list[tuple[str, str]], bytes]:
    """One request from `CLIENT`, with its path as given. Returns status, headers as they are spelled, and body."""
    parts, context = urlsplit(url), ssl.create_default_context(cafile=ca)
    connection = http.client.HTTPSConnection(parts.netloc, timeout=SECONDS_MAX, source_address=(CLIENT, 0), context=context)
    with contextlib.closing(connection):
        connection.request(method, url.split(parts.netloc, 1)[1], body, dict(headers or {}))
        response = connection.getresponse()
        return response.status, response.getheaders(), response.read()


@contextlib.contextmanager
def running(name: str, cluster: Cluster, nodes: Sequence[str], ca: Path, edit: Callable[[str], str] = str) -> Iterator[str]:
    """A proxy in front of these endpoints; yields its URL."""
    (port,) = free_ports(1)
    folder = ca.parent / f"{name}-{port}"
    folder.mkdir()
    text = edit(block(name)).replace("/etc/ssl/halo", str(ca.parent)).replace("halo.example.org:443", f"localhost:{port}")
    text = re.sub(r"(listen |bind :)443", lambda found: f"{found[1].rstrip(':')}127.0.0.1:{port}", text)
    # The admin port serves /readyz like the metrics port.
    for number, (node, admin) in enumerate(zip(nodes, cluster.info["admin"]["endpoints"], strict=False), 1):
        text = text.replace(f"10.0.0.{number}:9000 port 7081", f"{urlsplit(node).netloc} port {urlsplit(admin).port}")
        text = text.replace(f"10.0.0.{number}:9000", urlsplit(node).netloc)
    assert "10.0.0." not in text and not re.search(r"[ :]443\b", text), f"an address of the manual is left:\n{text}"
    frame, command = FRAMES[name]
    (folder / "config").write_text(frame.replace("BLOCK", text))
    log, url = folder / "proxy.log", f"https://localhost:{port}"
    with log.open("w") as output:
        environment = {"PATH": os.environ["PATH"], "HOME": str(folder)}
        process = subprocess.Popen(command, cwd=folder, env=environment, stdout=output, stderr=output)

    def serves() -> bool:
        assert process.poll() is None, f"{name} has ended:\n{log.read_text()}"
        with contextlib.suppress(OSError):
            return ask(f"{url}/healthcheck", ca, "GET")[0] == 200
        return False

    try:
        wait_for(serves, SECONDS_MAX, f"{name} to serve", log.read_text)
        yield url
    finally:
        process.terminate()
        process.wait(SECONDS_MAX)
