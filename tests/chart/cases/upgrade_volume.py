"""The single node opens the volume of a container of release 0.3."""

import os

from kit import clients
from kit.runner import Skipped
from kit.waiting import wait_for
from kubernetes import SECONDS_MAX
from release import ADMIN


def run(world):
    if not world.options.previous:
        raise Skipped("it needs --previous")
    kubernetes, body = world.kubernetes, os.urandom(5 << 20)
    image = kubernetes.build_image(world.options.previous)
    kubernetes.load(image)
    with world.release("earlier", persistence={"existingClaim": "old"}, buckets=[{"name": "old", "versioning": True}]) as release:
        release.claim("old", "of-a-container", "earlier")
        keys = [{"name": "HALO_UP_ACCESS_KEY", "value": ADMIN["accessKey"]}, {"name": "HALO_UP_SECRET_KEY", "value": ADMIN["secretKey"]}]
        security = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
        container = {"name": "halo", "image": image, "env": keys, "securityContext": security}
        spec = {
            "containers": [container | {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "old"}}],
            "securityContext": {"runAsNonRoot": True, "fsGroup": 10001, "seccompProfile": {"type": "RuntimeDefault"}},
            "automountServiceAccountToken": False,
        }
        wait_for(lambda: release.get("serviceaccounts")["items"], SECONDS_MAX, "the default service account")
        kubernetes.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "old", "namespace": "earlier"}, "spec": spec})
        wait_for(lambda: kubernetes.succeeds("kubectl", "exec", "old", "--", "halo", "up", "--check"), SECONDS_MAX, "release 0.3")
        service, release.endpoint = release.endpoint, f"http://{release.get('pod', 'old')['status']['podIP']}:9000"
        s3 = release.boto()
        s3.create_bucket(Bucket="old")
        s3.put_object(Bucket="old", Key="plain", Body=body)
        s3.put_object(Bucket="old", Key="encrypted", Body=body, ServerSideEncryption="AES256")
        release.kubectl("delete", "pod", "old")
        # As a container engine leaves a named volume.
        clients.run(["chmod", "-R", "g-ws", release.claim_folder("old")], kubernetes.environment, SECONDS_MAX)

        release.endpoint = service
        release.upgrade(admin={"password": ""})
        s3 = release.boto()
        assert all(s3.get_object(Bucket="old", Key=key)["Body"].read() == body for key in ("plain", "encrypted"))
        assert s3.get_bucket_versioning(Bucket="old")["Status"] == "Enabled"
