"""Requests to Swift with the token of an access key. The cluster needs `SWIFT_KEYS`."""

from __future__ import annotations

from typing import Any

import requests

from kit.iam import Key

SECONDS_MAX = 60


class Swift:
    """`key` is of `project`; requests go to the account of `owner`, or else to that project's."""

    def __init__(self, key: Key, project: str, owner: str | None = None) -> None:
        self.endpoint: str = key.cluster.info["swift"]["endpoint"]
        headers = {"X-Auth-User": f"{project}:{key.access}", "X-Auth-Key": key.secret}
        login = requests.get(f"{self.endpoint}/auth/v1.0", headers=headers, timeout=SECONDS_MAX)
        login.raise_for_status()
        self.token, self.account = login.headers["X-Auth-Token"], f"/v1/AUTH_{owner or project}"

    def send(self, method: str, path: str = "", headers: dict[str, str] | None = None, **more: Any) -> requests.Response:
        url = f"{self.endpoint}{self.account}/{path}".rstrip("/")
        return requests.request(method, url, headers={"X-Auth-Token": self.token, **(headers or {})}, timeout=SECONDS_MAX, **more)

    def status(self, method: str, path: str = "", headers: dict[str, str] | None = None, **more: Any) -> int:
        return self.send(method, path, headers, **more).status_code

    def must(self, method: str, path: str = "", headers: dict[str, str] | None = None, **more: Any) -> requests.Response:
        response = self.send(method, path, headers, **more)
        assert response.ok, f"{method} {path}: {response.status_code} {response.text}"
        return response
