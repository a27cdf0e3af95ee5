"""Plain objects, versions and a container, as an earlier release has written them into its data folder."""

import hashlib

PLAIN, VERSIONED = "plain", "versioned"
CONTAINER = "photos"
# Up to 4 KiB lie in the metadata store, more on devices.
SIZES = (0, 1, 4096, 4097, 30_000, 300_000)
PART = 5 << 20
LARGE = 2 * PART + 12_345


def body(name, size):
    """Bytes that differ from object to object, and that compress well."""
    seed = hashlib.sha256(name.encode()).digest()
    return (seed * (size // len(seed) + 1))[:size]


def varied(name, size):
    """As `body`, but with a prime period: no two chunks or fragments are equal."""
    return (hashlib.shake_128(name.encode()).digest(251) * (size // 251 + 1))[:size]


def fill(cluster):
    """Writes a first part of what `check` asks for."""
    s3 = cluster.boto()
    s3.create_bucket(Bucket=PLAIN)
    for size in SIZES:
        name = f"{size} bytes/ü"
        s3.put_object(Bucket=PLAIN, Key=name, Body=body(name, size), Metadata={"size": str(size)}, Tagging="colour=blue")
    s3.put_object(Bucket=PLAIN, Key="deleted", Body=body("deleted", 10_000))
    s3.delete_object(Bucket=PLAIN, Key="deleted")
    upload = s3.create_multipart_upload(Bucket=PLAIN, Key="large")["UploadId"]
    data, parts = body("large", LARGE), []
    for number, start in enumerate(range(0, LARGE, PART), 1):
        piece = data[start : start + PART]
        tag = s3.upload_part(Bucket=PLAIN, Key="large", UploadId=upload, PartNumber=number, Body=piece)["ETag"]
        parts.append({"PartNumber": number, "ETag": tag})
    s3.complete_multipart_upload(Bucket=PLAIN, Key="large", UploadId=upload, MultipartUpload={"Parts": parts})
    begun = s3.create_multipart_upload(Bucket=PLAIN, Key="begun")["UploadId"]
    s3.upload_part(Bucket=PLAIN, Key="begun", UploadId=begun, PartNumber=1, Body=body("begun", 70_000))


def fill_further(cluster):
    """Writes the rest."""
    s3 = cluster.boto()
    s3.create_bucket(Bucket=VERSIONED)
    s3.put_bucket_versioning(Bucket=VERSIONED, VersioningConfiguration={"Status": "Enabled"})
    for version in range(3):
        s3.put_object(Bucket=VERSIONED, Key="key", Body=body(f"version {version}", 5000))
    s3.delete_object(Bucket=VERSIONED, Key="key")

    swift = swift_client(cluster)
    swift.put_container(CONTAINER, {"X-Container-Meta-Colour": "green"})
    swift.put_object(CONTAINER, "one.jpg", body("one.jpg", 9000), headers={"X-Object-Meta-Place": "here"})


def check(cluster):
    """Finds everything as it was written, and goes on with it."""
    s3 = cluster.boto()
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=PLAIN)["Contents"]]
    assert keys == sorted([f"{size} bytes/ü" for size in SIZES] + ["large"]), keys
    for size in SIZES:
        name = f"{size} bytes/ü"
        found = s3.get_object(Bucket=PLAIN, Key=name)
        assert found["Body"].read() == body(name, size), name
        assert found["Metadata"] == {"size": str(size)}, found["Metadata"]
        assert s3.get_object_tagging(Bucket=PLAIN, Key=name)["TagSet"] == [{"Key": "colour", "Value": "blue"}]
    large = s3.get_object(Bucket=PLAIN, Key="large")
    assert large["Body"].read() == body("large", LARGE) and large["ETag"].endswith('-3"')
    [begun] = s3.list_multipart_uploads(Bucket=PLAIN)["Uploads"]
    [part] = s3.list_parts(Bucket=PLAIN, Key="begun", UploadId=begun["UploadId"])["Parts"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": part["ETag"]}]}
    s3.complete_multipart_upload(Bucket=PLAIN, Key="begun", UploadId=begun["UploadId"], MultipartUpload=parts)
    assert s3.get_object(Bucket=PLAIN, Key="begun")["Body"].read() == body("begun", 70_000)

    listed = s3.list_object_versions(Bucket=VERSIONED)
    assert len(listed["DeleteMarkers"]) == 1 and len(listed["Versions"]) == 3, listed
    versions = [entry["VersionId"] for entry in listed["Versions"]]
    bodies = [s3.get_object(Bucket=VERSIONED, Key="key", VersionId=version)["Body"].read() for version in versions]
    assert bodies == [body(f"version {version}", 5000) for version in (2, 1, 0)]

    swift = swift_client(cluster)
    headers, data = swift.get_object(CONTAINER, "one.jpg")
    assert data == body("one.jpg", 9000) and headers["x-object-meta-place"] == "here", headers
    assert swift.head_container(CONTAINER)["x-container-meta-colour"] == "green"

    for size in SIZES:
        s3.put_object(Bucket=PLAIN, Key=f"new {size}", Body=body("new", size))
        assert s3.get_object(Bucket=PLAIN, Key=f"new {size}")["Body"].read() == body("new", size)
    s3.delete_object(Bucket=PLAIN, Key="large")
    return len(keys) + len(versions) + 1


def swift_client(cluster):
    # The catalog in the folder names the port that the cluster had.
    return connection(cluster, object_storage_url=cluster.info["swift"]["storage_url"])


def catalog_url(cluster, service):
    """Where the catalog says that a service is."""
    return connection(cluster, service_type=service).get_auth()[0]


def connection(cluster, **options):
    import swiftclient

    keystone = cluster.info["keystone"]
    domain = {"user_domain_name": keystone["domain"], "project_domain_name": keystone["domain"]}
    return swiftclient.Connection(
        authurl=keystone["auth_url"],
        user=keystone["user"],
        key=keystone["password"],
        auth_version="3",
        os_options={"project_name": keystone["project"], **domain, **options},
    )
