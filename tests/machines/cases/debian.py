"""Debian's cloud-init sets a VM up from the config drive, and again from the metadata service. systemd-resolved finds other VMs."""

import base64
import shutil

from kit.runner import Skipped
from networking import Project
from ssh import Guest

BOOT_SECONDS_MAX = 900
USER_DATA = b"#cloud-config\nwrite_files: [{path: /run/greeting, content: hello}]\n"
# Debian's systemd-networkd ignores DHCP's search domain by default.
USE_DOMAINS = """
link=$(basename /sys/class/net/e*)
netplan set "ethernets.$link.dhcp4-overrides.use-domains=true"
netplan generate
networkctl reload
"""
FORGET = """
echo 'datasource_list: [OpenStack]' > /etc/cloud/cloud.cfg.d/99_metadata.cfg
cloud-init clean
rm /home/debian/.ssh/authorized_keys
sync
"""


def run(world) -> None:
    if not world.debian_image.exists() and not shutil.which("mmdebstrap"):
        raise Skipped("mmdebstrap is missing (./dev test --full installs it)")
    cluster = world.cluster
    project = Project(cluster, world.public_key)
    server = project.boot("web", cluster.upload("debian", world.debian_image), user_data=base64.b64encode(USER_DATA).decode())
    project.allow_ssh()
    guest = Guest(world.key, project.floating_ip(project.port(server))["floating_ip_address"], "debian")
    check(guest, "DataSourceConfigDrive")
    peer = project.boot("db", cluster.image(bytes(1 << 20), "raw"))
    (fixed,) = project.port(peer)["fixed_ips"]
    guest.wait(f"resolvectl query db.halo.internal | grep -wF {fixed['ip_address']}", BOOT_SECONDS_MAX)
    guest.run("sudo sh -e", USE_DOMAINS.encode())
    guest.wait(f"getent hosts db | grep -wF {fixed['ip_address']}", BOOT_SECONDS_MAX)
    guest.run("sudo sh -e", FORGET.encode())
    cluster.openstack("server", "reboot", "--hard", server)
    check(guest, "DataSourceOpenStack")
    cluster.remove_all()


def check(guest: Guest, source: str) -> None:
    guest.wait("timeout 120 sh -c 'until test -e /run/cloud-init/result.json; do sleep 1; done'", BOOT_SECONDS_MAX)
    result = guest.run("cat /run/cloud-init/result.json")
    assert source in result and '"errors": []' in result, result
    assert guest.run("hostname; cat /sys/class/net/e*/mtu /run/greeting").split() == ["web", "1450", "hello"]
