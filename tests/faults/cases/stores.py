"""Metadata stores that lose bytes, or are lost altogether (DUR-5)."""

import contextlib
import itertools
import json
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

from cases.grown_stores import wait_whole
from cases.refusals import newcomer, start
from cases.rings import wait_settled
from kit.cluster import SEPARATE, create_bucket, variables
from kit.load import Load
from kit.waiting import wait_for

REJOIN_SECONDS_MAX = 90
SOON_RECLAIMED = {"HALO_STORAGE__RECLAIM_DELAY_S": "1"}
#: The smallest part but the last of a multipart upload.
PART_BYTES = 5 << 20


def damaged(world):
    """A killed node's write-ahead log is cut: it is quarantined, and joins again by itself as a new member."""
    return one_lost(world, "store-damaged", cut_log)


def emptied(world):
    """A killed node comes back with an empty metadata folder: the same."""
    return one_lost(world, "store-emptied", lambda folder: shutil.rmtree(folder))


def one_lost(world, name, spoil):
    with world.cluster(name) as cluster:
        with Load(cluster, world.folder / name) as load:
            load.run(world.pick(3, 6))
            victim = 2
            before = incarnation_log(cluster, victim)
            cluster.kill(victim)
            spoil(cluster.data / f"node-{victim}" / "metadata")
            start_without_waiting(cluster)
            rejoined = wait_member(world, cluster, victim)
            load.run(world.pick(2, 5))
        cluster.wait_healed(120)
        # The new member counts: another one may go.
        other = next(node for node in cluster.storage_nodes() if node != victim)
        cluster.kill(other)
        with Load(cluster, world.folder / f"{name}-again", seed=2) as again:
            again.run(world.pick(3, 6))
        cluster.up()
        log = incarnation_log(cluster, victim)[len(before):]
        assert "quarantined" in log, "the node did not notice that its store was spoiled"
        again.verify()
        return {**load.verify(), "a member again after": f"{rejoined:.1f} s"}


def majority_lost(world):
    """Two of three metadata stores are destroyed: an operator recovers from the third, and the others join again."""
    with world.cluster("store-majority") as cluster:
        with Load(cluster, world.folder / "store-majority", rclone=False) as load:
            load.run(world.pick(3, 6))
        # What is acknowledged is in the survivor too, once it has caught up.
        time.sleep(2)
        survivor = 1
        for process in cluster.info["processes"]:
            if process["node"] in (2, 3):
                cluster.kill(process["node"])
                shutil.rmtree(cluster.data / f"node-{process['node']}" / "metadata")
        start_without_waiting(cluster)
        time.sleep(3)
        said = " ".join(filter(None, (node["problem"] for node in cluster.admin_loose("status")["nodes"])))
        assert "halo admin shard recover" in said, f"the status does not say what to do: {said}"
        refused = cluster.admin_refused("shard", "recover", "--from", str(survivor))
        assert "--accept-data-loss" in refused, refused
        begun = time.monotonic()
        done = cluster.admin("shard", "recover", "--from", str(survivor), "--accept-data-loss")
        recovered = time.monotonic() - begun
        cluster.up()
        for node in (2, 3):
            wait_member(world, cluster, node)
        cluster.wait_healed(120)
        refused = cluster.admin_refused("shard", "recover", "--from", str(survivor), "--accept-data-loss")
        assert "majority" in refused, refused
        return {**load.verify(), "recovered in": f"{recovered:.1f} s", "it said": done["done"]}


