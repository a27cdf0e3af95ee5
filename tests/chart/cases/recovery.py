"""The manual's ways back after the cluster's Secret is lost, and after every pod has lost its metadata."""

import os
import time

from kit.apart import command
from release import CLUSTER, is_serving


def run(world):
    with world.release("recovery", **CLUSTER, buckets=[{"name": "data"}]) as release:
        # Nodes make backups only on another file system than the metadata's.
        for ordinal in range(3):
            command("mount", "-t", "tmpfs", "tmpfs", release.claim(f"metadata-halo-{ordinal}", f"memory-{ordinal}", f"memory-{ordinal}"))
        release.upgrade()
        body, s3 = os.urandom(1 << 20), release.boto()
        s3.put_object(Bucket="data", Key="secret", Body=body, ServerSideEncryption="AES256")
        written_ms = time.time() * 1000
        release.follow("Back up the Secret")

        release.uninstall()
        release.kubectl("delete", "secret", "halo-cluster")
        release.upgrade(wait=False)
        release.wait_log("halo-0", "Restore that cluster's Secret")
        release.follow("Restore the Secret")
        release.wait_ready()
        assert s3.get_object(Bucket="data", Key="secret")["Body"].read() == body

        def is_backed_up(status):
            return (((status.get("metadata_backup") or {}).get("continuous") or {}).get("until_ms") or 0) > written_ms

        cluster = release.wait_status(is_backed_up, "a backup of the object")["cluster"]
        release.uninstall()
        release.kubectl("delete", "pvc", *(f"metadata-halo-{ordinal}" for ordinal in range(3)))
        release.upgrade(wait=False)
        release.wait_log("halo-0", "this node had a store")
        assert not any(map(is_serving, release.pods().values())), "DUR-5: the founders founded a second cluster"
        release.follow("Restore the metadata")
        release.wait_ready()
        release.admin("metadata", "accept")
        assert release.wait_nodes(1, 2, 3)["cluster"] == cluster
        assert s3.get_object(Bucket="data", Key="secret")["Body"].read() == body
