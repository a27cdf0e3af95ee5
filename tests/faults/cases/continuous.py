"""Continuous backups of the metadata: restores to any time, a second destination, and files that are damaged or missing."""

import contextlib
import datetime
import itertools
import shutil
import threading
import time
import urllib.error

from kit.cluster import ONCE, variables
from kit.volumes import Volumes
from kit.waiting import wait_for

from cases.backups import metrics
from cases.grown_stores import BUCKETS, SECONDS_MAX, check_all, create_buckets, is_balanced, put_all, voters, wait_whole
from cases.volume_restore import needs_qemu_io, qemu_io, recover

LOST_SECONDS_MAX = 30


def settings(folder, **more):
    """Continuous backups alone, into a folder that the nodes share."""
    folder.mkdir(exist_ok=True)
    keys = {"METADATA_BACKUP_DIR": folder, "METADATA_BACKUP_MODE": "continuous", **more}
    return variables({f"HALO_STORAGE__{key}": str(value) for key, value in keys.items()})


def state(cluster, place="continuous"):
    return (cluster.admin_loose("status").get("metadata_backup") or {}).get(place) or {}


def wait_backed_up(cluster, place="continuous"):
    """Returns the time of the call, as `--until` takes it, once the backup reaches it."""
    now = datetime.datetime.now(datetime.timezone.utc)
    wait_for(lambda: (state(cluster, place).get("until_ms") or 0) > now.timestamp() * 1000, SECONDS_MAX, "the backup", lambda: state(cluster, place))
    return now.isoformat(timespec="milliseconds")


def destroy(cluster):
    for node in cluster.storage_nodes():
        cluster.kill(node)
    cluster.down()
    for node in cluster.storage_nodes():
        shutil.rmtree(cluster.data / f"node-{node}" / "metadata")


def restoring(cluster, *words):
    return ("metadata", "restore", *words, "--config", cluster.data / "node-1" / "node.toml")


def restore(cluster, *words):
    said = cluster.admin(*restoring(cluster, *words))["done"]
    cluster.spawn_up()
    if cluster.nodes > 1:
        wait_whole(cluster)
    cluster.wait_up()
    return said


@contextlib.contextmanager
def writing(cluster):
    """Writes numbered objects to all buckets in turn. Yields the times at which they were acknowledged."""
    s3, times = cluster.boto(retries=ONCE, read_timeout=60), []
    stopped = threading.Event()

    def work():
        with contextlib.suppress(Exception):
            for number, bucket in enumerate(itertools.cycle(BUCKETS)):
                s3.put_object(Bucket=bucket, Key=f"n/{number:07}", Body=body(number))
                times.append(time.time())
                if stopped.wait(0.02):
                    return

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield times
    finally:
        stopped.set()
        thread.join()


def body(number):
    return f"{number:07}".encode() * (1000 if number % 3 else 10)


def restored_count(cluster):
    """How many of the numbered objects there are. Each was written after the one before, so no shard may be ahead of another."""
    s3 = cluster.boto()
    pages = (page for bucket in BUCKETS for page in s3.get_paginator("list_objects_v2").paginate(Bucket=bucket, Prefix="n/"))
    numbers = sorted(int(entry["Key"][2:]) for page in pages for entry in page.get("Contents", []))
    assert numbers == list(range(len(numbers))), f"missing: {sorted(set(range(numbers[-1])) - set(numbers))}"
    for number in numbers[-20:]:
        assert s3.get_object(Bucket=BUCKETS[number % len(BUCKETS)], Key=f"n/{number:07}")["Body"].read() == body(number)
    return len(numbers)


def restored(nodes):
    def case(world):
        """All metadata is destroyed under load. It is restored to a chosen time, and then to the newest, with a volume that was being written."""
        needs_qemu_io()
        folder = world.folder / "backups"
        with settings(folder), world.cluster("continuous", nodes=nodes) as cluster:
            create_buckets(cluster)
            api = Volumes(cluster)
            volume = api.create(1)
            with contextlib.ExitStack() as attached:
                relay = attached.enter_context(api.attached(volume))
                wait_backed_up(cluster)
                with writing(cluster) as times:
                    for pattern in range(1, 4):
                        qemu_io(relay, f"write -P {pattern} 0 1M")
                        chosen = wait_backed_up(cluster)
                    assert "halo_continuous_backup_lag_seconds" in metrics(cluster)
                    assert "is sound" in cluster.admin(*restoring(cluster, "--from", folder, "--dry-run"))["done"]
                    wait_backed_up(cluster)
                    # The backup does not have this write, so its blocks must not replace the earlier ones.
                    qemu_io(relay, "write -P 4 0 1M")
                    destroyed = time.time()
                    destroy(cluster)
                with contextlib.suppress(urllib.error.URLError):
                    attached.close()
            assert not list(folder.glob("*.halo"))

            assert "volume_reclaim_delay_s" in restore(cluster, "--from", folder, "--until", chosen)
            count, before = restored_count(cluster), sum(at < datetime.datetime.fromisoformat(chosen).timestamp() for at in times)
            assert before - 1 <= count <= before + 1, (count, before)
            put_all(cluster, "unaccepted")

            destroy(cluster)
            restore(cluster, "--from", folder)
            lost = destroyed - times[min(restored_count(cluster), len(times) - 1)]
            assert lost <= LOST_SECONDS_MAX, lost
            assert cluster.admin("metadata", "check")["lost"] == 0
            with Volumes(cluster).attached(Volumes(cluster).create(1, source_volid=volume)) as relay:
                first = qemu_io(relay, "read -v 0 1").split()[1]
                assert first in ("03", "04"), first
                qemu_io(relay, f"read -P {int(first)} 0 1M")

            cluster.admin("metadata", "accept")
            put_all(cluster, "accepted")
            wait_backed_up(cluster)
            destroy(cluster)
            restore(cluster, "--from", folder)
            check_all(cluster, "accepted")
        return {"writes": len(times), "seconds lost": round(max(lost, 0), 1)}

    return case


