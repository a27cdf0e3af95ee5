"""A VM that release 0.3 started migrates without a reboot, once the cluster and both agents are upgraded. Its volume can be backed up.

Clients write locked and encrypted objects throughout.
"""

import contextlib
import hashlib
from collections.abc import Iterator

import moving
from cases.upgrade_networks import replace
from guest_volumes import assert_blocks
from kit import locks
from kit.load import BUCKET, Load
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

        with protected_writes(cluster), vm.working("/dev/vda") as (writer,):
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


@contextlib.contextmanager
def protected_writes(cluster) -> Iterator[None]:
    s3 = cluster.boto()
    s3.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    locks.retain_for_a_day(s3, BUCKET)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(Bucket=BUCKET, ServerSideEncryptionConfiguration={"Rules": [rule]})
    with Load(cluster, None, workers=1, rclone=False) as load:
        until(lambda: len(locks.versions(s3, BUCKET)) >= 20, "objects of release 0.3")
        old = locks.versions(s3, BUCKET)
        yield
    load.verify()
    now = locks.versions(s3, BUCKET)
    assert len(now) > len(old)
    for version in old + now[::10]:
        locks.refused("AccessDenied", s3.delete_object, Bucket=BUCKET, **version)
        read = s3.get_object(Bucket=BUCKET, **version)
        assert read["ServerSideEncryption"] == "AES256" and hashlib.md5(read["Body"].read()).hexdigest() in read["ETag"], version
