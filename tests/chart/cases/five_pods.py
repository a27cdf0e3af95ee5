"""Zones, several disks, the values that change a running cluster, an outdated Secret, and fewer replicas without a drain."""

import json

from cases.one_node import check_service_account
from kit.waiting import wait_for
from kubernetes import NODE, SECONDS_MAX
from release import ADMIN, CLUSTER, merged
from writers import Writers

LABEL = "topology.kubernetes.io/zone"


def run(world):
    values = merged(CLUSTER, {"cluster": {"disks": 2, "zoneLabel": LABEL}, "buckets": [{"name": "load"}]})
    world.kubernetes.run("kubectl", "label", "node", NODE, f"{LABEL}=east", "--overwrite")
    with world.release("five", **values, serviceAccountTokens={"enabled": True}) as release:
        release.upgrade()
        check_service_account(release, {"key": ADMIN["accessKey"], "secret": ADMIN["secretKey"]}, "load")
        with Writers(release, "load") as writers:
            world.kubernetes.run("kubectl", "label", "node", NODE, f"{LABEL}=west", "--overwrite")
            outdated = release.get("secret", "halo-cluster")["data"]
            release.upgrade(replicas=5)
            status = release.wait_nodes(1, 2, 3, 4, 5)
            assert sorted(disk["zone"] for disk in status["placement"]) == [1] * 6 + [2] * 4
            lose_claims_of_last_node(release, outdated)

            release.upgrade(cluster={"metadataCopies": 5, "shards": 10, "rootKeys": 2})
            release.wait_status(lambda status: [len(shard["members"]) for shard in status["shards"]] == [5] * 11, "five voters in 11 shards")
            assert "but its node is in east" in release.log("halo-0")
            release.kubectl("exec", "halo-0", "--", "sh", "-c", "halo admin keys backup --to /tmp/keys && halo admin keys rotate --root")

            release.kubectl("scale", "statefulset", "halo", "--replicas", "4")
            release.wait_log("halo-0", "is not drained, so its claims stay")
            wait_for(lambda: "halo-4" not in release.pods(), SECONDS_MAX, "the pod to end")
            release.wait_status(lambda status: [node["name"] for node in status["nodes"] if not node["up"]], "the node to be reported")
            release.kubectl("scale", "statefulset", "halo", "--replicas", "5")
            release.wait_nodes(1, 2, 3, 4, 5)
            writers.go_on()
        return {"objects": writers.verify()}


def lose_claims_of_last_node(release, outdated):
    """The first free id in the outdated Secret belongs to another pod."""
    pod = next(name for name in release.pods() if f"{name} is node 5" in release.log(name))
    release.kubectl("replace", "--filename", "-", input=json.dumps(release.get("secret", "halo-cluster") | {"data": outdated}))
    release.kubectl("delete", "pvc", *(f"{claim}-{pod}" for claim in ("metadata", "disk1", "disk2")), "--wait=false")
    release.kubectl("delete", "pod", pod)
    release.wait_log(pod, f"{pod} is node 5")
    release.wait_ready()
    release.wait_nodes(1, 2, 3, 4, 5)
