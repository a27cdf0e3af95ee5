"""The networks that release 0.3 added: a network with its subnet and port, a router, a floating IP, a security group and a quota."""

from __future__ import annotations

from typing import Any

from released.apis import Apis

KINDS = ("networks", "subnets", "ports", "routers", "floatingips", "security-groups")
ADDRESS = "192.168.7.10"


def create(apis: Apis, kind: str, **fields: object) -> Any:
    return apis.must("POST", f"/v2.0/{kind.replace('_', '-')}s", {kind: fields})[kind]


def fill(apis: Apis, project: str) -> list[str]:
    """Returns the paths that show all network resources, also those of servers."""
    (public,) = apis.must("GET", "/v2.0/networks?router:external=true")["networks"]
    network = create(apis, "network", name="inner", mtu=1400)["id"]
    apis.must("PUT", f"/v2.0/networks/{network}/tags", {"tags": ["blue"]})
    routes = [{"destination": "198.51.100.0/24", "nexthop": "192.168.7.254"}]
    subnet = create(apis, "subnet", network_id=network, ip_version=4, cidr="192.168.7.0/24", dns_nameservers=["192.0.2.53"], host_routes=routes)
    router = create(apis, "router", name="outward", external_gateway_info={"network_id": public["id"]})["id"]
    apis.must("PUT", f"/v2.0/routers/{router}/add_router_interface", {"subnet_id": subnet["id"]})
    group = create(apis, "security_group", name="inner")["id"]
    rule = {"security_group_id": group, "direction": "ingress"}
    create(apis, "security_group_rule", **rule, protocol="tcp", port_range_min=80, port_range_max=89, remote_ip_prefix="192.0.2.0/24")
    create(apis, "security_group_rule", **rule, remote_group_id=group)
    more = {"security_groups": [group], "allowed_address_pairs": [{"ip_address": "192.168.7.200"}]}
    port = create(apis, "port", name="inner", network_id=network, fixed_ips=[{"ip_address": ADDRESS}], **more)["id"]
    create(apis, "floatingip", floating_network_id=public["id"], port_id=port, description="inner")
    apis.must("PUT", f"/v2.0/quotas/{project}", {"quota": {"router": 3}})
    return [f"/v2.0/{path}" for path in (*KINDS, f"quotas/{project}", "quotas/default/details")]


def check(apis: Apis) -> None:
    """The recorded resources still hold their addresses and each other, and can be deleted."""
    (port,) = apis.must("GET", "/v2.0/ports?name=inner")["ports"]
    network, (group,) = port["network_id"], port["security_groups"]
    taken = {"port": {"network_id": network, "fixed_ips": [{"ip_address": ADDRESS}]}}
    assert apis.send("POST", "/v2.0/ports", taken)[0] == 409, "an address is given twice"
    assert apis.send("DELETE", f"/v2.0/security-groups/{group}")[0] == 409, "a security group that is in use is deleted"
    (floating,) = apis.must("GET", f"/v2.0/floatingips?port_id={port['id']}")["floatingips"]
    router = f"routers/{floating['router_id']}"
    apis.must("DELETE", f"/v2.0/floatingips/{floating['id']}")
    apis.must("PUT", f"/v2.0/{router}/remove_router_interface", {"subnet_id": port["fixed_ips"][0]["subnet_id"]})
    for path in (f"ports/{port['id']}", f"security-groups/{group}", router, f"networks/{network}"):
        apis.must("DELETE", f"/v2.0/{path}")
