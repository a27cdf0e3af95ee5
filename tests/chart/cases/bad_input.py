"""Values and claims that must be refused with a sentence, and leave the data alone."""

import shutil

from kit.apart import command
from kit.waiting import wait_for
from kubernetes import SECONDS_MAX
from release import ADMIN, CHART, CLUSTER, is_serving, refusal

LOCKED = {"name": "locked", "lock": {"mode": "COMPLIANCE", "days": 30}}
ODD_VALUES = {"settings": {"audit": {"file": "/data/a\"b'c$(HOME)\\\nd"}}, "ingress": {"enabled": True, "host": "s3.example.org"}}


def run(world):
    too_few_nodes(world)
    single_node(world)
    cluster(world)


def too_few_nodes(world):
    with world.release("bad-spread", replicas=3) as release:
        release.upgrade(wait=False)
        wait_for(lambda: any("waiting for these pods" in release.log(pod) for pod in release.pods()), SECONDS_MAX, "the first pod to wait")
        wait_for(lambda: str(release.pods()).count("didn't match pod anti-affinity") == 2, SECONDS_MAX, "the others to find no node")


def single_node(world):
    admin = {"accessKey": "", "secretKey": "", "password": "", "existingSecret": "admin"}
    user = {"name": "app", "existingSecret": "app", "buckets": {"locked": "read"}}
    with world.release("bad-one", admin=admin, buckets=[LOCKED], users=[user], **ODD_VALUES) as release:
        release.upgrade(wait=False)
        release.wait_log("halo-0", "cannot read the secret file /etc/halo-admin/accessKey")
        release.secret("admin", **ADMIN)
        release.wait_ready()
        release.wait_log("halo-0", 'user "app": cannot read the secret file /etc/halo-declared/secret/app/secretKey')
        assert "failed" in refusal(lambda: release.helm("test", "halo"))
        assert "a\"b'c$(HOME)\\" in release.kubectl("exec", "halo-0", "--", "ls", "/data")
        assert {item["spec"]["rules"][0]["host"] for item in release.get("ingress")["items"]} == {"s3.example.org"}
        release.secret("app", secretKey="00112233\n")
        release.wait_status(lambda status: not status["warnings"], "the declarations")
        release.boto(key="app", secret="00112233").list_objects_v2(Bucket="locked")

        release.upgrade(buckets=[{"name": "new"}, LOCKED | {"lock": {"mode": "COMPLIANCE", "days": 29}}])
        assert "the declared lock is weaker" in release.log("halo-0")
        assert [warning["kind"] for warning in release.admin("status")["warnings"]] == ["declarations_failed"]
        s3 = release.boto()
        assert s3.get_object_lock_configuration(Bucket="locked")["ObjectLockConfiguration"]["Rule"]["DefaultRetention"]["Days"] == 30
        assert len(s3.list_buckets()["Buckets"]) == 1
        assert "cannot become each other" in refusal(lambda: release.upgrade(**CLUSTER))


def cluster(world):
    with world.release("bad-three", **CLUSTER, buckets=[{"name": "data"}]) as release:
        small = release.claim("disk1-halo-2", "small", "small")
        command("mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", small)
        (small / "lost+found").write_bytes(bytes(1 << 20))
        release.upgrade(wait=False)
        release.wait_log("halo-2", "must have free space")
        command("mount", "-o", "remount,size=2g", small)
        release.wait_ready()
        release.boto().put_object(Bucket="data", Key="kept", Body=b"x" * 100_000)

        assert "can only rise" in refusal(lambda: release.upgrade(cluster={"shards": 4}))
        assert "cannot change" in refusal(lambda: release.upgrade(cluster={"copies": 2}))
        # Argo CD renders without a connection, so the first pod has to refuse.
        rendered = release.helm("template", "halo", CHART, "--values", release.folder / "values.yaml", "--show-only", "templates/statefulset.yaml")
        release.kubectl("apply", "--server-side", "--field-manager=helm", "--force-conflicts", "--filename", "-", input=rendered)
        release.wait_log("halo-2", "the cluster keeps 3 copies")
        assert [name for name, pod in release.pods().items() if is_serving(pod)] == ["halo-0", "halo-1"]
        release.kubectl("delete", "pod", "halo-1", "--wait=false")
        release.wait_log("halo-1", "node 2 must keep running")
        assert release.admin("status")["nodes"][1]["up"]
        pod = release.pods()["halo-1"]["metadata"]["uid"]
        release.kubectl("exec", "halo-1", "--", "touch", "/etc/halo/stop-now")
        wait_for(lambda: pod not in str(release.pods()), SECONDS_MAX, "the pod to stop")
        release.upgrade()

        mark = release.claim_folder("disk1-halo-1") / "claim.json"
        text = mark.read_text()
        mark.write_text(text.replace('"cluster":"', '"cluster":"ff'))
        release.kubectl("delete", "pod", "halo-1")
        files = command("find", mark.parent, "-printf", "%p %s %T@\\n")
        release.wait_log("halo-1", "a claim of this pod holds data of the cluster ff")
        assert files == command("find", mark.parent, "-printf", "%p %s %T@\\n")
        mark.write_text(text)
        release.wait_ready()

        # A node starts again with a full claim.
        with (small / "filler").open("wb") as filler:
            command("mount", "-o", f"remount,size={shutil.disk_usage(small).used + (1 << 20)}", small)
            filler.write(bytes(shutil.disk_usage(small).free))
        release.kubectl("delete", "pod", "halo-2")
        release.wait_ready()
        release.wait_status(lambda status: "full" in str(status["problems"]), "the full disk to be reported")
        wait_for(lambda: release.boto().get_object(Bucket="data", Key="kept")["Body"].read() == b"x" * 100_000, SECONDS_MAX, "the object")
        command("mount", "-o", "remount,size=2g", small)
