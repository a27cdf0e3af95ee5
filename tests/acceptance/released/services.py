"""What release 0.2 stores beside `kinds`: images, key pairs, servers with their host, limits, a trust and a reader's key.
From 0.3 on also flavors, aggregates and server groups, and what `networks`, `volumes` and `ec2` create.

`fill` needs a cluster with a real agent, and returns the documents that the release showed. `check` needs no agent: it finds every
value of them again, and goes on with a simulated host under the real one's name.
"""

from __future__ import annotations

import base64
import re
import urllib.request
from collections.abc import Mapping
from typing import Any

from botocore.exceptions import ClientError
from kit.cluster import Cluster
from kit.keystone import Keystone
from kit.waiting import wait_for
from released import ec2, networks, volumes
from released.apis import SECONDS_MAX, Apis, lost
from released.contents import swift_client, varied
from released.host import ENFORCES_NETWORKS, SINCE_0_3, Host
from released.kinds import login

#: A boot sector that prints `up` on the serial port, and powers off when the ACPI power button is pressed.
BOOT = bytes.fromhex("baf803 b075ee b070ee b00aee ba0206 b80001 ef ba0006 fb f4 ed f6c401 74f8 ba0406 b80020 ef ebfe").ljust(510, b"\0") + b"\x55\xaa"
DATA = {"boot": BOOT.ljust(64 << 10, b"\0"), "large": varied("large", (4 << 20) + 1000), "staged": varied("staged", 9000), "off": b"\1" * 100}
FORMATS = {"disk_format": "raw", "container_format": "bare"}
NAMESPACE = {
    "namespace": "OS::Cores",
    "visibility": "public",
    "resource_type_associations": [{"name": "OS::Glance::Image", "prefix": "hw_"}],
    "properties": {"cores": {"title": "Cores", "type": "integer", "minimum": 1}},
    "objects": [{"name": "topology", "properties": {}}],
    "tags": [{"name": "fast"}],
}
#: They hold a port, or expire.
OF_ONE_RUN = ("url", "ticket", "processes")
#: Release 0.2 has no server groups, and shows 0.
SERVER_GROUP_LIMITS = {"maxServerGroups": 10, "maxServerGroupMembers": 10}

Kept = dict[str, Any]


def fill(cluster: Cluster, identity: Mapping[str, Any]) -> Kept:
    """`identity` is what `kinds` has kept of its user and project."""
    apis = Apis(cluster)
    swift = swift_client(cluster)
    swift.put_container("full", {"X-Container-Meta-Quota-Count": "1"})
    swift.put_object("full", "only", b"only")
    images = fill_images(apis, identity["project"])
    servers = fill_servers(apis, images["boot"])
    instance = ec2.fill(cluster, apis, images["boot"])
    servers["instance"] = instance["server"]
    disks = volumes.fill(cluster, apis)
    paths = [
        *fill_identity(apis, identity["user"]),
        *fill_placement(apis, identity["project"]),
        *networks.fill(apis, identity["project"]),
        *volumes.PATHS,
        *(f"/v2/images/{image}" for name, image in images.items() if name != "deleted"),
        *(f"/v2/images{query}" for query in ("", "?name=large", "?os_hidden=true", "?visibility=community", f"/{images['large']}/members")),
        "/v2/info/usage",
        "/v2/metadefs/namespaces/OS::Cores",
        *(f"/v2.1/{path}" for path in ("os-keypairs", "os-keypairs/mine", "limits", "servers/detail", "servers?all_tenants=1")),
    ]
    for server in servers.values():
        actions = f"/v2.1/servers/{server}/os-instance-actions"
        paths += [f"/v2.1/servers/{server}", actions]
        paths += [f"{actions}/{action['request_id']}" for action in apis.must("GET", actions)["instanceActions"]]
    return {
        "reader": reader_key(apis),
        "images": images,
        "servers": servers,
        "volumes": disks,
        "ec2": instance | {"documents": ec2.documents(cluster)},
        "documents": {path: apis.must("GET", path) for path in paths},
        "state": lasting(host_of(cluster, [ENFORCES_NETWORKS, *SINCE_0_3]).poll()),
    }


def fill_identity(apis: Apis, user: str) -> list[str]:
    services = {service["type"]: service["id"] for service in apis.must("GET", "/v3/services")["services"]}
    registered = [
        {"service_id": services["image"], "resource_name": "image_count_total", "default_limit": 50},
        {"service_id": services["compute"], "resource_name": "servers", "default_limit": 5},
    ]
    apis.must("POST", "/v3/registered_limits", {"registered_limits": registered})
    limit = {"service_id": services["compute"], "resource_name": "servers", "project_id": "default", "resource_limit": 7}
    apis.must("POST", "/v3/limits", {"limits": [limit]})
    admin = apis.must("GET", "/v3/users?name=admin")["users"][0]["id"]
    trust = {"trustor_user_id": admin, "trustee_user_id": user, "project_id": "default", "impersonation": False, "roles": [{"name": "reader"}]}
    made = apis.must("POST", "/v3/OS-TRUST/trusts", {"trust": trust})["trust"]
    return ["/v3/registered_limits", "/v3/limits", f"/v3/OS-TRUST/trusts/{made['id']}"]


