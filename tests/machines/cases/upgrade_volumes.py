"""An older agent gets no volumes. Its VM keeps running under the new one, and takes volumes until its PCI slots are used up."""

import host
from computing import BOOT_SECONDS_MAX, READY, ComputingCluster
from guest_volumes import cloud_on, device
from kit.volumes import Volumes
from kit.waiting import wait_for
from ssh import Guest

from cases.upgrade_networks import replace


def run(world) -> None:
    old = world.previous()
    world.stop()
    cluster = world.started = ComputingCluster(old, world.folder / "upgrade-volumes")
    cluster.up()
    cluster.openstack("keypair", "create", "--public-key", f"{world.key}.pub", "old")
    server = cluster.order("old", cluster.upload("old", world.image), key_name="old")[1]["server"]["id"]
    cluster.wait_said(server, READY)
    emulators = host.emulators(server)
    for node in (1, 2, 3):
        replace(cluster, cluster.process(node=node), world.halo)
    cluster.admin("upgrade", "finish")
    group = {"security_group": {"name": "first"}}
    wait_for(lambda: cluster.networks.post("/v2.0/security-groups", group)[0] == 201, BOOT_SECONDS_MAX, "the upgrade to take effect")

    def attach(volume: str) -> tuple[int, dict]:
        return cluster.nova("POST", f"/servers/{server}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})

    first, second = (Volumes(cluster).create(1) for _ in range(2))
    status, refusal = attach(first)
    assert status == 409 and "agent" in str(refusal), refusal
    replace(cluster, host.agent(), world.halo)
    wait_for(lambda: attach(first)[0] == 200, BOOT_SECONDS_MAX, "the new agent to take a volume")

    with cloud_on(world, cluster) as cloud:
        port = cloud.project.port(server)
        guest = Guest(world.key, port["fixed_ips"][0]["ip_address"], prefix=("ip", "netns", "exec", f"halo-{port['network_id']}"))
        guest.run(f"echo data | dd of={device(guest, cloud.wait(first, 'in-use'))} conv=fsync")
        assert host.emulators(server) == emulators

        # Only release 0.2 defines no spare root ports.
        if host.domain_xml(server).count("model='pcie-root-port'") < 12:
            # A slow host reports after the response.
            status, refusal = attach(second)
            assert status == 200 or (status == 409 and "hard reboot" in str(refusal)), refusal
            cloud.wait(second, "available")
            assert "hard reboot" in str(cluster.last_action(server))
            cluster.act(server, "reboot", {"type": "HARD"})
            cluster.settle(server, "ACTIVE")
        cloud.attach(server, guest.wait(), second)
        assert guest.run(f"head -c 4 {device(guest, first)}") == "data"
    cluster.remove_all()
    world.stop()
