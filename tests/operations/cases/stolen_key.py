"""docs/backups.md (LOCK-1): with a node down, the backup's own key destroys all it may over S3 and Swift; the guide recovers every file."""

from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from typing import Any

import backups
import requests
from kit import tree
from kit.cluster import Cluster
from kit.locks import expire_after, refused, versions
from kit.runner import Figures, World
from reader import COMMAND_SECONDS_MAX, Reader

BUCKET = "vault"
#: Leaves pruned packs and index files behind delete markers, and a snapshot that reuses older data.
NEXT_BACKUP = """
. ./vault.env
rm files/GPL-2
restic --cacert "$CA" backup files
restic --cacert "$CA" forget --keep-last 1 --prune --max-unused 0
"""


def run(world: World) -> Figures:
    set_up, extend, recover = backups.LOCKED
    reader = backups.reader_of(world, "restic", "rclone", "aws")
    reader.environment |= {"HALO_PROXY__SWIFT__V1_ACCESS_KEYS": "true", "AWS_EC2_METADATA_DISABLED": "true"}
    with backups.practice_cluster(reader):
        cluster = Cluster(reader.folder / "bin" / "halo", reader.folder / "halo-data")
        cluster.info = cluster.ask("up", "--detach")
        backups.more_files(reader)
        (reader.folder / "restic.password").write_text("practice")
        reader.follow(set_up)
        cluster.kill(3)
        done = reader.run(NEXT_BACKUP)
        assert done.returncode == 0, done.stdout + done.stderr
        reader.follow(extend)
        now, s3 = datetime.now(timezone.utc), reader.s3("backup.env")
        current = s3.list_objects_v2(Bucket=BUCKET)["Contents"]
        for row in current:
            assert s3.head_object(Bucket=BUCKET, Key=row["Key"])["ObjectLockRetainUntilDate"] > now + timedelta(days=30), row

        reader.environment["BEFORE"] = now.isoformat()
        locked, swift = versions(s3, BUCKET), swift_client(reader, cluster)
        destroy_over_swift(swift, locked, current)
        destroy_over_s3(s3)
        left = versions(s3, BUCKET)
        assert all(version in left for version in locked), "LOCK-1: a locked version is gone"
        assert reader.run('. ./vault.env; restic --cacert "$CA" snapshots').returncode != 0, "the repository is unharmed"

        reader.follow(recover)
        tree.assert_same(tree.digest(reader.folder / "files"), reader.folder / "from-vault" / "files", "the recovered backup")
    return {"locked versions": len(locked)}


def swift_client(reader: Reader, cluster: Cluster) -> Callable[..., None]:
    """Logs in with the backup's key. The client sends a request to the bucket and checks its status."""
    access, secret, ca = reader.run('. ./backup.env; printf "%s\\n" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" "$CA"').stdout.splitlines()
    project = next(row["project"] for row in cluster.admin("bucket", "list")["buckets"] if row["name"] == BUCKET)
    session = requests.Session()
    session.trust_env, session.verify = False, ca
    credentials = {"X-Auth-User": f"{project}:{access}", "X-Auth-Key": secret}
    login = session.get(f"{cluster.info['swift']['endpoint']}/auth/v1.0", headers=credentials, timeout=COMMAND_SECONDS_MAX)
    login.raise_for_status()
    session.headers["X-Auth-Token"] = login.headers["X-Auth-Token"]

    def expect(status: int, method: str, path: str, headers: dict[str, str] | None = None) -> None:
        response = session.request(method, f"{login.headers['X-Storage-Url']}/{BUCKET}{path}", headers=headers, timeout=COMMAND_SECONDS_MAX)
        assert response.status_code == status, f"{method} {path} {headers}: {response.status_code} {response.text}"

    return expect


def destroy_over_swift(expect: Callable[..., None], locked: list[dict[str, str]], current: list[dict[str, Any]]) -> None:
    expect(409, "POST", "", {"X-Versions-Enabled": "false"})
    for version in locked:
        expect(403, "DELETE", f"/{version['Key']}?version-id={version['VersionId']}")
    for row in current:
        path = f"/{row['Key']}"
        for headers in ({"X-Object-Manifest": "other/segments"}, {"X-Delete-After": "60"}, {"Content-Encoding": "gzip"}):
            expect(403, "POST", path, headers)
        # The recovery goes by time, so a write must not be able to date itself back.
        expect(201, "PUT", path, {"X-Timestamp": f"{row['LastModified'].timestamp() + 1:.5f}"})
        expect(204, "DELETE", path)
    expect(409, "DELETE", "")


def destroy_over_s3(s3: Any) -> None:
    refused("InvalidBucketState", s3.put_bucket_versioning, Bucket=BUCKET, VersioningConfiguration={"Status": "Suspended"})
    s3.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"})
    expire_after(s3, BUCKET, 1)
    stored = versions(s3, BUCKET)
    s3.delete_objects(Bucket=BUCKET, Delete={"Objects": stored + versions(s3, BUCKET, "DeleteMarkers")}, BypassGovernanceRetention=True)
    for version in stored:
        refused("AccessDenied", s3.put_object_retention, Bucket=BUCKET, **version, Retention={}, BypassGovernanceRetention=True)
        refused("AccessDenied", s3.delete_object, Bucket=BUCKET, **version, BypassGovernanceRetention=True)
        s3.put_object(Bucket=BUCKET, Key=version["Key"], Body=b"overwritten")
        s3.delete_object(Bucket=BUCKET, Key=version["Key"])
    s3.put_object(Bucket=BUCKET, Key=f"snapshots/{'0' * 64}", Body=b"no snapshot")
    refused("BucketNotEmpty", s3.delete_bucket, Bucket=BUCKET)
