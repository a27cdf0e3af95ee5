"""`halo admin report` has versions, status, settings and logs, and none of the secrets that a cluster holds or has seen."""

import urllib.request
import zipfile
from urllib.parse import parse_qs, urlsplit

from kit.cluster import Cluster, variables


def run(world):
    cluster = Cluster(world.halo, world.data("report"), nodes=1, all_roles=True)
    with variables({"HALO_LOG__FILTER": "debug"}), cluster:
        cluster.admin("project", "create", "web")
        key = cluster.admin("key", "create", "--project", "web")
        s3 = cluster.boto_of({"access": key["access_key"], "secret": key["secret_key"]})
        s3.create_bucket(Bucket="photos")
        s3.put_object(Bucket="photos", Key="a", Body=b"PLANTED-body")
        url = s3.generate_presigned_url("get_object", {"Bucket": "photos", "Key": "a"})
        urllib.request.urlopen(url, timeout=30).close()
        [signature] = next(value for name, value in parse_qs(urlsplit(url).query).items() if name.endswith("Signature"))
        files = [*(cluster.data / "secrets").iterdir()]
        held = [word for file in files if file.suffix != ".json" for word in file.read_text().split() if len(word) >= 32]
        assert len(held) >= 3, files
        # No process logs these, so they stand for a bug that does.
        [folder] = [process["data"] for process in cluster.info["processes"] if process.get("node") == 1]
        with open(f"{folder}/halo.log", "a") as log, open(f"{folder}/node.toml", "a") as settings:
            log.write(f"end of the log {held} {url}\n")
            settings.write('# PLANTED-comment\n[unknown]\npassword = "PLANTED-password"\nurl = "amqp://halo:PLANTED-broker@localhost/"\n')
        secrets = [*held, "PLANTED", signature, key["secret_key"], cluster.s3["secret_key"]]
        assert '"nodes"' in report(world, cluster, "running.zip", secrets)["status.json"]
    # Raft's debug lines push the first copy out of the log's tail within seconds.
    with open(f"{folder}/halo.log", "a") as log:
        log.write(f"end of the log {held} {url}\n")
    assert '"error"' in report(world, cluster, "stopped.zip", secrets)["status.json"]
    assert "--out" in cluster.admin_refused("report", "--out", world.folder / "stopped.zip")


def report(world, cluster, name, secrets):
    cluster.admin("report", "--out", world.folder / name)
    with zipfile.ZipFile(world.folder / name) as archive:
        files = {name: archive.read(name).decode() for name in archive.namelist()}
    assert files["versions.txt"].startswith(cluster.run("--version").stdout.strip())
    assert "end of the log" in files["node-1/halo.log"] and "[storage]" in files["node-1/settings.toml"]
    leaks = [(name, number) for name, text in files.items() for number, secret in enumerate(secrets) if secret in text]
    assert not leaks, leaks
    return files
