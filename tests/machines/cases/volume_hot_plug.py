"""A VM gets twelve more volumes, and keeps them through agent restarts, an extend, an outage, pause, suspend and reboots."""

import os
import signal
import time

import host
from computing import BOOT_SECONDS_MAX
from guest_volumes import Cloud, Writer, assert_blocks, assert_no_io_errors, cloud_on, relay_of, relays
from kit.waiting import alive, kill, wait_for
from ssh import Guest


def by_id(volume: str) -> str:
    return f"/dev/disk/by-id/virtio-{volume[:20]}"


def run(world) -> dict:
    with cloud_on(world, world.cluster) as cloud:
        cluster = cloud.cluster
        server, guest = cloud.boot("vm", "--image tiny --boot-from-volume 1")
        cloud.openstack(f"quota set --volumes 20 {cluster.machine(server)['tenant_id']}")
        *volumes, read_only = [cloud.create(f"--size 1 data-{number}") for number in range(12)]
        cloud.openstack(f"volume set --read-only {read_only}")
        guest.wait()
        for volume in (*volumes, read_only):
            cloud.project.compute("POST", f"/servers/{server}/os-volume_attachments", {"volumeAttachment": {"volumeId": volume}})
        guest.wait("ls " + " ".join(by_id(cloud.wait(volume, "in-use")) for volume in (*volumes, read_only)))
        guest.run(" && ".join(f"echo -n {volume} | dd of={by_id(volume)} conv=fsync" for volume in volumes))
        assert guest.run(f"blockdev --getro {by_id(read_only)}") == "1"

        def assert_contents() -> None:
            reads = "; ".join(f"head -c 36 {by_id(volume)}" for volume in volumes)
            assert guest.wait().run(f"echo 3 > /proc/sys/vm/drop_caches; {reads}") == "".join(volumes)
            assert_no_io_errors(guest)

        world.say("extend while the guest is idle")
        cluster.openstack("--os-volume-api-version=3.42", "volume", "set", "--size=2", volumes[0])
        guest.wait(f"test $(blockdev --getsize64 {by_id(volumes[0])}) = {2 << 30}")
        guest.run(f"echo end | dd of={by_id(volumes[0])} bs=1M seek=2047 conv=fsync")

        world.say("agent restarts and an outage")
        wait = interrupt_writes(cloud, server, guest, volumes[0])

        world.say("suspend right after a lost connection")
        boot = guest.boot_id()
        kill(relay_of(volumes[0]))
        cluster.act(server, "suspend")
        cluster.settle(server, "SUSPENDED")
        cluster.act(server, "resume")
        cluster.settle(server, "ACTIVE")
        assert_contents()
        assert guest.boot_id() == boot

        world.say("detach, reboot, rescue, and restart the host")
        detached = volumes.pop(3)
        cloud.detach(server, detached)
        guest.wait(f"test ! -L {by_id(detached)}")
        cluster.act(server, "reboot", {"type": "HARD"})
        cluster.settle(server, "ACTIVE")
        assert_contents()
        cluster.act(server, "rescue", {})
        (root,) = {row["id"] for row in cluster.settle(server, "RESCUE")["os-extended-volumes:volumes_attached"]} - {*volumes, read_only}
        assert guest.wait().run(f"realpath {by_id(root)}") == "/dev/vdc"
        cluster.act(server, "unrescue")
        cluster.settle(server, "ACTIVE")
        guest.wait()
        cluster.down()
        assert not relays()
        cluster.up()
        assert_contents()
        assert guest.run("findfs LABEL=TINY") == "/dev/vda1"
    cluster.remove_all()
    return {"wait after the cluster is back": f"{wait:.1f} s"}


def interrupt_writes(cloud: Cloud, server: str, guest: Guest, volume: str) -> float:
    cluster, before = cloud.cluster, relays()
    with Writer(guest, by_id(volume)) as writer:
        for number in (signal.SIGTERM, signal.SIGKILL):
            agent = host.agent()
            os.kill(agent, number)
            wait_for(lambda agent=agent: not alive(agent), BOOT_SECONDS_MAX, "the agent to exit")
            writer.advance()
            cluster.up()
            cluster.wait_said(server, "READY")
        assert relays() == before

        for node in cluster.storage_nodes():
            cluster.kill(node)
        log = cluster.data / "agent/halo-agent.log"
        wait_for(lambda: "the VM waits" in log.read_text().rpartition("serving")[2], BOOT_SECONDS_MAX, "the agent to say why the VM waits")
        cluster.up()
        back = time.monotonic()
        writer.advance()
        wait = time.monotonic() - back
        wait_for(lambda: "fault" not in cluster.machine(server), BOOT_SECONDS_MAX, "the fault to go")

        kill(relay_of(volume))
        cluster.act(server, "pause")
        cluster.settle(server, "PAUSED")
        cluster.act(server, "unpause")
        cluster.settle(server, "ACTIVE")
        writer.advance()
    assert_blocks(guest, by_id(volume), range(len(writer.answered)))
    return wait
