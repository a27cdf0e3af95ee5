"""Each kind of event reaches a webhook, beside targets that hang, redirect, fail or respond without end."""

import contextlib

import requests
from kit import clients
from kit.cluster import SWIFT_KEYS, variables
from kit.locks import refused
from kit.sites import multipart, notify, queues, secret_file, wait_warning
from kit.waiting import wait_for
from servers import Webhook

ALL = ("s3:ObjectCreated:*", "s3:ObjectRemoved:*", "s3:ObjectTagging:*", "s3:LifecycleExpiration:*")
KEY = "in/a b+ü.jpg"


def run(world):
    with variables(SWIFT_KEYS | {"HALO_PROXY__LIFECYCLE_DAY_S": "1"}), world.cluster("events", nodes=1) as cluster, contextlib.ExitStack() as stack:
        elsewhere = stack.enter_context(Webhook.running())
        modes = {"good": "take", "endless": "endless", "hang": "hang", "redirect": elsewhere.url, "full": "fail"}
        hooks = {name: stack.enter_context(Webhook.running(mode)) for name, mode in modes.items()}
        for name, hook in hooks.items():
            options = ("--secret-file", secret_file(cluster, "token"), "--queue-limit", 3 if name == "full" else 100)
            cluster.admin("target", "add", name, f"{hook.url}/hidden", "--project", "default", *options)
        cluster.admin("target", "test", "good")
        assert "500" in cluster.admin_refused("target", "test", "full") and "hidden" not in str(cluster.admin("target", "list"))
        s3 = cluster.boto()
        s3.create_bucket(Bucket="photos")
        refused("InvalidArgument", lambda: notify(s3, "photos", "unknown"))
        refused("InvalidArgument", lambda: notify(s3, "photos", "good", events=["s3:ObjectAccessed:*"]))
        notify(
            s3,
            "photos",
            *hooks,
            events=ALL,
            Filter={"Key": {"FilterRules": [{"Name": "prefix", "Value": "in%2F"}, {"Name": "suffix", "Value": ".jpg"}]}},
        )
        wanted = write(world, cluster, s3)
        for hook in (hooks["good"], hooks["endless"]):
            wait_for(lambda hook=hook: list(names(hook).values()) == wanted, 120, "every event", lambda hook=hook: names(hook))
            assert list(names(hook)) == sorted(names(hook)) and hook.tokens == {"Bearer token"}
        first = hooks["good"].records[0]["s3"]
        assert first["bucket"]["name"] == "photos" and (first["object"]["key"], first["object"]["size"]) == ("in/a+b%2B%C3%BC.jpg", 5), first
        wait_warning(cluster, "307")
        wait_warning(cluster, "were dropped")
        counts = {queue["destination"]: (queue["backlog"], queue["dropped"]) for queue in queues(cluster, "target")}
        assert (counts["hang"], counts["full"]) == ((len(wanted), 0), (3, len(wanted) - 3)) and not elsewhere.tokens, counts
        if clients.is_installed(clients.Mc):
            mc = clients.Mc(cluster, "elsewhere", world.folder, 60)
            for _ in range(2):
                mc.run("event", "add", "-p", "halo/elsewhere", "arn:minio:sqs::good:webhook", "--event", "put,delete", "--prefix", "mc")
            assert mc.run("event", "list", "halo/elsewhere").count("arn:minio:sqs::good:webhook") == 1
            s3.put_object(Bucket="elsewhere", Key="mc", Body=b"")
            wait_for(lambda: hooks["good"].records[-1]["s3"]["object"]["key"] == "mc", 60, "the event of mc's rule")
            mc.run("event", "remove", "halo/elsewhere", "--force")
    return {}


def names(hook):
    return {record["s3"]["object"]["sequencer"]: record["eventName"] for record in hook.records}


def write(world, cluster, s3):
    """Returns the events that it causes."""
    name = {"Bucket": "photos", "Key": KEY}
    for key in ("out.jpg", "in/a.png", KEY):
        s3.put_object(Bucket="photos", Key=key, Body=b"photo")
    refused("PreconditionFailed", s3.put_object, **name, IfNoneMatch="*")
    s3.create_bucket(Bucket="elsewhere")
    s3.put_object(Bucket="elsewhere", Key="out.jpg", Body=b"x")
    for bucket in ("photos", "elsewhere"):
        s3.copy_object(**name, CopySource=f"{bucket}/out.jpg")
    form = s3.generate_presigned_post(**name)
    requests.post(form["url"], data=form["fields"], files={"file": b"x"}, timeout=60).raise_for_status()
    multipart(s3, "photos", KEY, (1,))
    s3.put_object_tagging(**name, Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    s3.delete_object_tagging(**name)
    s3.delete_object(**name)
    s3.put_bucket_versioning(Bucket="photos", VersioningConfiguration={"Status": "Enabled"})
    (world.folder / "file").write_text("x")
    clients.run(["swift", "upload", "photos", "file", "--object-name", KEY], cluster.swift_environment(), 60, cwd=world.folder)
    s3.delete_object(**name, VersionId=s3.delete_object(**name)["VersionId"])
    expiry = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    s3.put_bucket_lifecycle_configuration(Bucket="photos", LifecycleConfiguration={"Rules": [expiry]})
    created = [f"ObjectCreated:{kind}" for kind in ("Put", "Copy", "Copy", "Post", "CompleteMultipartUpload")]
    versioned = ["ObjectCreated:Put", "ObjectRemoved:DeleteMarkerCreated", "ObjectRemoved:Delete", "LifecycleExpiration:DeleteMarkerCreated"]
    return [*created, "ObjectTagging:Put", "ObjectTagging:Delete", "ObjectRemoved:Delete", *versioned]
