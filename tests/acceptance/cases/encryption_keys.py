"""Root keys are rotated, lost and restored, and nothing that the cluster writes holds plain bytes or keys."""

import base64
import os
import shutil
from pathlib import Path

from botocore.exceptions import ClientError
from kit.cluster import ONCE, Cluster, variables
from kit.runner import Figures, OwnClusters
from kit.waiting import wait_for

BUCKET = "secrets"
#: Random, so that compression does not hide them from the search.
SECRET, PUBLIC, CUSTOMER_KEY = (os.urandom(32) for _ in range(3))
CUSTOMER = {"SSECustomerAlgorithm": "AES256", "SSECustomerKey": CUSTOMER_KEY}
MODES = {"s3": {"ServerSideEncryption": "AES256"}, "kms": {"ServerSideEncryption": "aws:kms", "SSEKMSKeyId": "alias/db"}, "c": CUSTOMER}
REPEATS = (2, 10_000)


def write(cluster: Cluster, prefix: str) -> None:
    s3 = cluster.boto()
    for repeats in REPEATS:
        s3.put_object(Bucket=BUCKET, Key=f"{prefix}/plain/{repeats}", Body=PUBLIC * repeats)
        for mode, headers in MODES.items():
            s3.put_object(Bucket=BUCKET, Key=f"{prefix}/{mode}/{repeats}", Body=SECRET * repeats, **headers)


def read(cluster: Cluster, prefix: str = "") -> int:
    s3 = cluster.boto()
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=BUCKET, Prefix=prefix)["Contents"]]
    for key in keys:
        _, mode, repeats = key.split("/")
        body = s3.get_object(Bucket=BUCKET, Key=key, **(CUSTOMER if mode == "c" else {}))["Body"].read()
        assert body == (PUBLIC if mode == "plain" else SECRET) * int(repeats), key
    return len(keys)


def expect_refusals(cluster: Cluster, reason: str) -> None:
    proxies = sum("proxy" in process["role"] for process in cluster.info["processes"])
    wait_for(lambda: cluster.problems().get("keys_unavailable", "").count(reason) == proxies, 30, reason, cluster.problems)
    s3 = cluster.boto(retries=ONCE)
    for call, headers in ((s3.get_object, {}), (s3.put_object, MODES["s3"])):
        try:
            call(Bucket=BUCKET, Key="first/s3/2", **headers)
        except ClientError as error:
            assert error.response["Error"]["Code"] == "ServiceUnavailable" and reason in str(error), error
        else:
            raise AssertionError(f"accepted: {reason}")
    assert read(cluster, "first/plain") == read(cluster, "first/c") == len(REPEATS)


def search(folder: Path, key_files: list[Path]) -> None:
    roots = [bytes.fromhex(line.split()[1]) for line in key_files[0].read_text().splitlines()[1:]]
    hidden = [form for secret in (SECRET, CUSTOMER_KEY, *roots) for form in (secret, secret.hex().encode(), base64.b64encode(secret))]
    places = set()
    for file in folder.rglob("*"):
        if file.is_file() and file not in key_files:
            data = file.read_bytes()
            assert not any(form in data for form in hidden), file
            if PUBLIC in data:
                places.update(file.parts)
    assert {"metadata", "device-0", "backups"} <= places, f"the search misses unencrypted objects: {places}"


def run(world: OwnClusters) -> Figures:
    first, second, backups = (world.folder / name for name in ("keys-1", "keys-2", "backups"))
    with variables({"HALO_ENCRYPTION__CUSTOMER_KEYS_WITHOUT_TLS": "true"}), world.cluster("keys") as cluster:
        key_file = cluster.data / "secrets/encryption-keys"
        cluster.boto().create_bucket(Bucket=BUCKET)
        cluster.admin("keys", "create", "db")
        assert "keys_not_backed_up" not in cluster.problems()
        write(cluster, "first")
        link = first.with_name("link-to-node")
        link.symlink_to(cluster.data / "node-2")
        for inside in (cluster.data / "keys", cluster.data / "node-1/device-0/keys", link / "keys"):
            assert "does not count" in cluster.admin("keys", "backup", "--to", inside)["done"]
            assert inside.read_bytes() == key_file.read_bytes()
            inside.unlink()
        assert "keys_not_backed_up" in cluster.problems()
        cluster.admin("keys", "backup", "--to", first)
        assert "keys_not_backed_up" not in cluster.problems() and first.stat().st_mode & 0o777 == 0o600
        assert "exists" in cluster.admin_refused("keys", "backup", "--to", first)

        cluster.admin("keys", "rotate")
        write(cluster, "second")
        cluster.admin("metadata", "backup", "--to", backups)
        cluster.admin("keys", "add-root")
        assert "keys backup" in cluster.admin_refused("keys", "rotate", "--root")
        cluster.admin("keys", "backup", "--to", second)
        cluster.admin("keys", "rotate", "--root")
        write(cluster, "third")
        listed = cluster.admin("keys", "list")
        assert [root["state"] for root in listed["roots"]] == ["previous", "current"] and {key["version"] for key in listed["keys"]} == {2}
        assert read(cluster) == 24 and "roots/rotate" in str(cluster.admin("audit"))

        key_file.write_text(second.read_text().replace(cluster.status()["cluster"], "0f" * 16))
        expect_refusals(cluster, "another cluster")
        cluster.down()
        search(world.folder, [second, first, key_file])

        key_file.unlink()
        for store in cluster.data.glob("node-*/metadata"):
            shutil.rmtree(store)
        cluster.admin("metadata", "restore", "--from", next(backups.iterdir()), "--config", cluster.data / "node-1/node.toml")
        cluster.up()
        expect_refusals(cluster, "is missing")
        assert "key backup" in cluster.admin_refused("keys", "add-root") and not key_file.exists()
        for backup in (first, second):
            shutil.copy(backup, key_file)
            wait_for(lambda: "keys_unavailable" not in cluster.problems(), 30, "the restored key file")
            assert read(cluster) == 16
        write(cluster, "fourth")
        return {"objects read after the restore": read(cluster)}
