"""The requests of cloud-provider-openstack's controller and Cinder CSI driver, in their order, as read in its commit c453fb7c9."""

import datetime
from collections.abc import Mapping
from urllib.parse import quote, urljoin

from kit.keystone import Keystone
from moving import until

#: What gophercloud accepts unless a call names a status.
STATUSES = {"GET": (200,), "POST": (201, 202), "PUT": (200,), "DELETE": (202, 204)}
NAME, UID = "kube_service_kubernetes_default_web", "5c1f0c5e-7d0b-4a53-9d0e-3f6b1c2a4d5e"
LISTENER = {"protocol": "TCP", "connection_limit": -1, "tags": [NAME], "allowed_cidrs": ["0.0.0.0/0"]}
LISTENER |= {"timeout_client_data": 50000, "timeout_member_connect": 5000, "timeout_member_data": 50000, "timeout_tcp_inspect": 0}
POOL = {"protocol": "TCP", "lb_algorithm": "ROUND_ROBIN"}
MONITOR = {"type": "HTTP", "delay": 5, "timeout": 3, "max_retries": 1, "max_retries_down": 3}
MONITOR |= {"url_path": "/healthz", "http_method": "GET", "expected_codes": "200"}
CSI = {"description": "Created by OpenStack Cinder CSI driver", "metadata": {"cinder.csi.openstack.org/cluster": "kubernetes"}}


class Api(Keystone):
    def __init__(self, url: str, token: str | None = None) -> None:
        self.url, self.token = url.rstrip("/") + "/", token

    def __call__(self, method: str, path: str, body: object = None, status: int = 0, version: str = ""):
        """Returns the response without its envelope."""
        headers = [("OpenStack-API-Version", f"volume {version}"), ("X-OpenStack-Volume-API-Version", version)] if version else []
        got, _, document = self.ask(method, path, body, self.token, [("Accept", "application/json"), *headers])
        assert got in ((status,) if status else STATUSES[method]), (method, path, got, document)
        return next((value for key, value in (document or {}).items() if not key.endswith("_links")), None)


class Plugin:
    def __init__(self, settings: Mapping[str, str]) -> None:
        credential = {key: settings[f"application-credential-{key}"] for key in ("id", "secret")}
        identity = {"methods": ["application_credential"], "application_credential": credential}
        status, headers, document = Api(settings["auth-url"]).ask("POST", "auth/tokens", {"auth": {"identity": identity}})
        assert status == 201, document
        catalog, token = document["token"]["catalog"], headers["X-Subject-Token"]
        urls = {entry["type"]: one["url"].rstrip("/") for entry in catalog for one in entry["endpoints"] if one["interface"] == "public"}
        self.nova, self.cinder = Api(urls["compute"], token), Api(urls["volumev3"], token)
        self.neutron, self.octavia = Api(f"{urls['network']}/v2.0", token), Api(f"{urls['load-balancer']}/v2.0/lbaas", token)


