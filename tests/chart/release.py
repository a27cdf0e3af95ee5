"""A release of the chart, in a namespace of its own that enforces the `restricted` Pod Security level."""

import base64
import contextlib
import json
import os
import shutil
import signal
from pathlib import Path

import boto3
import botocore.config
import yaml
from kit import apart, clients, page
from kit.waiting import wait_for
from kubernetes import ROOT, SECONDS_MAX

CHART = ROOT / "packaging/helm/halo"
ADMIN = {"accessKey": "administrator", "secretKey": "the-first-secret", "password": "the first password"}
# All pods run on the one Kubernetes node.
CLUSTER = {"replicas": 3, "cluster": {"onePodPerNode": False, "expectedDisks": 3}}


def merged(base, changes):
    both = {key: merged(base[key], value) for key, value in changes.items() if isinstance(base.get(key), dict) and isinstance(value, dict)}
    return base | changes | both


class Release:
    def __init__(self, kubernetes, namespace, values):
        self.kubernetes, self.namespace = kubernetes, namespace
        self.values = merged({"admin": ADMIN, "resources": {"requests": {"cpu": "250m"}}}, values)
        self.folder = kubernetes.folder.parent / namespace
        self.folder.mkdir()
        self.endpoint = f"http://halo.{namespace}.svc.cluster.local:9000"
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        kubernetes.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace, "labels": labels}})
        kubernetes.run("kubectl", "config", "set-context", "--current", "--namespace", namespace)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            for name in self.pods():
                with contextlib.suppress(AssertionError):
                    (self.folder / f"{name}.log").write_text(self.kubectl("describe", "pod", name) + self.log(name))
        self.kubectl("delete", "namespace", self.namespace, "--wait=false")
        wait_for(lambda: not self.pods(), SECONDS_MAX, "the pods to end")

    def kubectl(self, *words, **more):
        return self.kubernetes.run("kubectl", "--namespace", self.namespace, *words, **more)

    def helm(self, *words):
        return self.kubernetes.run("helm", "--namespace", self.namespace, *words)

    def get(self, *words):
        return json.loads(self.kubectl("get", *words, "--output", "json"))

    def upgrade(self, wait=True, **changes):
        """Installs or upgrades. The values stay as they were if Helm refuses."""
        values = merged(self.values, changes)
        (self.folder / "values.yaml").write_text(yaml.safe_dump(values))
        self.helm("upgrade", "--install", "halo", CHART, "--values", self.folder / "values.yaml")
        self.values = values
        if wait:
            self.wait_ready()

    def wait_ready(self):
        def is_ready():
            found, count = self.get("statefulset", "halo"), self.values.get("replicas", 1)
            pods = self.pods().values()
            is_current = found["status"].get("observedGeneration") == found["metadata"]["generation"]
            is_new = all(pod["metadata"]["labels"]["controller-revision-hash"] == found["status"].get("updateRevision") for pod in pods)
            return is_current and is_new and len(pods) == count and all(map(is_serving, pods))

        wait_for(is_ready, SECONDS_MAX, "every pod to be ready", lambda: self.kubectl("get", "pods"))

    def uninstall(self):
        self.helm("uninstall", "halo")
        wait_for(lambda: not self.pods(), SECONDS_MAX, "the pods to end")

    def pods(self):
        pods = self.get("pods", "--selector", "app.kubernetes.io/component=node")["items"]
        return {pod["metadata"]["name"]: pod for pod in pods}

    def log(self, pod):
        """Of the containers that have started."""
        texts = []
        for container in ("prepare", "sidecar", "halo"):
            with contextlib.suppress(AssertionError):
                texts.append(self.kubectl("logs", pod, "--container", container))
        return "".join(texts)

    def wait_log(self, pod, text):
        wait_for(lambda: text in self.log(pod), SECONDS_MAX, f"{text!r} in the log of {pod}", lambda: self.log(pod)[-3000:])

    def admin(self, *words, pod="halo-0"):
        return json.loads(self.kubectl("exec", pod, "--", "halo", "admin", *words, "--json"))

    def wait_status(self, condition, what):
        last = [None]

        def holds():
            with contextlib.suppress(AssertionError):
                last[0] = self.admin("status")
                return condition(last[0])

        wait_for(holds, SECONDS_MAX, what, lambda: last[0] and (last[0]["problems"], last[0]["placement"]))
        return last[0]

    def wait_nodes(self, *nodes):
        """Waits until exactly these nodes are members, and all hold their share of a healthy cluster."""

        def holds(status):
            sharing = {disk["node"] for disk in status["placement"] if disk["partitions"] and not disk["partitions_before"]}
            return status["healthy"] and sharing == {node["node"] for node in status["nodes"]} == set(nodes)

        return self.wait_status(holds, f"a healthy cluster of the nodes {nodes}")

    def secret(self, name, **values):
        data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
        secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data}
        self.kubectl("apply", "--filename", "-", input=json.dumps(secret))

    def claim_folder(self, claim):
        return self.kubernetes.folder / "volumes" / self.get("pvc", claim)["spec"]["volumeName"]

    def claim(self, name, volume, storage_class):
        """Makes a claim on a new volume before the StatefulSet does, and returns its folder."""
        spec = {"storageClassName": storage_class, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name, "namespace": self.namespace}, "spec": spec}
        self.kubernetes.create(self.kubernetes.volume(volume, storage_class), claim)
        return self.kubernetes.folder / "volumes" / volume

    def environment(self, key=ADMIN["accessKey"], secret=ADMIN["secretKey"]):
        """For aws, restic and rclone."""
        aws = {"ENDPOINT_URL": self.endpoint, "ACCESS_KEY_ID": key, "SECRET_ACCESS_KEY": secret, "DEFAULT_REGION": "us-east-1"}
        rclone = {"TYPE": "s3", "PROVIDER": "Other", "ENV_AUTH": "true", "ENDPOINT": self.endpoint}
        environment = self.kubernetes.environment | {"RESTIC_PASSWORD": clients.PASSWORD, "AWS_EC2_METADATA_DISABLED": "true"}
        environment.pop("AWS_CA_BUNDLE", None)
        return environment | {f"AWS_{k}": v for k, v in aws.items()} | {f"RCLONE_CONFIG_HALO_{k}": v for k, v in rclone.items()}

    def boto(self, service="s3", key=ADMIN["accessKey"], secret=ADMIN["secretKey"], **more):
        config = botocore.config.Config(retries={"mode": "standard", "max_attempts": 10}, connect_timeout=5, s3={"addressing_style": "path"})
        keys = {"aws_access_key_id": key, "aws_secret_access_key": secret, "region_name": "us-east-1"}
        return boto3.client(service, endpoint_url=self.endpoint, config=config, **keys, **more)

    def follow(self, heading):
        """Runs the commands of a section of the manual."""
        manual = ROOT / "docs/kubernetes.md"
        if not (self.folder / "packaging").exists():
            shutil.copytree(CHART, self.folder / CHART.relative_to(ROOT))
        problem, printed = page.run_all(manual, page.sections(manual.read_text())[heading], self.folder, self.environment())
        assert not problem, problem
        return printed


def is_serving(pod):
    conditions = {condition["type"]: condition["status"] for condition in pod["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]


def restarts(pod):
    return sum(container["restartCount"] for container in pod["status"]["containerStatuses"])


def processes(*words):
    """The pids of the processes whose command line has these words."""
    found = []
    for pid in apart.processes():
        with contextlib.suppress(OSError):
            if set(words) <= set(Path(f"/proc/{pid}/cmdline").read_text().split("\0")):
                found.append(pid)
    return found


def signal_all(pids, number=signal.SIGKILL):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def refusal(job):
    """What a command says when it fails."""
    try:
        job()
    except AssertionError as error:
        return str(error)
    raise AssertionError("the command succeeded")
