"""A VM on a volume is snapshotted while it writes, evacuated from a host that is cut off, and migrated back."""

import json

import host
import rack
from cases.evacuation import two_hosts
from computing import BOOT_SECONDS_MAX
from guest_volumes import BLOCK_BYTES, FIRST_BLOCK, Cloud, Writer, assert_blocks, assert_no_io_errors, cloud_on, relay_of, relays
from kit.apart import command
from kit.waiting import kill, wait_for

DISK = "/dev/vda"
# More writes than can be on their way from the guest to the test.
MARGIN = 64


def run(world) -> None:
    with two_hosts(world) as (cluster, hosts), cloud_on(world, cluster) as cloud:
        job = Job(cloud, hosts)
        with job.writer:
            for step in (job.snapshot, job.evacuate, job.reconnect, job.boot_from_snapshot, job.migrate):
                world.say(step.__name__)
                step()


class Job:
    def __init__(self, cloud: Cloud, hosts: list[rack.Host]) -> None:
        self.cloud, self.cluster, self.openstack = cloud, cloud.cluster, cloud.openstack
        self.server, self.guest = cloud.boot("first", "--image tiny --boot-from-volume 1")
        shown = self.cluster.machine(self.server)
        self.old, self.new = sorted(hosts, key=lambda each: each.name != shown["OS-EXT-SRV-ATTR:host"])
        self.volume = shown["os-extended-volumes:volumes_attached"][0]["id"]
        self.writer = Writer(self.guest.wait(), DISK)

    def settle(self, status: str, on: rack.Host) -> None:
        assert self.cluster.settle(self.server, status)["OS-EXT-SRV-ATTR:host"] == on.name

    def snapshot(self) -> None:
        self.before_snapshot = self.writer.advance()
        snapshot = self.openstack.json(f"volume snapshot create --force --volume {self.volume} busy")
        self.cloud.wait(snapshot["id"], "available", "snapshot")
        self.after_snapshot = self.writer.advance() + MARGIN
        while self.writer.advance() <= self.after_snapshot:
            pass

    def evacuate(self) -> None:
        self.old_socket = json.loads(relays()[relay_of(self.volume)].read_text())["socket"]
        old_boot = self.guest.boot_id()
        with self.old.cut_off():
            # The agent would stop the old VM on its return, and the cluster must not depend on that.
            kill(self.old.agent_process())
            self.openstack(f"compute service set --down {self.old.name} nova-compute")
            self.openstack("server evacuate first")
            self.settle("SHUTOFF", self.new)
            # Otherwise both VMs respond at the floating IP.
            command("ip", "link", "set", f"{self.old.name}-eth1", "nomaster")
            self.openstack("server start first")
            self.settle("ACTIVE", self.new)
            assert self.guest.wait().boot_id() != old_boot
            self.answered = len(self.writer.answered)
            assert_blocks(self.guest, DISK, range(self.answered))
            # The old VM's unanswered write is to one of these blocks.
            self.guest.run(f"dd if=/dev/zero of={DISK} bs={BLOCK_BYTES} seek={FIRST_BLOCK + self.answered} count={MARGIN} conv=notrunc,fsync")

    def reconnect(self) -> None:
        def virsh(verb: str) -> str:
            return self.old.virsh(f"{verb} {self.server}")

        def wait_paused() -> None:
            wait_for(lambda: "paused" in virsh("domstate"), BOOT_SECONDS_MAX, "the old VM's write to fail")

        for _ in range(3):
            wait_paused()
            virsh("resume")
        wait_paused()
        write = f"write {FIRST_BLOCK * BLOCK_BYTES} {BLOCK_BYTES}"
        self.old.run(f"test -S {self.old_socket}; ! qemu-io -f raw -c '{write}' 'nbd+unix:///?socket={self.old_socket}'")
        assert_blocks(self.guest, DISK, range(self.answered))
        assert_blocks(self.guest, DISK, range(self.answered, self.answered + MARGIN), written=False)
        assert_no_io_errors(self.guest)

        self.old.control("run", "--detach")
        wait_for(lambda: not any(map(self.old.runs, host.emulators(self.server))), BOOT_SECONDS_MAX, "the old VM to stop")
        command("ip", "link", "set", f"{self.old.name}-eth1", "master", "provider")
        words = f"compute service set --up {self.old.name} nova-compute".split()
        wait_for(lambda: not self.openstack.attempt(words)[0], BOOT_SECONDS_MAX, "the host to be up", lambda: self.openstack.attempt(words))

    def boot_from_snapshot(self) -> None:
        _, guest = self.cloud.boot("second", "--snapshot busy")
        assert_blocks(guest.wait(), DISK, range(self.before_snapshot))
        assert_blocks(guest, DISK, range(self.after_snapshot, self.answered), written=False)

    def migrate(self) -> None:
        self.guest.on_disk("touch evacuated")
        self.openstack("server migrate first")
        self.settle("VERIFY_RESIZE", self.old)
        self.openstack("server migration confirm first")
        self.settle("ACTIVE", self.old)
        self.guest.wait().on_disk("test -e evacuated")
        assert_blocks(self.guest, DISK, range(self.answered))