def restored(world):
    """All metadata stores are lost: one is made from a backup, over the devices as they are."""
    with world.cluster("store-restored") as cluster:
        with Load(cluster, world.folder / "store-restored", rclone=False) as load:
            load.run(world.pick(3, 8))
        backups = world.folder / "backups"
        begun = time.monotonic()
        cluster.admin("metadata", "backup", "--to", str(backups))
        took = time.monotonic() - begun
        backup = next(backups.glob("*.halo"))
        cluster.boto().put_object(Bucket="faults", Key="after the backup", Body=b"x" * 100_000)
        cluster.down()
        for node in cluster.storage_nodes():
            shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
        config = str(cluster.data / "node-1" / "node.toml")
        torn = backups / "torn"
        torn.write_bytes(backup.read_bytes()[:-20])
        refused = cluster.admin_refused("metadata", "restore", "--from", str(torn), "--config", config)
        assert "cannot be used" in refused, refused
        said = cluster.admin("metadata", "restore", "--from", str(backup), "--config", config)
        refused = cluster.admin_refused("metadata", "restore", "--from", str(backup), "--config", config)
        assert "move it elsewhere" in refused, refused
        cluster.up()
        for node in cluster.storage_nodes():
            wait_member(world, cluster, node)
        figures = load.verify()
        cluster.wait_healed(120)
        with Load(cluster, world.folder / "store-restored-again", seed=2, rclone=False) as again:
            again.run(world.pick(2, 5))
        again.verify()
        assert "metadata check" in said["done"] and cluster.admin("metadata", "check")["check"]["state"] == "ended", said
        cluster.admin("metadata", "accept")
        size = f"{backup.stat().st_size} bytes in {took:.1f} s"
        return {**figures, "backup": size, "it said": said["done"]}


def restored_after_reclaim(world, nodes=3):
    """Objects are overwritten and reclaimed after the backup: the restored cluster finds and lists them by itself."""
    odd = "clear \x1b[2J\nscreen"
    with variables(SOON_RECLAIMED), world.cluster("store-reclaimed", nodes=nodes) as cluster:
        s3 = cluster.boto()
        cluster.admin("policy", "create", "ec-2-1", "--data-fragments", "2", "--parity", "1")
        create_bucket(s3, "copies")
        create_bucket(s3, "coded", "ec-2-1")
        create_bucket(s3, "versions")
        s3.put_bucket_versioning(Bucket="versions", VersioningConfiguration={"Status": "Enabled"})
        gone = {(bucket, key, "null", None) for bucket in ("copies", "coded") for key in ("single", "parts", odd)}
        for bucket in ("copies", "coded"):
            for key in ("single", odd, "kept"):
                s3.put_object(Bucket=bucket, Key=key, Body=body(key))
            put_parts(s3, bucket, "parts")
            put_parts(s3, bucket, "kept parts")
        # The lost objects of this bucket come after a full page of the listing.
        with ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda number: s3.put_object(Bucket="copies", Key=f"a{number}", Body=b""), range(1000)))
        old, _ = (s3.put_object(Bucket="versions", Key="key", Body=body("key"))["VersionId"] for _ in range(2))
        upload = s3.create_multipart_upload(Bucket="copies", Key="open")["UploadId"]
        s3.upload_part(Bucket="copies", Key="open", UploadId=upload, PartNumber=1, Body=body("open"))
        s3.put_object(Bucket="copies", Key="deleted", Body=body("deleted"))
        assert cluster.admin("metadata", "check")["check"]["state"] == "none"
        # The backup's reclaim queue holds this object, whose data is gone by the time of the restore.
        s3.delete_object(Bucket="copies", Key="deleted")
        backup = back_up(cluster, world.folder / "backups")
        for bucket, key, _, _ in gone:
            s3.put_object(Bucket=bucket, Key=key, Body=body("newer"))
        s3.delete_object(Bucket="versions", Key="key", VersionId=old)
        s3.abort_multipart_upload(Bucket="copies", Key="open", UploadId=upload)
        gone |= {("versions", "key", old, None), ("copies", "open", None, upload)}
        wait_reclaimed(cluster)

        restore(cluster, backup)
        cluster.up()
        wait_for(lambda: cluster.admin_loose("status").get("lost_chunks"), 60, "chunks to count as lost", cluster.problems)
        assert lost_objects(cluster) == gone
        text = cluster.run("admin", "metadata", "check", *cluster.place)
        assert text.returncode == 1 and "\tcoded\tclear \\u{1b}[2J\\nscreen\tnull\n" in text.stdout, text
        said = cluster.admin("metadata", "accept")["done"]
        assert "chunks are lost" in said, said
        for bucket in ("copies", "coded"):
            assert cluster.boto().get_object(Bucket=bucket, Key="kept")["Body"].read() == body("kept")

        # The other nodes first wait for their metadata disks, and have no store until they rejoin.
        wait_whole(cluster)
        # This backup says that a check has ended. A disk is missing when it is restored.
        later = back_up(cluster, world.folder / "later")
        cluster.boto().delete_object(Bucket="coded", Key="kept")
        gone.add(("coded", "kept", "null", None))
        wait_reclaimed(cluster)
        restore(cluster, later)
        disk = cluster.data / "node-3" / "device-0"
        unmounted = disk.rename(disk.with_name("unmounted"))
        cluster.spawn_up()

        def state():
            return cluster.admin_loose("metadata", "check", "--no-wait").get("check", {})

        wait_for(lambda: "from device 2," in (state().get("waits_for") or ""), 120, "the check to wait for the disk", state)
        early = cluster.admin("metadata", "accept")["done"]
        assert "has not finished" in early, early
        unmounted.rename(disk)
        cluster.wait_up()
        assert lost_objects(cluster) == gone

        s3 = cluster.boto()
        for bucket, key, version, upload in gone:
            if upload:
                s3.abort_multipart_upload(Bucket=bucket, Key=key, UploadId=upload)
            else:
                s3.delete_object(Bucket=bucket, Key=key, VersionId=version)
        assert cluster.admin("metadata", "check")["lost"] == 0
        return {"check": "\n" + text.stdout, "accept": said, "accept before the end": early}


