"""The commands of docs/ec2.md work as they are printed, and leave nothing behind."""

import re
import shlex

import ec2
from cases.main_job import OWN_SSH
from computing import BOOT_SECONDS_MAX
from kit import clients
from tofu import EC2_PAGE


def run(world) -> None:
    cluster = world.cluster
    cluster.image(world.image.read_bytes(), "qcow2", name="tiny")
    folder = world.folder / "ec2-commands"
    folder.mkdir()
    blocks = re.findall(r"```sh\n(.*?)```", EC2_PAGE.read_text(), re.DOTALL)
    environment = cluster.environment() | ec2.NO_METADATA | {"AWS_ENDPOINT_URL_EC2": ec2.endpoint(cluster), "HOME": str(folder)}
    script = "\n".join([f"cd {shlex.quote(str(folder))}", OWN_SSH, *blocks])
    printed = clients.run(["bash", "-euc", script], environment, 3 * BOOT_SECONDS_MAX)
    assert "\nweb\n" in printed and "\n/dev/disk/by-id/virtio-" in printed, printed
    api = ec2.client(ec2.first_key(cluster))
    assert (api.describe_volumes()["Volumes"], api.describe_addresses()["Addresses"]) == ([], [])
    cluster.remove_all()
