"""Volumes, snapshots, types and quotas with the `openstack` and `cinder` clients."""

import subprocess
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from kit.cluster import own_environment
from kit.openstack_client import CLIENT_SECONDS_MAX, by_clouds, shell
from kit.volumes import Volumes


def run(cluster):
    info, api = cluster.info["keystone"], Volumes(cluster)
    openstack = shell(by_clouds(info))
    with_openstack(openstack, api, info["project"])
    through_an_image(openstack, api)
    with_cinder(info)
    quotas(openstack, api, info["project"])
    return {}


def with_openstack(openstack, api, project):
    def volume(words, **how):
        return openstack("volume", *words.split(), **how)

    volume(f"type create --private --project {project} --property storage_policy=Policy-0 fast")
    assert volume("type show fast")["access_project_ids"] == [project]
    assert {row["Name"] for row in volume("type list")} == {"__DEFAULT__", "fast"}
    volume("create --size 1 --type fast --property a=1 --property b=2 first")
    volume("set --name data --size 2 --bootable --read-only --property c=3 --image-property os=x first", plain=True)
    volume("unset --property a data", plain=True)
    shown = volume("show data")
    assert (shown["size"], shown["type"], shown["properties"]) == (2, "fast", {"b": "2", "c": "3", "readonly": "True"}), shown
    volume("snapshot create --volume data before")
    volume("snapshot set --name monday --property k=v before", plain=True)
    assert [row["Name"] for row in volume("snapshot list --long --volume data")] == ["monday"]
    assert volume("create --snapshot monday restored")["size"] == 2
    volume("create --source data --size 3 clone")
    assert [row["Name"] for row in volume("list --long --all-projects --status available")] == ["clone", "restored", "data"]

    attachment = api.call("POST", "/attachments", {"attachment": {"volume_uuid": shown["id"], "connector": {"host": "h"}}})["attachment"]
    assert [row["Status"] for row in volume("attachment list")] == ["attached"]
    assert "Detach it first" in volume("delete data", plain=True, fails=True)
    volume("snapshot create --force --volume data attached")
    volume("set --size 4 data --os-volume-api-version 3.42", plain=True)
    volume(f"attachment delete {attachment['id']}", plain=True)
    assert volume("summary")["Total Size"] == 9
    assert volume("message list --os-volume-api-version 3.59") == []
    assert "backup-location add" in volume("backup create data", fails=True)
    assert "has snapshots" in volume("delete data", plain=True, fails=True)
    volume("delete --purge data restored clone", plain=True)
    volume("type delete fast", plain=True)


def through_an_image(openstack, api):
    source = api.create(2)
    image = openstack("image", "create", "--volume", source, "--disk-format", "qcow2", "uploaded")["image_id"]
    api.wait(f"/volumes/{source}", "available")
    assert "at least 2 GiB" in openstack("volume", "create", "--image", image, "--size", "1", "small", fails=True)
    api.delete(api.create(2, imageRef=image))
    api.delete(source)
    openstack("image", "delete", image, plain=True)


def with_cinder(info):
    def cinder(words):
        command = ["bash", "-c", '. "$0" && exec cinder "$@"', info["openrc_file"], *words.split()]
        done = subprocess.run(command, env=own_environment(), capture_output=True, text=True, timeout=CLIENT_SECONDS_MAX, check=False)
        assert done.returncode == 0, f"cinder {words}: {done.stdout}{done.stderr}"
        return done.stdout

    cinder("create 1 --name logs --metadata tier=gold")
    cinder("extend logs 2")
    cinder("rename logs archive")
    assert "archive" in cinder("list --filters metadata={tier:gold} --sort name:asc --with-count")
    assert "archive" not in cinder("list --filters name~=logs")
    cinder("snapshot-create --name nightly archive")
    assert "available" in cinder("snapshot-show nightly")
    assert "__DEFAULT__" in cinder("type-list")
    assert "gigabytes" in cinder(f"quota-usage {info['project']}")
    cinder("delete --cascade archive")


def quotas(openstack, api, project):
    openstack("quota", "set", "--volumes", "3", project, plain=True)
    with ThreadPoolExecutor(20) as pool:
        statuses = Counter(pool.map(lambda _: api.ask("POST", "/volumes", {"volume": {"size": 1}}, api.token)[0], range(20)))
    assert statuses == {202: 3, 413: 17}, statuses
    usage = {row["Resource"]: (row["In Use"], row["Limit"]) for row in openstack("quota", "show", "--usage")}
    assert (usage["volumes"], usage["snapshots"]) == ((3, 3), (0, 10)), usage
    assert {"Name": "total_gigabytes_used", "Value": 3} in openstack("limits", "show", "--absolute")
    assert openstack("availability", "zone", "list", "--volume") == [{"Zone Name": "nova", "Zone Status": "available"}]
    openstack("quota", "delete", "--volume", project, plain=True)
    openstack("quota", "set", "--default", "--volumes", "11", plain=True)
    assert api.call("GET", "/limits")["limits"]["absolute"]["maxTotalVolumes"] == 11
    for volume in api.call("GET", "/volumes")["volumes"]:
        api.delete(volume["id"])
