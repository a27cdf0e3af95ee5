"""Two hosts share networks, routers and floating IPs, keep projects apart, and catch up after being cut off."""

import hashlib
import json
import os
import ssl
import urllib.request
from pathlib import Path

import rack
from computing import ComputingCluster
from kit.cluster import variables
from kit.waiting import wait_for
from networking import APPLY_SECONDS_MAX, METADATA, Project, accepts, wait_blocked
from ssh import Guest

# The hosts' own subnet: tenants may use it too.
FRONT, WEB, PEER = "192.0.2.0/24", "192.0.2.11", "192.0.2.12"
BACK, DATABASE = "10.2.0.0/24", "10.2.0.20"
METRICS_PORT, WEBSITE_PORT = 7081, 9010
HOST_B = "192.0.2.12"


def run(world) -> None:
    world.stop()
    with rack.outside():
        cluster = TlsCluster(world.halo, world.folder / "two-hosts")
        cluster.up()
        # The internal ports of `halo up` are on loopback, and FRONT hides rack.CLUSTER from the VMs.
        cluster.down()
        with (cluster.data / "node-1" / "node.toml").open("a") as config:
            config.write(f'\n[metrics]\nlisten = ["{rack.OUTSIDE}:{METRICS_PORT}"]\n')
        with variables({"HALO_HTTP__TRUSTED_PROXIES": f'["{HOST_B}"]', "HALO_PROXY__WEBSITE_LISTEN": f'["{rack.OUTSIDE}:{WEBSITE_PORT}"]'}):
            cluster.up()
        cloud = Cloud(world, cluster)
        steps = (cloud.between_hosts, cloud.to_the_outside, cloud.internal_ports, cloud.trusted_host, cloud.other_project)
        for step in (*steps, cloud.move, cloud.kills, cloud.cut_off, cloud.remove):
            world.say(step.__name__)
            step()
        cluster.down()


class TlsCluster(ComputingCluster):
    """It has no host of its own. Agents on other computers require TLS."""

    OPTIONS = ("--tls", "--listen", rack.CLUSTER)

    def connect(self) -> None:
        self.ca = Path(self.s3["ca_file"])
        context = ssl.create_default_context(cafile=self.ca)
        urllib.request.install_opener(urllib.request.build_opener(urllib.request.HTTPSHandler(context=context)))
        super().connect()