def restored_with_older_ring(world):
    """Data moved to a node that joined after the backup: it is readable again once that node has joined again."""
    keys = [f"key-{number}" for number in range(24)]
    policies = ("single", "ec-2-1")
    with world.cluster("store-older-ring", extra=SEPARATE) as cluster:
        cluster.admin("policy", "create", "single", "--copies", "1")
        cluster.admin("policy", "create", "ec-2-1", "--data-fragments", "2", "--parity", "1")
        s3 = cluster.boto()
        for policy in policies:
            create_bucket(s3, policy, policy)
            for key in keys:
                s3.put_object(Bucket=policy, Key=key, Body=body(key))
        backup = back_up(cluster, world.folder / "backups")

        def blobs():
            return {device["device"]: device["blobs"] for device in cluster.status()["devices"]}

        def add_disk():
            for policy in policies:
                builder = world.folder / "new.builder"
                cluster.admin("device", "add", "90", "--policy", policy, "--builder", builder, "--min-part-hours", "0")
                builder.unlink()
            wait_settled(cluster)
            wait_for(lambda: sum(blobs().values()) == 4 * len(keys), 400, "surplus copies to be removed", blobs)

        def read_all():
            s3 = cluster.boto()
            for policy, key in itertools.product(policies, keys):
                assert s3.get_object(Bucket=policy, Key=key)["Body"].read() == body(key), (policy, key)

        config = newcomer(cluster, 9, 90)
        with running(cluster, config):
            add_disk()
            moved = blobs()[90]
        shutil.rmtree(config.with_name("metadata"))
        restore(cluster, backup)
        cluster.up()
        lost = lost_objects(cluster)
        assert lost, "nothing has moved"

        config.write_text(config.read_text().replace("open = true", "open = false"))
        cluster.admin("node", "add", "--token-out", config.with_name("join-token"))
        with running(cluster, config):
            assert lost_objects(cluster) == set()
            read_all()
            wait_for(lambda: cluster.status()["short_chunks"] == 0, 120, "repair", cluster.problems)
            assert blobs()[90] == moved, "the disk lost blobs before it was in a ring"
            add_disk()
            cluster.admin("metadata", "accept")
            read_all()
            assert cluster.admin("verify")["whole"]
        return {"blobs on the later disk": moved, "objects listed without it": len(lost)}


