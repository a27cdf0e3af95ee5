"""A proxy on loopback between clients and a cluster, which writes down what each of them asked."""

from __future__ import annotations

import contextlib
import http.client
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

FORWARD_SECONDS_MAX = 60
#: Headers of one connection, which say nothing about the request.
OF_THE_CONNECTION = {"connection", "expect", "keep-alive", "proxy-connection", "te", "transfer-encoding", "upgrade"}


@dataclass
class Exchange:
    """One request as a client sent it, and its answer."""

    service: str
    client: str
    method: str
    target: str
    headers: list[tuple[str, str]]
    body: bytes
    status: int
    answer_headers: list[tuple[str, str]]
    answer: bytes
    #: Recorded even if one of its kind came before.
    is_kept: bool


@dataclass
class Recording:
    """What was asked so far. `client` is set by whoever runs the clients, one after the other."""

    #: Service -> address of the cluster, and address of the recorder.
    real: dict[str, str] = field(default_factory=dict)
    shown: dict[str, str] = field(default_factory=dict)
    client: str = ""
    #: Set while an errand sends only requests that it wants recorded.
    keeps_all: bool = False
    exchanges: list[Exchange] = field(default_factory=list)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def add(self, exchange: Exchange) -> None:
        with self.lock:
            self.exchanges.append(exchange)

    def with_shown_addresses(self, answer: bytes) -> bytes:
        """The catalog of Keystone leads clients back to the recorder."""
        for service, address in self.real.items():
            answer = answer.replace(address.encode(), self.shown[service].encode())
        return answer


class Handler(BaseHTTPRequestHandler):
    """Passes one request on, and its answer back."""

    protocol_version = "HTTP/1.1"
    service: str
    recording: Recording

    def handle_any(self) -> None:
        body = self.whole_body()
        sent = [(name, value) for name, value in self.headers.items() if name.lower() not in OF_THE_CONNECTION]
        onward = http.client.HTTPConnection(self.recording.real[self.service], timeout=FORWARD_SECONDS_MAX)
        with contextlib.closing(onward):
            onward.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
            for name, value in sent:
                onward.putheader(name, value)
            if "transfer-encoding" in self.headers:
                onward.putheader("Content-Length", str(len(body)))
            onward.endheaders(body)
            answered = onward.getresponse()
            answer = answered.read()
        headers = [(name, value) for name, value in answered.getheaders() if name.lower() not in OF_THE_CONNECTION]
        client, is_kept = self.recording.client, self.recording.keeps_all
        self.recording.add(Exchange(self.service, client, self.command, self.path, sent, body, answered.status, headers, answer, is_kept))
        self.answer(answered.status, headers, answer)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_PATCH = do_COPY = do_OPTIONS = handle_any

    def answer(self, status: int, headers: list[tuple[str, str]], answer: bytes) -> None:
        if self.service == "keystone":
            answer = self.recording.with_shown_addresses(answer)
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() != "content-length" or self.command == "HEAD":
                self.send_header(name, value)
        if self.command != "HEAD" and status != 204:
            self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer)

    def whole_body(self) -> bytes:
        if self.headers.get("transfer-encoding", "").lower() != "chunked":
            return self.rfile.read(int(self.headers.get("content-length", 0)))
        body = b""
        while size := int(self.rfile.readline().split(b";")[0], 16):
            body += self.rfile.read(size)
            self.rfile.readline()
        while self.rfile.readline().strip():
            pass
        return body

    def log_message(self, *_: object) -> None:
        """Silence: what matters is in the recording."""


@contextlib.contextmanager
def recorder(endpoints: dict[str, str]) -> Iterator[Recording]:
    """Listens for each service of `endpoints` (name -> URL) on a free port."""
    recording = Recording()
    servers = []
    for service, endpoint in endpoints.items():
        kind = type("For" + service, (Handler,), {"service": service, "recording": recording})
        server = ThreadingHTTPServer(("127.0.0.1", 0), kind)
        server.daemon_threads = True
        recording.real[service] = urlsplit(endpoint).netloc
        recording.shown[service] = f"127.0.0.1:{server.server_port}"
        servers.append(server)
        threading.Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield recording
    finally:
        for server in servers:
            server.shutdown()
            server.server_close()