def fill_placement(apis: Apis, project: str) -> list[str]:
    flavor = {"id": "private", "name": "private", "vcpus": 1, "ram": 256, "disk": 1, "swap": 64, "os-flavor-access:is_public": False}
    apis.must("POST", "/v2.1/flavors", {"flavor": flavor})
    apis.must("POST", "/v2.1/flavors/private/os-extra_specs", {"extra_specs": {"hw:watchdog_action": "reset"}})
    apis.must("POST", "/v2.1/flavors/private/action", {"addTenantAccess": {"tenant": project}})
    aggregate = apis.must("POST", "/v2.1/os-aggregates", {"aggregate": {"name": "fast"}})["aggregate"]["id"]
    apis.must("POST", f"/v2.1/os-aggregates/{aggregate}/action", {"set_metadata": {"metadata": {"ssd": "true"}}})
    apis.must("POST", "/v2.1/os-server-groups", {"server_group": {"name": "apart", "policy": "anti-affinity"}})
    return [f"/v2.1/{path}" for path in ("flavors/private", "flavors/private/os-flavor-access", "os-aggregates", "os-server-groups")]


def reader_key(apis: Apis) -> dict[str, str]:
    """An S3 key that may do less than its user: such keys are stored apart, where release 0.1 does not find them."""
    user = f"/users/{apis.must('GET', '/v3/users?name=admin')['users'][0]['id']}"
    wanted = {"name": "reads", "unrestricted": True, "roles": [{"name": "reader"}]}
    made = apis.must("POST", f"/v3{user}/application_credentials", {"application_credential": wanted})["application_credential"]
    keystone = Keystone(apis.http.info)
    token = login(keystone, {"methods": ["application_credential"], "application_credential": {"id": made["id"], "secret": made["secret"]}}, None)
    key = keystone.must("POST", f"{user}/credentials/OS-EC2", {"tenant_id": "default"}, token)["credential"]
    return {"access": key["access"], "secret": key["secret"]}


def refusal(s3: Any, bucket: str) -> str | None:
    """The error code of a PUT."""
    try:
        s3.put_object(Bucket=bucket, Key="refused", Body=b"")
    except ClientError as error:
        return str(error.response["Error"]["Code"])
    return None


def fill_images(apis: Apis, project: str) -> dict[str, str]:
    """One in each status that lasts, one that is shared, and the id of one that is gone."""
    fields: dict[str, dict[str, object]] = {
        "boot": {"visibility": "public", "min_ram": 64},
        "large": {"tags": ["stable"], "os_distro": "debian", "min_disk": 1},
        "staged": {"visibility": "private"},
        "off": {"visibility": "community", "protected": True},
        "queued": {"os_hidden": True},
        "deleted": {},
    }
    images = {name: apis.must("POST", "/v2/images", {"name": name, **FORMATS, **more})["id"] for name, more in fields.items()}
    for name, data in DATA.items():
        apis.must("PUT", f"/v2/images/{images[name]}/{'stage' if name == 'staged' else 'file'}", data)
    apis.must("POST", f"/v2/images/{images['off']}/actions/deactivate")
    apis.must("POST", f"/v2/images/{images['large']}/members", {"member": project})
    apis.must("PUT", f"/v2/images/{images['large']}/members/{project}", {"status": "accepted"})
    apis.must("DELETE", f"/v2/images/{images['deleted']}")
    apis.must("POST", "/v2/metadefs/namespaces", NAMESPACE)
    return images


def fill_servers(apis: Apis, image: str) -> dict[str, str]:
    key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f example"
    apis.must("POST", "/v2.1/os-keypairs", {"keypair": {"name": "mine", "public_key": key}})
    user_data = base64.b64encode(b"#!/bin/sh\necho hello\n").decode()
    running = apis.boot("running", image, user_data=user_data, metadata={"colour": "blue"}, tags=["web"], description="serves", hostname="web")
    apis.wait_booted(running, 1)
    apis.must("POST", f"/v2.1/servers/{running}/action", {"reboot": {"type": "HARD"}})
    apis.wait_booted(running, 2)
    apis.wait_server(running, "ACTIVE")
    stopped = apis.boot("stopped", image)
    apis.wait_booted(stopped, 1)
    apis.must("POST", f"/v2.1/servers/{stopped}/action", {"os-stop": None})
    apis.wait_server(stopped, "SHUTOFF")
    order = {"name": "failed", "imageRef": image, "flavorRef": "5", "networks": "none"}
    failed = apis.must("POST", "/v2.1/servers", {"server": order})["server"]["id"]
    apis.wait_server(failed, "ERROR")
    return {"running": running, "stopped": stopped, "failed": failed}


