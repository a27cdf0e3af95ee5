"""A project's member follows docs/kubernetes-on-halo.md, and sends the requests of both plugins. The plugins themselves do not run."""

import configparser
import json
import socket
from pathlib import Path
from urllib.parse import urlsplit

import moving
import rack
from balancing import curl, wait_pages
from client import Client
from guest_volumes import device
from kit.keystone import Keystone
from kit.page import FENCE
from kubernetes_plugins import Controller, Csi
from moving import until
from networking import Project
from ssh import Guest

PAGE = Path(__file__).resolve().parents[3] / "docs/kubernetes-on-halo.md"
# A filter that matched part of a name would find both.
NODES = ("node-1", "node-10")
WEB, HEALTH, ECHO = 30080, 30256, 30007
SERVE = f"""mkdir /www /health; hostname > /www/index.html; httpd -p {WEB} -h /www; httpd -p {HEALTH} -h /health
setsid nc -ll -p {ECHO} -e /bin/cat < /dev/null > /dev/null 2>&1 &"""


def run(world) -> None:
    with moving.hosts(world) as (cloud, _):
        world.say("the page")
        cluster, project = cloud.cluster, Project(cloud.cluster, world.public_key, "kubernetes")
        network = project.network("nodes", "10.1.0.0/24", project.router())["id"]
        settings = follow_page(cluster, project)
        controller, csi = Controller(settings), Csi(settings)

        world.say("nodes")
        project.allow_ssh(project.one("security-groups", "name=nodes"))
        cloud.openstack("image set --public tiny")
        image, nodes, guests = cluster.images.get("/v2/images")["images"][0]["id"], [], []
        for name in NODES:
            server = project.boot(name, image, {"uuid": network}, security_groups=[{"name": "nodes"}])
            guests.append(Guest(world.key, project.floating_ip(project.port(server))["floating_ip_address"]))
        for name, guest in zip(NODES, guests, strict=True):
            guest.wait().run(SERVE)
            own, node = json.loads(guest.run("cat /config/openstack/latest/meta_data.json")), controller.node(name)
            assert {"id": own["uuid"], "zone": own["availability_zone"], "flavor": "m1.tiny", "floating": guest.address}.items() <= node.items(), node
            nodes.append(node)
        for url in (settings["auth-url"], csi.nova.url, csi.cinder.url, csi.neutron.url, csi.octavia.url):
            guests[0].run(f"nc -w 20 {urlsplit(url).hostname} {urlsplit(url).port} -e /bin/true")
        service(world, controller, nodes, guests)
        assert not project.find("ports", f"id={controller.port}") and len(project.find("floatingips")) == len(nodes)
        claim(world, csi, nodes, guests)
        for node in nodes:
            project.compute("DELETE", f"/servers/{node['id']}")
        until(lambda: not project.compute("GET", "/servers")["servers"], "the nodes to be gone")
        controller.nova("GET", f"servers/{nodes[0]['id']}", status=404)


def follow_page(cluster, project: Project) -> configparser.SectionProxy:
    """Runs its `openstack` commands, and fills in its cloud.conf."""
    blocks = FENCE.findall(PAGE.read_text())
    with Client(cluster, project) as openstack:
        lines = [line for kind, text in blocks if kind == "sh" for line in text.splitlines() if line.startswith("openstack ")]
        *_, printed = [openstack.json(line.removeprefix("openstack ")) for line in lines]
    values = {key.upper(): value for key, value in printed.items()} | {"AUTH_URL": Keystone(cluster.info["keystone"]).url}
    conf = configparser.ConfigParser(interpolation=None)
    conf.read_string(dict(blocks)["ini"])
    assert conf.sections() == ["Global", "BlockStorage"] and 'force-create: "true"' in dict(blocks)["yaml"], "the requests would differ"
    conf["Global"] = {key: values.get(value, value) for key, value in conf["Global"].items()}
    return conf["Global"]


def service(world, controller: Controller, nodes: list[dict], guests: list[Guest]) -> None:
    def change(what: str, ports: dict[int, int], **more) -> None:
        world.say(f"Service: {what}")
        assert controller.ensure(nodes, ports, **more)
        assert not controller.ensure(nodes, ports, **more), "the controller would never settle"

    world.say("Service: creation")
    target = controller.create(nodes[:1], 80, WEB)
    assert not controller.ensure(nodes[:1], {80: WEB})
    wait_pages(target, NODES[0])
    change("another node", {80: WEB})
    wait_pages(target, *NODES)
    guests[1].run("touch /health/healthz")
    change("externalTrafficPolicy Local", {80: WEB}, health_port=HEALTH)
    wait_pages(target, NODES[1])
    change("source ranges", {80: WEB}, allowed_cidrs=["198.51.100.0/24"])
    until(lambda: not curl(target), "other sources to be refused")
    source = rack.PROVIDER_GATEWAY
    for protocol, expected in (("PROXY", f"PROXY TCP4 {source} ".encode()), ("PROXYV2", socket.inet_aton(source))):
        change(protocol, {80: ECHO}, pool={"protocol": protocol})
        with socket.create_connection((target, 80), 60) as connection:
            connection.sendall(b".")
            assert expected in (header := connection.recv(200)), header
    sticky = {"protocol": "HTTP", "session_persistence": {"type": "SOURCE_IP"}}
    change("another port, with affinity and X-Forwarded-For", {8080: WEB}, pool=sticky, protocol="HTTP", insert_headers={"X-Forwarded-For": "true"})
    wait_pages(f"{target}:8080", until(lambda: curl(f"{target}:8080"), "the new port"))
    world.say("Service: deletion")
    controller.delete()


def claim(world, csi: Csi, nodes: list[dict], guests: list[Guest]) -> None:
    (first, second), zone = (node["id"] for node in nodes), nodes[0]["zone"]
    world.say("claim: creation, attach and growth")
    volume = csi.create("pvc-10", 1, zone)
    csi.attach(volume, first)
    disk = device(guests[0], volume)
    guests[0].run(f"echo old | dd of={disk} conv=fsync")
    csi.grow(volume, 2)
    guests[0].wait(f"test $(blockdev --getsize64 {disk}) = {2 << 30}")
    world.say("claim: snapshot, restore and move")
    snapshot = csi.snapshot("snapshot-1", volume)
    guests[0].run(f"echo new | dd of={disk} conv=fsync")
    restored = csi.create("pvc-1", 2, zone, snapshot)
    csi.detach(volume, first)
    for each, text in ((volume, "new"), (restored, "old")):
        csi.attach(each, second)
        assert guests[1].run(f"head -c 3 {device(guests[1], each)}") == text
        csi.detach(each, second)
    world.say("claim: deletion")
    csi.delete(snapshot, "snapshot")
    csi.delete(volume)
    csi.delete(restored)
