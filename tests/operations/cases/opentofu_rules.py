"""OpenTofu sets replication and notification rules, and its second plan is empty."""

from tofu import Tofu, offline


@offline
def run(world):
    with world.cluster("rules", nodes=1) as cluster:
        (secret := world.folder / "secret").write_text("not-used")
        cluster.admin("remote", "add", "west", "http://127.0.0.1:9", "--access-key", "east", "--secret-file", secret, "--project", "default")
        cluster.admin("target", "add", "indexer", "http://127.0.0.1:9", "--project", "default")
        s3, tofu = cluster.boto(), Tofu(world.folder, "rules.tf", cluster.environment())
        s3.create_bucket(Bucket="state")
        tofu.run("init")
        tofu.run("apply", "-auto-approve")
        tofu.run("plan", "-detailed-exitcode")
        s3.put_object(Bucket="photos", Key="in/a.jpg", Body=b"x")
        assert [cluster.admin_loose(kind, "status")["queues"][0]["backlog"] for kind in ("replication", "target")] == [1, 1]
        tofu.run("destroy", "-auto-approve")
    return {}
