"""A volume that was written while processes were killed has all its data in a VM on another host."""

from cases.evacuation import two_hosts
from cases.volumes import write_and_read_back
from guest_volumes import cloud_on


def run(world) -> dict:
    with two_hosts(world) as (cluster, _), cloud_on(world, cluster) as cloud:
        return write_and_read_back(cloud, *(cloud.boot(f"on-{name}", f"--image tiny --availability-zone nova:{name}") for name in "ab"))
