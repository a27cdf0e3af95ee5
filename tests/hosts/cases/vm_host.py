"""A VM host joins a planned cluster with a token, and is removed again. No agent runs: tests/machines covers that."""

import base64
import json
import shutil

from kit.runner import Skipped
from kit.waiting import wait_for
from machines import PLAN

SECONDS_MAX = 60


def run(world):
    agent = world.halo.with_name("halo-agent")
    if not agent.exists():
        raise Skipped("halo-agent is not built")
    a, b, c = nodes = world.found("a", "b", "c")
    host = world.operator
    shutil.copy(agent, host.path("/usr/bin/halo-agent"))

    def get_complete_token():
        """A token names the compute processes that have announced themselves so far; a running agent learns of the others."""
        token = next(word for word in world.follow("Add a VM host").split() if word.startswith("halo-host-"))
        host.path(PLAN / "token").write_text(token)
        return len(json.loads(base64.urlsafe_b64decode(token.partition(".")[2] + "=="))["compute"]) == len(nodes)

    wait_for(get_complete_token, SECONDS_MAX, "a token that names every node")

    join = ("halo-agent", "join", "--token-file", "token", "--config")
    host.must(*join, PLAN / "first/agent.toml")
    settings = host.path(PLAN / "first/agent.toml").read_text()
    assert all(f"https://{node.address}:8774" in settings for node in nodes), settings
    assert host.path(PLAN / "first/ca.pem").read_text() == a.path("/etc/halo/tls/ca.crt").read_text()
    assert "used or expired" in host.refused(*join, PLAN / "second/agent.toml")

    compute = ("halo", "admin", "compute")
    assert "--replace" in b.refused(*compute, "add", "d")
    assert [one["name"] for one in json.loads(b.must(*compute, "list", "--json"))] == ["d"]
    c.must(*compute, "remove", "d")
    assert json.loads(b.must(*compute, "list", "--json")) == []
    audit = "".join(node.must("halo", "admin", "audit", "--json") for node in nodes)
    for action in ("POST /v1/compute/tokens", "POST /agent/v1/join", "DELETE /v1/compute/hosts"):
        assert action in audit, (action, audit)
    assert "halo-host-" not in audit
