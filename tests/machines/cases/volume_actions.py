"""The server actions on a VM that boots from a volume and has a second one. Both keep their data."""

from cases.evacuation import two_hosts
from computing import BOOT_SECONDS_MAX
from guest_volumes import Cloud, cloud_on, device
from kit.waiting import wait_for

BLANK = "source_type=blank,destination_type=volume,volume_size=1"


def run(world) -> None:
    with two_hosts(world) as (cluster, _), cloud_on(world, cluster) as cloud:
        job = Job(cloud)
        for step in (job.migrate, job.resize, job.rescue, job.rebuild, job.suspend, job.image, job.delete):
            world.say(step.__name__)
            step()


class Job:
    def __init__(self, cloud: Cloud) -> None:
        self.cloud, self.openstack = cloud, cloud.openstack
        self.boot("web", f"--image tiny --boot-from-volume 1 --block-device {BLANK}")
        self.mark = 0
        self.write()

    def boot(self, name: str, options: str) -> None:
        self.server, self.guest = self.cloud.boot(name, options)
        self.root, self.data = (row["Volume ID"] for row in self.openstack.json(f"server volume list {name}"))

    def write(self) -> None:
        self.mark += 1
        self.guest.run(f"echo {self.mark:04} | dd of={device(self.guest, self.data)} conv=fsync")
        self.guest.on_disk(f"touch mark-{self.mark}")

    def check(self) -> None:
        assert int(self.guest.run(f"head -c 4 {device(self.guest, self.data)}")) == self.mark
        self.guest.on_disk(f"test -e mark-{self.mark}")
        self.write()

    def act(self, command: str, status: str) -> str:
        """Returns the host that the VM is on afterwards."""
        self.openstack(f"{command} web")
        shown = self.cloud.cluster.settle(self.server, status)
        if status in ("ACTIVE", "VERIFY_RESIZE"):
            self.check()
        return shown["OS-EXT-SRV-ATTR:host"]

    def migrate(self) -> None:
        assert self.act("server migrate --wait", "VERIFY_RESIZE") != self.act("server migration revert", "ACTIVE")

    def resize(self) -> None:
        self.openstack("flavor create --ram 256 --disk 2 --swap 8 other")
        self.act("server resize --flavor other", "VERIFY_RESIZE")
        self.act("server resize revert", "ACTIVE")

    def rescue(self) -> None:
        self.act("server rescue", "RESCUE")
        assert device(self.guest, self.root) != "/dev/vda"
        self.act("server unrescue", "ACTIVE")

    def rebuild(self) -> None:
        refused = self.openstack.refused("server rebuild --image tiny --reimage-boot-volume web")
        assert "Reimaging a root volume" in refused, refused
        self.act("--os-compute-api-version 2.92 server rebuild --image tiny", "ACTIVE")

    def suspend(self) -> None:
        self.act("server suspend", "SUSPENDED")
        self.act("server resume", "ACTIVE")

    def image(self) -> None:
        assert self.openstack.json("server image create --name web-1 --wait web")["size"] == 0
        self.openstack("server delete web")
        self.boot("copy", "--image web-1")
        self.check()

    def delete(self) -> None:
        self.openstack(f"server volume set --delete-on-termination copy {self.data}")
        self.openstack("server delete copy")
        wait_for(lambda: self.cloud.cinder.status("GET", f"/volumes/{self.data}") == 404, BOOT_SECONDS_MAX, "the volume's deletion")
        self.cloud.wait(self.root, "available")
        self.server, self.guest = self.cloud.boot("again", f"--volume {self.root}")
        self.guest.wait().on_disk(f"test -e mark-{self.mark}")
