"""docs/metadata-backups.md with no setting: all metadata is destroyed, and restored from what the object disks have."""

from kit.waiting import wait_for
from world import RECOVERY_PAGE

from cases.disaster import DESTROY, SECONDS_MAX

PAGE = RECOVERY_PAGE.with_name("metadata-backups.md")


def run(world):
    machines = world.found("a", "b", "c")
    cluster = world.cluster()
    world.recover("Check the backup", of=PAGE)
    cluster.boto().create_bucket(Bucket="kept")
    cluster.boto().put_object(Bucket="kept", Key="key", Body=b"body" * 5000)
    done_ms = cluster.status()["taken_ms"]

    def state():
        return cluster.status()["metadata_backup"]["continuous"]

    wait_for(lambda: state()["until_ms"] > done_ms, SECONDS_MAX, "the backup to have the object", state)
    for machine in machines:
        machine.must("sh", "-ec", DESTROY)
    world.recover("Restore", of=PAGE)
    world.recover("Check and accept")
    assert cluster.boto().get_object(Bucket="kept", Key="key")["Body"].read() == b"body" * 5000
    return {}
