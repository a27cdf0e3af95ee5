"""Anti-affinity places two servers apart. A host dies, its servers are evacuated, and when it returns each server runs once."""

import contextlib
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import host
import rack
from cases.two_hosts import TlsCluster
from client import Client
from computing import BOOT_SECONDS_MAX
from kit.waiting import wait_for
from networking import Project
from ssh import Guest


def run(world) -> None:
    with two_hosts(world) as (cluster, hosts):
        job(world, cluster, hosts)


@contextlib.contextmanager
def two_hosts(
    world,
    prepare=lambda _: None,
    settings=lambda _: "",
    names: str = "ab",
    halo: Path | None = None,
    system_libvirt: bool = False,
    nodes: int = 3,
    vcpus: int = 4,
) -> Iterator[tuple[TlsCluster, list[rack.Host]]]:
    """`prepare` gets the cluster before hosts join. `settings` gets a host's name, and returns more lines for its agent.toml."""
    world.stop()
    halo = halo or world.halo
    folder = Path(tempfile.mkdtemp(prefix="rack-", dir=world.folder))
    with rack.outside():
        cluster = TlsCluster(halo, folder / "cluster", nodes)
        cluster.up()
        prepare(cluster)
        hosts = [rack.Host(name, f"192.0.2.{number}", folder / name, halo.with_name("halo-agent")) for number, name in enumerate(names, 11)]
        for each in hosts:
            if system_libvirt:
                each.start_libvirtd()
            each.join(cluster, vcpus, "--interface", "physnet1=eth1", settings=settings(each.name))
        yield cluster, hosts
        for each in hosts:
            each.remove()
            cluster.admin("compute", "remove", each.name)
        cluster.down()


def job(world, cluster: TlsCluster, hosts: list[rack.Host], between: Callable[[str], object] = lambda _: None) -> None:
    """`between` is called before each step."""
    with Client(cluster) as openstack:
        cloud = Cloud(world, cluster, hosts, openstack)
        for step in (cloud.place, cloud.fail, cloud.evacuate, cloud.recover, cloud.evacuate_back, cloud.delete):
            world.say(step.__name__)
            between(step.__name__)
            step()


