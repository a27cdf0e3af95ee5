"""LOCK-1: the clocks of five nodes and the client jump three days ahead. Nothing expires until `halo admin clock accept`."""

import subprocess

from kit import metrics
from kit.clock import faked_clock
from kit.cluster import Cluster, variables
from kit.locks import expire_after, retain_for_a_day
from kit.runner import Figures, OwnClusters
from kit.waiting import wait_for

DAY = 86_400
#: A short day makes the expirer's rounds frequent.
LIFECYCLE_DAY = 20
SECONDS_MAX = 90


def run(world: OwnClusters) -> Figures:
    environment = {"HALO_PROXY__LIFECYCLE_DAY_S": str(LIFECYCLE_DAY)}
    with faked_clock(world.folder) as set_clock, variables(environment), world.cluster("jump", nodes=5) as cluster:
        s3 = cluster.boto()
        s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        retain_for_a_day(s3, "locked")
        version = s3.put_object(Bucket="locked", Key="k", Body=b"x")["VersionId"]
        s3.create_bucket(Bucket="ageing")
        expire_after(s3, "ageing", DAY // LIFECYCLE_DAY)
        s3.put_object(Bucket="ageing", Key="k", Body=b"x")
        delete, head = f"delete-object --bucket locked --key k --version-id {version}", "head-object --bucket ageing --key k"

        set_clock(3 * DAY)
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


def error_of(cluster: Cluster, words: str) -> str:
    """Runs the AWS CLI, which signs with the cluster's clock. Returns nothing if it succeeds."""
    command = ["aws", "--endpoint-url", cluster.s3["endpoint"], "s3api", *words.split()]
    done = subprocess.run(command, env=cluster.environment(), capture_output=True, text=True, timeout=SECONDS_MAX)
    return f"{done.returncode}: {done.stderr}" if done.returncode else ""
