"""A VM that release 0.3 started migrates without a reboot, once the cluster and both agents are upgraded. Its volume can be backed up."""

import moving
from cases.upgrade_networks import replace
from guest_volumes import assert_blocks
from kit.volume_backups import Backups
from moving import Vm, until

ADD_LOCATION = ("backup-location", "add", "local", "--bucket", "local")


def run(world) -> None:
    with moving.hosts(world, halo=world.previous("0.3")) as (cloud, hosts):
        cluster, vm = cloud.cluster, Vm(cloud, hosts, "old")

        def refusal() -> str:
            status, said = cluster.nova("POST", f"/servers/{vm.id}/action", {"os-migrateLive": {"host": vm.other.name, "block_migration": "auto"}})
            assert status == 409, said
            return str(said)

        with vm.working("/dev/vda") as (writer,):
            for node in (1, 2, 3):
                replace(cluster, cluster.process(node=node), world.halo)
            assert "upgrade finish" in refusal() and "upgrade finish" in cluster.admin_refused("compute", "ha", "all")
            cluster.boto().create_bucket(Bucket="local")
            assert "upgrade finish" in cluster.admin_refused(*ADD_LOCATION)
            cluster.admin("upgrade", "finish")
            until(lambda: "too old" in refusal(), "the upgrade to take effect")
            until(lambda: cluster.run("admin", *ADD_LOCATION, *cluster.place).returncode == 0, "the backup location to be accepted")
            api, (volume,) = Backups(cluster), cluster.machine(vm.id)["os-extended-volumes:volumes_attached"]
            api.back_up(volume["id"])
            written = writer.advance()
            restored = api.restore(api.back_up(volume["id"], incremental=True))
            assert cluster.admin("compute", "ha", "all")["protected"] == 0
            assert "automatically: a, b;" in str(cluster.status())
            for each in (vm.host, vm.other):
                until(lambda name=each.name: f"host {name} is too old" in refusal(), "the old agent to be named", refusal)
                each.agent = world.halo.with_name("halo-agent")
                each.control("run", "--detach", "--replace")
            until(lambda: "agents_outdated" not in str(cluster.status()), "the new agents")
            until(lambda: cluster.admin("compute", "ha")["protected"] == 1, "the VM to be protected")
            vm.migrate()
            vm.migrate()
        vm.wait_clean()
        assert_blocks(vm.guest, cloud.attach(vm.id, vm.guest, restored), range(written))
