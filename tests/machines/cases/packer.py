"""Packer boots the tiny image, provisions it over SSH and saves an image, from which a VM then boots."""

import json
import shutil
import subprocess

from computing import BOOT_SECONDS_MAX
from kit.cluster import own_environment
from kit.runner import Skipped
from networking import Project
from ssh import Guest


def run(world) -> None:
    if not shutil.which("packer"):
        raise Skipped("Packer is missing (./dev test --full installs it)")
    cluster, template = world.cluster, world.folder / "packer.json"
    cluster.upload("tiny", world.image)
    project = Project(cluster, world.public_key)
    project.allow_ssh()
    network = project.network("build", "10.7.0.0/24", project.router())
    builder = {"type": "openstack", "source_image_name": "tiny", "flavor": "m1.tiny", "image_name": "built", "ssh_username": "root"}
    builder |= {"networks": [network["id"]], "floating_ip_network": "public", "security_groups": ["default"]}
    # The tiny image keeps its root in memory.
    provisioner = {"type": "shell", "inline": ["mount /dev/vda1 /mnt", "echo provisioned > /mnt/note", "umount /mnt"]}
    template.write_text(json.dumps({"builders": [builder], "provisioners": [provisioner]}))

    command = ["sh", "-c", '. "$0"; exec "$@"', cluster.data / "openrc", "packer", "build", "-color=false", template]
    environment = own_environment() | {"HOME": str(world.folder), "CHECKPOINT_DISABLE": "1"}
    done = subprocess.run(
        command, cwd=world.folder, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=3 * BOOT_SECONDS_MAX
    )
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-1000:]
    assert cluster.machines.get("/servers")["servers"] == [] and project.find("floatingips") == []

    (built,) = cluster.machines.get("/images/detail?name=built")["images"]
    # Rancher's driver finds images and creates servers by these old paths.
    copy = {"name": "copy", "imageRef": built["id"], "flavorRef": "1", "key_name": "test", "networks": [{"uuid": network["id"]}]}
    server = project.compute("POST", "/os-volumes_boot", {"server": copy})["server"]["id"]
    cluster.wait_status(server, "ACTIVE")
    guest = Guest(world.key, project.floating_ip(project.port(server))["floating_ip_address"]).wait()
    assert guest.on_disk("cat note") == "provisioned"
    cluster.remove_all()
