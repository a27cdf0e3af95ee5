"""LOCK-1: the clocks of five nodes and the client jump three days ahead. Nothing expires until `halo admin clock accept`."""

import subprocess
from pathlib import Path

from kit import metrics
from kit.cluster import Cluster, variables
from kit.locks import expire_after, retain_for_a_day
from kit.runner import Figures, OwnClusters, Skipped
from kit.waiting import wait_for

DAY = 86_400
#: A short day makes the expirer's rounds frequent.
LIFECYCLE_DAY = 20
SECONDS_MAX = 90


def run(world: OwnClusters) -> Figures:
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        raise Skipped("faketime is not installed")
    clock = world.folder / "clock"
    set_clock(clock, 0)
    environment = {
        "LD_PRELOAD": str(library),
        "FAKETIME_TIMESTAMP_FILE": str(clock),
        "FAKETIME_CACHE_DURATION": "1",
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "NO_FAKE_STAT": "1",
        "HALO_PROXY__LIFECYCLE_DAY_S": str(LIFECYCLE_DAY),
    }
    with variables(environment), world.cluster("jump", nodes=5) as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        retain_for_a_day(s3, "locked")
        version = s3.put_object(Bucket="locked", Key="k", Body=b"x")["VersionId"]
        s3.create_bucket(Bucket="ageing")
        expire_after(s3, "ageing", DAY // LIFECYCLE_DAY)
        s3.put_object(Bucket="ageing", Key="k", Body=b"x")
        delete, head = f"delete-object --bucket locked --key k --version-id {version}", "head-object --bucket ageing --key k"

        set_clock(clock, 3 * DAY)
        wait_for(lambda: set(metrics.values(cluster, "halo_lifecycle_stopped")) == {1}, SECONDS_MAX, "every expirer to stop", cluster.problems)
        wait_for(lambda: "clock_off" not in cluster.problems(), SECONDS_MAX, "the clocks to agree", cluster.problems)
        said = cluster.problems()["clock_jump"]
        assert "halo admin clock accept" in said, said
        assert "AccessDenied" in error_of(cluster, delete)
        assert not error_of(cluster, "put-object --bucket ageing --key new")
        assert not error_of(cluster, head)

        cluster.admin("clock", "accept")
        assert "clock_jump" not in cluster.problems()
        assert not error_of(cluster, delete)
        wait_for(lambda: "404" in error_of(cluster, head), SECONDS_MAX, "the rule to act", cluster.status)
        assert not error_of(cluster, "head-object --bucket ageing --key new")
    return {"the status says": said}


def set_clock(clock: Path, seconds: int) -> None:
    """Replaces the file in one step, so that no process reads it empty."""
    new = clock.with_suffix(".new")
    new.write_text(f"{seconds:+d}")
    new.replace(clock)


def error_of(cluster: Cluster, words: str) -> str:
    """Runs the AWS CLI, which signs with the cluster's clock. Returns nothing if it succeeds."""
    command = ["aws", "--endpoint-url", cluster.s3["endpoint"], "s3api", *words.split()]
    done = subprocess.run(command, env=cluster.environment(), capture_output=True, text=True, timeout=SECONDS_MAX)
    return f"{done.returncode}: {done.stderr}" if done.returncode else ""
