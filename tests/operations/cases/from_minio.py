"""docs/from-minio.md against a real MinIO that changes between the passes. `tests/transfer` checks what an import keeps."""

from kit.minio import Minio
from reader import Reader, need, s3_client


def run(world):
    need("aws")
    reader = Reader(world, "from-minio.md")
    reader.expect_sections("Set up", "Plan", "Check for hidden keys", "Copy", "Users and policies", "Switch", "The way back")
    with Minio(world.folder) as minio, reader.finally_running("halo down"):
        reader.environment |= minio.variables | {"AWS_EC2_METADATA_DISABLED": "true"}
        minio.mc("mb", "--with-versioning", "minio/photos")
        minio.mc("admin", "user", "add", "minio", "gallery", "the-old-secret")
        minio.mc("admin", "policy", "attach", "minio", "readwrite", "--user", "gallery")
        hiding = minio.s3.put_object(Bucket="photos", Key="a", Body=b"x")["VersionId"]
        for key in (others := ("a/b/c", "a-b", "ab/c")):
            minio.s3.put_object(Bucket="photos", Key=key, Body=b"x")
        reader.environment["MINIO_DISK"] = disk = str(world.folder / "minio-data")
        reader.follow("Check for hidden keys")
        assert reader.run("cat hiding.txt").stdout == f"{disk}/photos/a/\n"
        minio.s3.delete_object(Bucket="photos", Key="a", VersionId=hiding)
        versions = {}
        for heading in ("Set up", "Plan", "Copy", "Users and policies", "Switch"):
            versions[heading] = minio.s3.put_object(Bucket="photos", Key="report", Body=heading.encode())["VersionId"]
            reader.follow(heading)
        halo = s3_client(reader.s3("halo.env").meta.endpoint_url, "gallery", "the-old-secret")
        assert halo.get_object(Bucket="photos", Key="a/b/c")["Body"].read() == b"x"
        for heading, version in versions.items():
            assert halo.get_object(Bucket="photos", Key="report", VersionId=version)["Body"].read() == heading.encode()
        reader.follow("The way back")
        halo.put_object(Bucket="photos", Key="report", Body=b"after the switch")
        assert reader.run("halo admin replication status --wait").returncode == 0
        assert minio.s3.get_object(Bucket="photos", Key="report")["Body"].read() == b"after the switch"
        assert len(minio.s3.list_object_versions(Bucket="photos")["Versions"]) == len(others) + len(versions) + 1
    return {}
