"""The EC2 API: boto3 clients, ids, and requests that are signed by hand."""

import contextlib
import hashlib
import hmac
import http.client
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from urllib.parse import urlencode, urlsplit
from xml.etree import ElementTree

from botocore.exceptions import ClientError
from computing import BOOT_SECONDS_MAX
from kit.cluster import Cluster, variables
from kit.iam import Key
from kit.waiting import wait_for

NO_METADATA = {"AWS_EC2_METADATA_DISABLED": "true"}
SECONDS_MAX = 90


def endpoint(cluster: Cluster) -> str:
    return cluster.info["ec2"]["endpoint"]


def first_key(cluster: Cluster) -> Key:
    """The administrator's key, which `halo up` prints."""
    return Key(cluster, cluster.s3["access_key"], cluster.s3["secret_key"])


def client(key: Key):
    """A boto3 client that does not retry."""
    with variables(NO_METADATA):
        return key.client("ec2", endpoint(key.cluster))


def id_of(prefix: str, openstack_id: str) -> str:
    return f"{prefix}-{uuid.UUID(openstack_id).hex}"


def uuid_of(ec2_id: str) -> str:
    return str(uuid.UUID(ec2_id.partition("-")[2]))


def tagged(kind: str, **tags: str) -> list[dict]:
    """The `TagSpecifications` of a new resource."""
    return [{"ResourceType": kind, "Tags": [{"Key": key, "Value": value} for key, value in tags.items()]}]


def tags(resource: dict) -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in resource.get("Tags", [])}


def instances(api, **parameters: object) -> list[dict]:
    return [instance for reservation in api.describe_instances(**parameters)["Reservations"] for instance in reservation["Instances"]]


def instance(api, identifier: str) -> dict:
    (found,) = instances(api, InstanceIds=[identifier])
    return found


def volume(api, identifier: str) -> dict:
    (found,) = api.describe_volumes(VolumeIds=[identifier])["Volumes"]
    return found


def wait_instance(api, identifier: str, state: str) -> dict:
    """boto3's own waiters poll only every 15 seconds."""
    return wait(lambda: instance(api, identifier), lambda shown: shown["State"]["Name"] == state, f"{identifier} to be {state}")


def wait_volume(api, identifier: str, state: str) -> dict:
    def reached(shown: dict) -> bool:
        return shown["State"] == state and all(attachment["State"] == "attached" for attachment in shown["Attachments"])

    return wait(lambda: volume(api, identifier), reached, f"{identifier} to be {state}")


def wait(show: Callable[[], dict], reached: Callable[[dict], bool], what: str) -> dict:
    wait_for(lambda: reached(show()), BOOT_SECONDS_MAX, what, show)
    return show()


def refused(code: str, call: Callable[..., dict], **parameters: object) -> None:
    """A boto3 call must fail with this error code."""
    try:
        response = call(**parameters)
    except ClientError as error:
        response = error.response
    assert response.get("Error", {}).get("Code") == code, f"{call.__name__} {str(parameters)[:500]}: not {code}: {response}"


@dataclass
class Request:
    url: str
    body: bytes
    headers: dict[str, str]

    def send(self) -> http.client.HTTPConnection:
        """Returns before the response arrives."""
        connection = http.client.HTTPConnection(urlsplit(self.url).netloc, timeout=SECONDS_MAX)
        # A body that is too large may be refused before its end.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.request("POST", "/", self.body, self.headers)
        return connection

    def ask(self) -> tuple[int, ElementTree.Element]:
        return receive(self.send())

    def outcome(self) -> tuple[int, str | None]:
        """The status and the error code."""
        status, document = self.ask()
        return status, document.findtext("{*}Errors/{*}Error/{*}Code")


def receive(connection: http.client.HTTPConnection) -> tuple[int, ElementTree.Element]:
    with contextlib.closing(connection):
        response = connection.getresponse()
        return response.status, ElementTree.fromstring(response.read())


def signed(key: Key, action: str, parameters: dict[str, object], service: str = "ec2", age: timedelta = timedelta()) -> Request:
    url, body = endpoint(key.cluster), urlencode({"Action": action, "Version": "2016-11-15"} | parameters).encode()
    moment = f"{datetime.now(timezone.utc) - age:%Y%m%dT%H%M%SZ}"
    headers = {"content-type": "application/x-www-form-urlencoded", "host": urlsplit(url).netloc, "x-amz-date": moment}
    names, scope = ";".join(headers), f"{moment[:8]}/{key.cluster.s3['region']}/{service}/aws4_request"
    canonical = "\n".join(["POST", "/", "", *(f"{name}:{value}" for name, value in headers.items()), "", names, hashlib.sha256(body).hexdigest()])
    signature = f"AWS4{key.secret}".encode()
    for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{moment}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"):
        signature = hmac.digest(signature, part.encode(), "sha256")
    authorization = f"AWS4-HMAC-SHA256 Credential={key.access}/{scope}, SignedHeaders={names}, Signature={signature.hex()}"
    return Request(url, body, headers | {"authorization": authorization})


def one_tiny(image: str, **more: object) -> dict[str, object]:
    """The parameters of RunInstances for one small instance of this Glance image."""
    return {"ImageId": id_of("ami", image), "InstanceType": "m1.tiny", "MinCount": 1, "MaxCount": 1} | more
