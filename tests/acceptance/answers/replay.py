"""Sends recorded requests to a cluster, one after the other, with signatures and tokens of this moment."""

from __future__ import annotations

import contextlib
import http.client
import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any
from urllib.parse import urlsplit

from answers.exchanges import SIGNATURE, Recorded, Request, body_bytes
from answers.lines import Names, answer_lines
from answers.signing import Key, signed, signed_url
from kit.waiting import wait_for
from released import host

ANSWER_SECONDS_MAX = 60
#: Their work goes on after the response.
SERVICES = ("image", "compute", "network", "volume")
#: Their requests are signed. IAM and STS are on S3's port.
OF_AWS = ("s3", "iam", "sts", "ec2")
#: The statuses in which a volume or snapshot does not stay.
PASSING = {"creating", "reserved", "attaching", "detaching", "extending", "uploading", "deleting"}
#: For the clusters of recordings since 0.3, which have no TLS.
VARIABLES = {"HALO_ENCRYPTION__CUSTOMER_KEYS_WITHOUT_TLS": "true"}


def endpoints(info: Mapping[str, Any]) -> dict[str, str]:
    """The URL of each service."""
    found = {name: info[name]["endpoints"][0] for name in ("s3", "swift", "keystone")}
    return found | {name: info[name]["endpoint"] for name in (*SERVICES, "ec2")} | {"iam": found["s3"], "sts": found["s3"]}


@contextlib.contextmanager
def prepared(info: Mapping[str, Any]) -> Iterator[None]:
    """What an operator provides for the recordings since 0.3: a storage class, a named key, and a host with all features."""
    for path, body in (("/v1/classes/STANDARD_IA", {"policy": "Policy-0"}), ("/v1/encryption/keys", {"name": "named"})):
        status, document = host.admin_api(info, "POST", path, body)
        assert status < 300, (path, document)
    with host.added(info, host.SINCE_0_3):
        yield


class Replay:
    """One cluster (`info` is what `halo up --json` printed), and what it has made up so far."""

    def __init__(self, info: Mapping[str, Any], since_0_3: bool = True) -> None:
        self.info = info
        s3, keystone = info["s3"], info["keystone"]
        self.key = Key(s3["access_key"], s3["secret_key"], s3["region"])
        self.addresses = {name: urlsplit(url).netloc for name, url in endpoints(info).items()}
        secrets = {"password": keystone["password"], "access_key": s3["access_key"], "secret_key": s3["secret_key"]}
        self.names = Names({**self.addresses, **secrets}, since_0_3)
        self.names.values["token"] = self.token(keystone)

    def token(self, keystone: Mapping[str, str]) -> str:
        """A token of the administrator."""
        user = {"name": keystone["user"], "domain": {"name": keystone["domain"]}, "password": keystone["password"]}
        project = {"name": keystone["project"], "domain": {"name": keystone["domain"]}}
        auth = {"identity": {"methods": ["password"], "password": {"user": user}}, "scope": {"project": project}}
        headers = {"content-type": "application/json"}
        status, answered, body = self.ask("keystone", "POST", "/v3/auth/tokens", headers, json.dumps({"auth": auth}).encode())
        assert status == 201, (status, body)
        return next(value for name, value in answered if name.lower() == "x-subject-token")

    def answers(self, recorded: Sequence[Recorded]) -> list[Recorded]:
        """The same requests with the answers of this cluster."""
        with_servers = any(one.request.service == "compute" for one in recorded)
        earlier = host.added(self.info) if with_servers else contextlib.nullcontext()
        with prepared(self.info) if self.names.since_0_3 else earlier:
            return [Recorded(one.number, one.request, self.answer(one.number, one.request)) for one in recorded]

    def answer(self, number: int, request: Request) -> list[str]:
        target = self.names.fill(request.target)
        headers = {name: self.names.fill(value) for name, value in request.headers.items()}
        body = body_bytes(self.names.fill(request.body or ""))
        if request.service in OF_AWS:
            target, headers, body = self.signed(request.service, request.method, target, headers, body)
        status, answered, content = self.ask(request.service, request.method, target, headers, body)
        # Nova confirms an attachment with 200.
        is_accepted = status in (202, 204) or target.endswith("/os-volume_attachments")
        if (request.service in SERVICES and request.method != "GET" and is_accepted) or (request.service == "ec2" and b"=Describe" not in body):
            wait_for(lambda: not self.busy(request.service), ANSWER_SECONDS_MAX, f"the work of request {number} to end")
        return answer_lines(number, request.method, target, status, answered, content, self.names)

    def busy(self, service: str) -> bool:
        """Whether an import, or a task of a server or volume, is under way: the next response would depend on who is faster."""

        def listed(service: str, path: str, kind: str) -> Any:
            return json.loads(self.ask(service, "GET", path, {"x-auth-token": self.names.values["token"]}, b"")[2])[kind]

        if service in ("image", "network"):
            return service == "image" and bool(listed("image", "/v2/images?status=importing", "images"))
        if any(server["status"] == "BUILD" or server["OS-EXT-STS:task_state"] for server in listed("compute", "/v2.1/servers/detail", "servers")):
            return True
        kinds = ("volumes", "snapshots") if self.names.since_0_3 else ()
        return any(one["status"] in PASSING for kind in kinds for one in listed("volume", f"/v3/{kind}/detail", kind))

    def signed(self, service: str, method: str, target: str, headers: dict[str, str], body: bytes) -> tuple[str, dict[str, str], bytes]:
        """A request with the signature that is asked for."""
        how, _, value = headers.pop(SIGNATURE, "").partition(" ")
        host, key = self.addresses[service], replace(self.key, service=service)
        if how == "none":
            return target, headers, body
        if how == "url":
            return signed_url(key, method, target, host, int(value)), headers, body
        if how == "region":
            key = replace(key, region=value)
        elif how == "key":
            key = replace(key, access=value)
        elif how == "as":
            access, secret = value.split()
            key = replace(key, access=access, secret=secret)
        elif how == "wrong":
            key = replace(key, secret="wrong")
        return target, *signed(key, method, target, headers | {"host": host}, body)

    def ask(
        self, service: str, method: str, target: str, headers: Mapping[str, str], body: bytes
    ) -> tuple[int, list[tuple[str, str]], bytes]:
        """Exactly these headers, and what HTTP needs."""
        headers = {"host": self.addresses[service], **headers}
        if body or method in ("PUT", "POST"):
            headers["content-length"] = str(len(body))
        connection = http.client.HTTPConnection(self.addresses[service], timeout=ANSWER_SECONDS_MAX)
        with contextlib.closing(connection):
            connection.putrequest(method, target, skip_host=True, skip_accept_encoding=True)
            for name, value in headers.items():
                connection.putheader(name, value.encode())
            connection.endheaders(body or None)
            answer = connection.getresponse()
            return answer.status, answer.getheaders(), answer.read()
