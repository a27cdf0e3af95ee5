"""Servers on loopback that misbehave on request: a link to an S3 store, and a webhook."""

import contextlib
import http.client
import http.server
import json
import ssl
import subprocess
import threading
import time

from kit.balancer import serving


def self_signed(file):
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=link"
    command += " -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE"
    subprocess.run([*command.split(), "-keyout", file.with_suffix(".key"), "-out", file], check=True, capture_output=True)
    return file


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        self.server.respond(self, self.rfile.read(int(self.headers.get("Content-Length", 0))))

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve

    def reply(self, status, headers=(), body=b"", length=None):
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(name, value)
        self.send_header("Content-Length", len(body) if length is None else length)
        self.end_headers()
        self.wfile.write(body)

    def handle(self):
        with contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 256

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"

    @classmethod
    @contextlib.contextmanager
    def running(cls, *arguments):
        server = cls(*arguments)
        with serving(server):
            yield server


class Link(Server):
    """`fault` gets a request's path and the response's body, and returns another body, or a status. A cut link loses responses."""

    def __init__(self, endpoint, certificate=None):
        super().__init__()
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate, certificate.with_suffix(".key"))
            self.socket, self.url = context.wrap_socket(self.socket, server_side=True), self.url.replace("http", "https")
        self.address, self.is_cut, self.methods, self.fault = endpoint.removeprefix("http://"), False, set(), None

    def respond(self, request, body):
        self.methods.add(request.command)
        with contextlib.closing(http.client.HTTPConnection(self.address)) as connection:
            connection.request(request.command, request.path, body, dict(request.headers))
            response = connection.getresponse()
            body = response.read()
        if self.is_cut:
            raise ConnectionResetError
        changed = self.fault(request.path, body) if self.fault else body
        if isinstance(changed, int):
            request.reply(changed)
        elif "versions=" in request.path:
            request.reply(response.status, response.getheaders(), changed)
        else:
            request.close_connection = len(changed) < len(body)
            request.reply(response.status, response.getheaders(), changed, response.getheader("Content-Length"))


class Webhook(Server):
    """`mode` is "take", "fail", "hang", "endless", or a URL to redirect to."""

    def __init__(self, mode="take"):
        super().__init__()
        self.mode, self.records, self.tokens, self.closed = mode, [], set(), threading.Event()

    def server_close(self):
        self.closed.set()
        super().server_close()

    def respond(self, request, body):
        if (mode := self.mode) == "hang":
            self.closed.wait()
        if mode not in ("take", "endless"):
            return request.reply(500 if mode == "fail" else 307, [("Location", mode)])
        self.tokens.add(request.headers.get("Authorization"))
        self.records += [record | {"received": time.time()} for record in json.loads(body).get("Records", [])]
        request.reply(200, length=1 << 50 if mode == "endless" else 0)
        while mode == "endless":
            request.wfile.write(bytes(1 << 16))
