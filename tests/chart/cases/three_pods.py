"""A cluster under constant writes, through all that Kubernetes and an operator do to it."""

import json
import signal

from cases.one_node import check_tls
from kit.waiting import wait_for
from kubernetes import SECONDS_MAX
from release import CLUSTER, is_serving, processes, refusal, restarts, signal_all
from writers import Writers


def run(world):
    with world.release("three", **CLUSTER, buckets=[{"name": "load"}]) as release:
        release.upgrade()
        release.helm("test", "halo")
        addresses = {pod["status"]["podIP"] for pod in release.pods().values()}
        with Writers(release, "load") as writers:
            for step in (roll, evict_one, delete_all, wipe, grow, shrink, grow_again, renew):
                world.say(step.__name__)
                step(release)
                writers.go_on()
        assert not addresses & {pod["status"]["podIP"] for pod in release.pods().values()}
        for step in (kill_all, lose_majority, reinstall):
            world.say(step.__name__)
            step(release)
            objects = writers.verify()
        release.admin("verify")
        check_tls(release)
    return {"objects": objects}


def roll(release):
    release.upgrade(buckets=[{"name": "load"}, {"name": "later"}])
    release.boto().head_bucket(Bucket="later")


def evict(release, pod):
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    release.kubectl("create", "--raw", f"/api/v1/namespaces/{release.namespace}/pods/{pod}/eviction", "--filename", "-", input=json.dumps(eviction))


def evict_one(release):
    wait_for(lambda: release.get("pdb", "halo")["status"]["disruptionsAllowed"], SECONDS_MAX, "the budget")
    evict(release, "halo-1")
    assert "disruption budget" in refusal(lambda: evict(release, "halo-2"))
    release.wait_ready()


def delete_all(release):
    """No budget limits this. The pods take turns by themselves."""
    release.kubectl("delete", "pods", "--selector", "app.kubernetes.io/component=node")
    release.wait_ready()


def wipe(release):
    release.follow("Replace lost claims")
    release.wait_ready()
    release.wait_nodes(1, 2, 3)


def grow(release):
    release.follow("Grow")
    release.values["replicas"] = 4
    release.wait_nodes(1, 2, 3, 4)


def shrink(release):
    release.follow("Shrink")
    release.values["replicas"] = 3
    release.wait_nodes(1, 2, 3)
    assert release.claim_folder("disk1-halo-3").exists()


def grow_again(release):
    release.upgrade(replicas=4)
    release.wait_nodes(1, 2, 3, 5)


def renew(release):
    def certificate():
        return release.kubectl("exec", "halo-0", "--", "cat", "/etc/halo/tls/node.crt")

    before = certificate()
    release.kubectl("exec", "halo-0", "--", "touch", "--date", "31 days ago", "/etc/halo/tls/node.crt")
    wait_for(lambda: certificate() != before, SECONDS_MAX, "a new certificate")
    release.admin("certificate", "reload")


def kill_all(release):
    sidecars, servers = processes("kubernetes", "sidecar"), processes("server", "--config")
    signal_all(sidecars + servers, signal.SIGSTOP)
    release.kubectl("delete", "pods", "--selector", "app.kubernetes.io/component=node", "--force", "--grace-period=0")
    signal_all(sidecars + servers)
    release.wait_ready()
    release.wait_nodes(1, 2, 3, 5)


def lose_majority(release):
    """Three nodes hang until their liveness probes restart them. The fourth is not ready meanwhile, and is left alone."""
    signal_all(processes("server", "--config")[1:], signal.SIGSTOP)
    wait_for(lambda: not any(map(is_serving, release.pods().values())), SECONDS_MAX, "no pod to be ready")
    release.wait_ready()
    assert min(map(restarts, release.pods().values())) == 0 < max(map(restarts, release.pods().values()))


def reinstall(release):
    release.uninstall()
    release.upgrade()
    release.wait_nodes(1, 2, 3, 5)
