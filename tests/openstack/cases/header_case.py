"""Each API spells the names of its response headers as its original does, on the wire."""

import socket
from urllib.parse import urlsplit

from image_service import create, upload
from kit.keystone import Service

SECONDS_MAX = 60


def spelled(url, token=None):
    """The header names of the response to a GET."""
    parts = urlsplit(url)
    head = f"GET {url.split(parts.netloc, 1)[1]} HTTP/1.1\r\nHost: {parts.netloc}\r\nConnection: close\r\n"
    with socket.create_connection((parts.hostname, parts.port), SECONDS_MAX) as connection:
        connection.sendall((head + (f"X-Auth-Token: {token}\r\n" if token else "") + "\r\n").encode())
        response = connection.makefile("rb").read()
    return {line.split(b":")[0].decode() for line in response.split(b"\r\n\r\n")[0].split(b"\r\n")[1:]}


def run(cluster):
    s3, images = cluster.boto(), Service(cluster.info["keystone"], "image")
    s3.create_bucket(Bucket="spelled")
    s3.put_object(Bucket="spelled", Key="k", Body=b"x", CacheControl="no-cache", Metadata={"Colour": "red"})
    image = create(images, "spelled")
    upload(images, image, bytes(1024))
    signed = s3.generate_presigned_url("get_object", {"Bucket": "spelled", "Key": "k"})
    compute = Service(cluster.info["keystone"], "compute")
    for url, token, wanted in (
        (signed, None, "ETag Last-Modified Accept-Ranges Cache-Control Server x-amz-meta-colour x-amz-request-id x-amz-id-2"),
        (f"{cluster.info['swift']['storage_url']}/spelled/k", images.token, "Etag Last-Modified X-Object-Meta-Colour X-Trans-Id"),
        (f"{cluster.info['keystone']['endpoints'][0]}/v3/users", None, "WWW-Authenticate Vary x-openstack-request-id"),
        (f"{images.url}/v2/images/{image}/file", images.token, "ETag Content-MD5"),
        (f"{compute.url}/flavors", compute.token, "OpenStack-API-Version X-OpenStack-Nova-API-Version x-compute-request-id"),
    ):
        found = spelled(url, token)
        assert found >= {"Content-Type", "Content-Length", "Date", *wanted.split()}, f"{url}: {sorted(found)}"
    images.must("DELETE", f"/v2/images/{image}", None, images.token)
    s3.delete_object(Bucket="spelled", Key="k")
    s3.delete_bucket(Bucket="spelled")
