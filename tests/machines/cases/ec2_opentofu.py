"""OpenTofu's AWS provider creates VMs, changes tags, groups, type and sizes in place with an empty plan after each, and destroys everything."""

import json
from pathlib import Path

import ec2
import host
from computing import BOOT_SECONDS_MAX, READY
from guest_volumes import assert_no_io_errors, device
from kit.keystone import Service
from kit.waiting import wait_for
from ssh import Guest
from tofu import aws_workspace

TAGS = {"Name": "second", "stage": "live", "note": "a <b> & c"}


def run(world) -> None:
    tofu, cluster = aws_workspace(world, Path(__file__).with_suffix(".tf")), world.cluster
    api, cinder = ec2.client(ec2.first_key(cluster)), Service(cluster.info["keystone"], "volumev3")
    cluster.image(world.image.read_bytes(), "qcow2", name="tiny")
    variables = []

    def change(name: str, value: object, resources: int) -> None:
        world.say(name)
        variables.extend(["-var", f"{name}={value if isinstance(value, str) else json.dumps(value)}"])
        applied = tofu("apply", "-auto-approve", *variables)
        assert f"0 added, {resources} changed, 0 destroyed" in applied, applied
        tofu("plan", "-detailed-exitcode", *variables)

    tofu("apply", "-auto-approve")
    tofu("plan", "-detailed-exitcode")
    made = json.loads(tofu("output", "-json", "made"))
    app, rooted, root, data = (ec2.uuid_of(made[name]) for name in ("app", "rooted", "root", "data"))
    cluster.wait_said(app, "user data: from tofu")
    cluster.wait_said(rooted, READY)
    assert not cluster.machine(rooted)["image"], cluster.machine(rooted)
    guest = Guest(world.key, made["address"]).wait()
    guest.run(f"echo kept | dd of={device(guest, data)} conv=sync,fsync")

    change("tags", TAGS, 7)
    assert ec2.tags(ec2.instance(api, made["app"])) == TAGS
    assert cluster.machine(app)["name"] == cinder.get(f"/volumes/{data}")["volume"]["name"] == "second"

    change("groups", ["ssh", "web"], 1)
    assert sorted(group["name"] for group in cluster.machine(app)["security_groups"]) == ["ssh", "web"]

    change("type", "m1.small", 1)
    assert cluster.settle(app, "ACTIVE")["flavor"]["id"] == "2"
    assert int(guest.wait().run("grep MemTotal /proc/meminfo").split()[1]) > 1 << 20

    change("size", 2, 2)
    assert [cinder.get(f"/volumes/{volume}")["volume"]["size"] for volume in (root, data)] == [2, 2]
    disk = device(guest, data)
    assert guest.wait(f"test $(blockdev --getsize64 {disk}) = {2 << 30}").run(f"head -n 1 {disk}") == "kept"
    assert_no_io_errors(guest)

    world.say("destroy")
    tofu("destroy", "-auto-approve", *variables)
    wait_for(lambda: not left(cluster, cinder), BOOT_SECONDS_MAX, "nothing to be left", lambda: left(cluster, cinder))
    host.wait_clean()
    cluster.remove_all()


def left(cluster, cinder: Service) -> list[dict]:
    """Everything but the image, the default VPC and its default group."""
    found = cluster.machines.get("/servers")["servers"] + cluster.machines.get("/os-keypairs")["keypairs"]
    found += cinder.get("/volumes")["volumes"] + cinder.get("/snapshots")["snapshots"] + cluster.networks.get("/v2.0/floatingips")["floatingips"]
    found += [port for port in cluster.networks.get("/v2.0/ports")["ports"] if not port["device_owner"].startswith("network:")]
    return found + [group for group in cluster.networks.get("/v2.0/security-groups")["security_groups"] if group["name"] != "default"]
