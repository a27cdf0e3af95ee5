"""What Helm makes of the chart without Kubernetes."""

import json
import shutil
import subprocess
from pathlib import Path

import yaml
from kit.cluster import own_environment
from kit.runner import Skipped
from kubernetes import search_path, version_of
from release import CHART

ODD = "a\"b'c\n{{ d }}: $(HOME) \\ é"
EVERYTHING = {
    "admin": {"accessKey": "first", "secretKey": "01234567", "password": ODD.replace("\n", " ")},
    "buckets": [{"name": "one", "lock": {"mode": "COMPLIANCE", "days": 30}, "lifecycle": [{"prefix": ODD, "abortUploadsDays": 1}]}],
    "users": [{"name": "a+b", "accessKey": "a-b", "secretKey": "a-long-secret", "buckets": {"one": "read"}}],
    "settings": {"proxy": {"memory_bytes": 402653184}, "log": {"filter": ODD}},
    "podAnnotations": {"note": ODD},
    "tls": {"existingSecret": "tls"},
    "ingress": {"enabled": True, "host": "s3.example.org", "tlsSecret": "s3", "annotations": {"note": ODD}},
    "console": {"ingress": {"enabled": True, "host": "console.example.org"}},
    "metrics": {"serviceMonitor": {"enabled": True}, "rules": {"enabled": True}},
    "serviceAccountTokens": {"enabled": True},
}
REFUSED = [
    ({"replicas": 2}, "two replicas survive no failure"),
    ({"replicas": 4, "cluster": {"metadataCopies": 5}}, "replicas must be at least"),
    ({"replicas": 3, "persistence": {"existingClaim": "c"}}, "is for a single node"),
    ({"admin": {"accessKey": "first", "secretKey": 12345678}}, "/admin/secretKey': got number, want string"),
    ({"admin": {"accessKey": "first"}}, "set both"),
    ({"users": [{"name": "u"}]}, "needs either secretKey or existingSecret"),
    ({"buckets": [{"name": 'a"\nb'}]}, "/buckets/0/name"),
    ({"buckets": [{"name": "one", "lock": {"days": 1}}]}, "mode"),
    ({"admin": {"password": ODD}}, "must be one line"),
    ({"users": [{"name": "ci", "secretKey": "12345678"}]}, "set its accessKey"),
    ({"users": [{"name": "app", "secretKey": "1234 5678"}]}, "without spaces"),
    ({"users": [{"name": "app", "existingSecret": "s", "policies": ["p"]}]}, "which is not declared"),
    ({"users": [{"name": "app", "existingSecret": "s", "buckets": {"*-logs": "read"}}]}, "*-logs"),
    ({"buckets": [{"name": "one"}] * 2}, "buckets lists one twice"),
    ({"cluster": {"maintenance": True}}, "need 3 or more replicas"),
    ({"bukets": []}, "bukets"),
    ({"ingress": {"enabled": True}}, "ingress needs a host"),
]


def run(world):
    if not shutil.which("helm", path=search_path()):
        raise Skipped("helm is missing (./dev test installs it with micromamba)")
    environment = own_environment() | {"PATH": search_path(), "HOME": str(world.folder), "KUBECONFIG": "/dev/null"}

    def helm(values, *words):
        return subprocess.run(["helm", *words, "--values", "-"], input=json.dumps(values), env=environment, capture_output=True, text=True)

    def render(values, chart=CHART):
        first, second = (helm(values, "template", "app", chart) for _ in range(2))
        assert first.returncode == 0 and first.stdout == second.stdout, first.stderr
        return {(found["kind"], found["metadata"]["name"]): found for found in yaml.safe_load_all(first.stdout) if found}

    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == version_of(world.halo)
    for replicas in (1, 3):
        values = EVERYTHING | {"replicas": replicas}
        assert helm(values, "lint", "--strict", CHART).returncode == 0
        found = render(values)
        declared = json.loads(found["ConfigMap", "app-halo"]["data"]["declarations.json"])
        assert declared["buckets"][0]["lifecycle"] == [{"prefix": ODD, "abort_uploads_days": 1}]
        assert found["Ingress", "app-halo"]["metadata"]["annotations"] == {"note": ODD}
        assert found["PrometheusRule", "app-halo"]["spec"] == yaml.safe_load((CHART / "files/halo.rules.yml").read_text())
        secret = found.pop(("Secret", "app-halo"))
        assert declared["users"][0]["secret_key_file"].removeprefix("secret/app-halo/") in secret["data"] and "a-long-secret" not in str(found)
        assert (("PodDisruptionBudget", "app-halo") in found) == (replicas == 3)
    spec = json.loads(found["StatefulSet", "app-halo"]["spec"]["template"]["metadata"]["annotations"]["halo/spec"])
    assert spec["hosts"]["settings"]["log"] == {"filter": ODD} and spec["hosts"]["settings"]["proxy"]["memory_bytes"] == 402653184

    # Values are only added: these stay valid, and stay the defaults.
    assert render(yaml.safe_load((Path(__file__).parent / "0.4-values.yaml").read_text())) == render({})
    for values, sentence in REFUSED:
        done = helm(values, "template", "app", CHART)
        assert done.returncode == 1 and sentence in done.stderr, (values, done.stderr)

    parent = world.folder / "parent"
    shutil.copytree(CHART, parent / "charts/halo")
    dependency = {"name": "halo", "version": chart["version"], "alias": "store", "condition": "store.enabled"}
    (parent / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "parent", "version": "1.0.0", "dependencies": [dependency]}))
    assert ("StatefulSet", "app-store") in render({"global": {"any": 1}, "store": EVERYTHING | {"enabled": True}}, parent)
    assert not render({"store": {"enabled": False}}, parent)
