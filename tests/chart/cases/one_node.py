"""One pod, from the manual's install to a reinstall: restic, declared users, TLS, STS and `helm test`."""

import json
import os
from pathlib import Path

from botocore.exceptions import ClientError
from kit import clients
from kit.waiting import wait_for
from kubernetes import SECONDS_MAX
from release import ADMIN, processes, refusal, restarts

IDLE_MIB_MAX = 150


def run(world):
    with world.release("one") as release:
        release.follow("Install")
        release.follow("Back up with restic")
        secret = (release.folder / "restic.secret").read_text().strip()
        stored = json.loads(release.kubectl("exec", "halo-0", "--", "cat", "credentials.json"))
        admin = {"key": stored["access_key"], "secret": stored["secret_key"]}
        idle_mib = sum(map(resident_mib, processes("server", "--config") + processes("--supervised")))

        def restic(*words, bucket="backup"):
            command = ["restic", "--no-cache", "--repo", f"s3:{release.endpoint}/{bucket}", *words]
            return clients.run(command, release.environment("restic", secret), SECONDS_MAX)

        user = {"name": "restic", "existingSecret": "restic", "buckets": {"backup": "read-write"}}
        release.values |= {"admin": {}, "persistence": {"size": "50Gi"}}
        release.upgrade(buckets=[{"name": "backup"}, {"name": "other"}], users=[user], resources={"limits": {"memory": "512Mi"}})
        assert "Access Denied" in refusal(lambda: restic("init", bucket="other"))
        (source := release.folder / "source").mkdir()
        for number in range(world.pick(2, 16)):
            (source / str(number)).write_bytes(os.urandom(64 << 20))
        restic("backup", source)
        assert restarts(release.pods()["halo-0"]) == 0, "the limit of memory killed the node"

        release.kubectl("delete", "pod", "halo-0")
        release.wait_ready()
        release.upgrade(buckets=[{"name": "later", "versioning": True}])
        s3 = release.boto(**admin)
        assert [bucket["Name"] for bucket in s3.list_buckets()["Buckets"]] == ["backup", "later", "other"]

        # An upgrade without a change restarts nothing, but applies the declarations again.
        pod = release.pods()["halo-0"]["metadata"]["uid"]
        s3.delete_bucket(Bucket="later")
        release.upgrade()
        wait_for(lambda: len(s3.list_buckets()["Buckets"]) == 3, SECONDS_MAX, "the bucket to return")
        release.secret("restic", secretKey=(secret := "0123456789"))
        wait_for(lambda: can_list(release.boto(key="restic", secret=secret), "backup"), SECONDS_MAX, "the new secret")
        assert release.pods()["halo-0"]["metadata"]["uid"] == pod

        release.uninstall()
        release.upgrade(serviceAccountTokens={"enabled": True})
        restic("check", "--read-data")
        check_service_account(release, admin)
        check_tls(release, admin)
        assert stored["secret_key"] not in release.log("halo-0") and secret not in release.log("halo-0")
    assert idle_mib < IDLE_MIB_MAX or "debug" in world.halo.parts, idle_mib
    return {"idle memory, MiB": idle_mib}


def resident_mib(pid):
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS:")) // 1024


def can_list(s3, bucket):
    try:
        return bool(s3.list_objects_v2(Bucket=bucket))
    except ClientError:
        return False


def check_service_account(release, admin, bucket="backup"):
    """The API server has its default rules: it shows its keys to nobody who is not authenticated."""
    iam, issuer = release.boto("iam", **admin), "kubernetes.default.svc.cluster.local"
    provider = iam.create_open_id_connect_provider(Url=f"https://{issuer}", ClientIDList=["halo"])["OpenIDConnectProviderArn"]
    condition = {"StringEquals": {f"{issuer}:sub": f"system:serviceaccount:{release.namespace}:default"}}
    trust = {"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": provider}, "Condition": condition}
    role = iam.create_role(RoleName="job", AssumeRolePolicyDocument=json.dumps({"Version": "2012-10-17", "Statement": trust}))["Role"]
    iam.attach_role_policy(RoleName="job", PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")

    def list_as(account):
        (token := release.folder / "token").write_text(release.kubectl("create", "token", account, "--audience", "halo").strip())
        environment = release.environment("", "") | {"AWS_ROLE_ARN": role["Arn"], "AWS_WEB_IDENTITY_TOKEN_FILE": str(token)}
        return clients.run(["aws", "s3", "ls"], environment, SECONDS_MAX)

    assert bucket in list_as("default")
    assert "AccessDenied" in refusal(lambda: list_as("halo"))


def check_tls(release, admin=None):
    certificate, key = release.kubernetes.certificate(release.namespace, f"DNS:halo.{release.namespace}.svc.cluster.local")
    release.kubectl("create", "secret", "tls", "tls", "--cert", certificate, "--key", key)
    release.upgrade(tls={"existingSecret": "tls"})
    release.endpoint = release.endpoint.replace("http:", "https:")
    admin = admin or {"key": ADMIN["accessKey"], "secret": ADMIN["secretKey"]}
    assert release.boto(verify=str(release.kubernetes.ca), **admin).list_buckets()["Buckets"]
    console = f"https://halo.{release.namespace}.svc.cluster.local:9777/"
    address = release.get("service", "halo-console")["spec"]["clusterIP"]
    page = release.kubernetes.run("curl", "--fail", "--cacert", release.kubernetes.ca, "--connect-to", f"::{address}:", console)
    assert "<html" in page
    release.helm("test", "halo")
