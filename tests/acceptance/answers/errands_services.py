"""What is asked of Glance and Nova, and what release 0.2 added to S3 and Swift."""

from __future__ import annotations

import json

from answers.desk import Desk

PUBLIC_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f example"
ABSENT = "00000000-0000-4000-8000-000000000000"


class Script:
    """curl with a token, for what the clients do not send."""

    def __init__(self, desk: Desk, service: str) -> None:
        self.desk, self.url = desk, desk.urls[service]
        self.token = desk.run("openstack", "token", "issue", "-f", "value", "-c", "id")

    def __call__(self, method: str, path: str, *words: str, body: object = None) -> str:
        sent = () if body is None else ("-H", "Content-Type: application/json", "--data-binary", json.dumps(body))
        return self.desk.run("curl", "-s", "-X", method, "-H", f"X-Auth-Token: {self.token}", *words, *sent, self.url + path)


def images(desk: Desk) -> None:
    """Uploads, imports, changes, sharing and metadata definitions, by both clients."""
    desk.run(
        "openstack",
        stdin=b"""
        versions show --service image
        image create --file large.txt --property os_distro=debian --tag stable --min-ram 64 first
        image create --file small.txt --import imported
        image create --file small.txt --disk-format qcow2 mistaken
        image list --long
        image list --tag stable --status active --sort name:asc --limit 1
        image show first
        image show absent
        image save --file again.txt first
        image set --name renamed --property colour=blue --tag new --protected first
        image delete renamed
        image unset --property colour --tag new renamed
        image set --unprotected --deactivate renamed
        image set --activate renamed
        project create guests
        image add project renamed guests
        image member list renamed
        image set --accept --project guests renamed
        image remove project renamed guests
        image set --community imported
        image import info
        image stores list --detail
        image task list
        image metadef namespace create --public --display-name Cores OS::Compute::Cores
        image metadef object create --namespace OS::Compute::Cores topology
        image metadef object list OS::Compute::Cores
        image metadef resource type association create OS::Compute::Cores OS::Glance::Image
        image metadef resource type list
        image metadef namespace set --description cores OS::Compute::Cores
        image metadef namespace list
        image metadef namespace show OS::Compute::Cores
        quit
        """,
    )
    desk.lines(
        "openstack",
        """
        image metadef property create --name cores --title Cores --type integer --schema {"minimum":1} OS::Compute::Cores
        image metadef property list OS::Compute::Cores
        image metadef property show OS::Compute::Cores cores
        """,
    )
    curl = Script(desk, "image")
    formats = {"disk_format": "raw", "container_format": "bare"}
    staged, fetched, empty = (json.loads(curl("POST", "/v2/images", body={"name": name, **formats}))["id"] for name in "abc")
    desk.lines(
        "glance",
        f"""
        image-stage --file large.txt {staged}
        image-import --import-method glance-direct {staged}
        image-tasks {staged}
        image-update --min-disk 1 --property colour=red {staged}
        image-download --file again.txt {staged}
        image-list
        usage
        md-tag-create --name fast OS::Compute::Cores
        """,
    )
    desk.lines("aws", "s3 mb s3://disks\ns3 cp large.txt s3://disks/large.txt")
    curl("POST", f"/v2/images/{fetched}/import", body={"method": {"name": "web-download", "uri": "s3://disks/large.txt"}})
    curl("GET", f"/v2/images/{empty}/file")
    curl("GET", f"/v2/images/{staged}/file", "-H", "Range: bytes=5-24")
    curl("GET", f"/v2/images/{staged}/file", "-H", "Range: bytes=99999-")
    curl("PUT", f"/v2/images/{staged}/file", "-H", "Content-Type: application/octet-stream", "-T", "small.txt")
    curl("PATCH", f"/v2/images/{staged}", body=[])
    patch = ("-H", "Content-Type: application/openstack-images-v2.1-json-patch", "--data-binary")
    curl("PATCH", f"/v2/images/{staged}", *patch, '[{"op": "replace", "path": "/status", "value": "queued"}]')
    curl("PUT", f"/v2/images/{staged}/tags/blue")
    curl("DELETE", f"/v2/images/{staged}/tags/blue")
    curl("POST", "/v2/images", "-H", "Accept: application/json", body={"disk_format": "nonsense"})
    curl("GET", f"/v2/images/{ABSENT}", "-H", "Accept: application/json")
    curl("GET", f"/v2/images/{fetched}")
    curl("GET", "/v2/images?limit=1&sort=name:asc")
    curl("GET", f"/v2/tasks/{json.loads(curl('GET', f'/v2/images/{staged}/tasks'))['tasks'][0]['id']}")
    curl("GET", "/versions")
    curl("GET", "/v2/info/stores")
    curl("GET", "/v2/schemas/member")
    namespace = "/v2/metadefs/namespaces/OS::Compute::Cores"
    curl("PUT", f"{namespace}/tags/fast", body={"name": "faster"})
    curl("GET", f"{namespace}/tags")
    for path in (f"{namespace}/properties/cores", f"{namespace}/objects", namespace, f"/v2/images/{empty}", f"/v2/images/{empty}"):
        curl("DELETE", path)
    desk.run("curl", "-s", f"{desk.urls['image']}/v2/images")


