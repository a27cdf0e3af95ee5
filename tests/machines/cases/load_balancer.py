"""The `openstack` client and OpenTofu build balancers over two hosts. One outlives changes, failures, a drain and a restore."""

import json
import time
from pathlib import Path

import host
import moving
import rack
import tofu
from balancing import ECHO_PORT, SERVE, Balancers, address, allow, bound_host, curl, open_connection, restart_agent, wait_pages
from cases.host_loss import LEASE_SECONDS, responders
from kit.apart import command
from kit.waiting import kill
from moving import Vm, until
from networking import accepts


def run(world) -> dict:
    with moving.hosts(world) as (cloud, hosts):
        world.say("two guests")
        job, figures = Job(world, cloud, hosts), {}
        for step in (job.client, job.health, job.opentofu, job.keep_connection, job.cut_off, job.power_off, job.restore, job.destroy):
            world.say(step.__name__)
            figures |= step() or {}
        return figures


def proxies() -> list[int]:
    return [pid for pid, words in host.commands().items() if Path(words[0]).name == "haproxy"]


class Job:
    """Each guest has the name of its first host."""

    def __init__(self, world, cloud, hosts: list[rack.Host]) -> None:
        self.cluster, self.project, self.openstack, self.hosts = cloud.cluster, cloud.project, cloud.openstack, hosts
        self.tofu = tofu.workspace(world, Path(__file__).with_suffix(".tf"), self.cluster)
        self.api = Balancers(self.cluster, self.project)
        self.cluster.admin("compute", "ha", "--lease", LEASE_SECONDS)
        self.vms = {name: Vm(cloud, hosts, name, f"--image tiny --availability-zone nova:{name}") for name in "ab"}
        self.members = {name: address(self.project.port(vm.id)) for name, vm in self.vms.items()}
        (self.subnet,) = self.project.one("networks", "name=inner")["subnets"]
        self.variables = (f"-var=members={json.dumps(self.members)}", f"-var=subnet={self.subnet}")
        for port in (80, ECHO_PORT):
            allow(self.project, port, "10.3.0.0/24")
        for vm in self.vms.values():
            vm.guest.wait().run(SERVE)
        self.before = self.resources()

    def resources(self) -> set[tuple[str, str]]:
        return {(kind, row["id"]) for kind in ("ports", "floatingips", "security-groups") for row in self.project.find(kind)}

    @property
    def host(self) -> rack.Host | None:
        return bound_host(self.api.port(self.balancer), self.hosts)

    def wait_clean(self, each: rack.Host) -> None:
        def left() -> list:
            files = each.run("ls -d /run/netns/halo-balancer-* /run/halo-balancers/*/ || true").split()
            return files + [pid for pid in proxies() if each.runs(pid)]

        until(lambda: not left(), f"host {each.name} to have no balancer", left)

    def client(self) -> None:
        openstack = self.openstack
        self.balancer = openstack.json(f"loadbalancer create --name web --vip-subnet-id {self.subnet} --wait")
        openstack("loadbalancer listener create --name web --protocol HTTP --protocol-port 80 --wait web")
        openstack("loadbalancer pool create --name web --listener web --protocol HTTP --lb-algorithm ROUND_ROBIN --wait")
        openstack("loadbalancer healthmonitor create --type HTTP --delay 3 --timeout 2 --max-retries 1 --wait web")
        for name, member in self.members.items():
            openstack(f"loadbalancer member create --name {name} --address {member} --protocol-port 80 --wait web")
        self.target = self.api.publish(self.balancer)
        wait_pages(self.target, "a", "b")
        assert proxies() and not any("\nUid:\t0\t" in Path(f"/proc/{pid}/status").read_text() for pid in proxies())
        until(lambda: openstack.json("loadbalancer stats show web")["total_connections"] >= 6, "statistics")

    def health(self) -> None:
        self.api.wait(self.balancer, operating_status="ONLINE")
        self.vms["a"].guest.run("rm /www/index.html")
        wait_pages(self.target, "b")
        self.api.wait(self.balancer, operating_status="DEGRADED")
        (pool,) = json.loads(self.openstack("loadbalancer status show web"))["loadbalancer"]["listeners"][0]["pools"]
        assert {member["name"]: member["operating_status"] for member in pool["members"]} == {"a": "ERROR", "b": "ONLINE"}, pool
        self.vms["a"].guest.run("hostname > /www/index.html")
        wait_pages(self.target, "a", "b")
        self.openstack("loadbalancer delete --cascade --wait web")
        self.openstack(f"floating ip delete {self.target}")

    def opentofu(self) -> None:
        self.tofu("apply", "-auto-approve", *self.variables)
        self.tofu("plan", "-detailed-exitcode", *self.variables)
        (self.balancer,) = self.api.request("GET", "loadbalancers")["loadbalancers"]
        self.target = self.project.one("floatingips", f"port_id={self.balancer['vip_port_id']}")["floating_ip_address"]
        wait_pages(self.target, "a", "b")

    def keep_connection(self) -> None:
        api, own = self.api, self.host
        members = f"pools/{api.request('GET', 'pools?name=TCP')['pools'][0]['id']}/members"
        with open_connection(self.target) as check:
            added = api.request("POST", members, {"member": {"address": self.members["b"], "protocol_port": ECHO_PORT}})["member"]
            api.wait(self.balancer)
            check()
            kill(own.agent_process())
            end = time.monotonic() + 2 * LEASE_SECONDS
            until(lambda: check() or time.monotonic() > end, "two leases to pass")
            wait_pages(self.target, "a", "b")
            restart_agent(self.cluster, own)
            api.request("DELETE", f"{members}/{added['id']}")
            api.wait(self.balancer)
        assert self.host is own

    def cut_off(self) -> None:
        """The agent is dead too, so only the lease can silence the old balancer."""
        old = self.host
        (new,) = set(self.hosts) - {old}
        (old_mac,) = until(lambda: responders(self.target), "the floating IP")
        with old.cut_off():
            kill(old.agent_process())
            until(lambda: self.host is new, "the balancer to move")
            assert old_mac not in responders(self.target), "the old host responds to ARP"
            wait_pages(self.target, new.name)
            command("ip", "neighbour", "replace", self.target, "lladdr", old_mac.hex(":"), "dev", "provider")
            assert not accepts(self.target, 80), "the old balancer responds"
            command("ip", "neighbour", "delete", self.target, "dev", "provider")
        restart_agent(self.cluster, old)
        self.wait_clean(old)
        wait_pages(self.target, "a", "b")

    def power_off(self) -> dict:
        old, begun = self.host, time.monotonic()
        old.power_cycle()
        until(lambda: curl(self.target), "the address to respond again", lambda: self.api.show(self.balancer))
        took = time.monotonic() - begun
        self.project.compute("DELETE", f"/servers/{self.vms.pop(old.name).id}")
        wait_pages(self.target, *self.vms)
        restart_agent(self.cluster, old)
        self.wait_clean(old)
        return {"power-off to response": f"{took:.0f} s with a lease of {LEASE_SECONDS} s"}

    def restore(self) -> None:
        """The balancer moves after the backup, so the restored record names a host that no longer runs it."""
        old = self.host
        self.cluster.admin("metadata", "backup", "--to", old.folder / "backups")
        (backup,) = (old.folder / "backups").iterdir()
        self.drain()
        new = self.host
        self.cluster.destroy_metadata()
        self.cluster.restore(backup)
        self.cluster.admin("compute", "confirm-restore")
        self.wait_clean(new)
        wait_pages(self.target, *self.vms)
        assert self.host is old and len(responders(self.target)) == 1

    def drain(self) -> None:
        old = self.host
        self.cluster.admin("compute", "drain", old.name, "--wait")
        assert self.host not in (old, None), "the drain ended before the balancer had moved"
        self.wait_clean(old)
        wait_pages(self.target, *self.vms)

    def destroy(self) -> None:
        self.tofu("plan", "-detailed-exitcode", *self.variables)
        self.tofu("destroy", "-auto-approve", *self.variables)
        for kind in ("loadbalancers", "listeners", "pools", "healthmonitors"):
            assert not self.api.request("GET", kind)[kind], kind
        assert not (left := self.resources() - self.before), left
        for each in self.hosts:
            self.wait_clean(each)
        until(lambda: not responders(self.target), "the floating IP to be gone")
