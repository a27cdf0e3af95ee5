"""OpenTofu boots a VM from a volume, attaches and extends another, plans no further change, and frees all their space."""

from pathlib import Path

from guest_volumes import assert_no_io_errors, cloud_on, device
from kit.waiting import wait_for
from ssh import Guest
from tofu import workspace

FREED_SECONDS_MAX = 240
WRITTEN_MIB = 8


def run(world) -> None:
    tofu, cluster = workspace(world, Path(__file__).with_suffix(".tf")), world.cluster

    def stored() -> int:
        return sum(disk["live_bytes"] for disk in cluster.status()["devices"])

    with cloud_on(world, cluster) as cloud:
        cluster.wait_healed(FREED_SECONDS_MAX)
        before = stored()
        tofu("apply", "-auto-approve")
        tofu("plan", "-detailed-exitcode")
        port = cloud.project.port(tofu("output", "-raw", "server"))
        guest = Guest(world.key, cloud.project.floating_ip(port)["floating_ip_address"])
        disk = device(guest, tofu("output", "-raw", "volume"))
        guest.run(f"head -c {WRITTEN_MIB << 20} /dev/urandom > /tmp/data && dd if=/tmp/data of={disk} bs=1M conv=fsync")

        world.say("extend")
        assert "0 added, 1 changed, 0 destroyed" in tofu("apply", "-auto-approve", "-var", "size=2")
        guest.wait(f"test $(blockdev --getsize64 {disk}) = {2 << 30}")
        guest.run(f"dd if=/tmp/data of={disk} bs=1M seek={2048 - WRITTEN_MIB} conv=notrunc,fsync")
        for offset in (0, 2048 - WRITTEN_MIB):
            guest.run(f"dd if={disk} bs=1M skip={offset} count={WRITTEN_MIB} iflag=direct | cmp - /tmp/data")
        assert_no_io_errors(guest)
        tofu("plan", "-detailed-exitcode", "-var", "size=2")

        world.say("destroy")
        tofu("destroy", "-auto-approve")
        wait_for(lambda: not cluster.admin("volume", "list"), FREED_SECONDS_MAX, "no volume", lambda: cluster.admin("volume", "list"))
        used = {name: value for name, value in cloud.cinder.get("/limits")["limits"]["absolute"].items() if name.endswith("Used")}
        assert used and not any(used.values()), used
    # The converted image goes with the image. The image's own data stays for `reclaim_delay_s`.
    cluster.remove_all()
    wait_for(lambda: stored() <= before, FREED_SECONDS_MAX, f"at most {before} bytes on the disks", stored)
