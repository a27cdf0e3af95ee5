"""Beside release 0.3: as the remote, during an upgrade, and as a proxy that was left behind."""

from kit.cluster import ONCE, SEPARATE, Cluster
from kit.locks import refused
from kit.runner import Skipped
from kit.sites import add_remote, assert_same, every_kind, history, notify, replicate, rule, set_rules, wait_drained, wait_warning
from kit.waiting import kill, wait_for
from servers import Webhook


def run(world):
    if not (previous := world.options.previous):
        raise Skipped("it needs release 0.3: pass --previous")
    with world.cluster("old", halo=previous, extra=SEPARATE) as old, world.cluster("new", nodes=1) as new, Webhook.running() as hook:
        one, other = old.boto(retries=ONCE), new.boto()
        for s3 in (one, other):
            s3.create_bucket(Bucket="data", ObjectLockEnabledForBucket=True)
        every_kind(one, "data")
        before = history(one, "data")
        add_remote(new, "other", old)
        set_rules(other, "data", rule("other/data"))
        other.put_object(Bucket="data", Key="waits", Body=b"x")
        wait_warning(new, "too old")

        old.down()
        old.halo = str(world.halo)
        old.up()
        assert history(one, "data") == before
        refused("InvalidArgument", one.delete_object, Bucket="data", Key="report", VersionId="an-id-of-another-store")
        for words in (("target", "add", "hook", hook.url), ("replication", "allow", "data", "--access-key", old.s3["access_key"])):
            assert "upgrade finish" in old.admin_refused(*words)
        old.admin("upgrade", "finish")
        replicate(new, old, "data")
        replicate(old, new, "data", ExistingObjectReplication={"Status": "Enabled"})
        wait_drained(old, new)
        assert_same(one, other, "data")
        assert set(before) < set(history(other, "data"))

        old.admin("target", "add", "hook", hook.url, "--project", "default")
        one.create_bucket(Bucket="watched")
        notify(one, "watched", "hook")
        kill(old.process(role="proxy"))
        old.info = Cluster(previous, old.data, extra=SEPARATE).up()
        behind = old.boto(retries=ONCE)
        behind.put_object(Bucket="watched", Key="reported", Body=b"x")
        refused("InternalError", behind.put_object, Bucket="data", Key="refused", Body=b"x")
        kill(old.process(role="proxy"))
        old.up()
        wait_for(lambda: hook.records, 60, "the event of the old proxy's write")
    return {}