class Controller(Plugin):
    """It manages one Service."""

    def node(self, name: str) -> dict:
        (server,) = self.nova("GET", f"servers/detail?name={quote(f'^{name}$')}")
        flavor = self.nova("GET", f"flavors/{server['flavor']['id']}")["name"]
        (port,) = self.neutron("GET", f"ports?device_id={server['id']}")
        addresses = {one["OS-EXT-IPS:type"]: one["addr"] for network in server["addresses"].values() for one in network}
        assert port["status"] == "ACTIVE" and port["fixed_ips"][0]["ip_address"] == addresses["fixed"], port
        return {"id": server["id"], "name": name, "flavor": flavor, "zone": server["OS-EXT-AZ:availability_zone"]} | addresses

    def look_up(self, nodes: list[dict]) -> None:
        self.subnet = self.neutron("GET", f"ports?device_id={nodes[0]['id']}")[0]["fixed_ips"][0]["subnet_id"]
        self.public = next(network["id"] for network in self.neutron("GET", "networks") if network["router:external"] and network["subnets"])
        assert any(subnet["ip_version"] == 4 for subnet in self.neutron("GET", f"subnets?network_id={self.public}"))

    def members(self, nodes: list[dict], port: int, health_port: int = 0) -> list[dict]:
        more = {"protocol_port": port, "subnet_id": self.subnet} | ({"monitor_port": health_port} if health_port else {})
        return [{"name": node["name"], "address": node["fixed"]} | more for node in nodes]

    def show(self) -> dict:
        return self.octavia("GET", f"loadbalancers/{self.id}")

    def wait(self) -> None:
        until(lambda: self.show()["provisioning_status"] == "ACTIVE", "the balancer", self.show)

    def change(self, method: str, path: str, body: object = None, status: int = 0):
        self.changes += 1
        result = self.octavia(method, path, body, status)
        self.wait()
        return result

    def floating_ips(self) -> list[dict]:
        return self.neutron("GET", f"floatingips?port_id={self.port}")

    def look_for_group(self) -> None:
        assert not self.neutron("GET", f"security-groups?name=lb-sg-{UID}-default-web")

    def create(self, nodes: list[dict], port: int, node_port: int) -> str:
        """Returns the Service's address."""
        self.look_up(nodes)
        current = Api(urljoin(self.octavia.url, "/"), self.octavia.token)("GET", "")[-1]["id"]
        assert int(current.removeprefix("v2.")) >= 12, current
        for name in (NAME, f"a{UID.replace('-', '')}"[:32]):
            assert not self.octavia("GET", f"loadbalancers?name={name}")
        pool = POOL | {"name": f"pool_0_{NAME}", "members": self.members(nodes, node_port)}
        description = "Kubernetes external service default/web from cluster kubernetes"
        tree = {"name": NAME, "description": description, "provider": "amphora", "tags": [NAME], "vip_subnet_id": self.subnet}
        tree["listeners"] = [LISTENER | {"name": f"listener_0_{NAME}", "protocol_port": port, "default_pool": pool}]
        made = self.octavia("POST", "loadbalancers", {"loadbalancer": tree})
        self.id, self.port = made["id"], made["vip_port_id"]
        self.wait()
        assert made["tags"] == [NAME] and self.octavia("GET", f"listeners?loadbalancer_id={self.id}") and not self.floating_ips()
        floating = {"floating_network_id": self.public, "port_id": self.port, "description": f"Floating IP for {description}"}
        address = self.neutron("POST", "floatingips", {"floatingip": floating})["floating_ip_address"]
        self.look_for_group()
        return address

    def ensure(self, nodes: list[dict], ports: dict[int, int], health_port: int = 0, pool: dict | None = None, **listener: object) -> int:
        """Reconciles the Service, whose `ports` map to node ports. Returns the number of changes."""
        self.changes = 0
        self.look_up(nodes)
        assert self.show()["provisioning_status"] == "ACTIVE"
        existing = {(one["protocol"], one["protocol_port"]): one for one in self.octavia("GET", f"listeners?loadbalancer_id={self.id}")}
        for index, (port, node_port) in enumerate(ports.items()):
            wanted, name = LISTENER | listener | {"protocol_port": port}, f"{index}_{NAME}"
            found = existing.pop((wanted["protocol"], port), None)
            if not found:
                found = self.change("POST", "listeners", {"listener": wanted | {"name": f"listener_{name}", "loadbalancer_id": self.id}})
            elif changed := {key: value for key, value in wanted.items() if found[key] != value}:
                self.change("PUT", f"listeners/{found['id']}", {"listener": changed})
            made = self.ensure_pool(found, POOL | {"name": f"pool_{name}"} | (pool or {}), self.members(nodes, node_port, health_port))
            self.ensure_monitor(made, MONITOR | {"name": f"monitor_{name}"} if health_port else None)
        for found in existing.values():
            self.change("DELETE", f"pools/{self.pool(found)['id']}")
            self.change("DELETE", f"listeners/{found['id']}")
        assert self.floating_ips()
        self.look_for_group()
        return self.changes

    def pool(self, listener: dict) -> dict | None:
        pools = self.octavia("GET", f"pools?loadbalancer_id={self.id}")
        return next((pool for pool in pools for one in pool["listeners"] if one["id"] == listener["id"]), None)

    def ensure_pool(self, listener: dict, wanted: dict, members: list[dict]) -> dict:
        def compared(rows: list[dict]) -> set[tuple]:
            return {(row["name"], row["address"], row["protocol_port"], row.get("monitor_port")) for row in rows}

        pool = self.pool(listener)
        if pool and pool["protocol"] != wanted["protocol"]:
            self.change("DELETE", f"pools/{pool['id']}")
            pool = None
        pool = pool or self.change("POST", "pools", {"pool": wanted | {"listener_id": listener["id"]}})
        present = self.octavia("GET", f"pools/{pool['id']}/members")
        assert_no_time_zones(*present)
        if compared(present) != compared(members):
            self.change("PUT", f"pools/{pool['id']}/members", {"members": members}, 202)
        return pool

    def ensure_monitor(self, pool: dict, wanted: dict | None) -> None:
        present = pool["healthmonitor_id"]
        if present and wanted:
            assert wanted.items() <= self.octavia("GET", f"healthmonitors/{present}").items()
        elif present:
            self.change("DELETE", f"healthmonitors/{present}")
        elif wanted:
            self.change("POST", "healthmonitors", {"healthmonitor": wanted | {"pool_id": pool["id"]}})

    def delete(self) -> None:
        assert self.show()["provisioning_status"] == "ACTIVE"
        (floating,) = self.floating_ips()
        assert floating["description"].startswith("Floating IP for Kubernetes external service")
        self.neutron("DELETE", f"floatingips/{floating['id']}")
        self.octavia("DELETE", f"loadbalancers/{self.id}?cascade=true")
        self.octavia("GET", f"loadbalancers/{self.id}", status=404)
        self.look_for_group()


