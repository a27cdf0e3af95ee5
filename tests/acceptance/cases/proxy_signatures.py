"""Signatures hold when a real proxy drops a signed header, and a refusal shows what a wrongly configured one changed."""

import re
from xml.etree import ElementTree

import proxies
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

BUCKET = "signed"


class SignsEverything(S3SigV4Auth):
    """botocore leaves `Expect` unsigned; other clients do not."""

    def headers_to_sign(self, request):
        headers = super().headers_to_sign(request)
        if "Expect" in request.headers and "expect" not in headers:
            headers["expect"] = request.headers["Expect"]
        return headers


def run(world):
    names, ca, wrong = proxies.installed(), proxies.certify(world.folder), []
    with world.cluster("signatures", all_roles=True) as cluster:
        s3, nodes = cluster.s3, cluster.s3["endpoints"]
        cluster.boto().create_bucket(Bucket=BUCKET)

        def send(url, method, headers, body=None):
            request = AWSRequest(method, f"{url}/{BUCKET}/key", headers, body)
            SignsEverything(Credentials(s3["access_key"], s3["secret_key"]), "s3", s3["region"]).add_auth(request)
            status, _, text = proxies.ask(request.url, ca, method, dict(request.headers), body)
            return status, text

        for name in names:
            with proxies.running(name, cluster, nodes, ca) as url:
                for method, headers, body, wanted in (
                    ("PUT", {}, b"data", 200),
                    ("PUT", {"Expect": "100-continue"}, b"data", 200),
                    ("GET", {"Content-Length": "0"}, None, 200),
                    ("DELETE", {"Content-Length": "0"}, None, 204),
                ):
                    status, _ = send(url, method, headers, body)
                    if status != wanted:
                        wrong.append(f"{name}: {method} with signed {headers}: {status}")
        if "nginx" in names:
            with proxies.running("nginx", cluster, nodes, ca, lambda text: re.sub(r".*proxy_set_header.*\n", "", text)) as url:
                status, text = send(url, "GET", {})
                if status != 403 or "\nhost:halo_s3\n" not in ElementTree.fromstring(text).findtext("CanonicalRequest", ""):
                    wrong.append(f"a bare proxy_pass: {status} {text}")
    assert not wrong, "\n".join(wrong)
