"""The real QEMU guest agent freezes a guest for its backup. No failure leaves the guest frozen, and it still migrates."""

import tempfile
from concurrent.futures import ThreadPoolExecutor

import moving
from guest_programs import GUEST_AGENT, archive, empty_ext4
from guest_volumes import Writer, assert_blocks, assert_no_io_errors
from kit.apart import command
from kit.volume_backups import Backups, offline
from kit.waiting import kill
from moving import Vm, until

# qemu-ga runs the hook before it freezes, and after it thaws.
START = b"""
cat > /ga/hook <<'END'
#!/bin/sh
echo $1 > /run/last-hook
while [ $1 = freeze ] && [ -e /run/hang ]; do sleep 0.5; done
END
chmod +x /ga/hook
name=$(grep -l org.qemu.guest_agent.0 /sys/class/virtio-ports/*/name)
/ga/ld-linux-x86-64.so.2 --library-path /ga /ga/qemu-ga --daemonize --path /dev/$(basename $(dirname $name)) \
    --statedir /run --pidfile /run/ga.pid --logfile /run/ga.log --fsfreeze-hook=/ga/hook
"""


def run(world) -> None:
    with moving.hosts(world) as (cloud, hosts):
        api = Backups(cloud.cluster)
        api.add_local_location()
        cloud.openstack("image set --property hw_qemu_guest_agent=yes tiny")
        vm = Vm(cloud, hosts, "frozen")
        (image := world.folder / "data.qcow2").write_bytes(empty_ext4("data"))
        volume = api.create(1, imageRef=cloud.openstack.json(f"image create --disk-format qcow2 --file {image} data")["id"])
        guest = vm.guest.wait()
        guest.run(f"mount -t ext4 {cloud.attach(vm.id, guest, volume)} /mnt && tar x -C /", archive([GUEST_AGENT], "qemu-ga", "ga"))
        guest.run("sh -e", START)
        guest.wait("ls -l /proc/$(cat /run/ga.pid)/fd | grep vport")
        with Writer(guest, "/mnt/blocks", pause=0.2) as writer:
            for step in (freeze, hang, kill_agent, migrate):
                world.say(step.__name__)
                guest.run("rm -f /run/last-hook")
                step(api, vm)
                guest.wait("grep thaw /run/last-hook")
                written = writer.advance()
        assert_blocks(guest, "/mnt/blocks", range(written))
        assert_no_io_errors(guest)


def back_up(api: Backups, vm: Vm, status: str) -> list[dict]:
    made = api.call("POST", "/server-backups", {"server_backup": {"server_id": vm.id, "incremental": True}})["server_backup"]
    return [api.ended("backup", backup["id"], status) for backup in made["backups"]]


def freeze(api: Backups, vm: Vm) -> None:
    unsynced = vm.guest.run("tee /mnt/unsynced < /proc/sys/kernel/random/uuid")
    root, data = back_up(api, vm, "available")
    assert root["metadata"]["halo:consistency"] == data["metadata"]["halo:consistency"] == "frozen", (root, data)
    with tempfile.TemporaryDirectory() as folder:
        cluster, file = api.cluster, f"{folder}/data.raw"
        offline(cluster.halo, cluster.s3, "export", "s3://local", data["id"], file, "--ca", cluster.ca, "--region", cluster.s3["region"])
        # A mounted ext4 clears this flag only while it is frozen.
        assert "needs_recovery" not in command("dumpe2fs", "-h", file)
        assert command("debugfs", "-R", "cat unsynced", file).strip() == unsynced


def hang(api: Backups, vm: Vm) -> None:
    """The freeze takes effect after the backup has given up."""
    vm.guest.run("touch /run/hang")
    assert all(backup["fail_reason"] for backup in back_up(api, vm, "error"))
    vm.guest.run("grep freeze /run/last-hook && rm /run/hang")


def kill_agent(api: Backups, vm: Vm) -> None:
    """The freeze takes effect while the host has no agent."""
    host = vm.host
    agent = host.agent_process()
    vm.guest.run("touch /run/hang")
    with ThreadPoolExecutor(1) as pool:
        failed = pool.submit(back_up, api, vm, "error")
        vm.guest.run("until grep -s freeze /run/last-hook; do sleep 0.2; done")
        kill(agent)
        vm.guest.run("rm /run/hang")
        failed.result()
    host.control("run", "--detach")
    until(lambda: all(row["alive"] for row in api.cluster.admin("compute", "list")), "the agent to reconnect")


def migrate(api: Backups, vm: Vm) -> None:
    vm.migrate()
    vm.wait_clean()
    freeze(api, vm)