class Cloud:
    """Host a runs `web`. Host b runs `peer` in the same network, `database` behind the router, and another project's `twin`."""

    def __init__(self, world, cluster: ComputingCluster) -> None:
        self.cluster, self.key = cluster, world.key
        agent = world.halo.with_name("halo-agent")
        self.a = rack.Host("a", "192.0.2.11", world.folder / "host-a", agent)
        self.b = rack.Host("b", HOST_B, world.folder / "host-b", agent)
        self.a.run("ip link add br-ex up type bridge; ip link set eth1 master br-ex")
        self.a.join(cluster, 1, "--bridge", "physnet1=br-ex")
        cluster.openstack(*"network create --external --provider-network-type flat --provider-physical-network physnet1 public".split())
        pool = "start=203.0.113.100,end=203.0.113.199"
        cluster.openstack(*f"subnet create --network public --subnet-range {rack.PROVIDER} --no-dhcp --allocation-pool {pool} public".split())
        self.image = cluster.upload("tiny", world.image, "--public")
        self.project = project = Project(cluster, world.public_key, "shop")
        self.other = Project(cluster, world.public_key, "other")
        router = project.router()
        front, back = project.network("front", FRONT, router), project.network("back", BACK, router)
        self.rule = project.allow_ssh()
        # This fills host a.
        self.servers = {"web": project.boot("web", self.image, {"uuid": front["id"], "fixed_ip": WEB})}
        self.b.join(cluster, 3, "--interface", "physnet1=eth1")
        self.servers["peer"] = project.boot("peer", self.image, {"uuid": front["id"], "fixed_ip": PEER})
        self.servers["database"] = project.boot("database", self.image, {"uuid": back["id"], "fixed_ip": DATABASE})
        assert [cluster.machine(server)["OS-EXT-SRV-ATTR:host"] for server in self.servers.values()] == ["a", "b", "b"]
        self.floating = project.floating_ip(project.port(self.servers["web"]))
        #: The VM that has the floating IP.
        self.entry = Guest(self.key, self.floating["floating_ip_address"]).wait()

    def inner(self, address: str) -> Guest:
        return Guest(self.key, address, jump=self.entry)

    def between_hosts(self) -> None:
        data = os.urandom(10 << 20)
        for name, address in (("peer", PEER), ("database", DATABASE)):
            guest = self.inner(address).wait()
            assert guest.run("hostname; echo $SSH_CLIENT").split()[:2] == [name, WEB]
            assert guest.run("sha256sum", data).split()[0] == hashlib.sha256(data).hexdigest()
            # Only the default group's rule for its own members allows this.
            guest.run(f"ping -c 1 -s 4000 {WEB}")
        self.entry.run("ping -c 1 peer")

    def to_the_outside(self) -> None:
        for name, guest, source in (("web", self.entry, self.entry.address), ("database", self.inner(DATABASE), self.b.address)):
            assert guest.fetch(f"http://{rack.OUTSIDE_NAME}/") == source
            assert json.loads(guest.fetch(f"{METADATA}/openstack/latest/meta_data.json"))["uuid"] == self.servers[name]
        assert self.entry.fetch(f"{METADATA}/latest/meta-data/public-ipv4") == self.entry.address

    def internal_ports(self) -> None:
        """With a floating IP or its host's address, a VM reaches the web server but not a node's metrics at the same address."""
        connect = f"nc -w 5 {rack.OUTSIDE}"
        for guest in (self.entry, self.inner(DATABASE)):
            guest.wait(f"{connect} 80 -e /bin/true && ! {connect} {METRICS_PORT} -e /bin/true", APPLY_SECONDS_MAX)
        assert accepts(rack.OUTSIDE, METRICS_PORT)

    def trusted_host(self) -> None:
        """Host b is in `trusted_proxies`, so a VM that leaves with its address does not reach a client port."""
        connect = f"nc -w 5 {rack.OUTSIDE}"
        self.inner(DATABASE).wait(f"{connect} 80 -e /bin/true && ! {connect} {WEBSITE_PORT} -e /bin/true", APPLY_SECONDS_MAX)
        self.entry.run(f"{connect} {WEBSITE_PORT} -e /bin/true")

        def warnings():
            return [warning["sentence"] for warning in self.cluster.status().get("warnings", ())]

        wait_for(lambda: f"VM host b ({HOST_B})," in str(warnings()), APPLY_SECONDS_MAX, "the status to name the host", warnings)

    def other_project(self) -> None:
        """Its VM has web's address, which the first project's groups allow."""
        other = self.other
        assert [network["name"] for network in other.find("networks")] == ["public"]
        assert not other.find("ports") + other.find("routers") + other.find("floatingips")
        network = other.network("front", FRONT, other.router())
        other.allow_ssh()
        self.servers["twin"] = server = other.boot("twin", self.image, {"uuid": network["id"], "fixed_ip": WEB})
        twin = Guest(self.key, other.floating_ip(other.port(server))["floating_ip_address"]).wait()
        assert json.loads(twin.fetch(f"{METADATA}/openstack/latest/meta_data.json"))["uuid"] == server
        assert twin.pings(rack.OUTSIDE) and not twin.pings(PEER) and not twin.pings(DATABASE)
        assert self.inner(PEER).run("hostname") == "peer"
        assert Guest(self.key, self.entry.address, jump=twin).run("echo $SSH_CLIENT").split()[0] == twin.address

    def move(self) -> None:
        assert self.entry.run("hostname") == "web"
        self.project.update("floatingips", self.floating, port_id=self.project.port(self.servers["peer"])["id"])
        self.project.wait("floatingips", self.floating)
        assert self.entry.run("hostname") == "peer"
        assert self.inner(WEB).fetch(f"http://{rack.OUTSIDE_NAME}/") == self.a.address

    def kills(self) -> None:
        """The session passes a floating IP on one host and the tunnel to the other."""
        with self.inner(WEB).session() as session:
            for host in (self.a, self.b):
                host.kill("halo-agent")
                assert session.echoes()
                host.control("run", "--detach")
            for server in ("web", "peer"):
                wait_for(lambda server=server: self.cluster.console(self.servers[server]), rack.START_SECONDS_MAX, "the new agent")
            assert session.echoes()

    def cut_off(self) -> None:
        project = self.project
        with self.b.cut_off():
            project.delete("security-group-rules", self.rule)
            port, group = project.port(self.servers["database"]), project.create("security-groups", name="ssh")
            project.allow_ssh(group)
            project.update("ports", port, security_groups=[group["id"]])
            missed = project.create("floatingips", floating_network_id=self.floating["floating_network_id"], port_id=port["id"])
            wait_for(lambda: self.alive() == {"a": True, "b": False}, APPLY_SECONDS_MAX, "host b to be down", self.alive)
            assert self.entry.fetch(f"{METADATA}/latest/meta-data/local-ipv4") == PEER
            assert project.show("floatingips", missed)["status"] == "DOWN" and not accepts(missed["floating_ip_address"])
        project.wait("floatingips", missed)
        assert Guest(self.key, missed["floating_ip_address"]).run("hostname") == "database"
        wait_blocked(self.entry.address)

    def alive(self) -> dict[str, bool]:
        return {row["name"]: row["alive"] for row in self.cluster.admin("compute", "list")}

    def remove(self) -> None:
        assert "VM" in self.cluster.admin_refused("compute", "remove", "a")
        self.cluster.openstack("server", "delete", "--wait", *self.servers.values())
        for host in (self.a, self.b):
            host.remove()
            self.cluster.admin("compute", "remove", host.name)
        assert not self.alive()