def host_of(cluster: Cluster, features: list[str]) -> Host:
    agent = cluster.data / "agent"
    (name,) = re.findall(r'(?m)^host = "(.*)"', (agent / "agent.toml").read_text())
    host = Host(cluster.info, name, (agent / "key").read_text().strip())
    host.features = features
    return host


def lasting(state: Mapping[str, Any]) -> Kept:
    """What a host is sent in every run."""
    servers = [server | {"image": {name: value for name, value in server["image"].items() if name not in OF_ONE_RUN}} for server in state["machines"]]
    return {name: value for name, value in state.items() if name not in OF_ONE_RUN} | {"machines": servers}


def check(cluster: Cluster, kept: Mapping[str, Any]) -> int:
    """Returns how many documents were compared."""
    since_0_3 = "ec2" in kept
    apis, host = Apis(cluster), host_of(cluster, [ENFORCES_NETWORKS, *SINCE_0_3] if since_0_3 else [])
    state = host.poll()
    wrong = list(lost(kept["state"], lasting(state), "what the host is sent:"))
    for path, before in kept["documents"].items():
        if path == "/v2.1/limits":
            before["limits"]["absolute"] |= SERVER_GROUP_LIMITS
        if path.startswith("/v3/") and "/os-quota-sets/" in path:
            # Release 0.3 had no backups, and showed their default limits as 0.
            before["quota_set"]["backups"]["limit"], before["quota_set"]["backup_gigabytes"]["limit"] = 10, 1000
        wrong += lost(before, apis.must("GET", path), f"GET {path}:")
    if since_0_3:
        wrong += lost(kept["ec2"]["documents"], ec2.documents(cluster), "EC2:")
    assert not wrong, "\n".join(wrong)
    if since_0_3:
        ec2.check(cluster, kept["ec2"])
        networks.check(apis)
    image = state["machines"][0]["image"]
    with urllib.request.urlopen(urllib.request.Request(image["url"], headers={"x-image-ticket": image["ticket"]})) as download:
        assert download.read() == DATA["boot"]
    assert refusal(cluster.boto(), "full") == "QuotaExceeded", "a container's quota does not hold"
    reader = cluster.boto(key=kept["reader"])
    assert reader.list_objects_v2(Bucket="full")["KeyCount"] == 1
    assert refusal(reader, "plain") == "AccessDenied", "a reader's key writes"
    check_images(apis, kept["images"])
    host.servers = {server["id"]: server for server in state["machines"]}
    with host.serving():
        check_servers(cluster, apis, host, kept)
    return len(kept["documents"])


def check_images(apis: Apis, images: Mapping[str, str]) -> None:
    apis.must("POST", f"/v2/images/{images['staged']}/import", {"method": {"name": "glance-direct"}})
    apis.must("PUT", f"/v2/images/{images['queued']}/file", b"\2late")
    for name, data in {**DATA, "queued": b"\2late"}.items():
        assert apis.send("GET", f"/v2/images/{images[name]}/file") == (200, data), name
    assert apis.send("POST", "/v2/images", {"id": images["deleted"]})[0] == 409, "the id of a deleted image is given again"
    assert apis.send("DELETE", f"/v2/images/{images['off']}")[0] == 403, "a protected image is deleted"
    apis.must("DELETE", f"/v2/images/{images['large']}")
    assert apis.must("GET", "/v2/images?name=large")["images"] == []
    assert apis.must("GET", "/v2/info/usage")["usage"]["image_count_total"]["usage"] == len(images) - 2


def check_servers(cluster: Cluster, apis: Apis, host: Host, kept: Mapping[str, Any]) -> None:
    servers = kept["servers"]
    apis.must("POST", f"/v2.1/servers/{servers['stopped']}/action", {"os-start": None})
    apis.wait_server(servers["stopped"], "ACTIVE")
    if not host.features:
        assert "host_cannot_enforce_networks" in cluster.problems()
        host.features = [ENFORCES_NETWORKS]
        # A question ends the held poll, and the next one has the feature.
        apis.must("POST", f"/v2.1/servers/{servers['stopped']}/action", {"os-getConsoleOutput": {}})
    wait_for(lambda: "host_cannot_enforce_networks" not in cluster.problems(), SECONDS_MAX, "the agent to count as upgraded")
    new = apis.boot("new", kept["images"]["boot"])
    # The new server has a port, and the failed one has none.
    ports = [port for server in host.servers.values() for port in server["ports"]]
    assert len({port["network"] for port in ports}) == 1 and len({port["address"] for port in ports}) == len(ports) == len(servers), ports
    for server in (*servers.values(), new):
        apis.must("DELETE", f"/v2.1/servers/{server}")
    wait_for(lambda: not apis.must("GET", "/v2.1/servers")["servers"], SECONDS_MAX, "the servers to be gone")
    used = apis.must("GET", "/v2.1/limits")["limits"]["absolute"]
    assert not any(used[name] for name in ("totalInstancesUsed", "totalCoresUsed", "totalRAMUsed")), used
    apis.must("DELETE", "/v2.1/os-keypairs/mine")