def assert_no_time_zones(*rows: dict) -> None:
    """gophercloud cannot read a member or a volume whose times have one."""
    for moment in filter(None, (row.get(key) for row in rows for key in ("created_at", "updated_at"))):
        assert datetime.datetime.fromisoformat(moment).tzinfo is None, moment


class Csi(Plugin):
    def show(self, identifier: str, kind: str = "volume") -> dict:
        return self.cinder("GET", f"{kind}s/{identifier}")

    def wait(self, identifier: str, status: str, kind: str = "volume") -> str:
        until(lambda: self.show(identifier, kind)["status"] == status, f"the {kind} to be {status}", lambda: self.show(identifier, kind))
        return identifier

    def create(self, name: str, size: int, zone: str, snapshot: str = "") -> str:
        assert not self.cinder("GET", f"volumes/detail?name={name}", version="3.34")
        assert not snapshot or self.show(snapshot, "snapshot")["status"] == "available"
        fields = CSI | {"name": name, "size": size, "availability_zone": zone} | ({"snapshot_id": snapshot} if snapshot else {})
        volume = self.cinder("POST", "volumes", {"volume": fields}, 202)
        assert_no_time_zones(volume)
        assert volume["availability_zone"] == zone, volume
        # A repeated call must find it. The driver does not wait, but Kubernetes retries the attach.
        assert [one["id"] for one in self.cinder("GET", f"volumes/detail?name={name}", version="3.34")] == [volume["id"]]
        return self.wait(volume["id"], "available")

    def attach(self, volume: str, server: str) -> None:
        assert not self.show(volume)["multiattach"]
        self.nova("GET", f"servers/{server}")
        assert not self.show(volume)["attachments"]
        self.nova("POST", f"servers/{server}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}}, 200)
        until(lambda: any(one["server_id"] == server for one in self.show(volume)["attachments"]), "the attachment")
        shown = self.show(volume)
        assert shown["status"] == "in-use" and shown["attachments"][0]["device"], shown

    def grow(self, volume: str, size: int) -> None:
        assert self.show(volume)["status"] == "in-use"
        self.cinder("POST", f"volumes/{volume}/action", {"os-extend": {"new_size": size}}, 202, "3.42")
        assert self.show(self.wait(volume, "in-use"))["size"] == size

    def snapshot(self, name: str, volume: str) -> str:
        assert not self.cinder("GET", f"snapshots?name={name}")
        made = self.cinder("POST", "snapshots", {"snapshot": CSI | {"name": name, "volume_id": volume, "force": True}}, 202)
        assert [one["volume_id"] for one in self.cinder("GET", f"snapshots?name={name}")] == [volume]
        return self.wait(made["id"], "available", "snapshot")

    def detach(self, volume: str, server: str) -> None:
        self.nova("GET", f"servers/{server}")
        assert self.show(volume)["status"] == "in-use"
        self.nova("DELETE", f"servers/{server}/os-volume_attachments/{volume}")
        until(lambda: not self.show(volume)["attachments"], "the attachment to be gone")

    def delete(self, identifier: str, kind: str = "volume") -> None:
        cinder = self.cinder
        if kind == "snapshot":
            assert cinder.send("GET", f"backups/{identifier}", None, cinder.token) >= 400
        else:
            assert not self.show(identifier)["attachments"]
        cinder("DELETE", f"{kind}s/{identifier}")
        until(lambda: cinder.send("GET", f"{kind}s/{identifier}", None, cinder.token) == 404, f"the {kind} to be gone")
