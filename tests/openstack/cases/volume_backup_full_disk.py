"""On a full cluster a backup or restore fails or waits, but is never available with wrong data. Backups can still be deleted."""

import shutil

from botocore.exceptions import ClientError
from kit import apart, metrics
from kit.block_checker import MIB, Blocks
from kit.cluster import ONCE, Cluster
from kit.runner import Skipped
from kit.volume_backups import Backups
from kit.volumes import SECONDS_MAX, VERSION
from kit.waiting import wait_for


def run(shared):
    if not apart.entered():
        raise Skipped("it mounts a file system, which needs root")
    (disk := shared.data.parent / "full-disk").mkdir()
    apart.command("mount", "-t", "tmpfs", "-o", "size=2g", "tmpfs", disk)
    try:
        with Cluster(shared.halo, disk / "cluster", nodes=1) as cluster:
            return job(Backups(cluster), disk / "filler")
    finally:
        for log in disk.glob("cluster/*/*.log"):
            shutil.copy(log, disk.with_name(f"full-disk-{log.name}"))
        apart.command("umount", "--lazy", disk)


def is_full(s3):
    try:
        s3.put_object(Bucket="local", Key="probe", Body=bytes(10_000))
    except ClientError:
        return True
    return False


def attempt(api, kind, **fields):
    """Returns the id of a new volume or backup once its job has met the full disk, or None if the request is refused."""

    def setbacks():
        return sum(sum(metrics.values(api.cluster, f'halo_volume_jobs_total{{outcome="{outcome}"')) for outcome in ("failed", "retried"))

    def status():
        return api.get(f"/{kind}s/{document[kind]['id']}")[kind]["status"]

    before = setbacks()
    code, _, document = api.ask("POST", f"/{kind}s", {kind: fields}, api.token, VERSION)
    assert code in (202, 503, 507), document
    if code != 202:
        return None
    wait_for(lambda: setbacks() > before or status() in ("error", "available"), SECONDS_MAX, f"the {kind} to fail or wait", status)
    assert status() != "available"
    return document[kind]["id"]


def job(api, filler):
    s3, blocks = api.cluster.boto(retries=ONCE), Blocks(2 * MIB)
    api.add_local_location()
    volume = api.filled(blocks)
    old, kept = api.back_up(volume), api.back_up(volume)
    apart.command("fallocate", "--length", str(shutil.disk_usage(filler.parent).free - 40 * MIB), filler)
    wait_for(lambda: is_full(s3), SECONDS_MAX, "writes to be refused")
    backup, restored = attempt(api, "backup", volume_id=volume), attempt(api, "volume", backup_id=kept, size=1)
    api.call("DELETE", f"/backups/{old}")
    api.wait_deleted(old)

    filler.unlink()
    wait_for(lambda: not is_full(s3), SECONDS_MAX, "writes to be accepted")
    outcomes = {}
    for kind, made, verify in (("backup", backup, api.verify_backup), ("volume", restored, api.verify)):
        outcomes[kind] = api.ended(kind, made, "available", "error")["status"] if made else "refused"
        if outcomes[kind] == "available":
            verify(made, blocks)
    api.verify_backup(api.back_up(volume, incremental=True), blocks)
    return outcomes
