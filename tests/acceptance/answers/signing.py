"""Signature version 4, made anew for a recorded request: in headers, in a URL, and of each chunk of a body."""

from __future__ import annotations

import datetime
import hashlib
import hmac
from dataclasses import dataclass
from urllib.parse import quote, unquote

STREAMING = "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
ALGORITHM = "AWS4-HMAC-SHA256"
NOTHING = hashlib.sha256(b"").hexdigest()


@dataclass(frozen=True)
class Key:
    access: str
    secret: str
    region: str
    service: str = "s3"

    def scope(self, day: str) -> str:
        return f"{day}/{self.region}/{self.service}/aws4_request"

    def sign(self, day: str, text: str) -> str:
        key = ("AWS4" + self.secret).encode()
        for word in self.scope(day).split("/"):
            key = hmac.digest(key, word.encode(), "sha256")
        return hmac.digest(key, text.encode(), "sha256").hex()


def signed(key: Key, method: str, target: str, headers: dict[str, str], body: bytes) -> tuple[dict[str, str], bytes]:
    """All headers and the body to send; `headers` has `host`, and lower-case names."""
    moment = now()
    headers = headers | {"x-amz-date": moment}
    headers.setdefault("x-amz-content-sha256", hashlib.sha256(body).hexdigest())
    names = ";".join(sorted(headers))
    signature = sign_request(key, moment, method, target, headers, headers["x-amz-content-sha256"])
    headers["authorization"] = f"{ALGORITHM} Credential={key.access}/{key.scope(moment[:8])}, SignedHeaders={names}, Signature={signature}"
    if headers["x-amz-content-sha256"] == STREAMING:
        body = in_chunks(key, moment, signature, body)
    return headers, body


def signed_url(key: Key, method: str, target: str, host: str, seconds: int) -> str:
    """The target of a URL that is good for `seconds`."""
    moment = now()
    words = {
        "X-Amz-Algorithm": ALGORITHM,
        "X-Amz-Credential": f"{key.access}/{key.scope(moment[:8])}",
        "X-Amz-Date": moment,
        "X-Amz-Expires": str(seconds),
        "X-Amz-SignedHeaders": "host",
    }
    target += ("&" if "?" in target else "?") + "&".join(f"{name}={quote(value, safe='')}" for name, value in words.items())
    return f"{target}&X-Amz-Signature={sign_request(key, moment, method, target, {'host': host}, 'UNSIGNED-PAYLOAD')}"


def sign_request(key: Key, moment: str, method: str, target: str, headers: dict[str, str], digest: str) -> str:
    path, _, query = target.partition("?")
    pairs = sorted(tuple(encoded(word) for word in pair.partition("=")[::2]) for pair in query.split("&") if pair)
    lines = [method, quote(unquote(path), safe="/-._~"), "&".join("=".join(pair) for pair in pairs)]
    lines += [f"{name}:{' '.join(headers[name].split())}" for name in sorted(headers)]
    lines += ["", ";".join(sorted(headers)), digest]
    request = hashlib.sha256("\n".join(lines).encode()).hexdigest()
    return key.sign(moment[:8], "\n".join((ALGORITHM, moment, key.scope(moment[:8]), request)))


def in_chunks(key: Key, moment: str, signature: str, body: bytes) -> bytes:
    """The body as one chunk and the empty one that ends it, each signed with the signature before it."""
    framed = b""
    for chunk in (body, b"") if body else (b"",):
        text = (ALGORITHM + "-PAYLOAD", moment, key.scope(moment[:8]), signature, NOTHING, hashlib.sha256(chunk).hexdigest())
        signature = key.sign(moment[:8], "\n".join(text))
        framed += f"{len(chunk):x};chunk-signature={signature}\r\n".encode() + chunk + b"\r\n"
    return framed


def encoded(word: str) -> str:
    return quote(unquote(word), safe="-._~")


def now() -> str:
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")
