"""Load balancers by HTTP, and guests that serve as their members."""

import contextlib
import socket
import subprocess
from collections.abc import Callable, Iterator

import rack
from kit.keystone import Service
from moving import until
from networking import Project

ECHO_PORT = 7
SERVE = f"mkdir -p /www; hostname > /www/index.html; httpd -h /www; setsid nc -ll -p {ECHO_PORT} -e /bin/cat < /dev/null > /dev/null 2>&1 &"


class Balancers:
    """Those of the administrator's project."""

    def __init__(self, cluster, project: Project) -> None:
        self.project, self.octavia = project, Service(cluster.info["keystone"], "load-balancer")

    def request(self, method: str, path: str, body: object = None) -> dict:
        return self.octavia.must(method, f"/v2/lbaas/{path}", body, self.octavia.token)

    def show(self, balancer: dict) -> dict:
        return self.request("GET", f"loadbalancers/{balancer['id']}")["loadbalancer"]

    def create(self, member: dict, **more: object) -> dict:
        """Requests an HTTP balancer for one port, in its subnet. `more` is for the pool."""
        pool = {"protocol": "HTTP", "lb_algorithm": "ROUND_ROBIN", "members": [{"address": address(member), "protocol_port": 80}]} | more
        tree = {"vip_subnet_id": fixed_ip(member)["subnet_id"], "listeners": [{"protocol": "HTTP", "protocol_port": 80, "default_pool": pool}]}
        return self.request("POST", "loadbalancers", {"loadbalancer": tree})["loadbalancer"]

    def wait(self, balancer: dict, **more: str) -> dict:
        wanted = {"provisioning_status": "ACTIVE"} | more
        until(lambda: wanted.items() <= self.show(balancer).items(), f"a balancer with {wanted}", lambda: self.show(balancer))
        return self.show(balancer)

    def port(self, balancer: dict) -> dict:
        return self.project.show("ports", {"id": balancer["vip_port_id"]})

    def publish(self, balancer: dict) -> str:
        return self.project.floating_ip(self.port(self.wait(balancer)))["floating_ip_address"]

    def remove_all(self) -> None:
        for balancer in self.request("GET", "loadbalancers")["loadbalancers"]:
            self.request("DELETE", f"loadbalancers/{self.wait(balancer)['id']}?cascade=true")


def fixed_ip(port: dict, version: int = 4) -> dict:
    return next(fixed for fixed in port["fixed_ips"] if (":" in fixed["ip_address"]) == (version == 6))


def address(port: dict, version: int = 4) -> str:
    return fixed_ip(port, version)["ip_address"]


def allow(project: Project, port: int, source: str = "0.0.0.0/0") -> dict:
    rule = {"direction": "ingress", "protocol": "tcp", "port_range_min": port, "port_range_max": port, "remote_ip_prefix": source}
    rule["ethertype"] = "IPv6" if ":" in source else "IPv4"
    return project.create("security-group-rules", security_group_id=project.default_group()["id"], **rule)


def bound_host(port: dict, hosts: list[rack.Host]) -> rack.Host | None:
    return next((each for each in hosts if each.name == port["binding:host_id"]), None)


def restart_agent(cluster, lost: rack.Host) -> None:
    lost.control("run", "--detach")
    until(lambda: all(row["alive"] for row in cluster.admin("compute", "list")) and not cluster.admin("compute", "ha")["lost"], "the host")


def curl(target: str, connect_seconds: float = 2) -> str:
    """The page, or nothing after any failure."""
    words = ["curl", "-qsf", "--noproxy", "*", "--connect-timeout", str(connect_seconds), "--max-time", "10", f"http://{target}/"]
    return subprocess.run(words, capture_output=True, text=True).stdout.strip()


def wait_pages(target: str, *names: str) -> None:
    """Waits until several requests in a row succeed, and reach exactly these guests."""

    def pages() -> set[str]:
        return {curl(target) for _ in range(6)}

    until(lambda: curl(target) and pages() == set(names), f"{target} to reach {names}", pages)


@contextlib.contextmanager
def open_connection(target: str) -> Iterator[Callable[[], None]]:
    """Yields a check that the connection still works."""
    with socket.create_connection((target, ECHO_PORT), timeout=60) as connection:

        def check() -> None:
            connection.sendall(b".")
            assert connection.recv(1) == b".", "the connection was closed"

        check()
        yield check
        check()