class Cloud:
    """`first` on host a and `second` on host b must stay apart. `web` starts on a, and has a floating IP."""

    def __init__(self, world, cluster: TlsCluster, hosts: list[rack.Host], openstack: Client) -> None:
        self.cluster, self.openstack, self.key, (self.a, self.b) = cluster, openstack, world.key, hosts
        openstack("network create --external --provider-network-type flat --provider-physical-network physnet1 public")
        pool = "start=203.0.113.100,end=203.0.113.199"
        openstack(f"subnet create --network public --subnet-range {rack.PROVIDER} --no-dhcp --allocation-pool {pool} public")
        openstack(f"image create --disk-format qcow2 --file {world.image} tiny")
        self.project = Project(cluster, world.public_key)
        self.project.network("inner", "10.3.0.0/24", self.project.router())
        self.project.allow_ssh()

    def create(self, name: str, options: str, status: str = "ACTIVE") -> dict:
        server = self.openstack.json(f"server create --image tiny --flavor m1.tiny --key-name test --network inner {options} {name}")
        return self.cluster.settle(server["id"], status)

    def runs_on(self, server: str) -> list[str]:
        return [each.name for pid in host.emulators(server) for each in (self.a, self.b) if each.runs(pid)]

    def place(self) -> None:
        group = self.openstack.json("server group create --policy anti-affinity apart")["id"]
        pair = [self.create(f"member-{number}", f"--hint group={group}")["id"] for number in (1, 2)]
        self.first, self.second = sorted(pair, key=self.runs_on)
        assert (self.runs_on(self.first), self.runs_on(self.second)) == (["a"], ["b"])
        third = self.create("third", f"--hint group={group}", "ERROR")
        assert "No valid host was found" in third["fault"]["message"] and "filter server_group" in third["fault"]["details"], third
        self.web = self.create("web", f"--hint same_host={self.first}")["id"]
        assert self.runs_on(self.web) == ["a"]
        self.port = self.project.port(self.web)
        self.guest = Guest(self.key, self.project.floating_ip(self.port)["floating_ip_address"]).wait()
        self.guest.on_disk("touch old")
        self.peer(self.first).on_disk("touch old")

    def peer(self, server: str) -> Guest:
        return Guest(self.key, self.project.port(server)["fixed_ips"][0]["ip_address"], jump=self.guest).wait()

    def fail(self) -> None:
        assert "400" in self.openstack.refused("server evacuate web")
        self.a.power_cycle()
        self.old_disk = self.a.disk(self.web).stat()
        self.old_console = self.a.console(self.web)
        self.openstack("compute service set --down a nova-compute")

    def evacuate(self) -> None:
        status, response = self.cluster.nova("POST", f"/servers/{self.first}/action", {"evacuate": {}})
        assert self.cluster.machine(self.first)["OS-EXT-SRV-ATTR:host"] == "a", f"anti-affinity was broken: {status} {response}"
        # From microversion 2.95, an evacuated server stays off.
        self.openstack("server evacuate web")
        assert self.cluster.settle(self.web, "SHUTOFF")["OS-EXT-SRV-ATTR:host"] == "b"
        self.openstack("server start web")
        self.guest.wait().on_disk("test ! -e old; touch new")
        assert self.project.port(self.web)["id"] == self.port["id"]

    def recover(self) -> None:
        self.a.control("run", "--detach")
        self.force_up("a")
        self.peer(self.first).on_disk("test -e old")
        assert [self.runs_on(server) for server in (self.first, self.second, self.web)] == [["a"], ["b"], ["b"]]
        assert self.a.disk(self.web).stat().st_mtime_ns == self.old_disk.st_mtime_ns
        assert self.a.console(self.web) == self.old_console, "the returning host started its old copy"
        self.guest.on_disk("test -e new")

    def force_up(self, name: str) -> None:
        words = f"compute service set --up {name} nova-compute".split()
        wait_for(lambda: not self.openstack.attempt(words)[0], BOOT_SECONDS_MAX, f"{name} to be up", lambda: self.openstack.attempt(words))

    def evacuate_back(self) -> None:
        """This time the operator is wrong: only the agent died, so the old copy still runs when the agent returns."""
        self.cluster.admin("compute", "remove-copy", "a", self.web)
        wait_for(lambda: not self.cluster.admin("compute", "copies") and not self.a.disk(self.web), BOOT_SECONDS_MAX, "the copy to be removed")
        bystander = host.emulators(self.second)
        self.b.kill("halo-agent")
        self.openstack("compute service set --down b nova-compute")
        # A new process, because a client keeps its first microversion. With --wait, client 9.0 never returns.
        self.cluster.openstack("--os-compute-api-version", "2.94", "server", "evacuate", "web")
        assert self.cluster.settle(self.web, "ACTIVE")["OS-EXT-SRV-ATTR:host"] == "a"
        self.b.control("run", "--detach")
        wait_for(lambda: self.runs_on(self.web) == ["a"], BOOT_SECONDS_MAX, "the old copy to stop", lambda: self.runs_on(self.web))
        self.force_up("b")
        self.guest.wait().on_disk("test ! -e old; test ! -e new")
        self.peer(self.second)
        assert self.b.disk(self.web) and host.emulators(self.second) == bystander

    def delete(self) -> None:
        self.openstack("server delete --wait member-1 member-2 third web")

        def left() -> list:
            files = [path for each in (self.a, self.b) for path in each.folder.glob("var/lib/halo/*/machines/*")]
            allocated = [row for row in self.cluster.admin("compute", "list") if any(row["used"].values())]
            return files + allocated + self.cluster.admin("compute", "copies")

        wait_for(lambda: not left(), BOOT_SECONDS_MAX, "both hosts to be empty", left)
        assert not self.openstack.json("server group show apart")["members"]
