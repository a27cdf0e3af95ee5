"""docs/replication.md: two practice clusters, a failover, and the return to a new cluster."""

from reader import Reader, need


def run(world):
    need("aws", "openssl")
    reader = Reader(world, "replication.md")
    reader.environment["AWS_EC2_METADATA_DISABLED"] = "true"
    reader.expect_sections("Two sites", "Fail over", "Return")
    with reader.finally_running("halo down --data east || true; halo down --data west"):
        for heading in reader.sections:
            reader.follow(heading)
        assert [entry["Key"] for entry in reader.s3("east.env").list_objects_v2(Bucket="backup")["Contents"]] == ["first", "second"]
    return {}