@contextlib.contextmanager
def running(cluster, config):
    """A node that `halo up` does not know, from the moment when its disk serves."""
    with config.with_name("halo.log").open("a") as log:
        process = start(cluster, config, stderr=log)

    def serves():
        return any(one["device"] == 90 and not one["problem"] for one in cluster.admin_loose("status")["devices"])

    try:
        wait_for(serves, REJOIN_SECONDS_MAX, "the new node's disk to serve", cluster.problems)
        yield
    finally:
        process.terminate()
        process.wait(60)


def body(key):
    return key.encode() * 5000


def put_parts(s3, bucket, key):
    which = {"Bucket": bucket, "Key": key, "UploadId": s3.create_multipart_upload(Bucket=bucket, Key=key)["UploadId"]}
    bodies = enumerate((b"p" * PART_BYTES, body(key)), 1)
    parts = [{"PartNumber": n, "ETag": s3.upload_part(**which, PartNumber=n, Body=part)["ETag"]} for n, part in bodies]
    s3.complete_multipart_upload(**which, MultipartUpload={"Parts": parts})


def wait_reclaimed(cluster):
    s3 = cluster.boto()

    def is_reclaimed():
        # The delay runs by shard time, which an idle shard advances only now and then.
        for bucket in ("copies", "coded", "versions"):
            s3.put_object(Bucket=bucket, Key="tick", Body=b"")
        return cluster.status()["deleted_streams"] == 0

    wait_for(is_reclaimed, 60, "the old data to be reclaimed", cluster.status)


def back_up(cluster, folder):
    cluster.admin("metadata", "backup", "--to", folder)
    return next(folder.glob("*.halo"))


def restore(cluster, backup):
    """Stops the cluster, destroys all metadata stores and restores the first."""
    cluster.down()
    for node in cluster.storage_nodes():
        shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
    cluster.admin("metadata", "restore", "--from", backup, "--config", cluster.data / "node-1" / "node.toml")


def lost_objects(cluster):
    """Bucket, key, version and upload of all that `metadata check` lists."""
    done = cluster.run("admin", "metadata", "check", "--json", *cluster.place)
    assert done.stdout, done
    report = json.loads(done.stdout)
    assert report["check"]["state"] == "ended" and report["lost"] == len(report["objects"]), report
    assert done.returncode == (1 if report["lost"] else 0), done
    return {(one["bucket"], one["key"], one["version"], one["upload"]) for one in report["objects"]}


def cut_log(folder):
    log = max((folder / "db").glob("*.log"))
    with log.open("r+b") as file:
        file.truncate(log.stat().st_size // 2)


def start_without_waiting(cluster):
    """`halo up` waits until every node is ready, which a quarantined one is not until it has joined again."""
    cluster.spawn_up()


def wait_member(world, cluster, node):
    """Waits until a node votes in every shard again; returns how long it took."""
    begun = time.monotonic()
    seen = None
    while time.monotonic() - begun < REJOIN_SECONDS_MAX:
        seen = cluster.admin_loose("status")
        shards = seen["shards"]
        roles = [m["role"] for s in shards for m in s["members"] if m["node"] == node]
        if len(roles) == len(shards) and all(role in ("leader", "follower") for role in roles):
            cluster.wait_up()
            return time.monotonic() - begun
        time.sleep(0.5)
    raise AssertionError(f"node {node} is not a member again after {REJOIN_SECONDS_MAX} s: {seen}")


def incarnation_log(cluster, node):
    return (cluster.data / f"node-{node}" / "halo.log").read_text()