def destination(world):
    """The second destination is another cluster's bucket. It is down, then full, and finally all that is left."""
    with world.cluster("site", nodes=1) as site:
        other, secret = site.boto(), world.folder / "secret"
        other.create_bucket(Bucket="offsite")
        secret.touch(0o600)
        secret.write_text(site.s3["secret_key"])
        keys = {key: site.s3[key] for key in ("endpoint", "region", "access_key")}
        keys |= {"bucket": "offsite", "prefix": "a b/c", "secret_key_file": secret}
        second = {f"METADATA_BACKUP_DESTINATION__{key.upper()}": f'"{value}"' for key, value in keys.items()}
        folder = world.folder / "backups"
        with contextlib.ExitStack() as stack:
            with settings(folder, RECLAIM_DELAY_S=60, **second):
                cluster = stack.enter_context(world.cluster("own", nodes=3))
            create_buckets(cluster)
            put_all(cluster, "a readable name")
            wait_backed_up(cluster, "destination")

            def wait_error(words):
                wait_for(lambda: words in (state(cluster, "destination").get("error") or ""), SECONDS_MAX, words, cluster.status)

            site.down()
            put_all(cluster, "while it was down")
            wait_error("cannot connect")
            wait_for(lambda: "backup_destination" in cluster.problems(), SECONDS_MAX, "the problem", cluster.problems)
            site.up()
            wait_backed_up(cluster, "destination")
            site.admin("quota", "set", "--bucket", "offsite", "--objects", 1)
            wait_error("Quota")
            site.admin("quota", "set", "--bucket", "offsite", "--objects", 100_000)
            put_all(cluster, "afterwards")
            wait_backed_up(cluster, "destination")
            cluster.wait_well(SECONDS_MAX)

            destroy(cluster)
            shutil.rmtree(folder)
            stored = other.list_objects_v2(Bucket="offsite")["Contents"]
            assert not any(b"readable name" in other.get_object(Bucket="offsite", Key=one["Key"])["Body"].read() for one in stored)
            with settings(folder, **second):
                restore(cluster, "--from-destination")
            for key in ("a readable name", "while it was down", "afterwards"):
                check_all(cluster, key)
    return {"files": len(stored)}


def bad_files(world):
    """One node's files stand in for another's. Without any, a restore says what is missing and stores nothing."""
    folder = world.folder / "backups"
    with settings(folder, RECLAIM_DELAY_S=60), world.cluster("bad-files") as cluster:
        create_buckets(cluster)
        put_all(cluster, "kept")
        wait_backed_up(cluster)
        assert "holds a metadata store" in cluster.admin_refused(*restoring(cluster, "--from", folder))
        destroy(cluster)

        def refusal(*words):
            said = cluster.admin_refused(*restoring(cluster, *words))
            assert not (cluster.data / "node-1" / "metadata" / "db").exists()
            return said

        (root,) = folder.iterdir()
        copies = sorted(root.glob("shard-1/*/*.last"))
        assert "before the oldest time" in refusal("--from", folder, "--until", "2020-01-01T00:00:00Z")
        assert "ends at" in refusal("--from", root, "--until", "2099-01-01T00:00:00+02:00")
        assert "write it as" in refusal("--from", root, "--until", "yesterday")
        assert "no continuous backup of this cluster" in refusal("--from", cluster.data)
        assert "is a file" in refusal("--from", copies[0], "--to-end")
        assert "no section" in refusal("--from-destination")

        secret = cluster.data / "secrets" / "cluster"
        right = secret.read_bytes()
        secret.write_bytes(right.strip()[::-1])
        assert "none of its files can be decrypted" in refusal("--from", folder)
        secret.write_bytes(right)

        sound = copies[-1].read_bytes()
        for file in copies:
            file.write_bytes(file.read_bytes()[:-1])
        assert "shard 1 has no complete full copy" in refusal("--from", folder)
        apart = world.folder / "apart" / copies[-1].relative_to(folder)
        apart.parent.mkdir(parents=True)
        apart.write_bytes(sound)
        copies[-1].unlink()
        for node in (2, 3):
            shutil.rmtree(root / "shard-1" / f"node-{node}")
        restore(cluster, "--from", folder, "--from", world.folder / "apart")
        check_all(cluster, "kept")
    return {}


def shard_lost(world):
    """A key shard of five nodes loses all its replicas, and comes from the continuous backup with its last writes."""
    folder = world.folder / "backups"
    with settings(folder, RECLAIM_DELAY_S=60), world.cluster("shard-lost", nodes=5) as cluster:
        create_buckets(cluster)
        wait_for(lambda: is_balanced(cluster), SECONDS_MAX, "the voters to be spread", cluster.status)
        put_all(cluster, "kept")
        wait_backed_up(cluster)
        held = voters(cluster)
        shard, lost = next((shard, nodes) for shard, nodes in held.items() if nodes != held[0])
        for node in lost:
            cluster.kill(node)
        for node in lost:
            shutil.rmtree(cluster.data / f"node-{node}" / "metadata")
        cluster.spawn_up()
        (root,) = folder.iterdir()
        plan = recover(cluster, ["--backup", root], len(lost))
        assert [one.get("backup") for one in plan["shards"] if one["shard"] == shard] == [str(root)], plan
        check_all(cluster, "kept")
        assert cluster.admin("metadata", "check")["lost"] == 0
        cluster.admin("metadata", "accept")
        wait_backed_up(cluster)
    return {}
