"""MinIO's `mc` undoes deletions and restores earlier states. It relies on the order of versions and delete markers."""

from datetime import timedelta

from kit.clients import Mc, is_installed
from kit.runner import Skipped


def run(world):
    if not is_installed(Mc):
        raise Skipped("mc is not installed")
    with world.cluster("versions", nodes=1, extra=("--region", "RegionOne")) as cluster:
        s3, mc = cluster.boto(), Mc(cluster, "versions", world.folder, timeout=120)
        mc.run("mb", "halo/versions")
        mc.run("version", "enable", "halo/versions")
        for key, body in (("a", b"first"), ("a", None), ("a", b"second"), ("b", b"only"), ("b", None)):
            if body:
                s3.put_object(Bucket="versions", Key=key, Body=body)
            else:
                s3.delete_object(Bucket="versions", Key=key)

        latest = max(marker["LastModified"] for marker in s3.list_object_versions(Bucket="versions")["DeleteMarkers"])
        after = (latest + timedelta(seconds=1)).strftime("%Y-%m-%dT%H:%M:%SZ")
        restored = world.folder / "restored"
        mc.run("cp", "--recursive", "--rewind", after, "halo/versions/", f"{restored}/")
        assert {file.name: file.read_bytes() for file in restored.iterdir()} == {"a": b"second"}

        mc.run("undo", "--recursive", "--force", "halo/versions/")
        assert mc.run("cat", "halo/versions/b") == "only"
        versions = s3.list_object_versions(Bucket="versions")["Versions"]
        assert [(version["Key"], version["Size"]) for version in versions] == [("a", len("first")), ("b", len("only"))]
    return {}