def servers(desk: Desk) -> None:
    """Flavors, key pairs and a server's whole life, then the same documents in the oldest and in later microversions."""
    (desk.folder / "key.pub").write_text(PUBLIC_KEY)
    desk.run(
        "openstack",
        stdin=b"""
        versions show --service compute
        image create --file large.txt boot
        flavor list --long
        flavor show m1.tiny
        availability zone list --compute --long
        keypair create --public-key key.pub mine
        keypair create --public-key key.pub mine
        keypair list
        keypair show mine
        server create --image boot --flavor m1.tiny --key-name mine --user-data small.txt --property colour=blue --tag web --wait one
        server create --image boot --flavor m1.tiny --key-name absent refused
        server list --long
        server show absent
        console log show --lines 1 one
        server reboot --hard one
        server event list one
        limits show --absolute
        quit
        """,
    )
    curl = Script(desk, "compute")
    one = json.loads(curl("GET", "/v2.1/servers"))["servers"][0]["id"]
    server = f"/v2.1/servers/{one}"
    image = json.loads(curl("GET", server))["server"]["image"]["id"]
    desk.run("openstack", "server", "stop", "one")
    desk.run("openstack", "server", "show", "one")
    for action in ({"os-stop": None}, {"os-start": None}, {"pause": None}, {"os-getConsoleOutput": {}}, {"reboot": {"type": "SOFT"}}):
        curl("POST", f"{server}/action", body=action)
    first = json.loads(curl("GET", f"{server}/os-instance-actions"))["instanceActions"][-1]["request_id"]
    for version in ("2.1", "2.47", "2.96"):
        header = ("-H", f"X-OpenStack-Nova-API-Version: {version}")
        for path in (server, f"{server}/os-instance-actions/{first}", "/v2.1/flavors/1", "/v2.1/limits", "/v2.1/os-keypairs/mine"):
            curl("GET", path, *header)
    curl("GET", "/v2.1/servers", "-H", "OpenStack-API-Version: compute 2.999")
    curl("POST", "/v2.1/os-keypairs", body={"keypair": {"name": "generated"}})
    order = {"name": "two", "imageRef": image, "flavorRef": "1"}
    two = json.loads(curl("POST", "/v2.1/servers", body={"server": order}))["server"]["id"]
    for change in ({"flavorRef": "99"}, {"imageRef": ABSENT}, {"colour": "blue"}, {"min_count": 50}):
        curl("POST", "/v2.1/servers", body={"server": order | change})
    large = json.loads(curl("POST", "/v2.1/servers", body={"server": order | {"name": "too-large", "flavorRef": "5"}}))["server"]["id"]
    for path in (f"servers/{large}", "servers?limit=1", "servers?name=^t&all_tenants=1", "flavors", "flavors/99", "os-networks"):
        curl("GET", f"/v2.1/{path}")
    curl("GET", "/v2.1/os-availability-zone")
    for path in (f"servers/{large}", f"servers/{two}", "os-keypairs/generated", f"servers/{ABSENT}"):
        curl("DELETE", f"/v2.1/{path}")
    desk.run("openstack", stdin=b"server delete --wait one\nkeypair delete mine\nquit\n")
    desk.run("curl", "-s", f"{desk.urls['compute']}/v2.1/servers")


def expiry_and_quotas(desk: Desk) -> None:
    """Swift's expiry, quotas and large objects as S3 shows them, and the limits of a project."""
    curl = Script(desk, "swift")
    container = f"/v1/AUTH_{desk.keystone['project']}/disks"
    curl("PUT", f"{container}/late", "-T", "small.txt", "-H", "X-Delete-At: 4102444800", "-H", "X-Robots-Tag: noindex")
    curl("PUT", f"{container}/link", "-H", "X-Symlink-Target: disks/large.txt", "-H", "Content-Length: 0")
    desk.lines("aws", "s3api head-object --bucket disks --key late\ns3api copy-object --bucket disks --key copy --copy-source disks/link")
    curl("POST", container, "-H", "X-Container-Meta-Quota-Count: 1")
    desk.lines(
        "aws",
        """
        s3api put-object --bucket disks --key over --body small.txt
        s3api create-bucket --bucket located --create-bucket-configuration LocationConstraint=:Policy-0
        """,
    )
    desk.run("curl", "-s", f"{desk.urls['swift']}/crossdomain.xml")
    desk.run(
        "openstack",
        stdin=b"""
        registered limit create --service image --default-limit 1 image_count_total
        registered limit list
        limit create --service image --project default --resource-limit 2 image_count_total
        image create --file small.txt over
        quit
        """,
    )
